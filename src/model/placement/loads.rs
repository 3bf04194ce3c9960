//! Decides how many nodes each site gets.

use std::collections::BTreeSet;

use super::hosts::{Sites, totals};
use super::separate::can_separate;

/// The number of nodes on each site. They add up to `shards * shard_size`.
///
/// If the list has exactly as many entries as there are nodes, each entry gets one. Otherwise nodes are spread evenly
/// over the entries, but no machine or zone gets more nodes than can be kept apart.
pub(super) fn loads(sites: &Sites, shards: usize, shard_size: usize) -> Vec<usize> {
    let nodes = shards * shard_size;
    if sites.entries() == nodes {
        return sites.entry_counts.clone();
    }
    let mut loads = spread_evenly(sites, shards, shard_size);
    let (domain_of, domains) = match (sites.zones(), sites.machines()) {
        (2.., _) => (&sites.zone, sites.zones()),
        (_, machines) => (&sites.machine, machines),
    };
    // With large shards in few zones, an even split (2 + 2) puts a replica in its primary's zone, but 1 + 3 does not.
    if domains > 1 && shard_size > 2 {
        for _ in 0..nodes {
            if can_separate(&totals(domain_of, &loads), shards, shard_size)
                || !skew(sites, domain_of, &mut loads, shards)
            {
                break;
            }
        }
    }
    loads
}

/// Distributes nodes one by one: to the site with the fewest nodes per entry, then in the emptiest zone, then on the
/// emptiest machine, then the first in the list.
fn spread_evenly(sites: &Sites, shards: usize, shard_size: usize) -> Vec<usize> {
    // With as many zones as a shard has nodes, each shard gets at most one node in each zone.
    let share = |domains: usize| shards * shard_size.div_ceil(domains.max(1));
    let mut queue = SiteQueue::new(sites, share(sites.machines()), share(sites.zones()));
    for _ in 0..shards * shard_size {
        let site = loop {
            match queue.best() {
                Some(site) => break site,
                // The other zones have too few machines, and separate machines matter more than zones.
                None if queue.is_empty() => return queue.loads,
                None => queue.raise_zone_limit(shards),
            }
        };
        queue.add_node(site);
    }
    queue.loads
}

/// The sites in the order in which they get nodes: by zone, and the zones by their best site.
struct SiteQueue<'a> {
    sites: &'a Sites,
    loads: Vec<usize>,
    machine_load: Vec<usize>,
    zone_load: Vec<usize>,
    max_on_machine: usize,
    max_in_zone: usize,
    sites_on_machine: Vec<Vec<usize>>,
    /// For each zone, the sites whose machine has room, as (nodes per entry, nodes on the machine, site).
    open: Vec<BTreeSet<(usize, usize, usize)>>,
    /// The best site of each zone with room, as (nodes per entry, nodes in the zone, nodes on the machine, site).
    zones: BTreeSet<(usize, usize, usize, usize)>,
}

impl<'a> SiteQueue<'a> {
    fn new(sites: &'a Sites, max_on_machine: usize, max_in_zone: usize) -> Self {
        let mut sites_on_machine = vec![Vec::new(); sites.machines()];
        for (site, &machine) in sites.machine.iter().enumerate() {
            sites_on_machine[machine].push(site);
        }
        let mut queue = SiteQueue {
            sites,
            loads: vec![0; sites.len()],
            machine_load: vec![0; sites.machines()],
            zone_load: vec![0; sites.zones()],
            max_on_machine,
            max_in_zone,
            sites_on_machine,
            open: vec![BTreeSet::new(); sites.zones()],
            zones: BTreeSet::new(),
        };
        for machine in 0..queue.sites_on_machine.len() {
            queue.open_machine(machine);
        }
        queue.raise_zone_limit(0);
        queue
    }

    fn best(&self) -> Option<usize> {
        self.zones.first().map(|&(.., site)| site)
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

    fn add_node(&mut self, site: usize) {
        let (machine, zone) = (self.sites.machine[site], self.sites.zone[site]);
        self.close_zone(zone);
        for &sibling in &self.sites_on_machine[machine] {
            let key = self.key(sibling);
            self.open[self.sites.zone[sibling]].remove(&key);
        }
        self.loads[site] += 1;
        self.machine_load[machine] += 1;
        self.zone_load[zone] += 1;
        self.open_machine(machine);
        self.open_zone(zone);
    }

    fn key(&self, site: usize) -> (usize, usize, usize) {
        let nodes_per_entry = self.loads[site] / self.sites.entry_counts[site].max(1);
        (nodes_per_entry, self.machine_load[self.sites.machine[site]], site)
    }

    fn open_machine(&mut self, machine: usize) {
        if self.machine_load[machine] < self.max_on_machine {
            for &site in &self.sites_on_machine[machine] {
                let key = self.key(site);
                self.open[self.sites.zone[site]].insert(key);
            }
        }
    }

    /// The zone's sort key, from its best site.
    fn zone_key(&self, zone: usize) -> Option<(usize, usize, usize, usize)> {
        self.open[zone].first().map(|&(nodes_per_entry, machine_load, site)| {
            (nodes_per_entry, self.zone_load[zone], machine_load, site)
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
fn skew(sites: &Sites, domain_of: &[usize], loads: &mut [usize], shards: usize) -> bool {
    let totals = totals(domain_of, loads);
    let domains = || (0..totals.len()).filter(|&domain| totals[domain] > 0);
    let Some(emptiest) = domains().min_by_key(|&domain| totals[domain]) else { return false };
    let others = domains().filter(|&domain| domain != emptiest && totals[domain] > shards);
    let Some(fullest) = others.max_by_key(|&domain| totals[domain]) else { return false };
    let sites_in = |domain: usize| (0..sites.len()).filter(move |&site| domain_of[site] == domain);
    let from = sites_in(emptiest).max_by_key(|&site| loads[site]);
    let to = sites_in(fullest).min_by_key(|&site| loads[site]);
    match (from, to) {
        (Some(from), Some(to)) if loads[from] > 0 => {
            loads[from] -= 1;
            loads[to] += 1;
            true
        }
        _ => false,
    }
}
