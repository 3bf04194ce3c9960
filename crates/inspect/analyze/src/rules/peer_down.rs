//! Detects the peers that a cluster node or a sentinel reports as down.

use cachewright_diagnostic::output::messages::list_nodes;
use cachewright_diagnostic::{Diagnostic, Help};
use cachewright_live::{Address, ClusterNode, ClusterNodes, Instance, SetProblem};

use super::rule;
use crate::{MeasuredNode, MeasuredSet};

rule!("peer-down", group: Health, level: Warning, category: "availability", check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    match node.observed()?.cluster_nodes() {
        Some(view) => check_cluster_node(node, view, set),
        None => check_sentinel(node, set),
    }
}

fn check_cluster_node(
    node: &MeasuredNode<'_>,
    view: &ClusterNodes,
    set: &MeasuredSet<'_>,
) -> Option<Diagnostic> {
    // `stale-address` reports the peers that have moved.
    let down: Vec<&ClusterNode> = view
        .others()
        .filter(|peer| (peer.is_failing() || !peer.has_address()) && set.moved_node(peer).is_none())
        .collect();
    let title = title(down.iter().copied().map(describe_cluster_node).collect())?;
    let help = if down.iter().all(|peer| set.with_cluster_id(peer).is_some()) {
        Help::from(
            "the peer is running, because cachewright reaches it: check its cluster bus port, the address that it announces, and the network between the nodes",
        )
    } else if down.iter().all(|peer| !peer.has_address() && peer.slots.0.is_empty()) {
        // A node that is forgotten comes back through gossip after a minute.
        let commands = down.iter().filter_map(|peer| node.command(&["CLUSTER", "FORGET", &peer.id]));
        Help::with_commands(
            "another node has taken the lost node's address: run `CLUSTER FORGET` for the lost node on all nodes, within one minute",
            commands,
        )
    } else {
        Help::from(
            "start the peer with its existing data directory. If it now runs at another address, pass that address with `--url`; \
             see `cachewright explain peer-down`",
        )
    };
    Some(node.diagnostic(RULE, title).help(help))
}

fn describe_cluster_node(peer: &ClusterNode) -> String {
    if !peer.has_address() {
        return format!("the node {}, which has no address", peer.id);
    }
    let role = if peer.primary_id.is_some() { "replica" } else { "primary" };
    format!("the {role} {}", Address::from(peer.address()))
}

fn check_sentinel(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    let mut down: Vec<(&str, &Instance)> = Vec::new();
    for (_, monitored) in node.monitors() {
        down.extend(monitored.replicas().map(|replica| ("replica", replica)));
        down.extend(monitored.sentinels().map(|sentinel| ("sentinel", sentinel)));
    }
    down.retain(|(_, peer)| SetProblem::from_instance(peer).is_some_and(|problem| !problem.is_transient()));
    let title = title(
        down.iter().map(|(role, peer)| format!("the {role} {}", Address::from(peer.address()))).collect(),
    )?;

    // Look for a sign that the peer runs after all: it answers us, its hello messages arrive, or it replicates.
    let all_answer_us =
        down.iter().all(|(_, peer)| set.known_as(node, peer).is_some_and(|known| !known.is_down()));
    let help = if all_answer_us {
        "the peer is running, because cachewright reaches it: check the password that the sentinel sends, the address that the peer announces, and the network"
    } else if down.iter().any(|(_, peer)| peer.sends_hellos) {
        "the peer is running, but is not reachable at this address: check its `announce-ip` and `announce-port`, and the firewall"
    } else if down.iter().any(|(_, peer)| is_replicating(peer, node, set)) {
        "the replica is replicating, but is not reachable at this address: check its `replica-announce-ip` and `replica-announce-port`, \
         and the firewall"
    } else {
        "start the peer. A sentinel never forgets a peer by itself: if the peer is gone for good, see `cachewright explain peer-down`"
    };
    Some(node.diagnostic(RULE, title).help(help))
}

/// Whether a primary that `sentinel` monitors lists `peer` as a working replica.
fn is_replicating(peer: &Instance, sentinel: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> bool {
    let primaries =
        sentinel.monitors().filter_map(|(_, monitored)| set.known_as(sentinel, &monitored.primary));
    let mut replicas = primaries.flat_map(MeasuredNode::online_replicas);
    replicas.any(|replica| replica.address() == peer.address() && replica.is_current())
}

/// `None` without peers. They are sorted, so that nodes that report the same peers share one paragraph.
fn title(mut peers: Vec<String>) -> Option<String> {
    peers.sort();
    peers.dedup();
    (!peers.is_empty()).then(|| format!("this node cannot reach {}", list_nodes(&peers)))
}
