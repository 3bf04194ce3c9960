//! Detects a replica that is disconnected from its primary or in a full sync.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::Error;

use super::rule;
use crate::MeasuredNode;

rule!("replication-broken", group: Health, level: Warning, category: "replication");

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    if node.info_field_is("master_sync_in_progress", "1") {
        let title = "it is copying all data from its primary, and is out of date until then";
        let help = "wait; if this repeats, look for `output buffer limits` in the primary's log";
        return Some(node.diagnostic(RULE, title).help(help));
    }
    let is_down = node.info_field_is("master_link_status", "down")
        || node.error().and_then(Error::code) == Some("MASTERDOWN");
    is_down.then(|| {
        let title = "it has no link to its primary, so its data is getting old";
        let help = "its log has the reason; see `cachewright explain MASTERDOWN`";
        node.diagnostic(RULE, title).help(help)
    })
}
