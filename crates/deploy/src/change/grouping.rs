//! Groups nodes that have the same changes, so that each change is reported once.

use std::collections::BTreeMap;

use crate::change::Change;

/// Some nodes, and the differences that all of them have.
#[derive(Debug)]
pub(crate) struct SharedChanges<'a> {
    /// The indexes of the nodes, in ascending order.
    pub node_indexes: Vec<usize>,
    pub differences: Vec<&'a Change>,
}

/// Takes each node's deployment name, and returns the node indexes of each deployment. Nodes of one deployment must be
/// consecutive.
pub(crate) fn node_indexes_by_deployment(names: impl Iterator<Item = String>) -> Vec<(String, Vec<usize>)> {
    let mut groups: Vec<(String, Vec<usize>)> = Vec::new();
    for (index, name) in names.enumerate() {
        match groups.last_mut() {
            Some((last, indexes)) if *last == name => indexes.push(index),
            _ => groups.push((name, vec![index])),
        }
    }
    groups
}

/// The changes that `keep` selects, each once, grouped by the nodes that have them.
pub(crate) fn shared_changes<'a>(
    changes: impl Fn(usize) -> &'a [Change],
    indexes: &[usize],
    keep: impl Fn(&Change) -> bool,
) -> Vec<SharedChanges<'a>> {
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    let mut distinct: Vec<(&Change, Vec<usize>)> = Vec::new();
    for index in indexes {
        for change in changes(*index).iter().filter(|change| keep(change)) {
            let position = *seen.entry(grouping_key(change)).or_insert_with(|| {
                distinct.push((change, Vec::new()));
                distinct.len() - 1
            });
            // Two changes of the same node can have the same key.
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

/// Covers everything that is printed. The span is left out because it may differ between nodes.
fn grouping_key(difference: &Change) -> String {
    let Change {
        subject,
        class,
        wanted,
        live,
        action,
        hazard,
        note,
        access,
        span: _,
        allows_anonymous_access: _,
    } = difference;
    format!("{subject:?} {class:?} {wanted:?} {live:?} {action:?} {hazard:?} {note:?} {access:?}")
}
