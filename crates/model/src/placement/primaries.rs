//! Chooses the primaries: in each shard, a node that shares its zone and machine with as few others of the shard as
//! possible; over all shards, spread over zones and machines as evenly as that allows.

use std::collections::VecDeque;

use super::hosts::{HostTable, domain_count};

/// Puts each shard's primary first.
pub(super) fn choose(host_table: &HostTable, mut groups: Vec<Vec<usize>>) -> Vec<Vec<usize>> {
    let candidates: Vec<Vec<usize>> = groups.iter().map(|group| candidates(host_table, group)).collect();
    let mut primaries: Vec<usize> = Vec::with_capacity(groups.len());
    let (mut in_zone, mut on_machine) =
        (vec![0usize; host_table.zone_count()], vec![0usize; host_table.machine_count()]);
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
    balance(&host_table.zone_of, &host_table.zone_of, &candidates, &mut primaries);
    balance(&host_table.machine_of, &host_table.zone_of, &candidates, &mut primaries);
    for (group, primary) in groups.iter_mut().zip(primaries) {
        if let Some(index) = group.iter().position(|&host_index| host_index == primary) {
            group.swap(0, index);
        }
    }
    groups
}

/// The number of replicas in the same failure domain as their primary.
pub(super) fn colocated_pairs(domain: &[usize], groups: &[Vec<usize>]) -> usize {
    let shared = |group: &Vec<usize>| match group.split_first() {
        Some((&primary, replicas)) => replicas.iter().filter(|&&r| domain[r] == domain[primary]).count(),
        None => 0,
    };
    groups.iter().map(shared).sum()
}

/// The distinct hosts of a shard with the fewest other shard members on their machine, and then in their zone.
fn candidates(host_table: &HostTable, group: &[usize]) -> Vec<usize> {
    let colocated = |host_index: usize| {
        let shares =
            |domain: &[usize]| group.iter().filter(|&&other| domain[other] == domain[host_index]).count();
        (shares(&host_table.machine_of), shares(&host_table.zone_of))
    };
    let fewest = group.iter().map(|&host_index| colocated(host_index)).min();
    let mut best: Vec<usize> =
        group.iter().copied().filter(|&host_index| Some(colocated(host_index)) == fewest).collect();
    best.sort_unstable();
    best.dedup();
    best
}

/// Balances primaries over failure domains. Each step follows a chain of shards that switch to another candidate (an
/// augmenting path in a bipartite graph, so the result is optimal). An even spread over zones takes precedence over
/// one over machines.
fn balance(domain: &[usize], zone: &[usize], candidates: &[Vec<usize>], primaries: &mut [usize]) {
    let domains = domain_count(domain);
    let mut zone_of = vec![0; domains];
    for (host_index, &domain) in domain.iter().enumerate() {
        zone_of[domain] = zone[host_index];
    }
    let (mut loads, mut in_zone) = (vec![0usize; domains], vec![0usize; domain_count(zone)]);
    for &host_index in primaries.iter() {
        loads[domain[host_index]] += 1;
        in_zone[zone[host_index]] += 1;
    }
    // The number of primaries from which a move to the emptiest domain improves the balance.
    let overload_threshold = |loads: &[usize]| loads.iter().min().copied().unwrap_or_default() + 2;
    let (mut threshold, mut zone_threshold) = (overload_threshold(&loads), overload_threshold(&in_zone));
    let mut from = 0;
    while from < domains {
        let improves_balance = |to: usize| {
            let same_zone = zone_of[from] == zone_of[to];
            let keeps_zone_balance = same_zone || in_zone[zone_of[from]] == in_zone[zone_of[to]] + 1;
            let evens_zones = !same_zone && in_zone[zone_of[from]] >= in_zone[zone_of[to]] + 2;
            evens_zones || (keeps_zone_balance && loads[from] >= loads[to] + 2)
        };
        // If not even the emptiest domain is better, no search can find one.
        let cannot_improve = loads[from] < threshold && in_zone[zone_of[from]] < zone_threshold;
        let found = if cannot_improve {
            None
        } else {
            augmenting_path(domain, candidates, primaries, from, improves_balance)
        };
        let Some(chain) = found else {
            from += 1;
            continue;
        };
        let Some(&(_, last)) = chain.last() else { continue };
        loads[from] -= 1;
        loads[domain[last]] += 1;
        in_zone[zone_of[from]] -= 1;
        in_zone[zone[last]] += 1;
        for (shard, host_index) in chain {
            primaries[shard] = host_index;
        }
        // The move may have unbalanced other domains.
        (threshold, zone_threshold) = (overload_threshold(&loads), overload_threshold(&in_zone));
        from = 0;
    }
}

/// The shortest chain of moves from the domain `from` to one that `improves_balance` accepts, as (shard, new primary
/// host).
fn augmenting_path(
    domain: &[usize],
    candidates: &[Vec<usize>],
    primaries: &[usize],
    from: usize,
    improves_balance: impl Fn(usize) -> bool,
) -> Option<Vec<(usize, usize)>> {
    let domains = domain_count(domain);
    let mut shards_by_domain = vec![Vec::new(); domains];
    for (shard, &host_index) in primaries.iter().enumerate() {
        shards_by_domain[domain[host_index]].push(shard);
    }
    let mut reached: Vec<Option<(usize, usize)>> = vec![None; domains];
    let mut queue = VecDeque::from([from]);
    while let Some(current) = queue.pop_front() {
        for &shard in &shards_by_domain[current] {
            for &host_index in &candidates[shard] {
                let to = domain[host_index];
                if to == from || reached[to].is_some() {
                    continue;
                }
                reached[to] = Some((shard, host_index));
                if improves_balance(to) {
                    return Some(reconstruct_path(domain, primaries, &reached, from, to));
                }
                queue.push_back(to);
            }
        }
    }
    None
}

fn reconstruct_path(
    domain: &[usize],
    primaries: &[usize],
    reached: &[Option<(usize, usize)>],
    from: usize,
    mut to: usize,
) -> Vec<(usize, usize)> {
    let mut chain = Vec::new();
    while to != from {
        let Some((shard, host_index)) = reached[to] else { break };
        chain.push((shard, host_index));
        to = domain[primaries[shard]];
    }
    chain.reverse();
    chain
}
