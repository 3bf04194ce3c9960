//! Puts the previous files back after a server has failed to start. `steps/previous_files.rs` has saved them.

use std::collections::BTreeSet;

use cachewright_change::Risk;
use cachewright_live::Masked;
use cachewright_plan::{Operation, Step};
use cachewright_servers::names::LOGFILE;

use crate::HostProblem;
use crate::fleet::Fleet;
use crate::host::{Host, HostError};
use crate::node::DeclaredNode;
use crate::node::uninstall::uninstall;
use crate::steps::old_units::replaced_unit;
use crate::steps::previous_files::{
    IfDown, current_previous_files, process, process_on_old_port, restore_if_untried,
};

/// How many lines of the server's `logfile` an error shows.
const LOG_LINES: &str = "12";

/// What was done after a failed start. See [`Error::DidNotStart`](crate::Error::DidNotStart).
#[derive(Default)]
pub(crate) struct Rollback {
    pub(super) log: Masked,
    pub(super) restored: Vec<String>,
    pub(crate) problems: Vec<HostProblem>,
    /// Whether the node was started again as it was.
    pub(super) is_started: bool,
}

/// The IDs of earlier runs that have installed new files, but have not yet restarted every server on them.
fn unfinished_runs(fleet: &Fleet<'_>) -> BTreeSet<String> {
    // `roll_back` reports a host that cannot be read.
    let all_previous = fleet
        .nodes
        .iter()
        .filter_map(|node| current_previous_files(fleet, node, node.host.as_deref()?).ok()?);
    all_previous.map(|previous| previous.run).collect()
}

/// The end of the unit's log, and of the server's `logfile`. Errors in the configuration go to the first, and all later
/// ones to the second.
fn log(fleet: &Fleet<'_>, node: &DeclaredNode<'_>, host: &dyn Host) -> Masked {
    let unit_log = host.log(&node.layout.unit);
    let path = match node.node.directives().and_then(|config| config.text(LOGFILE)) {
        None | Some("") => return unit_log,
        Some(path) if path.starts_with('/') => path.to_owned(),
        Some(name) => format!("{}/{name}", node.layout.data_dir.as_deref().unwrap_or_default()),
    };
    // It may be a device, such as /dev/stdout.
    let script = r#"[ ! -f "$2" ] || tail -n "$1" "$2""#;
    let end = match host.run(node.service(), &["sh", "-c", script, "sh", LOG_LINES, &path]) {
        Ok(text) if text.is_empty() => return unit_log,
        Ok(text) => text,
        Err(error) => error.to_string(),
    };
    fleet.known_secrets.mask(format!("{}\n{path}:\n{end}", unit_log.trim_end()))
}

/// Removes the unit of a node that has not come up, if it is in the way of the previous spec. Returns whether the
/// node's unit on its old port has got its files back.
fn remove_new_unit(
    fleet: &Fleet<'_>,
    step: &Step,
    node: &DeclaredNode<'_>,
    host: &dyn Host,
) -> Result<bool, HostError> {
    let name = &node.node.id().0;
    let Some(group) = fleet.group(&node.node.group_dir()) else { return Ok(false) };
    if process(fleet, &group.name, name).is_some() {
        return Ok(false);
    }
    // A new server that refuses our login would block every later run, even with a corrected spec.
    let is_locked = step.is_first_start
        && step.group == group.name
        && step.nodes.contains(name)
        && group.member(name).is_some_and(|member| member.refuses_us);
    // The unit on the old port would use the new files at its next start.
    let has_replaced_files = match process_on_old_port(fleet, node) {
        Some(process) => node.previous_files(host)?.is_some_and(|previous| previous.process == process),
        None => false,
    };
    if is_locked || has_replaced_files {
        // The node is still in the spec, so its host may keep secrets that cannot be deleted.
        uninstall(host, &node.layout.unit, host.deadline(fleet.failure_timeout(group))?)?;
    }
    if has_replaced_files {
        node.copy_files(host, &node.previous_dir(), &node.layout.install_dir)?;
        node.drop_previous_files(host)?;
    }
    Ok(has_replaced_files)
}

/// Restores the files of all nodes after `name` has stopped right after its start, and starts that one as it was.
pub(super) fn roll_back(fleet: &Fleet<'_>, step: &Step, name: &str) -> Rollback {
    let failed = fleet.declared(&step.group, name).and_then(|node| Some((node, node.host.as_deref()?)));
    let log = failed.map_or_default(|(node, host)| log(fleet, node, host));

    let mut restored = Vec::new();
    // The nodes that still run in the unit on their old port. They never stopped, so they need no start.
    let mut on_old_port = Vec::new();
    let mut problems = Vec::new();
    let failed_name = format!("{}/{name}", step.group);
    let unfinished_runs = unfinished_runs(fleet);
    for node in &fleet.nodes {
        let Some(host) = node.host.as_deref() else { continue };
        match remove_new_unit(fleet, step, node, host) {
            Ok(true) => on_old_port.push(node.node.name()),
            Ok(false) => {}
            Err(error) => {
                problems.push(fleet.problem(node, error.to_string()));
                continue;
            }
        }
        let was_restarted = node.node.name() == failed_name && step.operation != Operation::Start;
        let if_down =
            if was_restarted { IfDown::Restore } else { IfDown::RestoreIfSavedBy(&unfinished_runs) };
        match restore_if_untried(fleet, node, host, if_down) {
            Ok(true) => restored.push(node.node.name()),
            Ok(false) => {}
            Err(error) => problems.push(fleet.problem(node, error.to_string())),
        }
    }

    let has_previous_files = restored.contains(&failed_name);
    restored.retain(|other| *other != failed_name);
    restored.extend(on_old_port);
    let is_started =
        failed.is_some_and(|(node, host)| start_as_before(fleet, step, node, host, has_previous_files));
    Rollback { log, restored, problems, is_started }
}

/// Starts the node that failed in `step` the way it ran before, if that is safe. Returns whether it was started.
fn start_as_before(
    fleet: &Fleet<'_>,
    step: &Step,
    node: &DeclaredNode<'_>,
    host: &dyn Host,
    has_previous_files: bool,
) -> bool {
    let reasons = if let Operation::Restart(reasons) = &step.operation { &reasons[..] } else { &[] };
    // The new server may have changed the data files.
    if step.has_risk(Risk::Irreversible) {
        return false;
    }
    // `return_replicas` starts such a node, with the files of the old engine.
    let member = fleet.group(&step.group).and_then(|group| group.member(&node.node.id().0));
    if member.is_some_and(|member| member.is_migrating) {
        return false;
    }
    match replaced_unit(reasons) {
        // `start.sh` renames data files, and the old unit would not rename them back.
        Some(_) if step.has_risk(Risk::DataLoss) => false,
        Some(old_unit) => node.start_replaced_unit(host, old_unit).is_ok(),
        None => has_previous_files && host.start(&node.layout.unit, None, None).is_ok(),
    }
}
