//! Places the nodes without pins. Pinned nodes stay where they are.

use super::SitedNode;
use super::hosts::Sites;
use super::pins::Pin;
use crate::spec::PinRole;

/// Fills each shard up to its size, its primary first.
///
/// Missing nodes are added greedily. If one ends up on the same machine or in the same zone as its primary or
/// replica, unpinned nodes are moved along an augmenting path to separate them.
pub(super) fn place_unpinned(
    sites: &Sites,
    shards: usize,
    shard_size: usize,
    pins: &[Pin],
) -> Vec<Vec<SitedNode>> {
    let mut partial = PartialPlacement::new(sites, shards, shard_size, pins);
    for rank in 0..shard_size {
        for shard in 0..shards {
            if partial.nodes[shard][rank].is_none() {
                let site = partial.best_site(shard, rank == 0);
                partial.put(shard, rank, SitedNode { site, pin: None });
            }
        }
    }
    partial.resolve_clashes();
    partial.nodes.into_iter().map(|group| group.into_iter().flatten().collect()).collect()
}

struct PartialPlacement<'a> {
    sites: &'a Sites,
    /// Whether each entry of the host list gets exactly one node.
    exact: bool,
    /// By shard and rank; rank 0 is the primary.
    nodes: Vec<Vec<Option<SitedNode>>>,
    /// The number of nodes on each site.
    loads: Vec<usize>,
    in_zone: Vec<usize>,
    primaries_in_zone: Vec<usize>,
    primaries_on_machine: Vec<usize>,
}

impl<'a> PartialPlacement<'a> {
    fn new(sites: &'a Sites, shards: usize, shard_size: usize, pins: &[Pin]) -> Self {
        let mut partial = PartialPlacement {
            sites,
            exact: sites.entries() == shards * shard_size,
            nodes: vec![vec![None; shard_size]; shards],
            loads: vec![0; sites.len()],
            in_zone: vec![0; sites.zones()],
            primaries_in_zone: vec![0; sites.zones()],
            primaries_on_machine: vec![0; sites.machines()],
        };
        for pin in pins {
            let shard = usize::from(pin.shard) - 1;
            let rank = match pin.role {
                PinRole::Primary => Some(0),
                PinRole::Replica => (1..shard_size).find(|&rank| partial.nodes[shard][rank].is_none()),
            };
            if let Some(rank) = rank {
                partial.put(shard, rank, SitedNode { site: pin.site, pin: Some(pin.clone()) });
            }
        }
        partial
    }

    fn put(&mut self, shard: usize, rank: usize, node: SitedNode) {
        let site = node.site;
        self.loads[site] += 1;
        self.in_zone[self.sites.zone[site]] += 1;
        if rank == 0 {
            self.primaries_in_zone[self.sites.zone[site]] += 1;
            self.primaries_on_machine[self.sites.machine[site]] += 1;
        }
        self.nodes[shard][rank] = Some(node);
    }

    /// Weighted counts of the shard's other nodes on the site's machine and in its zone, for the node of rank
    /// `own_rank`. One primary-replica pair outweighs all replica-replica pairs.
    fn colocation_cost(&self, shard: usize, own_rank: usize, site: usize) -> (usize, usize) {
        let (mut on_machine, mut in_zone) = (0, 0);
        for (rank, node) in self.nodes[shard].iter().enumerate() {
            let Some(node) = node.as_ref().filter(|_| rank != own_rank) else { continue };
            let weight = if rank == 0 || own_rank == 0 { self.nodes[shard].len() } else { 1 };
            on_machine += usize::from(self.sites.machine[node.site] == self.sites.machine[site]) * weight;
            in_zone += usize::from(self.sites.zone[node.site] == self.sites.zone[site]) * weight;
        }
        (on_machine, in_zone)
    }

    fn is_full(&self, site: usize) -> bool {
        self.exact && self.loads[site] >= self.sites.entry_counts[site]
    }

    fn best_site(&self, shard: usize, is_primary: bool) -> usize {
        let rank = if is_primary { 0 } else { usize::MAX };
        let best = (0..self.sites.len()).min_by_key(|&site| {
            let (zone, machine) = (self.sites.zone[site], self.sites.machine[site]);
            let primaries = if is_primary {
                (self.primaries_in_zone[zone], self.primaries_on_machine[machine])
            } else {
                (0, 0)
            };
            let nodes_per_entry = self.loads[site] / self.sites.entry_counts[site].max(1);
            (
                self.is_full(site),
                self.colocation_cost(shard, rank, site),
                primaries,
                nodes_per_entry,
                self.in_zone[zone],
                site,
            )
        });
        best.unwrap_or_default()
    }

    /// Tries to move each unpinned node that shares a failure domain with its primary or with one of its replicas.
    fn resolve_clashes(&mut self) {
        if !self.exact {
            return;
        }
        for domain in [DomainLevel::Machine, DomainLevel::Zone] {
            for shard in 0..self.nodes.len() {
                for rank in 0..self.nodes[shard].len() {
                    if self.is_unpinned(shard, rank)
                        && self.clashes(shard, rank, self.site(shard, rank), domain)
                    {
                        let before = (self.nodes.clone(), self.loads.clone(), self.count_pairs());
                        let site = self.site(shard, rank);
                        self.loads[site] -= 1;
                        let mut visited = vec![false; self.sites.len()];
                        if !self.relocate(shard, rank, domain, &mut visited) || self.count_pairs() >= before.2
                        {
                            (self.nodes, self.loads) = (before.0, before.1);
                        }
                    }
                }
            }
        }
    }

    /// Finds a new site for a node that gave up its old one. Other nodes may have to move.
    fn relocate(&mut self, shard: usize, rank: usize, domain: DomainLevel, visited: &mut [bool]) -> bool {
        let candidates: Vec<usize> =
            (0..self.sites.len()).filter(|&site| !self.clashes(shard, rank, site, domain)).collect();
        if let Some(&site) = candidates.iter().find(|&&site| !self.is_full(site)) {
            self.move_to(shard, rank, site);
            return true;
        }
        for site in candidates {
            if std::mem::replace(&mut visited[site], true) {
                continue;
            }
            for (other, other_rank) in self.unpinned_on(site) {
                if other == shard {
                    continue;
                }
                let old = self.site(shard, rank);
                self.loads[site] -= 1;
                self.move_to(shard, rank, site);
                if self.relocate(other, other_rank, domain, visited) {
                    return true;
                }
                self.loads[site] -= 1;
                self.move_to(other, other_rank, site);
                if let Some(node) = &mut self.nodes[shard][rank] {
                    node.site = old;
                }
            }
        }
        false
    }

    fn move_to(&mut self, shard: usize, rank: usize, site: usize) {
        self.loads[site] += 1;
        if let Some(node) = &mut self.nodes[shard][rank] {
            node.site = site;
        }
    }

    fn site(&self, shard: usize, rank: usize) -> usize {
        self.nodes[shard][rank].as_ref().map_or(0, |node| node.site)
    }

    fn is_unpinned(&self, shard: usize, rank: usize) -> bool {
        self.nodes[shard][rank].as_ref().is_some_and(|node| node.pin.is_none())
    }

    fn unpinned_on(&self, site: usize) -> Vec<(usize, usize)> {
        let all = (0..self.nodes.len())
            .flat_map(|shard| (0..self.nodes[shard].len()).map(move |rank| (shard, rank)));
        all.filter(|&(shard, rank)| self.site(shard, rank) == site && self.is_unpinned(shard, rank)).collect()
    }

    /// Whether putting the node on `site` would put a primary and its replica in the same failure domain.
    fn clashes(&self, shard: usize, rank: usize, site: usize, domain: DomainLevel) -> bool {
        let (on_machine, in_zone) = self.colocation_cost(shard, rank, site);
        let primary_weight = self.nodes[shard].len();
        match domain {
            DomainLevel::Machine => on_machine >= primary_weight,
            DomainLevel::Zone => in_zone >= primary_weight,
        }
    }

    /// How many replicas share machine and zone with their primary.
    fn count_pairs(&self) -> (usize, usize) {
        let groups: Vec<Vec<usize>> =
            self.nodes.iter().map(|group| group.iter().flatten().map(|node| node.site).collect()).collect();
        (
            super::primaries::colocated_pairs(&self.sites.machine, &groups),
            super::primaries::colocated_pairs(&self.sites.zone, &groups),
        )
    }
}

#[derive(Clone, Copy)]
enum DomainLevel {
    Machine,
    Zone,
}
