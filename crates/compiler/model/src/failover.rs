//! Which nodes replicate from which, and which of them can take over.

use cachewright_servers::names::{CLUSTER_REPLICA_NO_FAILOVER, REPLICA_PRIORITY};

use crate::{Deployment, Node, ReadConfig, Topology};

/// The fewest primaries of a cluster that still have a majority when one fails.
pub const MIN_PRIMARIES: usize = 3;

/// Each initial primary with its replicas, as indexes in [`Deployment::nodes`].
pub fn replication_groups(deployment: &Deployment) -> Vec<(usize, Vec<usize>)> {
    match &deployment.topology {
        Topology::Standalone => Vec::new(),
        Topology::Replicated { primary } | Topology::Sentinel { primary, .. } => {
            let replicas = (0..deployment.nodes.len()).filter(|node| node != primary).collect();
            vec![(*primary, replicas)]
        }
        Topology::Cluster { shards } => {
            shards.iter().map(|shard| (shard.primary, shard.replicas.clone())).collect()
        }
    }
}

/// Whether a replica can be promoted automatically.
pub fn can_be_promoted(deployment: &Deployment, node: &Node) -> bool {
    match &deployment.topology {
        Topology::Cluster { .. } => {
            !deployment.config_for(node).bool_equals(CLUSTER_REPLICA_NO_FAILOVER, true)
        }
        _ => deployment.config_for(node).configured_integer(REPLICA_PRIORITY) != Some(0),
    }
}

/// Whether a node can be a primary. Initial primaries always can.
pub fn can_be_primary(deployment: &Deployment, node: &Node) -> bool {
    if can_be_promoted(deployment, node) {
        return true;
    }
    let Topology::Cluster { shards } = &deployment.topology else {
        return deployment.is_initial_primary(node);
    };
    let mut primaries = shards.iter().filter_map(|shard| deployment.nodes.get(shard.primary));
    primaries.any(|primary| primary.id == node.id)
}
