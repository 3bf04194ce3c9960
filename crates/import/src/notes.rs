//! What the user has to review before the imported spec is rolled out.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use cachewright_compile::Compiled;
use cachewright_diagnostic::{Level, Sources, Span, Tag, quoted_list};
use cachewright_model::peers::Resolver;
use cachewright_model::spec::SecretRef;
use cachewright_model::{ReadConfig, Setting, UnknownScope};
use cachewright_scan::existing::ImportedSecrets;
use cachewright_scan::{ConfigKind, Stack};
use cachewright_servers::names::{AUTH_FILE, DIR, ENABLE_SASL, RENAME_COMMAND, REQUIREPASS};

use super::ImportedSpec;
use super::lines::{LineOutcome, LineReport, Place};
use super::rendered::Rendered;
use crate::to_spec::ImportedInstance;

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

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Note {
    pub severity: Severity,
    pub message: String,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // It also becomes a comment, which cannot have control characters.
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

/// One note for the settings of a line that differ in the same way.
pub(super) fn differences(lines: &[LineReport]) -> impl Iterator<Item = Note> {
    let mut names: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for line in lines {
        if let Some(severity) = line.severity {
            let is_lost_login = line.is_login && line.outcome.severity() != Some(Severity::Warning);
            names.entry((&line.place, line.outcome, severity, is_lost_login)).or_default().push(&line.name);
        }
    }
    names.into_iter().map(|((place, outcome, severity, is_lost_login), names)| {
        let (verb, names) = (if names.len() == 1 { "is" } else { "are" }, names.join("`, `"));
        let message = match outcome {
            LineOutcome::Added => format!("the spec adds `{names}`"),
            LineOutcome::Widened => format!("a login is added: `{names}` {verb} {outcome}"),
            _ if is_lost_login => format!("a login is lost: `{names}` {verb} {outcome}"),
            _ => format!("`{names}` {verb} {outcome}"),
        };
        // Nothing is lost, but the spec does not describe the server as it is.
        let is_change = Some(severity) != outcome.severity();
        let effect = if is_change { "; `drift` will report that" } else { "" };
        Note::in_place(severity, place, &format!("{message}{effect}"))
    })
}

/// What the readers could not read, or found wrong.
pub(super) fn from_readers(stack: &Stack) -> Vec<Note> {
    let (sources, mut notes) = (&stack.sources, Vec::new());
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

/// The Compose services that do not run together with the imported ones.
pub(super) fn left_out_services(stack: &Stack) -> Vec<Note> {
    let mut notes = Vec::new();
    for service in &stack.inactive_services {
        let message = "this service is left out, because its profile is not active: to import it, set `COMPOSE_PROFILES` in .env";
        notes.push(Note::at(Severity::Warning, &stack.sources, *service, message));
    }
    for path in &stack.alternatives {
        let message = format!(
            "{} is an alternative to the Compose project that was read: import it separately",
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
    let (spec, mut notes) = (&imported.compiled, Vec::new());
    // Invalid lines that are left out have their own notes.
    let reports_lines = imported.notes.iter().any(|note| note.severity == Severity::Error);
    for finding in input.diagnostics.iter().filter(|finding| finding.rule.is_lint() || !reports_lines) {
        // Where something outside the input could make it right, an error is only a warning.
        let is_serious = finding.level == Level::Error
            || finding.rule.level == Level::Error
            || finding.rule.has_tag(Tag::Review);
        if is_serious
            && spec.diagnostics.iter().all(|other| other.rule != finding.rule)
            && let Some(span) = finding.span()
        {
            let message =
                format!("the input has {}, but the spec does not: {}", finding.rule.name, finding.title);
            notes.push(Note::at(Severity::Warning, &input.sources, span, &message));
        }
    }
    notes
}

fn severity(level: Level) -> Severity {
    if level == Level::Error { Severity::Error } else { Severity::Warning }
}

/// Containers can fill a variable of the same name from different sources.
pub(super) fn shared_variables(
    instances: &[ImportedInstance<'_>],
    nodes: &BTreeMap<usize, Rendered<'_>>,
    secrets: &ImportedSecrets,
) -> Vec<Note> {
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
    deployments
        .retain(|name, sharing| sharing.len() > 1 && secrets.variables().all(|(known, _)| known != *name));
    let note = |name: &str| Note {
        severity: if ambiguous.contains(name) { Severity::Unknown } else { Severity::Warning },
        message: format!("several deployments use `{name}`: rename it where the passwords differ"),
    };
    deployments.into_keys().map(note).collect()
}

/// An image loads its modules without a line, so the comparison of the lines does not cover them.
fn image_modules(instance: &ImportedInstance<'_>, node: &Rendered<'_>) -> Option<(Severity, String)> {
    let bundled = instance.config.bundled_modules.as_ref().filter(|modules| !modules.is_empty())?;
    let differences = cachewright_model::compare(&instance.config, &node.config).modules;
    let is_different = |name: &str| differences.iter().any(|difference| difference.name == name);
    let changed = bundled.iter().filter(|(name, module)| module.line.is_empty() || is_different(name));
    let changed: Vec<&str> = changed.map(|(name, _)| name.as_str()).collect();
    if !changed.is_empty() {
        let message = format!(
            "the spec does not load {} as its image does: add the file or the arguments to `modules`",
            quoted_list(&changed)
        );
        return Some((Severity::Error, message));
    }
    let names: Vec<&str> = bundled.keys().map(String::as_str).collect();
    let message =
        format!("its image has {}: install them on the host, and check their paths", quoted_list(&names));
    instance.platform.has_hosts().then_some((Severity::Warning, message))
}

/// What comparing settings does not show about one server.
pub(super) fn about_server(
    instance: &ImportedInstance<'_>,
    instances: &[ImportedInstance<'_>],
    resolver: &Resolver,
    node: Option<&Rendered<'_>>,
    sources: &Sources,
) -> Vec<Note> {
    let (server, mut notes) = (instance.server, Vec::new());
    let place = Place::on_server(server, sources, server.declaration.span);
    let mut add = |severity, message: &str| notes.push(Note::in_place(severity, &place, message));
    match node.map(|node| node.config.target) {
        None => add(Severity::Error, "this server is not in the spec"),
        Some(target)
            if target.engine != instance.target.engine
                || !target.versions.contains(instance.target.versions.first)
                || !target.versions.contains(instance.target.versions.last) =>
        {
            let message = format!(
                "the spec runs this server on {} {}, like its peers",
                target.engine.title(),
                target.versions
            );
            let is_stated = server.live.is_some() || server.release.is_some();
            add(if is_stated { Severity::Error } else { Severity::Warning }, &message);
        }
        Some(_) => {}
    }
    if server.kind == ConfigKind::Server && instance.platform.has_hosts() && instance.data_dir().is_none() {
        add(
            Severity::Warning,
            "set `data-dir` to what `CONFIG GET dir` shows, or the server starts without its data",
        );
    }
    if let Some(dir) = instance.data_dir()
        && server.kind == ConfigKind::Server
        && !server.is_named_container()
        && node.is_some_and(|node| node.config.text(DIR).as_ref() != Some(&dir))
        && instances.iter().filter(|other| other.data_dir().as_ref() == Some(&dir)).count() > 1
    {
        add(
            Severity::Error,
            "it shares its directory with another server, which a spec cannot express: they would overwrite \
             each other's files. Set its `data-dir`, and copy its data there",
        );
    }
    if let Some((severity, message)) = node.and_then(|node| image_modules(instance, node)) {
        add(severity, &message);
    }
    let is_expanded = |span| sources.line(sources.resolve(span)).contains('$');
    if let Some(password) = instance.deployment.shared_settings.get(REQUIREPASS)
        && password.secret().is_none()
        && password.value_span.is_some_and(is_expanded)
    {
        add(
            Severity::Unknown,
            "its password variable is empty here, so the spec has no login: add one if you set it",
        );
    }
    if instance.value(ENABLE_SASL).is_some() {
        add(
            Severity::Unknown,
            "the spec requires a SASL login, but has no accounts: set them up on the host",
        );
    }
    if instance.value(AUTH_FILE).is_some() {
        add(Severity::Warning, "the spec refers to the `auth-file`, but does not create it");
    }
    let renames = instance.config.setting(RENAME_COMMAND).value;
    if renames.lines().iter().any(|line| line.to_args().get(1).is_some_and(|name| !name.is_empty())) {
        add(Severity::Warning, "everyone who can read the spec knows the new names in `rename-command`");
    }
    if let Some(runtime) = &server.runtime {
        // The limit of a container is kept: as its own, or as the memory of the host that stands for it.
        if runtime.memory_limit.is_some() && !runtime.is_container() {
            add(Severity::Warning, "the memory limit of its unit is left out: set `memory` of its host");
        }
        if runtime.open_files_limit.is_some() {
            add(Severity::Warning, "its limit on open files is left out");
        }
    }
    if let Some(note) = server.runtime.as_ref().and_then(|runtime| runtime.operator_users_note) {
        add(Severity::Warning, note);
    }
    if server.kind == ConfigKind::Sentinel && server.live.is_some() {
        add(
            Severity::Unknown,
            "running sentinels do not show `bind`: the spec listens on the host's address and on loopback",
        );
    }
    if server.kind == ConfigKind::Sentinel
        && server.live.is_some()
        && instance.may_need_login(instances, resolver)
    {
        add(
            Severity::Unknown,
            "a login may be lost: running sentinels do not show `auth-pass`, so set their `auth`",
        );
    }
    notes
}
