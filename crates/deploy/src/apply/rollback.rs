//! Puts the previous files back after a server has failed to start.
//!
//! `apply` installs new files everywhere before it restarts the first server. If they cannot start, every other server would
//! crash at its next restart. So each node that still has to restart keeps its last good files, until it has started.

use cachewright_live::Masked;

use super::execute::replaced_unit;
use super::fleet::Fleet;
use super::host::{Host, HostError, HostFile};
use super::node::DeclaredNode;
use super::{Error, HostProblem, RETRY_DELAY, Run};
use crate::change::Risk;
use crate::plan::{Condition, Operation, Problem, Step};

/// In a node's install directory, the last files that are known to start.
const PREVIOUS_DIR: &str = ".previous";
/// In [`PREVIOUS_DIR`], the process that ran on those files. It is empty once they are no longer needed.
const PROCESS_FILE: &str = ".process";
const LOG_LINES: &str = "12";

impl DeclaredNode<'_> {
    pub(super) fn previous_dir(&self) -> String {
        format!("{}/{PREVIOUS_DIR}", self.layout.install_dir)
    }

    fn process_file(&self, process: &str) -> HostFile {
        let path = format!("{}/{PROCESS_FILE}", self.previous_dir());
        HostFile { path, mode: 0o644, bytes: process.into() }
    }

    /// The process that ran on the backup. `None` if there is no backup.
    fn backup_process(&self, host: &dyn Host) -> Result<Option<String>, HostError> {
        let found = host.read(self.service(), &[&self.process_file("").path])?.pop().flatten();
        Ok(found.filter(|bytes| !bytes.is_empty()).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    pub(super) fn drop_backup(&self, host: &dyn Host) -> Result<(), HostError> {
        match self.backup_process(host)? {
            Some(_) => host.install(self.service(), &[self.process_file("")]),
            None => Ok(()),
        }
    }

    /// Those of its files that exist in the directory `from`, with their paths in `to`.
    fn copies(&self, host: &dyn Host, from: &str, to: &str) -> Result<Vec<HostFile>, HostError> {
        let paths: Vec<String> = self.files_in(from).map(|file| file.path).collect();
        let found = host.read(self.service(), &paths.iter().map(String::as_str).collect::<Vec<_>>())?;
        let copies = self.files_in(to).zip(found);
        Ok(copies.filter_map(|(file, bytes)| Some(HostFile { bytes: bytes?, ..file })).collect())
    }

    /// Returns whether the backup had a unit. Before a takeover, it has none.
    fn restore(&self, host: &dyn Host) -> Result<bool, HostError> {
        let mut files = self.copies(host, &self.previous_dir(), &self.layout.install_dir)?;
        let Some(unit) = files.iter().find(|file| file.path.ends_with(&self.layout.unit)).cloned() else {
            return Ok(false);
        };
        files.push(HostFile { path: host.unit_path(&self.layout.unit), ..unit });
        host.install(self.service(), &files)?;
        host.reload(&self.layout.unit, false)?;
        self.drop_backup(host).map(|()| true)
    }
}

impl Fleet<'_> {
    /// What identifies the running process of a node. `None` if it does not answer.
    fn process(&self, group: &str, name: &str) -> Option<String> {
        let member = self.group(group)?.member(name)?;
        let observed = self.observed(group, name)?.state.observed();
        let id = observed.and_then(|observed| {
            observed.run_id.clone().or_else(|| observed.process_id.map(|pid| pid.to_string()))
        });
        // A memcached that only speaks the binary protocol reports neither.
        id.or_else(|| member.is_running().then(|| "unknown".to_owned()))
    }

    /// Saves the installed files of a node, before new ones replace them.
    pub(super) fn back_up(&self, node: &DeclaredNode<'_>, host: &dyn Host) -> Result<(), HostError> {
        let (group, name) = (node.node.group_dir(), &node.node.id().0);
        // Nothing shows that the files of a stopped server are good.
        let Some(process) = self.process(&group, name) else { return Ok(()) };
        let member = self.group(&group).and_then(|group| group.member(name));
        if member.is_some_and(|member| member.work.restart.is_empty()) {
            // The server takes the whole change while it runs, so older files would undo some of it.
            return node.drop_backup(host);
        }
        // An interrupted run has installed the current files, and they have never been started either.
        if node.backup_process(host)?.as_ref() == Some(&process) {
            return Ok(());
        }
        let mut files = node.copies(host, &node.layout.install_dir, &node.previous_dir())?;
        files.push(node.process_file(&process));
        host.install(node.service(), &files)
    }

    /// Returns whether the node had files that it has not started with.
    fn restore(&self, node: &DeclaredNode<'_>, host: &dyn Host) -> Result<bool, HostError> {
        let Some(backed_up) = node.backup_process(host)? else { return Ok(false) };
        match self.process(&node.node.group_dir(), &node.node.id().0) {
            // It has restarted since, for example with its host.
            Some(process) if process != backed_up => Ok(false),
            _ => node.restore(host),
        }
    }

    /// The end of the unit's log, and of the server's `logfile`. Errors in the configuration go to the first, and all later
    /// ones to the second.
    fn log(&self, node: &DeclaredNode<'_>, host: &dyn Host) -> Masked {
        let unit_log = host.log(&node.layout.unit);
        let path = match node.node.config().and_then(|config| config.text("logfile")) {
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
        self.known_secrets.mask(format!("{}\n{path}:\n{end}", unit_log.trim_end()))
    }
}

impl Run<'_, '_> {
    /// Restores the files of all nodes after `name` has stopped right after its start, and starts that one as it was.
    pub(super) fn roll_back(&mut self, step: &Step, name: &str) -> Error {
        let fleet = &*self.fleet;
        let failed = fleet.declared(&step.group, name).and_then(|node| Some((node, node.host.as_deref()?)));
        let log = failed.map(|(node, host)| fleet.log(node, host)).unwrap_or_default();

        let (mut restored, mut problems) = (Vec::new(), Vec::<HostProblem>::new());
        for node in &fleet.nodes {
            match node.host.as_deref().map(|host| fleet.restore(node, host)) {
                Some(Ok(true)) => restored.push(node.node.name()),
                Some(Err(error)) => problems.push(fleet.problem(node, error.to_string())),
                Some(Ok(false)) | None => {}
            }
        }

        let node = format!("{}/{name}", step.group);
        let has_previous_files = restored.contains(&node);
        restored.retain(|other| *other != node);
        let is_started = failed.is_some_and(|(node, host)| {
            let unit = &node.layout.unit;
            let old_unit = match &step.operation {
                Operation::Restart(reasons) => replaced_unit(reasons),
                _ => None,
            };
            match old_unit {
                // The new server may have changed the data files.
                _ if step.has_risk(Risk::Irreversible) => false,
                // `start.sh` renames data files, and the old unit would not rename them back.
                Some(_) if step.has_risk(Risk::DataLoss) => false,
                Some(old) => host.start(old, Some(unit), None).is_ok(),
                None => has_previous_files && host.start(unit, None, None).is_ok(),
            }
        });
        let is_running = is_started && self.comes_back(step);
        Error::DidNotStart { node, log, is_running, restored, problems }
    }

    fn comes_back(&mut self, step: &Step) -> bool {
        if self.fleet.observe(Some(&step.group)).is_err() {
            return false;
        }
        while let Err(reason) = self.check(step, &[Condition::Responds]) {
            // The unit of a server that was not taken over is not ours, so it seems stopped until it answers.
            if reason.problem == Problem::Stopped && self.waited.general > 5 * RETRY_DELAY
                || self.pause(&step.group, reason).is_err()
            {
                return false;
            }
        }
        true
    }
}
