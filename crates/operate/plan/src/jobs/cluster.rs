//! Forms a cluster, and gives each shard its declared nodes and slots.
//!
//! Planning has three parts: `join_cluster` adds new nodes, `reshape_cluster` moves roles and slots, and
//! `forget_leaving_nodes` removes the nodes that are not in the spec.
//!
//! A node is *declared* if it is in the spec, and *selected* if the command applies to it. The *seed* is the node
//! whose cluster the others join.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_change::Risk;
use cachewright_live::choose_seed;
use cachewright_model::Slots;
use cachewright_model::placement::{RunningNode, ShardSlots, shard_primaries, wanted_slots};

use super::switchover::Tenure;
use crate::group::{DeclaredShard, Group, GroupKind, Member, Status};
use crate::step::{Blocker, Operation, Warning};
use crate::{Condition, Planner, Unpredictable};

/// A shard of the spec, and the node that is to be its primary.
struct TargetShard {
    primary: String,
    shard: DeclaredShard,
}

/// The host or the zone of a node.
type FailureDomain = fn(&Member) -> &String;

fn count_by_domain<'g>(nodes: &[&'g Member], domain: FailureDomain) -> BTreeMap<&'g String, usize> {
    let mut counts = BTreeMap::new();
    for node in nodes {
        *counts.entry(domain(node)).or_default() += 1;
    }
    counts
}

struct SlotMove {
    from: String,
    to: String,
    slots: Slots,
}

impl Group {
    /// A node of the cluster that new nodes join.
    pub fn seed(&self) -> Option<&Member> {
        // Declared nodes come first, so they win a tie.
        choose_seed(
            &self.running().collect::<Vec<_>>(),
            Member::knows,
            Member::known_nodes,
            Member::has_slots,
        )
    }

    /// Whether a node still considers itself a member of the cluster of `seed`, although no node there knows it.
    fn is_forgotten(&self, member: &Member, seed: &Member) -> bool {
        let mut cluster = self.running().filter(|other| seed.knows(other));
        member.knows(seed) && !cluster.any(|other| other.knows(member))
    }

    /// Each shard of the spec, with the primary whose slots it keeps. See [`shard_primaries`].
    fn shards(&self) -> Vec<(DeclaredShard, Option<String>)> {
        let GroupKind::Cluster(shards) = &self.kind else { return Vec::new() };
        let running: Vec<&Member> = self.running().collect();
        let no_slots = Slots::default();
        let positions: BTreeMap<&str, usize> =
            running.iter().map(|member| member.name.as_str()).zip(0..).collect();
        let mut shard_of = BTreeMap::new();
        for (index, shard) in shards.iter().enumerate() {
            shard_of.extend(shard.members.iter().map(|name| (name, index)));
        }
        let nodes = running.iter().map(|member| RunningNode {
            shard: shard_of.get(&member.name).copied(),
            is_primary: member.is_primary(),
            primary: member.primary().and_then(|primary| positions.get(primary).copied()),
            slots: member.cluster.as_ref().map_or(&no_slots, |state| &state.slots),
        });
        let declared: Vec<_> = shards.iter().map(|shard| (&shard.slots, shard.has_pinned_slots)).collect();
        let primaries = shard_primaries(&declared, &nodes.collect::<Vec<_>>());
        let names = primaries.into_iter().map(|index| Some(running[index?].name.clone()));
        shards.iter().cloned().zip(names).collect()
    }

    /// The names of the members of a shard that match, in the order of all members.
    fn names_in(&self, shard: &DeclaredShard, filter: impl Fn(&Member) -> bool) -> Vec<String> {
        let indexes: BTreeSet<usize> =
            shard.members.iter().filter_map(|name| self.members.position(name)).collect();
        let members = indexes.into_iter().map(|index| &self.members[index]);
        members.filter(|member| filter(member)).map(|member| member.name.clone()).collect()
    }

    /// Whether a node has data or peers from another cluster.
    fn is_from_other_cluster(&self, member: &Member) -> bool {
        let known_declared_nodes = self.declared().filter(|other| member.knows(other)).count();
        // Both counts include the node itself.
        let only_knows_foreign_nodes = member.known_nodes() > 1 && known_declared_nodes <= 1;
        let has_own_data = member.is_primary() && (member.has_slots() || member.data.has_keys);
        has_own_data || only_knows_foreign_nodes
    }

    /// Whether a node is a primary without slots and replicas, as every node is when it joins.
    fn is_spare(&self, member: &Member) -> bool {
        member.is_primary() && !member.has_slots() && self.replicas_of(&member.name).next().is_none()
    }

    /// The index of a shard whose primary is in a domain with too many of them, and whose initial primary can take over.
    fn shard_to_spread(&self, targets: &[TargetShard], domain: FailureDomain) -> Option<usize> {
        let mut current = Vec::new();
        let mut initial = Vec::new();
        for TargetShard { primary, shard } in targets {
            current.push(self.member(primary)?);
            initial.push(self.member(shard.members.first()?)?);
        }
        let now = count_by_domain(&current, domain);
        let count_near = |node: &Member| now.get(domain(node)).copied().unwrap_or(0);
        let limit = count_by_domain(&initial, domain).into_values().max()?;
        let movable = (0..targets.len()).filter(|&index| {
            let from = current[index];
            let to = initial[index];
            // A cluster holds no election for a primary without slots.
            let can_take_over = from.has_slots() && to.is_running() && to.primary() == Some(&from.name);
            can_take_over && domain(from) != domain(to) && count_near(from) > limit
        });
        movable.min_by_key(|&index| count_near(initial[index]))
    }
}

impl Planner<'_> {
    /// Adds new nodes, and finishes what an interrupted run has left. It first makes sure that all owners of slots
    /// run, and last gives out the slots that have no owner.
    pub(crate) fn join_cluster(&mut self) -> Result<(), Unpredictable> {
        if !self.group().is_cluster() {
            return Ok(());
        }
        let Some(seed) = self.group().seed().cloned() else { return Ok(()) };
        if let Some(stopped) =
            self.members(|member| member.status == Status::Stopped && member.has_slots()).first()
        {
            return Err(self.handle_stopped_slot_owner(stopped));
        }
        self.wait(self.names(|member| !member.is_running() && member.has_slots()), &[Condition::Responds])?;

        self.cancel_atomic_migrations();

        self.meet_outsiders(&seed)?;
        self.close_open_slots()?;
        // The remaining steps can change any node, so a run on only some nodes skips them.
        if !self.group().is_fully_selected() {
            return Ok(());
        }

        self.assign_slots()?;
        self.attach_spare_nodes();
        Ok(())
    }

    /// Adds the selected nodes that are not in the cluster of `seed` to it.
    fn meet_outsiders(&mut self, seed: &Member) -> Result<(), Unpredictable> {
        let outsiders = self.members(|member| {
            let has_joined = member.name == seed.name || (member.knows(seed) && seed.knows(member));
            member.is_declared && member.is_selected && member.is_running() && !has_joined
        });
        // `CLUSTER MEET` merges whole clusters, so a node with data or peers of its own must not join.
        if let Some(foreign) = outsiders.iter().find(|member| self.group().is_from_other_cluster(member)) {
            return Err(self.block(&foreign.name, Blocker::ForeignCluster));
        }
        // For a minute after `CLUSTER FORGET`, the others refuse the ID of a removed node, even in a `CLUSTER MEET`.
        let forgotten = outsiders.iter().filter(|member| self.group().is_forgotten(member, seed));
        let forgotten: Vec<String> = forgotten.map(|member| member.name.clone()).collect();
        self.add(forgotten, Operation::ResetNode);
        self.add(outsiders.into_iter().map(|member| member.name), Operation::Meet)
            .until(&[Condition::Agreed]);
        Ok(())
    }

    /// Makes the spare nodes of each shard replicas of its primary. They are empty, so they lose nothing.
    fn attach_spare_nodes(&mut self) {
        for (shard, primary) in self.group().shards() {
            let Some(primary) = primary else { continue };
            let group = self.group();
            let spare = group.names_in(&shard, |member| member.name != primary && group.is_spare(member));
            if spare.is_empty() {
                continue;
            }
            let transfer = self.group().full_sync(&primary, spare.len());
            let risk = spare.iter().find_map(|name| self.group().risk_of_empty_replica(name, &primary));
            self.add(spare, Operation::Replicate { primary }).risks(risk).transfer = transfer;
        }
    }

    /// Ends the plan at a node that is down and has slots. If it has a replica that can take over, or is still in the
    /// spec, that needs a manual step. Otherwise a run on all nodes forgets it, and its slots start empty.
    fn handle_stopped_slot_owner(&mut self, stopped: &Member) -> Unpredictable {
        let name = &stopped.name;
        let has_replica = self.group().members.iter().any(|member| {
            member.primary() == Some(name) && (member.is_declared || member.status != Status::Stopped)
        });
        if has_replica {
            return self.block(name, Blocker::SlotsOnStoppedNode);
        }
        if stopped.is_declared || !self.group().is_fully_selected() {
            return self.block(name, Blocker::ShardDown);
        }
        let reason = "the node is down and has no replica, so the keys in its slots are lost. To keep them, start the node";
        self.add([name], Operation::Forget).risks([Warning::new(Risk::DataLoss, reason)]);
        Unpredictable
    }

    /// Gives each slot without an owner to its declared shard.
    fn assign_slots(&mut self) -> Result<(), Unpredictable> {
        let states = self.group().members.iter().filter_map(|member| member.cluster.as_ref());
        let unassigned = Slots::uncovered(states.map(|state| &state.slots));
        for (shard, primary) in self.group().shards() {
            let free = shard.slots.intersection(&unassigned);
            if free.0.is_empty() {
                continue;
            }
            let Some(primary) = primary else { continue };
            // In a cluster that is in use, a slot without an owner may have had keys.
            let mut risks = Vec::new();
            if self.group().running().any(|member| member.data.has_keys) {
                // A slot has no owner for a moment while it moves.
                if self.group().check(&[Condition::Agreed], &[]).is_err() {
                    return self.wait(vec![primary], &[Condition::Agreed]);
                }
                let reason = "no server has these slots, so they start empty. To keep their keys, start the server \
                              that had them";
                risks.push(Warning::new(Risk::DataLoss, reason));
            }
            self.add([primary], Operation::AssignSlots(free)).risks(risks);
        }
        Ok(())
    }

    /// Gives each shard its declared nodes and slots.
    pub(crate) fn reshape_cluster(&mut self) -> Result<(), Unpredictable> {
        if !self.group().is_fully_selected() {
            return Ok(());
        }
        let mut targets = Vec::new();
        for (shard, current_primary) in self.group().shards() {
            let primary = self.give_shard_a_primary(&shard, current_primary)?;
            targets.push(TargetShard { primary, shard });
        }
        self.keep_unpinned_slots(&mut targets);
        // Replicas first, so that a new shard has them before it gets keys.
        self.attach_replicas(&targets);
        self.spread_primaries(&mut targets);
        let mut complete = 0;
        while let Some(SlotMove { from, to, slots }) = self.next_move(&targets, &mut complete) {
            self.move_slots(&from, &to, &slots);
        }
        // Again, for the former primaries that have now given away all their slots.
        self.attach_replicas(&targets);
        Ok(())
    }

    /// Gives shards their initial primary back, until no host or zone has more primaries than any has in the spec.
    ///
    /// Roles are otherwise left to the cluster, so this only happens if they break `survives`, or in a run that removes
    /// nodes or moves slots. It comes before those steps, so that a run after an interruption still finds it due.
    fn spread_primaries(&mut self, targets: &mut [TargetShard]) {
        let mut nodes = self.group().members.iter().filter(|member| member.cluster.is_some());
        let removes_nodes = nodes.any(|member| !member.is_declared && !member.is_untrusted());
        if !removes_nodes && !self.group().breaks_survives() && self.next_move(targets, &mut 0).is_none() {
            return;
        }
        let domains: [FailureDomain; 2] =
            [|member| &member.host, |member| member.zone.as_ref().unwrap_or(&member.host)];
        // Each pass gives one more shard its initial primary, so this ends.
        while let Some(index) =
            domains.iter().find_map(|domain| self.group().shard_to_spread(targets, *domain))
        {
            let TargetShard { primary, shard } = &mut targets[index];
            let Some(current) = self.group().member(primary).cloned() else { return };
            primary.clone_from(&shard.members[0]);
            self.switch_over(&current, primary, Tenure::Permanent);
        }
    }

    /// Makes one of the shard's own nodes its primary, unless `current` is one already. Returns that node's name.
    fn give_shard_a_primary(
        &mut self,
        shard: &DeclaredShard,
        current: Option<String>,
    ) -> Result<String, Unpredictable> {
        match current {
            Some(primary) if shard.members.contains(&primary) => Ok(primary),
            // The primary is leaving, or belongs to another shard. Its replica in this shard takes over with all keys.
            Some(primary) => {
                let successor =
                    self.group().successor_among(&primary, |replica| shard.members.contains(&replica.name));
                let successor = successor.ok_or(Unpredictable)?.name.clone();
                let primary = self.group().member(&primary).ok_or(Unpredictable)?.clone();
                self.switch_over(&primary, &successor, Tenure::Permanent);
                Ok(successor)
            }
            // All nodes of this shard replicate from other shards. `CLUSTER RESET` makes one an empty primary
            // in every version, but it also forgets the cluster, and must meet it again.
            None => {
                let first = &shard.members[0];
                if !self.group().member(first).is_some_and(Member::is_running) {
                    return Err(Unpredictable);
                }
                self.add_disruptive(first, Operation::Detach);
                self.add([first], Operation::Meet).until(&[Condition::Agreed]);
                Ok(first.clone())
            }
        }
    }

    /// Whether the shard of this primary is to have all of these slots.
    pub(crate) fn wants_slots(&self, primary: &str, slots: &Slots) -> bool {
        let shards = self.group().shards().into_iter();
        let mut targets: Vec<TargetShard> = shards
            .map(|(shard, primary)| TargetShard { primary: primary.unwrap_or_default(), shard })
            .collect();
        self.keep_unpinned_slots(&mut targets);
        targets
            .iter()
            .any(|target| target.primary == primary && target.shard.slots.intersection(slots) == *slots)
    }

    /// Replaces the declared slots of each shard with those that take the fewest moves. Unless the spec pins its
    /// slots, a shard only needs the right number of them, so it can keep those that it has.
    fn keep_unpinned_slots(&self, targets: &mut [TargetShard]) {
        let no_slots = Slots::default();
        let shards = targets.iter().map(|TargetShard { primary, shard }| {
            let state = self.group().member(primary).and_then(|primary| primary.cluster.as_ref());
            let current = state.map_or(&no_slots, |state| &state.slots);
            ShardSlots { declared: &shard.slots, is_pinned: shard.has_pinned_slots, current }
        });
        let shards: Vec<_> = shards.collect();
        if shards.iter().all(|shard| shard.current == shard.declared) {
            return;
        }
        let wanted = wanted_slots(&shards);
        for (target, slots) in targets.iter_mut().zip(wanted) {
            target.shard.slots = slots;
        }
    }

    /// Makes each node without slots a replica of its shard's primary.
    fn attach_replicas(&mut self, targets: &[TargetShard]) {
        for TargetShard { primary, shard } in targets {
            let unattached = self.group().names_in(shard, |member| {
                let is_attached = member.name == *primary || member.primary() == Some(primary);
                !is_attached && !member.has_slots()
            });
            for name in unattached {
                let transfer = self.group().full_sync(primary, 1);
                let operation = Operation::Replicate { primary: primary.clone() };
                let risk = self.group().risk_of_empty_replica(&name, primary);
                self.add_disruptive(&name, operation).risks(risk).transfer = transfer;
            }
        }
    }

    /// The next slots to move. A primary that loses its last slot turns into a replica. So a node that stays a primary
    /// keeps one slot until it has got new ones, and such a partial move only happens if no other move is left.
    ///
    /// `complete` counts the first targets that have all their slots. No move takes those away, so they are skipped.
    fn next_move(&self, targets: &[TargetShard], complete: &mut usize) -> Option<SlotMove> {
        let mut first_partial_move = None;
        for (index, TargetShard { primary: to, shard }) in targets.iter().enumerate().skip(*complete) {
            let has_wanted_slots = |member: &&Member| {
                member.cluster.as_ref().is_some_and(|state| state.slots.overlaps(&shard.slots))
            };
            let mut sources = self
                .group()
                .running()
                .filter(has_wanted_slots)
                .filter(|member| member.name != *to)
                .peekable();
            if sources.peek().is_none() && index == *complete {
                *complete += 1;
            }
            for from in sources {
                let mut slots = from.own_slots().intersection(&shard.slots);
                let is_partial = slots.count() == from.own_slots().count()
                    && targets.iter().any(|target| target.primary == from.name);
                if is_partial {
                    slots = slots.iter().take(usize::from(slots.count()) - 1).collect();
                }
                if slots.0.is_empty() {
                    continue;
                }
                let next = SlotMove { from: from.name.clone(), to: to.clone(), slots };
                if !is_partial {
                    return Some(next);
                }
                first_partial_move.get_or_insert(next);
            }
        }
        first_partial_move
    }

    /// Removes the nodes that are not in the spec from the cluster, once they have no slots.
    pub(crate) fn forget_leaving_nodes(&mut self) {
        if !self.group().is_fully_selected() {
            return;
        }
        let mut undeclared =
            self.members(|member| !member.is_declared && member.cluster.is_some() && !member.has_slots());
        // Leave untrusted nodes alone. Otherwise anyone who joins could make every run need `--accept removal`.
        undeclared.retain(|member| !member.is_untrusted());
        // Replicas first, because a node refuses to forget its own primary.
        undeclared.sort_by_key(Member::is_primary);
        for member in undeclared {
            let step = self.add([&member.name], Operation::Forget);
            if member.is_running() {
                step.requires(&[Condition::Synchronized]);
            }
            if member.status != Status::Stopped {
                step.risks([Warning::new(Risk::Removal, "the node leaves the cluster, and is reset")]);
            }
        }
    }
}
