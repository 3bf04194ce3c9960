//! Places the nodes of a cluster: a pure function of the hosts, the shard and replica counts, and the pins. The same
//! input gives the same placement everywhere. This module assigns hosts, ports and hash slots; it does not resolve
//! names or decide how serious a problem is.
//!
//! The goals, in this order:
//! 1. if the list has as many hosts as there are nodes, each entry gets one node;
//! 2. no replica on its primary's machine, if possible;
//! 3. no replica in its primary's zone, if possible;
//! 4. primaries spread over zones, then over machines; the nodes of a shard over zones and machines;
//! 5. nodes spread evenly over the hosts.
//!
//! Without pins, 2 and 3 are met whenever possible: nodes sorted by zone and machine are assigned to shards
//! round-robin. If that still leaves a replica with its primary (large shards in few zones), `separate` constructs an
//! exact solution.
//!
//! A *pin* fixes a node's host, port, shard and role in the spec. Hosts are identified by their index in `HostTable`. A
//! host's *load* is its number of nodes. A (failure) *domain* is a machine or a zone. A shard is the list of its nodes' hosts.

mod hosts;
mod loads;
mod pins;
mod primaries;
mod problem;
mod repin;
pub mod report;
pub(crate) mod request;
mod round_robin;
mod running;
mod separate;
mod shares;
pub(crate) mod slots;
#[cfg(test)]
mod tests;
mod unpinned;

use cachewright_diagnostic::Spanned;

use self::hosts::HostTable;
pub(crate) use self::pins::Pin;
pub(crate) use self::problem::PlacementProblem;
pub use self::repin::repin;
pub(crate) use self::request::{MAX_SHARDS, PlacementHost, PlacementRequest};
pub use self::running::{RunningNode, shard_primaries};
pub use self::shares::{ShardSlots, wanted_slots};
pub(crate) use self::slots::InvalidSlots;
use self::unpinned::place_unpinned;
use crate::spec::PinRole;
use crate::{HostId, Slots};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PlacedNode {
    /// The name: the pin's, or `HOST-PORT`.
    pub name: String,
    pub host: HostId,
    /// The port for clients.
    pub port: u16,
    /// The shard, counted from 1.
    pub shard: u16,
    /// The initial role.
    pub role: PinRole,
    /// The name and span of its pin, if it has one.
    pub pin: Option<Spanned<String>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PlacedShard {
    /// The number, counted from 1.
    pub number: u16,
    /// The nodes as indexes in [`Placement::nodes`], the initial primary first. Empty if there are no hosts.
    pub nodes: Vec<usize>,
    pub slots: Slots,
    pub has_pinned_slots: bool,
}

/// A placed cluster. It may be incomplete if there are problems.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Placement {
    /// The nodes, by shard, with the primary first.
    pub nodes: Vec<PlacedNode>,
    /// The shards by number.
    pub shards: Vec<PlacedShard>,
    /// What is wrong, in the order of pins and shards.
    pub problems: Vec<PlacementProblem>,
}

/// A node that has been assigned to a host. Only pinned nodes already have a port and a name.
#[derive(Debug, Clone)]
struct AssignedNode {
    host_index: usize,
    pin: Option<Pin>,
}

/// Places a cluster. Without hosts the result has no nodes.
pub(crate) fn place(request: &PlacementRequest<'_>) -> Placement {
    let host_table = HostTable::new(request.hosts);
    let mut problems = Vec::new();
    let pins = pins::valid_pins(request, &host_table, &mut problems);
    if host_table.is_empty() {
        return Placement { problems, ..Placement::default() };
    }

    let shard_count = usize::from(request.shards);
    let size = usize::from(request.replicas) + 1;
    let shards = if pins.is_empty() {
        place_without_pins(&host_table, shard_count, size).into_iter().map(unpinned_nodes).collect()
    } else {
        place_unpinned(&host_table, shard_count, size, &pins)
    };

    let mut layout_problems = Vec::new();
    problem::find_colocated(&host_table, &shards, &mut layout_problems);
    let slots = slots::assign(&shards, &mut layout_problems);
    let nodes = assign_names_and_ports(request, &host_table, &shards, &mut layout_problems);
    // After an invalid pin, other problems are just consequences.
    if problems.is_empty() {
        problems = layout_problems;
    }
    Placement { nodes, shards: placed_shards(&shards, slots), problems }
}

fn unpinned_nodes(hosts: Vec<usize>) -> Vec<AssignedNode> {
    hosts.into_iter().map(|host_index| AssignedNode { host_index, pin: None }).collect()
}

/// The shards, with the indexes that their nodes have when all shards are listed one after the other.
fn placed_shards(shards: &[Vec<AssignedNode>], slots: Vec<Slots>) -> Vec<PlacedShard> {
    let mut placed = Vec::new();
    let mut first_node = 0;
    for ((shard, slots), number) in shards.iter().zip(slots).zip(1..) {
        let nodes = (first_node..first_node + shard.len()).collect();
        first_node += shard.len();
        let has_pinned_slots =
            shard.iter().filter_map(|node| node.pin.as_ref()).any(|pin| pin.slots.is_some());
        placed.push(PlacedShard { number, nodes, slots, has_pinned_slots });
    }
    placed
}

/// Places a cluster that has no pins. Returns the hosts of each shard, the primary's first.
fn place_without_pins(host_table: &HostTable, shard_count: usize, size: usize) -> Vec<Vec<usize>> {
    let loads = loads::loads(host_table, shard_count, size);
    let initial = round_robin::round_robin(host_table, &loads, shard_count);
    let mut shards = primaries::choose(host_table, initial);
    // Try zones first: a replica in another zone is on another machine too.
    for domain_of in [&host_table.zone_of, &host_table.machine_of] {
        if primaries::colocated_pairs(domain_of, &shards) > 0
            && let Some(separated) = separate::separate(host_table, domain_of, &loads, shard_count, size)
        {
            shards = separated;
            break;
        }
    }
    // The primary of shard 1 is on the first host, that of shard 2 on the next, as people expect.
    let mut shards = interleave(host_table, shards);
    for shard in &mut shards {
        shard[1..].sort_unstable();
    }
    shards
}

/// Orders shards so that their primaries cycle through the hosts in spec order.
fn interleave(host_table: &HostTable, shards: Vec<Vec<usize>>) -> Vec<Vec<usize>> {
    // Sort by how many primaries the host has had so far, then by host: every host's first shard comes before any
    // host's second.
    let mut primaries_on_host = vec![0usize; host_table.len()];
    let mut keyed: Vec<_> = shards
        .into_iter()
        .map(|shard| {
            let primary = shard[0];
            primaries_on_host[primary] += 1;
            (primaries_on_host[primary], primary, shard)
        })
        .collect();
    keyed.sort();
    keyed.into_iter().map(|(_, _, shard)| shard).collect()
}

/// Assigns ports and names. Ports count up from the base port, first for primaries, then for replicas.
fn assign_names_and_ports(
    request: &PlacementRequest<'_>,
    host_table: &HostTable,
    shards: &[Vec<AssignedNode>],
    problems: &mut Vec<PlacementProblem>,
) -> Vec<PlacedNode> {
    let mut allocator = pins::PortAllocator::new(request, host_table, shards.iter().flatten());
    let primaries: Vec<_> =
        shards.iter().map(|shard| shard.first().map(|node| allocator.allocate(node))).collect();

    let mut nodes = Vec::new();
    for ((shard, mut primary), number) in shards.iter().zip(primaries).zip(1..) {
        for node in shard {
            // The first node of a shard is its primary.
            let (role, (name, port)) = match primary.take() {
                Some(name_and_port) => (PinRole::Primary, name_and_port),
                None => (PinRole::Replica, allocator.allocate(node)),
            };
            let pin = node.pin.as_ref().map(|pin| pin.name.clone());
            nodes.push(PlacedNode {
                name,
                host: host_table.id(node.host_index),
                port,
                shard: number,
                role,
                pin,
            });
        }
    }
    problems.extend(allocator.exhausted());
    nodes
}
