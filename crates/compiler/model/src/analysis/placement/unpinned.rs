//! Places the nodes without pins. Pinned nodes stay where they are.
//!
//! A *pin* is an entry of the spec that fixes a node's host, port, shard and role. A node's *rank* is its position in
//! its shard, where 0 is the primary. A (failure) *domain* is a machine or a zone. A primary and its replica are
//! *colocated* if they are in the same domain.

use super::AssignedNode;
use super::hosts::HostTable;
use super::pins::Pin;
use crate::spec::PinRole;

/// Fills each shard up to its size, its primary first.
///
/// Missing nodes are added greedily. If one ends up on the same machine or in the same zone as its primary or
/// replica, unpinned nodes are moved along an augmenting path to separate them.
pub(super) fn place_unpinned(
    host_table: &HostTable,
    shards: usize,
    shard_size: usize,
    pins: &[Pin],
) -> Vec<Vec<AssignedNode>> {
    let mut partial = PartialPlacement::new(host_table, shards, shard_size, pins);
    for rank in 0..shard_size {
        for shard in 0..shards {
            if partial.nodes[shard][rank].is_none() {
                let host_index = partial.best_host(shard, rank == 0);
                partial.put(shard, rank, AssignedNode { host_index, pin: None });
            }
        }
    }
    partial.separate_colocated();
    partial.nodes.into_iter().map(|shard| shard.into_iter().flatten().collect()).collect()
}

struct PartialPlacement<'a> {
    host_table: &'a HostTable,
    /// Whether each entry of the host list gets exactly one node.
    one_node_per_entry: bool,
    /// Indexed by shard, then by rank (the position within the shard). Rank 0 is the primary.
    nodes: Vec<Vec<Option<AssignedNode>>>,
    /// The number of nodes on each host.
    loads: Vec<usize>,
    nodes_in_zone: Vec<usize>,
    primaries_in_zone: Vec<usize>,
    primaries_on_machine: Vec<usize>,
}

impl<'a> PartialPlacement<'a> {
    fn new(host_table: &'a HostTable, shards: usize, shard_size: usize, pins: &[Pin]) -> Self {
        let mut partial = PartialPlacement {
            host_table,
            one_node_per_entry: host_table.total_entries() == shards * shard_size,
            nodes: vec![vec![None; shard_size]; shards],
            loads: vec![0; host_table.len()],
            nodes_in_zone: vec![0; host_table.zone_count()],
            primaries_in_zone: vec![0; host_table.zone_count()],
            primaries_on_machine: vec![0; host_table.machine_count()],
        };
        for pin in pins {
            let shard = usize::from(pin.shard) - 1;
            let rank = match pin.role {
                PinRole::Primary => Some(0),
                PinRole::Replica => (1..shard_size).find(|&rank| partial.nodes[shard][rank].is_none()),
            };
            if let Some(rank) = rank {
                partial.put(shard, rank, AssignedNode { host_index: pin.host_index, pin: Some(pin.clone()) });
            }
        }
        partial
    }

    fn put(&mut self, shard: usize, rank: usize, node: AssignedNode) {
        let host_index = node.host_index;
        self.loads[host_index] += 1;
        self.nodes_in_zone[self.host_table.zone_of[host_index]] += 1;
        if rank == 0 {
            self.primaries_in_zone[self.host_table.zone_of[host_index]] += 1;
            self.primaries_on_machine[self.host_table.machine_of[host_index]] += 1;
        }
        self.nodes[shard][rank] = Some(node);
    }

    /// Weighted counts of the shard's other nodes on the host's machine and in its zone, for the node of rank
    /// `own_rank`. One primary-replica pair outweighs all replica-replica pairs.
    fn colocation_cost(&self, shard: usize, own_rank: usize, host_index: usize) -> (usize, usize) {
        let mut on_machine = 0;
        let mut in_zone = 0;
        for (rank, node) in self.nodes[shard].iter().enumerate() {
            if rank == own_rank {
                continue;
            }
            let Some(node) = node else { continue };
            let weight = if rank == 0 || own_rank == 0 { self.nodes[shard].len() } else { 1 };
            if self.host_table.machine_of[node.host_index] == self.host_table.machine_of[host_index] {
                on_machine += weight;
            }
            if self.host_table.zone_of[node.host_index] == self.host_table.zone_of[host_index] {
                in_zone += weight;
            }
        }
        (on_machine, in_zone)
    }

    /// Whether a host has a node for each of its entries in the list. Hosts have no limit unless `one_node_per_entry`.
    fn is_full(&self, host_index: usize) -> bool {
        self.one_node_per_entry && self.loads[host_index] >= self.host_table.times_listed[host_index]
    }

    /// The best host for the next node of a shard. The key lists the goals in order of priority.
    fn best_host(&self, shard: usize, is_primary: bool) -> usize {
        // A new replica has no rank yet, so it gets one that no other node has.
        let rank = if is_primary { 0 } else { usize::MAX };
        let best = (0..self.host_table.len()).min_by_key(|&host_index| {
            let zone = self.host_table.zone_of[host_index];
            let machine = self.host_table.machine_of[host_index];
            let primaries = if is_primary {
                (self.primaries_in_zone[zone], self.primaries_on_machine[machine])
            } else {
                (0, 0)
            };
            let nodes_per_entry = self.loads[host_index] / self.host_table.times_listed[host_index].max(1);
            (
                self.is_full(host_index),
                self.colocation_cost(shard, rank, host_index),
                primaries,
                nodes_per_entry,
                self.nodes_in_zone[zone],
                host_index,
            )
        });
        best.unwrap_or_default()
    }

    /// Tries to move each unpinned node that shares a failure domain with its primary or with one of its replicas.
    fn separate_colocated(&mut self) {
        // Only a full host can have forced a bad choice on `best_host`, and hosts only fill up with one node per entry.
        if !self.one_node_per_entry {
            return;
        }
        for domain in [DomainLevel::Machine, DomainLevel::Zone] {
            for shard in 0..self.nodes.len() {
                for rank in 0..self.nodes[shard].len() {
                    if self.is_unpinned(shard, rank)
                        && self.would_colocate(shard, rank, self.host_index(shard, rank), domain)
                    {
                        self.try_to_separate(shard, rank, domain);
                    }
                }
            }
        }
    }

    /// Relocates one node, and undoes all moves unless they leave fewer replicas with their primary.
    fn try_to_separate(&mut self, shard: usize, rank: usize, domain: DomainLevel) {
        let old_nodes = self.nodes.clone();
        let old_loads = self.loads.clone();
        let old_pairs = self.count_colocated_pairs();

        let host_index = self.host_index(shard, rank);
        self.loads[host_index] -= 1;
        let mut visited = vec![false; self.host_table.len()];
        if !self.relocate(shard, rank, domain, &mut visited) || self.count_colocated_pairs() >= old_pairs {
            self.nodes = old_nodes;
            self.loads = old_loads;
        }
    }

    /// Finds a new host for a node whose old host no longer counts it in `loads`, and returns whether there is one.
    /// Other nodes may have to move. `visited` marks the hosts on which this search has already tried to make room.
    fn relocate(&mut self, shard: usize, rank: usize, domain: DomainLevel, visited: &mut [bool]) -> bool {
        let candidates: Vec<usize> = (0..self.host_table.len())
            .filter(|&host_index| !self.would_colocate(shard, rank, host_index, domain))
            .collect();
        if let Some(&host_index) = candidates.iter().find(|&&host_index| !self.is_full(host_index)) {
            self.move_to(shard, rank, host_index);
            return true;
        }

        // All candidates are full, so take the place of another shard's node and relocate that one. Each host is tried
        // only once, which ends the recursion.
        for host_index in candidates {
            if std::mem::replace(&mut visited[host_index], true) {
                continue;
            }
            for (other, other_rank) in self.unpinned_on(host_index) {
                if other == shard {
                    continue;
                }
                let old = self.host_index(shard, rank);
                self.loads[host_index] -= 1;
                self.move_to(shard, rank, host_index);
                if self.relocate(other, other_rank, domain, visited) {
                    return true;
                }
                // The other node found no host: undo the move.
                self.loads[host_index] -= 1;
                self.move_to(other, other_rank, host_index);
                if let Some(node) = &mut self.nodes[shard][rank] {
                    node.host_index = old;
                }
            }
        }
        false
    }

    /// Puts a node on a host. The caller must already have subtracted it from the load of its old host.
    fn move_to(&mut self, shard: usize, rank: usize, host_index: usize) {
        self.loads[host_index] += 1;
        if let Some(node) = &mut self.nodes[shard][rank] {
            node.host_index = host_index;
        }
    }

    fn host_index(&self, shard: usize, rank: usize) -> usize {
        self.nodes[shard][rank].as_ref().map_or(0, |node| node.host_index)
    }

    fn is_unpinned(&self, shard: usize, rank: usize) -> bool {
        self.nodes[shard][rank].as_ref().is_some_and(|node| node.pin.is_none())
    }

    /// The shard and rank of each unpinned node on a host.
    fn unpinned_on(&self, host_index: usize) -> Vec<(usize, usize)> {
        let all = (0..self.nodes.len())
            .flat_map(|shard| (0..self.nodes[shard].len()).map(move |rank| (shard, rank)));
        all.filter(|&(shard, rank)| {
            self.host_index(shard, rank) == host_index && self.is_unpinned(shard, rank)
        })
        .collect()
    }

    /// Whether putting the node on `host` would put a primary and its replica in the same failure domain.
    fn would_colocate(&self, shard: usize, rank: usize, host_index: usize, domain: DomainLevel) -> bool {
        let (on_machine, in_zone) = self.colocation_cost(shard, rank, host_index);
        // The cost only reaches this weight if it includes a primary-replica pair; see `colocation_cost`.
        let primary_weight = self.nodes[shard].len();
        match domain {
            DomainLevel::Machine => on_machine >= primary_weight,
            DomainLevel::Zone => in_zone >= primary_weight,
        }
    }

    /// The number of replicas on their primary's machine, and the number in their primary's zone.
    fn count_colocated_pairs(&self) -> (usize, usize) {
        let shards: Vec<Vec<usize>> = self
            .nodes
            .iter()
            .map(|shard| shard.iter().flatten().map(|node| node.host_index).collect())
            .collect();
        (
            super::primaries::colocated_pairs(&self.host_table.machine_of, &shards),
            super::primaries::colocated_pairs(&self.host_table.zone_of, &shards),
        )
    }
}

#[derive(Clone, Copy)]
enum DomainLevel {
    Machine,
    Zone,
}
