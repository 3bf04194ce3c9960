//! Decides how many nodes each host gets.
//!
//! A host's *load* is its number of nodes. A (failure) *domain* is a machine or a zone. An *entry* is one item of the
//! cluster's `hosts` list, which may name a host several times. To *separate* a shard is to keep its replicas out of
//! its primary's domain.

use std::collections::BTreeSet;

use super::hosts::{HostTable, domain_count, nodes_per_domain};
use super::separate::can_separate;

/// The number of nodes on each host. They add up to `shards * shard_size`.
///
/// If the list has exactly as many entries as there are nodes, each entry gets one. Otherwise nodes are spread evenly
/// over the entries, but no machine or zone gets more nodes than can be kept apart.
pub(super) fn loads(host_table: &HostTable, shards: usize, shard_size: usize) -> Vec<usize> {
    let nodes = shards * shard_size;
    if host_table.total_entries() == nodes {
        return host_table.times_listed.clone();
    }
    let mut loads = spread_evenly(host_table, shards, shard_size);
    let domain_of = if host_table.zone_count() > 1 { &host_table.zone_of } else { &host_table.machine_of };
    // With large shards in few zones, an even split (2 + 2) puts a replica in its primary's zone, but 1 + 3 does not.
    if domain_count(domain_of) > 1 && shard_size > 2 {
        // Make the split less even, one node at a time, until it allows separation. `nodes` only bounds the loop.
        for _ in 0..nodes {
            if can_separate(&nodes_per_domain(domain_of, &loads), shards, shard_size)
                || !move_node_to_fullest_domain(host_table, domain_of, &mut loads, shards)
            {
                break;
            }
        }
    }
    loads
}

/// Distributes nodes one by one: to the host with the fewest nodes per entry, then in the emptiest zone, then on the
/// emptiest machine, then the first in the list.
fn spread_evenly(host_table: &HostTable, shards: usize, shard_size: usize) -> Vec<usize> {
    // With as many zones as a shard has nodes, each shard gets at most one node in each zone.
    let max_per_domain = |domains: usize| shards * shard_size.div_ceil(domains.max(1));
    let mut queue = HostQueue::new(
        host_table,
        max_per_domain(host_table.machine_count()),
        max_per_domain(host_table.zone_count()),
    );
    for _ in 0..shards * shard_size {
        let host_index = loop {
            match queue.best() {
                Some(host_index) => break host_index,
                None if queue.is_empty() => return queue.loads,
                // Only full zones have machines with room. Separate machines matter more than separate zones, so allow
                // each shard one more node in a zone.
                None => queue.raise_zone_limit(shards),
            }
        };
        queue.add_node(host_index);
    }
    queue.loads
}

/// A priority queue of the hosts that can take another node. Hosts are ranked within each zone, and zones by their best
/// host.
struct HostQueue<'a> {
    host_table: &'a HostTable,
    loads: Vec<usize>,
    machine_load: Vec<usize>,
    zone_load: Vec<usize>,
    max_on_machine: usize,
    max_in_zone: usize,
    hosts_on_machine: Vec<Vec<usize>>,
    /// For each zone, the hosts whose machine has room.
    candidates_by_zone: Vec<BTreeSet<HostRank>>,
    /// The best host of each zone with room.
    best_per_zone: BTreeSet<ZoneRank>,
}

/// Orders the hosts of one zone. Fields are compared in order, and the lowest rank gets the next node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct HostRank {
    nodes_per_entry: usize,
    machine_load: usize,
    host_index: usize,
}

/// Orders zones by their best host. Like [`HostRank`], but the zone's load counts before the machine's.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ZoneRank {
    nodes_per_entry: usize,
    zone_load: usize,
    machine_load: usize,
    host_index: usize,
}

impl<'a> HostQueue<'a> {
    fn new(host_table: &'a HostTable, max_on_machine: usize, max_in_zone: usize) -> Self {
        let mut hosts_on_machine = vec![Vec::new(); host_table.machine_count()];
        for (host_index, &machine) in host_table.machine_of.iter().enumerate() {
            hosts_on_machine[machine].push(host_index);
        }
        let mut queue = HostQueue {
            host_table,
            loads: vec![0; host_table.len()],
            machine_load: vec![0; host_table.machine_count()],
            zone_load: vec![0; host_table.zone_count()],
            max_on_machine,
            max_in_zone,
            hosts_on_machine,
            candidates_by_zone: vec![BTreeSet::new(); host_table.zone_count()],
            best_per_zone: BTreeSet::new(),
        };
        for machine in 0..queue.hosts_on_machine.len() {
            queue.enqueue_machine(machine);
        }
        for zone in 0..queue.candidates_by_zone.len() {
            queue.enqueue_zone(zone);
        }
        queue
    }

    fn best(&self) -> Option<usize> {
        self.best_per_zone.first().map(|rank| rank.host_index)
    }

    /// Whether no machine has room.
    fn is_empty(&self) -> bool {
        self.candidates_by_zone.iter().all(BTreeSet::is_empty)
    }

    fn raise_zone_limit(&mut self, more: usize) {
        self.max_in_zone += more;
        for zone in 0..self.candidates_by_zone.len() {
            self.dequeue_zone(zone);
            self.enqueue_zone(zone);
        }
    }

    fn add_node(&mut self, host_index: usize) {
        let machine = self.host_table.machine_of[host_index];
        let zone = self.host_table.zone_of[host_index];
        // The ranks depend on the loads, so take them out of the sets before the loads change.
        self.dequeue_zone(zone);
        for &sibling in &self.hosts_on_machine[machine] {
            let key = self.sort_key(sibling);
            self.candidates_by_zone[self.host_table.zone_of[sibling]].remove(&key);
        }
        self.loads[host_index] += 1;
        self.machine_load[machine] += 1;
        self.zone_load[zone] += 1;
        self.enqueue_machine(machine);
        self.enqueue_zone(zone);
    }

    fn sort_key(&self, host_index: usize) -> HostRank {
        HostRank {
            nodes_per_entry: self.loads[host_index] / self.host_table.times_listed[host_index].max(1),
            machine_load: self.machine_load[self.host_table.machine_of[host_index]],
            host_index,
        }
    }

    fn enqueue_machine(&mut self, machine: usize) {
        if self.machine_load[machine] < self.max_on_machine {
            for &host_index in &self.hosts_on_machine[machine] {
                let key = self.sort_key(host_index);
                self.candidates_by_zone[self.host_table.zone_of[host_index]].insert(key);
            }
        }
    }

    /// The zone's sort key, from its best host.
    fn zone_key(&self, zone: usize) -> Option<ZoneRank> {
        let &HostRank { nodes_per_entry, machine_load, host_index } =
            self.candidates_by_zone[zone].first()?;
        Some(ZoneRank { nodes_per_entry, zone_load: self.zone_load[zone], machine_load, host_index })
    }

    fn dequeue_zone(&mut self, zone: usize) {
        if let Some(key) = self.zone_key(zone) {
            self.best_per_zone.remove(&key);
        }
    }

    fn enqueue_zone(&mut self, zone: usize) {
        if self.zone_load[zone] < self.max_in_zone
            && let Some(key) = self.zone_key(zone)
        {
            self.best_per_zone.insert(key);
        }
    }
}

/// Moves one node from the emptiest failure domain to the fullest. Returns false if nothing can be moved.
fn move_node_to_fullest_domain(
    host_table: &HostTable,
    domain_of: &[usize],
    loads: &mut [usize],
    shards: usize,
) -> bool {
    let totals = nodes_per_domain(domain_of, loads);
    let domains = || (0..totals.len()).filter(|&domain| totals[domain] > 0);
    let Some(emptiest) = domains().min_by_key(|&domain| totals[domain]) else { return false };
    // Only consider domains that already have several nodes of some shard.
    let others = domains().filter(|&domain| domain != emptiest && totals[domain] > shards);
    let Some(fullest) = others.max_by_key(|&domain| totals[domain]) else { return false };
    let hosts_in =
        |domain: usize| (0..host_table.len()).filter(move |&host_index| domain_of[host_index] == domain);
    let from = hosts_in(emptiest).max_by_key(|&host_index| loads[host_index]);
    let to = hosts_in(fullest).min_by_key(|&host_index| loads[host_index]);
    match (from, to) {
        (Some(from), Some(to)) if loads[from] > 0 => {
            loads[from] -= 1;
            loads[to] += 1;
            true
        }
        _ => false,
    }
}
