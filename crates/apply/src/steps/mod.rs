//! Carries out one step of a plan: this file dispatches on its [`Operation`], and the others implement a kind of step,
//! or what several kinds share. Approving a step, retrying it and waiting for its result are in `run/`.
//!
//! A *group* is a deployment or a set of sentinels. The *working file* is the copy of the configuration that a server
//! runs on; `start.sh` builds it at a start. A *takeover* replaces a systemd unit that cachewright has not installed.
//! Commands that change a server go through [`Fleet::client`], which first checks that the server is as it was observed.

mod announce;
mod backup_timer;
mod cluster;
mod configure;
mod election;
mod gossip;
mod hello;
mod install;
mod lockout;
mod migration;
pub(crate) mod old_units;
pub(crate) mod previous_files;
mod promote;
mod replicate;
pub(crate) mod save;
mod seed;
mod sentinels;
mod slots;
pub(crate) mod snapshot;
mod start;
mod switchover;
mod tls_switch;
mod verify;

use cachewright_change::Risk;
use cachewright_plan::{Group, Operation, Step};

use crate::Console;
use crate::fleet::Fleet;
use crate::fleet::addresses::node_id;
use crate::fleet::error::StepError;
use crate::node::data_dir::Aside;

impl Fleet<'_> {
    /// Carries out the operations that treat the nodes of a step together, and passes the others to
    /// [`Self::execute_on`] node by node. `console` gets the warnings and the progress of the step.
    pub(crate) fn execute(&self, step: &Step, console: &mut dyn Console) -> Result<(), StepError> {
        let Some(group) = self.group(&step.group) else { return Ok(()) };
        match &step.operation {
            Operation::Verify { primary, ends_trial } => {
                if let Some(warning) = self.verify(group, &step.nodes[0], primary, *ends_trial)? {
                    console.warn(&warning);
                }
                Ok(())
            }
            Operation::ScheduleBackups { starts_one } => {
                self.schedule_backups(group, &step.nodes, *starts_one)
            }
            Operation::CancelSlotMigration => self.cancel_slot_migrations(group, &step.nodes),
            Operation::Install => self.install(&group.name, &step.nodes),
            Operation::Configure(updates) => self.configure(group, &step.nodes, updates, console),
            Operation::StopSentinels => self.stop_sentinels(group, &step.nodes),
            Operation::SwitchTls(_) => self.switch_tls(group, &step.nodes),
            Operation::Monitor { primary } => self.monitor_primary(group, step, primary),
            // The operator has accepted the loss, so `start.sh` must not refuse this start.
            Operation::Start if step.risks.iter().any(|warning| warning.risk == Risk::DataLoss) => {
                self.start_accepting_loss(group, step, console)
            }
            operation => {
                step.nodes.iter().try_for_each(|name| self.execute_on(group, name, operation, console))
            }
        }
    }

    /// Carries out an operation on the single node `name`.
    fn execute_on(
        &self,
        group: &Group,
        name: &str,
        operation: &Operation,
        console: &mut dyn Console,
    ) -> Result<(), StepError> {
        let on_host = || self.on_host(&group.name, name);
        match operation {
            // These are not carried out node by node.
            Operation::Manual(_)
            | Operation::Wait
            | Operation::Install
            | Operation::Configure(_)
            | Operation::StopSentinels
            | Operation::SwitchTls(_)
            | Operation::Monitor { .. }
            | Operation::CancelSlotMigration
            | Operation::ScheduleBackups { .. }
            | Operation::Restore(_)
            | Operation::Verify { .. } => Ok(()),
            Operation::StopBackups => self.stop_backups(group, name),
            Operation::EndMigration => {
                on_host().and_then(|(node, host)| self.end_migration(group, node, host, console))
            }
            Operation::SetPriority { priority, .. } => self.set_priority(group, name, *priority),
            Operation::Start => {
                on_host().and_then(|(node, host)| self.start(group, node, host, None, console))
            }
            Operation::Snapshot => {
                on_host().and_then(|(node, host)| self.keep_snapshot(group, node, host, console))
            }
            Operation::SetAside => {
                on_host().and_then(|(node, host)| Ok(node.set_files_aside(host, Aside::Everything)?))
            }
            Operation::Retire(unit) => self.retire(group, name, unit),
            Operation::Restart(reasons) => {
                on_host().and_then(|(node, host)| self.restart(group, node, host, reasons, console))
            }
            Operation::Remove => self.remove(group, name),
            Operation::SwitchOver { from, is_temporary } => {
                self.switch_over(group, from, name, *is_temporary).map(|notice| notice.report(group, console))
            }
            Operation::Announce => self.announce(group, name).map(|notice| notice.report(group, console)),
            Operation::Promote if group.is_cluster() => self.elect(group, name),
            Operation::PromoteWithoutVote => self.promote_without_vote(group, name),
            Operation::Promote => self.promote(group, name),
            Operation::Replicate { primary } if group.is_cluster() => {
                self.leave_shard(group, name, &["CLUSTER", "REPLICATE", node_id(group, primary)?])
            }
            Operation::Replicate { primary } => self.replicate(group, name, primary),
            Operation::SaveRole => self.send_and_save(&group.name, name, Vec::new()),
            Operation::ResetSentinel => self.reset_sentinel(group, name),
            Operation::Meet => self.meet(group, name),
            Operation::AssignSlots(slots) => self.assign_slots(group, name, slots),
            Operation::MoveSlots { from, slots } => self
                .move_slots(group, [from, name], slots, console)
                .map_err(|error| error.or_outdated(&format!("{from} or {name}"))),
            Operation::ReturnSlots { from, slots } => self.return_slots(group, from, name, slots),
            Operation::CloseSlots(slots) => self.close_slots(group, name, slots),
            Operation::ResetNode => self.send(group, name, &["CLUSTER", "RESET", "HARD"]),
            Operation::Detach => self.leave_shard(group, name, &["CLUSTER", "RESET", "SOFT"]),
            Operation::Forget => self.forget(group, name),
        }
    }
}
