//! Detects sampled keys that are large enough to delay other clients.

use super::{MB, rule};
use crate::analyze::{MeasuredNode, format_bytes};
use crate::diagnostic::{Diagnostic, pluralize};

rule!("big-keys", group: Tuning, level: Info, category: "keys");

/// Sending a value of this size takes about 8 ms on a gigabit link.
const BIG_KEY_BYTES: f64 = MB;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let big = || node.sampled_keys().iter().filter(|key| key.bytes >= BIG_KEY_BYTES);
    let largest = big().max_by(|a, b| a.bytes.total_cmp(&b.bytes))?;
    let title = format!(
        "{} of 1MB or more among {} sampled, up to {} (`{}`): other clients wait while one is read or freed",
        pluralize(big().count(), "key"),
        node.sampled_keys().len(),
        format_bytes(largest.bytes),
        largest.name
    );
    Some(node.diagnostic(RULE, title).help("split them, or read them in parts"))
}
