//! Builds the `pins` of an imported cluster, which fix the host, port, shard and role of each node.
//!
//! A *view* is one node's reply to `CLUSTER NODES`. It has a *line* for each node of the cluster.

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
    /// The number of replicas per shard, rounded up.
    pub(super) replicas: usize,
    pub(super) pins: RawTable,
    /// The hosts of the nodes that were not read, but that other nodes list.
    pub(super) more_hosts: Vec<String>,
    /// Guesses that the user should confirm.
    pub(super) assumptions: Vec<String>,
    /// What a spec cannot express: shards of different sizes, slots that are being moved, and nodes that were reset.
    pub(super) deviations: Vec<String>,
}

/// A node that gets a pin.
struct PinnedNode<'i> {
    /// Its line in `CLUSTER NODES`.
    line: &'i ClusterNode,
    /// The name of its host in the spec.
    host: String,
    port: u16,
}

impl PinnedNode<'_> {
    fn name(&self) -> String {
        format!("{}-{}", self.host, self.port)
    }
}

/// Pins each node of a running cluster where it is now: first the nodes that were read, then those that only others list.
///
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
    let cluster = &group.name;
    let views: Vec<&ClusterNodes> =
        group.members.iter().map(|index| cluster_view(&instances[*index])).collect::<Option<_>>()?;

    // Starts with all listed nodes, by ID. The loop removes those that we have read.
    let mut unread: BTreeMap<&String, &ClusterNode> =
        views.iter().flat_map(|view| view.others()).map(|node| (&node.id, node)).collect();
    let mut nodes = Vec::new();
    let mut deviations = Vec::new();
    for ((view, host), index) in views.iter().zip(member_hosts).zip(&group.members) {
        let myself = view.myself();
        let port = instances[*index].port;
        // A node that was reset has a new ID, or knows no other node. It keeps the place that the others list for it.
        let before_reset = group
            .line_for(*index, instances, resolver)
            .filter(|line| line.id != myself.id || view.others().next().is_none());
        if before_reset.is_some() {
            deviations.push(format!(
                "`{cluster}/{host}-{port}` was reset, but its cluster still lists it, so the spec keeps the node, and \
                 `apply` would add it to the cluster again. If you no longer want the node, remove it from the spec"
            ));
        }
        let line = before_reset.unwrap_or(myself);
        unread.remove(&myself.id);
        unread.remove(&line.id);
        nodes.push(PinnedNode { line, host: host.clone(), port });
    }

    let all_lines = nodes.iter().map(|node| node.line).chain(unread.values().copied());
    let mut primaries: Vec<&ClusterNode> = all_lines.filter(|line| serves_slots(line)).collect();
    // Shards are numbered in the order of their first slots.
    primaries.sort_by_key(|primary| primary.slots.iter().next());
    if primaries.is_empty() {
        return None;
    }

    let mut layout = ObservedLayout {
        shards: primaries.len(),
        replicas: 0,
        pins: RawTable::default(),
        more_hosts: Vec::new(),
        assumptions: Vec::new(),
        deviations,
    };
    let usual_port = nodes.first()?.port;
    for line in unread.into_values() {
        nodes.extend(layout.add_unread_node(cluster, line, usual_port, hosts));
    }
    layout.assign_shards(cluster, &nodes, &primaries, &views)?;
    Some(layout)
}

impl ObservedLayout {
    /// Adds the host of a node that only other nodes list. `None` if the node is left out of the spec.
    fn add_unread_node<'i>(
        &mut self,
        cluster: &str,
        line: &'i ClusterNode,
        usual_port: u16,
        hosts: &mut Hosts<'_, '_>,
    ) -> Option<PinnedNode<'i>> {
        // A node without an address is only kept if it has slots, because those need a place in the spec.
        if !line.has_address() && !serves_slots(line) {
            let role = if line.primary_id.is_some() { "replica" } else { "node" };
            self.deviations.push(format!(
                "`{cluster}` still lists the {role} {}, which was reset or replaced and has no address: the spec leaves it out",
                line.id.escape_debug()
            ));
            return None;
        }
        let host = hosts.add(&line.host, "cache-1");
        let port = if line.port == 0 { usual_port } else { line.port };
        self.assumptions.push(format!(
            "`{cluster}/{host}-{port}` was not read, but the other cluster nodes list it, so it is in the spec. If it is gone for good, replace it"
        ));
        self.more_hosts.push(host.clone());
        Some(PinnedNode { line, host, port })
    }

    /// Sets `pins` and `replicas`. All shards of a spec have the same size, so some replicas may have to move.
    ///
    /// `primaries` has the primary of each shard, and `views` the replies of the nodes that we have read.
    fn assign_shards(
        &mut self,
        cluster: &str,
        nodes: &[PinnedNode<'_>],
        primaries: &[&ClusterNode],
        views: &[&ClusterNodes],
    ) -> Option<()> {
        let shard_size = nodes.len().div_ceil(primaries.len());
        self.replicas = shard_size - 1;

        // Each shard starts with its primary. A replica stays in its shard if there is room.
        let mut sizes = vec![1_usize; primaries.len()];
        let mut kept_shards = Vec::new();
        for node in nodes {
            kept_shards.push(match current_shard(node.line, primaries) {
                Some(shard) if serves_slots(node.line) => Some(shard),
                Some(shard) if sizes[shard] < shard_size => {
                    sizes[shard] += 1;
                    Some(shard)
                }
                _ => None,
            });
        }

        // Each remaining node joins the smallest shard.
        for (node, kept_shard) in nodes.iter().zip(kept_shards) {
            let shard = if let Some(shard) = kept_shard {
                shard
            } else {
                // The node has no shard, like a dead primary after a failover, or it has migrated to a full one.
                let smallest = (0..sizes.len()).min_by_key(|shard| sizes[*shard])?;
                sizes[smallest] += 1;
                // A dead primary becomes a replica by itself when it returns.
                let was_read = views.iter().any(|view| view.myself().id == node.line.id);
                let is_dead_primary = current_shard(node.line, primaries).is_none() && !was_read;
                let notes = if is_dead_primary { &mut self.assumptions } else { &mut self.deviations };
                notes.push(format!(
                    "all shards of a spec have the same number of replicas, so `{cluster}/{}` becomes a replica in shard {}",
                    node.name(),
                    smallest + 1
                ));
                smallest
            };
            let is_primary = serves_slots(node.line);
            let mut pin = pin(&node.host, node.port, shard + 1, is_primary);
            if is_primary {
                pin.set("slots", RawValue::Text(node.line.slots.to_string()), Span::default());
            }
            self.pins.set(&node.name(), RawValue::Table(pin), Span::default());
        }

        self.deviations.extend(open_slot_note(cluster, views));
        if sizes.iter().any(|size| *size < shard_size) {
            self.deviations.push(format!(
                "the shards of `{cluster}` have different numbers of replicas, which a spec cannot express: the spec adds replicas to the smaller shards"
            ));
        }
        Some(())
    }
}

/// Whether the node is a primary with at least one slot.
fn serves_slots(node: &ClusterNode) -> bool {
    node.primary_id.is_none() && !node.slots.0.is_empty()
}

/// The position in `primaries` of the node itself, or of its primary.
fn current_shard(node: &ClusterNode, primaries: &[&ClusterNode]) -> Option<usize> {
    primaries.iter().position(|primary| primary.id == node.shard_primary_id())
}

fn open_slot_note(cluster: &str, views: &[&ClusterNodes]) -> Option<String> {
    let open = views.iter().find_map(|view| view.myself().open_slots.first())?;
    Some(format!(
        "slot {} of `{cluster}` is being moved, which a spec cannot express: finish the slot migration, and import again",
        open.slot
    ))
}

/// A pin for each node of a cluster whose layout is unknown. The first `shards` members become the primaries.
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
