//! Detects a key that is large enough to delay other clients.

use cachewright_diagnostic::Diagnostic;
use cachewright_servers::value::format_bytes;

use super::{MB, rule};
use crate::MeasuredNode;

rule!("big-keys", group: Tuning, level: Info, category: "keys");

/// Sending a value of this size takes about 8 ms on a gigabit link.
const BIG_KEY_BYTES: f64 = MB;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let candidates = node.key_usage.as_ref()?.rows.iter().map(|row| &row.tally.largest);
    let key = candidates.max_by(|a, b| a.bytes.total_cmp(&b.bytes))?;
    if key.bytes < BIG_KEY_BYTES {
        return None;
    }
    let title = format!(
        "the key `{}` takes {}: other clients wait while it is read or freed",
        key.name,
        format_bytes(key.bytes)
    );
    Some(node.diagnostic(RULE, title).help("split it into smaller keys, or read it in parts"))
}
