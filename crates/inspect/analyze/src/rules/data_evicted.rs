//! Detects evictions in a deployment whose data cannot be computed again.

use cachewright_diagnostic::Diagnostic;
use cachewright_servers::names::MAXMEMORY_POLICY;

use super::rule;
use crate::MeasuredNode;

rule!("data-evicted", group: Health, level: Error, category: "memory");

/// Fraction of `maxmemory`. Below it, earlier evictions are over.
const FULL: f64 = 0.9;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    if node.is_cache() {
        return None;
    }
    let purpose = node.deployment()?.spec.purpose?;
    let evicted = node.info_number("evicted_keys").filter(|keys| *keys > 0.0)?;
    let is_full = node.used_and_max_memory().is_some_and(|(used, limit)| used > FULL * limit);
    let is_still_evicting = node.has_grown("evicted_keys") || (is_full && node.can_evict());
    if !is_still_evicting {
        return None;
    }
    let title = format!(
        "this {} is losing data: the policy {} has evicted {evicted} keys",
        purpose.name(),
        node.eviction_policy()
    );
    let help = "raise `maxmemory` if the host has the memory; with the policy `noeviction`, a full server refuses writes instead of deleting keys";
    Some(node.diagnostic_at_setting(RULE, MAXMEMORY_POLICY, title).help(help))
}
