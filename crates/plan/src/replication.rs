//! The roles in a replicated deployment, and what its sentinels know.
//!
//! A *watcher* is a sentinel that should monitor the deployment, and its *view* is what it knows about it. A *leaving*
//! server or sentinel still runs, but is no longer in the spec. Returning `Err(Unpredictable)` ends the plan after the
//! steps so far, because the next ones depend on their result.

use cachewright_change::Risk;
use cachewright_live::{Link, Role};
use cachewright_model::peers::Address;

use super::group::{Group, GroupKind, Member, PrimaryLink, SentinelView, Status, Watcher};
use super::step::{Blocker, Operation, Phase, Step, Warning};
use super::switchover::Tenure;
use super::{Condition, Goal, Planner, Unpredictable};

impl Group {
    /// The address and the epoch to announce so that the sentinels accept a member as their primary. `None` if they do
    /// not know the member, or do not know each other: a sentinel only accepts such news from another sentinel.
    pub fn announcement(&self, primary: &str) -> Option<(&Address, u64)> {
        let all_accept = self.views().all(|view| {
            let knows_member =
                view.primary.as_deref() == Some(primary) || view.replicas.contains_key(primary);
            view.peers > 0 && view.epoch.is_some() && knows_member
        });
        if !all_accept {
            return None;
        }
        let address = self.views().find_map(|view| view.replicas.get(primary))?;
        // Sentinels only adopt a configuration with a higher epoch than their own.
        Some((address, self.views().filter_map(|view| view.epoch).max()? + 1))
    }

    /// The sentinels that reach every node of the spec, and still lack a majority. They also count the sentinels that leave,
    /// which refuse their login if the edit changes the sentinels' password too.
    fn outvoted_watchers(&self) -> Vec<String> {
        if self.check(&[Condition::Discovered], &[]).is_err() {
            return Vec::new();
        }
        self.watchers
            .iter()
            .filter(|watcher| watcher.view.as_ref().is_some_and(|view| view.has_stale && !view.has_quorum))
            .map(|watcher| watcher.name.clone())
            .collect()
    }

    /// Whether sentinels that leave could take the primary for dead after these steps, and replace it.
    fn would_mislead_leaving_sentinels(&self, steps: &[Step]) -> bool {
        steps.iter().filter(|step| step.group == self.name).any(|step| match &step.operation {
            // After a revocation, the primary refuses them, while a leaving replica still lets them in.
            Operation::Configure(updates) => {
                updates.iter().any(|update| update.is_revocation() && update.affects_access)
            }
            // The leaving sentinels may know the deployment by another name, and miss the switchover. Or the new
            // primary refuses their login. The switchover waits for `Discovered` too, and until then the deployment may
            // need them.
            Operation::SwitchOver { .. } => self.check(&[Condition::Discovered], &[]).is_ok(),
            _ => false,
        })
    }

    fn replicates_from_own_replica(&self, member: &Member) -> bool {
        self.replicas_of(&member.name).any(|replica| member.primary() == Some(&replica.name))
    }

    /// Whether some running replica reports that its link to this primary is up.
    pub(super) fn has_connected_replica(&self, primary: &str) -> bool {
        self.replicas_of(primary).any(|replica| replica.has_link(Link::Up))
    }

    /// The replica that all sentinels already take for the primary, because its primary died in the middle of a
    /// switchover to it. The sentinels would only replace it with another replica, and there may be none. `None` if
    /// another server has newer data.
    fn announced_replica(&self) -> Option<&Member> {
        let target = self.member(self.views().next()?.primary.as_ref()?)?;
        let is_agreed = self.views().all(|view| view.primary.as_ref() == Some(&target.name));
        let is_orphan = target.is_running() && self.primary_of(target)?.status == Status::Stopped;
        let offset = target.data.offset?;
        let is_newest = self.running().all(|member| member.data.offset.is_some_and(|other| other <= offset));
        (is_agreed && is_orphan && is_newest).then_some(target)
    }
}

/// Whether a sentinel has monitored the deployment before. One that only begins to never learns of a second primary,
/// because sentinels only discover replicas.
fn may_know_all_servers(watcher: &Watcher) -> bool {
    watcher.view.is_some() || (watcher.status != Status::Running && !watcher.is_new)
}

/// Moves the removal of leaving sentinels to an earlier phase where that is needed.
///
/// They normally go last, so that the set can fail over throughout. They go first if they keep the others from the
/// majority that restarts and switchovers wait for, or if they would start a failover of their own.
pub(super) fn remove_sentinels_in_time(groups: &[Group], steps: &mut [Step]) {
    // Sets that have left the spec as a whole. Nothing shows which deployments they monitor, so they count for all.
    let former_sets: Vec<&String> =
        groups.iter().filter(|group| group.is_former_sentinel_set()).map(|group| &group.name).collect();
    for group in groups.iter().filter(|group| matches!(group.kind, GroupKind::Replicated { .. })) {
        let outvoted = group.outvoted_watchers();
        if outvoted.is_empty() && !group.would_mislead_leaving_sentinels(steps) {
            continue;
        }
        for step in steps.iter_mut() {
            let is_for_sentinels =
                group.sentinel_group.as_ref() == Some(&step.group) || former_sets.contains(&&step.group);
            match step.operation {
                Operation::Remove if is_for_sentinels => step.phase = Phase::RemoveSentinels,
                Operation::ResetSentinel if step.group == group.name && outvoted.contains(&step.nodes[0]) => {
                    step.phase = Phase::ForgetSentinels;
                }
                _ => {}
            }
        }
    }
}

impl Planner<'_> {
    /// Gets to one primary that all replicas and sentinels follow. This also finishes an interrupted switchover.
    ///
    /// It resolves a second primary, corrects the sentinels, points stray replicas to the primary, and saves the roles.
    pub(super) fn repair_roles(&mut self) -> Result<(), Unpredictable> {
        match self.group.kind {
            GroupKind::Replicated { .. } => {}
            GroupKind::Standalone => return self.end_replication(),
            _ => return Ok(()),
        }
        let Some(primary) = self.group.primary().cloned() else { return self.find_primary() };
        let is_watched = self.group.watchers.iter().any(may_know_all_servers);
        // Only running servers count: a stopped primary asks for its successor when it starts.
        let is_other =
            |member: &Member| member.is_declared && member.is_running() && member.name != primary.name;
        for rival in self.names(|member| is_other(member) && member.is_primary() && member.data.has_keys) {
            if is_watched {
                // Sentinel turns a second primary into a replica by itself.
                return self.wait_for_sentinels(vec![rival], &[Condition::Synchronized]);
            }
            // Either may have writes that the other lacks, and only a person can choose. The plan goes on, because `diff`
            // assumes that every server has keys, and must also show the steps for one that has none.
            self.block(&rival, Blocker::TwoPrimaries(primary.name.clone()));
            self.simulate_replica(&rival, &primary.name);
        }
        self.announce(&primary)?;

        for stray in self.members(|member| is_other(member) && member.primary() != Some(&primary.name)) {
            // With a replication ID that the primary has or had, its keys come from the same data set.
            let is_copy = stray.data.history.first().is_some_and(|id| primary.data.history.contains(id));
            let transfer = if is_copy { None } else { self.group.full_sync(&primary.name, 1) };
            let step = self.add(
                Phase::Repair,
                [&stray.name],
                Operation::Replicate { primary: primary.name.clone() },
            );
            step.transfer = transfer;
            if stray.data.has_keys && !is_copy {
                let reason = "the server has keys that are not from this primary, and drops them when it becomes a replica";
                step.risks([Warning::new(Risk::DataLoss, reason)]);
            }
            self.simulate_replica(&stray.name, &primary.name);
        }
        self.add(Phase::Repair, self.names(|member| member.has_unsaved_role), Operation::SaveRole);
        Ok(())
    }

    /// Makes a primary of each server that the spec has standalone, as after the deployment has lost its replicas.
    fn end_replication(&mut self) -> Result<(), Unpredictable> {
        if !matches!(self.goal, Goal::Everything | Goal::Topology) {
            return Ok(());
        }
        let replicas = self.names(|member| {
            member.is_selected && member.is_declared && member.is_running() && !member.is_primary()
        });
        for name in replicas {
            // A switchover for an earlier replica may have changed its primary.
            let primary = self.group.member(&name).and_then(|replica| self.group.primary_of(replica));
            // Someone is filling it from a server outside the deployment, and only they know when that is done.
            let Some(primary) = primary.cloned() else {
                return Err(self.block(&name, Blocker::UnexpectedReplica));
            };
            // The primary is about to be removed, so its last writes must arrive.
            if !primary.is_declared && primary.is_running() && primary.is_primary() {
                self.switch_over(Phase::Repair, &primary, &name, Tenure::Permanent);
                // The switchover must not require a healthy group if a stopped server only starts later. It still waits
                // until its own replica keeps up.
                if !self.group.declared().all(Member::is_running)
                    && let Some(step) = self.steps.last_mut()
                {
                    step.requires.clear();
                }
                continue;
            }
            if self.group.member(&name).is_some_and(|replica| replica.has_former_sentinels) {
                return Err(self.block(&name, Blocker::FormerSentinels));
            }
            let reason = format!("{name} keeps its keys, but no longer gets the writes of {}", primary.name);
            let mut risks = vec![Warning::new(Risk::DataLoss, reason)];
            if primary.is_declared {
                let reason = "to make one of the two servers a replica again later, you must choose which one drops \
                              its keys";
                risks.push(Warning::new(Risk::Irreversible, reason));
            }
            self.add(Phase::Repair, [&name], Operation::Promote).until(&[Condition::Primary]).risks(risks);
            self.simulate(&name, |member| member.role = Role::Primary);
        }
        let unsaved = self.names(|member| member.is_selected && member.has_unsaved_role);
        self.add(Phase::Repair, unsaved, Operation::SaveRole);
        Ok(())
    }

    /// For a replicated deployment without a running primary: promotes a replica if that is safe, or else waits or blocks.
    fn find_primary(&mut self) -> Result<(), Unpredictable> {
        let group = &self.group;
        // A switchover on Redis 6.0 first makes the two servers replicas of each other.
        let candidates: Vec<&Member> =
            group.running().filter(|member| group.replicates_from_own_replica(member)).collect();
        // Without both offsets, promoting either one may drop the writes of the other.
        if let Some(unknown) = candidates.iter().find(|member| member.data.offset.is_none()) {
            let name = unknown.name.clone();
            return Err(self.block(&name, Blocker::UnknownOffset));
        }
        // The higher offset has all writes.
        let newest = candidates.into_iter().max_by_key(|member| member.data.offset);
        let newest = newest.or_else(|| group.announced_replica());
        if let Some(name) = newest.map(|member| member.name.clone()) {
            self.add(Phase::Repair, [name], Operation::Promote).until(&[Condition::Primary]);
            return Err(Unpredictable);
        }

        // A stopped server may turn out to be the primary, so go on and start it. A new one does not count
        // once others have keys: they would copy its empty data set.
        let is_first_start = group.running().all(|member| !member.data.has_keys);
        if group.declared().any(|member| !member.is_running() && (is_first_start || !member.is_new)) {
            return Ok(());
        }

        // Only replicas are left. Sentinel promotes one; without it, a person must choose.
        let replicas = self.names(Member::is_running);
        if !group.watchers.is_empty() {
            return self.wait_for_sentinels(replicas, &[Condition::Replaced, Condition::Monitored]);
        }
        // Perhaps only we are cut off from the primary. Promoting a replica would then give two primaries.
        let still_connected =
            self.names(|member| member.is_absent && group.has_connected_replica(&member.name));
        if let Some(primary) = still_connected.first() {
            return Err(self.block(primary, Blocker::AbsentPrimary));
        }
        match replicas.first() {
            Some(first) => Err(self.block(first, Blocker::NoPrimary)),
            None => Ok(()),
        }
    }

    /// Waits for something that only the sentinels can do. If some are stopped, they start first.
    fn wait_for_sentinels(&mut self, nodes: Vec<String>, until: &[Condition]) -> Result<(), Unpredictable> {
        let is_any_stopped = self.group.watchers.iter().any(|watcher| watcher.status == Status::Stopped);
        self.wait(if is_any_stopped { Phase::AwaitFailover } else { Phase::Settle }, nodes, until)
    }

    /// Corrects the sentinels that take another server for the primary. It waits if they will correct each other,
    /// announces `primary` if they would accept that, and otherwise makes them monitor the deployment anew.
    fn announce(&mut self, primary: &Member) -> Result<(), Unpredictable> {
        let is_correct = |view: &SentinelView| view.primary.as_ref() == Some(&primary.name);
        let name = [primary.name.clone()];
        if self.group.views().all(is_correct) {
            return Ok(());
        }
        // The sentinels with the newest configuration are about to tell the others. With equal epochs, none gives in.
        let newest = self.group.views().map(|view| view.epoch).max();
        if self.group.views().filter(|view| Some(view.epoch) == newest).all(is_correct) {
            return self.wait(Phase::Settle, name.into(), &[Condition::Monitored]);
        }
        // If they monitor a server that is down or unknown, an empty primary may be the wrong one.
        let all_monitor_its_replicas =
            self.group.views().filter_map(|view| view.primary.as_ref()).all(|name| {
                self.group.member(name).is_some_and(|member| member.primary() == Some(&primary.name))
            });
        if !primary.data.has_keys && !all_monitor_its_replicas {
            return Ok(());
        }
        if self.group.announcement(&primary.name).is_some() {
            self.add(Phase::Repair, name, Operation::Announce);
        } else {
            // They must forget the deployment, and monitor it again.
            let wrong = self.watchers(|watcher| watcher.view.is_some());
            self.add(Phase::Repair, wrong, Operation::Monitor { primary: primary.name.clone() });
        }
        Ok(())
    }

    /// Tells the sentinels that do not monitor the deployment yet about its current primary. From their rendered files,
    /// they would learn the initial primary instead.
    pub(super) fn monitor(&mut self) {
        let Some(primary) = self.group.primary().map(|primary| primary.name.clone()) else { return };
        let unaware = self.watchers(|watcher| {
            let is_lost = watcher.view.as_ref().is_none_or(|view| view.link == PrimaryLink::OnOldPort);
            watcher.is_selected && watcher.status == Status::Running && is_lost
        });
        self.add(Phase::Monitor, unaware, Operation::Monitor { primary });
    }

    /// If the primary has left the spec, hands its role to a replica that stays.
    pub(super) fn replace_undeclared_primary(&mut self) {
        let Some(primary) = self.group.primary().filter(|primary| !primary.is_declared).cloned() else {
            return;
        };
        let mut successor = self.successor(&primary.name);
        // If Sentinel may promote no replica, the spec still names one server as the primary.
        if successor.is_none()
            && let GroupKind::Replicated { initial_primary } = &self.group.kind
            && self.group.replicas_of(&primary.name).any(|replica| replica.name == *initial_primary)
        {
            successor = Some(initial_primary.clone());
        }
        match successor {
            Some(to) => self.switch_over(Phase::Reshape, &primary, &to, Tenure::Permanent),
            None => _ = self.block(&primary.name, Blocker::NoSuccessor),
        }
    }

    /// Resets the sentinels that remember a removed server or sentinel. They never forget one by themselves, and a
    /// removed sentinel still counts towards the majority.
    pub(super) fn reset_sentinels(&mut self) {
        for name in self.watchers(|watcher| {
            watcher.is_selected && watcher.view.as_ref().is_some_and(|view| view.has_stale)
        }) {
            // One at a time, so that the others can still fail over.
            self.add(Phase::Forget, [name], Operation::ResetSentinel)
                .requires(&[Condition::Synchronized, Condition::Discovered])
                .until(&[Condition::Discovered]);
        }
    }

    pub(super) fn watchers(&self, filter: impl Fn(&Watcher) -> bool) -> Vec<String> {
        self.group
            .watchers
            .iter()
            .filter(|watcher| filter(watcher))
            .map(|watcher| watcher.name.clone())
            .collect()
    }
}
