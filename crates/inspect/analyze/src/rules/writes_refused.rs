//! Detects a primary that rejects writes because of full memory, a failed save, too few replicas or its users.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::{out_of_memory_advice, refused_writes};
use cachewright_servers::errors::explain_hint;

use super::rule;
use crate::MeasuredNode;
use crate::established::has_writers;

rule!("writes-refused", group: Health, level: Error, category: "availability", writes: StopsServer);

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    if let Some((error, reason, fix)) = refused_writes(node.server()?).into_iter().next() {
        return Some(finding(node, error, &reason, &fix));
    }
    // Memory can be just below the limit between two refused writes.
    if node.has_returned("OOM") && node.used_and_max_memory().is_some() {
        let reason =
            format!("memory is full, and the policy {} finds nothing to evict", node.eviction_policy());
        return Some(finding(node, "OOM", &reason, out_of_memory_advice(node.observed()?)));
    }
    if node.is_primary() && !has_writers(node) {
        let fix = "check the users with `ACL LIST`; if the server is meant to be read-only, allow the rule `writes-refused`";
        return Some(finding(node, "NOPERM", "no user may write any key", fix));
    }
    None
}

fn finding(node: &MeasuredNode<'_>, error: &str, reason: &str, fix: &str) -> Diagnostic {
    let title = format!("writes fail with {error}: {reason}");
    node.diagnostic(RULE, title).help(fix.to_owned() + &explain_hint(error))
}
