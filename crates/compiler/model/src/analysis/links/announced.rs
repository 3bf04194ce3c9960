//! Whether the address that a server announces leads to its own port for clients. Sentinels, cluster nodes and clients
//! use that address without checking who answers there.

use std::collections::BTreeMap;
use std::fmt;

use cachewright_diagnostic::Fact;
use cachewright_servers::names::{
    CLUSTER_ANNOUNCE_IP, CLUSTER_ANNOUNCE_PORT, CLUSTER_ANNOUNCE_TLS_PORT, CLUSTER_ENABLED, CLUSTER_PORT,
    REPLICA_ANNOUNCE_IP, REPLICA_ANNOUNCE_PORT,
};

use super::{LinkEnd, declared, existing};
use crate::peers::{Address, Endpoint, Network, Peer, same_host};
use crate::{Fleet, Listeners, Origin, ServerConfig, Setting};

/// A node's bus port is this much higher than its port, unless `cluster-port` is set.
const BUS_PORT_OFFSET: u16 = 10_000;

/// An announced address that does not lead to the server that announces it, or not only to that one. `T` identifies a server.
#[derive(Debug, Clone)]
pub struct Misdirection<'m, T> {
    pub server: T,
    /// The setting to correct.
    pub setting: &'m Setting,
    pub address: Address,
    pub leads_to: Destination<T>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Destination<T> {
    /// It is the address that the server replicates from.
    ItsPrimary,
    /// It is the real address of another server.
    Server(T),
    /// Another server announces it too.
    Shared(T),
    /// Every copy of its service or workload announces it.
    ItsCopies,
    ItsBusPort,
    /// It is on the server's own host, at a port where the server does not listen.
    OtherPort,
}

impl<'m, T> Misdirection<'m, T> {
    /// The same, with the servers identified in another way.
    pub fn map<U>(self, convert: impl Fn(T) -> U) -> Misdirection<'m, U> {
        let leads_to = match self.leads_to {
            Destination::Server(other) => Destination::Server(convert(other)),
            Destination::Shared(other) => Destination::Shared(convert(other)),
            Destination::ItsPrimary => Destination::ItsPrimary,
            Destination::ItsCopies => Destination::ItsCopies,
            Destination::ItsBusPort => Destination::ItsBusPort,
            Destination::OtherPort => Destination::OtherPort,
        };
        Misdirection { server: convert(self.server), setting: self.setting, address: self.address, leads_to }
    }
}

/// What a server tells its peers.
struct Announcement<'m> {
    address: Address,
    /// The settings that someone has written. A derived one is the server's real address.
    host: Option<&'m Setting>,
    port: Option<&'m Setting>,
}

/// The settings with the host and the port that a server announces for clients.
fn announcing_settings(config: &ServerConfig) -> [&'static str; 2] {
    if !config.bool_equals(CLUSTER_ENABLED, true) {
        return [REPLICA_ANNOUNCE_IP, REPLICA_ANNOUNCE_PORT];
    }
    let has_tls_port = config.number(CLUSTER_ANNOUNCE_TLS_PORT).is_some_and(|port| port != 0);
    let uses_tls =
        has_tls_port && Listeners::from_config(config).is_some_and(|listeners| listeners.tls_cluster);
    [CLUSTER_ANNOUNCE_IP, if uses_tls { CLUSTER_ANNOUNCE_TLS_PORT } else { CLUSTER_ANNOUNCE_PORT }]
}

/// The setting, if it is written or reported, and is not the empty text or the 0 that turns it off.
fn written<'m>(config: &'m ServerConfig, name: &str) -> Option<&'m Setting> {
    let setting = config.setting(name).filter(|setting| !matches!(setting.origin, Origin::Derived(..)))?;
    (setting.port().is_some() || setting.text().is_some()).then_some(setting)
}

impl<'m> Announcement<'m> {
    /// `None` if its input does not show the whole address.
    fn new(endpoint: &Endpoint, config: &'m ServerConfig) -> Option<Self> {
        let names = announcing_settings(config);
        if config.is_unknown(&names) {
            return None;
        }
        let [host, port] = names.map(|name| written(config, name));
        let listeners = Listeners::from_config(config)?;
        let own_port = listeners.port(listeners.tls_replication || listeners.tls_cluster);
        let address = Address::new(
            config.text(names[0]).or(endpoint.own_host())?,
            port.and_then(Setting::port).or(own_port)?,
        );
        Some(Announcement { address, host, port })
    }
}

/// Whether a server really is at this address, whatever it announces.
fn is_at(endpoint: &Endpoint, address: &Address) -> bool {
    is_on(endpoint, &address.host) && endpoint.ports.iter().flatten().any(|port| *port == address.port)
}

fn is_on(endpoint: &Endpoint, host: &str) -> bool {
    endpoint.has_address(host) || endpoint.bind.iter().any(|bound| same_host(bound, host))
}

/// The misdirections among the servers of one replica set or cluster, which are identified by their indexes.
pub fn misdirections<'m>(members: &[(&Endpoint, &'m ServerConfig)]) -> Vec<Misdirection<'m, usize>> {
    let announcements: Vec<_> =
        members.iter().map(|(endpoint, config)| Announcement::new(endpoint, config)).collect();
    let mut announcers: BTreeMap<Address, Vec<usize>> = BTreeMap::new();
    let mut listeners: BTreeMap<Address, usize> = BTreeMap::new();
    let mut publishers: BTreeMap<u16, usize> = BTreeMap::new();
    for (index, (endpoint, _)) in members.iter().enumerate() {
        if let Some(announcement) = &announcements[index] {
            announcers.entry(announcement.address.canonical()).or_default().push(index);
        }
        for host in endpoint.addresses.iter().chain(&endpoint.bind) {
            listeners.extend(
                endpoint.ports.iter().flatten().map(|port| (Address::new(host, *port).canonical(), index)),
            );
        }
        publishers.extend(endpoint.machine_ports().map(|port| (port, index)));
    }

    let check = |index: usize, Announcement { address, host, port }: &Announcement<'m>| {
        let (endpoint, config) = members[index];
        let is_own_host = host.is_none() || is_on(endpoint, &address.host);
        let setting = if is_own_host { port.or(*host) } else { host.or(*port) }?;
        // Each machine has its own loopback address.
        // And one at which we reach a running server may be a tunnel.
        let is_tunnel = host.is_none() && address.is_loopback() && setting.origin == Origin::Reported;
        let is_comparable = |other: &usize| {
            *other != index
                && !is_tunnel
                && (!address.is_loopback()
                    || members[*other].0.has_address(&address.host)
                    || endpoint.may_share_loopback_with(members[*other].0))
        };
        let key = address.canonical();
        let is_published = endpoint.machine_ports().any(|port| port == address.port);
        let leads_to = if host.is_some() && endpoint.copies > 1 {
            Destination::ItsCopies
        } else if is_at(endpoint, address) {
            return None;
        } else if endpoint.replicaof.as_ref().is_some_and(|primary| primary.canonical() == key) {
            Destination::ItsPrimary
        } else if let Some(other) = listeners.get(&key).copied().filter(is_comparable) {
            Destination::Server(other)
        } else if let Some(other) = publishers
            .get(&address.port)
            .filter(|_| !is_published && !is_own_host && endpoint.machine_ports().next().is_some())
        {
            Destination::Server(*other)
        } else if let Some(other) = announcers.get(&key)?.iter().copied().find(is_comparable) {
            Destination::Shared(other)
        } else if port.is_some() && !is_published && bus_port(config) == Some(address.port) {
            Destination::ItsBusPort
        } else if port.is_some()
            && is_own_host
            && matches!(endpoint.network, Network::Host | Network::Container(_))
            && setting.origin != Origin::Reported
        {
            Destination::OtherPort
        } else {
            return None;
        };
        Some(Misdirection { server: index, setting, address: address.clone(), leads_to })
    };
    announcements
        .iter()
        .enumerate()
        .filter_map(|(index, announcement)| check(index, announcement.as_ref()?))
        .collect()
}

/// `None` outside a cluster.
fn bus_port(config: &ServerConfig) -> Option<u16> {
    let listeners = Listeners::from_config(config).filter(|_| config.bool_equals(CLUSTER_ENABLED, true))?;
    let written = config.setting(CLUSTER_PORT).and_then(Setting::port);
    written.or_else(|| listeners.port(listeners.tls_cluster)?.checked_add(BUS_PORT_OFFSET))
}

impl<'m> Fleet<'m> {
    /// The misdirections in all replica sets and clusters.
    pub fn misdirections(&self) -> Vec<Misdirection<'m, LinkEnd<'m>>> {
        let mut groups: Vec<Vec<LinkEnd<'m>>> = if self.knowledge.known.has(Fact::Hosts) {
            self.servers().filter(|set| set.has_peers()).map(|set| declared::ends(self, set)).collect()
        } else {
            let sets =
                self.peers.sets.iter().map(|set| set.servers().map(|index| &self.peers.all[index]).collect());
            let unmanaged = |peers: Vec<&'m _>| {
                peers.into_iter().filter(|peer: &&Peer| !peer.is_managed()).map(existing::link_end).collect()
            };
            let is_cluster_node =
                |peers: &Vec<&Peer>| peers.iter().any(|peer| peer.endpoint.cluster.is_some());
            sets.filter(|set| !is_cluster_node(set)).chain(self.peers.clusters()).map(unmanaged).collect()
        };
        let announces = |end: &LinkEnd<'_>| {
            announcing_settings(end.config).iter().any(|name| written(end.config, name).is_some())
        };
        groups.retain(|group| group.iter().any(announces));

        let mut all = Vec::new();
        for group in groups {
            let endpoints: Vec<Endpoint> = group.iter().map(LinkEnd::endpoint).collect();
            let members: Vec<_> = endpoints.iter().zip(group.iter().map(|end| end.config)).collect();
            all.extend(misdirections(&members).into_iter().map(|found| found.map(|index| group[index])));
        }
        all
    }
}

impl<T: fmt::Display> fmt::Display for Destination<T> {
    /// Completes "it announces ADDRESS, ".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Destination::ItsPrimary => f.write_str("which is the address of its primary"),
            Destination::Server(other) => write!(f, "which leads to {other}"),
            Destination::Shared(other) => write!(f, "and so does {other}"),
            Destination::ItsCopies => f.write_str("and so does each of its copies"),
            Destination::ItsBusPort => f.write_str("which is the port of its cluster bus"),
            Destination::OtherPort => f.write_str("but does not listen on that port"),
        }
    }
}
