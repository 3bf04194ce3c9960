//! Decides when a node keeps its previous files, and when it gets them back.
//!
//! `apply` installs new files everywhere before it restarts the first server. If they cannot start, every other server would
//! crash at its next restart. So each node that still has to restart keeps its last good files, until it has started. So
//! does a node with a change that may lock everyone out, until `lockout.rs` has proved it.
//!
//! The *previous files* are that copy, in `PREVIOUS_DIR`. Their label names the server process that ran on them, so
//! they are only put back while no later process has started with the new files. [`keep_previous_files`] saves
//! them, and `roll_back` restores them.
//!
//! A node whose port changes gets a new unit. Its *unit on the old port* keeps running meanwhile, and shares the
//! install directory with the new one.

use std::collections::BTreeSet;

use cachewright_plan::{Group, Member};

use super::migration::begin_migration;
use crate::HostProblem;
use crate::fleet::Fleet;
use crate::host::{Host, HostError};
use crate::node::DeclaredNode;
use crate::node::previous_files::PreviousFiles;
use crate::observe::leftovers::member_on_old_port;

/// What to do with the files of a node that is down, where no process shows whether it has run on its new files. It may
/// have done so for months, and the previous ones may have a revoked password.
#[derive(Clone, Copy)]
pub(crate) enum IfDown<'r> {
    /// Keep the new files.
    Keep,
    /// Restore the previous files, because this run has stopped the node.
    Restore,
    /// Restore the previous files if one of these unfinished runs has saved them.
    RestoreIfSavedBy(&'r BTreeSet<String>),
}

/// Whether the node's new files have something that may yet fail: a restart, or a change to how the server is reached.
pub(crate) fn needs_previous_files(member: &Member) -> bool {
    !member.work.restart.is_empty() || member.work.changes_access()
}

/// What identifies the running process of a node. `None` if it does not answer.
pub(crate) fn process(fleet: &Fleet<'_>, group: &str, name: &str) -> Option<String> {
    let member = fleet.group(group)?.member(name)?;
    let observed = fleet.observed(group, name)?.state.observed();
    let id = observed.and_then(|observed| {
        observed.run_id.clone().or_else(|| observed.process_id.map(|pid| pid.to_string()))
    });
    // A running server may report neither a run ID nor a process ID.
    id.or_else(|| member.is_running().then(|| "unknown".to_owned()))
}

/// Like [`process`], for the unit that a node had before its port changed. Both use the same install directory.
pub(crate) fn process_on_old_port(fleet: &Fleet<'_>, node: &DeclaredNode<'_>) -> Option<String> {
    process(fleet, &node.node.group_dir(), member_on_old_port(fleet, node)?)
}

/// Saves the installed files of a node, before new ones replace them.
pub(super) fn keep_previous_files(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    host: &dyn Host,
) -> Result<(), HostError> {
    let group = node.node.group_dir();
    let name = &node.node.id().0;
    // Nothing shows that the files of a stopped server are good.
    let Some(process) = process(fleet, &group, name) else {
        return keep_files_for_old_port(fleet, node, host);
    };
    let member = fleet.group(&group).and_then(|group| group.member(name));
    if let Some(member) = member.filter(|member| member.work.migrates) {
        return begin_migration(fleet, member, node, host);
    }
    if member.is_some_and(|member| !needs_previous_files(member)) {
        // The server takes the whole change while it runs, so older files would undo some of it.
        return node.drop_previous_files(host);
    }
    // An interrupted run has installed the current files, and they have never been started either.
    if current_previous_files(fleet, node, host)?.is_some() {
        return Ok(());
    }
    node.save_previous_files(host, &process)
}

/// For a node that is not running: saves the installed files if its unit on the old port still runs on them.
fn keep_files_for_old_port(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    host: &dyn Host,
) -> Result<(), HostError> {
    let Some(process) = process_on_old_port(fleet, node) else { return Ok(()) };
    // An interrupted run may already have replaced the installed files.
    let is_saved = node.previous_files(host)?.is_some_and(|previous| previous.process == process);
    if is_saved { Ok(()) } else { node.save_previous_files(host, &process) }
}

/// The previous files of a node, if its server still runs on those files.
pub(crate) fn current_previous_files(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    host: &dyn Host,
) -> Result<Option<PreviousFiles>, HostError> {
    let process = process(fleet, &node.node.group_dir(), &node.node.id().0);
    Ok(node.previous_files(host)?.filter(|previous| Some(&previous.process) == process.as_ref()))
}

/// Restores the previous files of all nodes that still have an unverified access change, which would lock clients
/// out at their next start. `proved` are the nodes of `group` that have passed the check since the last
/// observation. Returns the restored nodes, and the failures.
pub(super) fn restore_unproved(
    fleet: &Fleet<'_>,
    group: &str,
    proved: &[String],
) -> (Vec<String>, Vec<HostProblem>) {
    let mut restored = Vec::new();
    let mut problems = Vec::new();
    for node in &fleet.nodes {
        let own_group = node.node.group_dir();
        let member = fleet.group(&own_group).and_then(|group| group.member(&node.node.id().0));
        let Some(member) = member else { continue };
        let Some(host) = node.host.as_deref() else { continue };
        let is_proved = own_group == group && proved.contains(&member.name);
        if !member.work.changes_access() || is_proved {
            continue;
        }
        match restore_if_untried(fleet, node, host, IfDown::Keep) {
            Ok(true) => restored.push(node.node.name()),
            Ok(false) => {}
            Err(error) => problems.push(fleet.problem(node, error.to_string())),
        }
    }
    (restored, problems)
}

/// Starts the stopped sentinels of a deployment with their previous files. Returns where that has failed.
pub(super) fn restore_sentinels(fleet: &Fleet<'_>, group: &Group) -> Vec<HostProblem> {
    let set = group.sentinel_group.clone().unwrap_or_default();
    let mut problems = Vec::new();
    for watcher in &group.watchers {
        let Ok((node, host)) = fleet.on_host(&set, &watcher.name) else { continue };
        let restored = restore_if_untried(fleet, node, host, IfDown::Restore);
        if let Err(error) = restored.and_then(|_| host.start(&node.layout.unit, None, None)) {
            problems.push(fleet.problem(node, error.to_string()));
        }
    }
    problems
}

/// Restores a node's previous files, if it has never run on its new ones. Returns whether it did.
pub(crate) fn restore_if_untried(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    host: &dyn Host,
    if_down: IfDown<'_>,
) -> Result<bool, HostError> {
    let Some(previous) = node.previous_files(host)? else { return Ok(false) };
    let is_untried = match process(fleet, &node.node.group_dir(), &node.node.id().0) {
        Some(process) => process == previous.process,
        None => match if_down {
            IfDown::Keep => false,
            IfDown::Restore => true,
            IfDown::RestoreIfSavedBy(runs) => runs.contains(&previous.run),
        },
    };
    if is_untried { node.restore(host) } else { Ok(false) }
}
