//! Counts what a diff changes, for the last line of a report. If `apply` has steps for a node, the node is counted by
//! those steps, so that the summary and the plan cannot disagree.
//!
//! Each group has its own plan.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_change::{Action, Change, ComparedValue, Risk, Subject};
use cachewright_diagnostic::Level;
use cachewright_model::Model;
use cachewright_plan::{Group, Operation, Step};

use super::{Diff, NodeDiff, keyspaces};
use crate::existing::REPLICAS;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct DiffSummary {
    /// Errors that `check` finds only in the new spec.
    pub errors: usize,
    /// Steps that a person must take before `apply` can go on.
    pub manual_steps: usize,
    /// Deployments whose edit is refused because it takes two runs.
    pub with_two_runs: usize,
    /// Servers and files that could not be read in full, and may change in other ways.
    pub partly_compared: usize,
    /// Nodes that only need commands.
    pub changed_at_runtime: usize,
    /// Nodes whose changes are neither commands nor a restart, such as a new Service or workload.
    pub changed_otherwise: usize,
    /// Without a spec: nodes whose workload gets another number of replicas.
    pub scaled: usize,
    /// Nodes that only get new files, and keep running as they are.
    pub files_only: usize,
    /// Nodes that need a restart.
    pub restarted: usize,
    /// Nodes whose new version cannot load their data.
    pub needs_migration: usize,
    /// False if a server has no other to take its clients, if all sentinels stop at once, or if the edit cannot roll.
    pub is_rolling: bool,
    pub added: usize,
    pub removed: usize,
    /// Deployments that start anew, without their data.
    pub replaced: usize,
    /// Other deployments on managed services that change, and volumes.
    pub changed_deployments: usize,
    /// Edits of values, facts and templates, whose effect on the servers is not known.
    pub other_edits: usize,
    /// Whether the `backup` table of any deployment changes.
    pub changes_backups: bool,
    /// Slots of clusters that move to another shard.
    pub moved_slots: usize,
    /// Keyspaces that are new, changed or removed.
    pub changed_keyspaces: usize,
    /// Write-behind queues that must be empty before the change.
    pub queues_to_drain: usize,
    /// The worst risk of all changes and steps.
    pub worst_risk: Option<Risk>,
}

/// What happens to a node, in ascending order of precedence: a node with several effects is counted once, as the greatest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    Files,
    Commands,
    Other,
    Restart,
    Migration,
    Added,
    Removed,
}

impl DiffSummary {
    /// `model` is the new spec, and `steps` is empty unless two specs are compared.
    pub(super) fn new(diff: &Diff<'_>, steps: &[Step], model: &Model) -> Self {
        let mut summary = DiffSummary { moved_slots: diff.moved_slots, ..DiffSummary::default() };
        for step in steps {
            if step.asks_for_two_runs() {
                summary.with_two_runs += 1;
            } else if matches!(step.operation, Operation::Manual(_)) {
                summary.manual_steps += 1;
            }
        }
        for effect in effects(diff, steps, model) {
            let count = match effect {
                Effect::Files => &mut summary.files_only,
                Effect::Commands => &mut summary.changed_at_runtime,
                Effect::Other => &mut summary.changed_otherwise,
                Effect::Restart => &mut summary.restarted,
                Effect::Migration => &mut summary.needs_migration,
                Effect::Added => &mut summary.added,
                Effect::Removed => &mut summary.removed,
            };
            *count += 1;
        }

        let diagnostics = diff.diagnostics.iter().flat_map(|batch| batch.diagnostics.iter());
        summary.scaled = diff
            .nodes
            .iter()
            .filter(|entry| entry.changes.iter().any(|change| change.subject == REPLICAS))
            .count();
        summary.partly_compared = diff.partly_compared();
        summary.errors = diagnostics.filter(|diagnostic| diagnostic.level == Level::Error).count();
        (summary.changed_keyspaces, summary.queues_to_drain) = keyspaces::count(&diff.deployments);
        summary.changes_backups =
            diff.deployments.iter().any(|(_, change)| change.subject == Subject::Backup);
        for changes in diff.deployments.chunk_by(|(name, _), (next_name, _)| name == next_name) {
            let changes: Vec<&Change> = changes.iter().map(|(_, change)| change).collect();
            summary.count_deployment(&changes);
        }

        let node_has_downtime = diff.nodes.iter().any(NodeDiff::has_downtime);
        let group_has_downtime =
            diff.deployments.iter().any(|(_, change)| change.risk() == Some(Risk::Downtime));
        summary.is_rolling = !node_has_downtime && !group_has_downtime && !stops_sentinels(steps);

        let node_changes = diff.nodes.iter().flat_map(|node| &node.changes);
        let changes = node_changes.chain(diff.deployments.iter().map(|(_, change)| change));
        let step_risks = steps.iter().flat_map(|step| &step.risks).map(|warning| warning.risk);
        // Stopping the sentinels adds no risk here, beyond those that its step declares.
        let downtime = node_has_downtime.then_some(Risk::Downtime);
        summary.worst_risk = Risk::worst(changes.filter_map(Change::risk).chain(step_risks).chain(downtime));
        summary
    }

    /// Adds the changes of one whole deployment to the first counter that applies.
    fn count_deployment(&mut self, changes: &[&Change]) {
        let is_replaced =
            changes.iter().any(|change| change.action.is_some() && change.subject == Subject::Replacement);
        // These are keys of manifests, Helm values and facts files, whose effect on the servers is not known.
        let has_uninterpreted_edits =
            changes.iter().any(|change| matches!(change.subject, Subject::Key(_) | Subject::Fact(_)));
        if is_replaced {
            self.replaced += 1;
        } else if has_uninterpreted_edits {
            self.other_edits += changes.len();
        } else if changes.iter().any(|change| reconfigures_deployment(change)) {
            self.changed_deployments += 1;
        }
    }
}

/// Whether a change of a whole deployment makes its servers run differently.
fn reconfigures_deployment(change: &Change) -> bool {
    let is_about_servers = matches!(
        change.subject,
        Subject::Version | Subject::Runtime(_) | Subject::Setting(_) | Subject::Module(_) | Subject::User(_)
    );
    is_about_servers && change.action.is_some()
}

/// The groups whose plan ends at a manual step or a wait, whose outcome is open. Only their changes can say what follows.
fn groups_that_end_early(steps: &[Step]) -> BTreeSet<&str> {
    let open = steps.iter().filter(|step| matches!(step.operation, Operation::Manual(_) | Operation::Wait));
    open.map(|step| step.group.as_str()).collect()
}

/// Whether the plan stops all sentinels of a set and starts them again later, as a move to or from TLS does.
fn stops_sentinels(steps: &[Step]) -> bool {
    steps.iter().any(|step| step.operation == Operation::StopSentinels)
}

/// One entry for each affected node: from its steps if its group is fully planned, and otherwise from its changes.
fn effects(diff: &Diff<'_>, steps: &[Step], model: &Model) -> Vec<Effect> {
    let ends_early = groups_that_end_early(steps);
    let is_fully_planned = |group: &str| !steps.is_empty() && !ends_early.contains(group);
    let stops_sentinels = stops_sentinels(steps);
    // The keys are the names of a group and of a node in it.
    let mut planned: BTreeMap<(String, &str), Effect> = BTreeMap::new();
    for step in steps.iter().filter(|step| is_fully_planned(&step.group)) {
        let effect = match step.operation {
            Operation::Install => Effect::Files,
            Operation::Restart(_) => Effect::Restart,
            // A sentinel that the plan has stopped comes back.
            Operation::Start if !step.is_first_start && stops_sentinels => Effect::Restart,
            // The old servers are assumed to run, so any other start is that of a new node.
            Operation::Start => Effect::Added,
            Operation::Remove => Effect::Removed,
            _ => Effect::Commands,
        };
        // These steps belong to the plan of a deployment, but their nodes are its sentinels.
        let sentinels = match step.operation {
            Operation::Monitor { .. } | Operation::ResetSentinel | Operation::StopSentinels => {
                Group::monitor(model, &step.group)
            }
            _ => None,
        };
        let group = sentinels.map_or_else(|| step.group.clone(), |(name, _)| name);
        for node in &step.nodes {
            let entry = planned.entry((group.clone(), node.as_str())).or_insert(effect);
            *entry = effect.max(*entry);
        }
    }

    // Containers and plain files have no steps, because other tools roll them out.
    let has_steps =
        |entry: &NodeDiff<'_>| entry.node.platform().has_units() && is_fully_planned(&entry.node.group_dir());
    let unplanned = diff.nodes.iter().filter(|entry| !has_steps(entry));
    let mut effects: Vec<Effect> = planned.into_values().collect();
    effects.extend(unplanned.map(|entry| effect_of_changes(&entry.changes)));
    // The nodes of a cache in Terraform have no names, so they are listed with their deployment.
    for (_, change) in diff.deployments.iter().filter(|(_, change)| change.subject == Subject::Server) {
        effects.push(effect_of_changes(std::slice::from_ref(change)));
    }
    effects
}

/// The effect on a node that has no steps. `live` is the old side of a change, and `wanted` the new one.
fn effect_of_changes(changes: &[Change]) -> Effect {
    let cannot_load =
        |change: &Change| change.subject == Subject::Version && change.risk() == Some(Risk::DataLoss);
    match changes {
        [Change { subject: Subject::Server, live: ComparedValue::Absent, .. }] => Effect::Added,
        [Change { subject: Subject::Server, wanted: ComparedValue::Absent, .. }] => Effect::Removed,
        _ if changes.iter().any(cannot_load) => Effect::Migration,
        _ if changes.iter().any(Change::needs_restart) => Effect::Restart,
        _ if changes
            .iter()
            .any(|change| matches!(change.action, Some(Action::Manual(_) | Action::ByService(_)))) =>
        {
            Effect::Other
        }
        _ if changes.iter().any(|change| change.action.is_some()) => Effect::Commands,
        _ => Effect::Files,
    }
}
