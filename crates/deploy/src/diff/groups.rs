//! Deployment-level changes: topology and slot assignment.

use std::collections::BTreeSet;

use cachewright_model::{Deployment, Model, SLOT_COUNT, Shard, Topology};

use crate::change::{Action, Change, ChangeClass, ComparedValue, Subject};

pub(super) fn changes(old: &Model, new: &Model) -> Vec<(String, Change)> {
    let mut changes = Vec::new();
    for deployment in new.servers() {
        let name = &deployment.name.value;
        let Some(previous) = old.servers().find(|other| other.name.value == *name) else { continue };
        let (before, after) = ((old, previous), (new, deployment));
        let layout = slot_assignment_change(before, after).or_else(|| membership_change(before, after));
        let found = topology_change(previous, deployment).into_iter().chain(layout);
        changes.extend(found.map(|change| (name.clone(), change.with_span(Some(deployment.name.span)))));
    }
    changes
}

fn topology_change(previous: &Deployment, deployment: &Deployment) -> Option<Change> {
    let [live, wanted] = [previous, deployment].map(|deployment| deployment.topology.name());
    if live == wanted {
        return None;
    }
    let is_cluster = |deployment: &Deployment| matches!(deployment.topology, Topology::Cluster { .. });
    let advice = "set up a new deployment next to this one, copy the data, and move the clients";
    let action = (is_cluster(previous) || is_cluster(deployment)).then(|| Action::Manual(advice.to_owned()));
    let [live, wanted] = [live, wanted].map(|name| ComparedValue::Text(name.to_owned()));
    Some(Change { action, ..Change::new(Subject::Topology, ChangeClass::Changed, wanted, live) })
}

/// A slot moves unless a server that has it now is still in its shard afterwards.
fn slot_assignment_change(old: (&Model, &Deployment), new: (&Model, &Deployment)) -> Option<Change> {
    let (old_shards, new_shards) = (shards(old), shards(new));
    let kept = new_shards.iter().map(|(addresses, slots)| {
        let continued = old_shards.iter().filter(|(old, _)| !old.is_disjoint(addresses));
        continued.map(|(_, old)| old.intersection(slots).count()).max().unwrap_or(0)
    });
    let moved = usize::from(SLOT_COUNT) - kept.sum::<usize>();
    let [live, wanted] = [&old_shards, &new_shards].map(|all| ComparedValue::Text(all.len().to_string()));
    let change = Change::new(Subject::Slots(moved.to_string()), ChangeClass::Changed, wanted, live);
    let is_pinned = old.1.cluster_members().iter().all(|member| member.is_pinned);
    let note = "fewer slots move if you pin the nodes first: see `cachewright place`";
    (moved > 0 && !old_shards.is_empty() && !new_shards.is_empty())
        .then(|| if is_pinned { change } else { change.note(note) })
}

/// Reports replicas that change their shard, and copy all of its data.
fn membership_change(old: (&Model, &Deployment), new: (&Model, &Deployment)) -> Option<Change> {
    let (old_shards, new_shards) = (shards(old), shards(new));
    let sources = |(addresses, _): &ShardContent| {
        old_shards.iter().filter(|(old, _)| !old.is_disjoint(addresses)).count()
    };
    let [live, wanted] = ["as they are", "in other shards"].map(|text| ComparedValue::Text(text.to_owned()));
    let change = Change::new(Subject::Cluster, ChangeClass::Changed, wanted, live);
    new_shards.iter().any(|shard| sources(shard) > 1).then_some(change)
}

/// The addresses of a shard's servers, and its slots.
type ShardContent<'m> = (BTreeSet<(&'m str, u16)>, BTreeSet<u16>);

fn shards<'m>((model, deployment): (&'m Model, &Deployment)) -> Vec<ShardContent<'m>> {
    let Topology::Cluster { shards } = &deployment.topology else { return Vec::new() };
    let content = |shard: &Shard| {
        let nodes = shard.nodes().map(|index| &deployment.nodes[index]);
        let addresses = nodes.map(|node| (model.host(node.host).address.value.as_str(), node.port));
        (addresses.collect(), shard.slots.iter().collect())
    };
    shards.iter().map(content).collect()
}
