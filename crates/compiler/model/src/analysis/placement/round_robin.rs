//! Assigns nodes to shards round-robin, so that each shard gets an equal share of every zone and machine.

use super::hosts::HostTable;

/// The hosts of each shard.
///
/// Nodes are sorted by zone and machine first. Those of one zone or machine are then adjacent, so every shard gets
/// its share of them, rounded down or up. If a zone or machine has no more nodes than there are shards, no shard gets
/// two of them.
pub(super) fn round_robin(host_table: &HostTable, loads: &[usize], shard_count: usize) -> Vec<Vec<usize>> {
    let mut nodes: Vec<usize> = HostTable::expand_counts(loads).collect();
    nodes.sort_by_key(|&host_index| {
        (host_table.zone_of[host_index], host_table.machine_of[host_index], host_index)
    });
    let mut shards = vec![Vec::new(); shard_count];
    for (index, host_index) in nodes.into_iter().enumerate() {
        shards[index % shard_count].push(host_index);
    }
    shards
}
