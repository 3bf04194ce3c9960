//! What is left once a plan has no more steps: differences that no step fixes, and nodes that could not be checked. A
//! run only says "nothing to do" if nothing is left.

use cachewright_change::running::NodeReport;
use cachewright_change::{Action, Change, Subject};
use cachewright_live::Error;
use cachewright_model::AnyNode;
use cachewright_servers::names::REPLICA_PRIORITY;

use crate::{Goal, Group, Operation, Step, plan};

#[derive(Debug, Default)]
pub struct Remaining<'m> {
    /// The drift of the selected nodes. Those of one deployment are consecutive.
    pub(crate) differences: Vec<(AnyNode<'m>, Vec<Change>)>,
    pub(crate) unchecked: Vec<(AnyNode<'m>, Unchecked)>,
    /// The nodes that are not selected, and were seen to have drift.
    pub(crate) unselected: Vec<AnyNode<'m>>,
    /// What the owner of plain files has to do, in this order: restarts, the switchovers before them, and manual steps.
    pub(crate) restarts: Vec<Step>,
    /// Whether the spec has nodes that are not selected.
    pub is_partial: bool,
}

/// Why a node, or a part of it, was not compared with the spec.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unchecked {
    #[error("left out by `--without`: run `apply` again once the host is up")]
    LeftOut,
    #[error("{0}")]
    Failed(Error),
    #[error("{subject}: {reason}")]
    Unreadable { subject: Subject, reason: String },
}

impl<'m> Remaining<'m> {
    /// Records the drift of a node that the command applies to, and whatever could not be checked on it.
    pub fn add_selected(&mut self, NodeReport { node, outcome, .. }: NodeReport<'m>) {
        let changes = match outcome {
            Ok(changes) => changes,
            Err(error) => return self.unchecked.push((node, Unchecked::Failed(error))),
        };
        let mut drift = Vec::new();
        for change in changes {
            if change.is_unchecked() {
                let reason = change.note.unwrap_or_default();
                self.unchecked.push((node, Unchecked::Unreadable { subject: change.subject, reason }));
            } else if change.class.is_drift() {
                drift.push(change);
            }
        }
        if !drift.is_empty() {
            self.differences.push((node, drift));
        }
    }

    pub fn add_unselected(&mut self, report: &NodeReport<'m>) {
        if report.differences().iter().any(|change| change.class.is_drift()) {
            self.unselected.push(report.node);
        }
    }

    /// Records the restarts that `apply` would make if it could reach the hosts of the groups with plain files.
    pub fn add_restarts(&mut self, groups: &[Group]) {
        let plain: Vec<Group> = groups.iter().filter(|group| group.has_plain_files).cloned().collect();
        let restarts = |name: &String| {
            let mut members =
                plain.iter().filter(|group| group.name == *name).flat_map(|group| group.members.iter());
            members.any(|member| !member.work.restart.is_empty() || !member.work.blockers.is_empty())
        };
        self.restarts = plan(&plain, &Goal::Everything);
        self.restarts.retain(|step| {
            matches!(
                step.operation,
                Operation::Restart(_) | Operation::SwitchOver { .. } | Operation::Manual(_)
            ) && restarts(&step.group)
        });
        // The notes speak of what `apply` does.
        self.restarts.iter_mut().for_each(|step| step.note = None);
    }

    pub fn add_left_out(&mut self, node: AnyNode<'m>) {
        self.unchecked.push((node, Unchecked::LeftOut));
    }

    /// Keeps only what will certainly be left after `steps`. Whether they fix the rest only shows once they are done.
    #[must_use]
    pub fn after(mut self, steps: &[Step], goal: &Goal) -> Self {
        if steps.is_empty() {
            return self;
        }
        for (node, changes) in &mut self.differences {
            let mut own = steps.iter().filter(|step| step.group == node.group_dir()).peekable();
            // With access to the hosts, any step of a group may fix its configuration.
            let may_fix_all = own.peek().is_some() && *goal != Goal::WithoutHosts;
            let updated: Vec<Subject> = own.flat_map(updated_subjects).collect();
            // Any step may fix roles and members, even those of another group: its sentinels see the change too.
            changes.retain(|change| {
                let may_be_updated =
                    updated.contains(&change.subject) || (is_effect(change) && !updated.is_empty());
                !(is_about_peers(change) || may_fix_all || may_be_updated)
            });
        }
        self.differences.retain(|(_, changes)| !changes.is_empty());
        // Other goals may start a node or fix its login, after which it can be checked.
        self.unchecked
            .retain(|(_, reason)| *goal == Goal::WithoutHosts || matches!(reason, Unchecked::LeftOut));
        self
    }

    pub fn has_differences(&self) -> bool {
        !self.differences.is_empty()
    }

    pub fn has_unchecked(&self) -> bool {
        !self.unchecked.is_empty()
    }

    /// Whether some difference may go away by itself, once servers and sentinels have learned of the last step.
    pub fn may_settle(&self) -> bool {
        self.differences.iter().flat_map(|(_, changes)| changes).any(is_about_peers)
    }
}

/// The settings and users that a step changes on running servers.
fn updated_subjects(step: &Step) -> Vec<Subject> {
    match &step.operation {
        Operation::Configure(updates) => updates.iter().map(|update| update.subject.clone()).collect(),
        Operation::SetPriority { .. } => vec![Subject::Setting(REPLICA_PRIORITY.to_owned())],
        _ => Vec::new(),
    }
}

/// Whether it may follow from a setting, such as refused writes.
fn is_effect(change: &Change) -> bool {
    matches!(change.subject, Subject::State | Subject::Runtime(_) | Subject::Watch { .. })
        && !change.needs_restart()
}

/// Whether it is about roles, members and slots, and not about the configuration of one node.
fn is_about_peers(change: &Change) -> bool {
    match (&change.subject, &change.action) {
        // The options with which a sentinel monitors a primary are settings.
        (Subject::Watch { .. }, Some(Action::Restart)) => false,
        (Subject::Watch { .. }, Some(Action::Commands(commands))) => {
            commands.iter().any(|command| command.is(&["SENTINEL", "MONITOR"]))
        }
        (
            Subject::Watch { .. }
            | Subject::Role
            | Subject::Cluster
            | Subject::Slots(_)
            | Subject::UnknownNode(_),
            _,
        ) => true,
        (subject, _) => *subject == Subject::SURVIVES,
    }
}
