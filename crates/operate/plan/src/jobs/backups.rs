//! The steps that install and remove the timers for backups.

use cachewright_change::{Risk, backup};
use cachewright_model::BackupPolicy;

use crate::Planner;
use crate::group::Member;
use crate::step::{Operation, Warning};

/// The backup timer that is installed on a node's host.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackupTimer {
    /// What its installed units do. `None` if there are none.
    pub policy: Option<BackupPolicy>,
    /// Whether the units must be installed or removed, or have not been tried with the current secrets.
    pub is_outdated: bool,
}

impl Planner<'_> {
    /// These steps come last, so that the first backup finds running servers that have its user.
    pub(crate) fn schedule_backups(&mut self) {
        // A node that leaves is gone by then, and takes its timer along.
        let members = self.members(|member| member.is_declared);
        let installed: Vec<&BackupPolicy> =
            members.iter().filter_map(|member| member.backup_timer.policy.as_ref()).collect();
        let wanted = members.iter().find_map(|member| member.wanted_backups.as_ref());
        let hazard = backup::hazard(&installed, wanted);
        let risk = hazard.and_then(|hazard| Some(Warning::new(hazard.risk()?, hazard.warning)));

        let is_due = |member: &Member| member.is_selected && member.backup_timer.is_outdated;
        let to_install = self.names(|member| is_due(member) && member.wanted_backups.is_some());
        let to_remove = self.names(|member| is_due(member) && member.wanted_backups.is_none());
        if wanted.is_none() {
            self.add(to_remove, Operation::StopBackups).risks(risk);
            return;
        }
        // `backup::hazard` only reports an exposure for a repository that no installed timer uses.
        let is_new_repository = risk.as_ref().is_some_and(|warning| warning.risk == Risk::Exposure);
        self.add(to_install, Operation::ScheduleBackups { starts_one: is_new_repository }).risks(risk);
        // Other hosts make the backups from now on, so stopping these timers has no risk.
        self.add(to_remove, Operation::StopBackups);
    }
}
