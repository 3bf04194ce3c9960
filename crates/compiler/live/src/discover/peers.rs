//! The addresses that a server reports: its own, and those of its peers.

use cachewright_model::NodeKind;
use cachewright_model::peers::{self, Endpoint};
use cachewright_servers::names::TLS_PORT;

use super::FoundServer;
use crate::{Address, NodeState, Protocol};

pub(super) struct ReportedPeer {
    /// As this machine would reach it.
    pub(super) address: Address,
    pub(super) kind: NodeKind,
    /// Its ID in a cluster, or the run ID that a sentinel has for it.
    pub(super) id: Option<String>,
    /// Set for the servers that a sentinel reports.
    pub(super) master_name: Option<String>,
}

impl ReportedPeer {
    /// A peer without an ID. `None` unless `address` is a network address: a server can report any text, and with port 0,
    /// that could be the path of a socket.
    fn new(reporter: &FoundServer, address: peers::Address, kind: NodeKind) -> Option<Self> {
        if address.port == 0 || !peers::is_host(&address.host) {
            return None;
        }
        let address = reporter.endpoint.seen_from_outside(address).into();
        Some(ReportedPeer { address, kind, id: None, master_name: None })
    }

    pub(super) fn sentinel(address: Address) -> Self {
        ReportedPeer { address, kind: NodeKind::Sentinel, id: None, master_name: None }
    }
}

/// The TCP address of a server that was read at `address`. For a Unix socket, that is the server's port on loopback, or
/// port 0 if it has none.
pub(super) fn network_address(address: &Address, state: &NodeState) -> Address {
    if address.socket_path().is_none() {
        return address.clone();
    }
    let port = state.observed().and_then(|observed| observed.counters.integer("tcp_port"));
    let port = port.and_then(|port| u16::try_from(port).ok()).unwrap_or(0);
    Address { protocol: address.protocol, host: "127.0.0.1".to_owned(), port }
}

/// Where a server without a spec can be reached: at the address that we read it at, and at those that it reports.
pub fn running_endpoint(address: &Address, state: &NodeState) -> Endpoint {
    let kind = match state {
        NodeState::Unknown(_) if address.protocol == Protocol::Memcached => NodeKind::Memcached,
        NodeState::Server(_) | NodeState::Unknown(_) => NodeKind::Server,
        NodeState::Sentinel(_) => NodeKind::Sentinel,
        NodeState::Memcached(_) => NodeKind::Memcached,
    };
    let address = network_address(address, state);
    let mut endpoint = Endpoint::at(kind, &address.host, vec![address.port]);
    if let NodeState::Server(server) = state {
        endpoint.add_announced(&server.config);
        // Our address may lead through a tunnel, and only the server knows its own ports.
        let plain = server.observed.counters.integer("tcp_port").and_then(|port| u16::try_from(port).ok());
        let ports = [plain, server.config.number_as(TLS_PORT)];
        endpoint.announced_ports.extend(ports.into_iter().flatten().filter(|port| *port != 0));
    }
    endpoint
}

/// The peers that a server or sentinel reports. A sentinel's primary comes before its replicas. A peer can be listed more than once.
pub(super) fn reported_peers(server: &FoundServer) -> Vec<ReportedPeer> {
    let Some(observed) = server.state.observed() else { return Vec::new() };
    let mut found = Vec::new();
    if let Some(nodes) = observed.cluster_nodes() {
        // `INFO` lists the same replicas by the address that they connect from, which may be that of a gateway.
        for node in nodes.others() {
            if let Some(peer) =
                ReportedPeer::new(server, node.address_like(&server.options), NodeKind::Server)
            {
                found.push(ReportedPeer { id: Some(node.id.clone()), ..peer });
            }
        }
    } else {
        if let Some(upstream) = observed.upstream() {
            found.extend(ReportedPeer::new(server, upstream.address(), NodeKind::Server));
        }
        for replica in observed.replicas() {
            found.extend(ReportedPeer::new(server, replica.address(), NodeKind::Server));
        }
    }

    for (name, monitored) in observed.monitors() {
        for instance in std::iter::once(&monitored.primary).chain(monitored.replicas()) {
            if let Some(peer) = ReportedPeer::new(server, instance.address(), NodeKind::Server) {
                found.push(ReportedPeer {
                    id: instance.run_id.clone(),
                    master_name: Some(name.clone()),
                    ..peer
                });
            }
        }
        for sentinel in monitored.sentinels() {
            found.extend(ReportedPeer::new(server, sentinel.address(), NodeKind::Sentinel));
        }
    }
    found
}
