//! The shard and role of each node of an imported cluster.

use std::collections::BTreeMap;

use cachewright_diagnostic::Span;
use cachewright_live::{ClusterNode, ClusterNodes};
use cachewright_model::peers::Resolver;
use cachewright_model::spec::raw::{RawTable, RawValue};

use super::groups::{ServerGroup, cluster_view};
use super::hosts::Hosts;
use super::instance::ImportedInstance;

/// The layout of a running cluster.
pub(super) struct ObservedLayout {
    pub(super) shards: usize,
    /// For each shard, rounded up.
    pub(super) replicas: usize,
    pub(super) pins: RawTable,
    /// The hosts of the nodes that only the others report.
    pub(super) more_hosts: Vec<String>,
    pub(super) assumptions: Vec<String>,
    /// What a spec cannot express: shards of different sizes, slots that are being moved, and nodes that were reset.
    pub(super) deviations: Vec<String>,
}

fn open_slot_note(cluster: &str, views: &[&ClusterNodes]) -> Option<String> {
    let open = views.iter().find_map(|view| view.myself().open_slots.first())?;
    Some(format!(
        "slot {} of `{cluster}` is being moved, which a spec cannot express: finish the move, and import again",
        open.slot
    ))
}

/// `member_hosts` has the host of each member. `None` if the cluster is imported from files, or has no slots yet.
///
/// A node that is down still belongs to its cluster. Without it in the spec, `apply` would remove it.
pub(super) fn observed_layout(
    group: &ServerGroup,
    instances: &[ImportedInstance<'_>],
    resolver: &Resolver,
    member_hosts: &[String],
    hosts: &mut Hosts<'_, '_>,
) -> Option<ObservedLayout> {
    let view = |index: &usize| cluster_view(&instances[*index]);
    let views: Vec<&ClusterNodes> = group.members.iter().map(view).collect::<Option<_>>()?;
    let mut unread: BTreeMap<&String, &ClusterNode> =
        views.iter().flat_map(|view| view.others()).map(|node| (&node.id, node)).collect();
    let mut nodes: Vec<(&ClusterNode, String, u16)> = Vec::new();
    let (name, mut deviations) = (&group.name, Vec::new());
    for ((view, host), index) in views.iter().zip(member_hosts).zip(&group.members) {
        let (own, port) = (view.myself(), instances[*index].port);
        // A node that was reset keeps the place that the others have for it.
        let former = group
            .line_for(*index, instances, resolver)
            .filter(|line| line.id != own.id || view.others().next().is_none());
        if former.is_some() {
            deviations.push(format!(
                "`{name}/{host}-{port}` was reset, but its cluster still lists it: the spec has it as a node of the cluster"
            ));
        }
        let line = former.unwrap_or(own);
        unread.remove(&own.id);
        unread.remove(&line.id);
        nodes.push((line, host.clone(), port));
    }
    let has_slots = |node: &ClusterNode| node.primary_id.is_none() && !node.slots.0.is_empty();
    let all = nodes.iter().map(|(node, ..)| *node).chain(unread.values().copied());
    let mut primaries: Vec<&ClusterNode> = all.filter(|node| has_slots(node)).collect();
    primaries.sort_by_key(|node| node.slots.iter().next());
    if primaries.is_empty() {
        return None;
    }

    let (mut more_hosts, mut assumptions) = (Vec::new(), Vec::new());
    let usual_port = nodes.first()?.2;
    for node in unread.into_values() {
        // Only the slots of a node without an address still need a place.
        if !node.has_address() && !has_slots(node) {
            let role = if node.primary_id.is_some() { "replica" } else { "node" };
            deviations.push(format!(
                "`{name}` still lists the {role} {}, which was reset or replaced and has no address: the spec lacks it",
                node.id.escape_debug()
            ));
            continue;
        }
        let (host, port) =
            (hosts.add(&node.host, "cache-1"), if node.port == 0 { usual_port } else { node.port });
        assumptions.push(format!(
            "`{name}/{host}-{port}` was not read: the spec has it because its cluster does. If it is gone for good, replace it"
        ));
        more_hosts.push(host.clone());
        nodes.push((node, host, port));
    }

    let shard_of =
        |node: &ClusterNode| primaries.iter().position(|primary| primary.id == node.shard_primary_id());
    // In a spec, all shards have the same size. Each starts with its primary here.
    let size = nodes.len().div_ceil(primaries.len());
    let mut sizes = vec![1_usize; primaries.len()];
    let mut placed = Vec::new();
    for (node, ..) in &nodes {
        let shard = shard_of(node).filter(|shard| has_slots(node) || sizes[*shard] < size);
        if let Some(shard) = shard
            && !has_slots(node)
        {
            sizes[shard] += 1;
        }
        placed.push(shard);
    }
    let mut pins = RawTable::default();
    for ((node, host, port), shard) in nodes.into_iter().zip(placed) {
        // This one has no shard, like a dead primary after a failover, or it has migrated to a full one.
        let shard = if let Some(shard) = shard {
            shard
        } else {
            let smallest = (0..sizes.len()).min_by_key(|shard| sizes[*shard])?;
            sizes[smallest] += 1;
            // A dead primary becomes a replica by itself when it returns.
            let is_dead_primary =
                shard_of(node).is_none() && !views.iter().any(|view| view.myself().id == node.id);
            let notes = if is_dead_primary { &mut assumptions } else { &mut deviations };
            notes.push(format!(
                "the shards of a spec have the same size, so `{name}/{host}-{port}` becomes a replica in shard {}",
                smallest + 1
            ));
            smallest
        };
        let mut pin = pin(&host, port, shard + 1, has_slots(node));
        if has_slots(node) {
            pin.set("slots", RawValue::Text(node.slots.to_string()), Span::default());
        }
        pins.set(&format!("{host}-{port}"), RawValue::Table(pin), Span::default());
    }
    deviations.extend(open_slot_note(name, &views));
    if sizes.iter().any(|own| *own < size) {
        deviations.push(format!(
            "the shards of `{name}` differ in size, which a spec cannot express: it adds replicas to the smaller ones"
        ));
    }
    Some(ObservedLayout {
        shards: primaries.len(),
        replicas: size - 1,
        pins,
        more_hosts,
        assumptions,
        deviations,
    })
}

/// A pin for each node of a cluster, primaries first.
pub(super) fn guessed_pins(
    group: &ServerGroup,
    instances: &[ImportedInstance<'_>],
    hosts: &[String],
    shards: usize,
) -> RawTable {
    let mut pins = RawTable::default();
    for (index, (member, host)) in group.members.iter().zip(hosts).enumerate() {
        let port = instances[*member].port;
        let pin = pin(host, port, index % shards + 1, index < shards);
        pins.set(&format!("{host}-{port}"), RawValue::Table(pin), Span::default());
    }
    pins
}

fn pin(host: &str, port: u16, shard: usize, is_primary: bool) -> RawTable {
    let mut pin = RawTable::default();
    let mut set = |key: &str, value: RawValue| pin.set(key, value, Span::default());
    set("host", RawValue::Text(host.to_owned()));
    set("port", RawValue::Integer(port.into()));
    set("shard", RawValue::Integer(shard.try_into().unwrap_or(1)));
    set("role", RawValue::Text(if is_primary { "primary" } else { "replica" }.to_owned()));
    pin
}
