//! Assigns nodes to shards round-robin, so that each shard gets an equal share of every zone and machine.

use super::hosts::Sites;

/// The sites of each shard.
///
/// Nodes are sorted by zone and machine first. Those of one zone or machine are then adjacent, so every shard gets
/// its share of them, rounded down or up. If a zone or machine has no more nodes than there are shards, no shard gets
/// two of them.
pub(super) fn round_robin(sites: &Sites, loads: &[usize], shards: usize) -> Vec<Vec<usize>> {
    let mut nodes: Vec<usize> = Sites::expand(loads).collect();
    nodes.sort_by_key(|&site| (sites.zone[site], sites.machine[site], site));
    let mut groups = vec![Vec::new(); shards];
    for (index, site) in nodes.into_iter().enumerate() {
        groups[index % shards].push(site);
    }
    groups
}
