//! Detects keys that belong to none of a deployment's keyspaces.

use cachewright_diagnostic::Diagnostic;
use cachewright_servers::value::format_bytes;

use super::{MB, rule};
use crate::MeasuredNode;

rule!("undeclared-keys", group: Tuning, level: Warning, category: "keys");

/// Less is not reported, so that a few locks or flags need no keyspace.
const MIN_BYTES: f64 = MB;
const MIN_FRACTION: f64 = 0.01;
const MAX_NAMED: usize = 3;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    // Keyspaces are optional. Without any, every key would be reported.
    if node.keyspaces.is_empty() {
        return None;
    }
    let usage = node.key_usage.as_ref()?;
    let undeclared: Vec<_> = usage.rows.iter().filter(|row| row.keyspace.is_none()).collect();
    let bytes: f64 = undeclared.iter().map(|row| row.tally.bytes).sum();
    if bytes < MIN_BYTES.max(MIN_FRACTION * usage.key_bytes()) {
        return None;
    }
    let largest: Vec<String> = undeclared
        .iter()
        .take(MAX_NAMED)
        .map(|row| format!("`{}` ({})", row.pattern, format_bytes(row.tally.bytes)))
        .collect();
    let title =
        format!("{} of keys match no keyspace in the spec: {}", format_bytes(bytes), largest.join(", "));
    let help = "find out what writes them; declare them under [keyspaces] if they are needed";
    Some(node.diagnostic(RULE, title).help(help))
}
