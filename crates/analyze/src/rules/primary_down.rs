//! Detects a primary that a sentinel has marked as down (`s_down`).

use cachewright_diagnostic::Diagnostic;
use cachewright_live::Instance;

use super::rule;
use crate::MeasuredNode;

rule!("primary-down", group: Health, level: Error, category: "availability");

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let (name, monitored) = node.monitors().find(|(_, monitored)| monitored.primary.is_down)?;
    let Instance { host, port, .. } = &monitored.primary;
    let title = format!("the primary of `{name}`, {host}:{port}, does not answer");
    let help = "a failover needs enough sentinels and a replica; the sentinel's log says what is missing";
    Some(node.diagnostic(RULE, title).help(help))
}
