//! The bookkeeping on the hosts before and after a step: journal entries, restart requests, and discarding the
//! previous files once a rollback no longer needs them.
//!
//! The *previous files* are a copy of the last configuration files that a node is known to start with.
//! `steps/previous_files.rs` saves and restores them.

use std::sync::Arc;

use cachewright_change::Risk;
use cachewright_diagnostic::escape::escape_controls_inline;
use cachewright_plan::{Group, Operation, Step, UnitState, report};

use crate::fleet::Fleet;
use crate::fleet::parallel::in_parallel;
use crate::host::Host;
use crate::steps::previous_files::{current_previous_files, needs_previous_files};
use crate::{Console, Error};

/// Saves pending restart requests and writes the journal. Before a restart, also discards previous files that a
/// rollback must not use.
pub(super) fn before_step(fleet: &mut Fleet<'_>, step: &Step) -> Result<(), Error> {
    save_restart_requests(fleet)?;
    write_journal(fleet, step);
    let Operation::Restart(_) = step.operation else { return Ok(()) };
    let Some(node) = fleet.declared(&step.group, &step.nodes[0]) else { return Ok(()) };
    let Some(host) = node.host.as_deref() else { return Ok(()) };
    let usable_previous =
        current_previous_files(fleet, node, host).map_err(|error| fleet.host_error(node, &error))?;
    // A failed restart must neither go back to older files than the server runs on, nor to a version that cannot load
    // its data.
    if usable_previous.is_none() || step.has_risk(Risk::Irreversible) {
        drop_previous_files(fleet, step)
    } else {
        Ok(())
    }
}

/// Discards the previous files and the secrets that a successful step has made unnecessary.
pub(super) fn after_step(fleet: &mut Fleet<'_>, step: &Step, console: &mut dyn Console) -> Result<(), Error> {
    match &step.operation {
        Operation::Start | Operation::Restart(_) => {
            drop_previous_files(fleet, step)?;
            finish_moves(fleet, step, console)
        }
        Operation::Configure(updates) if updates.iter().any(|update| update.affects_access) => {
            drop_proved_files(fleet, step)
        }
        Operation::SwitchTls(_) => drop_proved_files(fleet, step),
        Operation::SettleOldPrimary { .. } => {
            fleet.stray_primary = None;
            fleet.groups.iter_mut().for_each(|group| group.stray_primary = None);
            Ok(())
        }
        _ => Ok(()),
    }
}

fn finish_moves(fleet: &Fleet<'_>, step: &Step, console: &mut dyn Console) -> Result<(), Error> {
    for name in &step.nodes {
        let Ok((node, host)) = fleet.on_host(&step.group, name) else { continue };
        for kept in node.finish_move(host).map_err(|error| fleet.host_error(node, &error))? {
            console.warn(&format!("{name}: {kept}"));
        }
    }
    Ok(())
}

/// After a step has proved that its change of logins or TLS locks no one out, discards the previous files of its
/// nodes. Those with a restart, an access change or an engine migration left keep theirs.
fn drop_proved_files(fleet: &Fleet<'_>, step: &Step) -> Result<(), Error> {
    let mut proved = step.clone();
    proved.nodes.retain(|name| {
        let member = fleet.group(&step.group).and_then(|group| group.member(name));
        member.is_some_and(|member| !needs_previous_files(member) && !member.is_migrating)
    });
    drop_previous_files(fleet, &proved)
}

/// Records pending restart requests on the hosts. A unit forgets the request when it starts, so a later run
/// restarts exactly the servers that are left.
fn save_restart_requests(fleet: &mut Fleet<'_>) -> Result<(), Error> {
    for node in fleet.nodes.iter().filter(|node| node.has_unsaved_restart_request) {
        let server = fleet.observed(&node.node.group_dir(), &node.node.id().0);
        let on_host = server.and_then(|server| server.on_host.as_ref());
        if let Some(host) = &node.host
            && on_host.is_some_and(|on_host| on_host.unit == UnitState::Active)
        {
            host.request_restart(&node.layout.unit).map_err(|error| fleet.host_error(node, &error))?;
        }
    }
    for node in &mut fleet.nodes {
        node.has_unsaved_restart_request = false;
    }
    Ok(())
}

fn drop_previous_files(fleet: &Fleet<'_>, step: &Step) -> Result<(), Error> {
    for node in step.nodes.iter().filter_map(|name| fleet.declared(&step.group, name)) {
        if let Some(host) = node.host.as_deref() {
            node.drop_previous_files(host).map_err(|error| fleet.host_error(node, &error))?;
        }
    }
    Ok(())
}

/// Writes one line on each host that the step changes. It comes first, so that an interrupted step has one too.
fn write_journal(fleet: &Fleet<'_>, step: &Step) {
    // Steps on sentinels belong to the monitored deployment, but their nodes are in the group of the sentinels.
    let group = match (&step.operation, Group::monitor(fleet.model, &step.group)) {
        (
            Operation::Monitor { .. } | Operation::ResetSentinel | Operation::StopSentinels,
            Some((sentinels, _)),
        ) => sentinels,
        _ => step.group.clone(),
    };
    // These steps also change the node that gives up its role or its slots.
    let source = match &step.operation {
        Operation::SwitchOver { from, .. }
        | Operation::MoveSlots { from, .. }
        | Operation::ReturnSlots { from, .. } => Some(from),
        _ => None,
    };
    let mut hosts: Vec<&Arc<dyn Host>> = Vec::new();
    for name in step.nodes.iter().chain(source) {
        let declared = fleet.declared(&group, name).and_then(|node| node.host.as_ref());
        let removed = fleet.leftovers.get(&(group.clone(), name.clone())).map(|(host, _)| host);
        if let Some(host) = declared.or(removed)
            && !hosts.iter().any(|other| Arc::ptr_eq(other, host))
        {
            hosts.push(host);
        }
    }
    let line = format!("{}/{}: {}", fleet.model.name, step.group, report::describe(step));
    let line = escape_controls_inline(&line);
    in_parallel(hosts, fleet.access.concurrency, |host| host.write_journal(&line));
}
