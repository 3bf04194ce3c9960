//! The roles in a replicated deployment, on its servers and as its sentinels see them.

use cachewright_change::Risk;
use cachewright_live::Link;
use cachewright_model::peers::Address;

use super::switchover::Tenure;
use crate::group::{Group, GroupKind, Member, SentinelView, Status, Watcher};
use crate::step::{Blocker, Operation, Warning};
use crate::{Condition, Goal, Planner, Unpredictable};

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

    fn replicates_from_own_replica(&self, member: &Member) -> bool {
        self.replicas_of(&member.name).any(|replica| member.primary() == Some(&replica.name))
    }

    /// Whether some running replica reports that its link to this primary is up.
    pub(crate) fn has_connected_replica(&self, primary: &str) -> bool {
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

impl Planner<'_> {
    /// Gets to one primary that all replicas and sentinels follow. This also finishes an interrupted switchover.
    ///
    /// It resolves a second primary, corrects the sentinels, points stray replicas to the primary, and saves the roles.
    pub(crate) fn repair_roles(&mut self) -> Result<(), Unpredictable> {
        if let Some(primary) = self.group().replica_of.clone() {
            self.follow_outside_primary(&primary);
            return Ok(());
        }
        self.cut_over()?;
        match self.group().kind {
            GroupKind::Replicated { .. } => {}
            GroupKind::Standalone => return self.end_replication(),
            _ => return Ok(()),
        }
        let Some(primary) = self.group().primary().cloned() else { return self.find_primary() };
        let is_watched = self.group().watchers.iter().any(may_know_all_servers);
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
        }
        self.announce(&primary)?;

        for stray in self.members(|member| is_other(member) && member.primary() != Some(&primary.name)) {
            // With a replication ID that the primary has or had, its keys come from the same data set.
            let is_copy = stray.data.history.first().is_some_and(|id| primary.data.history.contains(id));
            let transfer = if is_copy { None } else { self.group().full_sync(&primary.name, 1) };
            let step = self.add([&stray.name], Operation::Replicate { primary: primary.name.clone() });
            step.transfer = transfer;
            if stray.data.has_keys && !is_copy {
                let reason = "the server has keys that are not from this primary, and drops them when it becomes a replica";
                step.risks([Warning::new(Risk::DataLoss, reason)]);
            }
        }
        self.add(self.names(|member| member.has_unsaved_role && !member.is_absent), Operation::SaveRole);
        Ok(())
    }

    /// Makes a primary of each server that the spec has standalone, as after the deployment has lost its replicas.
    fn end_replication(&mut self) -> Result<(), Unpredictable> {
        if !matches!(self.goal, Goal::Everything | Goal::WithoutHosts) {
            return Ok(());
        }
        self.finish_swap()?;
        let replicas = self.names(|member| {
            member.is_selected && member.is_declared && member.is_running() && !member.is_primary()
        });
        for name in replicas {
            // A switchover for an earlier replica may have changed its primary.
            let primary = self.group().member(&name).and_then(|replica| self.group().primary_of(replica));
            let Some(primary) = primary.cloned() else {
                return Err(self.block(&name, Blocker::UnexpectedReplica));
            };
            // The primary is about to be removed, so its last writes must arrive.
            if !primary.is_declared && primary.is_running() && primary.is_primary() {
                self.switch_over(&primary, &name, Tenure::Permanent);
                // The switchover must not require a healthy group if a stopped server only starts later. It still waits
                // until its own replica keeps up.
                if !self.group().declared().all(Member::is_running)
                    && let Some(step) = self.last_step()
                {
                    step.requires.clear();
                }
                continue;
            }
            if self.group().member(&name).is_some_and(|replica| replica.has_former_sentinels) {
                return Err(self.block(&name, Blocker::FormerSentinels));
            }
            let reason = format!("{name} keeps its keys, but no longer gets the writes of {}", primary.name);
            let mut risks = vec![Warning::new(Risk::DataLoss, reason)];
            // With a link, this would be a cut-over.
            if self.group().is_outside(&primary.name) {
                let reason = format!(
                    "{name} is not connected to {}, so it may lack any or all of its keys. If that server still runs, put \
                     `replica-of` back, and fix the link first",
                    primary.name
                );
                risks.push(Warning::new(Risk::Unchecked, reason));
            }
            if primary.is_declared {
                let reason = "to make one of the two servers a replica again later, you must choose which one drops \
                              its keys";
                risks.push(Warning::new(Risk::Irreversible, reason));
            }
            self.add([&name], Operation::Promote).until(&[Condition::Primary]).risks(risks);
        }
        let unsaved = self.names(|member| member.is_selected && member.has_unsaved_role);
        self.add(unsaved, Operation::SaveRole);
        Ok(())
    }

    /// A switchover without `FAILOVER` first makes the two servers replicas of each other. Finishes one that was
    /// interrupted there.
    fn finish_swap(&mut self) -> Result<(), Unpredictable> {
        let group = self.group();
        let candidates: Vec<&Member> =
            group.running().filter(|member| group.replicates_from_own_replica(member)).collect();
        // Without both offsets, promoting either one may drop the writes of the other.
        if let Some(unknown) = candidates.iter().find(|member| member.data.offset.is_none()) {
            let name = unknown.name.clone();
            return Err(self.block(&name, Blocker::UnknownOffset));
        }
        // The higher offset has all writes. If they are equal, the server that stays wins.
        let newest = candidates.into_iter().max_by_key(|member| (member.data.offset, member.is_declared));
        let Some(name) = newest.map(|member| member.name.clone()) else { return Ok(()) };
        self.add([name], Operation::Promote).until(&[Condition::Primary]);
        Err(Unpredictable)
    }

    /// For a replicated deployment without a running primary: promotes a replica if that is safe, or else waits or blocks.
    fn find_primary(&mut self) -> Result<(), Unpredictable> {
        self.finish_swap()?;
        let group = self.group();
        if let Some(name) = group.announced_replica().map(|member| member.name.clone()) {
            self.add([name], Operation::Promote).until(&[Condition::Primary]);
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
        if !nodes.is_empty() && self.group().watchers.iter().any(|watcher| watcher.status == Status::Stopped)
        {
            self.expect_failover(nodes, until);
            return Err(Unpredictable);
        }
        self.wait(nodes, until)
    }

    /// Corrects the sentinels that take another server for the primary. It waits if they will correct each other,
    /// announces `primary` if they would accept that, and otherwise makes them monitor the deployment anew.
    fn announce(&mut self, primary: &Member) -> Result<(), Unpredictable> {
        let is_correct = |view: &SentinelView| view.primary.as_ref() == Some(&primary.name);
        let name = [primary.name.clone()];
        if self.group().views().all(is_correct) {
            return Ok(());
        }
        // The sentinels with the newest configuration are about to tell the others. With equal epochs, none gives in.
        let newest = self.group().views().map(|view| view.epoch).max();
        if self.group().views().filter(|view| Some(view.epoch) == newest).all(is_correct) {
            return self.wait(name.into(), &[Condition::Monitored]);
        }
        // If they monitor a server that is down or unknown, an empty primary may be the wrong one.
        let all_monitor_its_replicas =
            self.group().views().filter_map(|view| view.primary.as_ref()).all(|name| {
                self.group().member(name).is_some_and(|member| member.primary() == Some(&primary.name))
            });
        if !primary.data.has_keys && !all_monitor_its_replicas {
            return Ok(());
        }
        if self.group().announcement(&primary.name).is_some() {
            self.add(name, Operation::Announce);
        } else {
            // They must forget the deployment, and monitor it again.
            let wrong = self.watchers(|watcher| watcher.view.is_some());
            self.add(wrong, Operation::Monitor { primary: primary.name.clone() });
        }
        Ok(())
    }

    /// If the primary has left the spec, hands its role to a replica that stays.
    pub(crate) fn replace_leaving_primary(&mut self) {
        if !self.group().is_fully_selected() {
            return;
        }
        let Some(primary) = self.group().primary().filter(|primary| !primary.is_declared).cloned() else {
            return;
        };
        let mut successor = match self.group().cut_over_pair() {
            Some((replica, _)) => Some(replica.name.clone()),
            None => self.successor(&primary.name),
        };
        // If Sentinel may promote no replica, the spec still names one server as the primary.
        if successor.is_none()
            && let GroupKind::Replicated { initial_primary } = &self.group().kind
            && self.group().replicas_of(&primary.name).any(|replica| replica.name == *initial_primary)
        {
            successor = Some(initial_primary.clone());
        }
        match successor {
            Some(to) => self.switch_over(&primary, &to, Tenure::Permanent),
            None => _ = self.block(&primary.name, Blocker::NoSuccessor),
        }
    }
}
