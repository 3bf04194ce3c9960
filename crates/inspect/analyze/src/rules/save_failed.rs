//! Detects a failed snapshot, AOF write or AOF rewrite.

use cachewright_diagnostic::Diagnostic;

use super::rule;
use crate::MeasuredNode;

rule!("save-failed", group: Health, level: Warning, category: "persistence");

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let persistence = node.observed()?.persistence;
    let statuses = [
        (persistence.has_failed_aof_write, "write to the append-only file"),
        (persistence.has_failed_snapshot, "snapshot"),
        (persistence.has_failed_aof_rewrite, "rewrite of the append-only file"),
    ];
    let (_, operation) = statuses.iter().find(|(has_failed, _)| *has_failed)?;
    let title = format!("the last {operation} failed: a restart can lose data");
    let help =
        "do not restart the server; check its log, and the free space and permissions of its data directory";
    Some(node.diagnostic(RULE, title).help(help))
}
