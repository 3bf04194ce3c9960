//! The notes that say what the clients of a deployment see during a step. A plan shows each of them once.

use super::step::Phase;
use super::{Goal, GroupKind, Operation, Planner, Step};

const CLOSED: &str = "this closes the connections of clients, which must reconnect";
const SWITCHOVER: &str = "clients lose their connections, and may get `READONLY` for a moment. They must ask the \
                          sentinels again, and retry: see `cachewright explain connect`";
const UNANNOUNCED_SWITCHOVER: &str =
    "clients lose their connections, and then get `READONLY` from the old primary";
const MANUAL_FAILOVER: &str = "without Sentinel, you must point your clients to the new primary yourself. They lose \
                               their connections, and then get `READONLY` from the old primary";
const CLUSTER_MAP: &str = "the cluster map changes, so clients must refresh their topology. Lettuce 6 does not by \
                           default, and can keep failing: see `cachewright explain connect`";
pub(super) const REMOVED_PASSWORD: &str = "open connections stay logged in, so a client that still has the old \
                                           password only fails when it reconnects, perhaps days later: see \
                                           `cachewright explain secrets#rotating-passwords`";

impl Planner<'_> {
    /// `had_slots` is false for a cluster that this plan creates, which has no clients yet.
    pub(super) fn add_client_notes(&mut self, had_slots: bool) {
        let mut steps = std::mem::take(&mut self.steps);
        for step in &mut steps {
            step.note = step.note.or(self.client_note(step, had_slots));
        }
        self.steps = steps;
    }

    fn client_note(&self, step: &Step, had_slots: bool) -> Option<&'static str> {
        match step.operation {
            Operation::SwitchOver { .. }
            | Operation::Meet
            | Operation::MoveSlots { .. }
            | Operation::Forget
                if had_slots =>
            {
                Some(CLUSTER_MAP)
            }
            Operation::SwitchOver { .. } if !self.group.watchers.is_empty() => Some(SWITCHOVER),
            Operation::SwitchOver { .. } if matches!(self.goal, Goal::Failover { .. }) => {
                Some(MANUAL_FAILOVER)
            }
            Operation::SwitchOver { .. } => Some(UNANNOUNCED_SWITCHOVER),
            // In a replicated set, the note of the switchover says this.
            Operation::Restart(_) if self.group.kind == GroupKind::Standalone || had_slots => Some(CLOSED),
            Operation::SwitchTls(_) => Some(CLOSED),
            Operation::Configure(_) if step.phase == Phase::ClosePorts => Some(CLOSED),
            _ => None,
        }
    }
}
