//! Compares servers that have no spec. Both sides are imported, and the changes between the imported specs are then
//! traced back to the user's files.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Provenance, Sources, Span, Syntax};
use cachewright_model::runtime::Runtime;
use cachewright_model::{AnyNode, Checked, Model, Origin, SettingValue};
use cachewright_scan::{ConfigKind, ExistingServer, Stack};
use cachewright_servers::catalog::directive;
use cachewright_servers::catalog::memcached::{option, option_by_short_flag};

use super::runtime::{DATA_MOVES, RuntimePart};
use super::{Diff, DiffSide, diff_with};
use crate::change::hazards::ENABLE_AOF_FIRST;
use crate::change::{Action, Change, ChangeClass, ComparedValue, Risk, Subject};

/// A spec has no setting for these, so they are compared as written.
const STRUCTURAL_DIRECTIVES: [&str; 3] = ["rename-command", "sentinel rename-command", "replicaof"];

/// Existing servers with the spec that was imported from them.
pub struct ImportedSide {
    pub stack: Stack,
    pub model: Checked<Model>,
    /// The index in `stack.servers` by [`AnyNode::name`]. Other nodes are placeholders.
    pub nodes: BTreeMap<String, usize>,
    /// Directives that the spec does not reproduce. They are compared as written.
    pub lost_directives: BTreeSet<String>,
}

/// The spans of the changes point into the files of `new`.
pub(crate) fn diff_existing<'m>(old: &'m ImportedSide, new: &'m ImportedSide) -> Diff<'m> {
    let side = |side: &'m ImportedSide| DiffSide { model: &side.model, files: &[] };
    let mut diff = diff_with(side(old), side(new), &|old_node, new_node, changes| match (
        old.server(old_node),
        new.server(new_node),
    ) {
        (Some(old), Some(new)) => trace_changes(&old, &new, changes),
        _ => changes.clear(),
    });
    diff.nodes.retain(|entry| new.server(&entry.node).or(old.server(&entry.node)).is_some());
    for entry in &mut diff.nodes {
        let server = new.server(&entry.node);
        for change in &mut entry.changes {
            change.span = server.as_ref().map(|server| server.span_of(&change.subject));
            // These steps use the scripts that are rendered from a spec.
            change.action.take_if(|action| matches!(action, Action::Manual(_)));
        }
    }
    // Files do not say which shard has which slots.
    diff.deployments.retain(|(_, change)| change.subject == Subject::Topology);
    for (_, change) in &mut diff.deployments {
        (change.action, change.span) = (None, None);
    }
    diff
}

fn trace_changes(old: &ImportedServer<'_>, new: &ImportedServer<'_>, changes: &mut Vec<Change>) {
    let is_edited = |name: &str| old.words(name) != new.words(name);
    // A spec derives paths and addresses from names that import makes up.
    let is_derived = |name: &str| {
        [old, new]
            .iter()
            .filter_map(|server| server.node.setting(name))
            .any(|setting| matches!(setting.origin, Origin::Derived(..)))
    };
    changes.retain(|change| match &change.subject {
        Subject::Setting(name) if is_derived(name) => is_edited(name),
        Subject::User(_) | Subject::Password(_) => true,
        Subject::Server => false,
        _ => new.server.kind != ConfigKind::Acl,
    });
    let lost = old.side.lost_directives.union(&new.side.lost_directives).map(String::as_str);
    // The comparison of specs only sees a sentinel's general settings in its rendered file.
    let sentinels = [old.server, new.server].into_iter().filter(|server| server.kind == ConfigKind::Sentinel);
    let mut general: BTreeSet<String> = sentinels
        .flat_map(ExistingServer::lines)
        .map(|(_, line)| line.lowercase_name().to_string())
        .collect();
    for name in changes.iter().filter_map(|change| directive_name(&change.subject)) {
        general.remove(&name);
    }
    general.remove("sentinel");
    for name in lost
        .chain(STRUCTURAL_DIRECTIVES)
        .chain(general.iter().map(String::as_str))
        .filter(|name| is_edited(name))
    {
        let subject = Subject::Setting(name.to_owned());
        changes.retain(|change| change.subject != subject);
        let change = Change::new(subject, ChangeClass::Changed, new.written(name), old.written(name));
        changes.push(change.action(Action::Restart));
    }
    for change in &mut *changes {
        adapt(change, old, new);
    }
    if let Some((old, new)) = old.runtime().zip(new.runtime()) {
        let has_new_version = changes.iter().any(|change| change.subject == Subject::Version);
        let parts = RuntimePart::ALL
            .into_iter()
            .filter(|part| !(has_new_version && matches!(part, RuntimePart::Image)));
        changes.extend(parts.filter_map(|part| part.change(old, new)));
    }
}

fn adapt(change: &mut Change, old: &ImportedServer<'_>, new: &ImportedServer<'_>) {
    if let Some(Action::Edit(_, syntax)) = &mut change.action {
        *syntax = new.sources().syntax(Some(new.server.start_span()));
    }
    // Import makes up the names of the secrets.
    if let Some(access) = &mut change.access {
        for password in access.added_passwords.iter_mut().chain(&mut access.removed_passwords) {
            password.reference = None;
        }
    }
    let Some(name) = directive_name(&change.subject) else { return };
    for (value, server) in [(&mut change.live, old), (&mut change.wanted, new)] {
        let is_secret =
            server.node.setting(&name).is_some_and(|set| matches!(set.value, SettingValue::Secret(_)));
        let is_login = matches!(&change.subject, Subject::Watch(option) if option.ends_with("-pass"));
        if is_secret
            || is_login && *value != ComparedValue::Absent
            || matches!(change.subject, Subject::Password(_))
        {
            *value = ComparedValue::Secret;
        }
    }
    let is_password = [&change.live, &change.wanted].contains(&&ComparedValue::Secret);
    let is_hidden = !is_password && (old.is_confidential(&name) || new.is_confidential(&name));
    if is_hidden {
        (change.live, change.wanted) = (ComparedValue::Unknown, ComparedValue::Unknown);
        change.access = None;
    }
    // A new command line means a new container or process. The commands would also show hidden values.
    if is_hidden || old.is_flag(&name) || new.is_flag(&name) {
        match &mut change.action {
            Some(Action::Risky { commands, .. }) => commands.clear(),
            action => *action = Some(Action::Restart),
        }
    }
    match name.as_str() {
        "sentinel" if matches!(change.action, None | Some(Action::Manual(_))) => {
            change.action = Some(Action::Restart);
        }
        "dir" => change.action = Some(Action::risky_restart(Risk::DataLoss, DATA_MOVES)),
        "appendonly" if new.words(&name).last().is_some_and(|word| word.eq_ignore_ascii_case("yes")) => {
            change.note = Some(ENABLE_AOF_FIRST.to_owned());
        }
        _ => {}
    }
}

/// The directive that sets what a change is about.
fn directive_name(subject: &Subject) -> Option<String> {
    match subject {
        Subject::Setting(name) => Some(name.clone()),
        Subject::User(_) | Subject::Password(_) => Some("user".to_owned()),
        Subject::Watch(_) => Some("sentinel".to_owned()),
        _ => None,
    }
}

struct ImportedServer<'m> {
    side: &'m ImportedSide,
    server: &'m ExistingServer,
    node: AnyNode<'m>,
}

impl ImportedSide {
    fn server<'m>(&'m self, node: &AnyNode<'m>) -> Option<ImportedServer<'m>> {
        Some(ImportedServer {
            side: self,
            server: &self.stack.servers[*self.nodes.get(&node.name())?],
            node: *node,
        })
    }
}

impl ImportedServer<'_> {
    fn sources(&self) -> &Sources {
        &self.side.stack.sources
    }

    fn runtime(&self) -> Option<(&Runtime, &Sources)> {
        Some((self.server.runtime.as_ref()?, self.sources()))
    }

    /// The lines that set a directive or memcached option, under any of its names. Their spans are not resolved.
    fn lines(&self, name: &str) -> Vec<Span> {
        let canonical = |written: &str| {
            let name = written.trim_start_matches('-').split(['=', ' ']).next().unwrap_or_default();
            let known = match self.server.kind {
                ConfigKind::Memcached => option(name)
                    .or_else(|| option_by_short_flag(name.chars().next()?))
                    .map(|option| option.name),
                _ => directive(self.node.target(), name).map(|directive| directive.name),
            };
            known.map_or_else(|| name.to_lowercase(), str::to_owned)
        };
        let wanted = canonical(name);
        let lines = self.server.lines().filter(|(_, line)| canonical(&line.name.to_string_lossy()) == wanted);
        let lines = lines.filter(|(_, line)| !name.contains(' ') || line.setting_name() == name);
        let mut spans: Vec<Span> =
            lines.map(|(source, line)| Sources::span(source, line.span().range())).collect();
        if name == "user"
            && let Some((id, file)) = &self.server.acl_file
        {
            for (_, user) in file.users() {
                spans.push(self.sources().line_span(Sources::span(*id, user.name.span.range())));
            }
        }
        spans
    }

    fn words(&self, name: &str) -> Vec<&str> {
        // The name may be an alias. For memcached, it can include the value.
        let skipped = usize::from(self.server.kind != ConfigKind::Memcached);
        self.lines(name)
            .into_iter()
            .flat_map(|span| self.sources().slice(span).split_whitespace().skip(skipped))
            .collect()
    }

    /// Only addresses are shown: any other line may have a password.
    fn written(&self, name: &str) -> ComparedValue {
        match self.words(name) {
            _ if !["replicaof", "port", "tls-port", "bind"].contains(&name) => ComparedValue::Unknown,
            words if words.is_empty() => ComparedValue::Absent,
            words if words.iter().any(|word| word.contains('@')) => ComparedValue::Unknown,
            words => ComparedValue::Text(words.join(" ")),
        }
    }

    fn is_flag(&self, name: &str) -> bool {
        self.lines(name).iter().any(|span| self.sources().get(span.source).syntax == Syntax::ServerFlags)
    }

    fn is_confidential(&self, name: &str) -> bool {
        matches!(name, "rename-command" | "loadmodule")
            || self.lines(name).iter().any(|span| self.sources().mapped(*span).has(Provenance::Confidential))
    }

    fn span_of(&self, subject: &Subject) -> Span {
        let span = match subject {
            Subject::Version | Subject::Default(_) => self.server.release.map(|release| release.span),
            Subject::Runtime(_) => {
                let part = RuntimePart::ALL.into_iter().find(|part| part.subject() == *subject);
                part.zip(self.runtime()).and_then(|(part, runtime)| Some(part.values(runtime).pop()?.span))
            }
            _ => directive_name(subject).and_then(|name| self.lines(&name).pop()),
        };
        self.sources().resolve(span.unwrap_or(self.server.declaration.span))
    }
}
