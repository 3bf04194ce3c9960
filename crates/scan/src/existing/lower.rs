//! Builds the model of one existing server.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Fact, Facts, Span, Spanned, builtin};
use cachewright_model::{Model, NodeKind, ServerInput, lower_server};
use cachewright_servers::catalog::{Build, Engine, Feature, Modules, Release, Target, Version};
use cachewright_servers::text::SyntaxErrorKind;

use super::server::ServerCheck;
use crate::{ConfigKind, ImportedSecrets, source_span, written_options};

pub(super) struct Lowered {
    pub model: Model,
    /// What is wrong with single settings.
    pub diagnostics: Diagnostics,
}

impl ServerCheck<'_> {
    pub(super) fn target(&self, Release { engine, versions }: Release) -> Target {
        let loads_module = self.server.lines().any(|(_, line)| line.has_name("loadmodule"));
        let may_have_modules = self.server.has_modules() || self.is_unknown("loadmodule");
        // Redis 8 offers every unknown directive to its modules, so allowing any module would hide all typos.
        let bundles_modules = engine == Engine::Redis && versions.first.major >= 8;
        let modules = if loads_module || (may_have_modules && !bundles_modules) {
            Modules::ANY
        } else if may_have_modules {
            [Feature::Search, Feature::Json, Feature::Timeseries, Feature::Bloom]
                .into_iter()
                .fold(Modules::NONE, Modules::with)
        } else {
            Modules::NONE
        };
        Target::new(engine, versions, Build { tls: true, defrag: true, systemd: true, modules })
    }

    /// Reads the server as one of this kind. A sentinel's users are only in its model as a [`ConfigKind::Server`].
    pub(super) fn lower(&self, kind: ConfigKind, target: &Target) -> Lowered {
        let (server, start) = (self.server, self.server.start_span());
        let mut input = ServerInput {
            kind: NodeKind::Server,
            name: Spanned::new(server.name(), server.declaration.span),
            target: *target,
            version_span: server.release.map_or(start, |release| release.span),
            start,
            // The lines of an ACL file are also in `acl_file`, and are read from there.
            lines: if kind == ConfigKind::Acl { Vec::new() } else { server.lines().collect() },
            acl_file: server.acl_file.as_ref().map(|(source, file)| (*source, file)),
            options: Vec::new(),
        };
        let mut syntax_errors = Vec::new();
        match kind {
            ConfigKind::Server | ConfigKind::Acl => syntax_errors = self.acl_file_errors(target),
            ConfigKind::Sentinel => input.kind = NodeKind::Sentinel,
            ConfigKind::Memcached => {
                input.kind = NodeKind::Memcached;
                (input.options, syntax_errors) = written_options(start.source, server.text());
            }
        }
        let (mut secrets, mut diagnostics) =
            (ImportedSecrets::default().for_sources(self.sources), Diagnostics::default());
        let mut reference =
            |password: &[u8], owner: &str, span: Span| secrets.secret_ref(password, owner, span);
        let mut model = lower_server(&input, self.sources, &mut reference, &mut diagnostics);
        model.runtime.clone_from(&server.runtime);
        // The other findings are advice on how to write a setting in a spec.
        diagnostics.retain_mut(|diagnostic| {
            diagnostic.rule.applies(Facts::of(&[Fact::Lines, Fact::Settings, Fact::Version]))
        });
        diagnostics.extend(
            syntax_errors
                .into_iter()
                .map(|(span, error)| Diagnostic::new(builtin::SYNTAX, span, error.to_string())),
        );
        Lowered { model, diagnostics }
    }

    fn acl_file_errors(&self, target: &Target) -> Vec<(Span, SyntaxErrorKind)> {
        let Some((source, file)) = &self.server.acl_file else { return Vec::new() };
        // Assume that ACL files can have comments since Redis 8.8 (8.6.2 refuses them, 8.10.2 does not).
        let allows_comments =
            target.engine == Engine::Redis && target.versions.first >= Version::new(8, 8, 0);
        let errors =
            file.errors().filter(|error| !allows_comments || error.kind != SyntaxErrorKind::AclComment);
        errors.map(|error| (source_span(*source, error.span), error.kind)).collect()
    }
}

#[cfg(test)]
mod tests {
    use cachewright_model::spec::Date;

    use crate::Stack;
    use crate::existing::check_stack;

    fn rules(path: &str, text: &str) -> Vec<&'static str> {
        let stack = Stack::from_memory(&[(path, text)]);
        let checked = check_stack(&stack, None, Date { year: 2026, month: 1, day: 1 });
        checked.diagnostics.iter().map(|diagnostic| diagnostic.rule.name).collect()
    }

    #[test]
    fn acl_rules_take_effect_in_their_order() {
        let user = |acl: &str| rules("redis.conf", &format!("bind 127.0.0.1\nuser app {acl} ~* +get\n"));
        assert!(!user("reset on >one").contains(&"powerless-user"));
        assert!(user("on reset >one").contains(&"powerless-user"));
        assert!(!user("on >one >two <one").contains(&"powerless-user"));
        assert!(user("on >one <one").contains(&"powerless-user"));
    }

    #[test]
    fn a_primary_can_have_a_name_that_a_spec_does_not_allow() {
        let text = "sentinel monitor app:1 10.0.0.1 6379 2\nsentinel down-after-milliseconds app:1 50\n";
        assert!(rules("sentinel.conf", text).contains(&"hasty-failover"));
    }
}
