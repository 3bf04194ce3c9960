//! Compares servers that have no spec. Their configurations are read from their files. Both sides are also imported,
//! which pairs the servers and shows their topology.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Sources, Span, Syntax};
use cachewright_model::runtime::Runtime;
use cachewright_model::{AnyNode, Checked, Model, ServerConfig};
use cachewright_scan::{ConfigKind, ExistingServer, Stack};

use super::runtime::{RuntimePart, other_keys_change, project_change};
use super::{Diff, NodeDiff, ServerPair, diff_with, nodes};
use crate::change::hazards::ENABLE_AOF_FIRST;
use crate::change::managed::replacement;
use crate::change::wording::HIDDEN_NAME;
use crate::change::{Action, Change, ComparedValue, Subject};

/// Existing servers with the spec that was imported from them.
pub struct ImportedSide {
    pub stack: Stack,
    pub model: Checked<Model>,
    /// The index in `stack.servers` by [`AnyNode::name`]. Other nodes are placeholders.
    pub nodes: BTreeMap<String, usize>,
    /// What the files of each server say, by its index in `stack.servers`.
    pub configs: BTreeMap<usize, ServerConfig>,
}

/// The spans of the changes point into the files of `new`.
pub(crate) fn diff_existing<'m>(old: &'m ImportedSide, new: &'m ImportedSide) -> Diff<'m> {
    let compare_nodes = |old_node: &AnyNode<'m>, node: &AnyNode<'m>| {
        let changes = match (old.server(old_node), new.server(node)) {
            (Some(old), Some(new)) if old.namespace() != new.namespace() => {
                vec![replacement("it moves to another namespace", new.server.declaration.span)]
            }
            (Some(old), Some(new)) => server_changes(&old, &new),
            (Some(_), None) => return nodes::removed(*old_node),
            (None, Some(_)) => return nodes::added(*node),
            (None, None) => Vec::new(),
        };
        NodeDiff { node: *node, changes, reported: Vec::new() }
    };
    // Import names nodes after their addresses and roles, which an edit can change while the server stays.
    let declaration = |model: &Model, node: &AnyNode<'m>| {
        let side = if std::ptr::eq(model, &raw const *old.model) { old } else { new };
        side.server(node).map_or_else(|| node.name(), |found| found.server.path().display().to_string())
    };
    let mut diff = diff_with(&old.model, &new.model, &declaration, Vec::new(), &compare_nodes);
    diff.nodes.retain(|entry| new.server(&entry.node).or(old.server(&entry.node)).is_some());
    for entry in &mut diff.nodes {
        let server = new.server(&entry.node);
        for change in &mut entry.changes {
            change.span = server.as_ref().map(|server| server.span_of(change));
        }
    }
    // Files do not say which shard has which slots.
    diff.deployments.retain(|(_, change)| change.subject == Subject::Topology);
    for (_, change) in &mut diff.deployments {
        (change.action, change.span) = (None, None);
    }
    // A replacement is about a deployment as a whole, as it is for a spec.
    let is_replaced =
        |entry: &mut NodeDiff<'_>| entry.changes.iter().any(|change| change.subject == Subject::Replacement);
    let mut replaced = BTreeMap::new();
    for mut entry in diff.nodes.extract_if(.., is_replaced) {
        replaced.extend(entry.changes.pop().map(|change| (entry.node.group_dir(), change)));
    }
    diff.deployments.extend(replaced);
    diff.deployments.extend(super::caches::changes(&old.stack, &new.stack));
    diff.deployments.sort_by(|a, b| a.0.cmp(&b.0));
    diff
}

fn server_changes(old: &ImportedServer<'_>, new: &ImportedServer<'_>) -> Vec<Change> {
    let servers = ServerPair::new([&old.node, &new.node], [old.config.clone(), new.config.clone()]);
    let mut changes = servers.changes();
    if new.server.kind == ConfigKind::Acl {
        changes.retain(|change| matches!(change.subject, Subject::User(_)));
    }
    for change in &mut changes {
        adapt(change, old, new);
    }
    if let Some((old, new)) = old.runtime().zip(new.runtime()) {
        let has_new_version = changes.iter().any(|change| change.subject == Subject::Version);
        let parts = RuntimePart::ALL
            .into_iter()
            .filter(|part| !(has_new_version && matches!(part, RuntimePart::Image)));
        changes.extend(parts.filter_map(|part| part.change(old, new)));
        changes.extend(project_change(old, new));
        changes.extend(other_keys_change(old.0, new.0));
    }
    servers.sort(&mut changes);
    changes
}

/// Adapts a change to the place that sets it.
fn adapt(change: &mut Change, old: &ImportedServer<'_>, new: &ImportedServer<'_>) {
    if let Some(Action::Edit(_, syntax)) = &mut change.action {
        *syntax = new.sources().syntax(Some(new.server.start_span()));
    }
    // Nothing guards the next start of such a server, as start.sh does for ours.
    if change.is_setting("appendonly") && new.config.boolean("appendonly") == Some(true) {
        change.note = Some(ENABLE_AOF_FIRST.to_owned());
    }
    let is_hidden = match &change.subject {
        Subject::User(name) => old.has_confidential_user(name) || new.has_confidential_user(name),
        _ => false,
    };
    if is_hidden {
        (change.live, change.wanted) = (ComparedValue::Unknown, ComparedValue::Unknown);
        (change.access, change.note) = (None, None);
    }
    // A new command line means a new container or process. The commands would also show hidden rules.
    let needs_restart = is_hidden || old.is_flag(&change.subject) || new.is_flag(&change.subject);
    if needs_restart && matches!(change.action, Some(Action::Commands(_))) {
        change.action = Some(Action::Restart);
    }
    hide_name(change, [old, new]);
}

/// The name of a user, a primary or an unknown setting can come from an env file too.
fn hide_name(change: &mut Change, sides: [&ImportedServer<'_>; 2]) {
    let (Subject::User(text) | Subject::Watch(text) | Subject::Setting(text)) = &mut change.subject else {
        return;
    };
    // The name of a primary is followed by what differs.
    let name = text.split(' ').next().unwrap_or_default();
    if !sides.iter().any(|side| side.server.has_confidential_name(name, side.sources())) {
        return;
    }
    let length = name.len();
    text.replace_range(..length, HIDDEN_NAME);
    if let Some(hazard) = &mut change.hazard {
        hazard.user = None;
    }
    // The commands have the name too.
    if matches!(change.action, Some(Action::Commands(_))) {
        change.action = Some(Action::Restart);
    }
}

struct ImportedServer<'m> {
    side: &'m ImportedSide,
    server: &'m ExistingServer,
    config: &'m ServerConfig,
    node: AnyNode<'m>,
}

impl ImportedSide {
    fn server<'m>(&'m self, node: &AnyNode<'m>) -> Option<ImportedServer<'m>> {
        let index = self.nodes.get(&node.name())?;
        let (server, config) = (self.stack.servers.get(*index)?, self.configs.get(index)?);
        // One that is scaled to zero does not run.
        if server.runtime.as_ref().and_then(|runtime| runtime.replicas).is_some_and(|count| count.value == 0)
        {
            return None;
        }
        Some(ImportedServer { side: self, server, config, node: *node })
    }
}

impl ImportedServer<'_> {
    fn sources(&self) -> &Sources {
        &self.side.stack.sources
    }

    fn runtime(&self) -> Option<(&Runtime, &Sources)> {
        Some((self.server.runtime.as_ref()?, self.sources()))
    }

    /// Volumes and Services do not move to another Kubernetes namespace.
    fn namespace(&self) -> &str {
        self.server.runtime.as_ref().and_then(|runtime| runtime.namespace.as_deref()).unwrap_or("default")
    }

    /// Where a user is named in its declarations. The spans are not resolved.
    fn user_spans(&self, name: &str) -> Vec<Span> {
        let mut spans = Vec::new();
        for (source, line) in self.server.lines().filter(|(_, line)| line.has_name("user")) {
            let own = line.args.first().filter(|first| first.value == name.as_bytes());
            spans.extend(own.map(|own| Sources::span(source, own.span.range())));
        }
        if let Some((source, file)) = &self.server.acl_file {
            let own = file.users().filter(|(_, user)| user.name.value == name.as_bytes());
            spans.extend(own.map(|(_, user)| Sources::span(*source, user.name.span.range())));
        }
        spans
    }

    fn has_confidential_user(&self, name: &str) -> bool {
        self.server.has_confidential_user(name, self.sources())
    }

    /// Whether the command line sets it, rather than a file.
    fn is_flag(&self, subject: &Subject) -> bool {
        let spans = match subject {
            Subject::Setting(name) => Vec::from_iter(self.config.setting(name).origin.span()),
            Subject::User(name) => self.user_spans(name),
            _ => Vec::new(),
        };
        spans.iter().any(|span| self.sources().get(span.source).syntax == Syntax::ServerFlags)
    }

    fn span_of(&self, change: &Change) -> Span {
        let span = match &change.subject {
            Subject::Version | Subject::Default(_) => self.server.release.map(|release| release.span),
            subject @ Subject::Runtime(_) => {
                let part = RuntimePart::ALL.into_iter().find(|part| part.subject() == *subject);
                part.zip(self.runtime())
                    .and_then(|(part, runtime)| Some(part.values(runtime).pop()?.span))
                    .or(change.span)
            }
            Subject::User(name) => self.user_spans(name).pop(),
            Subject::Setting(_) | Subject::Watch(_) | Subject::Module(_) => change.span,
            _ => None,
        };
        self.sources().resolve(span.unwrap_or(self.server.declaration.span))
    }
}
