//! Detects a cache in which many keys never expire.

use cachewright_diagnostic::Diagnostic;

use super::rule;
use crate::MeasuredNode;

rule!("keys-without-ttl", group: Tuning, level: Hint, category: "keys");

/// In a nearly empty cache, a few permanent keys would dominate the ratio.
const MIN_KEYS: f64 = 1000.0;
const EXPECTED_TTL_FRACTION: f64 = 0.75;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let (keys, expiring) = node.total_and_expiring_keys();
    let is_cache = node.is_cache() || node.eviction_policy().starts_with("allkeys");
    if !node.is_primary() || !is_cache || keys < MIN_KEYS || expiring > EXPECTED_TTL_FRACTION * keys {
        return None;
    }
    let title = format!(
        "{:.0}% of the keys in this cache have no TTL: a stale value can stay forever",
        100.0 * (1.0 - expiring / keys)
    );
    Some(node.diagnostic(RULE, title).help("set a TTL where the application writes these keys"))
}
