//! Compares two versions of servers that have no spec: config files, Compose services, pods and charts.
//!
//! Three rules keep the claims about such inputs true:
//!
//! - A change belongs to the workload that it changes, and not to the label of a group: see [`Diff::workloads`].
//! - Only the platform's identity pairs two servers: see `pairing`. The number of replicas is a value.
//! - A claim about an assumed value must hold for all of its [`Candidates`](cachewright_model::Candidates).
//!
//! A `Fleet` is one version of the input, as a model with a node for each process. A `Side` is one of its servers.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_change::{Change, Subject};
use cachewright_model::runtime::Workload;
use cachewright_model::{AnyNode, Topology};
use cachewright_scan::ConfigKind;
use cachewright_scan::existing::{Fleet, FleetMember};
use cachewright_servers::catalog::Release;
use cachewright_servers::names::{CLUSTER_ENABLED, REPLICAOF, SLAVEOF};

pub(crate) use self::existence::REPLICAS;
use self::existence::{adapt_removals, replicas_change};
pub(crate) use self::pairing::paired_names;
use self::pairing::{drop_copies, may_hide, pair_nodes};
use self::server::server_changes;
use self::side::Side;
use super::new_servers::{self, NewServers};
use super::nodes::NodePairs;
use super::{Diff, NodeDiff, groups, keys};

const MAY_EXIST_ON_BOTH_SIDES: &str = "the files could only be read in part, so it is not known whether this server is added, removed or changed";
const ONLY_SETTINGS: &str = "only its settings and its version are compared, because one side is a chart or an operator, and the other is not";

/// Compares all servers and managed caches of two inputs. The spans of the changes point into the files of `new`.
/// `release` is the version to assume for servers that do not state theirs.
pub(crate) fn diff_existing<'m>(old: &'m Fleet, new: &'m Fleet, release: Option<Release>) -> Diff<'m> {
    let mut pairs = pair_nodes(old, new);

    drop_copies(old, new, &mut pairs);
    let mut deployment_changes = deployment_changes(old, new, &pairs);
    let removed = pairs.removed.iter().map(|node| old.member(node).server.path());
    let unpaired = removed.chain(pairs.added.iter().map(|node| new.member(node).server.path())).collect();
    if may_hide(old, &unpaired) || may_hide(new, &unpaired) {
        for node in pairs.added.drain(..).chain(pairs.removed.drain(..)) {
            let change = Change::unreadable(Subject::AllSettings, MAY_EXIST_ON_BOTH_SIDES);
            deployment_changes.insert((node.group_dir(), change.subject.clone()), change);
        }
    }

    let matched = pairs.matched.clone();
    let matched_servers: Vec<_> = matched
        .iter()
        .map(|(old_node, node)| (old.member(old_node).server, new.member(node).server))
        .collect();
    let kept_deployments = pairs.remaining_groups();
    let added: Vec<Side<'m>> = pairs.added.iter().map(|node| Side::new(new, node)).collect();
    let removed: Vec<Side<'m>> = pairs.removed.iter().map(|node| Side::new(old, node)).collect();
    let declared: Vec<Side<'m>> = AnyNode::all(&new.model).map(|node| Side::new(new, &node)).collect();

    let mut diff = Diff::from_pairs(pairs, &|old_node, node| {
        // A replica keeps its primary if its old primary and its new one were paired with each other.
        let upstreams = old.member(old_node).upstream.zip(new.member(node).upstream);
        let keeps_primary = upstreams.is_some_and(|(before, after)| {
            matched_servers.iter().any(|pair| std::ptr::eq(pair.0, before) && std::ptr::eq(pair.1, after))
        });
        let after = Side::new(new, node);
        let before = Side::new(old, old_node);
        // Only a server that runs has settings to change, and data to lose.
        let mut changes = if after.copies > 0 {
            server_changes([&before, &after], keeps_primary, release)
        } else {
            Vec::new()
        };
        changes.retain(|change| before.copies > 0 || change.subject != Subject::Data);
        changes.extend(replicas_change(&before, &after));
        // A Deployment starts the new pod before it stops the old one.
        let workload = after.container().and_then(|runtime| runtime.placement.workload);
        let overlaps = workload.is_some_and(|workload| workload.value == Workload::Deployment);
        NodeDiff { node: *node, changes, is_alone: after.is_alone() && !overlaps }
    });
    diff.new_servers = new_servers::collect(&diff.nodes, |node| {
        let side = Side::new(new, node);
        let (addresses, login) = side.addresses_and_login();
        NewServers {
            deployment: node.group_dir(),
            name: side.workload(),
            addresses,
            login,
            outline: Some(side.outline(release)),
        }
    });
    diff.deployments.extend(value_changes([old, new], &matched, &diff.nodes));

    adapt_removals(old, &mut diff.nodes, &kept_deployments, &added, release);
    for side in removed.iter().chain(&declared) {
        diff.workloads
            .entry(side.node.group_dir())
            .or_default()
            .insert(side.node.id().clone(), side.workload());
    }
    diff.declaring_files = files_by_workload(&declared);
    diff.former_files = files_by_workload(&removed);
    diff.deployments.extend(deployment_changes.into_iter().map(|((name, _), change)| (name, change)));
    diff.deployments.extend(super::caches::changes(&old.stack, &new.stack, &mut diff.new_servers));
    diff.deployments.sort_by(|a, b| a.0.cmp(&b.0));
    diff
}

/// Whether the files show the role of each server, and so the topology of each deployment.
fn shows_roles(fleet: &Fleet) -> bool {
    let has_monitored = fleet.model.servers().any(|set| matches!(set.topology, Topology::Sentinel { .. }));
    AnyNode::all(&fleet.model).all(|node| {
        let FleetMember { server, upstream, .. } = fleet.member(&node);
        match server.kind {
            ConfigKind::Server => {
                let has_unknown_primary =
                    upstream.is_none() && server.last_line(&[REPLICAOF, SLAVEOF]).is_some();
                !server.may_set_unseen(REPLICAOF)
                    && !server.may_set_unseen(CLUSTER_ENABLED)
                    && !has_unknown_primary
            }
            ConfigKind::Sentinel => has_monitored,
            ConfigKind::Memcached | ConfigKind::Acl => true,
        }
    })
}

fn files_by_workload(servers: &[Side<'_>]) -> BTreeMap<String, BTreeSet<String>> {
    let mut all: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    // All copies of a workload have the same files.
    for side in servers.iter().filter(|side| side.ordinal == 0) {
        all.entry(side.workload()).or_default().extend(side.declaring_files().into_iter().map(str::to_owned));
    }
    all
}

/// Finds the deployments that get another topology, or can only be compared in part. As for a spec, that is reported once
/// and not for each node, so the changes are keyed by deployment and subject.
fn deployment_changes<'m>(
    old: &'m Fleet,
    new: &'m Fleet,
    pairs: &NodePairs<'m>,
) -> BTreeMap<(String, Subject), Change> {
    let mut changes = BTreeMap::new();
    let shows_topology = shows_roles(old) && shows_roles(new);
    for (old_node, node) in &pairs.matched {
        let change = if !Side::new(old, old_node).is_like(&Side::new(new, node)) {
            Some(Change::unreadable(Subject::Runtime("container"), ONLY_SETTINGS))
        } else if shows_topology && node.id() == &node.deployment.nodes[0].id {
            // The first node represents its deployment.
            groups::topology_change(old_node.deployment, node.deployment)
        } else {
            None
        };
        changes.extend(change.map(|change| ((node.group_dir(), change.subject.clone()), change)));
    }
    changes
}

/// The edits of the values of each chart or operator, reported once for all of its servers.
fn value_changes<'m>(
    [old, new]: [&'m Fleet; 2],
    matched: &[(AnyNode<'m>, AnyNode<'m>)],
    changed: &[NodeDiff<'m>],
) -> Vec<(String, Change)> {
    // A key of the pod, or an empty restart, does not tell the user which of their values causes it.
    let shows_cause = |change: &Change| !keys::is_only_named(change) && change.subject != Subject::Data;
    let changed = changed.iter().filter(|entry| entry.changes.iter().any(shows_cause));
    let changed: BTreeSet<String> = changed.map(|entry| entry.node.group_dir()).collect();
    // The servers of one chart share its values, so their address identifies the chart.
    let changed_nodes = matched.iter().filter(|(_, node)| changed.contains(&node.group_dir()));
    let changed_charts: BTreeSet<_> =
        changed_nodes.filter_map(|(_, node)| Side::new(new, node).values()).map(std::ptr::from_ref).collect();
    let mut seen = BTreeSet::new();
    let mut all = Vec::new();
    for (old_node, node) in matched {
        let side = Side::new(new, node);
        let (Some(before), Some(after)) = (Side::new(old, old_node).values(), side.values()) else {
            continue;
        };
        if !seen.insert(std::ptr::from_ref(after)) {
            continue;
        }
        let has_server_changes = !side.is_guess() && changed_charts.contains(&std::ptr::from_ref(after));
        for change in keys::value_changes(before, after, has_server_changes) {
            let span = change.span.map(|span| new.stack.sources.resolve(span));
            all.push((node.group_dir(), change.with_span(span)));
        }
    }
    all
}

mod container;
mod data;
mod existence;
mod pairing;
mod server;
mod side;
mod source;
#[cfg(test)]
mod tests;
mod versions;
