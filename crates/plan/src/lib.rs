//! Turns the state of a fleet into the steps that make it match the spec. This crate does no I/O and reads no clock;
//! its `clippy.toml` enforces that. It uses `cachewright-live` only for the types of what servers have reported.
//!
//! [`plan`] is a pure function from [`Group`]s to [`Step`]s. `from_servers/` builds the groups from running servers, for `apply`
//! and `drift`. `from_specs.rs` builds them from two specs, for `diff` and `upgrade`.
//!
//! A plan depends only on the state. `apply` carries out its first step and plans again, so the same code continues after
//! an interruption. The later steps come from a simulation of the earlier ones.
//!
//! A [`Group`] is a deployment or a sentinel set, and its servers are [`Member`]s. A member is *declared* if it is in the
//! spec, and *selected* if the command line includes it. A *blocker* is a problem that a person must solve first.
//!
//! # Where to change what
//!
//! | to change | edit |
//! |---|---|
//! | a kind of step, and the order of steps across deployments | [`Operation`] and `Phase` in `step.rs` |
//! | when a step is due | the file for its job, such as `restart.rs`, `switchover.rs`, `cluster.rs`, `slot_moves.rs`, `replication.rs`, `tls.rs` or `migration.rs` |
//! | when a stopped primary may start | `crashes.rs`, and templates/scripts/crashes.sh with it |
//! | what a server that returns to the spec starts with | `returning.rs` |
//! | which changes are live, in which order, and which need a proof | `work.rs` |
//! | what a step waits for; when that is a resync loop | `condition.rs`; `resync.rs` |
//! | what counts as a possible loss of writes | `losses.rs` |
//! | what is left when there are no more steps | `remaining.rs` |
//! | the notes on what clients see | `clients.rs` |
//! | the text and the JSON of a plan | `report.rs` |
//! | what a step does | `execute.rs` in `cachewright-apply` |

mod backups;
mod clients;
mod cluster;
mod condition;
mod crashes;
mod data_files;
mod dead_primary;
mod from_servers;
mod from_specs;
mod group;
mod lines;
mod losses;
mod migration;
mod nodes;
mod pool;
mod remaining;
mod replication;
pub mod report;
mod restart;
mod resync;
mod returning;
mod slot_moves;
mod step;
mod switchover;
mod takeover;
#[cfg(test)]
mod tests;
mod tls;
mod trust;
mod vacate;
mod work;

use cachewright_live::{Link, Role};

pub use self::backups::BackupTimer;
pub use self::condition::{Condition, Problem, Unmet};
pub use self::data_files::DataFiles;
pub use self::group::{Activity, Group, GroupKind, Member, Status};
pub use self::losses::{Loss, LossDetector};
pub use self::remaining::Remaining;
pub use self::resync::{ResyncCause, ResyncWatch};
pub use self::slot_moves::{DataSize, Evictable, Memory, UnmeasuredSlots, unmeasured_slots};
use self::step::{Blocker, OtherServers, Phase};
pub use self::step::{Operation, RestoreStep, Step, Transfer, Warning};
pub use self::work::{RestartReason, Update};
pub use crate::from_servers::{ObservedNode, OnHost, UnitState, for_drift, groups};
pub use crate::from_specs::{ChangesByNode, for_diff, moved_slots};

/// What a plan is meant to achieve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Goal {
    /// Makes the servers match the spec in every respect.
    Everything,
    /// Only what the Redis protocol can change about roles, members and slots.
    Topology,
    /// Makes replicas the primaries of their deployment or shards, in place of primaries that are down.
    Promote { group: String, to: Vec<String> },
    /// Makes a node the primary of its deployment or shard.
    Failover { group: String, to: String },
    /// Leaves no primary on the host with this address.
    Vacate { host: String },
}

/// The steps for all groups, in the order in which to take them. Empty if there is nothing to do.
///
/// Each group is planned by itself. The steps of all groups are then merged by their phase.
pub fn plan(groups: &[Group], goal: &Goal) -> Vec<Step> {
    // A login between servers and sentinels must change on all of them in one run. A node that the selection
    // leaves out would be locked out, or lock out the others.
    let is_login_at_risk = groups.iter().any(may_change_internal_login);
    let mut members = groups.iter().flat_map(|group| &group.members);
    // The same holds for a node that `--without` leaves out.
    let is_login_changing = *goal == Goal::Everything
        && members.any(|member| member.is_selected && member.work.changes_internal_login());

    let mut steps = Vec::new();
    for group in groups {
        let mut planner = Planner { group: group.clone(), goal, steps: Vec::new() };
        if is_login_at_risk {
            let left_out =
                planner.names(|member| !member.is_selected && member.work.changes_internal_login());
            planner.add(Phase::Blocked, left_out, Operation::Manual(Blocker::PartialLoginChange));
        }
        if is_login_changing {
            let absent = planner.names(|member| member.is_absent);
            planner.add(Phase::Blocked, absent, Operation::Manual(Blocker::AbsentDuringLoginChange));
        }
        if *goal == Goal::Everything {
            planner.check_tls_switch(groups);
            // A TLS switch stops the sentinels. Their group comes after the deployments that they monitor, so `steps`
            // already has that stop.
            planner.expect_stop(&mut steps, groups);
            planner.refuse_impossible_copies(group);
        }
        planner.run();
        steps.extend(planner.steps);
    }
    replication::remove_sentinels_in_time(groups, &mut steps);
    // The sort is stable, so the steps of one phase stay in the order in which they were simulated.
    steps.sort_by_key(|step| step.phase);
    steps
}

/// Whether a selected member gets a new login for its peers. Any restart of a sentinel may give it one.
fn may_change_internal_login(group: &Group) -> bool {
    group.members.iter().filter(|member| member.is_selected).any(|member| {
        let restarts_sentinel = group.kind == GroupKind::Sentinels && !member.work.restart.is_empty();
        member.work.changes_internal_login() || restarts_sentinel
    })
}

/// Plans one group. Each step that it adds also changes `group` as it will change the servers.
struct Planner<'g> {
    group: Group,
    goal: &'g Goal,
    steps: Vec<Step>,
}

/// Ends a group's plan early, because the next steps depend on how the earlier ones turn out.
struct Unpredictable;

impl Planner<'_> {
    /// Blocks the plan for each leaving server whose keys the servers of the spec need, but could not take.
    fn refuse_impossible_copies(&mut self, group: &Group) {
        for member in &group.members {
            let Some(blocker) = &member.work.copy_blocker else { continue };
            // Keys that move with their slots must fit their target too, but need no login for replicas.
            let moves_keys = member.has_slots() && *blocker != Blocker::LeavesDuringLoginChange;
            if group.is_copied(member) || moves_keys {
                self.block(&member.name, blocker.clone());
            }
        }
    }

    /// Plans the group for the goal, and drops the steps that have no nodes.
    fn run(&mut self) {
        // Replacing a dead primary is a plan of its own, and leaves all other groups alone.
        if let Goal::Promote { group, to } = self.goal {
            if *group == self.group.name {
                let _ = self.promote(to);
            }
            self.steps.retain(|step| !step.nodes.is_empty());
            return;
        }
        // Count the memcached servers that join and leave, before the simulation changes them.
        let pool = self.group.pool_change();
        let had_slots = self.group.members.iter().any(Member::has_slots);
        let is_target = matches!(self.goal, Goal::Failover { group, .. } if *group == self.group.name);
        if is_target || self.group.members.iter().any(|member| member.is_selected) {
            // `Unpredictable` only ends the plan early. The steps up to there are valid.
            let _ = self.plan_all();
        } else {
            // None of its servers is selected, but its sentinels may be.
            self.monitor();
            self.reset_sentinels();
        }
        self.steps.retain(|step| !step.nodes.is_empty());
        self.add_pool_risk(pool);
        self.add_client_notes(had_slots);
        self.check_health_first();
    }

    /// Adds the steps of each job that the goal includes. The order matters, because each job sees the group as the
    /// earlier ones have left it.
    fn plan_all(&mut self) -> Result<(), Unpredictable> {
        self.settle()?;
        self.require_trust()?;
        if *self.goal == Goal::Everything {
            self.set_outdated_files_aside();
        }
        self.repair_roles()?;
        if let Goal::Failover { to, .. } = self.goal {
            self.fail_over(to);
            self.restore_priorities();
            return Ok(());
        }
        if let Goal::Vacate { host } = self.goal {
            self.vacate(host)?;
            self.restore_priorities();
            return Ok(());
        }
        if *self.goal == Goal::Everything {
            self.refuse_stopped_nodes_in_migration()?;
            self.update_nodes();
            self.start_nodes()?;
            self.switch_tls();
        }
        self.join_cluster()?;
        self.monitor();
        if *self.goal == Goal::Everything {
            self.keep_snapshots();
            self.restart_nodes();
            self.end_migration();
        }
        // Moving slots and removing members affects every node, so a partial selection starts neither.
        if self.group.is_fully_selected() {
            self.reshape_cluster()?;
            self.remove_undeclared();
        }
        self.restore_priorities();
        if *self.goal == Goal::Everything {
            self.schedule_backups();
        }
        Ok(())
    }

    /// Makes `Install` require a healthy group if the step after it does. `apply` then refuses an unhealthy group
    /// before it replaces any files.
    fn check_health_first(&mut self) {
        let Some(index) = self.steps.iter().position(|step| step.operation == Operation::Install) else {
            return;
        };
        // Starting its sentinels may make the group healthy, but those steps belong to another group.
        if self.group.watchers.iter().any(|watcher| watcher.is_selected && watcher.status == Status::Stopped)
        {
            return;
        }
        let mut others = self
            .steps
            .iter()
            .filter(|step| !matches!(step.operation, Operation::Install | Operation::Snapshot));
        // Any other kind of step, such as a start or a new password, may be what makes the group healthy.
        if others.next().is_some_and(|next| next.is_disruptive() && next.requires == self.group.health()) {
            self.steps[index].requires(self.group.health());
        }
    }

    /// Appends a step. If `nodes` is empty, the step is dropped from the plan later, so callers need not check.
    fn add(
        &mut self,
        phase: Phase,
        nodes: impl IntoIterator<Item = impl Into<String>>,
        operation: Operation,
    ) -> &mut Step {
        let nodes = nodes.into_iter().map(Into::into).collect();
        self.steps.push_mut(Step { phase, ..Step::new(&self.group.name, nodes, operation) })
    }

    /// Adds a step that needs a healthy group.
    fn add_disruptive(&mut self, phase: Phase, node: &str, operation: Operation) -> &mut Step {
        let health = self.group.health();
        self.add(phase, [node], operation).requires(health)
    }

    /// Adds a manual step. It sorts before all other steps, so `apply` stops before it changes anything more.
    fn block(&mut self, node: &str, blocker: Blocker) -> Unpredictable {
        let lacks_primary = matches!(
            blocker,
            Blocker::NoPrimary
                | Blocker::SlotsOnStoppedNode
                | Blocker::UnknownData { others: OtherServers::ReplicasWithKeys, .. }
        );
        self.add(Phase::Blocked, [node], Operation::Manual(blocker)).is_avoided_by_failover = lacks_primary;
        Unpredictable
    }

    /// Ends the plan with a wait for `conditions`. Does nothing if `nodes` is empty.
    fn wait(
        &mut self,
        phase: Phase,
        nodes: Vec<String>,
        conditions: &[Condition],
    ) -> Result<(), Unpredictable> {
        let step = self.add(phase, nodes, Operation::Wait).until(conditions);
        if step.nodes.is_empty() { Ok(()) } else { Err(Unpredictable) }
    }

    /// Copies of the matching members, so that the caller can add steps while it loops over them.
    fn members(&self, filter: impl Fn(&Member) -> bool) -> Vec<Member> {
        self.group.members.iter().filter(|member| filter(member)).cloned().collect()
    }

    fn names(&self, filter: impl Fn(&Member) -> bool) -> Vec<String> {
        self.group.members.iter().filter(|member| filter(member)).map(|member| member.name.clone()).collect()
    }

    /// Changes the planner's copy of a member as a step will change the server.
    fn simulate(&mut self, name: &str, effect: impl FnOnce(&mut Member)) {
        self.group.members.iter_mut().find(|member| member.name == name).map(effect);
    }

    fn simulate_replica(&mut self, name: &str, primary: &str) {
        self.simulate(name, |member| {
            member.role = Role::Replica { primary: Some(primary.to_owned()), link: Link::Up }
        });
    }
}
