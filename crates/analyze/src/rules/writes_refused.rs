//! Detects a primary that rejects writes because of full memory, a failed save or too few replicas.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::refused_writes;
use cachewright_servers::errors::explain_hint;

use super::rule;
use crate::MeasuredNode;

rule!("writes-refused", group: Health, level: Error, category: "availability");

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let (error, reason, fix) = refused_writes(node.server()?).into_iter().next().or_else(|| {
        // Memory can be just below the limit between two refused writes.
        let has_errors = node.has_returned("OOM");
        let (used, limit) = node.used_and_max_memory()?;
        let is_stuck =
            used > limit && node.total_and_expiring_keys().1 < 1.0 && !node.can_evict() && node.is_primary();
        (is_stuck || has_errors).then(|| {
            let reason = format!("memory is full, and {} finds nothing to evict", node.eviction_policy());
            ("OOM", reason, "raise `maxmemory` if the host has the memory".to_owned())
        })
    })?;
    let title = format!("writes fail with {error}: {reason}");
    Some(node.diagnostic(RULE, title).help(fix + &explain_hint(error)))
}
