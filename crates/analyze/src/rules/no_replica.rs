//! Detects a primary without an online replica, if the spec declares replicas or its cluster lists some.

use cachewright_diagnostic::Diagnostic;

use super::rule;
use crate::MeasuredNode;

rule!("no-replica", group: Health, level: Warning, category: "replication");

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    if !node.is_primary() || node.is_outside_cluster() || node.online_replicas().next().is_some() {
        return None;
    }
    let cluster = node.observed()?.cluster_nodes();
    let expects_replicas = match node.deployment() {
        Some(deployment) => {
            deployment.has_replicas()
                || cluster.is_some_and(|nodes| {
                    nodes.others().any(|other| other.shard_primary_id() == nodes.myself().id)
                })
        }
        None => cluster?.all().iter().any(|other| other.primary_id.is_some()),
    };
    expects_replicas.then(|| {
        let title = "it has no working replica: if it fails, nothing takes over";
        node.diagnostic(RULE, title).help("check that its replicas run, and their logs")
    })
}
