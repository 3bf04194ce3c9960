//! Detects a cluster that is down or has slots without a working primary.

use cachewright_diagnostic::output::messages::list_nodes;
use cachewright_diagnostic::{Diagnostic, Help};
use cachewright_live::ClusterNodes;
use cachewright_model::{SLOT_COUNT, Slots};

use super::rule;
use crate::{MeasuredNode, MeasuredSet};

rule!("cluster-down", group: Health, level: Error, category: "availability", writes: StopsServer, check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    let observed = node.observed()?;
    let health = observed.cluster.as_ref()?.health.as_ref().ok()?;
    // Such a node only knows itself, so its `CLUSTER INFO` says nothing about the cluster.
    if node.is_outside_cluster() {
        let title =
            "this node is not part of a cluster and serves no keys: it has no slots, and knows no other node";
        let help = match node.spec_node {
            Some(_) => node.help_to_apply("the node is new or was reset: add it to the cluster"),
            None => "the node is new or was reset: add it to the cluster with `redis-cli --cluster`".into(),
        };
        return Some(node.diagnostic(RULE, title).help(help));
    }
    let title = match (health.is_ok, health.unserved_slots) {
        (true, None | Some(0)) => return None,
        (true, Some(slots)) => {
            format!("{slots} slots have no working primary, so their keys are unavailable")
        }
        (false, None | Some(0)) => "the cluster is down and refuses commands".to_owned(),
        (false, Some(slots)) => {
            format!("the cluster is down and refuses commands: {slots} slots have no working primary")
        }
    };

    if let Some(view) = observed.cluster_nodes()
        && let Some(slots) = unowned_slots(view)
    {
        let owners = unknown_owners(&slots, view, set);
        if !owners.is_empty() {
            return Some(unknown_owners_finding(node, set, &owners));
        }
        let help = format!("no node owns the slots {slots}; see `cachewright explain slots-not-covered`");
        return Some(node.diagnostic(RULE, title).help(help));
    }

    let failed = failed_addresses(node, set);
    let help_prefix =
        if failed.is_empty() { String::new() } else { format!("bring back {}; ", failed.join(", ")) };
    Some(node.diagnostic(RULE, title).help(help_prefix + "see `cachewright explain CLUSTERDOWN`"))
}

/// The slots that no node owns in `view`. `None` if all slots have an owner.
fn unowned_slots(view: &ClusterNodes) -> Option<Slots> {
    let owned: u32 = view.all().iter().map(|line| u32::from(line.slots.count())).sum();
    if owned >= u32::from(SLOT_COUNT) {
        return None;
    }
    Some(Slots::from_fn(|slot| !view.all().iter().any(|line| line.slots.contains(slot))))
}

/// The nodes that are missing from `view` and claim only `unowned` slots, as after a restore from snapshots.
fn unknown_owners<'a>(
    unowned: &Slots,
    view: &ClusterNodes,
    set: &MeasuredSet<'a>,
) -> Vec<&'a MeasuredNode<'a>> {
    let mut owners = Vec::new();
    for node in set.nodes {
        let Some(claim) = node.own_cluster_line() else { continue };
        let fills_gap = !claim.slots.0.is_empty() && claim.slots.intersection(unowned) == claim.slots;
        if fills_gap && view.all().iter().all(|line| line.id != claim.id) {
            owners.push(node);
        }
    }
    owners
}

fn unknown_owners_finding(
    node: &MeasuredNode<'_>,
    set: &MeasuredSet<'_>,
    owners: &[&MeasuredNode<'_>],
) -> Diagnostic {
    let names: Vec<String> = owners.iter().map(|owner| owner.full_name()).collect();
    let title = format!(
        "this node does not know {}, so it has no owner for their slots, and the keys in those slots are unavailable",
        list_nodes(&names)
    );
    // Only the first primary needs to meet the others. Gossip does the rest.
    let first_primary = set.nodes.iter().find(|other| other.is_primary());
    let mut commands = Vec::new();
    if first_primary.is_some_and(|first| first.name == node.name) {
        commands.extend(owners.iter().filter_map(|owner| node.meet_command(owner)));
    }
    let help = "if these nodes belong to one cluster, connect them with `CLUSTER MEET`, which keeps their slots and data";
    node.diagnostic(RULE, title).help(Help::with_commands(help, commands))
}

/// The sorted addresses of the peers that `node` reports as failing, and that did not answer us either. A peer that
/// did answer needs no start: `peer-down` or `stale-address` reports it.
fn failed_addresses(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Vec<String> {
    let Some(view) = node.cluster_view() else { return Vec::new() };
    let mut addresses: Vec<String> = view
        .all()
        .iter()
        .filter(|line| line.is_failing() && line.has_address() && set.with_cluster_id(line).is_none())
        .map(|line| format!("{}:{}", line.host, line.port))
        .collect();
    addresses.sort();
    addresses
}
