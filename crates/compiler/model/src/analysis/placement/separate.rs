//! An exact solution for host lists where round-robin fails. It puts each primary in a different failure domain (zone
//! or machine) than its replicas, whenever the number of nodes in each domain allows it.
//!
//! Let there be `S` shards with `R` replicas each, and a domain with `n` nodes, `p` of them primaries. Its `n - p`
//! replicas must go to the `S - p` shards with a primary elsewhere, so `n - p <= (S - p) * R`. By Hall's theorem, this
//! is also sufficient, because any two domains together reach every shard.
//!
//! The *slack* of a domain is `(S - p) * R - (n - p)`: how many of the places that are open to its replicas can go to
//! other domains. A shard that takes only `k` replicas from the domain uses up `R - k` of the slack, which must not
//! become negative.
//!
//! In the code, `loads` has the number of nodes on each host, `totals` the number in each domain, and `domain` the
//! domain of each host.

use super::hosts::{HostTable, nodes_per_domain};

/// Whether primaries can be chosen so that no replica shares its primary's domain.
pub(super) fn can_separate(totals: &[usize], shard_count: usize, shard_size: usize) -> bool {
    primaries_per_domain(totals, shard_count, shard_size).is_some()
}

/// The hosts of each shard, its primary's first; `None` if the loads do not allow it.
pub(super) fn separate(
    host_table: &HostTable,
    domain: &[usize],
    loads: &[usize],
    shard_count: usize,
    shard_size: usize,
) -> Option<Vec<Vec<usize>>> {
    let totals = nodes_per_domain(domain, loads);
    let primary_counts = primaries_per_domain(&totals, shard_count, shard_size)?;
    let mut pool = NodePool {
        host_table,
        domain_of: domain,
        remaining: loads.to_vec(),
        primaries_on_host: vec![0; host_table.len()],
    };

    // First give each shard its primary.
    let primary_domains: Vec<usize> = HostTable::expand_counts(&primary_counts).collect();
    let mut shards: Vec<Vec<usize>> =
        primary_domains.iter().map(|&domain| vec![pool.take_primary(domain)]).collect();

    // Then add the replicas, and keep the slack of each domain up to date.
    let mut unassigned_replicas: Vec<usize> =
        totals.iter().zip(&primary_counts).map(|(total, primaries)| total - primaries).collect();
    let mut slack: Vec<usize> = unassigned_replicas
        .iter()
        .zip(&primary_counts)
        .map(|(remaining, primaries)| (shard_count - primaries) * (shard_size - 1) - remaining)
        .collect();
    for (shard, &primary_domain) in shards.iter_mut().zip(&primary_domains) {
        let counts = replicas_per_domain(&mut unassigned_replicas, &slack, primary_domain, shard_size - 1);
        for (domain, &taken) in counts.iter().enumerate() {
            if domain != primary_domain {
                // The shard had `shard_size - 1` places for this domain's replicas, and filled only `taken` of them.
                slack[domain] = (slack[domain] + taken).saturating_sub(shard_size - 1);
            }
            for _ in 0..taken {
                let host_index = pool.take_replica(domain, shard);
                shard.push(host_index);
            }
        }
    }
    Some(shards)
}

/// How many primaries each domain gets, as evenly as its nodes allow.
fn primaries_per_domain(totals: &[usize], shard_count: usize, shard_size: usize) -> Option<Vec<usize>> {
    let replicas = shard_size - 1;
    let mut max_primaries = Vec::new();
    for &total in totals {
        let room = (shard_count * replicas).checked_sub(total)?;
        // Solving `total - p <= (shards - p) * replicas` for `p` gives `p * (replicas - 1) <= room`.
        max_primaries.push(if replicas > 1 { total.min(room / (replicas - 1)) } else { total });
    }

    // Hand out the primaries one by one, each to the domain with the fewest so far. Ties go to the one with most room.
    let mut primary_counts = vec![0; totals.len()];
    for _ in 0..shard_count {
        let next = (0..totals.len()).filter(|&domain| primary_counts[domain] < max_primaries[domain]);
        let next =
            next.min_by_key(|&domain| (primary_counts[domain], std::cmp::Reverse(max_primaries[domain])))?;
        primary_counts[next] += 1;
    }
    Some(primary_counts)
}

/// How many replicas a shard gets from each domain except its primary's: first what the slack requires, then evenly.
fn replicas_per_domain(
    unassigned_replicas: &mut [usize],
    slack: &[usize],
    primary_domain: usize,
    replicas: usize,
) -> Vec<usize> {
    let mut counts = vec![0; unassigned_replicas.len()];
    let mut unassigned = replicas;
    for domain in (0..unassigned_replicas.len()).filter(|&domain| domain != primary_domain) {
        let required =
            replicas.saturating_sub(slack[domain]).min(unassigned_replicas[domain]).min(unassigned);
        counts[domain] = required;
        unassigned_replicas[domain] -= required;
        unassigned -= required;
    }
    for _ in 0..unassigned {
        let others = (0..unassigned_replicas.len())
            .filter(|&domain| domain != primary_domain && unassigned_replicas[domain] > 0);
        let Some(next) =
            others.min_by_key(|&domain| (counts[domain], std::cmp::Reverse(unassigned_replicas[domain])))
        else {
            break;
        };
        counts[next] += 1;
        unassigned_replicas[next] -= 1;
    }
    counts
}

/// The nodes that are not yet assigned.
struct NodePool<'a> {
    host_table: &'a HostTable,
    domain_of: &'a [usize],
    remaining: Vec<usize>,
    primaries_on_host: Vec<usize>,
}

impl NodePool<'_> {
    fn in_domain(&self, domain: usize) -> impl Iterator<Item = usize> {
        (0..self.remaining.len())
            .filter(move |&host_index| self.domain_of[host_index] == domain && self.remaining[host_index] > 0)
    }

    fn take_primary(&mut self, domain: usize) -> usize {
        let best = self
            .in_domain(domain)
            .min_by_key(|&host_index| (self.primaries_on_host[host_index], host_index))
            .unwrap_or_default();
        self.primaries_on_host[best] += 1;
        self.take(best)
    }

    /// Prefers a machine without a node of the shard.
    fn take_replica(&mut self, domain: usize, shard: &[usize]) -> usize {
        let best = self.in_domain(domain).min_by_key(|&host_index| {
            (
                self.host_table.neighbors_in(shard, host_index),
                std::cmp::Reverse(self.remaining[host_index]),
                host_index,
            )
        });
        self.take(best.unwrap_or_default())
    }

    fn take(&mut self, host_index: usize) -> usize {
        self.remaining[host_index] = self.remaining[host_index].saturating_sub(1);
        host_index
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_shards_of_four_cannot_be_separated_in_two_zones_of_six() {
        // The arguments are the nodes in each zone, the number of shards, and the nodes in each shard.
        assert!(!can_separate(&[6, 6], 3, 4));
        assert!(can_separate(&[5, 7], 3, 4));
        assert!(can_separate(&[8, 8], 4, 4));
        assert!(!can_separate(&[2], 1, 2));
    }
}
