//! The notes that say what the clients of a deployment see during a step. A plan shows each of them once.

use super::stages::Stage;
use super::{Goal, Group, GroupKind, Member, Operation, Step};

const CLOSED: &str = "this closes the connections of clients, which must reconnect";
const SWITCHOVER: &str = "clients lose their connections, and may get `READONLY` for a moment. They must ask the \
                          sentinels again, and retry: see `cachewright explain connect`";
const SWITCHOVER_WITH_SCRIPT: &str = "every sentinel calls `client-reconfig-script` as `observer`, and none as `leader`. A \
                                      script that only acts as the leader leaves its address on the old primary. Clients \
                                      lose their connections, and must retry: see `cachewright explain connect`";
const UNANNOUNCED_SWITCHOVER: &str =
    "clients lose their connections, and then get `READONLY` from the old primary";
const MANUAL_FAILOVER: &str = "without Sentinel, you must point your clients to the new primary yourself. They lose \
                               their connections, and then get `READONLY` from the old primary";
const SERVICE_STAYS: &str = "the Service still leads to the first pod, so its clients get `READONLY` until that pod takes \
                             its role back, after ten seconds in sync";
const NOT_SAVED: &str = "this leaves the files alone: install the new ones, or a restart undoes the change";
const CUT_OVER: &str = "then point the clients to the new primary, stop the old one, and roll out the new files. A \
                        server that starts on an old plain file, or with old files and an empty disk, replaces its keys \
                        with those of the old primary: see `cachewright explain import#move-the-data-to-new-servers`";
const CLUSTER_MAP: &str = "the cluster map changes, so clients must refresh their topology. Lettuce 6 does not by \
                           default, and can keep failing: see `cachewright explain connect`";
pub(super) const REMOVED_PASSWORD: &str = "this closes the user's connections, so that no one stays logged in with \
                                           the old password. Its clients must reconnect: see `cachewright explain \
                                           secrets#rotate-a-password`";

/// `group` is the state before its `steps`.
pub(super) fn add_notes(group: &Group, goal: &Goal, steps: &mut [&mut Step]) {
    for step in steps {
        step.note = step.note.or(note(group, goal, &step.operation));
    }
}

fn note(group: &Group, goal: &Goal, operation: &Operation) -> Option<&'static str> {
    // A cluster that this plan creates has no clients yet.
    let had_slots = group.members.iter().any(Member::has_slots);
    match operation {
        Operation::SwitchOver { .. } | Operation::Meet | Operation::MoveSlots { .. } | Operation::Forget
            if had_slots =>
        {
            Some(CLUSTER_MAP)
        }
        Operation::SwitchOver { .. } if group.watchers.iter().any(|watcher| watcher.has_reconfig_script) => {
            Some(SWITCHOVER_WITH_SCRIPT)
        }
        Operation::SwitchOver { from, .. } | Operation::CutOver { from } if group.is_outside(from) => {
            Some(CUT_OVER)
        }
        Operation::SwitchOver { .. } if !group.watchers.is_empty() => Some(SWITCHOVER),
        Operation::SwitchOver { .. } if group.has_fixed_service => Some(SERVICE_STAYS),
        Operation::SwitchOver { .. } if matches!(goal, Goal::Failover { .. }) => Some(MANUAL_FAILOVER),
        Operation::SwitchOver { .. } => Some(UNANNOUNCED_SWITCHOVER),
        // In a replicated set, the note of the switchover says this.
        Operation::Restart(_) if group.kind == GroupKind::Standalone || had_slots => Some(CLOSED),
        Operation::SwitchTls(_) => Some(CLOSED),
        Operation::Configure(updates) if updates.iter().any(|update| update.stage == Stage::Finish) => {
            Some(CLOSED)
        }
        Operation::Configure(_) if group.has_plain_files => Some(NOT_SAVED),
        _ => None,
    }
}
