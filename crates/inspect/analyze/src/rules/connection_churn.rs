//! Detects clients that open a new connection for every few commands.

use cachewright_diagnostic::Diagnostic;

use super::rule;
use crate::MeasuredNode;
use crate::node::commands_processed;

rule!("connection-churn", group: Tuning, level: Info, category: "connections");

/// Well above what health checks and cron jobs cause.
const MIN_CONNECTIONS_PER_SECOND: f64 = 50.0;
/// With at least this many, clients probably reuse their connections.
const POOLED_COMMANDS_PER_CONNECTION: f64 = 20.0;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let opened =
        node.rate_per_second("total_connections_received").or(node.rate_per_second("total_connections"))?;
    let commands = node.counter_delta(commands_processed)? / node.elapsed_seconds();
    let has_churn =
        opened >= MIN_CONNECTIONS_PER_SECOND && commands < POOLED_COMMANDS_PER_CONNECTION * opened;
    if !has_churn {
        return None;
    }
    let title =
        format!("clients open {opened:.0} connections per second, which costs more than their commands");
    Some(node.diagnostic(RULE, title).help("use a connection pool or persistent connections"))
}
