//! Numbers the hosts, machines and zones of a cluster for the placement algorithms.
//!
//! Hosts with the same address are one *machine*. A host's *load* is its number of nodes. A (failure) *domain* is a
//! machine or a zone. A slice named `domain` or `domain_of` gives the domain of each host.

use std::collections::BTreeMap;

use super::request::PlacementHost;
use crate::HostId;

/// The distinct hosts of a cluster's `hosts` list, indexed in list order. Machines and zones are numbered in order of
/// appearance.
#[derive(Debug)]
pub(super) struct HostTable {
    ids: Vec<HostId>,
    names: Vec<String>,
    /// How often each host is listed.
    pub(super) times_listed: Vec<usize>,
    /// The machine of each host.
    pub(super) machine_of: Vec<usize>,
    /// The zone of each host. A machine is in one zone.
    pub(super) zone_of: Vec<usize>,
}

impl HostTable {
    pub(super) fn new(hosts: &[PlacementHost<'_>]) -> Self {
        let mut host_table = HostTable {
            ids: vec![],
            names: vec![],
            times_listed: vec![],
            machine_of: vec![],
            zone_of: vec![],
        };
        let mut machines = BTreeMap::new();
        let mut index_by_id = BTreeMap::new();
        for host in hosts {
            let host_index = *index_by_id.entry(host.id).or_insert_with(|| {
                let next = machines.len();
                host_table.ids.push(host.id);
                host_table.names.push(host.name.to_owned());
                host_table.times_listed.push(0);
                host_table.machine_of.push(*machines.entry(host.address).or_insert(next));
                host_table.ids.len() - 1
            });
            host_table.times_listed[host_index] += 1;
        }
        host_table.zone_of = assign_zones(hosts, &host_table.machine_of, &index_by_id);
        host_table
    }

    pub(super) fn len(&self) -> usize {
        self.ids.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    /// How many hosts of `shard` are on the same machine as a host, and how many are in the same zone.
    pub(super) fn neighbors_in(&self, shard: &[usize], host_index: usize) -> (usize, usize) {
        let on_machine = shard.iter().filter(|&&other| self.machine_of[other] == self.machine_of[host_index]);
        let in_zone = shard.iter().filter(|&&other| self.zone_of[other] == self.zone_of[host_index]);
        (on_machine.count(), in_zone.count())
    }

    /// The number of entries in the list.
    pub(super) fn total_entries(&self) -> usize {
        self.times_listed.iter().sum()
    }

    pub(super) fn id(&self, host_index: usize) -> HostId {
        self.ids[host_index]
    }

    pub(super) fn name(&self, host_index: usize) -> &str {
        &self.names[host_index]
    }

    /// The index of the host with this name.
    pub(super) fn index_of(&self, name: &str) -> Option<usize> {
        self.names.iter().position(|known| known == name)
    }

    pub(super) fn machine_count(&self) -> usize {
        domain_count(&self.machine_of)
    }

    pub(super) fn zone_count(&self) -> usize {
        domain_count(&self.zone_of)
    }

    /// Expands node counts per host into one host index per node: `[2, 1]` becomes `0, 0, 1`.
    pub(super) fn expand_counts(loads: &[usize]) -> impl Iterator<Item = usize> {
        loads.iter().enumerate().flat_map(|(host_index, &load)| std::iter::repeat_n(host_index, load))
    }
}

/// The number of failure domains, given the domain of each host.
pub(super) fn domain_count(domain: &[usize]) -> usize {
    domain.iter().max().map_or(0, |last| last + 1)
}

/// The number of nodes in each failure domain.
pub(super) fn nodes_per_domain(domain: &[usize], loads: &[usize]) -> Vec<usize> {
    let mut totals = vec![0; domain_count(domain)];
    for (host_index, load) in loads.iter().enumerate() {
        totals[domain[host_index]] += load;
    }
    totals
}

/// The zone of each host: the first one declared by a host of its machine, or the machine as its own zone.
fn assign_zones(
    hosts: &[PlacementHost<'_>],
    machine: &[usize],
    index_by_id: &BTreeMap<HostId, usize>,
) -> Vec<usize> {
    let mut declared: Vec<Option<&str>> = vec![None; domain_count(machine)];
    for host in hosts {
        if let Some(&host_index) = index_by_id.get(&host.id) {
            let zone = &mut declared[machine[host_index]];
            *zone = zone.or(host.zone);
        }
    }
    let mut numbers = BTreeMap::new();
    machine
        .iter()
        .map(|&machine| {
            // A zone is identified by its name (`Ok`), or by the number of a machine without a declared zone (`Err`).
            let key = declared[machine].ok_or(machine);
            let next = numbers.len();
            *numbers.entry(key).or_insert(next)
        })
        .collect()
}
