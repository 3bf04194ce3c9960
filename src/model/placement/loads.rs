//! Decides how many nodes each host gets.

use std::collections::BTreeSet;

use super::hosts::{Sites, totals};
use super::separate::can_separate;

/// The number of nodes on each host. They add up to `shards * shard_size`.
///
/// If the list has exactly as many entries as there are nodes, each entry gets one. Otherwise nodes are spread evenly
/// over the entries, but no machine or zone gets more nodes than can be kept apart.
pub(super) fn loads(host_table: &Sites, shards: usize, shard_size: usize) -> Vec<usize> {
    let nodes = shards * shard_size;
    if host_table.entries() == nodes {
        return host_table.entry_counts.clone();
    }
    let mut loads = spread_evenly(host_table, shards, shard_size);
    let (domain_of, domains) = match (host_table.zones(), host_table.machines()) {
        (2.., _) => (&host_table.zone, host_table.zones()),
        (_, machines) => (&host_table.machine, machines),
    };
    // With large shards in few zones, an even split (2 + 2) puts a replica in its primary's zone, but 1 + 3 does not.
    if domains > 1 && shard_size > 2 {
        for _ in 0..nodes {
            if can_separate(&totals(domain_of, &loads), shards, shard_size)
                || !skew(host_table, domain_of, &mut loads, shards)
            {
                break;
            }
        }
    }
    loads
}

/// Distributes nodes one by one: to the host with the fewest nodes per entry, then in the emptiest zone, then on the
/// emptiest machine, then the first in the list.
fn spread_evenly(host_table: &Sites, shards: usize, shard_size: usize) -> Vec<usize> {
    // With as many zones as a shard has nodes, each shard gets at most one node in each zone.
    let max_per_domain = |domains: usize| shards * shard_size.div_ceil(domains.max(1));
    let mut queue = SiteQueue::new(host_table, max_per_domain(host_table.machines()), max_per_domain(host_table.zones()));
    for _ in 0..shards * shard_size {
        let host_index = loop {
            match queue.best() {
                Some(host_index) => break host_index,
                // The other zones have too few machines, and separate machines matter more than zones.
                None if queue.is_empty() => return queue.loads,
                None => queue.raise_zone_limit(shards),
            }
        };
        queue.add_node(host_index);
    }
    queue.loads
}

/// A priority queue of the hosts that can take another node. Hosts are ranked within each zone, and zones by their best
/// host.
struct SiteQueue<'a> {
    host_table: &'a Sites,
    loads: Vec<usize>,
    machine_load: Vec<usize>,
    zone_load: Vec<usize>,
    max_on_machine: usize,
    max_in_zone: usize,
    hosts_on_machine: Vec<Vec<usize>>,
    /// For each zone, the hosts whose machine has room, as (nodes per entry, nodes on the machine, host).
    open: Vec<BTreeSet<(usize, usize, usize)>>,
    /// The best host of each zone with room, as (nodes per entry, nodes in the zone, nodes on the machine, host).
    zones: BTreeSet<(usize, usize, usize, usize)>,
}

impl<'a> SiteQueue<'a> {
    fn new(host_table: &'a Sites, max_on_machine: usize, max_in_zone: usize) -> Self {
        let mut hosts_on_machine = vec![Vec::new(); host_table.machines()];
        for (host_index, &machine) in host_table.machine.iter().enumerate() {
            hosts_on_machine[machine].push(host_index);
        }
        let mut queue = SiteQueue {
            host_table,
            loads: vec![0; host_table.len()],
            machine_load: vec![0; host_table.machines()],
            zone_load: vec![0; host_table.zones()],
            max_on_machine,
            max_in_zone,
            hosts_on_machine,
            open: vec![BTreeSet::new(); host_table.zones()],
            zones: BTreeSet::new(),
        };
        for machine in 0..queue.hosts_on_machine.len() {
            queue.open_machine(machine);
        }
        queue.raise_zone_limit(0);
        queue
    }

    fn best(&self) -> Option<usize> {
        self.zones.first().map(|&(.., host_index)| host_index)
    }

    /// Whether no machine has room.
    fn is_empty(&self) -> bool {
        self.open.iter().all(BTreeSet::is_empty)
    }

    fn raise_zone_limit(&mut self, more: usize) {
        self.max_in_zone += more;
        for zone in 0..self.open.len() {
            self.close_zone(zone);
            self.open_zone(zone);
        }
    }

    fn add_node(&mut self, host_index: usize) {
        let (machine, zone) = (self.host_table.machine[host_index], self.host_table.zone[host_index]);
        self.close_zone(zone);
        for &sibling in &self.hosts_on_machine[machine] {
            let key = self.key(sibling);
            self.open[self.host_table.zone[sibling]].remove(&key);
        }
        self.loads[host_index] += 1;
        self.machine_load[machine] += 1;
        self.zone_load[zone] += 1;
        self.open_machine(machine);
        self.open_zone(zone);
    }

    fn key(&self, host_index: usize) -> (usize, usize, usize) {
        let nodes_per_entry = self.loads[host_index] / self.host_table.entry_counts[host_index].max(1);
        (nodes_per_entry, self.machine_load[self.host_table.machine[host_index]], host_index)
    }

    fn open_machine(&mut self, machine: usize) {
        if self.machine_load[machine] < self.max_on_machine {
            for &host_index in &self.hosts_on_machine[machine] {
                let key = self.key(host_index);
                self.open[self.host_table.zone[host_index]].insert(key);
            }
        }
    }

    /// The zone's sort key, from its best host.
    fn zone_key(&self, zone: usize) -> Option<(usize, usize, usize, usize)> {
        self.open[zone].first().map(|&(nodes_per_entry, machine_load, host_index)| {
            (nodes_per_entry, self.zone_load[zone], machine_load, host_index)
        })
    }

    fn close_zone(&mut self, zone: usize) {
        if let Some(key) = self.zone_key(zone) {
            self.zones.remove(&key);
        }
    }

    fn open_zone(&mut self, zone: usize) {
        if self.zone_load[zone] < self.max_in_zone
            && let Some(key) = self.zone_key(zone)
        {
            self.zones.insert(key);
        }
    }
}

/// Moves one node from the emptiest failure domain to the fullest. Returns false if nothing can be moved.
fn skew(host_table: &Sites, domain_of: &[usize], loads: &mut [usize], shards: usize) -> bool {
    let totals = totals(domain_of, loads);
    let domains = || (0..totals.len()).filter(|&domain| totals[domain] > 0);
    let Some(emptiest) = domains().min_by_key(|&domain| totals[domain]) else { return false };
    let others = domains().filter(|&domain| domain != emptiest && totals[domain] > shards);
    let Some(fullest) = others.max_by_key(|&domain| totals[domain]) else { return false };
    let hosts_in = |domain: usize| (0..host_table.len()).filter(move |&host_index| domain_of[host_index] == domain);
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
