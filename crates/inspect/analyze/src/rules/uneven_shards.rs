//! Detects a cluster primary with far more keys than its share of the slots explains, or without any slots.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Diagnostic, Help};

use super::rule;
use crate::{MeasuredNode, MeasuredSet};

rule!("uneven-shards", group: Tuning, level: Info, category: "keys", check: check_with_peers);

/// With this many keys, hashing alone spreads them within a few percent.
const MIN_KEYS: f64 = 10_000.0;
/// How many times more keys per slot than the other primaries have.
const MIN_FACTOR: f64 = 3.0;

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    check_slots(node, set).or_else(|| check_keys(node, set))
}

/// Detects a primary that has joined the cluster, but got no slots.
fn check_slots(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    let myself =
        node.own_cluster_line().filter(|line| line.primary_id.is_none() && line.slots.0.is_empty())?;
    // The node's own view may be that of a cluster which has forgotten it.
    let view = set.nodes.iter().find(|other| other.has_slots())?.cluster_view()?;
    view.others().find(|line| line.id == myself.id)?;
    let primaries = view.all().iter().filter(|line| line.primary_id.is_none() && !line.is_failing());
    let empty = primaries.clone().filter(|line| line.slots.0.is_empty()).count();
    let verb = if empty == 1 { "owns" } else { "own" };
    let title = format!(
        "{empty} of {} primaries {verb} no slots: a cluster does not move slots to new nodes by itself",
        primaries.count()
    );
    let help = match node.spec_node {
        Some(_) => node.help_to_apply("give each node its slots or its primary"),
        None => Help::from(
            "if the node is meant to hold keys, rebalance with `--cluster rebalance --cluster-use-empty-masters`; if it is meant as a replica, use `CLUSTER REPLICATE`",
        ),
    };
    Some(node.diagnostic(RULE, title).help(help))
}

fn check_keys(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    let (keys, slots) = keys_and_slots(node).filter(|(keys, _)| *keys >= MIN_KEYS)?;
    let others = set.nodes.iter().filter(|other| other.name != node.name).filter_map(keys_and_slots);
    let (other_keys, other_slots) = others.reduce(|a, b| (a.0 + b.0, a.1 + b.1))?;
    if keys / slots < MIN_FACTOR * other_keys / other_slots {
        return None;
    }
    let percent = |own: f64, others: f64| 100.0 * own / (own + others);
    let title = format!(
        "this primary has {:.0}% of the cluster's keys, but only {:.0}% of the slots",
        percent(keys, other_keys),
        percent(slots, other_slots)
    );
    let help = match dominant_tag(node) {
        Some(tag) => {
            format!(
                "most of its keys have the hash tag `{{{tag}}}`, so they share one slot: use finer tags, or none"
            )
        }
        None => "keys with the same hash tag share one slot: look for tags that many keys have".to_owned(),
    };
    Some(node.diagnostic(RULE, title).help(help))
}

/// `None` unless it is a primary with slots.
fn keys_and_slots(node: &MeasuredNode<'_>) -> Option<(f64, f64)> {
    let slots = node.own_cluster_line()?.slots.count();
    (slots > 0).then(|| (node.total_and_expiring_keys().0, f64::from(slots)))
}

/// The hash tag of more than half of the sampled keys.
fn dominant_tag<'n>(node: &'n MeasuredNode<'_>) -> Option<&'n str> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for key in node.sampled_keys() {
        let tag = key.name.split_once('{').and_then(|(_, rest)| rest.split_once('}'));
        if let Some((tag, _)) = tag.filter(|(tag, _)| !tag.is_empty()) {
            *counts.entry(tag).or_default() += 1;
        }
    }
    counts.into_iter().find(|(_, count)| 2 * count > node.sampled_keys().len()).map(|(tag, _)| tag)
}
