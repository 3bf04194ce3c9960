//! Detects a primary whose writes wait because of `CLIENT PAUSE` or `FAILOVER`.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::Reading;

use super::rule;
use crate::MeasuredNode;
use crate::node::number;

rule!("writes-paused", group: Health, level: Error, category: "availability", writes: StopsServer);

/// Commands that block a client until a key changes.
const BLOCKING_ON_KEYS: [&str; 10] = [
    "blmove",
    "blmpop",
    "blpop",
    "brpop",
    "brpoplpush",
    "bzmpop",
    "bzpopmax",
    "bzpopmin",
    "xread",
    "xreadgroup",
];

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    if !node.is_primary() {
        return None;
    }
    if in_both_readings(node, is_running_failover) {
        let help = "without a timeout, `FAILOVER` waits for as long as the replica is behind or down; `FAILOVER ABORT` cancels it";
        return Some(
            node.diagnostic(RULE, "writes are paused: a `FAILOVER` waits for the replica").help(help),
        );
    }

    // Valkey reports a pause from 8.1 on. Elsewhere, it only shows in clients that wait for no other reason.
    let title = if node.observed()?.is_paused.is_some() {
        if !in_both_readings(node, reports_pause) {
            return None;
        }
        "writes are paused"
    } else {
        let has_no_writes = node.rate_per_second("rdb_changes_since_last_save") == Some(0.0);
        if !has_no_writes || !in_both_readings(node, has_waiting_clients) {
            return None;
        }
        "writes seem to be paused: clients are blocked, and nothing was written during the measurement"
    };
    let help = "a switchover pauses writes for a few seconds; if no switchover is running, `CLIENT UNPAUSE` ends the pause";
    Some(node.diagnostic(RULE, title).help(help))
}

fn in_both_readings(node: &MeasuredNode<'_>, holds: fn(&Reading) -> bool) -> bool {
    holds(&node.first_reading) && holds(&node.last_reading)
}

/// Whether a `FAILOVER` command is in progress.
fn is_running_failover(reading: &Reading) -> bool {
    let replication = reading.state.observed().and_then(|observed| observed.replication.as_ref());
    replication.is_some_and(|replication| replication.is_running_failover == Some(true))
}

fn reports_pause(reading: &Reading) -> bool {
    reading.state.observed().is_some_and(|observed| observed.is_paused == Some(true))
}

/// Whether clients are blocked, but neither on keys nor on replicas (`WAIT`). `INFO` does not say why a client is
/// blocked, so this goes by the commands that the server has ever run.
fn has_waiting_clients(reading: &Reading) -> bool {
    let has_run = |command: &str| {
        reading.state.observed().is_some_and(|observed| observed.counters.commands.contains_key(command))
    };
    // Only 7.2 and later count the keys that clients wait for.
    let waits_for_keys = number(reading, "total_blocking_keys")
        .map_or_else(|| BLOCKING_ON_KEYS.into_iter().any(has_run), |keys| keys > 0.0);
    // Before 7.0, subcommands are not counted separately.
    let was_paused = has_run("client|pause") || has_run("client");
    number(reading, "blocked_clients") > Some(0.0)
        && was_paused
        && !waits_for_keys
        && !has_run("wait")
        && !has_run("waitaof")
}
