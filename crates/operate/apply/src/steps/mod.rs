//! Carries out one step of a plan: this file dispatches on its [`Operation`], and the others implement a kind of step,
//! or what several kinds share. Approving a step, retrying it and waiting for its result are in `run/`.
//!
//! The *working file* is the copy of the configuration that a server
//! runs on; `start.sh` builds it at a start. A *takeover* replaces a systemd unit that cachewright has not installed.
//! Commands that change a server go through [`Fleet::client`], which first checks that the server is as it was observed.

mod announce;
pub(crate) mod backup_timer;
mod cluster;
mod configure;
mod cut_over;
pub(crate) mod election;
pub(crate) mod gossip;
mod hello;
mod install;
mod lockout;
mod migration;
mod mutual_wait;
pub(crate) mod old_units;
pub(crate) mod previous_files;
mod promote;
mod replicate;
pub(crate) mod save;
pub(crate) mod seed;
mod sentinels;
pub(crate) mod slots;
pub(crate) mod snapshot;
mod start;
mod switchover;
mod tls_switch;
mod verify;

use cachewright_change::Risk;
use cachewright_plan::{Group, GroupKind, Operation, Step};

use self::announce::{announce, monitor_primary};
use self::backup_timer::{schedule_backups, stop_backups};
use self::cluster::{assign_slots, forget, leave_shard, meet};
use self::configure::configure;
use self::cut_over::cut_over;
use self::install::install;
use self::migration::{end_migration, verify};
use self::old_units::{remove, retire};
use self::promote::{elect, prepare_forced_promotion, promote, promote_without_vote};
use self::replicate::{replicate, set_priority};
use self::sentinels::reset_sentinel;
use self::slots::atomic::cancel_slot_migrations;
use self::slots::take_back::return_slots;
use self::slots::{close_slots, move_slots};
use self::snapshot::keep_snapshot;
use self::start::{restart, start, start_accepting_loss};
use self::switchover::{settle_old_primary, switch_over};
use self::tls_switch::{stop_sentinels, switch_tls};
use crate::Console;
use crate::fleet::Fleet;
use crate::fleet::addresses::node_id;
use crate::fleet::error::StepError;
use crate::fleet::send::{send, send_and_save};
use crate::node::data_dir::Aside;

/// Carries out the operations that treat the nodes of a step together, and passes the others to
/// [`execute_on`] node by node. `console` gets the warnings and the progress of the step.
pub(crate) fn execute(fleet: &Fleet<'_>, step: &Step, console: &mut dyn Console) -> Result<(), StepError> {
    let Some(group) = fleet.group(&step.group) else { return Ok(()) };
    match &step.operation {
        Operation::Verify { primary, ends_trial } => {
            if let Some(warning) = verify(fleet, group, &step.nodes[0], primary, *ends_trial)? {
                console.warn(&warning);
            }
            Ok(())
        }
        Operation::ScheduleBackups { starts_one } => schedule_backups(fleet, group, &step.nodes, *starts_one),
        Operation::CancelSlotMigration => cancel_slot_migrations(fleet, group, &step.nodes),
        Operation::Install => install(fleet, &group.name, &step.nodes),
        Operation::Configure(updates) => configure(fleet, group, &step.nodes, updates, console),
        Operation::StopSentinels => stop_sentinels(fleet, group, &step.nodes),
        Operation::SwitchTls(_) => switch_tls(fleet, group, &step.nodes),
        Operation::Monitor { primary } => monitor_primary(fleet, group, step, primary),
        // The operator has accepted the loss, so `start.sh` must not refuse this start.
        Operation::Start if step.has_risk(Risk::DataLoss) => {
            start_accepting_loss(fleet, group, step, console)
        }
        // Only `failover` promotes a replica of a set at the cost of its primary's last writes.
        Operation::Promote | Operation::PromoteWithoutVote
            if step.has_risk(Risk::DataLoss) && group.kind != GroupKind::Standalone =>
        {
            step.nodes.iter().try_for_each(|name| {
                prepare_forced_promotion(fleet, group, name, console)?;
                execute_on(fleet, group, name, &step.operation, console)
            })
        }
        operation => {
            step.nodes.iter().try_for_each(|name| execute_on(fleet, group, name, operation, console))
        }
    }
}

/// Carries out an operation on the single node `name`.
fn execute_on(
    fleet: &Fleet<'_>,
    group: &Group,
    name: &str,
    operation: &Operation,
    console: &mut dyn Console,
) -> Result<(), StepError> {
    let on_host = || fleet.on_host(&group.name, name);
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
        Operation::StopBackups => stop_backups(fleet, group, name),
        Operation::EndMigration => {
            on_host().and_then(|(node, host)| end_migration(fleet, group, node, host, console))
        }
        Operation::SetPriority { priority, .. } => set_priority(fleet, group, name, *priority),
        Operation::Start => on_host().and_then(|(node, host)| start(fleet, group, node, host, None, console)),
        Operation::Snapshot => {
            on_host().and_then(|(node, host)| keep_snapshot(fleet, group, node, host, console))
        }
        Operation::SetAside => {
            on_host().and_then(|(node, host)| Ok(node.set_files_aside(host, Aside::Everything)?))
        }
        Operation::Retire(unit) => retire(fleet, group, name, unit),
        Operation::Restart(reasons) => {
            on_host().and_then(|(node, host)| restart(fleet, group, node, host, reasons, console))
        }
        Operation::Remove => remove(fleet, group, name, console),
        Operation::SwitchOver { from, is_temporary } => {
            switch_over(fleet, group, from, name, *is_temporary).map(|notice| notice.report(group, console))
        }
        Operation::CutOver { from } => cut_over(fleet, group, from, name),
        Operation::Announce => announce(fleet, group, name).map(|notice| notice.report(group, console)),
        Operation::Promote if group.is_cluster() => elect(fleet, group, name),
        Operation::PromoteWithoutVote => promote_without_vote(fleet, group, name),
        Operation::Promote => promote(fleet, group, name),
        Operation::Replicate { primary } if group.is_cluster() => {
            leave_shard(fleet, group, name, &["CLUSTER", "REPLICATE", node_id(group, primary)?])
        }
        Operation::Replicate { primary } => replicate(fleet, group, name, primary),
        Operation::SettleOldPrimary { primary } => {
            settle_old_primary(fleet, group, &mut fleet.connect(&group.name, name)?, primary)
        }
        Operation::SaveRole => send_and_save(fleet, &group.name, name, Vec::new()),
        Operation::ResetSentinel => reset_sentinel(fleet, group, name),
        Operation::Meet => meet(fleet, group, name),
        Operation::AssignSlots(slots) => assign_slots(fleet, group, name, slots),
        Operation::MoveSlots { from, slots } => move_slots(fleet, group, [from, name], slots, console)
            .map_err(|error| error.or_outdated(&format!("{from} or {name}"))),
        Operation::ReturnSlots { from, slots } => return_slots(fleet, group, from, name, slots),
        Operation::CloseSlots(slots) => close_slots(fleet, group, name, slots),
        Operation::ResetNode => send(fleet, group, name, &["CLUSTER", "RESET", "HARD"]),
        Operation::Detach => leave_shard(fleet, group, name, &["CLUSTER", "RESET", "SOFT"]),
        Operation::Forget => forget(fleet, group, name),
    }
}
