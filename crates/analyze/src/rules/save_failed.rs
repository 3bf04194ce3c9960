//! Detects a failed snapshot, AOF write or AOF rewrite.

use cachewright_diagnostic::Diagnostic;

use super::rule;
use crate::MeasuredNode;

rule!("save-failed", group: Health, level: Warning, category: "persistence");

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let statuses = [
        ("aof_last_write_status", "write to its append-only file"),
        ("rdb_last_bgsave_status", "snapshot"),
        ("aof_last_bgrewrite_status", "rewrite of its append-only file"),
    ];
    let (_, operation) = statuses.iter().find(|(field, _)| node.info_field_is(field, "err"))?;
    let title = format!("the last {operation} failed: a restart can lose data");
    let help = "do not restart it; check its log, and the free space and permissions of its data directory";
    Some(node.diagnostic(RULE, title).help(help))
}
