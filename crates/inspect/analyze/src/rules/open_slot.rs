//! Detects a slot that stays half migrated.

use cachewright_diagnostic::{Diagnostic, Help};
use cachewright_live::{Observed, OpenSlot, Reading};

use super::rule;
use crate::{MeasuredNode, MeasuredSet};

rule!("open-slot", group: Health, level: Warning, category: "availability", writes: MayFail, check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    // From Valkey 8.0, replicas repeat the open slots of their primary.
    if !node.is_primary() {
        return None;
    }
    let open =
        stuck_slots(node).into_iter().find(|open| open.is_migrating || !is_reported_by_source(open, set))?;
    let slot = open.slot;
    let direction = if open.is_migrating { "away from" } else { "to" };
    let title = format!(
        "slot {slot} is half migrated {direction} this node: commands for the slot are redirected, and multi-key commands can fail"
    );
    let help = match node.spec_node {
        Some(_) => node.help_to_apply("if no resharding is running, finish the migration"),
        // `redis-cli --cluster` sends the password to every node that the cluster lists.
        None if set.nodes.iter().any(MeasuredNode::is_password_withheld) => Help::from(
            "if no resharding is running, `redis-cli --cluster fix` finishes the migration. It sends your password to every node that the cluster lists, so first check that all nodes are yours",
        ),
        None => Help::with_commands(
            "if no resharding is running, finish the migration",
            node.cluster_manager_command("fix"),
        ),
    };
    Some(node.diagnostic(RULE, title).help(help))
}

/// Whether the node that gives up the slot reports the migration. One finding is enough: one command fixes both nodes.
fn is_reported_by_source(import: &OpenSlot, set: &MeasuredSet<'_>) -> bool {
    let mut others = set.nodes.iter().filter(|other| other.is_primary()).flat_map(stuck_slots);
    others.any(|open| open.is_migrating && open.slot == import.slot)
}

/// The slots that were migrating or importing in both readings.
fn stuck_slots<'n>(node: &'n MeasuredNode<'_>) -> Vec<&'n OpenSlot> {
    let before = open_slots(&node.first_reading);
    open_slots(&node.last_reading).iter().filter(|open| before.contains(open)).collect()
}

fn open_slots(reading: &Reading) -> &[OpenSlot] {
    let nodes = reading.state.observed().and_then(Observed::cluster_nodes);
    nodes.map_or(&[], |nodes| &nodes.myself().open_slots)
}
