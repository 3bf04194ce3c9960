//! Matches the nodes of two specs, and describes added, removed and renamed nodes.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_change::risks::{Harm, removal_hazard};
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Subject};
use cachewright_model::{AnyNode, Model};
use cachewright_servers::names::DIR;

use super::NodeDiff;

/// The nodes of two specs, sorted into those that both have and those that only one has.
pub(super) struct NodePairs<'m> {
    /// Pairs of an old and a new node.
    pub(super) matched: Vec<(AnyNode<'m>, AnyNode<'m>)>,
    pub(super) added: Vec<AnyNode<'m>>,
    pub(super) removed: Vec<AnyNode<'m>>,
}

/// Computes the key by which old and new nodes are paired. A node without one is not paired.
pub(super) type MatchKey<'k, 'm> = dyn Fn(&Model, &AnyNode<'m>) -> Option<String> + 'k;

impl<'m> NodePairs<'m> {
    /// Starts with the `known` pairs. Matches the other nodes by name, then by address and
    /// port, then by deployment and host. The groups in `skipped` are left out.
    pub(super) fn new(
        old: &'m Model,
        new: &'m Model,
        known: &[(AnyNode<'m>, AnyNode<'m>)],

        skipped: &[String],
    ) -> Self {
        let mut pairs = NodePairs::unmatched(old, new, skipped);
        pairs.matched.extend(known.iter().filter(|(old_node, new_node)| {
            old_node.kind() == new_node.kind()
                && !skipped.contains(&old_node.group_dir())
                && !skipped.contains(&new_node.group_dir())
        }));
        let (old_names, new_names): (BTreeSet<_>, BTreeSet<_>) =
            pairs.matched.iter().map(|(old_node, new_node)| (old_node.name(), new_node.name())).unzip();
        pairs.removed.retain(|node| !old_names.contains(&node.name()));
        pairs.added.retain(|node| !new_names.contains(&node.name()));

        pairs.match_by(&|_, node| Some(node.name()), old, new);
        pairs.match_by(&|model, node| Some(format!("{}:{}", address(model, node), port(node))), old, new);
        pairs.match_by(
            &|model, node| Some(format!("{} {}", node.group_dir(), address(model, node))),
            old,
            new,
        );
        pairs.sort();
        pairs
    }

    /// All nodes, without any pair so far. The groups in `skipped` are left out.
    pub(super) fn unmatched(old: &'m Model, new: &'m Model, skipped: &[String]) -> Self {
        NodePairs {
            matched: Vec::new(),
            added: nodes_except(new, skipped),
            removed: nodes_except(old, skipped),
        }
    }

    pub(super) fn sort(&mut self) {
        self.matched.sort_by_key(|(_, new_node)| (new_node.group_dir(), new_node.id().clone()));
    }

    /// The groups of the old input that still have a node after the edit.
    pub(super) fn remaining_groups(&self) -> BTreeSet<String> {
        self.matched
            .iter()
            .map(|(old_node, _)| old_node)
            .chain(&self.added)
            .map(|node| node.group_dir())
            .collect()
    }

    /// Pairs the unmatched nodes that have the same key, if both specs have the same number and kind of them.
    pub(super) fn match_by(&mut self, key: &MatchKey<'_, 'm>, old: &Model, new: &Model) {
        let mut old_by_key = group_by_key(key, old, std::mem::take(&mut self.removed));
        for (value, mut new_nodes) in group_by_key(key, new, std::mem::take(&mut self.added)) {
            let can_pair = value.is_some()
                && old_by_key.get(&value).is_some_and(|old_nodes| {
                    old_nodes.len() == new_nodes.len()
                        && old_nodes.first().map(|node| node.kind())
                            == new_nodes.first().map(|node| node.kind())
                });
            if can_pair && let Some(mut old_nodes) = old_by_key.remove(&value) {
                // Several nodes on a host keep their order when all ports change.
                old_nodes.sort_by_key(port);
                new_nodes.sort_by_key(port);
                self.matched.extend(old_nodes.into_iter().zip(new_nodes));
            } else {
                self.added.extend(new_nodes);
            }
        }
        self.removed = old_by_key.into_values().flatten().collect();
    }
}

fn nodes_except<'m>(model: &'m Model, skipped_groups: &[String]) -> Vec<AnyNode<'m>> {
    AnyNode::all(model).filter(|node| !skipped_groups.contains(&node.group_dir())).collect()
}

fn group_by_key<'m>(
    key: &MatchKey<'_, 'm>,
    model: &Model,
    nodes: Vec<AnyNode<'m>>,
) -> BTreeMap<Option<String>, Vec<AnyNode<'m>>> {
    let mut groups = BTreeMap::<Option<String>, Vec<AnyNode<'m>>>::new();
    for node in nodes {
        groups.entry(key(model, &node)).or_default().push(node);
    }
    groups
}

fn address<'m>(model: &'m Model, node: &AnyNode<'_>) -> &'m str {
    &model.host(node.host()).address.value
}

fn port(node: &AnyNode<'_>) -> u16 {
    node.node.port
}

/// Adjusts the changes of a node that a new server replaces. The new server starts with them, so none needs a command.
pub(super) fn leave_to_new_server(node: &AnyNode<'_>, changes: &mut Vec<Change>) {
    // In a set or a cluster, the new server gets the keys from the old ones, whatever those have saved and where.
    if node.deployment.is_server() && !node.deployment.is_standalone() {
        changes.retain(|change| change.subject != Subject::Data);
        for change in changes.iter_mut().filter(|change| change.is_setting(DIR)) {
            change.hazard = None;
            change.note =
                Some("the new server copies the keys into this directory, and the old one stays".to_owned());
        }
    }
    for change in changes.iter_mut().filter(|change| matches!(change.action, Some(Action::Commands(_)))) {
        change.action = Some(Action::Restart);
    }
}

pub(super) fn rename_change(old_node: &AnyNode<'_>, new_node: &AnyNode<'_>) -> Option<Change> {
    if old_node.name() == new_node.name() {
        return None;
    }
    let live = ComparedValue::Text(old_node.name());
    let wanted = ComparedValue::Text(new_node.name());
    Some(Change::new(Subject::Server, ChangeClass::Changed, wanted, live))
}

/// Changes of how a server runs on its host: its binary, its scripts, its system account and who can read its data.
pub(super) fn service_changes(old_node: &AnyNode<'_>, new_node: &AnyNode<'_>) -> Vec<Change> {
    let old = old_node.service();
    let new = new_node.service();
    let mut changes = Vec::new();

    // Another engine has another default binary and account. The change of the version already covers that.
    let follows_from_engine =
        old_node.target().engine != new_node.target().engine && new_node.deployment.spec.service.is_none();
    if !follows_from_engine {
        // The directory of the scripts only counts if the spec sets it.
        let old_scripts = old_node.deployment.spec.install_dir.is_some().then_some(&old.install_dir);
        let new_scripts = new_node.deployment.spec.install_dir.is_some().then_some(&new.install_dir);
        changes.extend(restart_for("binary", Some(&old.binary), Some(&new.binary), Harm::OtherCode));
        changes.extend(restart_for("scripts", old_scripts, new_scripts, Harm::OtherCode));
        changes.extend(restart_for("system user", Some(&old.user), Some(&new.user), Harm::OtherSystemUser));
        changes.extend(restart_for(
            "system group",
            old.group.as_ref(),
            new.group.as_ref(),
            Harm::OtherSystemUser,
        ));
    }

    if new_node.deployment.spec.shares_data_dir() && !old_node.deployment.spec.shares_data_dir() {
        let [live, wanted] = ["private", "shared"].map(|text| ComparedValue::Text(text.to_owned()));
        let change = Change::new(Subject::Runtime("data directory"), ChangeClass::Changed, wanted, live);
        changes.push(change.risky(Harm::SharedData.hazard()));
    }
    changes
}

/// A change that only takes effect with a restart. `None` if the two values are equal.
fn restart_for(name: &'static str, old: Option<&String>, new: Option<&String>, harm: Harm) -> Option<Change> {
    if old == new {
        return None;
    }
    let live = old.cloned().map_or(ComparedValue::Absent, ComparedValue::Text);
    let wanted = new.cloned().map_or(ComparedValue::Absent, ComparedValue::Text);
    let change = Change::new(Subject::Runtime(name), ChangeClass::Changed, wanted, live);
    Some(change.action(Action::Restart).risky(harm.hazard()))
}

/// The value for a node that exists. It does not name the node, so that reports can group added or removed nodes.
fn present() -> ComparedValue {
    ComparedValue::Text("present".to_owned())
}

pub(super) fn added(node: AnyNode<'_>) -> NodeDiff<'_> {
    let change = Change::new(Subject::Server, ChangeClass::Changed, present(), ComparedValue::Absent);
    let changes = vec![change.with_span(Some(node.group_name().span))];
    NodeDiff { node, changes, is_alone: false }
}

/// `has_successors` is true if the group of the node still has nodes after the edit.
pub(super) fn removed(node: AnyNode<'_>, has_successors: bool) -> NodeDiff<'_> {
    let change = Change::new(Subject::Server, ChangeClass::Changed, ComparedValue::Absent, present());
    let change = Change { hazard: Some(removal_hazard(node.deployment, has_successors)), ..change };
    NodeDiff { node, changes: vec![change], is_alone: false }
}
