//! Detects a primary without an online replica, if the spec declares replicas or other shards have them.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::Deployment;

use super::rule;
use crate::MeasuredNode;

rule!("no-replica", group: Health, level: Warning, category: "replication");

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    if !node.is_primary() || node.is_outside_cluster() || node.online_replicas().next().is_some() {
        return None;
    }
    let expects_replicas = node.deployment().map(Deployment::has_replicas).or_else(|| {
        let cluster = node.observed()?.cluster_nodes()?.all();
        Some(cluster.iter().any(|other| other.primary_id.is_some()))
    })?;
    expects_replicas.then(|| {
        let title = "it has no working replica: if it fails, nothing takes over";
        node.diagnostic(RULE, title).help("check that its replicas run, and their logs")
    })
}
