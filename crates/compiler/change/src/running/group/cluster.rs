//! Compares clusters: whether every node is in its shard, every slot is served by the right shard, and there are no
//! unknown nodes. The servers choose the primary of a shard, so a failover is not drift.
//!
//! A *member* is a declared node that has answered `CLUSTER NODES`, and it has *joined* if it is part of the real
//! cluster, unlike a new or reset node. A declared node without such an answer is *unchecked*. Each difference comes
//! with the index of the report of the node under which it is shown.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_live::{ClusterNode, ObservedSet, RequestError, ServerState};
use cachewright_model::placement::{RunningNode, ShardSlots, shard_primaries, wanted_slots};
use cachewright_model::{Deployment, Node, NodeId, SLOT_COUNT, Shard, Slots, Topology};
use cachewright_servers::names::{CLUSTER_ALLOW_REPLICA_MIGRATION, CLUSTER_ENABLED};

use super::roles::{ObservedServer, broken_link_advice, explain_link};
use crate::running::NodeReport;
use crate::{Action, Change, ChangeClass, ComparedValue, Severity, State, Subject};

/// A node that answered, and its view of the cluster.
struct ObservedMember<'s> {
    server: ObservedServer<'s>,
    /// The line of its `CLUSTER NODES` reply that has the `myself` flag.
    myself: &'s ClusterNode,
    /// All nodes that it knows, including itself.
    known_nodes: &'s [ClusterNode],
}

/// A node of the cluster, whether or not it answered.
struct KnownNode<'s> {
    /// The node's line of `CLUSTER NODES`: from its own reply, or else from another node's.
    line: &'s ClusterNode,
    /// The index of its shard in the spec.
    shard: Option<usize>,
}

/// Compares the nodes of a cluster. Returns each difference with the index of the affected node in `reports`.
pub(crate) fn compare(
    deployment: &Deployment,
    servers: &[ObservedServer<'_>],
    set: &ObservedSet<'_>,
    reports: &[NodeReport<'_>],
) -> Vec<(usize, Change)> {
    let Topology::Cluster { shards } = &deployment.topology else { return Vec::new() };
    let mut out = Vec::new();
    let mut members = Vec::new();
    for server in servers {
        match server.reported.observed.cluster.as_ref().map(|view| &view.nodes) {
            Some(Ok(nodes)) => {
                members.push(ObservedMember {
                    server: *server,
                    myself: nodes.myself(),
                    known_nodes: nodes.all(),
                });
            }
            unknown => {
                let error =
                    unknown.and_then(|nodes| nodes.as_ref().err()).unwrap_or(&RequestError::NotRequested);
                let reason = format!("CLUSTER NODES: {error}");
                out.push((server.report_index, Change::unreadable(Subject::Cluster, reason)));
            }
        }
    }
    let observed: BTreeSet<&NodeId> = members.iter().map(|member| &member.server.node.id).collect();
    let unchecked_nodes = deployment.nodes.iter().filter(|node| !observed.contains(&node.id)).collect();
    let cluster = ClusterComparison { deployment, shards, set, members, unchecked_nodes, reports };
    cluster.compare(&mut out);
    out
}

struct ClusterComparison<'s> {
    deployment: &'s Deployment,
    shards: &'s [Shard],
    set: &'s ObservedSet<'s>,
    members: Vec<ObservedMember<'s>>,
    /// Declared nodes that could not be checked.
    unchecked_nodes: Vec<&'s Node>,
    /// The differences of each server.
    reports: &'s [NodeReport<'s>],
}

impl<'s> ClusterComparison<'s> {
    /// Reports the members that have not joined. The others are then checked for their shards, slots, unknown nodes, the
    /// state of the cluster and their replication links.
    fn compare(&self, out: &mut Vec<(usize, Change)>) {
        let joined_ids = self.set.cluster_ids();
        let is_formed = joined_ids.len() > 1;
        for member in &self.members {
            if !joined_ids.contains(member.myself.id.as_str()) {
                let live = if member.known_nodes.len() > 1 { State::UnknownToOthers } else { State::Alone };
                let reason = if is_formed { "adds the node to the cluster" } else { "forms the cluster" };
                let difference = self.changed(Subject::Cluster, "a node of the cluster", live.into());
                out.push((member.server.report_index, difference.action(self.apply_action(reason))));
            }
        }
        let joined: Vec<&ObservedMember<'s>> =
            self.members.iter().filter(|member| joined_ids.contains(member.myself.id.as_str())).collect();
        // While a shard has two primaries, any advice about shards and slots could favour the wrong one.
        let deposed = self.deposed_primaries();
        let mut has_unserved_slots = false;
        if deposed.is_empty() {
            let nodes = self.nodes(&joined);
            let primaries = self.primaries(&nodes);
            self.compare_shards(&joined, &primaries, out);
            has_unserved_slots = self.compare_slots(&joined, &nodes, &primaries, out);
        }
        out.extend(deposed);
        self.report_unknown_nodes(&joined, out);
        for member in &joined {
            self.report_open_slots(member, out);
        }
        // If nodes are missing or slots are not served, this explains why the cluster is down. Report its state only
        // otherwise.
        let is_explained = has_unserved_slots || joined.len() < self.members.len();
        let states = joined.iter().filter_map(|member| self.check_cluster_state(member));
        out.extend(states.filter(|(_, change)| !is_explained || change.class == ChangeClass::Unreadable));
        out.extend(joined.iter().filter_map(|member| self.check_replication_link(member, &joined)));
    }

    fn deposed_primaries(&self) -> Vec<(usize, Change)> {
        let advice = "save the writes that only this node has, then repair the network between the nodes. It then becomes a \
                      replica by itself, and drops its keys";
        let mut found = Vec::new();
        for (deposed, successor) in self.set.deposed_in_cluster() {
            let change = self
                .changed(Subject::Role, &format!("replica of {}", successor.name), ComparedValue::Primary)
                .severity(Severity::DataAtRisk)
                .note(format!(
                    "{} has taken over its slots with a higher epoch, and cannot reach it",
                    successor.name
                ))
                .action(Action::Manual(advice.to_owned()));
            let member = self.members.iter().find(|member| member.server.node.id.0 == deposed.name);
            found.extend(member.map(|member| (member.server.report_index, change)));
        }
        found
    }

    fn changed(&self, subject: Subject, wanted: &str, live: ComparedValue) -> Change {
        Change::new(subject, ChangeClass::Changed, ComparedValue::Text(wanted.to_owned()), live)
            .with_span(Some(self.deployment.name.span))
    }

    /// `effect` says what `apply` does about a difference.
    fn apply_action(&self, effect: &str) -> Action {
        Action::Manual(format!("run `{}`, which {effect}", self.apply_command()))
    }

    /// Without our units, `apply` needs `--no-ssh`.
    fn apply_command(&self) -> &'static str {
        if self.deployment.platform.has_units() { "apply" } else { "apply --no-ssh" }
    }

    /// The nodes that answered, followed by the nodes that are only known from their replies.
    fn nodes(&self, joined: &[&ObservedMember<'s>]) -> Vec<KnownNode<'s>> {
        let mut ids: BTreeSet<&str> = joined.iter().map(|member| member.myself.id.as_str()).collect();
        let mut nodes: Vec<KnownNode<'s>> = joined
            .iter()
            .map(|member| KnownNode { line: member.myself, shard: self.shard_of(member.server.node) })
            .collect();
        for member in joined {
            for line in member.known_nodes.iter().filter(|line| ids.insert(&line.id)) {
                let shard = match self.unchecked_at(member, line)[..] {
                    [declared] => self.shard_of(declared),
                    _ => None,
                };
                nodes.push(KnownNode { line, shard });
            }
        }
        nodes
    }

    /// The ID of each shard's primary. See [`shard_primaries`].
    fn primaries(&self, nodes: &[KnownNode<'s>]) -> Vec<Option<String>> {
        let running = nodes.iter().map(|KnownNode { line, shard }| RunningNode {
            shard: *shard,
            is_primary: line.primary_id.is_none(),
            primary: nodes.iter().position(|other| line.primary_id.as_ref() == Some(&other.line.id)),
            slots: &line.slots,
        });
        let declared: Vec<_> =
            self.shards.iter().map(|shard| (&shard.slots, shard.has_pinned_slots)).collect();
        let primaries = shard_primaries(&declared, &running.collect::<Vec<_>>());
        primaries.into_iter().map(|index| Some(nodes[index?].line.id.clone())).collect()
    }

    /// The index of the shard in which a node is declared.
    fn shard_of(&self, node: &Node) -> Option<usize> {
        self.shards
            .iter()
            .position(|shard| shard.nodes().any(|index| self.deployment.nodes[index].id == node.id))
    }

    /// Reports nodes that are not in their declared shard, and shards that have failed over.
    fn compare_shards(
        &self,
        joined: &[&ObservedMember<'s>],
        primaries: &[Option<String>],
        out: &mut Vec<(usize, Change)>,
    ) {
        for member in joined {
            let Some(index) = self.shard_of(member.server.node) else { continue };
            if primaries[index].as_deref() == Some(member.myself.shard_primary_id()) {
                let initial = &self.deployment.nodes[self.shards[index].primary].id;
                if !member.myself.slots.0.is_empty() && member.server.node.id != *initial {
                    let change = self
                        .changed(Subject::Role, &format!("replica of {initial}"), ComparedValue::Primary)
                        .note("a failover or a command has changed the primary of this shard");
                    out.push((member.server.report_index, Change { class: ChangeClass::Expected, ..change }));
                }
                continue;
            }
            let wanted = format!("shard {}", self.shards[index].id.0);
            let current =
                primaries.iter().position(|other| other.as_deref() == Some(member.myself.shard_primary_id()));
            let live = match current {
                Some(other) => State::Shard(self.shards[other].id.0),
                None if member.myself.primary_id.is_none() && member.myself.slots.0.is_empty() => {
                    State::PrimaryWithoutSlots
                }
                None => State::ShardOf(self.node_name(member.myself.shard_primary_id())),
            };
            let action = if member.myself.slots.0.is_empty() || current.is_some() {
                self.apply_action("moves the node to its shard")
            } else {
                self.apply_action("moves the node's slots to the shards that should have them")
            };
            let difference = self.changed(Subject::Cluster, &wanted, live.into()).action(action);
            // A replica in the wrong shard is expected if the cluster has moved it. The cluster only does that if the
            // old primary keeps another replica.
            let has_other_replica = primaries[index].is_some()
                && member.known_nodes.iter().any(|node| node.primary_id == primaries[index]);
            let migrated =
                member.myself.primary_id.is_some() && allows_migration(member) && has_other_replica;
            let difference = if migrated {
                Change { class: ChangeClass::Expected, ..difference }.note(
                    "replicas move by themselves to a primary that has no replica left (cluster-allow-replica-migration)",
                )
            } else {
                difference
            };
            out.push((member.server.report_index, difference));
        }
    }

    /// Reports slots that are not served by their shard, at the primary of that shard. Returns whether some are not
    /// served at all.
    fn compare_slots(
        &self,
        joined: &[&ObservedMember<'s>],
        nodes: &[KnownNode<'s>],
        primaries: &[Option<String>],
        out: &mut Vec<(usize, Change)>,
    ) -> bool {
        let mut has_unserved_slots = false;
        let owners = slot_owners(nodes);
        for (index, wanted) in self.wanted_slots(primaries, &owners).into_iter().enumerate() {
            let primary = primaries[index].as_deref();
            let Some(reporter) = self.reporter_for_shard(joined, index, primary) else { continue };
            let is_shard_known = nodes.iter().any(|node| node.shard == Some(index));

            let mut misplaced_by_owner: BTreeMap<Option<&str>, Vec<u16>> = BTreeMap::new();
            for slot in wanted.iter() {
                let owner = owners.get(usize::from(slot)).copied().flatten();
                // If none of the shard's nodes is known, any node may be the right one.
                if owner.is_none_or(|id| is_shard_known && id != primary.unwrap_or_default()) {
                    misplaced_by_owner.entry(owner).or_default().push(slot);
                }
            }
            for (owner, slots) in misplaced_by_owner {
                has_unserved_slots |= owner.is_none();
                let change =
                    self.misplaced_slots(&slots.into_iter().collect(), &self.shards[index], owner, primaries);
                out.push((reporter.server.report_index, change));
            }
        }
        has_unserved_slots
    }

    /// The node under which the slots of a shard are reported: its primary, or else its first node that answered, or else
    /// the first node of the cluster.
    fn reporter_for_shard<'j>(
        &self,
        joined: &[&'j ObservedMember<'s>],
        shard_index: usize,
        primary_id: Option<&str>,
    ) -> Option<&'j ObservedMember<'s>> {
        let mut in_shard =
            joined.iter().filter(|member| self.shard_of(member.server.node) == Some(shard_index));
        let primary = in_shard.clone().find(|member| Some(member.myself.id.as_str()) == primary_id);
        // A single node, or one that knows no others, says nothing about the slots of other nodes.
        let fallback = if joined.len() > 1 { joined.first() } else { None };
        primary.or_else(|| in_shard.next()).or(fallback).copied()
    }

    /// Reports slots that `shard` should serve, but that the node with the ID `owner` serves, or no node at all.
    fn misplaced_slots(
        &self,
        slots: &Slots,
        shard: &Shard,
        owner: Option<&str>,
        primaries: &[Option<String>],
    ) -> Change {
        let subject = Subject::Slots(slots.to_string());
        let wanted = format!("shard {}", shard.id.0);
        let Some(id) = owner else {
            let action = self.apply_action("assigns the slots if the cluster has no keys yet");
            return self
                .changed(subject, &wanted, State::NotServed.into())
                .severity(Severity::WritesFail)
                .action(action);
        };
        let live = match primaries.iter().position(|primary| primary.as_deref() == Some(id)) {
            Some(index) => State::Shard(self.shards[index].id.0).into(),
            None => ComparedValue::Text(self.node_name(id)),
        };
        self.changed(subject, &wanted, live).action(self.apply_action("moves the slots"))
    }

    /// The slots that `apply` would give each shard. `owner` has the ID of the node that serves each slot.
    fn wanted_slots(&self, primaries: &[Option<String>], owner: &[Option<&str>]) -> Vec<Slots> {
        let mut by_id: BTreeMap<&str, Vec<u16>> = BTreeMap::new();
        for (slot, id) in (0..SLOT_COUNT).zip(owner) {
            if let Some(id) = id {
                by_id.entry(id).or_default().push(slot);
            }
        }
        let mut current: Vec<Slots> = Vec::new();
        for primary in primaries {
            let slots = primary.as_deref().and_then(|id| by_id.remove(id));
            current.push(slots.into_iter().flatten().collect());
        }
        let shards = self.shards.iter().zip(&current).map(|(shard, current)| ShardSlots {
            declared: &shard.slots,
            is_pinned: shard.has_pinned_slots,
            current,
        });
        wanted_slots(&shards.collect::<Vec<_>>())
    }

    /// Reports nodes that are not in the spec, once each.
    fn report_unknown_nodes(&self, joined: &[&ObservedMember<'s>], out: &mut Vec<(usize, Change)>) {
        let declared_ids: BTreeSet<&str> =
            self.members.iter().map(|member| member.myself.id.as_str()).collect();
        let mut reported = BTreeSet::new();
        for member in joined {
            for node in member.known_nodes {
                // Skip members, nodes that were already seen, and those that may be an unchecked node of the spec.
                if declared_ids.contains(node.id.as_str())
                    || !reported.insert(node.id.as_str())
                    || !self.unchecked_at(member, node).is_empty()
                {
                    continue;
                }
                if !node.has_address() {
                    out.push((member.server.report_index, self.without_address(node)));
                    continue;
                }
                let address = format!("{}:{}", node.host, node.port);
                let apply = self.apply_command();
                let word = cachewright_live::Address::from(node.address()).shell_word();
                let mut difference = Change::new(
                    Subject::UnknownNode(address),
                    ChangeClass::NotInSpec,
                    ComparedValue::Absent,
                    ComparedValue::Text(format!("node {}", node.id)),
                )
                .with_span(Some(self.deployment.name.span))
                .action(Action::Manual(format!(
                    "if the node is yours, add it to the spec, or run `{apply}` with `--trust {word}`, which removes it \
                     from the cluster"
                )));
                if !node.slots.0.is_empty() {
                    difference = difference
                        .action(self.apply_action("moves the node's slots away"))
                        .note("the node serves slots");
                }
                out.push((member.server.report_index, difference));
            }
        }
    }

    /// Reports a node that has lost its address, because another node has answered there. It stays in the cluster until
    /// it is forgotten.
    fn without_address(&self, node: &ClusterNode) -> Change {
        let live = ComparedValue::Text(format!("node {} without an address", node.id));
        let difference = Change::new(Subject::Cluster, ChangeClass::NotInSpec, ComparedValue::Absent, live)
            .with_span(Some(self.deployment.name.span));
        if node.slots.0.is_empty() {
            difference
                .note("the node was reset or replaced")
                .action(self.apply_action("makes the cluster forget the node"))
        } else {
            difference.severity(Severity::WritesFail).note(
                "the node was reset or replaced, but the cluster still assigns slots to its old ID, so no server \
                 serves them. `plan` shows how to give them an owner",
            )
        }
    }

    /// The declared nodes that could not be checked, and that a line of `reporter` may refer to. Clusters list IP
    /// addresses, so with host names in the spec there may be several.
    fn unchecked_at(&self, reporter: &ObservedMember<'s>, line: &ClusterNode) -> Vec<&'s Node> {
        let reporter = self.set.member(&reporter.server.node.id.0);
        let exact = reporter.and_then(|reporter| self.set.cluster_member(&reporter.endpoint, line));
        let mut candidates = self.unchecked_nodes.clone();
        match exact {
            Some(member) => candidates.retain(|node| member.name == node.id.0),
            None => candidates.retain(|node| {
                self.set
                    .member(&node.id.0)
                    .is_some_and(|member| member.endpoint.needs_dns_for(&line.address()))
            }),
        }
        candidates
    }

    /// Reports a replica that does not get the writes of its primary.
    fn check_replication_link(
        &self,
        member: &ObservedMember<'s>,
        joined: &[&ObservedMember<'s>],
    ) -> Option<(usize, Change)> {
        let id = member.myself.primary_id.as_deref()?;
        let primary = joined.iter().find(|other| other.myself.id == id).map(|primary| &primary.server);
        // That the primary is down is reported already, and explains the link.
        let has_failed = |report: &NodeReport<'_>| {
            std::ptr::eq(report.node.deployment, self.deployment) && report.outcome.is_err()
        };
        if primary.is_none() && (self.unchecked_nodes.is_empty() || self.reports.iter().any(has_failed)) {
            return None;
        }
        let name = self.node_name(id);
        let difference =
            self.changed(Subject::Role, &format!("replica of {name}"), State::LinkDown(name.clone()).into());
        let advice = || broken_link_advice(self.deployment, &member.server, primary, self.reports);
        let difference = explain_link(difference, self.set, name, &member.server, advice)?;
        Some((member.server.report_index, difference))
    }

    /// Reports slots whose move was not finished.
    fn report_open_slots(&self, member: &ObservedMember<'s>, out: &mut Vec<(usize, Change)>) {
        // From Valkey 8.0, replicas repeat the open slots of their primary.
        if member.myself.primary_id.is_some() {
            return;
        }
        for open in &member.myself.open_slots {
            let other = self.node_name(&open.peer_id);
            let live = if open.is_migrating { State::MovingTo(other) } else { State::MovingFrom(other) };
            let action = self.apply_action("finishes the move");
            let subject = Subject::Slots(open.slot.to_string());
            out.push((
                member.server.report_index,
                self.changed(subject, "not moving", live.into()).action(action),
            ));
        }
    }

    fn check_cluster_state(&self, member: &ObservedMember<'s>) -> Option<(usize, Change)> {
        let index = member.server.report_index;
        match &member.server.reported.observed.cluster.as_ref()?.health {
            Err(error) => {
                Some((index, Change::unreadable(Subject::Cluster, format!("CLUSTER INFO: {error}"))))
            }
            Ok(health) if health.is_ok => None,
            Ok(_) => {
                let action = "run `CLUSTER NODES` on this node to see which nodes it cannot reach".to_owned();
                Some((
                    index,
                    self.changed(Subject::Cluster, "ok", State::ClusterDown.into())
                        .severity(Severity::WritesFail)
                        .action(Action::Manual(action)),
                ))
            }
        }
    }

    /// The name of a node in the spec, or else its address.
    fn node_name(&self, id: &str) -> String {
        if let Some(member) = self.members.iter().find(|member| member.myself.id == id) {
            return member.server.node.id.to_string();
        }
        let listed = self
            .members
            .iter()
            .find_map(|member| Some((member, member.known_nodes.iter().find(|node| node.id == id)?)));
        let Some((reporter, node)) = listed else { return format!("node {id}") };
        match self.unchecked_at(reporter, node)[..] {
            [declared] => declared.id.to_string(),
            _ => format!("the node at {}:{}", node.host, node.port),
        }
    }
}

/// For each slot, the ID of the node that serves it.
fn slot_owners<'s>(nodes: &[KnownNode<'s>]) -> Vec<Option<&'s str>> {
    let mut owners = vec![None; SLOT_COUNT.into()];
    // In reverse, so that the nodes that answered overwrite what is only known second-hand.
    for KnownNode { line, .. } in nodes.iter().rev() {
        for slot in line.slots.iter() {
            if let Some(owner) = owners.get_mut(usize::from(slot)) {
                *owner = Some(line.id.as_str());
            }
        }
    }
    owners
}

/// Reports a server that does not serve all keys because it is in cluster mode, in a deployment that is no cluster.
pub(crate) fn check_stray_node(
    deployment: &Deployment,
    server: &ObservedServer<'_>,
) -> Option<(usize, Change)> {
    let observed = &server.reported.observed;
    let (live, note) = match &observed.cluster.as_ref()?.health {
        Err(error) => {
            let reason = format!("CLUSTER INFO: {error}");
            return Some((server.report_index, Change::unreadable(Subject::Cluster, reason)));
        }
        Ok(_) if observed.is_outside_cluster() => {
            (State::Alone, "the server is in cluster mode without slots, so it serves no keys")
        }
        Ok(health) if !health.is_ok => {
            (State::ClusterDown, "the server's cluster is down, so it refuses commands")
        }
        Ok(health) if health.unserved_slots > Some(0) => {
            (State::NotServed, "some slots have no working primary")
        }
        Ok(_) => return None,
    };
    let difference = Change::new(
        Subject::Cluster,
        ChangeClass::Changed,
        ComparedValue::Text("ok".to_owned()),
        live.into(),
    )
    .with_span(Some(deployment.name.span))
    .severity(Severity::WritesFail)
    .note(note)
    .action(Action::Manual(
        "add the server's whole cluster to the spec, or turn off `cluster-enabled`".to_owned(),
    ));
    Some((server.report_index, difference))
}

/// Whether replicas may migrate to other shards (on by default; always before 7.0).
fn allows_migration(member: &ObservedMember<'_>) -> bool {
    member.server.reported.config.boolean(CLUSTER_ALLOW_REPLICA_MIGRATION) != Some(false)
}

/// Whether cluster mode is off on a server.
pub(crate) fn is_disabled(reported: &ServerState) -> bool {
    reported.config.boolean(CLUSTER_ENABLED) == Some(false)
}
