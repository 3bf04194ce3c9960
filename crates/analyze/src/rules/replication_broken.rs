//! Detects a replica that is disconnected from its primary or in a full sync.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::{Error, Link};

use super::rule;
use crate::{MeasuredNode, MeasuredSet};

rule!("replication-broken", group: Health, level: Warning, category: "replication", check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    let link = set.link(node);
    if link == Some(Link::Syncing) {
        let title = "it is copying all data from its primary, and is out of date until then";
        let help = "wait; if this repeats, look for `output buffer limits` in the primary's log";
        return Some(node.diagnostic(RULE, title).help(help));
    }
    let is_down = link == Some(Link::Down) || node.error().and_then(Error::code) == Some("MASTERDOWN");
    is_down.then(|| {
        let title = "it has no link to its primary, so its data is getting old";
        let help = "its log has the reason; see `cachewright explain MASTERDOWN`";
        node.diagnostic(RULE, title).help(help)
    })
}
