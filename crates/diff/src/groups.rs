//! Deployment-level changes: topology and slot assignment.

use std::collections::BTreeSet;
use std::mem::discriminant;

use cachewright_change::memcached::PoolChange;
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Risk, Subject, backup};
use cachewright_diagnostic::pluralize;
use cachewright_model::{
    AnyNode, Deployment, Model, NoSecrets, Node, SLOT_COUNT, ServerConfig, Shard, Topology, ValueOrigin,
};
use cachewright_plan::moved_slots;

use super::{Diff, ServerPair};

/// Adds the changes of all deployments except those in `settled`, which have no nodes to compare.
pub(super) fn add_changes(old: &Model, new: &Model, settled: &[String], diff: &mut Diff<'_>) {
    for deployment in new.servers().filter(|deployment| !settled.contains(&deployment.name.value)) {
        let name = &deployment.name.value;
        let Some(previous) = old.servers().find(|other| other.name.value == *name) else { continue };
        let (before, after) = (shards(old, previous), shards(new, deployment));
        let moved = if before.is_empty() || after.is_empty() { 0 } else { moved_slots(old, new, name) };
        diff.moved_slots += moved;
        let layout = if moved > 0 {
            Some(slots_change(previous, [before.len(), after.len()], moved))
        } else {
            membership_change(&before, &after)
        };
        let is_removed = |node: &Node| diff.nodes.iter().any(|entry| std::ptr::eq(entry.node.node, node));
        // Only removed nodes are listed as those of the old spec.
        let is_replaced = previous.nodes.iter().all(is_removed);
        let of_access =
            if is_replaced { access_changes((old, previous), (new, deployment)) } else { Vec::new() };
        let found = topology_change(previous, deployment).into_iter().chain(layout).chain(of_access);
        diff.deployments
            .extend(found.map(|change| (name.clone(), change.with_span(Some(deployment.name.span)))));
    }
    for pool in new.memcached() {
        let previous = old.memcached().find(|other| other.name.value == pool.name.value);
        let change =
            previous.and_then(|previous| pool_change(&addresses(old, previous), &addresses(new, pool)));
        diff.deployments
            .extend(change.map(|change| (pool.name.value.clone(), change.with_span(Some(pool.name.span)))));
    }
}

/// By deployment. A new deployment counts too, because its backups have a new destination.
pub(super) fn backup_changes(old: &Model, new: &Model) -> Vec<(String, Change)> {
    let mut changes = Vec::new();
    for deployment in new.servers() {
        let previous = old.servers().find(|other| other.name.value == deployment.name.value);
        let change = backup::compare_specs(
            previous.and_then(|previous| previous.backup.as_ref()),
            deployment.backup.as_ref(),
        );
        changes.extend(change.map(|change| (deployment.name.value.clone(), change)));
    }
    changes
}

fn addresses<'m>(model: &'m Model, pool: &Deployment) -> Addresses<'m> {
    pool.nodes.iter().map(|node| (model.host(node.host).address.value.as_str(), node.port)).collect()
}

fn pool_change(before: &Addresses<'_>, after: &Addresses<'_>) -> Option<Change> {
    let kept = before.intersection(after).count();
    let hazard = PoolChange { kept, added: after.len() - kept, removed: before.len() - kept }.hazard()?;
    let live = ComparedValue::Text(pluralize(before.len(), "server"));
    let others = if before.len() == after.len() { ", at other addresses" } else { "" };
    let wanted = ComparedValue::Text(pluralize(after.len(), "server") + others);
    Some(Change::new(Subject::Topology, ChangeClass::Changed, wanted, live).risky(hazard))
}

/// How the new nodes of a deployment differ for its clients, if there is no node that both specs have.
fn access_changes(old: (&Model, &Deployment), new: (&Model, &Deployment)) -> Vec<Change> {
    let (Some(old_node), Some(new_node)) = (old.1.nodes.first(), new.1.nodes.first()) else {
        return Vec::new();
    };
    let nodes = [AnyNode::new(old.1, old_node), AnyNode::new(new.1, new_node)];
    let configs = [(old.0, &nodes[0]), (new.0, &nodes[1])]
        .map(|(model, node)| ServerConfig::from_node(model, node, *node.target(), &NoSecrets));
    let servers = ServerPair::new(nodes.each_ref(), configs);
    // Any new node has other addresses.
    let is_written = |name: &str| {
        servers.configs.iter().any(|config| matches!(config.setting(name).origin, ValueOrigin::Written(_)))
    };
    let mut changes = servers.changes();
    changes.retain(|change| match &change.subject {
        _ if !change.has_risk(Risk::Exposure) && !change.has_risk(Risk::Lockout) => false,
        Subject::Setting(name) => is_written(name),
        subject => matches!(subject, Subject::User(_)),
    });
    changes.into_iter().map(|change| Change { action: None, ..change }).collect()
}

pub(super) fn topology_change(previous: &Deployment, deployment: &Deployment) -> Option<Change> {
    if discriminant(&previous.topology) == discriminant(&deployment.topology) {
        return None;
    }
    let is_cluster = |deployment: &Deployment| deployment.in_cluster();
    let advice = "set up a new deployment next to this one, copy the data, and move the clients";
    let action = (is_cluster(previous) || is_cluster(deployment)).then(|| Action::Manual(advice.to_owned()));
    let [live, wanted] =
        [previous, deployment].map(|side| ComparedValue::Text(side.topology.name().to_owned()));
    Some(Change { action, ..Change::new(Subject::Topology, ChangeClass::Changed, wanted, live) })
}

fn slots_change(previous: &Deployment, [before, after]: [usize; 2], moved: usize) -> Change {
    let [live, wanted] = [before, after].map(|count| ComparedValue::Text(count.to_string()));
    let change = Change::new(Subject::Slots(moved.to_string()), ChangeClass::Changed, wanted, live);
    // Only the slots of new or removed shards must move. Each of their shares may be rounded up.
    let needed = usize::from(SLOT_COUNT).div_ceil(before.max(after)) * before.abs_diff(after);
    if moved > needed && !previous.cluster_members().iter().all(|member| member.is_pinned) {
        return change.note("fewer slots move if you pin the nodes first: see `place`");
    }
    change
}

/// Reports replicas that change their shard, and copy all of its data.
fn membership_change<'m>(before: &[Addresses<'m>], after: &[Addresses<'m>]) -> Option<Change> {
    let is_mixed = |shard: &Addresses<'m>| before.iter().filter(|old| !old.is_disjoint(shard)).count() > 1;
    let [live, wanted] = ["as they are", "in other shards"].map(|text| ComparedValue::Text(text.to_owned()));
    after.iter().any(is_mixed).then(|| Change::new(Subject::Cluster, ChangeClass::Changed, wanted, live))
}

/// The addresses of the servers of a shard or a pool.
type Addresses<'m> = BTreeSet<(&'m str, u16)>;

fn shards<'m>(model: &'m Model, deployment: &Deployment) -> Vec<Addresses<'m>> {
    let Topology::Cluster { shards } = &deployment.topology else { return Vec::new() };
    let addresses = |shard: &Shard| {
        let nodes = shard.nodes().map(|index| &deployment.nodes[index]);
        nodes.map(|node| (model.host(node.host).address.value.as_str(), node.port)).collect()
    };
    shards.iter().map(addresses).collect()
}
