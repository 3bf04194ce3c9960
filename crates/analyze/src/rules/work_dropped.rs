//! Detects connections and items that a server drops because of a limit.

use cachewright_diagnostic::Diagnostic;

use super::rule;
use crate::MeasuredNode;

rule!("work-dropped", group: Health, level: Warning, category: "connections");

/// Counters of INFO and `stats`, each with what it means and the command that explains it.
const COUNTERS: [(&str, &str, &str); 6] = [
    ("rejected_connections", "new connections are refused, because all are in use", "explain max-clients"),
    (
        "client_output_buffer_limit_disconnections",
        "clients are disconnected because they read too slowly",
        "explain output-buffer-limits",
    ),
    (
        "client_query_buffer_limit_disconnections",
        "clients are disconnected because their commands are too large",
        "explain client-query-buffer-limit",
    ),
    (
        "evicted_clients",
        "clients are disconnected because they use too much memory",
        "explain maxmemory-clients",
    ),
    ("store_too_large", "items are refused because they are too large", "explain object-too-large"),
    ("store_no_memory", "items are refused because memory is full", "explain out-of-memory-storing-object"),
];

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let (counter, title, command) = COUNTERS.into_iter().find(|(counter, ..)| node.has_grown(counter))?;
    Some(node.diagnostic(RULE, title).help(format!("`{counter}` is growing; see `cachewright {command}`")))
}
