//! Detects a primary that should have a replica to take over, and has none.

use cachewright_diagnostic::{Diagnostic, Help};
use cachewright_live::ClusterNode;
use cachewright_servers::names::CLUSTER_REPLICA_NO_FAILOVER;

use super::rule;
use crate::{MeasuredNode, MeasuredSet};

rule!("no-replica", group: Health, level: Warning, category: "replication", check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    if !node.is_primary() || node.is_outside_cluster() {
        return None;
    }
    let cluster = node.observed()?.cluster_nodes();
    let listed: Vec<&ClusterNode> = cluster
        .into_iter()
        .flat_map(|nodes| nodes.others().filter(|other| other.shard_primary_id() == nodes.myself().id))
        .collect();
    if node.online_replicas().next().is_some() {
        // With a spec, `check` reports this, or it is intended.
        if node.spec_node.is_some()
            || listed.is_empty()
            || listed.iter().any(|replica| replica.can_fail_over())
        {
            return None;
        }
        let title = "its replicas have `cluster-replica-no-failover`: if it fails, nothing takes over";
        let replica = listed.iter().find_map(|replica| set.with_cluster_id(replica));
        let command = replica
            .and_then(|replica| replica.command(&["CONFIG", "SET", CLUSTER_REPLICA_NO_FAILOVER, "no"]));
        let help = Help::with_commands("unless that is intended, turn it off, also in their files", command);
        return Some(node.diagnostic(RULE, title).help(help));
    }
    let expects_replicas = match (node.deployment(), cluster) {
        (Some(deployment), _) => deployment.has_replicas() || !listed.is_empty(),
        // A primary without slots has nothing to take over.
        (None, Some(nodes)) => {
            !nodes.myself().slots.0.is_empty() && nodes.all().iter().any(|other| other.primary_id.is_some())
        }
        (None, None) => {
            let is_only_primary = set.observed.acting_primaries().count() == 1;
            is_only_primary && (node.is_linked || !set.sentinel_views.is_empty())
        }
    };
    expects_replicas.then(|| {
        let title = "it has no working replica: if it fails, nothing takes over";
        node.diagnostic(RULE, title).help("check that its replicas run, and their logs")
    })
}
