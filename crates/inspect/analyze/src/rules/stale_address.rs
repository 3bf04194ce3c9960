//! Detects an address that does not lead where peers or clients expect it to.

use cachewright_diagnostic::output::messages::list_nodes;
use cachewright_diagnostic::{Diagnostic, Help};
use cachewright_live::{Address, ClusterNodes, Observed};
use cachewright_model::ServerConfig;
use cachewright_model::peers::same_host;
use cachewright_servers::names::{CLUSTER_ANNOUNCE_IP, CLUSTER_ANNOUNCE_PORT};

use super::rule;
use crate::established::{clients_find, hands_out_loopback, shared_id};
use crate::{MeasuredNode, MeasuredSet};

rule!("stale-address", group: Health, level: Error, category: "availability", check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    // The other findings would follow from this one, and their commands would not help.
    if let Some(obstacle) = shared_id(set, node) {
        return Some(node.diagnostic(RULE, obstacle.reason).help(obstacle.help));
    }
    check_listed_replicas(node, set)
        .or_else(|| check_node_table(node, set))
        .or_else(|| check_upstream(node, set))
        .or_else(|| check_client_address(node, set))
        .or_else(|| check_known_replicas(node, set))
        .or_else(|| check_monitored_address(node))
        .or_else(|| check_membership(node, set))
}

/// Detects a primary that lists a replica under its own address, or under that of another replica. In the first case,
/// sentinels find a "replica" there that says it is a primary, and reconfigure it.
fn check_listed_replicas(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    const FIX: &str =
        "correct `replica-announce-ip` and `replica-announce-port` on the replicas, then reset each sentinel";
    let own = &node.connection.address;
    let observed = node.observed()?;
    let address = observed.shadowed_replica(&own.host, own.port)?;
    if address.port == own.port && same_host(&address.host, &own.host) {
        let title = format!(
            "this server lists a replica under its own address, {own}: sentinels make it a replica of itself"
        );
        return Some(
            node.diagnostic(RULE, title)
                .help(format!("{FIX}. Until then, the sentinels undo every promotion")),
        );
    }
    // If we have read all replicas, their own settings say more.
    (set.replicas_of(node).len() < observed.replicas().len()).then(|| {
        let title = format!("this server lists two replicas under {address}, so sentinels and cachewright find only one of them");
        node.diagnostic(RULE, title).help(FIX)
    })
}

fn check_monitored_address(sentinel: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let (name, monitored) = sentinel.monitors().find(|(_, monitored)| hands_out_loopback(monitored))?;
    let address = Address::from(monitored.primary.address());
    let title = format!(
        "this sentinel monitors `{name}` at {address}, but the set spans hosts: clients and replicas on other hosts are sent to themselves"
    );
    let help = "monitor the address that the other hosts use: stop this sentinel, correct `sentinel monitor` in its config file, and start it again";
    Some(sentinel.diagnostic(RULE, title).help(help))
}

/// Detects a node that its cluster has forgotten, and that still lists its old peers. If it has slots or is a replica,
/// other findings say more.
fn check_membership(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    if !node.slots()?.0.is_empty() {
        return None;
    }
    // A node that is just joining is known to its peers by the second reading.
    let view = node.first_reading.state.observed()?.cluster_nodes()?;
    let peers: Vec<_> =
        view.others().filter_map(|line| set.with_cluster_id(line)).filter(|peer| peer.has_slots()).collect();
    let mut their_lines = peers.iter().filter_map(|peer| peer.cluster_view()).flat_map(ClusterNodes::others);
    let first = peers.first()?;
    if their_lines.any(|line| line.id == view.myself().id) {
        return None;
    }
    let title = "this node lists peers that do not list it: the cluster has forgotten it, but it has kept its `nodes.conf`";
    let help = "stop the node if it was removed for good. Otherwise, add it again with `CLUSTER MEET`, at least a minute after `CLUSTER FORGET`";
    Some(node.diagnostic(RULE, title).help(Help::with_commands(help, first.meet_command(node))))
}

/// Checks the address that a cluster or sentinels give to clients for a primary. For a replica, the failover check reports it.
fn check_client_address(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    let serves_clients = if node.is_cluster_enabled() { node.has_slots() } else { node.is_primary() };
    if !serves_clients {
        return None;
    }
    let doubt = clients_find(set, node).err()?;
    let obstacle = doubt.obstacle()?;
    Some(node.diagnostic(RULE, &obstacle.reason).help(obstacle.help.clone()))
}

/// Detects a sentinel that lists a server of another set as a replica.
///
/// A sentinel never forgets a replica, and makes whatever runs at its address copy the data of its own primary.
fn check_known_replicas(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    node.monitors().find_map(|(name, monitored)| {
        let foreign = set.foreign_replica(node, monitored)?;
        let title = format!(
            "this sentinel lists {} as a replica of `{name}`, but that server belongs to another replica set: the sentinels can erase its data, or promote it",
            foreign.full_name()
        );
        let help = "if the server does belong to the other set, make the sentinels forget it: reset one sentinel at a time, 30 seconds apart";
        // `SENTINEL RESET` takes a glob pattern, so a name with these characters could reset other primaries.
        let command = if name.contains(['*', '?', '[', '\\']) { None } else { node.command(&["SENTINEL", "RESET", name]) };
        Some(node.diagnostic(RULE, title).help(Help::with_commands(help, command)))
    })
}

/// Detects peers that `CLUSTER NODES` lists at an old address.
fn check_node_table(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    let mut moves = Vec::new();
    let mut commands = Vec::new();
    let mut has_wrong_announcement = false;
    for listed in node.observed()?.cluster_nodes()?.others() {
        let Some(peer) = set.moved_node(listed) else { continue };
        moves.push(format!("{} (listed as {})", peer.connection.address, Address::from(listed.address())));
        has_wrong_announcement |= announces_other_address(peer.config()?, &peer.connection.address);
        commands.extend(node.meet_command(peer));
    }
    if moves.is_empty() {
        return None;
    }
    moves.sort();
    let title = format!("this node has a wrong address for nodes that are running: {}", list_nodes(&moves));
    let help = if has_wrong_announcement {
        Help::from(
            "those nodes announce an address that differs from the one at which cachewright reaches them: check their `cluster-announce-ip` and `cluster-announce-port`",
        )
    } else {
        let text = "reconnect the nodes with `CLUSTER MEET`, which keeps their IDs, slots and data; then run `analyze` again, \
                    because a replica can keep the old address of its primary";
        Help::with_commands(text, commands)
    };
    Some(node.diagnostic(RULE, title).help(help))
}

/// Whether `cluster-announce-ip` or `cluster-announce-port` is set, and differs from `actual`.
fn announces_other_address(config: &ServerConfig, actual: &Address) -> bool {
    let has_other_ip = config.text(CLUSTER_ANNOUNCE_IP).is_some_and(|ip| ip != actual.host);
    let has_other_port =
        config.number_as::<u16>(CLUSTER_ANNOUNCE_PORT).is_some_and(|port| port != 0 && port != actual.port);
    has_other_ip || has_other_port
}

/// Detects a cluster replica that still connects to the old address of its primary.
///
/// A replica that learns its primary's new address from a third node updates its node table, but keeps replicating
/// from the old address. Seen on Redis 7.4.7.
fn check_upstream(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    let observed = node.observed()?;
    let upstream = observed.upstream()?;
    let nodes = observed.cluster_nodes()?;
    let primary = nodes.others().find(|listed| listed.id == nodes.myself().shard_primary_id())?;
    // The ports may differ anyway: with TLS, the table shows the one for our kind of connection.
    if upstream.is_up || !primary.is_reachable() || upstream.host == primary.host {
        return None;
    }
    let [old, new] = [upstream.address(), primary.address()].map(Address::from);
    let title = format!("this replica still replicates from {old}, but its primary is now at {new}");
    let primary_state = set.with_cluster_id(primary).and_then(MeasuredNode::observed);
    let help = if observed.has_keys() && !primary_state.is_some_and(Observed::has_keys) {
        Help::from(
            "check that the primary has its data before you reconnect: this replica may have the only copy",
        )
    } else {
        let command = node.command(&["CLUSTER", "REPLICATE", &primary.id]);
        Help::with_commands("reconnect the replica to the same primary", command)
    };
    Some(node.diagnostic(RULE, title).help(help))
}
