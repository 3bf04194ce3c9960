//! Detects two cluster nodes that disagree about which slots one of them owns.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::{ClusterNodes, Reading};
use cachewright_model::Slots;

use super::rule;
use crate::{MeasuredNode, MeasuredSet};

rule!("slot-conflict", group: Health, level: Warning, category: "availability", writes: MayFail, check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    if node.is_outside_cluster() || !node.is_linked {
        return None;
    }
    set.nodes.iter().filter(|owner| !owner.is_outside_cluster()).find_map(|owner| {
        // While slots move, the views differ for a moment. So only slots that are disputed in both readings count.
        let now = disputed(&node.last_reading, &owner.last_reading)?;
        let slots = now.intersection(&disputed(&node.first_reading, &owner.first_reading)?);
        if slots.0.is_empty() {
            return None;
        }
        let title = format!(
            "this node and {} disagree about who owns the slots {slots}: clients are sent to the wrong node",
            owner.full_name()
        );
        let help = "if no node is down, see `cachewright explain slot-conflict`";
        Some(node.diagnostic(RULE, title).help(help))
    })
}

/// The slots that `owner` claims and `viewer` does not assign to it, or the other way round. `None` if they agree.
fn disputed(viewer: &Reading, owner: &Reading) -> Option<Slots> {
    let claim = view(owner)?.myself();
    let lines = view(viewer)?.all();
    let assigned = match lines.iter().find(|line| line.id == claim.id) {
        Some(line) => line.slots.clone(),
        // The viewer knows neither the owner nor any other node with its slots. `cluster-down` reports that.
        None if lines.iter().all(|line| line.slots.intersection(&claim.slots).0.is_empty()) => return None,
        None => Slots(Vec::new()),
    };
    if assigned == claim.slots {
        return None;
    }
    Some(Slots::from_fn(|slot| assigned.contains(slot) != claim.slots.contains(slot)))
}

fn view(reading: &Reading) -> Option<&ClusterNodes> {
    reading.state.observed()?.cluster_nodes()
}
