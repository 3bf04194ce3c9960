//! Detects a primary whose slowest replica is several seconds behind.

use cachewright_diagnostic::Diagnostic;

use super::rule;
use crate::MeasuredNode;

rule!("replica-lagging", group: Health, level: Warning, category: "replication");

/// Replicas acknowledge once per second, so a second or two is normal.
const MIN_LAG_SECONDS: f64 = 5.0;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let (host, port, lag) = node.replicas().max_by(|a, b| a.2.total_cmp(&b.2))?;
    (lag >= MIN_LAG_SECONDS).then(|| {
        let title = format!("its replica {host}:{port} is {lag}s behind: a failover would lose these writes");
        let help = "check the replica's CPU, disk and network, and whether it runs slow commands";
        node.diagnostic(RULE, title).help(help)
    })
}
