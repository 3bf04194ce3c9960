//! Rolling restarts and switchovers.

use cachewright_change::Risk;
use cachewright_change::risks::ONLY_SERVER_RESTARTS;
use cachewright_live::{Link, Role};

use super::group::{Group, GroupKind, Member};
use super::step::{Blocker, Operation, Phase, Warning};
use super::{Condition, Planner};

/// A temporary primary has this `replica-priority`, plus the index of the member that gets the role back. Only Sentinel
/// reads the setting, and it needs no temporary primaries. So the servers themselves remember what is left to do.
const STAND_IN_PRIORITY: u32 = 900_000;

/// An interrupted run never prints the commands.
const WAY_BACK: &str = "`cachewright explain upgrade#go-back` shows how to restore these snapshots";

const COLD_CACHE: &str = "every memcached server comes back empty, and the next restart does not wait until it has filled again. \
                          To spread the misses, apply to one node at a time";

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum TargetError {
    #[error("a cluster has several primaries: name a replica with `--to`. Its replicas are {0}")]
    Ambiguous(String),
    #[error("it has no running replica that may become the primary")]
    NoReplica,
    #[error(
        "neither a primary nor a replica responds: see `cachewright explain apply#if-the-primary-is-down`"
    )]
    NoPrimary,
    #[error("it has no node `{0}`; its nodes are {1}")]
    Unknown(String, String),
    #[error("`{0}` has `replica-priority 0`, so Sentinel never promotes it")]
    NeverPromoted(String),
}

impl Group {
    /// The priority that marks the temporary replacement of a primary.
    pub fn stand_in_priority(&self, primary: &str) -> u32 {
        let mut numbered = (STAND_IN_PRIORITY..).zip(&self.members);
        numbered
            .find(|(_, member)| member.name == primary)
            .map_or(STAND_IN_PRIORITY, |(priority, _)| priority)
    }

    /// The replica that should take over from a primary: the one that Sentinel would choose.
    pub(crate) fn successor<'g>(&'g self, primary: &'g str) -> Option<&'g Member> {
        self.successor_among(primary, |_| true)
    }

    pub(super) fn successor_among<'g>(
        &'g self,
        primary: &'g str,
        is_wanted: impl Fn(&Member) -> bool,
    ) -> Option<&'g Member> {
        // Only Sentinel refuses to promote a replica with priority 0. Without it, such a replica just comes
        // last.
        let is_eligible =
            |member: &&Member| member.is_declared && (self.watchers.is_empty() || member.wanted_priority > 0);
        let rank = |member: &&Member| {
            (self.is_on_trial(member), member.wanted_priority == 0, member.wanted_priority)
        };
        self.replicas_of(primary).filter(|member| is_wanted(member)).filter(is_eligible).min_by_key(rank)
    }

    /// The node that `failover` makes a primary.
    pub fn failover_target(&self, requested: Option<&str>) -> Result<String, TargetError> {
        let names = |filter: &dyn Fn(&Member) -> bool| -> Vec<String> {
            self.declared().filter(|member| filter(member)).map(|member| member.name.clone()).collect()
        };
        let replicas = || names(&|member| !member.is_primary()).join(", ");
        let Some(name) = requested else {
            return match (&self.kind, self.primary()) {
                (GroupKind::Cluster(_), _) => Err(TargetError::Ambiguous(replicas())),
                (_, Some(primary)) => self
                    .successor(&primary.name)
                    .map(|member| member.name.clone())
                    .ok_or(TargetError::NoReplica),
                (GroupKind::Replicated { .. }, None) => Err(TargetError::NoPrimary),
                _ => Err(TargetError::NoReplica),
            };
        };
        match self
            .declared()
            .find(|member| member.name == name.strip_prefix(&format!("{}/", self.name)).unwrap_or(name))
        {
            None => Err(TargetError::Unknown(name.to_owned(), names(&|_| true).join(", "))),
            Some(_) if !matches!(self.kind, GroupKind::Replicated { .. } | GroupKind::Cluster(_)) => {
                Err(TargetError::NoReplica)
            }
            Some(member) if member.wanted_priority == 0 && !self.watchers.is_empty() => {
                Err(TargetError::NeverPromoted(name.to_owned()))
            }
            Some(member) => Ok(member.name.clone()),
        }
    }

    /// If `primary` is only temporary, the running replica that gets the role back.
    fn replaced_by(&self, primary: &Member) -> Option<&Member> {
        let member =
            self.members.get(usize::try_from(primary.priority.checked_sub(STAND_IN_PRIORITY)?).ok()?)?;
        (member.is_declared && member.is_running() && member.primary() == Some(&primary.name))
            .then_some(member)
    }
}

impl Planner<'_> {
    /// All of them come before the first irreversible restart, while every server still writes the old format.
    pub(super) fn keep_snapshots(&mut self) {
        let due = self.members(|member| {
            // A migration may have to return. One to another directory leaves the old files as they are.
            let needs_one =
                if member.work.migrates { member.keeps_data_dir } else { member.work.is_irreversible() };
            member.is_selected && member.is_running() && needs_one && !member.has_snapshot
        });
        // As for the restart that follows: it may be what fixes a broken link.
        let has_broken_link = due.iter().any(|member| member.has_link(Link::Down));
        let requires = if has_broken_link { &[Condition::AllRespond] } else { self.group.health() };
        for member in due {
            self.add(Phase::Restart, [member.name], Operation::Snapshot).requires(requires).note =
                Some(WAY_BACK);
        }
    }

    /// Restarts all replicas first: an old version may be unable to copy the data of a new one.
    pub(super) fn restart_nodes(&mut self) {
        let is_due =
            |member: &Member| member.is_selected && member.is_running() && !member.work.restart.is_empty();
        // Each pass simulates the step that it adds, so a primary that has handed over its role comes up
        // again as a replica.
        loop {
            let replicas = self.group.running().filter(|member| is_due(member) && !member.is_primary());
            let primaries = || self.group.running().filter(|member| member.is_primary());
            let due_primary = primaries().find(|member| is_due(member)).cloned();
            let stand_in = primaries()
                .find_map(|primary| Some((primary.clone(), self.group.replaced_by(primary)?.name.clone())));
            let unverified =
                self.group.running().find(|member| self.group.needs_verification(member)).cloned();
            // A restart may be what fixes a broken link.
            let due_replica = replicas.min_by_key(|member| !member.has_link(Link::Down)).cloned();
            if let Some(replica) = unverified {
                self.verify(&replica);
            } else if let Some(replica) = due_replica {
                self.restart(&replica);
            } else if let Some((primary, original)) = stand_in {
                self.switch_over(Phase::Restart, &primary, &original, false);
            } else if let Some(primary) = due_primary {
                let is_left_behind = |replica: &Member| {
                    !replica.is_selected && (replica.work.needs_install || !replica.work.restart.is_empty())
                };
                // After this upgrade, a replica that stays on the old version could not load what its primary
                // sends.
                if (primary.work.is_irreversible() || primary.work.migrates)
                    && self.group.replicas_of(&primary.name).any(is_left_behind)
                {
                    self.block(&primary.name, Blocker::ReplicasFirst);
                    break;
                }
                // A cluster node without slots cannot fail over, and has no clients.
                let serves = !self.group.is_cluster() || primary.has_slots();
                if serves && let Some(to) = self.successor(&primary.name) {
                    // Without Sentinel, the old primary gets its role back after its restart.
                    let is_temporary = self.group.watchers.is_empty();
                    self.switch_over(Phase::Restart, &primary, &to, is_temporary);
                } else {
                    self.restart(&primary);
                }
            } else {
                break;
            }
        }
    }

    fn restart(&mut self, member: &Member) {
        if member.work.migrates {
            self.prepare_migration(member);
        }
        let (name, data) = (&member.name, &member.data);
        let is_sentinel = self.group.kind == GroupKind::Sentinels;
        let is_only_copy =
            member.is_primary() && !is_sentinel && (!self.group.is_cluster() || member.has_slots());
        let loses_data = is_only_copy && data.has_keys && !data.survives_restart;
        // It would come back empty, and its replicas would copy that.
        // A primary that migrates must hand over first, because it may be unable to load its own files.
        if loses_data && self.group.replicas_of(name).next().is_some() || is_only_copy && member.work.migrates
        {
            self.block(name, Blocker::NoSuccessor);
        }

        let mut risks = member.work.restart_risks.clone();
        // Clients of memcached treat a missing server as a miss.
        if is_only_copy && self.group.kind != GroupKind::Memcached {
            risks.push(Warning::new(Risk::Downtime, ONLY_SERVER_RESTARTS));
        }
        // The count includes this replica, so one fewer is left while it restarts.
        if let Some(primary) = member.primary()
            && self.group.replicas_of(primary).count() <= member.min_replicas as usize
        {
            risks.push(Warning::new(
                Risk::Downtime,
                "with `min-replicas-to-write`, the primary refuses writes while a replica restarts",
            ));
        }
        if loses_data {
            risks.push(Warning::new(Risk::DataLoss, "it comes back without its keys"));
        }

        // With a broken link the group is never healthy, and this restart may be what fixes it.
        let requires =
            if member.has_link(Link::Down) { &[Condition::AllRespond] } else { self.group.health() };
        let phase = if is_sentinel { Phase::RestartSentinels } else { Phase::Restart };

        let is_memcached = self.group.kind == GroupKind::Memcached;
        let step = self.add(phase, [name], Operation::Restart(member.work.restart.clone()));
        step.requires(requires).until(&[Condition::Responds]).risks(risks);
        if is_memcached {
            step.note = Some(COLD_CACHE);
        }
        self.simulate(name, |member| {
            member.work.restart.clear();
            member.priority = member.wanted_priority;
        });
    }

    pub(super) fn successor(&self, primary: &str) -> Option<String> {
        self.group.successor(primary).map(|member| member.name.clone())
    }

    pub(super) fn fail_over(&mut self, to: &str) {
        let primary = self.group.member(to).and_then(|to| self.group.member(to.primary()?)).cloned();
        if let Some(primary) = primary {
            self.switch_over(Phase::Restart, &primary, to, false);
        }
    }

    pub(super) fn switch_over(&mut self, phase: Phase, primary: &Member, to: &str, is_temporary: bool) {
        if let Some(replica) = self.group.member(to).filter(|to| self.group.needs_verification(to)).cloned() {
            self.verify(&replica);
        }
        let (from, health) = (&primary.name, self.group.health());
        let (is_watched, is_cluster) = (!self.group.watchers.is_empty(), self.group.is_cluster());
        let is_return = self.group.replaced_by(primary).is_some_and(|original| original.name == to);
        let is_requested = matches!(self.goal, super::Goal::Failover { .. });
        let mut risks = Vec::new();
        // In a rolling restart, the restarts have this risk.
        if *self.goal != super::Goal::Everything
            && self.group.member(to).is_some_and(|to| self.group.is_on_trial(to))
        {
            risks.push(Warning::new(
                Risk::Irreversible,
                format!("{to} runs another engine, which {from} may be unable to copy"),
            ));
        }
        // Handing the role back ends those errors, and with `failover` the user has asked for the new primary.
        if !is_watched && !is_cluster && !is_return && !is_requested {
            let reason =
                format!("without Sentinel, clients that write to {from} get errors while it is a replica");
            risks.push(Warning::new(Risk::Downtime, reason));
        }
        // `CLUSTER FAILOVER` pauses writes in every version, but `FAILOVER` only exists since 6.2.
        if !is_cluster && !primary.can_hand_over {
            let reason = "Redis 6.0 cannot hand over its role, so the writes of the last moment may be lost";
            risks.push(Warning::new(Risk::DataLoss, reason));
        }
        // `health[1..]` leaves out `Synchronized`: a replica that has not followed is left to the next plan.
        let step = self.add_disruptive(phase, to, Operation::SwitchOver { from: from.clone(), is_temporary });
        step.until(&[Condition::Primary]).until(&health[1..]).risks(risks);
        if is_requested && !is_watched && !is_cluster {
            step.note = Some("without Sentinel, you must point your clients to the new primary yourself");
        }
        self.simulate_switchover(primary, to, is_temporary);
    }

    fn simulate_switchover(&mut self, primary: &Member, to: &str, is_temporary: bool) {
        let from = &primary.name;
        let followers = self.names(|member| member.primary() == Some(from) || member.name == *from);
        for name in &followers {
            self.simulate_replica(name, to);
        }
        let (mut slots, marker) = (None, self.group.stand_in_priority(from));
        self.simulate(from, |member| {
            slots = member.cluster.as_mut().map(|cluster| std::mem::take(&mut cluster.slots));
        });
        self.simulate(to, |member| {
            (member.role, member.data) = (Role::Primary, primary.data.clone());
            if is_temporary {
                member.priority = marker;
            }
            if let Some((cluster, slots)) = member.cluster.as_mut().zip(slots) {
                cluster.slots = slots;
            }
        });
    }

    /// Last, because switchovers change priorities.
    pub(super) fn restore_priorities(&mut self) {
        for member in self.members(|member| {
            member.is_declared && member.is_running() && member.priority != member.wanted_priority
        }) {
            if self.group.is_on_trial(&member) {
                continue;
            }
            // What a switchover has left is always cleaned up. Any other value is an ordinary change of a
            // setting.
            let (priority, ends_stand_in) = (member.wanted_priority, member.priority >= STAND_IN_PRIORITY);
            if ends_stand_in || (member.is_selected && *self.goal == super::Goal::Everything) {
                self.add(Phase::Finish, [member.name], Operation::SetPriority { priority, ends_stand_in });
            }
        }
    }
}
