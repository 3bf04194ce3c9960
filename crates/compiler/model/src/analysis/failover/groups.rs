//! Which nodes replicate from which, and which of them can take over.

use cachewright_servers::names::{CLUSTER_REPLICA_NO_FAILOVER, REPLICA_PRIORITY};

use crate::{Node, ServerSet, Topology};

/// The fewest primaries of a cluster that still have a majority when one fails.
pub const MIN_PRIMARIES: usize = 3;

/// Each initial primary with its replicas, as indexes in [`ServerSet::nodes`].
pub fn replication_groups(set: &ServerSet) -> Vec<(usize, Vec<usize>)> {
    match &set.topology {
        Topology::Standalone => Vec::new(),
        Topology::Replicated { primary } | Topology::Sentinel { primary, .. } => {
            let replicas = (0..set.nodes.len()).filter(|node| node != primary).collect();
            vec![(*primary, replicas)]
        }
        Topology::Cluster { shards } => {
            shards.iter().map(|shard| (shard.primary, shard.replicas.clone())).collect()
        }
    }
}

/// Whether a replica can be promoted automatically.
pub fn can_be_promoted(set: &ServerSet, node: &Node) -> bool {
    match &set.topology {
        Topology::Cluster { .. } => !node.config.bool_equals(CLUSTER_REPLICA_NO_FAILOVER, true),
        _ => node.config.configured_integer(REPLICA_PRIORITY) != Some(0),
    }
}

/// Whether a node can be a primary. Initial primaries always can.
pub fn can_be_primary(set: &ServerSet, node: &Node) -> bool {
    if can_be_promoted(set, node) {
        return true;
    }
    let Topology::Cluster { shards } = &set.topology else {
        return set.is_initial_primary(node);
    };
    let mut primaries = shards.iter().filter_map(|shard| set.nodes.get(shard.primary));
    primaries.any(|primary| primary.id == node.id)
}

/// The majority of `all`: how many must agree in an election.
pub fn majority(all: usize) -> usize {
    all / 2 + 1
}
