//! Matches the nodes of two specs, and describes added, removed and renamed nodes.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_change::risks::{Harm, removal_hazard};
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Risk, Subject};
use cachewright_model::{AnyNode, Model};

use super::NodeDiff;

pub(super) struct NodePairs<'m> {
    pub(super) matched: Vec<(AnyNode<'m>, AnyNode<'m>)>,
    pub(super) added: Vec<AnyNode<'m>>,
    pub(super) removed: Vec<AnyNode<'m>>,
}

/// Computes the key by which old and new nodes are paired.
pub(super) type MatchKey<'k, 'm> = dyn Fn(&Model, &AnyNode<'m>) -> String + 'k;

impl<'m> NodePairs<'m> {
    /// Matches by each of `identities`, then by name, then by address and port, then by deployment and host. A server keeps its
    /// data when its name or port changes. The groups in `skipped` are left out.
    pub(super) fn new(
        old: &'m Model,
        new: &'m Model,
        identities: &[Box<MatchKey<'_, 'm>>],
        skipped: &[String],
    ) -> Self {
        let nodes = |model| {
            AnyNode::all(model)
                .filter(|node| skipped.is_empty() || !skipped.contains(&node.group_dir()))
                .collect()
        };
        let address = |model: &Model, node: &AnyNode<'m>| model.host(node.host()).address.value.clone();
        let by_name = |_: &Model, node: &AnyNode<'m>| node.name();
        let by_port = |model: &Model, node: &AnyNode<'m>| format!("{}:{}", address(model, node), port(node));
        let by_host =
            |model: &Model, node: &AnyNode<'m>| format!("{} {}", node.group_dir(), address(model, node));
        let keys: [&MatchKey<'_, 'm>; 3] = [&by_name, &by_port, &by_host];
        let mut pairs = NodePairs { matched: Vec::new(), added: nodes(new), removed: nodes(old) };
        for key in identities {
            pairs.match_by(key.as_ref(), old, new);
        }
        for key in keys {
            pairs.match_by(key, old, new);
        }
        pairs.matched.sort_by_key(|(_, new_node)| (new_node.group_dir(), new_node.id().clone()));
        pairs
    }

    /// The deployments of servers that are removed as a whole, if another one is new as a whole. That is what a rename
    /// looks like where nodes and volumes are named after their deployment.
    pub(super) fn possibly_renamed(&self) -> BTreeSet<String> {
        let groups = |nodes: &[AnyNode<'m>]| -> BTreeSet<String> {
            nodes.iter().filter(|node| node.deployment.is_server()).map(AnyNode::group_dir).collect()
        };
        let (old, new): (Vec<_>, Vec<_>) = self.matched.iter().copied().unzip();
        let (removed, added) = (groups(&self.removed), groups(&self.added));
        let remaining = &(&groups(&old) | &groups(&new)) | &(&removed & &added);
        if added.is_subset(&remaining) { BTreeSet::new() } else { &removed - &remaining }
    }

    /// Pairs nodes with the same key, if both specs have the same number of them.
    fn match_by(&mut self, key: &MatchKey<'_, 'm>, old: &Model, new: &Model) {
        let group = |model: &Model, nodes: Vec<AnyNode<'m>>| {
            let mut groups = BTreeMap::<String, Vec<AnyNode<'m>>>::new();
            for node in nodes {
                groups.entry(key(model, &node)).or_default().push(node);
            }
            groups
        };
        let mut before = group(old, std::mem::take(&mut self.removed));
        for (key, mut nodes) in group(new, std::mem::take(&mut self.added)) {
            let same = before.get(&key).is_some_and(|other| {
                let kind = |nodes: &[AnyNode<'m>]| nodes.first().map(AnyNode::kind);
                other.len() == nodes.len() && kind(other) == kind(&nodes)
            });
            match if same { before.remove(&key) } else { None } {
                Some(mut other) => {
                    // Several nodes on a host keep their order when all ports change.
                    other.sort_by_key(port);
                    nodes.sort_by_key(port);
                    self.matched.extend(other.into_iter().zip(nodes));
                }
                None => self.added.extend(nodes),
            }
        }
        self.removed = before.into_values().flatten().collect();
    }
}

fn port(node: &AnyNode<'_>) -> u16 {
    node.node.port
}

pub(super) fn rename_change(old_node: &AnyNode<'_>, new_node: &AnyNode<'_>) -> Option<Change> {
    let to_value = |node: &AnyNode<'_>| ComparedValue::Text(node.name());
    let change = Change::new(Subject::Server, ChangeClass::Changed, to_value(new_node), to_value(old_node));
    (old_node.name() != new_node.name()).then_some(change)
}

/// Another binary or account, which only a restart puts into effect.
pub(super) fn service_changes(old_node: &AnyNode<'_>, new_node: &AnyNode<'_>) -> Vec<Change> {
    let (old, new) = (old_node.service(), new_node.service());
    // Another engine comes with another binary and account. The change of the version covers that, unless the spec names them.
    let is_of_engine =
        old_node.target().engine != new_node.target().engine && new_node.deployment.spec.service.is_none();
    let parts = [
        ("program", Some(&old.binary), Some(&new.binary), Harm::OtherCode),
        (
            "scripts",
            old_node.deployment.spec.install_dir.as_ref().map(|_| &old.install_dir),
            new_node.deployment.spec.install_dir.as_ref().map(|_| &new.install_dir),
            Harm::OtherCode,
        ),
        ("system user", Some(&old.user), Some(&new.user), Harm::OtherSystemUser),
        ("system group", old.group.as_ref(), new.group.as_ref(), Harm::OtherSystemUser),
    ];
    let value = |text: Option<&String>| text.cloned().map_or(ComparedValue::Absent, ComparedValue::Text);
    let mut changes = Vec::new();
    for (name, live, wanted, harm) in parts.into_iter().filter(|(_, old, new, _)| old != new && !is_of_engine)
    {
        let change = Change::new(Subject::Runtime(name), ChangeClass::Changed, value(wanted), value(live));
        changes.push(change.action(Action::Restart).risky(harm.hazard()));
    }
    if new_node.deployment.spec.shares_data_dir() && !old_node.deployment.spec.shares_data_dir() {
        let [live, wanted] = ["private", "shared"].map(|text| ComparedValue::Text(text.to_owned()));
        let change = Change::new(Subject::Runtime("data directory"), ChangeClass::Changed, wanted, live);
        changes.push(change.risky(Harm::SharedData.hazard()));
    }
    changes
}

/// It does not name the node, so that nodes which come or go together are reported together.
fn present() -> ComparedValue {
    ComparedValue::Text("present".to_owned())
}

pub(super) fn added(node: AnyNode<'_>) -> NodeDiff<'_> {
    let change = Change::new(Subject::Server, ChangeClass::Changed, present(), ComparedValue::Absent);
    let changes = vec![change.with_span(Some(node.group_name().span))];
    NodeDiff { node, changes, reported: Vec::new(), is_alone: false }
}

/// Like [`removed`], for a node of a deployment that may go on under another name.
pub(super) fn removed_for_new_name(node: AnyNode<'_>) -> NodeDiff<'_> {
    let mut diff = removed(node);
    for change in diff.changes.iter_mut().filter(|change| change.risk() != Some(Risk::DataLoss)) {
        change.hazard = Some(Harm::PossibleRename.hazard());
    }
    diff
}

pub(super) fn removed(node: AnyNode<'_>) -> NodeDiff<'_> {
    let change = Change::new(Subject::Server, ChangeClass::Changed, ComparedValue::Absent, present());
    let change = Change { hazard: Some(removal_hazard(node.deployment)), ..change };
    NodeDiff { node, changes: vec![change], reported: Vec::new(), is_alone: false }
}
