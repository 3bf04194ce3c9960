//! Installs the rendered files of nodes, without restarting them.

use super::previous_files::keep_previous_files;
use crate::fleet::Fleet;
use crate::fleet::error::StepError;
use crate::fleet::parallel::in_parallel;

/// Installs the files of these nodes in parallel, after keeping their previous files for a rollback.
pub(super) fn install(fleet: &Fleet<'_>, group: &str, names: &[String]) -> Result<(), StepError> {
    let mut jobs = Vec::new();
    for name in names {
        let (node, host) = fleet.on_host(group, name)?;
        // While another unit has the port, enabling ours would make both start at boot.
        let enable = fleet.is_own_process(group, name);
        jobs.push((node, host, enable));
    }
    for (node, host, _) in &jobs {
        keep_previous_files(fleet, node, *host)?;
    }
    let results =
        in_parallel(&jobs, fleet.access.concurrency, |(node, host, enable)| node.install(*host, *enable));
    Ok(results.into_iter().collect::<Result<(), _>>()?)
}
