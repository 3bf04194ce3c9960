//! Puts the previous files back after a server has failed to start.
//!
//! `apply` installs new files everywhere before it restarts the first server. If they cannot start, every other server would
//! crash at its next restart. So each node that still has to restart keeps its last good files, until it has started. So
//! does a node with a change that may lock everyone out, until `lockout.rs` has proved it.
//!
//! The *previous files* are that copy, in [`PREVIOUS_DIR`]. Their label names the server process that ran on them, so
//! they are only put back while no later process has started with the new files. [`Fleet::keep_previous_files`] saves
//! them, and [`Fleet::roll_back`] restores them.
//!
//! A node whose port changes gets a new unit. Its *unit on the old port* keeps running meanwhile, and shares the
//! install directory with the new one.
//!
//! [`PREVIOUS_DIR`]: crate::node::previous_files::PREVIOUS_DIR

use std::collections::BTreeSet;

use cachewright_change::{Risk, Subject};
use cachewright_live::Masked;
use cachewright_model::ReadConfig;
use cachewright_plan::{Group, Member, Operation, RestartReason, Step};
use cachewright_servers::names::{DIR, LOGFILE};

use crate::HostProblem;
use crate::execute::replaced_unit;
use crate::fleet::Fleet;
use crate::host::{Host, HostError};
use crate::node::DeclaredNode;
use crate::node::previous_files::PreviousFiles;

/// How many lines of the server's `logfile` an error shows.
const LOG_LINES: &str = "12";

/// What was done after a failed start. See [`Error::DidNotStart`](crate::Error::DidNotStart).
#[derive(Default)]
pub(super) struct Rollback {
    pub(super) log: Masked,
    pub(super) restored: Vec<String>,
    pub(super) problems: Vec<HostProblem>,
    /// Whether the node was started again as it was.
    pub(super) is_started: bool,
}

/// What to do with the files of a node that is down, where no process shows whether it has run on its new files. It may
/// have done so for months, and the previous ones may have a revoked password.
#[derive(Clone, Copy)]
enum IfDown<'r> {
    /// Keep the new files.
    Keep,
    /// Restore the previous files, because this run has stopped the node.
    Restore,
    /// Restore the previous files if one of these unfinished runs has saved them.
    RestoreIfSavedBy(&'r BTreeSet<String>),
}

/// Whether the node's new files have something that may yet fail: a restart, or a change to how the server is reached.
pub(super) fn needs_previous_files(member: &Member) -> bool {
    !member.work.restart.is_empty() || member.work.changes_access()
}

impl Fleet<'_> {
    /// What identifies the running process of a node. `None` if it does not answer.
    fn process(&self, group: &str, name: &str) -> Option<String> {
        let member = self.group(group)?.member(name)?;
        let observed = self.observed(group, name)?.state.observed();
        let id = observed.and_then(|observed| {
            observed.run_id.clone().or_else(|| observed.process_id.map(|pid| pid.to_string()))
        });
        // A running server may report neither a run ID nor a process ID.
        id.or_else(|| member.is_running().then(|| "unknown".to_owned()))
    }

    /// Like [`Self::process`], for the unit that a node had before its port changed. Both use the same install directory.
    fn process_on_old_port(&self, node: &DeclaredNode<'_>) -> Option<String> {
        self.process(&node.node.group_dir(), self.member_on_old_port(node)?)
    }

    /// Saves the installed files of a node, before new ones replace them.
    pub(super) fn keep_previous_files(
        &self,
        node: &DeclaredNode<'_>,
        host: &dyn Host,
    ) -> Result<(), HostError> {
        let group = node.node.group_dir();
        let name = &node.node.id().0;
        // Nothing shows that the files of a stopped server are good.
        let Some(process) = self.process(&group, name) else {
            return self.keep_files_for_old_port(node, host);
        };
        let member = self.group(&group).and_then(|group| group.member(name));
        if let Some(member) = member.filter(|member| member.work.migrates) {
            return self.begin_migration(member, node, host);
        }
        if member.is_some_and(|member| !needs_previous_files(member)) {
            // The server takes the whole change while it runs, so older files would undo some of it.
            return node.drop_previous_files(host);
        }
        // An interrupted run has installed the current files, and they have never been started either.
        if self.current_previous_files(node, host)?.is_some() {
            return Ok(());
        }
        node.save_previous_files(host, &process)
    }

    /// For a node that is not running: saves the installed files if its unit on the old port still runs on them.
    fn keep_files_for_old_port(&self, node: &DeclaredNode<'_>, host: &dyn Host) -> Result<(), HostError> {
        let Some(process) = self.process_on_old_port(node) else { return Ok(()) };
        // An interrupted run may already have replaced the installed files.
        let is_saved = node.previous_files(host)?.is_some_and(|previous| previous.process == process);
        if is_saved { Ok(()) } else { node.save_previous_files(host, &process) }
    }

    /// The previous files of a node, if its server still runs on those files.
    pub(super) fn current_previous_files(
        &self,
        node: &DeclaredNode<'_>,
        host: &dyn Host,
    ) -> Result<Option<PreviousFiles>, HostError> {
        let process = self.process(&node.node.group_dir(), &node.node.id().0);
        Ok(node.previous_files(host)?.filter(|previous| Some(&previous.process) == process.as_ref()))
    }

    /// Restores the previous files of all nodes that still have an unverified access change, which would lock clients
    /// out at their next start. `proved` are the nodes of `group` that have passed the check since the last
    /// observation. Returns the restored nodes, and the failures.
    pub(super) fn restore_unproved(&self, group: &str, proved: &[String]) -> (Vec<String>, Vec<HostProblem>) {
        let mut restored = Vec::new();
        let mut problems = Vec::new();
        for node in &self.nodes {
            let own_group = node.node.group_dir();
            let member = self.group(&own_group).and_then(|group| group.member(&node.node.id().0));
            let Some(member) = member else { continue };
            let Some(host) = node.host.as_deref() else { continue };
            let is_proved = own_group == group && proved.contains(&member.name);
            if !member.work.changes_access() || is_proved {
                continue;
            }
            match self.restore_if_untried(node, host, IfDown::Keep) {
                Ok(true) => restored.push(node.node.name()),
                Ok(false) => {}
                Err(error) => problems.push(self.problem(node, error.to_string())),
            }
        }
        (restored, problems)
    }

    /// Starts the stopped sentinels of a deployment with their previous files. Returns where that has failed.
    pub(super) fn restore_sentinels(&self, group: &Group) -> Vec<HostProblem> {
        let set = group.sentinel_group.clone().unwrap_or_default();
        let mut problems = Vec::new();
        for watcher in &group.watchers {
            let Ok((node, host)) = self.on_host(&set, &watcher.name) else { continue };
            let restored = self.restore_if_untried(node, host, IfDown::Restore);
            if let Err(error) = restored.and_then(|_| host.start(&node.layout.unit, None, None)) {
                problems.push(self.problem(node, error.to_string()));
            }
        }
        problems
    }

    /// The runs whose files some server has yet to start with.
    fn unfinished_runs(&self) -> BTreeSet<String> {
        // `roll_back` reports a host that cannot be read.
        let all_previous = self
            .nodes
            .iter()
            .filter_map(|node| self.current_previous_files(node, node.host.as_deref()?).ok()?);
        all_previous.map(|previous| previous.run).collect()
    }

    /// Restores a node's previous files, if it has never run on its new ones. Returns whether it did.
    fn restore_if_untried(
        &self,
        node: &DeclaredNode<'_>,
        host: &dyn Host,
        if_down: IfDown<'_>,
    ) -> Result<bool, HostError> {
        let Some(previous) = node.previous_files(host)? else { return Ok(false) };
        let is_untried = match self.process(&node.node.group_dir(), &node.node.id().0) {
            Some(process) => process == previous.process,
            None => match if_down {
                IfDown::Keep => false,
                IfDown::Restore => true,
                IfDown::RestoreIfSavedBy(runs) => runs.contains(&previous.run),
            },
        };
        if is_untried { node.restore(host) } else { Ok(false) }
    }

    /// The end of the unit's log, and of the server's `logfile`. Errors in the configuration go to the first, and all later
    /// ones to the second.
    fn log(&self, node: &DeclaredNode<'_>, host: &dyn Host) -> Masked {
        let unit_log = host.log(&node.layout.unit);
        let path = match node.node.config().and_then(|config| config.text(LOGFILE)) {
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

    /// Removes the unit of a node that has not come up, if it is in the way of the previous spec. Returns whether the
    /// node's unit on its old port has got its files back.
    fn remove_new_unit(
        &self,
        step: &Step,
        node: &DeclaredNode<'_>,
        host: &dyn Host,
    ) -> Result<bool, HostError> {
        let name = &node.node.id().0;
        let Some(group) = self.group(&node.node.group_dir()) else { return Ok(false) };
        if self.process(&group.name, name).is_some() {
            return Ok(false);
        }
        // A new server that refuses our login would block every later run, even with a corrected spec.
        let is_locked = step.is_first_start
            && step.group == group.name
            && step.nodes.contains(name)
            && group.member(name).is_some_and(|member| member.refuses_us);
        // The unit on the old port would use the new files at its next start.
        let has_replaced_files = match self.process_on_old_port(node) {
            Some(process) => node.previous_files(host)?.is_some_and(|previous| previous.process == process),
            None => false,
        };
        if is_locked || has_replaced_files {
            host.remove(&node.layout.unit, host.deadline(self.failure_timeout(group))?)?;
        }
        if has_replaced_files {
            node.copy_files(host, &node.previous_dir(), &node.layout.install_dir)?;
            node.drop_previous_files(host)?;
        }
        Ok(has_replaced_files)
    }

    /// Restores the files of all nodes after `name` has stopped right after its start, and starts that one as it was.
    pub(super) fn roll_back(&self, step: &Step, name: &str) -> Rollback {
        let failed = self.declared(&step.group, name).and_then(|node| Some((node, node.host.as_deref()?)));
        let log = failed.map(|(node, host)| self.log(node, host)).unwrap_or_default();

        let mut restored = Vec::new();
        // The nodes that still run in the unit on their old port. They never stopped, so they need no start.
        let mut on_old_port = Vec::new();
        let mut problems = Vec::new();
        let failed_name = format!("{}/{name}", step.group);
        let unfinished_runs = self.unfinished_runs();
        for node in &self.nodes {
            let Some(host) = node.host.as_deref() else { continue };
            match self.remove_new_unit(step, node, host) {
                Ok(true) => on_old_port.push(node.node.name()),
                Ok(false) => {}
                Err(error) => {
                    problems.push(self.problem(node, error.to_string()));
                    continue;
                }
            }
            let was_restarted = node.node.name() == failed_name && step.operation != Operation::Start;
            let if_down =
                if was_restarted { IfDown::Restore } else { IfDown::RestoreIfSavedBy(&unfinished_runs) };
            match self.restore_if_untried(node, host, if_down) {
                Ok(true) => restored.push(node.node.name()),
                Ok(false) => {}
                Err(error) => problems.push(self.problem(node, error.to_string())),
            }
        }

        let has_previous_files = restored.contains(&failed_name);
        restored.retain(|other| *other != failed_name);
        restored.extend(on_old_port);
        let is_started =
            failed.is_some_and(|(node, host)| self.start_as_before(step, node, host, has_previous_files));
        Rollback { log, restored, problems, is_started }
    }

    /// Starts the node that failed in `step` the way it ran before, if that is safe. Returns whether it was started.
    fn start_as_before(
        &self,
        step: &Step,
        node: &DeclaredNode<'_>,
        host: &dyn Host,
        has_previous_files: bool,
    ) -> bool {
        let reasons = if let Operation::Restart(reasons) = &step.operation { &reasons[..] } else { &[] };
        let keeps_data_dir = !reasons.contains(&RestartReason::Changed(Subject::Setting(DIR.to_owned())));
        // The new server may have changed the data files.
        if keeps_data_dir && step.has_risk(Risk::Irreversible) {
            return false;
        }
        // `return_replicas` starts such a node, with the files of the old engine.
        let member = self.group(&step.group).and_then(|group| group.member(&node.node.id().0));
        if member.is_some_and(|member| member.is_migrating) {
            return false;
        }
        match replaced_unit(reasons) {
            // `start.sh` renames data files, and the old unit would not rename them back.
            Some(_) if keeps_data_dir && step.has_risk(Risk::DataLoss) => false,
            Some(old_unit) => node.start_replaced_unit(host, old_unit).is_ok(),
            None => has_previous_files && host.start(&node.layout.unit, None, None).is_ok(),
        }
    }
}
