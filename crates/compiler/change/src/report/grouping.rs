//! Groups nodes that have the same changes, so that each change is reported once.

use std::collections::BTreeMap;

use crate::{Change, Subject};

/// Some nodes, and the differences that all of them have.
#[derive(Debug)]
pub struct SharedChanges<'a> {
    /// The indexes of the nodes, in ascending order.
    pub node_indexes: Vec<usize>,
    pub differences: Vec<&'a Change>,
}

/// Takes each node's deployment name, and returns the node indexes of each deployment. Nodes of one deployment must be
/// consecutive.
pub fn node_indexes_by_deployment(names: impl Iterator<Item = String>) -> Vec<(String, Vec<usize>)> {
    let mut groups: Vec<(String, Vec<usize>)> = Vec::new();
    for (index, name) in names.enumerate() {
        match groups.last_mut() {
            Some((last, indexes)) if *last == name => indexes.push(index),
            _ => groups.push((name, vec![index])),
        }
    }
    groups
}

/// The changes that `keep` selects, each once, grouped by the nodes that have them. `changes` returns the changes of
/// the node with one of the `indexes`.
pub fn shared_changes<'a>(
    changes: impl Fn(usize) -> &'a [Change],
    indexes: &[usize],
    keep: impl Fn(&Change) -> bool,
) -> Vec<SharedChanges<'a>> {
    // Each distinct change, with the nodes that have it. `by_subject` has the positions in that list.
    let mut by_subject: BTreeMap<&Subject, Vec<usize>> = BTreeMap::new();
    let mut distinct: Vec<(&Change, Vec<usize>)> = Vec::new();
    for index in indexes {
        for change in changes(*index).iter().filter(|change| keep(change)) {
            let candidates = by_subject.entry(&change.subject).or_default();
            let known = candidates.iter().copied().find(|position| is_same(distinct[*position].0, change));
            let position = known.unwrap_or_else(|| {
                candidates.push(distinct.len());
                distinct.push((change, Vec::new()));
                distinct.len() - 1
            });
            // A node can have the same change twice.
            if distinct[position].1.last() != Some(index) {
                distinct[position].1.push(*index);
            }
        }
    }

    let mut groups: Vec<SharedChanges<'a>> = Vec::new();
    for (change, nodes) in distinct {
        match groups.iter_mut().find(|group| group.node_indexes == nodes) {
            Some(group) => group.differences.push(change),
            None => groups.push(SharedChanges { node_indexes: nodes, differences: vec![change] }),
        }
    }
    groups
}

/// Whether two nodes have the same change. The spans do not count, because they may differ between nodes.
fn is_same(one: &Change, other: &Change) -> bool {
    let Change { subject, class, wanted, live, action, hazard, note, access, severity, span: _, old_span: _ } =
        one;
    (subject, class, severity) == (&other.subject, &other.class, &other.severity)
        && (wanted, live) == (&other.wanted, &other.live)
        && (action, hazard, note, access) == (&other.action, &other.hazard, &other.note, &other.access)
}
