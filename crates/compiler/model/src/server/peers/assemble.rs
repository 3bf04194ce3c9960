//! Turns existing servers into deployments and sentinel sets, for the rules that count and compare nodes.
//!
//! The input may show only some members of a set. Much of this file decides whether a set is complete, because a rule
//! such as one that asks for three sentinels must not count an incomplete set.
//!
//! A *peer* is one declaration of a server or sentinel: a file, unit, service or workload. It may run as several
//! *copies*. A *set* is a primary with its replicas and sentinels, and its *members* are indexes into `Peers::all`. An
//! *orphan* is a peer whose primary is unknown, so that it might belong to any set.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use cachewright_diagnostic::{Fact, Span, Spanned};
use cachewright_servers::names::{BIND, CLUSTER_ENABLED, PORT, REPLICAOF, TLS_PORT};

use super::{Network, Peer, Peers, ReplicaSet};
use crate::{
    Doubts, Fleet, Host, HostId, Knowledge, Monitor, Node, NodeId, NodeKind, ServerSet, Topology, Unknown,
    UnknownScope,
};

/// No rule distinguishes larger numbers of identical nodes.
const MAX_COPIES: usize = 100;

/// What to assume about a server or sentinel whose primary is unknown: either its address could not be read, or no
/// input has a server at that address.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Orphan {
    /// It may belong to any set.
    MayBelong,
    /// It may belong to any set if the address of its primary was read.
    MayBelongIfAddressed,
    /// It belongs to no set.
    Ignore,
}

/// Existing servers in their sets.
#[derive(Debug)]
pub struct Assembled {
    hosts: Vec<Host>,
    sets: Vec<ServerSet>,
    peers: Peers,
}

impl Assembled {
    /// The servers for the rules about several of them. Those about a single server run on it alone.
    pub fn fleet(&self) -> Fleet<'_> {
        let knowledge = Knowledge::of(&[Fact::Roles, Fact::Replicas, Fact::Links, Fact::Addresses]);
        Fleet { peers: &self.peers, ..Fleet::new(knowledge, &self.hosts, &self.sets) }
    }
}

impl Peers {
    /// Builds a [`ServerSet`] for the servers of each replica set, and one for its sentinels.
    pub fn assemble(self) -> Assembled {
        let mut assembler =
            Assembler { peers: &self, hosts: Vec::new(), placed: BTreeSet::new(), sentinels: Vec::new() };
        let mut sets: Vec<_> = self.sets.iter().filter_map(|set| assembler.servers(set)).collect();
        let Assembler { hosts, mut sentinels, .. } = assembler;
        sentinels.sort_by(|a, b| a.name.value.cmp(&b.name.value));
        sets.extend(sentinels);
        Assembled { hosts, sets, peers: self }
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

    /// Whether this is a server of a set that replicates over loopback, each server on a port of its own.
    fn replicates_over_loopback(&self, set: &ReplicaSet, peer: &Peer) -> bool {
        let servers = set.servers().map(|index| &self.all[index]);
        // Servers that only speak TLS all have `port 0`.
        let ports: BTreeSet<_> =
            servers.clone().map(|server| [PORT, TLS_PORT].map(|name| server.config().number(name))).collect();
        !peer.is_sentinel()
            && !set.replicas.is_empty()
            && ports.len() > set.replicas.len()
            && servers.filter_map(Peer::replicaof).all(|address| address.is_loopback())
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

    /// The members of the sets that could not be counted, each with the fact that is missing.
    ///
    /// A set is listed if it would be complete but for a server or sentinel whose primary is unknown. So are sentinels
    /// whose quorum needs more of them than their containers declare.
    pub fn uncounted(&self) -> impl Iterator<Item = (&Peer, Fact)> {
        let mut found = Vec::new();
        for set in &self.sets {
            // Complete if orphans are ignored, but not if they may belong to it: only an orphan is in the way.
            if self.has_all_servers(set, Orphan::Ignore) && !self.has_all_servers(set, Orphan::MayBelong) {
                found.extend(set.servers().map(|index| (&self.all[index], Fact::Replicas)));
            }
            let may_be_more = self.has_all_sentinels(set, Orphan::Ignore) || self.needs_more_sentinels(set);
            if may_be_more && !self.has_all_sentinels(set, Orphan::MayBelong) {
                found.extend(set.sentinels.iter().map(|(index, _)| (&self.all[*index], Fact::Roles)));
            }
        }
        found.into_iter()
    }

    /// Explains to the user why members of [`Self::uncounted`] are only partly checked. There are two reasons: a
    /// replica's primary address matches no server, or a quorum needs more sentinels than there are.
    ///
    /// Unreadable or invalid settings are left out, because they have their own findings. So are the addresses for
    /// which `is_wrong`, given their span, says that they are known mistakes.
    pub fn why_uncounted(&self, is_wrong: impl Fn(Span) -> bool) -> Vec<(&Peer, Unknown)> {
        let orphan = self.all.iter().find(|peer| {
            !peer.is_sentinel()
                && peer
                    .replicaof()
                    .is_some_and(|address| self.resolve(peer, &address).is_none() && !is_wrong(address.span))
        });
        let mut found = Vec::new();
        for set in &self.sets {
            if let Some(orphan) = orphan
                && self.has_all_servers(set, Orphan::Ignore)
                && !self.has_all_servers(set, Orphan::MayBelongIfAddressed)
            {
                let reason = format!(
                    "`{}` may be one of its replicas, but replicates from an address that matches no server in the checked files",
                    orphan.name.value
                );
                let help = "correct the replica's `replicaof` address, or also check the file that declares the server at that address";
                found.extend(set.servers().map(|index| self.partly_checked(index, &reason, help)));
            }
            if self.needs_more_sentinels(set) && !self.has_all_sentinels(set, Orphan::Ignore) {
                let reason = "its quorum is higher than the number of sentinels in the checked files";
                let help = "declare how many copies of the sentinel run";
                for index in sentinel_indexes(set) {
                    found.push(self.partly_checked(index, reason, help));
                }
            }
        }
        found
    }

    /// The peer at `index`, with a note on why it is only partly checked.
    fn partly_checked(&self, index: usize, reason: &str, help: &str) -> (&Peer, Unknown) {
        let peer = &self.all[index];
        (peer, Unknown::new(UnknownScope::Runtime, peer.name.span, reason).help(help))
    }

    /// Whether a sentinel in a container has a quorum above the number of sentinels. Plain files do not count, because
    /// one file can be used on any number of machines.
    fn needs_more_sentinels(&self, set: &ReplicaSet) -> bool {
        let count: usize = sentinel_indexes(set).iter().map(|index| self.all[*index].endpoint.copies).sum();
        set.sentinels.iter().any(|(index, name)| {
            let peer = &self.all[*index];
            let quorum = peer.monitor(name).and_then(|monitor| usize::try_from(monitor.quorum.value).ok());
            peer.has_own_network() && quorum.is_some_and(|quorum| quorum > count)
        })
    }

    /// Whether the input shows all servers of a set.
    fn has_all_servers(&self, set: &ReplicaSet, orphans: Orphan) -> bool {
        let members: Vec<usize> = set.servers().collect();
        let may_be_replica = |peer: &Peer| self.may_replicate(peer, &members, orphans);
        match members[..] {
            [only] => self.is_alone(set, only, may_be_replica),
            _ => set.known_primary().is_some() && self.is_complete(set, &members, may_be_replica),
        }
    }

    /// Whether this primary has replicas, and no other peer may be one of them. The number of replicas may still be
    /// unknown, but any further ones are copies of the known ones, so what holds for those holds for all.
    pub fn has_each_kind_of_replica(&self, primary: &Node) -> bool {
        let is_its_set = |set: &&ReplicaSet| {
            set.known_primary().is_some_and(|index| self.all[index].name.span == primary.span)
        };
        let Some(set) = self.sets.iter().find(is_its_set) else { return false };
        let members: Vec<usize> = set.servers().collect();
        let mut others = self.others(&members);
        !set.replicas.is_empty() && !others.any(|peer| self.may_replicate(peer, &members, Orphan::MayBelong))
    }

    /// Whether `peer` may be a replica of one of `members`.
    fn may_replicate(&self, peer: &Peer, members: &[usize], orphans: Orphan) -> bool {
        if peer.is_sentinel() {
            return false;
        }
        if orphans == Orphan::MayBelong && peer.is_unknown(REPLICAOF) {
            return true;
        }
        let Some(address) = peer.replicaof() else { return false };
        match self.resolve(peer, &address) {
            Some((index, _)) => members.contains(&index),
            None => orphans != Orphan::Ignore,
        }
    }

    /// The peers that are not among `members`.
    fn others(&self, members: &[usize]) -> impl Iterator<Item = &Peer> {
        self.all.iter().enumerate().filter(|(index, _)| !members.contains(index)).map(|(_, peer)| peer)
    }

    /// Whether the input shows all sentinels of a set.
    fn has_all_sentinels(&self, set: &ReplicaSet, orphans: Orphan) -> bool {
        let Some((_, master_name)) = set.sentinels.first() else { return false };
        // Another sentinel may belong if it uses the same name for its primary, or if its `monitor` lines are unknown.
        let may_belong = |peer: &Peer| {
            let monitored = &peer.endpoint.monitored;
            peer.is_sentinel()
                && ((orphans == Orphan::MayBelong && monitored.is_empty())
                    || monitored.contains_key(master_name))
        };
        let members = sentinel_indexes(set);
        self.is_complete(set, &members, may_belong)
            || (self.has_sentinel_beside_each_server(set) && !self.others(&members).any(may_belong))
    }

    /// Whether the files describe whole machines: each binds its own address, and has a server and a sentinel. Such
    /// files are no templates, so even two are all that there are, unless their quorum needs more.
    fn has_sentinel_beside_each_server(&self, set: &ReplicaSet) -> bool {
        let of_servers: BTreeSet<_> = set.servers().map(|index| self.all[index].bound_ip()).collect();
        let of_sentinels: BTreeSet<_> =
            set.sentinels.iter().map(|(index, _)| self.all[*index].bound_ip()).collect();
        let mut monitors = set.sentinels.iter().filter_map(|(index, name)| self.all[*index].monitor(name));
        of_servers == of_sentinels
            && of_servers.len() > 1
            && !of_servers.contains(&None)
            && monitors.all(|monitor| {
                usize::try_from(monitor.quorum.value).is_ok_and(|quorum| quorum <= of_sentinels.len())
            })
    }

    /// Whether a server without replicas is meant to have none. A container's project or manifests list what runs
    /// beside it, but a file or a unit can be used on any number of machines.
    fn is_alone(&self, set: &ReplicaSet, index: usize, may_be_replica: impl Fn(&Peer) -> bool) -> bool {
        let peer = &self.all[index];
        // Sentinels make replicas of a workload's other pods at run time, and a cluster assigns them.
        let may_get_replicas = (peer.endpoint.copies > 1 && self.all.iter().any(|other| other.is_sentinel()))
            || !peer.config().bool_equals(CLUSTER_ENABLED, false);
        let is_declared_container =
            peer.runtime().is_some_and(|runtime| runtime.is_container() && runtime.has_known_mounts());
        set.known_primary() == Some(index)
            && is_declared_container
            && peer.replicaof().is_none()
            && !may_get_replicas
            && !self.all.iter().any(may_be_replica)
    }

    /// Whether `members` are likely to be all servers, or all sentinels, of a set. There must be enough of them, and no
    /// other peer for which `may_belong` holds.
    ///
    /// One is never enough, because a single service may be scaled when it is started. Two are enough if they reach
    /// their primary by a private address, which works nowhere else. Otherwise it takes three: one or two files may be
    /// templates for more, and containers that use an outside address probably have siblings on other hosts.
    fn is_complete(&self, set: &ReplicaSet, members: &[usize], may_belong: impl Fn(&Peer) -> bool) -> bool {
        let count: usize = members.iter().map(|index| self.all[*index].endpoint.copies).sum();
        let is_private = members.iter().all(|index| self.uses_private_address(set, &self.all[*index]));
        let minimum = if is_private { 2 } else { 3 };
        (minimum..=MAX_COPIES).contains(&count) && !self.others(members).any(may_belong)
    }

    /// Whether `peer` reaches its primary over loopback, or by a name that the platform gives the primary.
    fn uses_private_address(&self, set: &ReplicaSet, peer: &Peer) -> bool {
        if self.replicates_over_loopback(set, peer) {
            return true;
        }
        let primary = set.known_primary().map(|index| &self.all[index].endpoint);
        peer.endpoint
            .primaries()
            .all(|address| primary.is_some_and(|primary| primary.has_address(&address.host)))
    }
}

/// The peer that a set is named after: its primary, or its first sentinel if the primary is not among the inputs.
fn representative(set: &ReplicaSet) -> Option<usize> {
    set.known_primary().or_else(|| Some(set.sentinels.first()?.0))
}

/// The sentinels of a set, each once, even if it knows the primary by two names.
fn sentinel_indexes(set: &ReplicaSet) -> Vec<usize> {
    let mut indexes: Vec<usize> = set.sentinels.iter().map(|(index, _)| *index).collect();
    indexes.dedup();
    indexes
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
    /// The declarations that already have a node.
    placed: BTreeSet<Span>,
    sentinels: Vec<ServerSet>,
}

impl Assembler<'_> {
    /// Builds the deployment of a set's servers, and adds its sentinels to `self.sentinels`. `None` if the set has
    /// neither a known primary nor a sentinel.
    fn servers(&mut self, set: &ReplicaSet) -> Option<ServerSet> {
        let peers = self.peers;
        let members: Vec<usize> = set.servers().collect();
        // Sentinels can be counted even if their primary is not among the inputs.
        let first = &peers.all[representative(set)?];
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
        Some(servers)
    }

    /// Adds a deployment for the sentinels of a set, and returns its name.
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
        for peer in members.iter().map(|index| &peers.all[*index]) {
            for _ in 0..peer.endpoint.copies.min(MAX_COPIES) {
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
