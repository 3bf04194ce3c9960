//! Plans rolling restarts: replicas first, then a switchover and a restart for each primary.
//!
//! A restart that *migrates* changes the engine between Redis and Valkey; see `migration.rs`. Without Sentinel, the
//! replica that takes over is only a *temporary primary*, and gives the role back after the restart.

use cachewright_change::Risk;
use cachewright_change::memcached::Items;
use cachewright_change::risks::ONLY_SERVER_RESTARTS;
use cachewright_live::Link;

use super::switchover::Tenure;
use crate::group::{Group, GroupKind, Member};
use crate::step::{Blocker, Operation, Remark, Transfer, Warning};
use crate::{Condition, Planner};

/// A note on each snapshot step, because an interrupted run never prints the commands that restore the snapshots.
const HOW_TO_UNDO: &str = "`cachewright explain upgrade#go-back` shows how to restore these snapshots";

const COLD_CACHE: &str = "every memcached server comes back empty, and `apply` restarts the next one without waiting \
                          for the cache to fill again. To spread out the cache misses, apply to one node at a time";
const WARM_CACHE: &str = "with `memory-file`, memcached keeps its items, unless it cannot use the file after any \
                          change of its version, `slab_sizes` or `slab-growth-factor`. Items that clients overwrite or \
                          delete during the restart come back with their old values";

impl Group {
    /// Whether a replica that is about to be upgraded replicates from a primary that is upgraded already, as the old
    /// primary does after a switchover.
    ///
    /// Such a replica skips the commands that its version lacks, but counts them in its offset. It needs a full sync,
    /// because a partial one from that offset would never send them again. Redis 6.2 skips parts of each `XREADGROUP`
    /// of Redis 8.8, for example.
    pub fn may_have_skipped_writes(&self, replica: &Member) -> bool {
        let primary = self.primary_of(replica);
        replica.work.changes_minor_version()
            && primary.is_some_and(|primary| primary.is_declared && !primary.work.changes_minor_version())
    }

    /// The next replica to restart. One with a broken link comes first, because its restart may be what fixes the link.
    fn next_replica_to_restart(&self) -> Option<Member> {
        let replicas = self.running().filter(|member| is_restart_due(member) && !member.is_primary());
        replicas.min_by_key(|member| !member.has_link(Link::Down)).cloned()
    }

    fn next_primary_to_restart(&self) -> Option<Member> {
        self.running().find(|member| member.is_primary() && is_restart_due(member)).cloned()
    }

    /// A temporary primary, and the name of the replica that gets the role back.
    fn next_temporary_primary(&self) -> Option<(Member, String)> {
        let mut primaries = self.running().filter(|member| member.is_primary());
        primaries.find_map(|primary| {
            self.original_primary(primary).map(|original| (primary.clone(), original.name.clone()))
        })
    }

    /// Whether a replica that is not selected would stay on the old version, and so could not load what the upgraded
    /// primary sends.
    fn leaves_replica_behind(&self, primary: &Member) -> bool {
        let changes_format = primary.work.is_irreversible() || primary.work.migrates;
        changes_format
            && self.replicas_of(&primary.name).any(|replica| {
                !replica.is_selected && (replica.work.needs_install || !replica.work.restart.is_empty())
            })
    }

    /// Whether a member is a primary that clients use. A cluster node without slots has no clients, and cannot fail over.
    fn is_serving_primary(&self, member: &Member) -> bool {
        member.is_primary() && (!self.is_cluster() || member.has_slots())
    }

    /// The full sync that the restart of a member causes, if any.
    fn full_sync_after_restart(&self, member: &Member) -> Option<Transfer> {
        let loses_offset = member.data.loses_offset;
        match member.primary() {
            Some(primary) if loses_offset || self.may_have_skipped_writes(member) => {
                self.full_sync(primary, 1)
            }
            // A primary gets a new replication ID, and its replicas only continue if it remembers the old one.
            None if loses_offset => self.full_sync(&member.name, self.replicas_of(&member.name).count()),
            _ => None,
        }
    }
}

fn is_restart_due(member: &Member) -> bool {
    member.is_selected && member.is_running() && !member.work.restart.is_empty()
}

/// Whether a server is still there after the plan. Only an undeclared server with one of our units is removed.
fn is_staying(member: &Member) -> bool {
    member.is_declared || !member.has_unit
}

impl Planner<'_> {
    pub(crate) fn restart_servers(&mut self) {
        self.keep_snapshots();
        self.restart_nodes();
        self.end_migration();
    }

    /// Saves a snapshot of each server whose upgrade cannot be undone. All snapshots come before the first such
    /// restart, while every server still writes the old format.
    fn keep_snapshots(&mut self) {
        let due = self.members(|member| {
            // A migration may have to be rolled back.
            let needs_one = member.work.migrates || member.work.is_irreversible();
            let has_files = !member.work.leaves_data_dir();
            member.is_selected && member.is_running() && needs_one && has_files && !member.has_snapshot
        });
        // Do not wait for a healthy group if a link is broken: the restart that follows may be what fixes it.
        let has_broken_link = due.iter().any(|member| member.has_link(Link::Down));
        let requires = if has_broken_link { &[Condition::AllRespond] } else { self.group().health() };
        for member in due {
            self.add([member.name], Operation::Snapshot).requires(requires).note = Some(HOW_TO_UNDO);
        }
    }

    /// Restarts all replicas first: an old version may be unable to copy the data of a new one.
    pub(crate) fn restart_nodes(&mut self) {
        // Without replicas there is no order to find, which the loop below does anew for each step.
        if self.group().members.iter().all(Member::is_primary) {
            for member in self.members(is_restart_due) {
                self.restart(&member);
            }
            return;
        }
        let may_verify = self.group().members.iter().any(|member| member.work.migrates);
        // Each pass simulates the step that it adds, so after its switchover, a primary comes up again as a replica.
        loop {
            let group = self.group();
            let unverified = if may_verify {
                group.running().find(|member| group.needs_verification(member)).cloned()
            } else {
                None
            };
            if let Some(replica) = unverified {
                self.verify(&replica);
            } else if let Some(replica) = self.group().next_replica_to_restart() {
                self.restart(&replica);
            } else if let Some((primary, original)) = self.group().next_temporary_primary() {
                self.switch_over(&primary, &original, Tenure::Permanent);
            } else if let Some(primary) = self.group().next_primary_to_restart() {
                if self.group().leaves_replica_behind(&primary) {
                    self.block(&primary.name, Blocker::ReplicasFirst);
                    break;
                }
                self.switch_over_or_restart(&primary);
            } else {
                break;
            }
        }
    }

    /// Only restarts a primary in place if no replica can take over.
    fn switch_over_or_restart(&mut self, primary: &Member) {
        if self.group().is_serving_primary(primary)
            && let Some(to) = self.successor(&primary.name)
        {
            // Without Sentinel, the old primary gets its role back after its restart.
            let tenure = if self.group().watchers.is_empty() { Tenure::Temporary } else { Tenure::Permanent };
            self.switch_over(primary, &to, tenure);
        } else {
            self.restart(primary);
        }
    }

    /// Adds the restart of one member in its current role, with its risks. Blocks the plan if a primary must not
    /// restart without a switchover.
    fn restart(&mut self, member: &Member) {
        if member.work.migrates {
            self.refuse_dropped_writes(member);
        }
        self.install_before_restart(member);
        let Member { name, data, .. } = member;
        let is_sentinel = self.group().kind == GroupKind::Sentinels;
        let is_memcached = self.group().kind == GroupKind::Memcached;
        // A primary only gets here if no replica can take over, so its keys are unavailable during the restart.
        let restarts_as_primary = !is_sentinel && self.group().is_serving_primary(member);
        // A memcached with a `memory-file` may keep its items. If it cannot use the file, `restart_risks` already says
        // so.
        let has_memory_file = member.work.items != Items::Lost;
        let loses_data = restarts_as_primary && data.has_keys && !data.survives_restart && !has_memory_file;

        // The primary would come back empty, and its replicas would copy that. Replicas that the plan removes do not matter.
        let empties_replicas = loses_data && self.group().replicas_of(name).any(is_staying);
        // A primary that migrates needs a switchover first, because it may be unable to load its own files.
        let migrates_as_primary = restarts_as_primary && member.work.migrates;
        if empties_replicas || migrates_as_primary {
            self.block(name, Blocker::NoSuccessor);
        }

        let mut risks = member.work.restart_risks.clone();
        // Clients of memcached treat a missing server as a miss.
        if restarts_as_primary && !is_memcached {
            risks.push(Warning::new(Risk::Downtime, ONLY_SERVER_RESTARTS));
        }
        if let Some(primary) = self.group().primary_of(member) {
            let others = self.group().replicas_of(&primary.name).filter(|replica| replica.name != *name);
            risks.extend(primary.risk_with_replicas(others.count()));
            if !data.survives_restart {
                risks.extend(self.group().risk_of_empty_replica(name, &primary.name));
            }
        }
        if loses_data {
            risks.push(Warning::new(Risk::DataLoss, "the server comes back without its keys"));
        }

        // With a broken link the group is never healthy, and this restart may be what fixes it.
        let requires =
            if member.has_link(Link::Down) { &[Condition::AllRespond] } else { self.group().health() };
        let transfer = self.group().full_sync_after_restart(member);
        let restarts_ttls = data.may_resume
            && self.group().primary_of(member).is_some_and(|primary| primary.data.has_relative_ttls);
        let step = self.add([name], Operation::Restart(member.work.restart.clone()));
        step.transfer = transfer;
        if restarts_ttls {
            step.remarks.push(Remark::LongerTtls);
        }
        step.requires(requires).until(&[Condition::Responds]).risks(risks);
        if is_memcached {
            step.note = Some(if member.work.items == Items::Kept { WARM_CACHE } else { COLD_CACHE });
        }
    }
}
