//! The order of a plan. This file alone decides it: steps run in the order in which they are planned here.
//!
//! All groups finish a stage before any starts the next. So servers accept a new password before their replicas and
//! sentinels send it, and refuse the old one only afterwards.

use strum::IntoEnumIterator;

use crate::Goal;
use crate::planner::Planner;

/// The stages of `apply`, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumIter)]
pub(crate) enum Stage {
    /// Refuses what cannot be done, and gets each set back to one primary.
    Repair,
    /// Lets more clients in. This precedes the new files, which overwrite the passwords that we can still log in with.
    Grant,
    /// Installs the files, and changes the settings of running servers.
    Configure,
    /// Switches the connections between the servers to or from TLS. Servers that start later have the new settings.
    SwitchTls,
    /// Starts new and stopped servers, and adds them to their set or cluster.
    Start,
    /// Starts, restarts and removes sentinels. One that has missed the edit would take a revoked login or a switchover
    /// for a failure, so this precedes both.
    Sentinels,
    /// Lets fewer clients in, now that all peers use the new logins.
    Revoke,
    /// Rolling restarts, also for another version. No slot has moved yet: an old version may be unable to load the keys
    /// of a new one.
    Restart,
    /// Moves roles and slots to the servers of the spec, and removes all others.
    Membership,
    /// Closes the ports that no peer uses any more, and schedules backups.
    Finish,
}

impl Planner<'_> {
    pub(crate) fn plan_goal(&mut self) {
        match self.goal {
            Goal::Everything => Stage::iter().for_each(|stage| self.plan_stage(stage)),
            Goal::WithoutHosts => Stage::iter().for_each(|stage| self.plan_stage_without_hosts(stage)),
            Goal::Failover { to, .. } => {
                self.repair();
                self.each(|planner| planner.fail_over(to));
                self.each(Self::end_temporary_roles);
            }
            Goal::Vacate { host } => {
                self.repair();
                self.try_each(|planner| planner.vacate(host));
                self.each(Self::end_temporary_roles);
                self.each(|planner| planner.name_remaining_primaries(host));
            }
            Goal::Promote { to, .. } => {
                self.try_each(Self::settle);
                self.try_each(|planner| planner.promote(to));
                self.try_each(Self::repair_roles);
                self.await_failovers();
            }
        }
    }

    fn plan_stage(&mut self, stage: Stage) {
        self.stage = stage;
        match stage {
            Stage::Repair => {
                self.refuse_partial_changes();
                self.try_each(Self::refuse_impossible_work);
                self.try_each(Self::refuse_combinations);
                self.try_each(Self::settle);
                self.try_each(Self::require_trust);
                self.each(Self::set_outdated_files_aside);
                self.try_each(Self::repair_roles);
                self.try_each(Self::refuse_stopped_nodes_in_migration);
                self.each(Self::settle_stray_primary);
            }
            Stage::Grant => self.each(Self::update_live),
            Stage::Configure => {
                self.each(Self::install);
                self.each(Self::retire_rivals);
                self.each(Self::update_live);
            }
            Stage::SwitchTls => {
                self.each(Self::stop_sentinels);
                self.each(Self::switch_tls);
            }
            Stage::Start => {
                self.try_each(Self::start_servers);
                self.try_each(Self::join_cluster);
            }
            Stage::Sentinels => {
                self.try_each(Self::start_sentinels);
                self.await_failovers();
                self.each_even_unselected(Self::monitor);
                self.each(Self::restart_sentinels);
                self.each_even_unselected(Self::await_remaining_sentinels);
                self.each(Self::remove_sentinels);
            }
            Stage::Revoke => {
                self.each_whatever_its_roles(Self::update_live);
                self.each_even_unselected(Self::reset_outvoted_sentinels);
            }
            Stage::Restart => {
                self.each(Self::restart_servers);
                self.each(Self::end_temporary_roles);
            }
            Stage::Membership => {
                self.each(Self::install_after_sync);
                self.try_each(Self::reshape_cluster);
                self.each(Self::replace_leaving_primary);
                self.each(Self::remove_units);
                self.each(Self::forget_leaving_nodes);
                self.each_even_unselected(Self::reset_sentinels);
            }
            Stage::Finish => {
                self.each_whatever_its_roles(Self::update_live);
                self.each(Self::restore_priorities);
                self.each(Self::schedule_backups);
            }
        }
    }

    /// The parts of a stage that need only a connection to the servers. Settings only change on servers of plain files:
    /// our units and containers build their configuration anew at each start.
    fn plan_stage_without_hosts(&mut self, stage: Stage) {
        self.stage = stage;
        let on_plain_files = |job: fn(&mut Self)| {
            move |planner: &mut Self| {
                if planner.group().has_plain_files {
                    job(planner);
                }
            }
        };
        match stage {
            Stage::Repair => {
                if self.groups().iter().any(|group| group.has_plain_files) {
                    self.refuse_partial_login_changes();
                }
                self.try_each(Self::refuse_unread_predecessor);
                self.repair();
                self.each(Self::settle_stray_primary);
            }
            Stage::Grant | Stage::Configure => self.each(on_plain_files(Self::update_live)),
            Stage::SwitchTls | Stage::Restart => {}
            Stage::Start => self.try_each(Self::join_cluster),
            Stage::Sentinels => self.each_even_unselected(Self::monitor),
            Stage::Revoke => {
                self.each_whatever_its_roles(on_plain_files(Self::update_live));
                self.each_even_unselected(Self::reset_outvoted_sentinels);
            }
            Stage::Membership => {
                self.try_each(Self::reshape_cluster);
                self.each(Self::replace_leaving_primary);
                self.each(Self::forget_leaving_nodes);
                self.each_even_unselected(Self::reset_sentinels);
            }
            Stage::Finish => {
                self.each_whatever_its_roles(on_plain_files(Self::update_live));
                self.each(on_plain_files(Self::restore_priorities));
                self.each(Self::end_temporary_roles);
            }
        }
    }

    /// [`Stage::Repair`] for the goals that change nothing on the hosts.
    fn repair(&mut self) {
        self.try_each(Self::settle);
        self.try_each(Self::require_trust);
        self.try_each(Self::repair_roles);
        self.await_failovers();
    }
}
