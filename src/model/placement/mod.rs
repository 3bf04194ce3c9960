//! Places the nodes of a cluster: a pure function of the hosts, the numbers and the pins. The same input gives the
//! same placement everywhere. This module has the algorithm, the slots and the text of pins; it does not resolve
//! names or decide how serious a problem is.
//!
//! The goals, in this order:
//! 1. if the list has as many hosts as there are nodes, each entry gets one node;
//! 2. no replica on its primary's machine, if possible;
//! 3. no replica in its primary's zone, if possible;
//! 4. primaries spread over zones, then over machines; the nodes of a shard over zones and machines;
//! 5. nodes spread evenly over the hosts.
//!
//! Without pins, 2 and 3 are reached whenever possible: nodes sorted by zone and machine are dealt to the shards like
//! cards, which splits every zone and machine as evenly as possible. If that still leaves a pair together (large
//! shards in few zones), `separate` constructs an exact solution.

mod complete;
mod deal;
mod hosts;
mod layer;
mod loads;
mod pins;
mod primaries;
mod problem;
mod repin;
mod separate;
mod slots;
#[cfg(test)]
mod tests;

use crate::diagnostic::At;
use crate::spec::{Named, PinRole, PinSpec};

use super::topology::{HostId, Slots};
pub use layer::pins_of;
pub use pins::Pin;
pub use problem::Problem;
pub use repin::repin;
pub use slots::{BadSlots, even_slots};

use complete::complete;
use hosts::Sites;

/// The highest port of a cluster node: its bus port is 10,000 higher (`CLUSTER_PORT_INCR`, cluster.h).
const MAX_PORT: u16 = 55_535;

/// A host that a deployment lists. It may be listed several times.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlaceHost<'a> {
    /// The host.
    pub id: HostId,
    /// Its name.
    pub name: &'a str,
    /// Its address; hosts with one address are one machine.
    pub address: &'a str,
    /// Its zone; without one, its machine is a zone of its own.
    pub zone: Option<&'a str>,
}

/// A cluster to place.
#[derive(Debug, Clone)]
pub struct Request<'a> {
    /// The hosts in the order of the spec, with repetitions.
    pub hosts: &'a [PlaceHost<'a>],
    /// The number of shards, 1 to 1000.
    pub shards: u16,
    /// Replicas of each shard, 0 to 100.
    pub replicas: u16,
    /// The first port on each machine; further nodes count up from it.
    pub port: u16,
    /// The pins, by node name.
    pub pins: &'a Named<PinSpec>,
}

/// A placed node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacedNode {
    /// Its name: the pin's, or `HOST-PORT`.
    pub name: String,
    /// Its host.
    pub host: HostId,
    /// The port for clients.
    pub port: u16,
    /// Its shard, counted from 1.
    pub shard: u16,
    /// Its initial role.
    pub role: PinRole,
    /// The place of its pin.
    pub pin: Option<At<String>>,
}

/// A placed shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacedShard {
    /// Its number, counted from 1.
    pub number: u16,
    /// Its nodes as indexes in [`Placement::nodes`], the initial primary first. Empty if there are no hosts.
    pub nodes: Vec<usize>,
    /// Its slots.
    pub slots: Slots,
}

/// A placed cluster, as far as it could be placed, and what is wrong with it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Placement {
    /// The nodes, by shard, with the primary first.
    pub nodes: Vec<PlacedNode>,
    /// The shards by number.
    pub shards: Vec<PlacedShard>,
    /// What is wrong, in the order of pins and shards.
    pub problems: Vec<Problem>,
}

/// A node with a site. Only pinned nodes already have a port and a name.
#[derive(Debug, Clone)]
struct SitedNode {
    site: usize,
    pin: Option<Pin>,
}

/// Places a cluster. Without hosts the result has no nodes.
pub fn place(request: &Request<'_>) -> Placement {
    let sites = Sites::new(request.hosts);
    let mut problems = Vec::new();
    let pins = pins::valid_pins(request, &sites, &mut problems);
    if sites.is_empty() {
        return Placement { problems, ..Placement::default() };
    }
    let (shards, size) = (usize::from(request.shards), usize::from(request.replicas) + 1);
    let groups = if pins.is_empty() {
        let groups = fresh(&sites, shards, size);
        let nodes = |group: Vec<usize>| group.into_iter().map(|site| SitedNode { site, pin: None }).collect();
        groups.into_iter().map(nodes).collect()
    } else {
        complete(&sites, shards, size, &pins)
    };
    let mut found = Vec::new();
    problem::find_shared(&sites, &groups, &mut found);
    let slots = slots::assign(&groups, &mut found);
    let (nodes, members) = name_nodes(request, &sites, groups, &mut found);
    // After an invalid pin, other problems are just consequences.
    if problems.is_empty() {
        problems = found;
    }
    let shards = members
        .into_iter()
        .zip(slots)
        .zip(1..)
        .map(|((nodes, slots), number)| PlacedShard { number, nodes, slots })
        .collect();
    Placement { nodes, shards, problems }
}

/// The sites of each shard without pins, the primary's first.
fn fresh(sites: &Sites, shards: usize, size: usize) -> Vec<Vec<usize>> {
    let loads = loads::loads(sites, shards, size);
    let dealt = deal::deal(sites, &loads, shards);
    let mut groups = primaries::choose(sites, dealt);
    for level in [&sites.zone, &sites.machine] {
        if primaries::pairs(level, &groups) > 0
            && let Some(apart) = separate::separate(sites, level, &loads, shards, size)
        {
            groups = apart;
            break;
        }
    }
    // The primary of shard 1 is on the first host, that of shard 2 on the next, as people expect.
    let mut groups = interleave(sites, groups);
    for group in &mut groups {
        group[1..].sort_unstable();
    }
    groups
}

/// Orders shards by their primaries: first one for each site in the order of the spec, then the second ones.
fn interleave(sites: &Sites, groups: Vec<Vec<usize>>) -> Vec<Vec<usize>> {
    let mut seen = vec![0usize; sites.len()];
    let mut keyed: Vec<_> = groups
        .into_iter()
        .map(|group| {
            let primary = group[0];
            seen[primary] += 1;
            (seen[primary], primary, group)
        })
        .collect();
    keyed.sort();
    keyed.into_iter().map(|(_, _, group)| group).collect()
}

/// Assigns ports and names. Ports count up from the base port, first for primaries, then for replicas.
fn name_nodes(
    request: &Request<'_>,
    sites: &Sites,
    groups: Vec<Vec<SitedNode>>,
    problems: &mut Vec<Problem>,
) -> (Vec<PlacedNode>, Vec<Vec<usize>>) {
    let mut namer = pins::Namer::new(request, sites, groups.iter().flatten());
    let primaries: Vec<_> = groups.iter().map(|group| group.first().map(|node| namer.place(node))).collect();
    let (mut nodes, mut members) = (Vec::new(), Vec::new());
    for ((group, primary), shard) in groups.into_iter().zip(primaries).zip(1..) {
        let replicas: Vec<_> = group.iter().skip(1).map(|node| namer.place(node)).collect();
        let first = nodes.len();
        for (index, (seated, (name, port))) in
            group.into_iter().zip(primary.into_iter().chain(replicas)).enumerate()
        {
            let role = if index == 0 { PinRole::Primary } else { PinRole::Replica };
            let pin = seated.pin.map(|pin| pin.name);
            nodes.push(PlacedNode { name, host: sites.id(seated.site), port, shard, role, pin });
        }
        members.push((first..nodes.len()).collect());
    }
    problems.extend(namer.exhausted());
    (nodes, members)
}
