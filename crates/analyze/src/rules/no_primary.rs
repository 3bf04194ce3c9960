//! Detects a deployment in which every node is either down or a disconnected replica.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::Link;

use super::rule;
use crate::{MeasuredNode, MeasuredSet};

rule!("no-primary", group: Health, level: Error, category: "availability", check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    let all_nodes_measured = node.deployment().is_some_and(|deployment| {
        deployment.primary_count() == 1 && deployment.nodes.len() == set.nodes.len()
    });
    let is_disconnected =
        |peer: &MeasuredNode<'_>| matches!(set.link(peer), Some(Link::Down | Link::Syncing));
    let upstream = node.observed()?.upstream()?;
    let primary = format!("{}:{}", upstream.host, upstream.port);
    (all_nodes_measured && set.nodes.iter().all(|peer| is_disconnected(peer) || peer.is_down())).then(|| {
        let title = format!("the primary {primary} is gone, and no replica has taken over: all writes fail");
        let help = "start it through its `start.sh`, which protects the data of the replicas";
        node.diagnostic(RULE, title).help(help)
    })
}
