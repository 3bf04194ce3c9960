//! Changes of a deployment as a whole: its topology, and the slots and shards of a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::ptr;

use cachewright_change::risks::{Harm, empty_promotion};
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Hazard, Risk, Subject};
use cachewright_model::{AnyNode, Deployment, Model, Node, Origin, SLOT_COUNT, Slots, Topology};
use cachewright_plan::moved_slots;

use super::platforms::changed;
use super::{Diff, NodeDiff, ServerPair, declared_config};

/// Adds the changes of all deployments that both specs have, except those in `skipped`. `diff` must already have the
/// changes of the nodes.
pub(super) fn add_changes(old: &Model, new: &Model, skipped: &[String], diff: &mut Diff<'_>) {
    let old_deployments: BTreeMap<&String, &Deployment> =
        old.servers().map(|old| (&old.name.value, old)).collect();
    // The only old nodes that a diff refers to are those that the edit removes.
    let in_diff: BTreeSet<*const Node> =
        diff.nodes.iter().map(|entry| ptr::from_ref(entry.node.node)).collect();
    for deployment in new.servers().filter(|deployment| !skipped.contains(&deployment.name.value)) {
        let name = &deployment.name.value;
        let Some(&previous) = old_deployments.get(name) else { continue };
        let mut changes = Vec::from_iter(topology_change(previous, deployment));
        changes.extend(replica_of_change(previous, deployment));

        let old_shards = shards(old, previous);
        let new_shards = shards(new, deployment);
        let stays_cluster = !old_shards.is_empty() && !new_shards.is_empty();
        let is_unchanged = old_shards == new_shards && slots(previous) == slots(deployment);
        let moved = if stays_cluster && !is_unchanged { moved_slots(old, new, name) } else { 0 };
        diff.moved_slots += moved;
        if moved > 0 {
            let mut change = slots_change(previous, [old_shards.len(), new_shards.len()], moved);
            let has_time_series =
                |node| declared_config(old, &AnyNode::new(previous, node)).has_time_series();
            if previous.nodes.first().is_some_and(has_time_series) {
                change = change.risky(Harm::LostCompactionRules.hazard());
            }
            changes.push(change);
        } else {
            changes.extend(membership_change(&old_shards, &new_shards));
        }

        // With all nodes replaced, no pair of nodes was compared, and a change of access would go unnoticed.
        if previous.nodes.iter().all(|node| in_diff.contains(&ptr::from_ref(node))) {
            changes.extend(access_changes((old, previous), (new, deployment)));
        }
        changes.extend(empty_replica(deployment, diff));
        changes.extend(proxy_change((old, previous), (new, deployment)));
        for change in changes {
            diff.deployments.push((name.clone(), change.with_span(Some(deployment.name.span))));
        }
    }

    for pool in new.memcached() {
        let Some(previous) = old.memcached().find(|other| other.name.value == pool.name.value) else {
            continue;
        };
        if let Some(change) = super::pool::change((old, previous), (new, pool)) {
            diff.deployments.push((pool.name.value.clone(), change.with_span(Some(pool.name.span))));
        }
    }
}

/// Reports a proxy that comes, goes or moves, or that must learn of other nodes.
fn proxy_change(
    (old, previous): (&Model, &Deployment),
    (new, deployment): (&Model, &Deployment),
) -> Option<Change> {
    let before = old.proxy_address(previous);
    let after = new.proxy_address(deployment);
    let mut change = if before == after {
        let checked = |model, deployment| {
            (addresses(model, deployment), model.sentinels_of(deployment).map(|set| addresses(model, set)))
        };
        if after.is_none() || checked(old, previous) == checked(new, deployment) {
            return None;
        }
        changed("proxy", "the old nodes".to_owned(), "the new nodes".to_owned())
            .note("it only finds a primary that its file lists")
    } else {
        let [from, to] =
            [&before, &after].map(|address| address.as_ref().map_or("none".to_owned(), ToString::to_string));
        changed("proxy", from, to)
    };
    if before.is_some() && before != after {
        change =
            change.risky(Hazard::new([Risk::Lockout], "clients of the proxy's old address cannot connect"));
    }
    if deployment.platform.has_hosts() {
        change = change.action(Action::Manual("update HAProxy by hand".to_owned()));
    }
    Some(change)
}

/// Reports a server that starts without keys, and can be promoted like that. Under our units, the steps have this risk.
fn empty_replica(deployment: &Deployment, diff: &Diff<'_>) -> Option<Change> {
    if deployment.platform.has_units() {
        return None;
    }
    let starts_empty = |entry: &&NodeDiff<'_>| {
        let is_new =
            |change: &Change| change.subject == Subject::Server && change.live == ComparedValue::Absent;
        let is_emptied = |change: &Change| change.needs_restart() && !entry.node.config.saves_data();
        std::ptr::eq(entry.node.deployment, deployment)
            && entry.changes.iter().any(|change| is_new(change) || is_emptied(change))
    };
    let warning = diff.nodes.iter().filter(starts_empty).find_map(|entry| empty_promotion(&entry.node))?;
    let wanted = ComparedValue::Text("a replica starts empty".to_owned());
    let change = Change::new(Subject::Data, ChangeClass::Changed, wanted, ComparedValue::Unknown);
    Some(change.risky(Hazard::new([Risk::DataLoss], warning)))
}

fn addresses<'m>(model: &'m Model, pool: &Deployment) -> Addresses<'m> {
    pool.nodes.iter().map(|node| (model.host(node.host).address.value.as_str(), node.port)).collect()
}

/// The changes that expose a deployment or lock its clients out, for a deployment whose nodes are all replaced. No old
/// node is paired with a new one then, so the first node of each side represents it.
fn access_changes(
    (old_model, old): (&Model, &Deployment),
    (new_model, new): (&Model, &Deployment),
) -> Vec<Change> {
    let (Some(old_node), Some(new_node)) = (old.nodes.first(), new.nodes.first()) else {
        return Vec::new();
    };
    let old_node = AnyNode::new(old, old_node);
    let new_node = AnyNode::new(new, new_node);
    let configs = [declared_config(old_model, &old_node), declared_config(new_model, &new_node)];
    let servers = ServerPair::new([&old_node, &new_node], configs);

    let mut changes = servers.changes();
    changes.retain(|change| change.has_risk(Risk::Exposure) || change.has_risk(Risk::Lockout));
    changes.retain(|change| match &change.subject {
        // Derived settings, such as addresses, differ on any new node. Only those that the spec sets itself count.
        Subject::Setting(name) => {
            servers.configs.iter().any(|config| matches!(config.in_effect(name).origin, Origin::Written(_)))
        }
        subject => matches!(subject, Subject::User(_)),
    });
    changes.into_iter().map(|change| Change { action: None, ..change }).collect()
}

/// A change of the kind of topology. From or to a cluster, it has to be made by hand.
pub(super) fn topology_change(previous: &Deployment, deployment: &Deployment) -> Option<Change> {
    if discriminant(&previous.topology) == discriminant(&deployment.topology) {
        return None;
    }
    let advice = "set up a new deployment next to this one, copy the data, and move the clients";
    let action =
        (previous.in_cluster() || deployment.in_cluster()).then(|| Action::Manual(advice.to_owned()));
    let [live, wanted] =
        [previous, deployment].map(|side| ComparedValue::Text(side.topology.name().to_owned()));
    Some(Change { action, ..Change::new(Subject::Topology, ChangeClass::Changed, wanted, live) })
}

/// A change of `replica-of`. Under our units, the steps say what it takes and risks.
fn replica_of_change(previous: &Deployment, deployment: &Deployment) -> Option<Change> {
    if previous.replica_of == deployment.replica_of {
        return None;
    }
    let [live, wanted] = [previous, deployment].map(|side| match &side.replica_of {
        Some(primary) => ComparedValue::Replica { primary: primary.clone(), is_link_down: false },
        None => ComparedValue::Primary,
    });
    let change = Change::new(Subject::Role, ChangeClass::Changed, wanted, live);
    if deployment.platform.has_units() {
        return Some(change);
    }
    let warning = if deployment.replica_of.is_some() {
        "the servers replace their keys with a copy of that primary's, and refuse writes"
    } else {
        "cut over before you roll out the files: a server that becomes the primary in another way misses the last writes"
    };
    let action = Action::Manual(
        "run `cachewright apply` with this spec: see `cachewright explain import#move-the-data-to-new-servers`".to_owned(),
    );
    Some(change.action(action).risky(Hazard::new([Risk::DataLoss], warning)))
}

/// The change from `before` to `after` shards, in which `moved` slots get another owner.
fn slots_change(previous: &Deployment, [before, after]: [usize; 2], moved: usize) -> Change {
    let [live, wanted] = [before, after].map(|count| ComparedValue::Text(count.to_string()));
    let change = Change::new(Subject::Slots(moved.to_string()), ChangeClass::Changed, wanted, live);
    // Only the slots of new or removed shards must move. Each of their shares may be rounded up.
    let needed = usize::from(SLOT_COUNT).div_ceil(before.max(after)) * before.abs_diff(after);
    // Nodes that are not pinned to a shard may be placed anew, which moves more slots than needed.
    if moved > needed && !previous.cluster_members().iter().all(|member| member.is_pinned) {
        return change.note(
            "fewer slots move if you pin the existing nodes to their shards before this edit: see `place`",
        );
    }
    change
}

/// Reports replicas that change their shard, and copy all of its data.
fn membership_change<'m>(before: &[Addresses<'m>], after: &[Addresses<'m>]) -> Option<Change> {
    let mixes_old_shards =
        after.iter().any(|shard| before.iter().filter(|old| !old.is_disjoint(shard)).count() > 1);
    if !mixes_old_shards {
        return None;
    }
    let live = ComparedValue::Text("current shards".to_owned());
    let wanted = ComparedValue::Text("some nodes change their shard".to_owned());
    Some(Change::new(Subject::Cluster, ChangeClass::Changed, wanted, live))
}

/// The addresses of the servers of a shard or a pool.
type Addresses<'m> = BTreeSet<(&'m str, u16)>;

/// The slots of each shard. Empty unless the deployment is a cluster.
fn slots(deployment: &Deployment) -> Vec<&Slots> {
    let Topology::Cluster { shards } = &deployment.topology else { return Vec::new() };
    shards.iter().map(|shard| &shard.slots).collect()
}

/// The addresses in each shard. Empty unless the deployment is a cluster.
fn shards<'m>(model: &'m Model, deployment: &Deployment) -> Vec<Addresses<'m>> {
    let Topology::Cluster { shards } = &deployment.topology else { return Vec::new() };
    let mut all = Vec::new();
    for shard in shards {
        let nodes = shard.nodes().map(|index| &deployment.nodes[index]);
        all.push(nodes.map(|node| (model.host(node.host).address.value.as_str(), node.port)).collect());
    }
    all
}
