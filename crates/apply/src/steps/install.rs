//! Installs the rendered files of nodes, without restarting them.

use crate::fleet::Fleet;
use crate::fleet::error::StepError;
use crate::fleet::parallel::in_parallel;

impl Fleet<'_> {
    /// Installs the files of these nodes in parallel, after keeping their previous files for a rollback.
    pub(super) fn install(&self, group: &str, names: &[String]) -> Result<(), StepError> {
        let mut jobs = Vec::new();
        for name in names {
            let (node, host) = self.on_host(group, name)?;
            // While another unit has the port, enabling ours would make both start at boot.
            let enable = self.is_own_process(group, name);
            jobs.push((node, host, enable));
        }
        for (node, host, _) in &jobs {
            self.keep_previous_files(node, *host)?;
        }
        let results =
            in_parallel(&jobs, self.access.concurrency, |(node, host, enable)| node.install(*host, *enable));
        Ok(results.into_iter().collect::<Result<(), _>>()?)
    }
}
