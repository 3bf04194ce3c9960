//! Turns the state of a fleet into the steps that make it match the spec. This crate does no I/O and reads no clock;
//! its `clippy.toml` enforces that. It uses `cachewright-live` only for the types of what servers have reported.
//!
//! [`plan`] is a pure function from [`Group`]s to [`Step`]s. `from_servers/` builds the groups from what servers report.
//! For `diff` and `upgrade`, `from_specs.rs` gives it the healthy servers of the old spec.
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
//! | the order of the steps | `stages.rs` |
//! | which kinds of change can share a run | `combinations.rs` |
//! | a kind of step; what later steps can expect of it | [`Operation`] in `step.rs`; `simulate.rs` |
//! | when a step is due, and its risks | its file in `jobs/` |
//! | when a stopped primary may start | `jobs/crashes.rs`, and templates/scripts/crashes.sh with it |
//! | `replica-of`, and the cut-over | `jobs/outside_primary.rs` |
//! | which changes are live, in which stage, and which need a proof | `work/` |
//! | which old server a node of the spec is | `pairing.rs` |
//! | what a step waits for; when that is a resync loop | `condition.rs`; `resync.rs` |
//! | what counts as a possible loss of writes | `losses.rs` |
//! | what is left when there are no more steps | `remaining.rs` |
//! | the notes on what clients see | `clients.rs` |
//! | the note that one host can take a deployment down | `host_loss.rs` |
//! | the text and the JSON of a plan | `report.rs` |
//! | what a step does | `steps/` in `cachewright-apply` |

mod clients;
mod combinations;
mod condition;
mod data_files;
mod from_servers;
mod from_specs;
mod group;
mod host_loss;
mod jobs;
mod lines;
mod losses;
mod members;
mod min_replicas;
mod pairing;
mod planner;
mod pool;
mod remaining;
pub mod report;
mod resync;
mod secrets;
mod simulate;
mod stages;
mod step;
#[cfg(test)]
mod tests;
mod work;

use std::collections::BTreeMap;

pub use self::condition::{Condition, Problem, Unmet};
pub use self::data_files::DataFiles;
pub use self::group::{Activity, Group, GroupKind, Member, Status};
pub use self::jobs::backups::BackupTimer;
pub use self::jobs::slot_moves::{DataSize, Evictable, Memory, UnmeasuredSlots, unmeasured_slots};
pub use self::jobs::takeover::add_risk_of_other_specs;
pub use self::losses::{Loss, LossDetector};
pub use self::members::Members;
use self::planner::{Planner, Unpredictable};
pub use self::remaining::Remaining;
pub use self::resync::{ResyncCause, ResyncWatch};
pub use self::secrets::SecretChange;
pub use self::step::{Operation, Remark, RestoreStep, Step, Transfer, Warning};
pub use self::work::{RestartReason, Update};
pub use crate::from_servers::{ObservedNode, OnHost, UnitState, for_drift, groups};
pub use crate::from_specs::{DiffSide, for_diff, moved_slots};
pub use crate::pairing::{same_servers, takes_place_of};

/// What a plan is meant to achieve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Goal {
    /// Makes the servers match the spec in every respect.
    Everything,
    /// Only what needs no access to the hosts: roles, members and slots, and the live changes of plain files.
    WithoutHosts,
    /// Makes replicas the primaries of their deployment or shards, in place of primaries that are down.
    Promote { group: String, to: Vec<String> },
    /// Makes a node the primary of its deployment or shard.
    Failover { group: String, to: String },
    /// Leaves no primary on the host with this address.
    Vacate { host: String },
}

/// The steps for all groups, in the order in which to take them. Empty if there is nothing to do.
pub fn plan(groups: &[Group], goal: &Goal) -> Vec<Step> {
    let mut planner = Planner::new(groups, goal);
    planner.plan_goal();
    let outcomes = planner.outcomes();
    let mut steps = planner.into_steps();
    host_loss::add_remarks(groups, &outcomes, &mut steps);
    // These depend on a group's plan as a whole. None of them adds or moves a step.
    let mut by_group: BTreeMap<String, Vec<&mut Step>> = BTreeMap::new();
    for step in &mut steps {
        by_group.entry(step.group.clone()).or_default().push(step);
    }
    for group in groups {
        let mut own = by_group.remove(&group.name).unwrap_or_default();
        pool::add_risk(group, &mut own);
        secrets::name_changes(group, &mut own);
        clients::add_notes(group, goal, &mut own);
        jobs::nodes::check_health_first(group, &mut own);
        if let Some(first) = own.first_mut() {
            add_risk_of_other_specs(groups, first);
        }
    }
    steps
}
