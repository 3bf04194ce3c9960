//! The roles in a replicated deployment, and what its sentinels know.

use cachewright_live::Link;

use super::group::{GroupKind, Member, Status, Watcher};
use super::restart::TARGET_PRIORITY;
use super::step::{Blocker, Operation, Phase, Warning};
use super::{Condition, Planner, Unpredictable};
use crate::change::Risk;

impl Planner<'_> {
    /// Gets to one primary that all replicas and sentinels follow. This also finishes an interrupted switchover.
    pub(super) fn repair_roles(&mut self) -> Result<(), Unpredictable> {
        match self.group.kind {
            GroupKind::Replicated { .. } => {}
            GroupKind::Standalone => {
                let replica = self.names(|member| {
                    member.is_selected && member.is_declared && member.is_running() && !member.is_primary()
                });
                return replica
                    .first()
                    .map_or(Ok(()), |name| Err(self.block(name, Blocker::UnexpectedReplica)));
            }
            _ => return Ok(()),
        }
        let Some(primary) = self.group.primary().cloned() else { return self.find_primary() };
        let others = self.members(|member| member.is_declared && member.name != primary.name);
        let is_watched = !self.group.watchers.is_empty();
        // A stopped primary asks for its successor only if Sentinel manages it.
        let is_rival = |member: &&Member| {
            member.is_primary() && member.data.has_keys && (member.is_running() || !is_watched)
        };
        match others.iter().find(is_rival) {
            // Sentinel turns a second primary into a replica by itself.
            Some(rival) if is_watched => {
                self.wait(Phase::Settle, vec![rival.name.clone()], &[Condition::Synchronized])?;
            }
            // The running primary is empty, so the data is on the stopped one. Let that start.
            Some(rival) if !rival.is_running() && !primary.data.has_keys => {}
            Some(rival) if !rival.is_running() => {
                return Err(self.block(&rival.name, Blocker::ReplacedPrimary(primary.name)));
            }
            // Either may have writes that the other lacks, and only a person can choose.
            Some(rival) => return Err(self.block(&rival.name, Blocker::TwoPrimaries(primary.name))),
            None => {}
        }
        self.announce(&primary)?;

        for stray in
            others.iter().filter(|member| member.is_running() && member.primary() != Some(&primary.name))
        {
            // With a replication ID that the primary has or had, its keys come from the same data set.
            let is_copy = stray.data.history.first().is_some_and(|id| primary.data.history.contains(id));
            let step = self.add(
                Phase::Repair,
                [&stray.name],
                Operation::Replicate { primary: primary.name.clone() },
            );
            if stray.data.has_keys && !is_copy {
                step.risks([Warning::new(Risk::DataLoss, "it has keys from another server, and drops them")]);
            }
            self.simulate_replica(&stray.name, &primary.name);
        }
        self.add(Phase::Repair, self.names(|member| member.has_unsaved_role), Operation::SaveRole);
        Ok(())
    }

    fn find_primary(&mut self) -> Result<(), Unpredictable> {
        let group = &self.group;
        // A switchover on Redis 6.0 first makes the two servers replicas of each other.
        let follows_own_replica = |member: &&Member| {
            group.replicas_of(&member.name).any(|replica| member.primary() == Some(&replica.name))
        };
        let candidates: Vec<&Member> = group.running().filter(follows_own_replica).collect();
        // Without both offsets, promoting either one may drop the writes of the other.
        if let Some(unknown) = candidates.iter().find(|member| member.data.offset.is_none()) {
            let name = unknown.name.clone();
            return Err(self.block(&name, Blocker::NoPrimary));
        }
        // The higher offset has all writes. On a tie, finish the switchover to the marked target.
        let newest = candidates
            .into_iter()
            .max_by_key(|member| (member.data.offset, member.priority == TARGET_PRIORITY));
        if let Some(name) = newest.map(|member| member.name.clone()) {
            self.add(Phase::Repair, [name], Operation::Promote).until(&[Condition::Primary]);
            return Err(Unpredictable);
        }

        // A stopped server may turn out to be the primary, so go on and start it. A new one does not count
        // once others have keys: they would copy its empty data set.
        let is_first_start = group.running().all(|member| !member.data.has_keys);
        let may_become_primary = |member: &Member| !member.is_running() && (is_first_start || !member.is_new);
        if group.declared().any(may_become_primary) {
            return Ok(());
        }

        // Only replicas are left. Sentinel promotes one; without it, a person must choose.
        let replicas = self.names(Member::is_running);
        if !group.watchers.is_empty() {
            return self.wait(Phase::Settle, replicas, &[Condition::Monitored]);
        }
        // Perhaps only we are cut off from it. Promoting a replica would then give two primaries.
        let is_reached =
            |member: &Member| group.replicas_of(&member.name).any(|replica| replica.has_link(Link::Up));
        if let Some(primary) = self.names(|member| member.is_absent && is_reached(member)).first() {
            return Err(self.block(primary, Blocker::AbsentPrimary));
        }
        replicas.first().map_or(Ok(()), |first| Err(self.block(first, Blocker::NoPrimary)))
    }

    /// Tells the sentinels about a primary that the servers have chosen.
    fn announce(&mut self, primary: &Member) -> Result<(), Unpredictable> {
        let views = || self.group.watchers.iter().filter_map(|watcher| watcher.view.as_ref());
        let correct = views().filter(|view| view.primary.as_ref() == Some(&primary.name)).count();
        let name = [primary.name.clone()];
        if correct == views().count() {
            return Ok(());
        }
        if correct > 0 {
            // The sentinel with the newest configuration is about to tell the others.
            return self.wait(Phase::Settle, name.into(), &[Condition::Monitored]);
        }
        // If they monitor a server that is down or unknown, an empty primary may be the wrong one.
        let follows = |name: &String| {
            self.group.member(name).is_some_and(|named| named.primary() == Some(&primary.name))
        };
        if !primary.data.has_keys && !views().all(|view| view.primary.as_ref().is_none_or(follows)) {
            return Ok(());
        }
        // `Announce` runs `SENTINEL FAILOVER`, which is only safe if the sentinels would choose this server.
        // Otherwise they must forget the deployment and monitor it again.
        let wrong = self.watchers(|watcher| watcher.view.is_some());
        if self.group.check(&[Condition::Preferred], &name).is_ok() {
            self.add(Phase::Repair, name, Operation::Announce).until(&[Condition::Monitored]);
        } else {
            self.add(Phase::Repair, wrong, Operation::Monitor { primary: primary.name.clone() });
        }
        Ok(())
    }

    /// A sentinel that learned of a deployment from its rendered file would monitor the initial primary.
    pub(super) fn monitor(&mut self) {
        let Some(primary) = self.group.primary().map(|primary| primary.name.clone()) else { return };
        let unaware = self.watchers(|watcher| {
            watcher.is_selected && watcher.status == Status::Running && watcher.view.is_none()
        });
        self.add(Phase::Monitor, unaware, Operation::Monitor { primary });
    }

    pub(super) fn replace_undeclared_primary(&mut self) {
        let Some(primary) = self.group.primary().filter(|primary| !primary.is_declared).cloned() else {
            return;
        };
        match self.successor(&primary.name) {
            Some(to) => self.switch_over(Phase::Reshape, &primary, &to, false),
            None => _ = self.block(&primary.name, Blocker::NoSuccessor),
        }
    }

    /// Sentinels never forget a server by themselves, and a forgotten sentinel still counts towards the majority.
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

    fn watchers(&self, filter: impl Fn(&Watcher) -> bool) -> Vec<String> {
        self.group
            .watchers
            .iter()
            .filter(|watcher| filter(watcher))
            .map(|watcher| watcher.name.clone())
            .collect()
    }
}
