//! Detects connections and items that a server drops because of a limit.

use cachewright_diagnostic::{Diagnostic, pluralize};
use cachewright_live::SlabClass;
use cachewright_servers::value::format_bytes;

use super::rule;
use crate::MeasuredNode;

rule!("work-dropped", group: Health, level: Warning, category: "connections");

/// The counter of `stats` for the writes of all slab classes that found no memory.
const REFUSED_ITEMS: &str = "store_no_memory";
/// The share of the writes of one slab class that must have been refused. The counters never go down, so a rare burst
/// must not be reported forever.
const MIN_REFUSED_SHARE: f64 = 0.01;

/// Counters of INFO and `stats`, each with what it means and the command that explains it.
const COUNTERS: [(&str, &str, &str); 5] = [
    (
        "rejected_connections",
        "new connections are refused, because the connection limit is reached",
        "explain max-clients",
    ),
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
];

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    refused_items(node).or_else(|| growing_counter(node))
}

/// Detects writes that memcached refuses for lack of memory. Bursts are short, so past ones are reported too.
fn refused_items(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let is_refusing = node.has_grown(REFUSED_ITEMS);
    let classes = node.observed()?.counters.slab_classes.iter();
    let worst = classes
        .filter(|class| class.refused_writes > 0)
        .max_by(|a, b| refused_share(a).total_cmp(&refused_share(b)));
    if !is_refusing && worst.is_none_or(|class| refused_share(class) < MIN_REFUSED_SHARE) {
        return None;
    }
    let when = if is_refusing { "items are refused" } else { "items were refused earlier" };
    let details = worst.map(|class| {
        format!(
            ": the slab class for items of up to {} has {}, and has refused {} of {} writes since the start",
            format_bytes(class.chunk_bytes as f64),
            pluralize(usize::try_from(class.pages).unwrap_or(usize::MAX), "page"),
            class.refused_writes,
            class.refused_writes + class.stored_writes
        )
    });
    let title = format!("{when} because memory is full{}", details.unwrap_or_default());
    let help = format!(
        "`{REFUSED_ITEMS}` in `stats` counts the refused items. Raise `memory-limit` if the host has the memory; see `cachewright explain \
         out-of-memory-storing-object`"
    );
    Some(node.diagnostic(RULE, title).help(help))
}

fn refused_share(class: &SlabClass) -> f64 {
    class.refused_writes as f64 / (class.refused_writes as f64 + class.stored_writes as f64)
}

fn growing_counter(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let (counter, title, command) = COUNTERS.into_iter().find(|(counter, ..)| node.has_grown(counter))?;
    Some(
        node.diagnostic(RULE, title)
            .help(format!("the counter `{counter}` is growing; see `cachewright {command}`")),
    )
}
