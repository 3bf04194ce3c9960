//! Numbers the hosts, machines and zones of a cluster for the placement algorithms.

use std::collections::BTreeMap;

use super::PlacementHost;
use crate::model::HostId;

/// The distinct hosts ("sites") of a host list, in list order. Machines and zones are numbered in order of
/// appearance.
#[derive(Debug)]
pub(super) struct Sites {
    ids: Vec<HostId>,
    names: Vec<String>,
    /// How often each site is listed.
    pub(super) entry_counts: Vec<usize>,
    /// The machine of each site.
    pub(super) machine: Vec<usize>,
    /// The zone of each site. A machine is in one zone.
    pub(super) zone: Vec<usize>,
}

impl Sites {
    pub(super) fn new(hosts: &[PlacementHost<'_>]) -> Self {
        let mut sites =
            Sites { ids: vec![], names: vec![], entry_counts: vec![], machine: vec![], zone: vec![] };
        let mut machines = BTreeMap::new();
        let mut known = BTreeMap::new();
        for host in hosts {
            let site = *known.entry(host.id).or_insert_with(|| {
                let next = machines.len();
                sites.ids.push(host.id);
                sites.names.push(host.name.to_owned());
                sites.entry_counts.push(0);
                sites.machine.push(*machines.entry(host.address).or_insert(next));
                sites.ids.len() - 1
            });
            sites.entry_counts[site] += 1;
        }
        sites.zone = zones(hosts, &sites.machine, &known);
        sites
    }

    pub(super) fn len(&self) -> usize {
        self.ids.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    /// The number of entries in the list.
    pub(super) fn entries(&self) -> usize {
        self.entry_counts.iter().sum()
    }

    pub(super) fn id(&self, site: usize) -> HostId {
        self.ids[site]
    }

    pub(super) fn name(&self, site: usize) -> &str {
        &self.names[site]
    }

    /// The site of a host, by name.
    pub(super) fn named(&self, name: &str) -> Option<usize> {
        self.names.iter().position(|known| known == name)
    }

    pub(super) fn machines(&self) -> usize {
        domain_count(&self.machine)
    }

    pub(super) fn zones(&self) -> usize {
        domain_count(&self.zone)
    }

    /// The site of each node, from the number of nodes on each site.
    pub(super) fn expand(loads: &[usize]) -> impl Iterator<Item = usize> {
        loads.iter().enumerate().flat_map(|(site, &load)| std::iter::repeat_n(site, load))
    }
}

/// The number of failure domains, given the domain of each site.
pub(super) fn domain_count(domain: &[usize]) -> usize {
    domain.iter().max().map_or(0, |last| last + 1)
}

/// The number of nodes in each failure domain.
pub(super) fn totals(domain: &[usize], loads: &[usize]) -> Vec<usize> {
    let mut totals = vec![0; domain_count(domain)];
    for (site, load) in loads.iter().enumerate() {
        totals[domain[site]] += load;
    }
    totals
}

/// The zone of each site: the first one declared by a host of its machine, or the machine as its own zone.
fn zones(hosts: &[PlacementHost<'_>], machine: &[usize], known: &BTreeMap<HostId, usize>) -> Vec<usize> {
    let mut declared: Vec<Option<&str>> = vec![None; domain_count(machine)];
    for host in hosts {
        if let Some(&site) = known.get(&host.id) {
            let zone = &mut declared[machine[site]];
            *zone = zone.or(host.zone);
        }
    }
    let mut numbers = BTreeMap::new();
    machine
        .iter()
        .map(|&machine| {
            let key = declared[machine].ok_or(machine);
            let next = numbers.len();
            *numbers.entry(key).or_insert(next)
        })
        .collect()
}
