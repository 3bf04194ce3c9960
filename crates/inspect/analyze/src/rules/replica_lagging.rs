//! Detects a primary whose slowest replica is several seconds behind.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::ListedReplica;

use super::rule;
use crate::MeasuredNode;

rule!("replica-lagging", group: Health, level: Warning, category: "replication");

/// Replicas acknowledge once per second, so a second or two is normal.
const MIN_LAG_SECONDS: f64 = 5.0;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let lags = node.online_replicas().filter_map(|replica| Some((replica, node.lag_seconds(replica)?)));
    let (ListedReplica { host, port, .. }, lag) = lags.max_by(|a, b| a.1.total_cmp(&b.1))?;
    if lag < MIN_LAG_SECONDS {
        return None;
    }
    let title = format!(
        "the replica {host}:{port} is {lag}s behind: a failover would lose the writes that it has not received"
    );
    let help = "check the replica's CPU, disk and network, and whether it runs slow commands";
    Some(node.diagnostic(RULE, title).help(help))
}
