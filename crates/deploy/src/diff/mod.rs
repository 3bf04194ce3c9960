//! What an edit of the spec changes on the servers. It assumes that they match the old spec, and compares them with the new
//! one as `drift` does. The rest follows from the two specs and from their rendered files.

mod existing;
mod files;
mod groups;
mod hidden;
mod keyspaces;
mod nodes;
mod platforms;
pub mod report;
mod runtime;
pub mod sides;
mod upgrade;

use cachewright_diagnostic::{Diagnostics, Level, Sources, builtin};
use cachewright_live::NodeState;
use cachewright_model::spec::SecretRef;
use cachewright_model::{AnyNode, Checked, Model, Secret, SecretSource, SettingValue};
use cachewright_render::Artifact;

pub use self::existing::ImportedSide;
pub(crate) use self::existing::diff_existing;
use crate::change::expected::expected;
use crate::change::group::monitor;
use crate::change::secrets::SecretCache;
use crate::change::{
    Action, Change, ChangeClass, ComparedValue, NodeReport, Risk, Subject, compare_node, order, users,
};

/// A checked spec with its rendered files.
#[derive(Clone, Copy)]
pub struct DiffSide<'m> {
    pub model: &'m Checked<Model>,
    pub files: &'m [Artifact],
}

/// What changes between two specs.
#[derive(Debug, Default)]
pub struct Diff<'m> {
    /// The nodes that change, are new or are removed.
    pub nodes: Vec<NodeDiff<'m>>,
    /// What changes for a deployment as a whole.
    pub deployments: Vec<(String, Change)>,
    /// Slots of clusters that move to another shard.
    pub moved_slots: usize,
    /// Empty in a diff of two specs.
    pub diagnostics: Vec<UpgradeDiagnostics>,
}

/// Diagnostics that appear only with the new version, and the files that they point into.
#[derive(Debug)]
pub struct UpgradeDiagnostics {
    pub diagnostics: Diagnostics,
    pub sources: Sources,
    /// Whether `upgrade --write` fixes them.
    pub is_auto_fixable: bool,
}

#[derive(Debug)]
pub struct NodeDiff<'m> {
    /// For a removed node, this is from the old spec.
    pub node: AnyNode<'m>,
    /// An added or removed node has only one change, with [`Subject::Server`].
    pub changes: Vec<Change>,
    /// What `drift` would report before the edit is applied.
    pub reported: Vec<Change>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DiffSummary {
    /// Errors that `check` finds only in the new spec.
    pub errors: usize,
    /// Servers and files that could not be read in full, and may change in other ways.
    pub partly_compared: usize,
    /// Nodes that only need commands.
    pub changed_at_runtime: usize,
    /// Nodes that only get new files, and keep running as they are.
    pub files_only: usize,
    /// Nodes that need a restart.
    pub restarted: usize,
    /// Nodes whose new version cannot load their data.
    pub needs_migration: usize,
    pub added: usize,
    pub removed: usize,
    /// Deployments that start anew, without their data.
    pub replaced: usize,
    /// Other deployments on managed services that change, and volumes.
    pub changed_deployments: usize,
    /// Slots of clusters that move to another shard.
    pub moved_slots: usize,
    /// Keyspaces that are new, changed or removed.
    pub changed_keyspaces: usize,
    /// Write-behind queues that must be empty before the change.
    pub queues_to_drain: usize,
}

impl Diff<'_> {
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty() && self.deployments.is_empty() && self.diagnostics.is_empty()
    }

    pub fn summary(&self) -> DiffSummary {
        let mut summary = DiffSummary::default();
        let cannot_load = |change: &Change| {
            change.subject == Subject::Version
                && matches!(change.action, Some(crate::change::Action::Risky { .. }))
        };
        for node in &self.nodes {
            let count = match node.changes.as_slice() {
                [Change { subject: Subject::Server, live: ComparedValue::Absent, .. }] => &mut summary.added,
                [Change { subject: Subject::Server, wanted: ComparedValue::Absent, .. }] => {
                    &mut summary.removed
                }
                changes if changes.iter().any(cannot_load) => &mut summary.needs_migration,
                changes if changes.iter().any(Change::needs_restart) => &mut summary.restarted,
                changes if changes.iter().any(|change| change.action.is_some()) => {
                    &mut summary.changed_at_runtime
                }
                _ => &mut summary.files_only,
            };
            *count += 1;
        }
        let diagnostics = self.diagnostics.iter().flat_map(|batch| batch.diagnostics.iter());
        summary.partly_compared =
            diagnostics.clone().filter(|diagnostic| diagnostic.rule == builtin::PARTLY_CHECKED).count();
        summary.errors = diagnostics.filter(|diagnostic| diagnostic.level == Level::Error).count();
        summary.moved_slots = self.moved_slots;
        (summary.changed_keyspaces, summary.queues_to_drain) = keyspaces::count(&self.deployments);
        for changes in self.deployments.chunk_by(|a, b| a.0 == b.0) {
            let has = |is_it: fn(&Subject) -> bool| {
                changes.iter().any(|(_, change)| change.action.is_some() && is_it(&change.subject))
            };
            if has(|subject| *subject == Subject::Replacement) {
                summary.replaced += 1;
            } else if has(|subject| {
                matches!(subject, Subject::Runtime(_) | Subject::Setting(_) | Subject::User(_))
            }) {
                summary.changed_deployments += 1;
            }
        }
        summary
    }
}

/// Compares two specs.
pub fn diff<'m>(old: DiffSide<'m>, new: DiffSide<'m>) -> Diff<'m> {
    diff_with(old, new, &|_, _, _| ())
}

/// Gets an old node, the new one, and their changes before they are ordered.
type AdjustChanges<'a, 'm> = dyn Fn(&AnyNode<'m>, &AnyNode<'m>, &mut Vec<Change>) + 'a;

fn diff_with<'m>(old: DiffSide<'m>, new: DiffSide<'m>, adjust: &AdjustChanges<'_, 'm>) -> Diff<'m> {
    let secrets = SecretCache::new(&NamesAsSecrets);
    let (mut of_groups, mut settled) = (Vec::new(), Vec::new());
    for (old_node, new_node) in platforms::groups(old.model, new.model) {
        let (changes, is_complete) = platforms::group_changes((old.model, &old_node), (new.model, &new_node));
        of_groups.extend(changes.into_iter().map(|change| (new_node.group_dir(), change)));
        // A group that is replaced, or is on a managed service, has no nodes to compare one by one.
        if is_complete {
            settled.push(new_node.group_dir());
        }
    }

    // Predict what each old server reports, and compare that with the new spec as `drift` would.
    let pairs = nodes::NodePairs::new(old.model, new.model, &settled);
    let states = pairs
        .matched
        .iter()
        .map(|(old_node, new_node)| (*new_node, expected(old.model, old_node, new_node, &secrets)));
    let states: Vec<(AnyNode<'m>, NodeState)> = states.collect();
    let report = |(node, state): &(AnyNode<'m>, NodeState)| NodeReport {
        node: *node,
        outcome: compare_node(new.model, node, state, &secrets),
        accepted: Vec::new(),
    };
    let mut reports: Vec<NodeReport<'m>> = states.iter().map(report).collect();
    monitor::compare(new.model, &states, &mut reports);

    let (old_files, new_files) = (files::by_node(old.files), files::by_node(new.files));
    let mut diff = Diff::default();
    for (((old_node, new_node), (_, state)), report) in pairs.matched.iter().zip(&states).zip(reports) {
        let mut changes = report.outcome.unwrap_or_default();
        changes.retain(|change| !matches!(change.subject, Subject::User(_)));
        let requirepass_differs =
            changes.iter().any(|change| change.subject == Subject::Setting("requirepass".to_owned()));
        let [old_users, new_users] = [old_node, new_node].map(|node| users::declared(node, &secrets));
        changes.extend(users::changes(&old_users, &new_users, requirepass_differs));
        // The planner gets `reported`. A default that comes with the new version needs no step of its own.
        let comparable = changes
            .iter()
            .filter(|change| old_node.target() == new_node.target() || !upgrade::is_default_change(change));
        let reported: Vec<Change> = comparable.cloned().collect();
        // Failovers and other expected changes are not caused by the edit.
        changes.retain(|change| {
            change.class != ChangeClass::Expected || matches!(change.subject, Subject::Setting(_))
        });
        let upgrade = upgrade::version_change(old_node, new_node, state);
        let mut changes: Vec<Change> = changes
            .into_iter()
            .map(|change| match upgrade {
                Some(_) if upgrade::is_default_change(&change) => {
                    upgrade::default_change(change, old_node, new_node)
                }
                _ if matches!(change.subject, Subject::User(_)) => {
                    Change { class: ChangeClass::Changed, ..change }
                }
                _ => as_spec_change(change, old_node, new_node),
            })
            .collect();
        changes.extend(upgrade);
        changes.extend(nodes::rename_change(old_node, new_node));
        hidden::add_unreported_changes(old.model, new.model, old_node, new_node, &mut changes);
        changes.extend(nodes::service_change(old_node, new_node));
        files::add_file_changes(
            &files::for_node(&old_files, old_node),
            &files::for_node(&new_files, new_node),
            new_node.target(),
            &mut changes,
        );
        adjust(old_node, new_node, &mut changes);
        platforms::adjust_for_container(old_node, new_node, &mut changes);
        order::sort(&mut changes, old_node, new_node, state);
        if !changes.is_empty() {
            diff.nodes.push(NodeDiff { node: *new_node, changes, reported });
        }
    }

    diff.nodes.extend(pairs.added.into_iter().map(nodes::added));
    diff.nodes.extend(pairs.removed.into_iter().map(nodes::removed));
    diff.nodes.sort_by_key(|entry| (entry.node.group_dir(), entry.node.id().clone()));
    groups::add_changes(old.model, new.model, &settled, &mut diff);
    diff.deployments.extend(files::deployment_changes(&old_files, &new_files));
    diff.deployments.retain(|(name, _)| !settled.contains(name));
    diff.deployments.extend(of_groups);
    diff.deployments.extend(keyspaces::changes(old.model, new.model));
    diff.deployments.sort_by(|a, b| (&a.0, &a.1.subject).cmp(&(&b.0, &b.1.subject)));
    diff
}

/// Uses the names of secrets as their values: two with the same name are the same secret.
struct NamesAsSecrets;

impl SecretSource for NamesAsSecrets {
    fn get(&self, reference: &SecretRef) -> Option<Secret> {
        Some(Secret(reference.to_string().into_bytes()))
    }
}

/// Settings that move a server to another address.
const PORT_SETTINGS: [&str; 2] = ["port", "tls-port"];
/// Settings that all servers of a deployment must change together.
const INTER_NODE_TLS_SETTINGS: [&str; 2] = ["tls-cluster", "tls-replication"];

/// Adapts a result of the drift comparison for a diff between two specs.
fn as_spec_change(change: Change, old_node: &AnyNode<'_>, new_node: &AnyNode<'_>) -> Change {
    let is_new = change.class == ChangeClass::Unreadable;
    // Notes are about running servers, and do not apply here.
    let mut change = Change { class: ChangeClass::Changed, note: None, ..change };
    match &change.subject {
        // The default directory depends on the engine, so the user may not know that it changes.
        Subject::Setting(name) if name == "dir" && new_node.deployment.is_server() => {
            change.action = Some(Action::risky_restart(
                Risk::DataLoss,
                "the server begins empty if the new folder has no data: stop it, and move the old folder there, or keep the old \
                 one with `data-dir`",
            ));
        }
        // The old version does not have this setting.
        Subject::Setting(_) if is_new => change.action = Some(Action::Restart),
        Subject::Setting(name) if PORT_SETTINGS.contains(&name.as_str()) => {
            let was_closed = change.live == ComparedValue::Text("0".to_owned());
            change.action = Some(if was_closed {
                Action::Restart
            } else {
                Action::risky_restart(Risk::Lockout, "clients that use the old port can no longer connect")
            });
        }
        Subject::Setting(name) if INTER_NODE_TLS_SETTINGS.contains(&name.as_str()) => {
            let risk = "links break until all servers have changed; follow `cachewright explain rollout#moving-to-tls`";
            change.action = Some(Action::risky_restart(Risk::Downtime, risk));
        }
        Subject::Setting(name)
            if crate::change::REPLICATION_LOGIN.contains(&name.as_str())
                && change.wanted != ComparedValue::Absent =>
        {
            if let Some(Action::Commands(commands)) = &mut change.action {
                let commands = std::mem::take(commands);
                let risk =
                    "the primary must accept this login first: let all servers accept both, then change this";
                change.action =
                    Some(Action::Risky { kind: None, risk: risk.to_owned(), user: None, commands });
            }
        }
        // `SENTINEL MONITOR` needs the current primary, which only the running servers know.
        Subject::Watch(_) if change.live == ComparedValue::Absent => change.action = Some(Action::Restart),
        Subject::Watch(_) if matches!(change.action, Some(Action::Manual(_))) => {
            change.action = Some(Action::Restart);
        }
        _ => {}
    }
    if let Subject::Setting(name) = &change.subject {
        for (value, node) in [(&mut change.live, old_node), (&mut change.wanted, new_node)] {
            if let (ComparedValue::Secret, Some(reference)) = (&*value, secret_name(node, name)) {
                *value = ComparedValue::Text(reference);
            }
        }
    }
    change
}

/// The name of the secret that a setting refers to.
fn secret_name(node: &AnyNode<'_>, setting: &str) -> Option<String> {
    match &node.setting(setting)?.value {
        SettingValue::Secret(reference) => Some(reference.to_string()),
        _ => None,
    }
}
