//! Detects a primary without an online replica, if the spec declares replicas or other shards have them.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::cluster_nodes;
use cachewright_model::Deployment;

use super::rule;
use crate::{LiveRole, MeasuredNode};

rule!("no-replica", group: Health, level: Warning, category: "replication");

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    if node.role() != LiveRole::Primary || node.replicas().next().is_some() {
        return None;
    }
    let expects_replicas = node.deployment().map(Deployment::has_replicas).or_else(|| {
        let cluster = cluster_nodes(node.server()?.cluster_nodes.as_ref()?.as_ref().ok()?)?;
        Some(cluster.iter().any(|other| other.primary_id.is_some()))
    })?;
    expects_replicas.then(|| {
        let title = "it has no working replica: if it fails, nothing takes over";
        node.diagnostic(RULE, title).help("check that its replicas run, and their logs")
    })
}
