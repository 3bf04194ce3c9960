//! Builds the `Server` of one existing server, from its lines (`written`) or from what it reports (`running`). `check`,
//! `diff` and `import` all start here.

mod input;
mod read_lines;
mod running;
mod users;
mod written;

use std::sync::Arc;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Fact, Facts, Sources, Span, Spanned, builtin};
use cachewright_model::spec::Survives;
use cachewright_model::{HostId, Monitor, Node, NodeId, NodeKind, ServerConfig, ServerSet, UnknownScope};
use cachewright_servers::catalog::{Build, Engine, Modules, Release, Target, Version, module};
use cachewright_servers::names::{LOADMODULE, PORT};
use cachewright_servers::text::SyntaxErrorKind;

pub use self::input::FoundPassword;
use self::input::ServerInput;
pub use self::read_lines::{DecidingLines, LineKey, ReadLines, Refusal, SkipReason, SkippedLine};
use self::running::read_running;
pub(crate) use self::users::built_in_user;
use self::written::{WrittenServer, read_written};
use super::server::ServerCheck;
use crate::existing::ImportedSecrets;
use crate::server::{source_span, written_options};
use crate::{ConfigKind, ExistingServer};

/// One existing server in the terms of `cachewright_model`.
pub struct Lowered {
    /// A set with only this server. Nothing in its configuration is marked as confidential yet.
    pub set: ServerSet,
    /// For a sentinel: how it monitors each primary.
    pub monitors: Vec<Monitor>,
    pub lines: ReadLines,
    /// What is wrong with single settings.
    pub diagnostics: Diagnostics,
}

impl Lowered {
    /// Its settings, users and modules as they were read, even if something that was not read may override them.
    pub fn config(&self) -> ServerConfig {
        self.set.nodes[0].config.as_written()
    }

    fn new(
        server: &ExistingServer,
        version_span: Span,
        written: WrittenServer,
        diagnostics: Diagnostics,
    ) -> Self {
        let WrittenServer { mut config, declares_users, monitors, lines } = written;
        let name = Spanned::new(server.name(), server.declaration.span);
        let mut set = ServerSet::new(config.kind, name, config.target, version_span);
        config.users = config.users.clone().in_dialect(config.oldest_acl_dialect());
        if declares_users {
            set.users = Arc::clone(config.users.known());
        }
        if let Some(live) = &server.live {
            set.intent.purpose = live.intent.purpose.map(|purpose| Spanned::new(purpose, set.name.span));
            set.intent.survives =
                live.intent.survives_nothing.then(|| Spanned::new(Survives::Nothing, set.name.span));
        }
        set.doubts = Arc::clone(&config.doubts);
        let written_port = if set.is_memcached() { config.number_as(PORT) } else { None };
        set.nodes.push(Node {
            id: NodeId(set.name.value.clone()),
            host: HostId(0),
            span: server.start_span(),
            port: written_port.unwrap_or(config.kind.default_port()),
            config,
            runtime: server.runtime.clone().map(Arc::new),
        });
        Lowered { set, monitors, lines, diagnostics }
    }
}

impl ServerCheck<'_> {
    /// The release together with the build that the server is assumed to have.
    pub(super) fn target(&self, release: Release) -> Target {
        let Release { engine, versions } = release;
        let loads_module = self.server.lines().any(|(_, line)| line.has_name(LOADMODULE));
        let may_have_modules = self.server.has_modules() || self.is_unknown(LOADMODULE);
        // Redis 8 offers every unknown directive to its modules, so allowing any module would hide all typos.
        let bundles_modules = engine == Engine::Redis && versions.first.major >= 8;
        let modules = if let Some(live) = &self.server.live {
            live.target().build.modules
        } else if loads_module || (may_have_modules && !bundles_modules) {
            Modules::ANY
        } else if may_have_modules {
            let known = module::all().iter().filter(|known| known.engine == engine);
            Modules::from_names(known.map(|known| known.name.as_str()))
        } else {
            Modules::NONE
        };
        Target::new(
            engine,
            versions,
            Build { tls: true, defrag: true, systemd: true, compression: true, modules },
        )
    }

    pub(super) fn lower(&self, kind: ConfigKind, target: &Target) -> Lowered {
        let mut secrets = ImportedSecrets::default().for_sources(self.sources);
        read_server(self.server, kind, target, self.sources, &mut secrets)
    }
}

/// Reads a server: from its report if it is running, and otherwise from its lines.
/// `secrets` gives each password a reference.
pub fn read_server(
    server: &ExistingServer,
    kind: ConfigKind,
    target: &Target,
    sources: &Sources,
    secrets: &mut ImportedSecrets,
) -> Lowered {
    let name = Spanned::new(server.name(), server.declaration.span);
    let start = server.start_span();
    let node_kind = match kind {
        ConfigKind::Server | ConfigKind::Acl => NodeKind::Server,
        ConfigKind::Sentinel => NodeKind::Sentinel,
        ConfigKind::Memcached => NodeKind::Memcached,
    };
    let mut reference = |password: FoundPassword<'_>| secrets.reference(password);
    let mut diagnostics = Diagnostics::default();
    if let Some(live) = &server.live {
        let running = read_running(live, &Spanned::new(name.value, start), &mut reference);
        return Lowered::new(server, start, running, diagnostics);
    }

    let mut input = ServerInput {
        kind: node_kind,
        name,
        target: *target,
        version_span: server.release.map_or(start, |release| release.span),
        start,
        // The lines of an ACL file are also in `acl_file`, and are read from there.
        lines: if kind == ConfigKind::Acl { Vec::new() } else { server.lines().collect() },
        acl_file: server.acl_file.as_ref().map(|(source, file)| (*source, file)),
        options: Vec::new(),
    };
    let syntax_errors = if node_kind == NodeKind::Memcached {
        let (options, errors) = written_options(start.source, server.text(), target.versions.last);
        input.options = options;
        errors
    } else {
        acl_file_errors(server, target)
    };
    let mut written = read_written(&input, sources, &mut reference, &mut diagnostics);

    let bundled = server.image_modules(target);
    let is_partly_read = server.unknowns.iter().any(|unknown| unknown.scope == UnknownScope::AnySetting);
    // If a part of the configuration was not read, an empty list does not show that there are no modules.
    written.config.bundled_modules = (!is_partly_read || !bundled.is_empty()).then_some(bundled);

    // Lines that cannot be parsed never reach `read_written`, so they are listed as skipped here.
    let mut unparsable = unparsable_lines(server);
    if node_kind == NodeKind::Memcached {
        unparsable.extend(syntax_errors.iter().map(|(span, _)| *span));
    }
    written.lines.skipped.extend(unparsable.into_iter().map(|span| SkippedLine {
        span,
        key: None,
        reason: SkipReason::Unparsable,
    }));

    // Drop the findings that only advise on how to write a setting in a spec.
    diagnostics.retain_mut(|diagnostic| {
        diagnostic.rule.applies(Facts::of(&[Fact::Lines, Fact::Settings, Fact::Version]))
    });
    diagnostics.extend(
        syntax_errors
            .into_iter()
            .map(|(span, error)| Diagnostic::new(builtin::SYNTAX, span, error.to_string())),
    );
    Lowered::new(server, input.version_span, written, diagnostics)
}

fn acl_file_errors(server: &ExistingServer, target: &Target) -> Vec<(Span, SyntaxErrorKind)> {
    let Some((source, file)) = &server.acl_file else { return Vec::new() };
    // Assume that ACL files can have comments since Redis 8.8 (8.6.2 refuses them, 8.10.2 does not).
    let allows_comments = target.engine == Engine::Redis && target.versions.first >= Version::new(8, 8, 0);
    let errors = file.errors().filter(|error| !allows_comments || error.kind != SyntaxErrorKind::AclComment);
    errors.map(|error| (source_span(*source, error.span), error.kind)).collect()
}

/// The lines of its configuration and ACL files that do not even have the form of a directive or a user.
fn unparsable_lines(server: &ExistingServer) -> Vec<Span> {
    let mut spans = Vec::new();
    if matches!(server.kind, ConfigKind::Server | ConfigKind::Sentinel) {
        for (source, doc) in &server.docs {
            spans.extend(doc.errors().map(|error| source_span(*source, error.span)));
        }
    }
    if let Some((source, file)) = &server.acl_file {
        // A line with a mistake in one ACL rule still has the form of a user.
        let in_rules: Vec<_> =
            file.users().flat_map(|(_, user)| &user.rules.errors).map(|error| error.span).collect();
        let errors = file.errors().filter(|error| error.kind != SyntaxErrorKind::AclComment);
        let errors = errors.filter(|error| !in_rules.contains(&error.span));
        spans.extend(errors.map(|error| source_span(*source, error.span)));
    }
    spans
}

#[cfg(test)]
mod tests {

    use crate::Stack;
    use crate::existing::check_stack;

    fn rules(path: &str, text: &str) -> Vec<&'static str> {
        let stack = Stack::from_memory(&[(path, text)]);
        let checked = check_stack(&stack, None, time::macros::date!(2026 - 01 - 01));
        checked.diagnostics.iter().map(|diagnostic| diagnostic.rule.name).collect()
    }

    #[test]
    fn acl_rules_take_effect_in_their_order() {
        let user = |acl: &str| rules("redis.conf", &format!("bind 127.0.0.1\nuser app {acl} ~* +get\n"));
        assert!(!user("reset on >one").contains(&"unusable-user"));
        assert!(user("on reset >one").contains(&"unusable-user"));
        assert!(!user("on >one >two <one").contains(&"unusable-user"));
        assert!(user("on >one <one").contains(&"unusable-user"));
    }

    #[test]
    fn a_primary_can_have_a_name_that_a_spec_does_not_allow() {
        let text = "sentinel monitor app:1 10.0.0.1 6379 2\nsentinel down-after-milliseconds app:1 50\n";
        assert!(rules("sentinel.conf", text).contains(&"short-down-after"));
    }
}
