//! Chooses the primaries: in each shard, a node that shares its zone and machine with as few others of the shard as
//! possible; over all shards, spread over zones and machines as evenly as that allows.
//!
//! A shard is the list of its hosts, by index. Its *candidates* are the hosts that are equally good as its
//! primary. A (failure) *domain* is a machine or a zone, and a slice named `domain` gives the domain of each host.

use std::collections::VecDeque;

use super::hosts::{HostTable, domain_count};

/// Puts each shard's primary first.
pub(super) fn choose(host_table: &HostTable, mut shards: Vec<Vec<usize>>) -> Vec<Vec<usize>> {
    let candidates: Vec<Vec<usize>> = shards.iter().map(|shard| candidates(host_table, shard)).collect();
    let mut primaries: Vec<usize> = Vec::with_capacity(shards.len());
    let mut in_zone = vec![0usize; host_table.zone_count()];
    let mut on_machine = vec![0usize; host_table.machine_count()];
    // Start with a greedy choice, and improve it afterwards.
    for candidates in &candidates {
        let best = candidates.iter().copied().min_by_key(|&host_index| {
            (
                in_zone[host_table.zone_of[host_index]],
                on_machine[host_table.machine_of[host_index]],
                host_index,
            )
        });
        let best = best.unwrap_or_default();
        in_zone[host_table.zone_of[best]] += 1;
        on_machine[host_table.machine_of[best]] += 1;
        primaries.push(best);
    }

    // Balance the zones first. Then balance the machines, with moves that keep the zones balanced.
    balance(&host_table.zone_of, &host_table.zone_of, &candidates, &mut primaries);
    balance(&host_table.machine_of, &host_table.zone_of, &candidates, &mut primaries);

    for (shard, primary) in shards.iter_mut().zip(primaries) {
        if let Some(index) = shard.iter().position(|&host_index| host_index == primary) {
            shard.swap(0, index);
        }
    }
    shards
}

/// The number of replicas in the same failure domain as their primary.
pub(super) fn colocated_pairs(domain: &[usize], shards: &[Vec<usize>]) -> usize {
    let mut pairs = 0;
    for (&primary, replicas) in shards.iter().filter_map(|shard| shard.split_first()) {
        pairs += replicas.iter().filter(|&&replica| domain[replica] == domain[primary]).count();
    }
    pairs
}

/// The distinct hosts of a shard with the fewest other shard members on their machine, and then in their zone.
fn candidates(host_table: &HostTable, shard: &[usize]) -> Vec<usize> {
    let fewest = shard.iter().map(|&host_index| host_table.neighbors_in(shard, host_index)).min();
    let mut best: Vec<usize> = shard
        .iter()
        .copied()
        .filter(|&host_index| Some(host_table.neighbors_in(shard, host_index)) == fewest)
        .collect();
    best.sort_unstable();
    best.dedup();
    best
}

/// Balances primaries over failure domains. Each step follows a chain of shards that switch to another candidate (an
/// augmenting path in a bipartite graph, so the result is optimal). An even spread over zones takes precedence over
/// one over machines.
///
/// `domain` and `zone` give the domain and the zone of each host. `candidates` and `primaries` have hosts, by shard.
fn balance(domain: &[usize], zone: &[usize], candidates: &[Vec<usize>], primaries: &mut [usize]) {
    let mut counts = PrimaryCounts::new(domain, zone, primaries);
    while let Some((from, chain)) = find_improvement(&counts, domain, candidates, primaries) {
        // The domains in the middle of the chain each gain one primary and lose one.
        let Some(last) = chain.last() else { break };
        counts.move_primary(from, domain[last.host_index]);
        for Move { shard, host_index } in chain {
            primaries[shard] = host_index;
        }
    }
}

/// Makes another host the primary of a shard.
#[derive(Clone, Copy)]
struct Move {
    shard: usize,
    host_index: usize,
}

/// The number of primaries in each domain and in each zone.
struct PrimaryCounts {
    zone_of_domain: Vec<usize>,
    in_domain: Vec<usize>,
    in_zone: Vec<usize>,
}

impl PrimaryCounts {
    fn new(domain: &[usize], zone: &[usize], primaries: &[usize]) -> Self {
        let mut counts = PrimaryCounts {
            zone_of_domain: vec![0; domain_count(domain)],
            in_domain: vec![0; domain_count(domain)],
            in_zone: vec![0; domain_count(zone)],
        };
        for (host_index, &domain) in domain.iter().enumerate() {
            counts.zone_of_domain[domain] = zone[host_index];
        }
        for &host_index in primaries {
            counts.in_domain[domain[host_index]] += 1;
            counts.in_zone[zone[host_index]] += 1;
        }
        counts
    }

    fn in_zone_of(&self, domain: usize) -> usize {
        self.in_zone[self.zone_of_domain[domain]]
    }

    /// Whether moving a primary between two domains evens out the zones, or evens out the domains without harming the zones.
    fn is_improved_by_move(&self, from: usize, to: usize) -> bool {
        // A move only evens out two counts that differ by 2 or more. If they differ by 1, it just swaps them.
        let same_zone = self.zone_of_domain[from] == self.zone_of_domain[to];
        let keeps_zone_balance = same_zone || self.in_zone_of(from) == self.in_zone_of(to) + 1;
        let evens_zones = !same_zone && self.in_zone_of(from) >= self.in_zone_of(to) + 2;
        evens_zones || (keeps_zone_balance && self.in_domain[from] >= self.in_domain[to] + 2)
    }

    fn move_primary(&mut self, from: usize, to: usize) {
        self.in_domain[from] -= 1;
        self.in_domain[to] += 1;
        self.in_zone[self.zone_of_domain[from]] -= 1;
        self.in_zone[self.zone_of_domain[to]] += 1;
    }
}

/// The first domain from which a chain of moves improves the balance, and that chain.
fn find_improvement(
    counts: &PrimaryCounts,
    domain: &[usize],
    candidates: &[Vec<usize>],
    primaries: &[usize],
) -> Option<(usize, Vec<Move>)> {
    let domain_threshold = overload_threshold(&counts.in_domain);
    let zone_threshold = overload_threshold(&counts.in_zone);
    let mut shards_by_domain = vec![Vec::new(); counts.in_domain.len()];
    for (shard, &host_index) in primaries.iter().enumerate() {
        shards_by_domain[domain[host_index]].push(shard);
    }
    for from in 0..counts.in_domain.len() {
        // If not even the emptiest domain is better, no search can find one.
        if counts.in_domain[from] < domain_threshold && counts.in_zone_of(from) < zone_threshold {
            continue;
        }
        if let Some(chain) = augmenting_path(domain, candidates, primaries, &shards_by_domain, from, |to| {
            counts.is_improved_by_move(from, to)
        }) {
            return Some((from, chain));
        }
    }
    None
}

/// The number of primaries from which a move to the emptiest domain improves the balance.
fn overload_threshold(counts: &[usize]) -> usize {
    counts.iter().min().copied().unwrap_or_default() + 2
}

/// The shortest chain of moves from the domain `from` to one that `improves_balance` accepts, by breadth-first search.
fn augmenting_path(
    domain: &[usize],
    candidates: &[Vec<usize>],
    primaries: &[usize],
    shards_by_domain: &[Vec<usize>],
    from: usize,
    improves_balance: impl Fn(usize) -> bool,
) -> Option<Vec<Move>> {
    // For each domain, the move that leads into it.
    let mut reached: Vec<Option<Move>> = vec![None; shards_by_domain.len()];
    let mut queue = VecDeque::from([from]);
    while let Some(current) = queue.pop_front() {
        for &shard in &shards_by_domain[current] {
            for &host_index in &candidates[shard] {
                let to = domain[host_index];
                if to == from || reached[to].is_some() {
                    continue;
                }
                reached[to] = Some(Move { shard, host_index });
                if improves_balance(to) {
                    return Some(reconstruct_path(domain, primaries, &reached, from, to));
                }
                queue.push_back(to);
            }
        }
    }
    None
}

/// The moves that lead from the domain `from` to `to`, found by following `reached` backwards.
fn reconstruct_path(
    domain: &[usize],
    primaries: &[usize],
    reached: &[Option<Move>],
    from: usize,
    mut to: usize,
) -> Vec<Move> {
    let mut chain = Vec::new();
    while to != from {
        let Some(step) = reached[to] else { break };
        chain.push(step);
        to = domain[primaries[step.shard]];
    }
    chain.reverse();
    chain
}
