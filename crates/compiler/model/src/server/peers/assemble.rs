//! Turns existing servers into [`ServerSet`]s, for the rules that count and compare nodes, and for `diff`.
//!
//! A *peer* is one declaration of a server or sentinel, and each of its *copies* becomes a node with a host of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use cachewright_diagnostic::{Fact, Span, Spanned};
use cachewright_servers::names::{BIND, CLUSTER_ENABLED};

use super::complete::{MAX_COPIES, Orphan, sentinel_indexes};
use super::{Network, Peer, Peers, Primary, ReplicaSet};
use crate::{Doubts, Fleet, Host, HostId, Knowledge, Monitor, Node, NodeId, NodeKind, ServerSet, Topology};

/// Existing servers in their sets.
#[derive(Debug)]
pub struct Assembled {
    hosts: Vec<Host>,
    sets: Vec<ServerSet>,
    /// The peers that are in none of `sets`: memcached, replicas of an unknown primary, and alternatives to other files.
    loose: Vec<ServerSet>,
    /// The index of the peer that runs on each host.
    peer_on_host: Vec<usize>,
    peers: Peers,
}

impl Assembled {
    /// The servers for the rules about several of them. Those about a single server run on it alone.
    pub fn fleet(&self) -> Fleet<'_> {
        let knowledge = Knowledge::of(&[Fact::Roles, Fact::Replicas, Fact::Links, Fact::Addresses]);
        Fleet { peers: &self.peers, ..Fleet::new(knowledge, &self.hosts, &self.sets) }
    }

    /// All sets, so that each peer is in one at least. A sentinel is in one for each primary that it monitors.
    pub fn all_sets(&self) -> impl Iterator<Item = &ServerSet> + Clone {
        self.sets.iter().chain(&self.loose)
    }

    /// The index, among those given to [`Peers::new`], of the peer that a node is a copy of.
    pub fn peer_index(&self, node: &Node) -> usize {
        self.peer_on_host[node.host.0]
    }
}

impl Peers {
    /// Builds a [`ServerSet`] for each cluster, for the servers of each replica set, and for its sentinels.
    pub fn assemble(self) -> Assembled {
        let mut assembler = Assembler {
            peers: &self,
            hosts: Vec::new(),
            peer_on_host: Vec::new(),
            placed: BTreeSet::new(),
            sentinels: Vec::new(),
        };
        let clusters = self.resolver.clusters();
        let cluster_of: BTreeMap<usize, usize> = clusters
            .iter()
            .enumerate()
            .flat_map(|(number, cluster)| cluster.nodes.iter().map(move |node| (*node, number)))
            .collect();
        let mut sets: Vec<ServerSet> = Vec::new();
        let mut loose = Vec::new();
        // The index in `sets` of each cluster. To the resolver, each of its nodes is a set of its own.
        let mut positions = BTreeMap::new();
        for set in &self.sets {
            let Some(first) = representative(set) else {
                loose.extend(set.replicas.first().map(|first| assembler.servers(set, *first)));
                continue;
            };
            let servers = assembler.servers(set, first);
            let position = cluster_of
                .get(&first)
                .map_or(sets.len(), |cluster| *positions.entry(cluster).or_insert(sets.len()));
            match sets.get_mut(position) {
                Some(cluster) => {
                    Arc::make_mut(&mut cluster.doubts).include(&servers.doubts);
                    cluster.nodes.extend(servers.nodes);
                }
                None => sets.push(servers),
            }
        }
        let in_sets: BTreeSet<usize> = assembler.peer_on_host.iter().copied().collect();
        for index in (0..self.all.len()).filter(|index| !in_sets.contains(index)) {
            let alone =
                ReplicaSet { primary: Primary::Known(index), replicas: Vec::new(), sentinels: Vec::new() };
            loose.push(ServerSet { nodes: assembler.nodes(&alone, &[index]), ..self.all[index].set.clone() });
        }
        let Assembler { hosts, peer_on_host, mut sentinels, .. } = assembler;
        sentinels.sort_by(|a, b| a.name.value.cmp(&b.name.value));
        sets.extend(sentinels);
        Assembled { hosts, sets, loose, peer_on_host, peers: self }
    }

    /// Whether a node has its own name and declaration, such as a file or a service, and is not one of a list of hosts.
    pub fn declares(&self, node: &Node) -> bool {
        self.all.iter().any(|peer| peer.name.span == node.span)
    }

    /// The machine that a file is for: its `bind` address, or loopback if the whole set replicates over that.
    fn machine(&self, set: &ReplicaSet, peer: &Peer) -> Option<IpAddr> {
        if self.replicates_over_loopback(set, peer) {
            Some(Ipv4Addr::LOCALHOST.into())
        } else {
            peer.bound_ip()
        }
    }

    /// A name that is the same for files that run at the same time: that of the set's primary, or for cluster nodes,
    /// their name without digits. It is part of a host's key in [`Assembler::add_host`], so that unrelated files with
    /// the same address do not clash. They may be alternatives, of which only one runs.
    fn set_name(&self, set: &ReplicaSet) -> String {
        let Some(index) = representative(set) else { return String::new() };
        let peer = &self.all[index];
        if peer.config().bool_equals(CLUSTER_ENABLED, true) {
            peer.name_without_digits()
        } else {
            peer.name.value.clone()
        }
    }
}

/// The peer that a set is named after: its primary, or its first sentinel if the primary is not among the inputs.
fn representative(set: &ReplicaSet) -> Option<usize> {
    set.known_primary().or_else(|| Some(set.sentinels.first()?.0))
}

impl Fleet<'_> {
    /// Whether the input shows which machine a node runs on. For a plain file, it does if the host is named after an IP
    /// address.
    pub fn is_host_known(&self, node: &Node) -> bool {
        self.knowledge.known.has(Fact::Hosts) || self.host(node.host).name.parse::<IpAddr>().is_ok()
    }
}

/// Collects hosts and sentinel sets while replica sets are turned into deployments.
struct Assembler<'p> {
    peers: &'p Peers,
    hosts: Vec<Host>,
    peer_on_host: Vec<usize>,
    /// The declarations that already have a node.
    placed: BTreeSet<Span>,
    sentinels: Vec<ServerSet>,
}

impl Assembler<'_> {
    /// Builds the set of servers, and adds its sentinels to `self.sentinels`. It is named after the peer at `first`.
    fn servers(&mut self, set: &ReplicaSet, first: usize) -> ServerSet {
        let peers = self.peers;
        let members: Vec<usize> = set.servers().collect();
        let first = &peers.all[first];
        let mut servers = ServerSet {
            kind: NodeKind::Server,
            name: first.name.clone(),
            shared_settings: Arc::default(),
            nodes: self.nodes(set, &members),
            all_nodes_resolved: peers.has_all_servers(set, Orphan::MayBelong),
            doubts: self.doubts(&members),
            ..first.set.clone()
        };
        let monitor = set.sentinels.first().and_then(|(index, name)| peers.all[*index].monitor(name));
        if first.config().bool_equals(CLUSTER_ENABLED, true) {
            servers.topology = Topology::Cluster { shards: Vec::new() };
        } else if let Some(monitor) = monitor {
            let sentinel_set = self.add_sentinels(set);
            servers.topology =
                Topology::Sentinel { primary: 0, monitor: Monitor { sentinel_set, ..monitor.clone() } };
            servers.name.value.clone_from(&monitor.master_name);
        } else if members.len() > 1 {
            servers.topology = Topology::Replicated { primary: 0 };
        }
        servers
    }

    /// Adds the sentinels of a set, and returns its name.
    fn add_sentinels(&mut self, set: &ReplicaSet) -> Spanned<String> {
        let members = sentinel_indexes(set);
        let first = &self.peers.all[members[0]];
        let mut name = first.name.clone();
        // One sentinel can monitor several primaries, and so give its name to several sets. Number the later ones.
        if self.sentinels.iter().any(|other| other.name.value == name.value) {
            name.value = format!("{} ({})", name.value, self.sentinels.len());
        }
        let mut sentinels = ServerSet {
            name: name.clone(),
            shared_settings: Arc::default(),
            nodes: self.nodes(set, &members),
            doubts: self.doubts(&members),
            ..first.set.clone()
        };
        // Rules only count the sentinels of a complete set.
        sentinels.all_nodes_resolved = self.peers.has_all_sentinels(set, Orphan::MayBelong);
        self.sentinels.push(sentinels);
        name
    }

    fn doubts(&self, members: &[usize]) -> Arc<Doubts> {
        let mut doubts = Doubts::default();
        for index in members {
            doubts.include(&self.peers.all[*index].config().doubts);
        }
        Arc::new(doubts)
    }

    /// One node for each copy of each member.
    fn nodes(&mut self, set: &ReplicaSet, members: &[usize]) -> Vec<Node> {
        let peers = self.peers;
        let mut nodes = Vec::new();
        for &index in members {
            let peer = &peers.all[index];
            for _ in 0..peer.endpoint.copies.min(MAX_COPIES) {
                self.peer_on_host.push(index);
                nodes.push(Node {
                    id: NodeId(peer.name.value.clone()),
                    host: self.add_host(set, peer),
                    span: peer.name.span,
                    ..peer.node().clone()
                });
            }
        }
        nodes
    }

    /// Adds a host for one node. Its name is for messages. Its address is only a key: two hosts get the same one only
    /// if their servers are known to compete for ports.
    fn add_host(&mut self, set: &ReplicaSet, peer: &Peer) -> HostId {
        // Only the first node of a declaration can share a host: further copies may run anywhere. Without a known
        // `bind`, a port clash cannot be shown either.
        let may_share_host = self.placed.insert(peer.name.span) && !peer.is_unknown(BIND);
        let bind = peer.config().value(BIND).map_or_default(ToString::to_string);
        let machine = self.peers.machine(set, peer).map_or_default(|ip| ip.to_string());
        let (name, address) = match peer.network() {
            Network::Unknown if may_share_host && !machine.is_empty() => {
                (machine.as_str(), format!("{} {machine}", self.peers.set_name(set)))
            }
            Network::Pod(span) if may_share_host => ("their pod", format!("{span:?} {bind}")),
            // With a replica count, Swarm may spread the services over several hosts.
            Network::DockerHost
                if may_share_host
                    && peer.runtime().iter().all(|runtime| runtime.placement.replicas.is_none()) =>
            {
                ("the host network", format!("host {bind}"))
            }
            // The number of hosts so far is a key that no other host has.
            _ => ("its host", self.hosts.len().to_string()),
        };
        let host = Host::unknown(Spanned::new(name.to_owned(), peer.name.span));
        self.hosts.push(Host { address: Spanned::new(address, peer.name.span), ..host });
        HostId(self.hosts.len() - 1)
    }
}
