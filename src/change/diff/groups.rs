//! Deployment-level changes: topology and slot assignment.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::{Deployment, Model, Shard, ShardId, Topology};

use crate::change::types::{Action, Change, ChangeClass, ComparedValue, Subject};

pub(super) fn changes(old: &Model, new: &Model) -> Vec<(String, Change)> {
    let mut changes = Vec::new();
    for deployment in &new.deployments {
        let name = &deployment.name.value;
        let Some(previous) = old.deployments.iter().find(|other| other.name.value == *name) else { continue };
        let found = topology_change(previous, deployment)
            .into_iter()
            .chain(slot_assignment_change(previous, deployment));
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
    let advice = if is_cluster(previous) || is_cluster(deployment) {
        "set up a new deployment next to this one, copy the data, and move the clients"
    } else {
        "run `bootstrap.sh` once the servers run with the new files"
    };
    let [live, wanted] = [live, wanted].map(|name| ComparedValue::Text(name.to_owned()));
    Some(
        Change::new(Subject::Topology, ChangeClass::Changed, wanted, live)
            .action(Action::Manual(advice.to_owned())),
    )
}

fn slot_assignment_change(previous: &Deployment, deployment: &Deployment) -> Option<Change> {
    let (old_owners, new_owners) = (slot_owners(previous), slot_owners(deployment));
    let moved = old_owners
        .iter()
        .filter(|(slot, shard)| new_owners.get(slot).is_some_and(|other| other != *shard))
        .count();
    let count = |owners: &BTreeMap<u16, ShardId>| owners.values().collect::<BTreeSet<_>>().len();
    let (live, wanted) = (count(&old_owners), count(&new_owners));
    let advice = if wanted > live {
        "run `bootstrap.sh`, then `move-slots.sh`; fewer slots move if you pin the nodes first (docs/cluster.md)"
    } else {
        "run `move-slots.sh`"
    };
    let [live, wanted] = [live, wanted].map(|count| ComparedValue::Text(count.to_string()));
    let change = Change::new(Subject::Slots(moved.to_string()), ChangeClass::Changed, wanted, live);
    (moved > 0).then(|| change.action(Action::Manual(advice.to_owned())))
}

/// The shard of each slot.
fn slot_owners(deployment: &Deployment) -> BTreeMap<u16, ShardId> {
    let Topology::Cluster { shards } = &deployment.topology else { return BTreeMap::new() };
    let slots = |shard: &Shard| -> Vec<(u16, ShardId)> {
        let slots = shard.slots.0.iter().flat_map(|range| range.first..=range.last);
        slots.map(|slot| (slot, shard.id)).collect()
    };
    shards.iter().flat_map(slots).collect()
}
