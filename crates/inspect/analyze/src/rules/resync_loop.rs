//! Detects a primary that sends all its data to a replica again and again.

use cachewright_diagnostic::Diagnostic;

use super::rule;
use crate::MeasuredNode;

rule!("resync-loop", group: Health, level: Warning, category: "replication");

/// Each replica needs one full sync, and a restart or two explain a few more.
const MIN_EXTRA_SYNCS: f64 = 3.0;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let syncs = node.info_number("sync_full")?;
    let replicas = node.info_number("connected_slaves")?;
    // `redis-cli --rdb` also counts as a full sync. It has no port, and never asks for a partial one.
    let is_copying = node.observed()?.replicas().iter().any(|replica| replica.port > 0 && !replica.is_online);
    let has_failures = ["sync_partial_err", "client_output_buffer_limit_disconnections"]
        .iter()
        .any(|counter| node.info_number(counter) > Some(0.0));
    let is_syncing = is_copying || (has_failures && node.has_grown("sync_full"));
    if !is_syncing || syncs < replicas + MIN_EXTRA_SYNCS {
        return None;
    }

    let title = format!("a replica is copying all data again: {syncs} full syncs since this primary started");
    let help = if node.info_number("client_output_buffer_limit_disconnections") > Some(0.0) {
        "output buffers have overflowed; see `cachewright explain output-buffer-limits`"
    } else {
        "if this repeats, look in the logs of the primary and the replica for the reason; see `cachewright explain partial-resync`"
    };
    Some(node.diagnostic(RULE, title).help(help))
}
