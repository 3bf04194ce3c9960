//! Starts and restarts a node.

use std::sync::atomic::Ordering;

use cachewright_plan::{Group, Member, ObservedNode, RestartReason, Status, Step, UnitState};
use cachewright_servers::names::{SAVE, SHUTDOWN_ON_SIGTERM};
use cachewright_servers::value::Value;

use super::migration::write_note;
use super::old_units::replaced_unit;
use super::save::watch_stop;
use super::seed::{seed, write_seed};
use crate::Console;
use crate::fleet::Fleet;
use crate::fleet::disconnect::pause_writes;
use crate::fleet::error::StepError;
use crate::fleet::send::send_and_save;
use crate::host::Host;
use crate::node::DeclaredNode;
use crate::node::data_dir::Aside;

/// Checks the new files of a running node, and restarts it with them. If the observation turns out to be outdated,
/// the restart is *postponed*: the next attempt skips the check.
pub(super) fn restart(
    fleet: &Fleet<'_>,
    group: &Group,
    node: &DeclaredNode<'_>,
    host: &dyn Host,
    reasons: &[RestartReason],
    console: &mut dyn Console,
) -> Result<(), StepError> {
    let name = &node.node.id().0;
    let member = group.member(name).ok_or_else(|| StepError::NotConnected(name.clone()))?;
    // Check first, so that the server keeps running if the new files are refused.
    if !node.is_restart_postponed.swap(false, Ordering::Relaxed) {
        // An old working file would win over the seed in the check, so replace it first.
        if node.layout.working_file().is_some_and(|path| node.read(&path).is_some()) {
            write_seed(fleet, node, host)?;
        }
        node.check_start(host, seed(fleet, node).as_deref())?;
    }
    node.renew_at_next_start(host)?;
    if member.work.migrates {
        // Its primary may have changed since its files were installed.
        write_note(fleet, member, node, host)?;
    }
    let result = start(fleet, group, node, host, replaced_unit(reasons), console);
    node.is_restart_postponed.store(matches!(result, Err(StepError::Outdated(_))), Ordering::Relaxed);
    result
}

/// Makes a replica stop without saving. It then starts from an earlier snapshot, whose offset is true, and gets all
/// later writes again. See [`Group::may_have_skipped_writes`].
fn keep_skipped_writes_out_of_snapshot(
    fleet: &Fleet<'_>,
    group: &Group,
    node: &DeclaredNode<'_>,
    host: &dyn Host,
) -> Result<(), StepError> {
    let mut client = fleet.client(&group.name, &node.node.id().0)?;
    client.command(&["CONFIG", "SET", SAVE, ""])?;
    // Versions before 7.0 lack this setting, and only go by `save`.
    let _ = client.command(&["CONFIG", "SET", SHUTDOWN_ON_SIGTERM, "default"]);
    // The last snapshot may have been written after the first skipped write, and then has a wrong offset too.
    if client.info()?.counters.integer("unexpected_error_replies") != Some(0) {
        node.set_files_aside(host, Aside::OnlyData)?;
    }
    Ok(())
}

/// Removes the flag `safe` from `shutdown-on-sigterm` of a primary.
///
/// With that flag, a Valkey primary with slots ignores SIGTERM, and systemd would kill it without a snapshot. A plan
/// only restarts such a primary with the risk `downtime`. The restart brings the flag back.
fn allow_shutdown(fleet: &Fleet<'_>, group: &Group, name: &str) -> Result<(), StepError> {
    const SAFE: &str = "safe";
    let config = fleet.observed(&group.name, name).and_then(ObservedNode::config);
    let Some(Value::Flags(flags)) = config.and_then(|config| config.value(SHUTDOWN_ON_SIGTERM)) else {
        return Ok(());
    };
    if !flags.contains(&SAFE) || !group.member(name).is_some_and(Member::is_primary) {
        return Ok(());
    }
    let others: Vec<&str> = flags.iter().copied().filter(|flag| *flag != SAFE).collect();
    let value = if others.is_empty() { "default".to_owned() } else { others.join(" ") };
    Ok(fleet.client(&group.name, name)?.command(&["CONFIG", "SET", SHUTDOWN_ON_SIGTERM, &value]).map(drop)?)
}

/// Starts or restarts the unit of a node. In a takeover, `replaces` is the unit that must stop first.
pub(super) fn start(
    fleet: &Fleet<'_>,
    group: &Group,
    node: &DeclaredNode<'_>,
    host: &dyn Host,
    replaces: Option<&str>,
    console: &mut dyn Console,
) -> Result<(), StepError> {
    let name = &node.node.id().0;
    // Without commands, this only sends `CONFIG REWRITE`, which saves the server's state in its old config file.
    if replaces.is_some() && node.node.deployment.is_server() {
        send_and_save(fleet, &group.name, name, Vec::new())?;
    }
    write_seed(fleet, node, host)?;
    let deadline = fleet.stop_deadline(group, name, host)?;
    // systemd may have started the server since the observation, and by now it may have any role.
    let was_stopped = group.member(name).is_some_and(|member| member.status == Status::Stopped);
    if was_stopped && host.unit(&node.layout.unit)?.state != UnitState::Stopped {
        return Err(StepError::Outdated(format!("{name} was stopped, but has started in the meantime")));
    }
    // This comes last, so that no file gets these settings, and a postponed restart leaves a replica that still
    // saves. A replica that loses its offset (with an AOF, or without its files) does a full sync anyway.
    if let Some(member) = group.member(name)
        && member.is_running()
        && group.may_have_skipped_writes(member)
        && !member.data.loses_offset
    {
        keep_skipped_writes_out_of_snapshot(fleet, group, node, host)?;
    }
    allow_shutdown(fleet, group, name)?;
    // A shutdown saves the last writes, but drops their replies. A server that does not respond restarts anyway.
    if node.node.deployment.is_server()
        && group.member(name).is_some_and(|member| member.is_running() && member.is_primary())
        && let Ok(mut primary) = fleet.connect(&group.name, name)
    {
        let _ = pause_writes(fleet, group, &mut primary);
    }
    let unit = &node.layout.unit;
    watch_stop(fleet, group, name, console, || host.start(unit, replaces, Some(deadline)))?;
    // For Redis and Valkey, `start.sh` records the certificates.
    if node.node.deployment.is_memcached() {
        node.record_certificates(host)?;
    }
    Ok(())
}

/// Starts the nodes of a step, even if `start.sh` finds that this loses data.
pub(super) fn start_accepting_loss(
    fleet: &Fleet<'_>,
    group: &Group,
    step: &Step,
    console: &mut dyn Console,
) -> Result<(), StepError> {
    step.nodes.iter().try_for_each(|name| {
        let (node, host) = fleet.on_host(&group.name, name)?;
        // This cancels an automatic restart, which could use the permission up just before our own start ends it.
        if host.unit(&node.layout.unit)?.state == UnitState::Stopped {
            host.stop(&node.layout.unit, fleet.stop_deadline(group, name, host)?)?;
        }
        node.accept_loss_at_next_start(host)?;
        start(fleet, group, node, host, None, console)
    })
}
