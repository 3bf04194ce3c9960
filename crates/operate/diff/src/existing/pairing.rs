//! Which servers of two inputs are the same. Only the identity that their platform gives them decides that.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cachewright_diagnostic::Tag;
use cachewright_model::{AnyNode, Model};
use cachewright_scan::ExistingServer;
use cachewright_scan::existing::Fleet;

use super::side::Side;
use crate::nodes::{MatchKey, NodePairs};

/// For each server of the old and of the new input, a name that it shares with its counterpart.
pub(crate) fn paired_names(old: &Fleet, new: &Fleet) -> [Vec<String>; 2] {
    let mut renamed: BTreeMap<&Path, &Path> = BTreeMap::new();
    for (old_node, node) in pair_nodes(old, new).matched {
        renamed.insert(old.member(&old_node).server.path(), new.member(&node).server.path());
    }
    // A finding that the only server had under another name is no news.
    if let ([before], [after]) = (&old.stack.servers[..], &new.stack.servers[..]) {
        renamed.insert(before.path(), after.path());
    }
    let old_names =
        old.stack.servers.iter().map(|server| renamed.get(server.path()).copied().unwrap_or(server.path()));
    let new_names = new.stack.servers.iter().map(ExistingServer::path);
    [
        old_names.map(|name| name.display().to_string()).collect(),
        new_names.map(|name| name.display().to_string()).collect(),
    ]
}

/// Whether what could not be read of an input may be why the servers at these paths have no counterpart.
pub(super) fn may_hide(fleet: &Fleet, paths: &BTreeSet<&Path>) -> bool {
    // A `ConfigMap` that no pod here mounts does not say whether a server runs with it, or which.
    let is_only_config = |server: &ExistingServer| {
        server.runtime.as_ref().is_some_and(|runtime| runtime.is_managed && runtime.values.is_none())
    };
    // A service or a workload exists whatever its image does. A chart that we do not know may create any.
    let is_uncertain = |server: &ExistingServer| {
        let has_values = server.runtime.as_ref().is_some_and(|runtime| runtime.values.is_some());
        server.hides_settings() && (has_values || server.platform_identity().is_none())
    };
    let mut unpaired = fleet.stack.servers.iter().filter(|server| paths.contains(server.path()));
    // A container of that name may run the server in an image that we do not recognize.
    paths.iter().any(|path| fleet.stack.other_containers.contains(*path))
        || fleet.stack.diagnostics.iter().any(|gap| gap.rule.has_tag(Tag::Unchecked))
        || unpaired.any(|server| is_uncertain(server) || is_only_config(server))
}

/// Pairs the servers by their declarations, because an edit can change their roles and addresses. The two sides are
/// often in different directories or files, so paths are matched by their last components: first all, then fewer.
pub(super) fn pair_nodes<'m>(old: &'m Fleet, new: &'m Fleet) -> NodePairs<'m> {
    // A key function only gets the model, so its address tells which fleet the node is from.
    let side = |model: &Model, node: &AnyNode<'m>| {
        Side::new(if std::ptr::eq(model, &raw const old.model) { old } else { new }, node)
    };
    let mut pairs = NodePairs::unmatched(&old.model, &new.model, &[]);
    let mut match_by = |key: &MatchKey<'_, 'm>| pairs.match_by(key, &old.model, &new.model);
    for depth in (1..=max_location_depth(old).max(max_location_depth(new))).rev() {
        match_by(&|model, node| Some(side(model, node).identity(depth)));
    }
    // A workload stays the same if its container is renamed, or a prefix moves from its kustomization into its name.
    match_by(&|model, node| {
        let side = side(model, node);
        Some(format!(
            "{} {:?} {}",
            side.server.platform_identity()?.workload_name()?,
            node.kind(),
            side.ordinal
        ))
    });
    // A file or a unit has no name on a platform. It is the same server if it states the same address, or if each input
    // has only one.
    match_by(&|model, node| {
        let address = &model.host(node.host()).address.value;
        let is_stated = side(model, node).container().is_none() && !address.is_empty();
        is_stated.then(|| format!("{address} {}", node.node.port))
    });
    if let ([before], [after]) = (&old.stack.servers[..], &new.stack.servers[..])
        && (before.platform_identity().is_none() || after.platform_identity().is_none())
    {
        match_by(&|model, node| Some(side(model, node).ordinal.to_string()));
    }

    let differ = |(old_node, node): &mut (AnyNode<'m>, AnyNode<'m>)| {
        let identities =
            old.member(old_node).server.platform_identity().zip(new.member(node).server.platform_identity());
        identities.is_some_and(|(before, after)| !before.may_equal(after))
    };
    for (old_node, node) in pairs.matched.extract_if(.., differ) {
        pairs.removed.push(old_node);
        pairs.added.push(node);
    }
    pairs.sort();
    pairs
}

/// Forgets the nodes that are no servers of their own: the copies that a workload gains or loses, whose number is a
/// value of that workload, and the node of a workload that has no copies on either side.
pub(super) fn drop_copies<'m>(old: &'m Fleet, new: &'m Fleet, pairs: &mut NodePairs<'m>) {
    let declaration =
        |fleet: &'m Fleet, node: &AnyNode<'m>| (node.node.span, fleet.member(node).server.path());
    let (in_old, in_new): (BTreeSet<_>, BTreeSet<_>) = pairs
        .matched
        .iter()
        .map(|(old_node, node)| (declaration(old, old_node), declaration(new, node)))
        .unzip();
    pairs.removed.retain(|node| old.member(node).copies > 0 && !in_old.contains(&declaration(old, node)));
    pairs.added.retain(|node| new.member(node).copies > 0 && !in_new.contains(&declaration(new, node)));
    pairs.matched.retain(|(old_node, node)| old.member(old_node).copies + new.member(node).copies > 0);
}

/// The most components that the location of any server has.
fn max_location_depth(fleet: &Fleet) -> usize {
    let depths = AnyNode::all(&fleet.model).map(|node| Side::new(fleet, &node).location().iter().count());
    depths.max().unwrap_or(0)
}
