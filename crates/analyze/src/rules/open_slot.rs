//! Detects a slot that stays half migrated.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::{Observed, Reading};

use super::rule;
use crate::MeasuredNode;

rule!("open-slot", group: Health, level: Warning, category: "availability");

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    // From Valkey 8.0, replicas repeat the open slots of their primary.
    if !node.is_primary() {
        return None;
    }
    let before = open_slots(&node.first_reading);
    let slot = open_slots(&node.last_reading).into_iter().find(|slot| before.contains(slot))?;
    let title = format!(
        "slot {slot} is half migrated: its commands are redirected, and those with several keys can fail"
    );
    let tool = if node.spec_node.is_some() { "apply" } else { "redis-cli --cluster fix" };
    Some(node.diagnostic(RULE, title).help(format!("if no resharding is running, `{tool}` finishes it")))
}

fn open_slots(reading: &Reading) -> Vec<u16> {
    let nodes = reading.state.observed().and_then(Observed::cluster_nodes);
    nodes.into_iter().flat_map(|nodes| &nodes.myself().open_slots).map(|open| open.slot).collect()
}
