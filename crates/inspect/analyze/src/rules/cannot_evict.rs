//! Detects a nearly full primary whose eviction policy cannot free memory.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::out_of_memory_advice;
use cachewright_model::ConfigValue;
use cachewright_servers::names::{MAXMEMORY, MAXMEMORY_POLICY};

use super::{ceil_megabytes, rule};
use crate::MeasuredNode;

rule!("cannot-evict", group: Tuning, level: Warning, category: "memory");

/// Fraction of `maxmemory`. Leaves time to act before writes fail.
const NEARLY_FULL: f64 = 0.8;
/// The suggested limit, as a multiple of the memory in use.
const HEADROOM: f64 = 1.5;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let (used, limit) = node.used_and_max_memory()?;
    if !node.is_primary() || used < NEARLY_FULL * limit || node.can_evict() {
        return None;
    }
    let title = format!(
        "{:.0}% of `maxmemory` is in use, and the policy {} cannot free enough: writes will fail when memory is full",
        100.0 * used / limit,
        node.eviction_policy()
    );
    if let Some(policy) = declared_policy(node)
        && policy != node.eviction_policy()
    {
        let text =
            format!("the spec sets the policy {policy}, but the server does not use it. To see the fix, run");
        let help = node.help_to_run(text, "drift");
        return Some(node.diagnostic_at_setting(RULE, MAXMEMORY_POLICY, title).help(help));
    }

    // Only a cache may get a setting that evicts any key.
    let setting = if node.is_cache() { MAXMEMORY_POLICY } else { MAXMEMORY };
    let mut diagnostic = node.diagnostic_at_setting(RULE, setting, title);
    if node.eviction_policy().starts_with("volatile") {
        diagnostic = diagnostic.help(out_of_memory_advice(node.observed()?));
    }
    let diagnostic = diagnostic.suggest(
        "raise the limit if the hosts have the memory",
        MAXMEMORY,
        format!("{}mb", ceil_megabytes(HEADROOM * used)),
    );
    Some(if node.is_cache() {
        diagnostic.suggest("or let this cache evict any key", setting, "allkeys-lru")
    } else {
        diagnostic
    })
}

/// The `maxmemory-policy` in the spec.
fn declared_policy<'n>(node: &'n MeasuredNode<'_>) -> Option<&'n str> {
    match &node.spec_node?.setting(MAXMEMORY_POLICY)?.value {
        ConfigValue::Known(value) => value.as_enum(),
        _ => None,
    }
}
