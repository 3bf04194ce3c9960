//! The notes of `import`: what the user has to review before applying the imported spec.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;

use cachewright_compile::Compiled;
use cachewright_diagnostic::{Level, Provenance, Sources, Span, Tag, quoted_list};
use cachewright_model::peers::Resolver;
use cachewright_model::spec::SecretRef;
use cachewright_model::{Setting, UnknownScope};
use cachewright_scan::existing::{ImportedSecrets, stated_release};
use cachewright_scan::{ConfigKind, ExistingServer, Stack};
use cachewright_servers::catalog::Release;
use cachewright_servers::catalog::image::ImageReference;
use cachewright_servers::names::{AUTH_FILE, DIR, ENABLE_SASL, RENAME_COMMAND, REQUIREPASS};

use super::ImportedSpec;
use super::lines::{LineOutcome, LineReport, Place};
use super::rendered::Rendered;
use crate::to_spec::ImportedInstance;

/// How many servers the note about a guessed version names.
const MAX_NAMED_SERVERS: usize = 3;

/// How serious a note is, the least serious first. The worst note decides the exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Severity {
    /// A guess, or a difference that comes with any spec.
    Warning,
    /// The spec does not describe the servers as they are, or does not pass `check`.
    Error,
    /// A part of the input could not be read.
    Unknown,
}

/// One line of output, such as `warning: redis.conf:3: …`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Note {
    pub severity: Severity,
    pub message: String,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A note also becomes a TOML comment, which cannot have control characters.
        write!(f, "{}: {}", self.severity, self.message.replace(char::is_control, " "))
    }
}

impl Note {
    pub(super) fn warning(message: impl Into<String>) -> Self {
        Note { severity: Severity::Warning, message: message.into() }
    }

    pub(super) fn error(message: impl Into<String>) -> Self {
        Note { severity: Severity::Error, message: message.into() }
    }

    pub(super) fn at(severity: Severity, sources: &Sources, span: Span, message: &str) -> Self {
        Note::in_place(severity, &Place::new(sources, span), message)
    }

    fn in_place(severity: Severity, place: &Place, message: &str) -> Self {
        Note { severity, message: format!("{place}: {message}") }
    }
}

/// Notes on the lines that differ from the spec. Settings that are on one line, and differ in the same way, share a note.
pub(super) fn differences(lines: &[LineReport]) -> impl Iterator<Item = Note> {
    let mut names: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for line in lines {
        if let Some(severity) = line.severity {
            // Anything worse than a warning means that the spec does not reproduce this login setting.
            let is_lost_login = line.is_login && line.outcome.severity() != Some(Severity::Warning);
            names.entry((&line.place, line.outcome, severity, is_lost_login)).or_default().push(&line.name);
        }
    }
    names.into_iter().map(|((place, outcome, severity, is_lost_login), names)| {
        let verb = if names.len() == 1 { "is" } else { "are" };
        let names = names.join("`, `");
        let message = match outcome {
            LineOutcome::Added => format!("the spec adds `{names}`, which this server does not set"),
            LineOutcome::Widened => format!("a login is added: `{names}` {verb} {outcome}"),
            _ if is_lost_login => format!("a login is lost: `{names}` {verb} {outcome}"),
            _ => format!("`{names}` {verb} {outcome}"),
        };
        // `verify` only raises the severity of differences that `drift` reports.
        let is_drift = Some(severity) != outcome.severity();
        let effect = if is_drift { "; `drift` will report that" } else { "" };
        Note::in_place(severity, place, &format!("{message}{effect}"))
    })
}

/// Notes on the parts of the input that could not be read, or that are invalid.
pub(super) fn from_readers(stack: &Stack) -> Vec<Note> {
    let sources = &stack.sources;
    let mut notes = Vec::new();
    let unknowns =
        stack.servers.iter().flat_map(|server| server.unknowns.iter().map(move |unknown| (server, unknown)));
    for (server, unknown) in unknowns {
        let effect = match unknown.scope {
            UnknownScope::AnySetting | UnknownScope::AnyLine => "lack settings, users and passwords",
            _ => "be incomplete",
        };
        let message = format!("the spec may {effect}: {}", unknown.reason);
        notes.push(Note::in_place(
            Severity::Unknown,
            &Place::on_server(server, sources, unknown.span),
            &message,
        ));
    }
    for diagnostic in stack.diagnostics.iter() {
        let is_unknown = diagnostic.rule.has_tag(Tag::Unchecked);
        let severity = if is_unknown { Severity::Unknown } else { severity(diagnostic.level) };
        let message = diagnostic.title.clone();
        notes.push(match diagnostic.span() {
            Some(span) => Note::at(severity, sources, span, &message),
            None => Note { severity, message },
        });
    }
    notes
}

/// One spec is imported either from servers or from managed caches, so these caches are left out.
pub(super) fn left_out_managed_caches(stack: &Stack) -> Vec<Note> {
    let mut notes = Vec::new();
    for cache in stack.caches.iter().filter(|cache| cache.is_server) {
        let message = format!(
            "`{}` is left out, because it is on a managed service: import its files in a separate run",
            cache.name.value
        );
        notes.push(Note::at(Severity::Unknown, &stack.sources, cache.name.span, &message));
    }
    notes
}

/// One note for all servers whose version is a guess. `requested` is the value of `--version`.
pub(super) fn guessed_version(
    instances: &[ImportedInstance<'_>],
    requested: Option<Release>,
    sources: &Sources,
) -> Option<Note> {
    let mut guessed = BTreeSet::new();
    for server in instances.iter().map(|instance| instance.server) {
        if server.live.is_none() && stated_release(server, requested).is_none() {
            guessed.insert(place_and_image(server, sources));
        }
    }
    if guessed.is_empty() {
        return None;
    }
    let mut named: Vec<String> = guessed.iter().take(MAX_NAMED_SERVERS).cloned().collect();
    if guessed.len() > MAX_NAMED_SERVERS {
        named.push(format!("and {} more", guessed.len() - MAX_NAMED_SERVERS));
    }
    Some(Note::warning(format!(
        "`version` is a guess, because the input shows no server version for {}: correct it in the spec, or \
         delete the spec and import with `--version`",
        named.join(", ")
    )))
}

/// Such as ``compose.yaml:2 (image `redis:latest`)``. An image name that may be confidential is left out.
fn place_and_image(server: &ExistingServer, sources: &Sources) -> String {
    let place = Place::new(sources, server.declaration.span);
    match server.runtime.as_ref().and_then(|runtime| runtime.image.name.as_ref()) {
        Some(image) if image.provenance() < Provenance::Confidential => {
            format!("{place} (image `{}`)", image.as_str())
        }
        _ => place.to_string(),
    }
}

/// Notes on the Compose services that do not run together with the imported ones.
pub(super) fn left_out_services(stack: &Stack) -> Vec<Note> {
    let mut notes = Vec::new();
    for service in &stack.inactive_services {
        let message = "this service is left out, because its profile is not active: to import it, set `COMPOSE_PROFILES` in .env";
        notes.push(Note::at(Severity::Warning, &stack.sources, *service, message));
    }
    for path in &stack.alternatives {
        let message = format!(
            "{} was not imported, because it is not part of the Compose project that was read: to import it, name it in a separate run",
            path.display()
        );
        notes.push(Note::warning(message));
    }
    notes
}

/// What `check` reports for the spec.
pub(super) fn from_check(compiled: &Compiled) -> impl Iterator<Item = Note> {
    compiled.diagnostics.iter().map(|diagnostic| Note {
        severity: severity(diagnostic.level),
        message: format!("`check` reports {}: {}", diagnostic.rule.name, diagnostic.title),
    })
}

/// The errors and security findings of the input that the spec does not reproduce, such as a replica's wrong port. The
/// running servers still have them.
pub(super) fn only_in_input(input: &Compiled, imported: &ImportedSpec) -> Vec<Note> {
    let spec = &imported.compiled;
    let mut notes = Vec::new();
    // A finding that is not a lint is about an invalid line. If there are error notes, they already cover such lines.
    let has_error_notes = imported.notes.iter().any(|note| note.severity == Severity::Error);
    for finding in input.diagnostics.iter().filter(|finding| finding.rule.is_lint() || !has_error_notes) {
        // `check` lowers an error to a warning if something outside the input could fix it, so the rule's level counts too.
        // `Tag::Review` marks the findings that a person has to decide about, such as those on security.
        let is_serious = finding.level == Level::Error
            || finding.rule.level == Level::Error
            || finding.rule.has_tag(Tag::Review);
        if is_serious
            && spec.diagnostics.iter().all(|other| other.rule != finding.rule)
            && let Some(span) = finding.span()
        {
            let message = format!(
                "`check` finds {} in the input, but not in the spec, so your servers may still have this problem: {}",
                finding.rule.name, finding.title
            );
            notes.push(Note::at(Severity::Warning, &input.sources, span, &message));
        }
    }
    notes
}

fn severity(level: Level) -> Severity {
    if level == Level::Error { Severity::Error } else { Severity::Warning }
}

/// Notes on password variables that several deployments use, and whose value is unknown. Each old container may have
/// had its own value under that name, but a spec has one value for each variable.
pub(super) fn shared_variables(
    instances: &[ImportedInstance<'_>],
    nodes: &BTreeMap<usize, Rendered<'_>>,
    secrets: &ImportedSecrets,
) -> Vec<Note> {
    // The deployments that use each variable, and the variables that may have a different source for each server.
    let mut deployments: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    let mut ambiguous = BTreeSet::new();
    for (index, Rendered { node, .. }) in
        nodes.iter().filter(|(_, rendered)| rendered.node.deployment.is_server())
    {
        if let Some(SecretRef::Env(name)) = node.setting(REQUIREPASS).and_then(Setting::secret) {
            deployments.entry(name).or_default().insert(node.group_dir());
            if instances[*index].has_unidentified_source(name) {
                ambiguous.insert(name.as_str());
            }
        }
    }

    let mut notes = Vec::new();
    for (name, sharing) in deployments {
        if sharing.len() > 1 && secrets.variables().all(|(known, _)| known != name) {
            notes.push(Note {
                severity: if ambiguous.contains(name) { Severity::Unknown } else { Severity::Warning },
                message: format!(
                    "several deployments read their password from the variable `{name}`: if their passwords differ, give \
                     each its own variable in the spec"
                ),
            });
        }
    }
    notes
}

/// Notes on one server that comparing its lines with the spec does not produce. `node` is the server in the spec.
pub(super) fn about_server(
    instance: &ImportedInstance<'_>,
    instances: &[ImportedInstance<'_>],
    resolver: &Resolver,
    node: Option<&Rendered<'_>>,
    sources: &Sources,
) -> Vec<Note> {
    let server = instance.server;
    let mut notes = ServerNotes {
        instance,
        place: Place::on_server(server, sources, server.declaration.span),
        notes: Vec::new(),
    };
    match node {
        Some(node) => notes.check_version(node),
        None => notes.add(Severity::Error, "this server could not be imported, and is not in the spec"),
    }
    notes.check_data_dir(instances, node);
    if let Some(node) = node {
        notes.check_image_modules(node);
        notes.check_module_files(node, sources);
    }
    notes.check_security(sources);
    notes.check_runtime();
    notes.check_running_sentinel(instances, resolver);
    notes.notes
}

/// Collects the notes on one server.
struct ServerNotes<'a> {
    instance: &'a ImportedInstance<'a>,
    place: Place,
    notes: Vec<Note>,
}

impl ServerNotes<'_> {
    fn add(&mut self, severity: Severity, message: &str) {
        self.notes.push(Note::in_place(severity, &self.place, message));
    }

    fn check_version(&mut self, node: &Rendered<'_>) {
        let old = self.instance.target;
        let new = node.config.target;
        if new.engine == old.engine
            && new.versions.contains(old.versions.first)
            && new.versions.contains(old.versions.last)
        {
            return;
        }
        let message = format!(
            "the spec runs this server on {} {} instead of its own version, because all servers of a deployment have the \
             same version",
            new.engine.title(),
            new.versions
        );
        let server = self.instance.server;
        let is_version_known = server.live.is_some() || server.release.is_some();
        // If the server's own version is only a guess, the difference may not be real.
        self.add(if is_version_known { Severity::Error } else { Severity::Warning }, &message);
    }

    fn check_data_dir(&mut self, instances: &[ImportedInstance<'_>], node: Option<&Rendered<'_>>) {
        let instance = self.instance;
        if instance.server.kind != ConfigKind::Server {
            return;
        }
        let Some(dir) = instance.data_dir() else {
            if instance.platform.has_hosts() {
                self.add(
                    Severity::Warning,
                    "the data directory of this server is unknown: set `data-dir` in the spec to what `CONFIG GET dir` \
                     shows, or the server starts without its data",
                );
            }
            return;
        };
        let spec_has_other_dir = node.is_some_and(|node| node.config.text(DIR) != Some(&dir));
        let is_shared = instances.iter().filter(|other| other.data_dir().as_ref() == Some(&dir)).count() > 1;
        if !instance.server.is_named_container() && spec_has_other_dir && is_shared {
            self.add(
                Severity::Error,
                "this server shares its directory with another server, which a spec cannot express: they would overwrite \
                 each other's files. Give it its own `data-dir` in the spec, and copy its data there",
            );
        }
    }

    /// An image loads its modules without a `loadmodule` line, so the comparison of the lines does not cover them.
    fn check_image_modules(&mut self, node: &Rendered<'_>) {
        let instance = self.instance;
        let Some(bundled) = instance.config.bundled_modules.as_ref().filter(|modules| !modules.is_empty())
        else {
            return;
        };
        let differences = cachewright_model::compare_modules(&instance.config, &node.config);
        let mut changed = Vec::new();
        for (name, module) in bundled {
            // An empty `line` means that only the module's name is known.
            if module.line.is_empty() || differences.iter().any(|difference| difference.name == *name) {
                changed.push(name.as_str());
            }
        }
        if !changed.is_empty() {
            let message = format!(
                "the spec does not load {} the way this server's image does: add each module's path or arguments to \
                 `modules`",
                quoted_list(&changed)
            );
            self.add(Severity::Error, &message);
        } else if instance.platform.has_hosts() {
            let names: Vec<&str> = bundled.keys().map(String::as_str).collect();
            let message = format!(
                "this server's image includes the modules {}, but the spec runs it on a host: install them there, and \
                 check their paths in the spec",
                quoted_list(&names)
            );
            self.add(Severity::Warning, &message);
        }
    }

    /// A `loadmodule` line names a file in the old container, which the new one only has if its image does.
    fn check_module_files(&mut self, node: &Rendered<'_>, sources: &Sources) {
        let instance = self.instance;
        if !instance.platform.has_containers() {
            return;
        }
        let release = instance.target.release();
        let image = node.node.deployment.spec.image(release);
        let facts = ImageReference::parse(&image).image();
        let in_image: Vec<_> =
            facts.into_iter().flat_map(|facts| facts.modules(Some(release.versions.first))).collect();
        let runtime = instance.server.runtime.as_ref();
        let old_image =
            runtime.and_then(|runtime| runtime.image.known).map(|image| sources.mapped(image.span));
        let is_same_image = old_image.is_some_and(|old| old.as_str().trim_matches(['"', '\'']) == image);
        for (name, module) in instance.config.known_modules().into_iter().flatten() {
            let Some(path) = module.line.first().map(|path| String::from_utf8_lossy(path)) else { continue };
            let is_mounted =
                runtime.is_some_and(|runtime| runtime.mount_containing(Path::new(&*path)).is_some());
            if module.is_bundled
                || in_image.iter().any(|own| own.path == path)
                || (is_same_image && !is_mounted)
            {
                continue;
            }
            let fix = match in_image.iter().find(|own| own.name() == name) {
                Some(own) => format!("in `modules`, replace its `path` with `name = \"{}\"`", own.name()),
                None => "set `container.image` to an image that has that file".to_owned(),
            };
            let message = format!(
                "the file of a module is only in the old container, and not in the image `{image}`: {fix}"
            );
            self.add(Severity::Error, &message);
        }
    }

    fn check_security(&mut self, sources: &Sources) {
        let instance = self.instance;
        // A `requirepass` that is no secret is empty. If its line has a `$`, a variable was expanded to nothing.
        if let Some(password) = instance.config.setting(REQUIREPASS)
            && password.secret().is_none()
            && password.value_span.is_some_and(|span| sources.line(sources.resolve(span)).contains('$'))
        {
            self.add(
                Severity::Unknown,
                "the variable in `requirepass` was empty during the import, so the spec has no password: if you set \
                 that variable where the server runs, add `requirepass` to the spec",
            );
        }
        if instance.value(ENABLE_SASL).is_some() {
            self.add(
                Severity::Unknown,
                "this memcached requires a SASL login, but a spec cannot hold SASL accounts: set them up on the host",
            );
        }
        if instance.value(AUTH_FILE).is_some() {
            self.add(
                Severity::Warning,
                "the spec refers to the `auth-file`, but does not create it: make sure that the file exists where the \
                 server runs",
            );
        }
        // `rename-command COMMAND ""` only disables a command. A new name is a kind of password.
        let renames = instance.config.in_effect(RENAME_COMMAND).value;
        if renames.lines().iter().any(|line| line.to_args().get(1).is_some_and(|name| !name.is_empty())) {
            self.add(
                Severity::Warning,
                "the spec has the new names from `rename-command` in plain text, so anyone who can read the spec knows them",
            );
        }
    }

    /// The limits and users that come from the server's unit, container or operator.
    fn check_runtime(&mut self) {
        let Some(runtime) = &self.instance.server.runtime else { return };
        // The limit of a container is kept: as `container.memory`, or as the `memory` of the host that replaces it.
        if runtime.limits.memory.is_some() && !runtime.is_container() {
            self.add(
                Severity::Warning,
                "the memory limit of this server's systemd unit is left out: set `memory` of its host in the spec",
            );
        }
        if runtime.limits.open_files.is_some() {
            self.add(Severity::Warning, "this server's limit on open files is not copied into the spec");
        }
        if let Some(message) = runtime.operator_users_note {
            self.add(Severity::Warning, message);
        }
    }

    fn check_running_sentinel(&mut self, instances: &[ImportedInstance<'_>], resolver: &Resolver) {
        let server = self.instance.server;
        if server.kind != ConfigKind::Sentinel || server.live.is_none() {
            return;
        }
        self.add(
            Severity::Unknown,
            "running sentinels do not show `bind`, so the spec binds this sentinel to its host's address and to \
             loopback: check that its clients use no other address",
        );
        if self.instance.may_need_login(instances, resolver) {
            self.add(
                Severity::Unknown,
                "running sentinels do not show `auth-pass`, so the spec may lack the password with which this sentinel \
                 logs in to the servers: set `auth` of the sentinel set",
            );
        }
    }
}
