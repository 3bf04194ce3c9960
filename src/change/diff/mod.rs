//! What an edit of the spec changes on the servers. It assumes that they match the old spec, and compares them with the new
//! one as `drift` does. The rest follows from the two specs and from their rendered files.

mod files;
mod groups;
mod hidden;
mod nodes;
mod upgrade;

use crate::check::Checked;
use crate::diagnostic::{Diagnostics, Level, Sources, Span};
use crate::live::State;
use crate::model::{AnyNode, Assigned, Model};
use crate::render::{Artifact, Secret, SecretSource};
use crate::servers::catalog::Target;
use crate::spec::SecretRef;

use super::expected::expected;
use super::group::watch;
use super::secrets::Secrets;
use super::types::{Action, Change, Class, Side, Subject};
use super::{NodeReport, compare_one, plan};

/// A checked spec with its rendered files.
#[derive(Clone, Copy)]
pub struct Rendered<'m> {
    /// The spec.
    pub model: &'m Checked<Model>,
    /// Its rendered files.
    pub files: &'m [Artifact],
}

/// What changes between two specs.
#[derive(Debug, Default)]
pub struct Diff<'m> {
    /// The nodes that change, are new or are removed.
    pub nodes: Vec<NodeDiff<'m>>,
    /// What changes for a deployment as a whole.
    pub deployments: Vec<(String, Change)>,
    /// Set only by `upgrade`.
    pub diagnostics: Vec<UpgradeDiagnostics>,
}

/// Diagnostics that appear only with the new version, and the files that they point into.
#[derive(Debug)]
pub struct UpgradeDiagnostics {
    pub diagnostics: Diagnostics,
    pub sources: Sources,
    /// What reports must redact.
    pub secrets: Vec<Span>,
    /// Whether `upgrade --write` fixes them.
    pub is_fixed: bool,
}

/// The changes of a node.
#[derive(Debug)]
pub struct NodeDiff<'m> {
    /// The node: of the old spec, if it is removed.
    pub node: AnyNode<'m>,
    /// What changes. For a node that is new or removed that is one thing: [`Subject::Server`].
    pub changes: Vec<Change>,
}

/// How much there is to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Summary {
    /// Errors that `check` finds only in the new spec.
    pub errors: usize,
    /// Nodes that only need commands.
    pub live: usize,
    /// Nodes that only get new files, and keep running as they are.
    pub files: usize,
    /// Nodes that need a restart.
    pub restarted: usize,
    /// Nodes whose new version cannot load their data.
    pub migrated: usize,
    /// New nodes.
    pub added: usize,
    /// Removed nodes.
    pub removed: usize,
    /// Slots of clusters that move to another shard.
    pub slots: usize,
}

impl Diff<'_> {
    /// Whether the edit changes nothing.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty() && self.deployments.is_empty() && self.diagnostics.is_empty()
    }

    /// How much there is to do.
    pub fn summary(&self) -> Summary {
        let mut summary = Summary::default();
        let cannot_load = |change: &Change| {
            change.subject == Subject::Version
                && matches!(change.action, Some(super::Action::AfterCheck { .. }))
        };
        for node in &self.nodes {
            let count = match node.changes.as_slice() {
                [Change { subject: Subject::Server, live: Side::Absent, .. }] => &mut summary.added,
                [Change { subject: Subject::Server, wanted: Side::Absent, .. }] => &mut summary.removed,
                changes if changes.iter().any(cannot_load) => &mut summary.migrated,
                changes if changes.iter().any(Change::needs_restart) => &mut summary.restarted,
                changes if changes.iter().any(|change| change.action.is_some()) => &mut summary.live,
                _ => &mut summary.files,
            };
            *count += 1;
        }
        let diagnostics = self.diagnostics.iter().flat_map(|batch| batch.diagnostics.iter());
        summary.errors = diagnostics.filter(|diagnostic| diagnostic.level == Level::Error).count();
        let slots = self.deployments.iter().filter_map(|(_, change)| match &change.subject {
            Subject::Slots(count) => count.parse::<usize>().ok(),
            _ => None,
        });
        summary.slots = slots.sum();
        summary
    }
}

/// Compares two specs.
pub fn diff<'m>(old: Rendered<'m>, new: Rendered<'m>) -> Diff<'m> {
    let secrets = Secrets::new(&ByName);
    let pairs = nodes::Pairs::of(old.model, new.model);
    let states = pairs.kept.iter().map(|(was, is)| (*is, expected(old.model, was, is, &secrets)));
    let states: Vec<(AnyNode<'m>, State)> = states.collect();
    let report = |(node, state): &(AnyNode<'m>, State)| NodeReport {
        node: *node,
        outcome: compare_one(new.model, node, state, &secrets),
        accepted: Vec::new(),
    };
    let mut reports: Vec<NodeReport<'m>> = states.iter().map(report).collect();
    watch::compare(new.model, &states, &mut reports);
    let (were, are) = (files::by_node(old.files), files::by_node(new.files));
    let mut diff = Diff::default();
    for (((was, is), (_, state)), report) in pairs.kept.iter().zip(&states).zip(reports) {
        let mut changes = report.outcome.unwrap_or_default();
        // Decisions of the servers are not part of the edit.
        changes
            .retain(|change| change.class != Class::Moved || matches!(change.subject, Subject::Setting(_)));
        let upgrade = upgrade::of(was, is, state);
        let mut changes: Vec<Change> = changes
            .into_iter()
            .map(|change| match upgrade {
                Some(_) if upgrade::is_default(&change) => upgrade::default(change, was, is),
                Some(_) if upgrade::has_same_rules(&change, was, is) => upgrade::channels(change, is),
                _ => edit(change, was, is),
            })
            .collect();
        if let Some(upgrade) = upgrade {
            changes.push(upgrade);
            changes.extend(upgrade::rights(was, is));
        }
        changes.extend(nodes::renamed(was, is));
        hidden::add(old.model, new.model, was, is, &mut changes);
        files::add(&files::of(&were, was), &files::of(&are, is), target(is), &mut changes);
        plan::order(&mut changes, is, state);
        if !changes.is_empty() {
            diff.nodes.push(NodeDiff { node: *is, changes });
        }
    }
    diff.nodes.extend(pairs.added.into_iter().map(|node| nodes::added(old.model, node)));
    diff.nodes.extend(pairs.removed.into_iter().map(nodes::removed));
    diff.nodes.sort_by_key(|one| (one.node.group(), one.node.id().clone()));
    diff.deployments = groups::changes(old.model, new.model);
    diff.deployments.extend(files::of_deployments(&were, &are));
    diff.deployments.sort_by(|a, b| (&a.0, &a.1.subject).cmp(&(&b.0, &b.1.subject)));
    diff
}

/// Uses the names of secrets as their values: two with the same name are the same secret.
struct ByName;

impl SecretSource for ByName {
    fn get(&self, reference: &SecretRef) -> Option<Secret> {
        Some(Secret(reference.to_string().into_bytes()))
    }
}

fn target<'m>(node: &AnyNode<'m>) -> &'m Target {
    match node {
        AnyNode::Server(deployment, _) => &deployment.target,
        AnyNode::Sentinel(set, _) => &set.target,
        AnyNode::Memcached(deployment, _) => &deployment.target,
    }
}

/// Settings that move a server to another address.
const PORTS: [&str; 2] = ["port", "tls-port"];
/// Settings that all servers of a deployment must change together.
const LINKS: [&str; 2] = ["tls-cluster", "tls-replication"];

/// How replicas log in to their primary.
const LOGIN: [&str; 4] = ["masterauth", "masteruser", "primaryauth", "primaryuser"];

/// A difference between the spec and a running server, as a change from one spec to another.
fn edit(change: Change, was: &AnyNode<'_>, is: &AnyNode<'_>) -> Change {
    let is_new = change.class == Class::Unreadable;
    // Notes are about running servers, and do not apply here.
    let mut change = Change { class: Class::Changed, note: None, ..change };
    match &change.subject {
        // The folder often follows from the engine, so this must say what to do.
        Subject::Setting(name) if name == "dir" && matches!(is, AnyNode::Server(..)) => {
            change.action = Some(Action::restart_after(
                "the server begins empty if the new folder has no data: stop it, and move the old folder there, or keep the old \
                 one with `data-dir`",
            ));
        }
        // The old version does not have this setting.
        Subject::Setting(_) if is_new => change.action = Some(Action::Restart),
        Subject::Setting(name) if PORTS.contains(&name.as_str()) => {
            let opens = change.live == Side::Text("0".to_owned());
            change.action = Some(if opens {
                Action::Restart
            } else {
                Action::restart_after(
                    "clients, replicas and sentinels that use the old port can no longer connect; follow \"Changing \
                         addresses or ports\" in docs/rollout.md",
                )
            });
        }
        Subject::Setting(name) if LINKS.contains(&name.as_str()) => {
            let risk =
                "links break until all servers have changed; follow \"Moving to TLS\" in docs/rollout.md";
            change.action = Some(Action::restart_after(risk));
        }
        Subject::Setting(name) if LOGIN.contains(&name.as_str()) && change.wanted != Side::Absent => {
            if let Some(Action::Commands(commands)) = &mut change.action {
                let commands = std::mem::take(commands);
                let risk =
                    "the primary must accept this login first: let all servers accept both, then change this";
                change.action = Some(Action::AfterCheck { risk: risk.to_owned(), user: None, commands });
            }
        }
        // The default user of the ACL file counts.
        Subject::Setting(name) if name == "requirepass" && has_users(is) => change.action = None,
        // `drift` looks for the primary among running servers.
        Subject::Watch(_) if matches!(change.action, Some(Action::ByHand(_))) => {
            let advice = "run the commands that `drift` suggests once the servers run with the new files";
            change.action = Some(Action::ByHand(advice.to_owned()));
        }
        Subject::User(_) if change.wanted == Side::Absent => {
            if let Some(Action::AfterCheck { risk, .. }) = &mut change.action {
                *risk = String::from("this disconnects its clients; check CLIENT LIST");
            }
        }
        _ => {}
    }
    if let Subject::Setting(name) = &change.subject {
        for (side, node) in [(&mut change.live, was), (&mut change.wanted, is)] {
            if let (Side::Secret, Some(reference)) = (&*side, secret(node, name)) {
                *side = Side::Text(reference);
            }
        }
    }
    change
}

fn has_users(node: &AnyNode<'_>) -> bool {
    match node {
        AnyNode::Server(deployment, _) => !deployment.users.is_empty(),
        AnyNode::Sentinel(set, _) => !set.users.is_empty(),
        AnyNode::Memcached(..) => false,
    }
}

/// The name of the secret that a setting refers to.
fn secret(node: &AnyNode<'_>, setting: &str) -> Option<String> {
    match &node.setting(setting)?.value {
        Assigned::Secret(reference) => Some(reference.to_string()),
        _ => None,
    }
}
