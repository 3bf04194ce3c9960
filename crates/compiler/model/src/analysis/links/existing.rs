//! The links between existing servers, which follow from the addresses in their configurations.
//!
//! A *peer* is one declaration of a server or sentinel, which may run as several *copies*. A link from a peer to itself
//! represents the connections between its copies.

use std::net::IpAddr;

use cachewright_diagnostic::Span;
use cachewright_servers::names::{CLUSTER_ENABLED, REPLICA_ANNOUNCE_IP, REQUIREPASS, SENTINEL_USER};

use super::{Link, LinkEnd, LinkKind, Place, Route, partners};
use crate::peers::{Address, Network, Peer, Peers, ReplicaSet};

/// A cluster of this size normally has replicas: three shards with one each.
const CLUSTER_WITH_REPLICAS: usize = 6;

impl Peers {
    pub(super) fn links(&self) -> Vec<Link<'_>> {
        let mut links = Vec::new();
        for set in &self.sets {
            links.extend(self.replication_links(set));
            links.extend(self.sentinel_links(set));
        }
        for peer in self.all.iter().filter(|peer| peer.config().sentinel_directive(SENTINEL_USER).is_some()) {
            let is_linked = links.iter().any(|link| {
                matches!(link.kind, LinkKind::Voting { .. })
                    && link.client.peer().is_some_and(|other| std::ptr::eq(other, peer))
            });
            if !is_linked {
                links.push(link(peer, peer, LinkKind::LikelyVoting, peer.name.span, None));
            }
        }
        for nodes in self.clusters() {
            // Nodes with and without a password are variants, of which only one kind is in use.
            let (protected, open): (Vec<_>, Vec<_>) =
                nodes.into_iter().partition(|peer| peer.config().setting(REQUIREPASS).is_some());
            links.extend(cluster_links(&protected));
            links.extend(cluster_links(&open));
        }
        // Operators and charts connect their servers in ways that the input does not show.
        links.retain(|link| {
            ![link.client, link.server].iter().filter_map(LinkEnd::peer).any(Peer::is_managed)
        });
        links
    }

    /// Links each server to the one that it replicates from and, if the set has sentinels, to each server that they
    /// could promote.
    fn replication_links(&self, set: &ReplicaSet) -> Vec<Link<'_>> {
        let mut links = Vec::new();
        for index in set.servers() {
            let client = &self.all[index];
            let upstream = client.replicaof();
            let primary =
                upstream.as_ref().and_then(|address| self.resolve(client, address)).map(|(index, _)| index);
            let span = upstream.as_ref().map_or(client.name.span, |address| address.span);
            for other in set.servers().filter(|other| *other != index) {
                let server = &self.all[other];
                if Some(other) == primary {
                    let address = upstream.as_ref().map(|address| &address.value);
                    links.push(link(client, server, LinkKind::Replication, span, address));
                } else if !set.sentinels.is_empty() && link_end(server).can_be_promoted() {
                    links.push(link(client, server, LinkKind::FutureReplication, span, None));
                }
            }
        }
        links
    }

    /// Links each sentinel to every server of the set, and to the other sentinels.
    fn sentinel_links(&self, set: &ReplicaSet) -> Vec<Link<'_>> {
        // Each sentinel, with how it monitors the primary and the address that it has for the primary.
        let sentinels = set.sentinels.iter().filter_map(|(index, name)| {
            let peer = &self.all[*index];
            Some((peer, peer.monitor(name)?, peer.endpoint.monitored.get(name)?))
        });
        let mut sentinels: Vec<_> = sentinels.collect();
        // A sentinel may know one primary by two names.
        sentinels.dedup_by(|a, b| std::ptr::eq(a.0, b.0));
        let mut links = Vec::new();
        for &(client, own, address) in &sentinels {
            let primary = self.resolve(client, address).map(|(index, _)| index);
            for index in set.servers() {
                // A sentinel's file only has the primary's address. It discovers the replicas at run time.
                let named = (Some(index) == primary).then_some(&address.value);
                links.push(link(client, &self.all[index], LinkKind::Monitoring(own), address.span, named));
            }
            for &(server, other, _) in &sentinels {
                // A peer with several copies is several sentinels, which also connect to each other.
                if client.endpoint.copies > 1 || !std::ptr::eq(client, server) {
                    links.push(link(client, server, LinkKind::Voting { own, other }, address.span, None));
                }
            }
        }
        links
    }
}

/// Links the nodes of one cluster over the cluster bus, and adds replication if the cluster probably has replicas.
fn cluster_links<'m>(nodes: &[&'m Peer]) -> Vec<Link<'m>> {
    let size: usize = nodes.iter().map(|node| node.endpoint.copies).sum();
    let mut links = Vec::new();
    for (index, &node) in nodes.iter().enumerate() {
        let span = node.node().setting_or_node_span(CLUSTER_ENABLED);
        let mut others: Vec<&Peer> = partners(nodes, index).collect();
        if node.endpoint.copies > 1 {
            others.push(node);
        }
        let mut farthest = Route::MayBeLoopback;
        for other in others {
            let link = link(node, other, LinkKind::Cluster, span, None);
            farthest = farthest.max(link.route);
            links.push(link);
        }
        // The input does not show roles, so the node is linked to itself in place of its unknown primary. That could be
        // any other node, so the link gets the farthest route.
        if size >= CLUSTER_WITH_REPLICAS {
            links.push(Link { route: farthest, ..link(node, node, LinkKind::LikelyReplication, span, None) });
        }
    }
    links
}

pub(super) fn link_end(peer: &Peer) -> LinkEnd<'_> {
    LinkEnd { server: peer.server(), place: Place::Existing(peer) }
}

/// `address` is set if the client's configuration names the server.
fn link<'m>(
    client: &'m Peer,
    server: &'m Peer,
    kind: LinkKind<'m>,
    span: Span,
    address: Option<&Address>,
) -> Link<'m> {
    let route = match (is_remote(client, server, address), client.network()) {
        (false, _) if address.is_none() && is_known_by_routable_address(server, kind) => Route::SameMachine,
        (false, _) => Route::MayBeLoopback,
        (true, Network::Container(_)) => Route::BetweenContainers,
        (true, _) => Route::BetweenMachines,
    };
    let written_port = address.map(|address| address.port);
    Link { client: link_end(client), server: link_end(server), kind, span, written_port, route }
}

/// Whether sentinels know a replica by an address that is not loopback, and hand that to the other servers. They learn it
/// from the primary, which sees what the replica announces, or else where it connects from.
fn is_known_by_routable_address(replica: &Peer, kind: LinkKind<'_>) -> bool {
    if !matches!(kind, LinkKind::Monitoring(_) | LinkKind::FutureReplication)
        || replica.network() != Network::Unknown
        || replica.is_unknown(REPLICA_ANNOUNCE_IP)
    {
        return false;
    }
    let upstream = replica.endpoint.replicaof.as_ref().map(|address| &address.host);
    let host = replica.endpoint.announced_hosts.first().or(upstream);
    host.is_some_and(|host| host.parse::<IpAddr>().is_ok_and(|ip| !ip.is_loopback()))
}

/// Whether a connection is known not to use loopback.
fn is_remote(client: &Peer, server: &Peer, address: Option<&Address>) -> bool {
    match (client.network(), server.network(), address) {
        // For a plain file, only the address can show it. A host name might resolve to loopback.
        (Network::Unknown, _, Some(address)) | (_, Network::Unknown, Some(address)) => {
            !address.is_loopback() && address.ip().is_some()
        }
        // Each copy has a container or a pod of its own.
        (Network::Container(_) | Network::Pod(_), _, None) if std::ptr::eq(client, server) => {
            client.endpoint.copies > 1
        }
        // A file may be for a container that we do not see.
        (own, theirs, None) if (own == Network::Unknown) != (theirs == Network::Unknown) => false,
        _ => client.endpoint.is_remote_from(&server.endpoint),
    }
}
