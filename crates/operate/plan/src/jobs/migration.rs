//! Migrates a deployment with replicas between Redis and Valkey.
//!
//! Valkey drops the commands that it lacks while its link stays up, so a replica that looks healthy proves nothing. Each
//! replica therefore starts *on trial*: nothing can promote it until its keys have been compared with its primary's. Then the
//! rolling restart goes on as usual. `apply` returns the replicas to the old engine if one fails.

use cachewright_servers::names::{CLUSTER_REPLICA_NO_FAILOVER, RDB_VERSION_CHECK};

use crate::group::{Group, Member, Status};
use crate::step::{Blocker, Operation};
use crate::{Planner, Unpredictable};

/// The settings that differ from the spec until the migration ends. `replica-priority` has steps of its own.
pub(crate) const MIGRATION_SETTINGS: [&str; 2] = [CLUSTER_REPLICA_NO_FAILOVER, RDB_VERSION_CHECK];

const ON_TRIAL: &str = "the replica cannot be promoted until its keys have been compared with the primary's. If the \
                        keys differ, `apply` returns the replica to its old engine";

const STAYS_ON_TRIAL: &str = "the replica cannot be promoted until a run of `apply` that includes its primary has \
                              compared their keys again";

impl Group {
    /// Whether a member runs the new engine, and replicates from a primary that still runs the old one.
    pub fn is_on_trial(&self, member: &Member) -> bool {
        member.is_declared
            && !member.work.migrates
            && self.primary_of(member).is_some_and(|primary| primary.work.migrates)
    }

    /// Whether the keys of a replica on trial must be compared with its primary's. A replica can drop a write at any
    /// time, so this can become true again.
    pub(crate) fn needs_verification(&self, member: &Member) -> bool {
        member.is_running()
            && self.is_on_trial(member)
            && (!member.is_verified || member.data.dropped_writes > 0)
    }
}

impl Planner<'_> {
    /// A node that does not run would start on the new engine without a trial, and perhaps unable to load any data.
    pub(crate) fn refuse_stopped_nodes_in_migration(&mut self) -> Result<(), Unpredictable> {
        let is_under_way =
            self.group().members.iter().any(|member| member.work.migrates || member.is_migrating);
        let stopped = self.names(|member| {
            let has_not_moved = member.work.needs_install && !member.is_migrating;
            member.is_selected && member.is_declared && member.status == Status::Stopped && has_not_moved
        });
        match stopped.first() {
            Some(name) if is_under_way => Err(self.block(name, Blocker::StoppedInMigration)),
            _ => Ok(()),
        }
    }

    /// Refuses to migrate a replica that has writes which its primary lacks.
    pub(crate) fn refuse_dropped_writes(&mut self, member: &Member) {
        let primary = self.group().primary_of(member);
        // The primary, on the new engine, dropped writes between its last check and its promotion. This replica still
        // has them, and would lose them too.
        if let Some(primary) =
            primary.filter(|primary| primary.is_migrating && primary.data.dropped_writes > 0)
        {
            self.block(&primary.name.clone(), Blocker::DroppedWrites(member.name.clone()));
        }
    }

    /// Adds a step that compares the keys of a replica on trial with those of its primary.
    pub(crate) fn verify(&mut self, replica: &Member) {
        let primary = replica.primary().unwrap_or_default().to_owned();
        // If the primary stays on the old engine after this run, nothing would notice writes that the replica drops
        // later.
        let ends_trial = self.group().member(&primary).is_some_and(|primary| primary.is_selected);
        let step = self.add_disruptive(&replica.name, Operation::Verify { primary, ends_trial });
        step.note = Some(if ends_trial { ON_TRIAL } else { STAYS_ON_TRIAL });
    }

    /// Once no member is left on the old engine, adds the step that drops the settings of the migration.
    pub(crate) fn end_migration(&mut self) {
        if self.group().members.iter().all(|member| !member.work.migrates) {
            let nodes = self.names(|member| member.is_selected && member.is_running() && member.is_migrating);
            let health = self.group().health();
            self.add(nodes, Operation::EndMigration).requires(health);
        }
    }
}
