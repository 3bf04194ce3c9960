//! `failover` when a primary is down: a replica takes over without it.
//!
//! An *orphan* is a running replica whose primary is down. An *untrusted* member is one that only other servers
//! report, so it was not contacted.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use cachewright_change::Risk;
use cachewright_live::Link;

use crate::group::{Activity, Group, GroupKind, Member, Status};
use crate::min_replicas::DROPS_GUARD;
use crate::step::{Blocker, Operation, Warning};
use crate::{Condition, Goal, Planner, Unpredictable};

impl Group {
    /// The goal of `failover` if the primary of `requested` is down. Without a name, each primary that is down gets
    /// replaced by its replica with the most data. `None` if no such primary is down, so that a normal switchover is
    /// possible.
    pub fn promotion_goal(&self, requested: Option<&str>) -> Option<Goal> {
        let requested = requested.map(|name| self.strip_group_name(name));
        let mut candidates: Vec<&Member> = self
            .declared()
            .filter(|member| requested.is_none_or(|name| name == member.name) && self.is_orphan(member))
            .collect();
        // The best candidate comes first, and `false` sorts before `true`. So prefer a replica that has keys, has
        // skipped no writes, may be promoted (a priority other than 0), and has not just restarted from its own
        // files, whose offset may belong to an older history. Then the highest offset wins, then a replica that can
        // save, and then the lowest priority.
        candidates.sort_by_key(|member| {
            (
                !member.data.has_keys,
                member.may_lack_writes(),
                member.wanted_priority == 0,
                member.data.is_restored,
                Reverse(member.data.offset),
                member.data.cannot_save,
                member.wanted_priority,
            )
        });
        let mut best_by_shard = BTreeMap::new();
        for member in candidates {
            // A shard is identified by its primary. Outside a cluster, all replicas compete for one promotion.
            let shard = if self.is_cluster() { member.primary() } else { None };
            best_by_shard.entry(shard).or_insert_with(|| member.name.clone());
        }
        if best_by_shard.is_empty() {
            return None;
        }
        Some(Goal::Promote { group: self.name.clone(), to: best_by_shard.into_values().collect() })
    }

    /// Whether the primary of `replica` is down.
    fn is_primary_down(&self, primary: &Member, replica: &Member) -> bool {
        match primary.status {
            // A unit whose start is refused looks busy whenever it tries again.
            Status::Stopped | Status::Unresponsive(_) | Status::Busy(Activity::StartingOrStopping) => true,
            // It was not contacted, so only the replica's link shows its state. In a cluster, a node that the others
            // report as down already has the status `Stopped`.
            Status::Untrusted(_) => !self.is_cluster() && replica.has_link(Link::Down),
            Status::Running | Status::Busy(_) => false,
        }
    }

    /// Whether a member is a running replica whose primary is down.
    pub(crate) fn is_orphan(&self, member: &Member) -> bool {
        let primary = self.primary_of(member);
        let has_lost_primary = match self.kind {
            GroupKind::Cluster(_) => {
                primary.is_some_and(|primary| self.is_primary_down(primary, member) && primary.has_slots())
            }
            GroupKind::Replicated { .. } => {
                // No other server has taken over, and its primary is down or not a member.
                self.primary().is_none()
                    && primary.is_none_or(|primary| self.is_primary_down(primary, member))
            }
            _ => false,
        };
        member.is_running() && !member.is_primary() && has_lost_primary && self.replica_of.is_none()
    }

    /// An election needs the votes of most primaries that have slots (`clusterHandleSlaveFailover` in cluster.c).
    fn can_elect(&self) -> bool {
        let voters = self.members.iter().filter(|member| member.is_primary() && member.has_slots());
        let available = voters.clone().filter(|member| member.is_running() || member.is_untrusted());
        2 * available.count() > voters.count()
    }

    /// The warning about the data that promoting `replica` loses. If several reasons apply, it gives the worst.
    fn losses_of_promotion(&self, replica: &Member) -> Warning {
        let name = &replica.name;
        let primary = replica.primary().unwrap_or("the old primary");
        let ahead = self.replicas_of(primary).find(|other| other.data.offset > replica.data.offset);
        let reason = match ahead {
            _ if !replica.data.has_keys => {
                format!("{name} has no keys, and the servers that replicate from it become empty too")
            }
            _ if replica.may_lack_writes() => {
                format!(
                    "{name} may lack writes: it has failed to apply some from its primary, or runs another engine and \
                     is not verified yet"
                )
            }
            _ if replica.data.is_restored => {
                format!(
                    "{name} has not been connected to its primary since its start, so its data may be old"
                )
            }
            Some(other) => format!(
                "{} has writes that {name} lacks, and loses them when it replicates from {name}",
                other.name
            ),
            None => format!("the writes that {primary} has not sent to {name} are lost"),
        };
        Warning::new(Risk::DataLoss, reason)
    }

    /// The risk of ending up with two primaries. Only a majority, or a stopped unit, proves that no other primary takes
    /// writes.
    fn risk_of_split(&self) -> Option<Warning> {
        let reason = if self.is_cluster() {
            if self.can_elect() {
                return None;
            }
            "most primaries are down, so they cannot vote on the failover. If they are only unreachable from this \
             machine, their slots get two primaries, and one of the two later drops its writes"
                .to_owned()
        } else {
            let silent = self
                .members
                .iter()
                .find(|member| matches!(member.status, Status::Unresponsive(_) | Status::Untrusted(_)))?;
            format!(
                "{} does not respond. If it is only unreachable from this machine, it may take writes as a second \
                 primary",
                silent.name
            )
        };
        Some(Warning::new(Risk::SplitBrain, reason))
    }
}

impl Planner<'_> {
    /// Promotes the replicas named in `to`. It refuses if the primary of one of them may still run.
    pub(crate) fn promote(&mut self, to: &[String]) -> Result<(), Unpredictable> {
        let targets = self.members(|member| to.contains(&member.name) && !member.is_primary());
        for target in &targets {
            // The replica sees better than we do whether its primary is down.
            let is_still_connected =
                target.primary().is_some_and(|primary| self.group().has_connected_replica(primary));
            if !self.group().is_orphan(target) || is_still_connected {
                return Err(self.block(&target.name, Blocker::PrimaryMayRun));
            }
        }
        let lacks_majority = self.group().is_cluster() && !self.group().can_elect();
        let operation = if lacks_majority { Operation::PromoteWithoutVote } else { Operation::Promote };
        let mut risks: Vec<Warning> =
            targets.iter().map(|target| self.group().losses_of_promotion(target)).collect();
        risks.extend(self.group().risk_of_split());
        let drops_guard = targets.iter().any(|target| self.group().would_refuse_writes(target));
        let names = targets.iter().map(|target| &target.name);
        let step = self.add(names, operation).until(&[Condition::Primary]).risks(risks);
        if drops_guard {
            step.note = Some(DROPS_GUARD);
        }
        Ok(())
    }
}
