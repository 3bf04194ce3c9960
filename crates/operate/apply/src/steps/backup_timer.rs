//! Installs the systemd units that make backups. Their script and its variables are among the files of the node.
//!
//! [`DeclaredNode::inspect_backup_timer`] tells the planner whether the units are outdated,
//! [`check_backup_hosts`] checks the hosts before a run, and [`schedule_backups`] carries out the step.
//! The *repository* is where restic stores the backups.
//!
//! [`DeclaredNode::inspect_backup_timer`]: crate::node::DeclaredNode::inspect_backup_timer

use cachewright_plan::{Group, Operation, Step};
use cachewright_render::BackupUnits;

use crate::fleet::Fleet;
use crate::fleet::error::StepError;
use crate::{Error, HostProblem};

/// What the hosts lack on which these steps schedule backups.
pub(crate) fn check_backup_hosts(fleet: &Fleet<'_>, steps: &[Step]) -> Result<Vec<HostProblem>, Error> {
    let mut problems = Vec::new();
    for step in steps.iter().filter(|step| matches!(step.operation, Operation::ScheduleBackups { .. })) {
        for node in step.nodes.iter().filter_map(|name| fleet.declared(&step.group, name)) {
            let Some((host, backup)) = node.host.as_deref().zip(node.own_backup()) else { continue };
            let found =
                node.check_backup_host(host, backup).map_err(|error| fleet.host_error(node, &error))?;
            problems.extend(found.into_iter().map(|text| fleet.problem(node, text)));
        }
    }
    Ok(problems)
}

/// Installs and starts the timer on each of the nodes `names`. With `starts_one`, the last node also starts a backup
/// now, because the repository has none yet.
pub(super) fn schedule_backups(
    fleet: &Fleet<'_>,
    group: &Group,
    names: &[String],
    starts_one: bool,
) -> Result<(), StepError> {
    for name in names {
        let (node, host) = fleet.on_host(&group.name, name)?;
        node.install_repository_secrets(host)?;
        let timer = BackupUnits::beside(&node.layout.unit).timer;
        host.install(node.service(), &node.backup_unit_files(host))?;
        host.reload(&timer, true)?;
        host.start(&timer, None, None)?;
    }
    if starts_one && let Some(name) = names.last() {
        let (node, host) = fleet.on_host(&group.name, name)?;
        host.start(&BackupUnits::beside(&node.layout.unit).service, None, None)?;
    }
    Ok(())
}

pub(super) fn stop_backups(fleet: &Fleet<'_>, group: &Group, name: &str) -> Result<(), StepError> {
    let (node, host) = fleet.on_host(&group.name, name)?;
    Ok(host.remove_backup_units(&node.layout.unit)?)
}
