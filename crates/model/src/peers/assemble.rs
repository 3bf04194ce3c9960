//! Turns existing servers into deployments and sentinel sets, for the rules that count and compare nodes.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use cachewright_diagnostic::{Fact, Span, Spanned};
use cachewright_servers::names::{BIND, CLUSTER_ENABLED, PORT, REPLICAOF};

use super::{Network, Peer, Peers, ReplicaSet};
use crate::{
    Deployment, Host, HostId, Knowledge, Model, Monitor, Node, NodeId, ReadConfig, Topology, Unknown,
    UnknownScope,
};

/// No rule distinguishes larger numbers of identical nodes.
const MAX_COPIES: usize = 100;

/// How to count a server or sentinel whose primary could not be read, or is at an address that no input has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Unread {
    MayBelong,
    /// Only one whose address was read may belong.
    IfAddressed,
    Ignore,
}

impl Peers {
    /// `base` is the model of any single server.
    pub fn into_model(self, base: &Model) -> Model {
        let mut assembler = Assembler {
            peers: &self,
            hosts: base.hosts.clone(),
            placed: BTreeSet::new(),
            sentinels: Vec::new(),
        };
        let mut deployments: Vec<_> = self.sets.iter().filter_map(|set| assembler.deployment(set)).collect();
        let Assembler { hosts, mut sentinels, .. } = assembler;
        sentinels.sort_by(|a, b| a.name.value.cmp(&b.name.value));
        deployments.extend(sentinels);
        // What concerns a single server is judged on its own model, which has its users and its runtime.
        let knowledge = Knowledge::of(&[Fact::Roles, Fact::Replicas, Fact::Links, Fact::Addresses]);
        Model { knowledge, runtime: None, hosts, deployments, peers: self, ..base.clone() }
    }

    /// Whether a node has its own name and declaration, such as a file or a service, and is not one of a list of hosts.
    pub fn declares(&self, node: &Node) -> bool {
        self.all.iter().any(|peer| peer.name.span == node.span)
    }

    /// The machine that a file is for: its `bind` address, or loopback if the whole set replicates over that.
    fn machine(&self, set: &ReplicaSet, peer: &Peer) -> Option<IpAddr> {
        if self.is_local(set, peer) { Some(Ipv4Addr::LOCALHOST.into()) } else { peer.bound_ip() }
    }

    /// Whether this is a server of a set that replicates over loopback, each server on a port of its own.
    fn is_local(&self, set: &ReplicaSet, peer: &Peer) -> bool {
        let servers = set.servers().map(|index| &self.all[index]);
        let ports: BTreeSet<_> = servers.clone().map(|server| server.config().number(PORT)).collect();
        peer.sentinel.is_none()
            && !set.replicas.is_empty()
            && ports.len() > set.replicas.len()
            && servers.filter_map(Peer::replicaof).all(|address| address.is_loopback())
    }

    /// Equal for files that run at the same time. Unrelated files for one address may be alternatives.
    fn set_name(&self, set: &ReplicaSet) -> String {
        let first = set.known_primary().or_else(|| Some(set.sentinels.first()?.0));
        first.map(|index| &self.all[index]).map_or_else(String::new, |peer| {
            if peer.config().bool_equals(CLUSTER_ENABLED, true) {
                peer.name_without_digits()
            } else {
                peer.name.value.clone()
            }
        })
    }

    /// The servers whose replicas, and the sentinels whose number, would be known if the primary of some other server
    /// could be read and found. Also the sentinels whose quorum needs more of them than their containers declare.
    pub fn uncounted(&self) -> impl Iterator<Item = (&Peer, Fact)> {
        let mut found = Vec::new();
        for set in &self.sets {
            if self.has_all_servers(set, Unread::Ignore) && !self.has_all_servers(set, Unread::MayBelong) {
                found.extend(set.servers().map(|index| (&self.all[index], Fact::Replicas)));
            }
            let may_be_more = self.has_all_sentinels(set, Unread::Ignore) || self.needs_more_sentinels(set);
            if may_be_more && !self.has_all_sentinels(set, Unread::MayBelong) {
                found.extend(set.sentinels.iter().map(|(index, _)| (&self.all[*index], Fact::Roles)));
            }
        }
        found.into_iter()
    }

    /// The reasons for [`Self::uncounted`] that are not an unreadable or invalid setting, which has its own finding.
    /// `is_wrong` says whether the address at a span is known to be a mistake.
    pub fn why_uncounted(&self, is_wrong: impl Fn(Span) -> bool) -> Vec<(&Peer, Unknown)> {
        let stray = self.all.iter().find(|peer| {
            peer.sentinel.is_none()
                && peer
                    .replicaof()
                    .is_some_and(|address| self.resolve(peer, &address).is_none() && !is_wrong(address.span))
        });
        let mut found = Vec::new();
        let mut add = |index: usize, reason: &str, help: &str| {
            let peer = &self.all[index];
            found.push((peer, Unknown::new(UnknownScope::Runtime, peer.name.span, reason).help(help)));
        };
        for set in &self.sets {
            if let Some(stray) = stray
                && self.has_all_servers(set, Unread::Ignore)
                && !self.has_all_servers(set, Unread::IfAddressed)
            {
                let reason = format!(
                    "`{}` may be its replica: no input has the address of that one's primary",
                    stray.name.value
                );
                for index in set.servers() {
                    add(index, &reason, "correct that address, or check the file that declares it too");
                }
            }
            if self.needs_more_sentinels(set) && !self.has_all_sentinels(set, Unread::Ignore) {
                for index in sentinel_indexes(set) {
                    add(
                        index,
                        "its quorum needs more sentinels than the input has",
                        "declare how many of them run",
                    );
                }
            }
        }
        found
    }

    /// Whether a container's quorum is above the number of sentinels. A file is one machine of any number anyway.
    fn needs_more_sentinels(&self, set: &ReplicaSet) -> bool {
        let count: usize = sentinel_indexes(set).iter().map(|index| self.all[*index].endpoint.copies).sum();
        set.sentinels.iter().any(|(index, name)| {
            let peer = &self.all[*index];
            let quorum = peer.monitor(name).and_then(|monitor| usize::try_from(monitor.quorum.value).ok());
            peer.has_own_network() && quorum.is_some_and(|quorum| quorum > count)
        })
    }

    fn has_all_servers(&self, set: &ReplicaSet, unread: Unread) -> bool {
        let members: Vec<usize> = set.servers().collect();
        let may_be_replica = |peer: &Peer| self.may_replicate(peer, &members, unread);
        match members[..] {
            [only] => self.is_alone(set, only, may_be_replica),
            _ => set.known_primary().is_some() && self.is_complete(set, &members, may_be_replica),
        }
    }

    /// Whether the set of this primary has replicas, and any more of them would be copies of those. Their number may be
    /// unknown, but what holds for each known replica holds for all.
    pub fn has_each_kind_of_replica(&self, primary: &Node) -> bool {
        let is_its_set = |set: &&ReplicaSet| {
            set.known_primary().is_some_and(|index| self.all[index].name.span == primary.span)
        };
        let Some(set) = self.sets.iter().find(is_its_set) else { return false };
        let members: Vec<usize> = set.servers().collect();
        let mut others = self.others(&members);
        !set.replicas.is_empty() && !others.any(|peer| self.may_replicate(peer, &members, Unread::MayBelong))
    }

    fn may_replicate(&self, peer: &Peer, members: &[usize], unread: Unread) -> bool {
        peer.sentinel.is_none()
            && ((unread == Unread::MayBelong && peer.is_unknown(REPLICAOF))
                || peer.replicaof().is_some_and(|address| match self.resolve(peer, &address) {
                    Some((index, _)) => members.contains(&index),
                    None => unread != Unread::Ignore,
                }))
    }

    fn others(&self, members: &[usize]) -> impl Iterator<Item = &Peer> {
        self.all.iter().enumerate().filter(|(index, _)| !members.contains(index)).map(|(_, peer)| peer)
    }

    fn has_all_sentinels(&self, set: &ReplicaSet, unread: Unread) -> bool {
        let Some((_, master_name)) = set.sentinels.first() else { return false };
        let may_belong = |peer: &Peer| {
            let monitored = &peer.endpoint.monitored;
            peer.sentinel.is_some()
                && ((unread == Unread::MayBelong && monitored.is_empty())
                    || monitored.contains_key(master_name))
        };
        self.is_complete(set, &sentinel_indexes(set), may_belong)
    }

    /// Whether a server without replicas is meant to have none. A container's project or manifests list what runs
    /// beside it, but a file or a unit is one machine of any number.
    fn is_alone(&self, set: &ReplicaSet, index: usize, may_be_replica: impl Fn(&Peer) -> bool) -> bool {
        let peer = &self.all[index];
        // Sentinels make replicas of a workload's other pods at run time, and a cluster assigns them.
        let may_get_replicas = (peer.endpoint.copies > 1
            && self.all.iter().any(|other| other.sentinel.is_some()))
            || !peer.config().bool_equals(CLUSTER_ENABLED, false);
        set.known_primary() == Some(index)
            && peer
                .runtime
                .as_ref()
                .is_some_and(|runtime| runtime.is_container() && runtime.has_known_mounts())
            && peer.replicaof().is_none()
            && !may_get_replicas
            && !self.all.iter().any(may_be_replica)
    }

    /// Whether these members of a set are likely to be all of their kind.
    ///
    /// A single service may be scaled when it is started, and one or two files may be templates for more. If containers
    /// name their primary by an outside address, there are probably more of them on other hosts. A file for a port on
    /// loopback can run only once.
    fn is_complete(&self, set: &ReplicaSet, members: &[usize], may_belong: impl Fn(&Peer) -> bool) -> bool {
        let primary = set.known_primary().map(|index| &self.all[index]);
        let count: usize = members.iter().map(|index| self.all[*index].endpoint.copies).sum();
        let is_private = |peer: &Peer| {
            let mut upstreams = peer.endpoint.primaries();
            self.is_local(set, peer)
                || upstreams
                    .all(|address| primary.is_some_and(|primary| primary.endpoint.has_address(&address.host)))
        };
        let minimum = if members.iter().all(|index| is_private(&self.all[*index])) { 2 } else { 3 };
        (minimum..=MAX_COPIES).contains(&count) && !self.others(members).any(may_belong)
    }
}

/// A sentinel may know one primary by two names.
fn sentinel_indexes(set: &ReplicaSet) -> Vec<usize> {
    let mut indexes: Vec<usize> = set.sentinels.iter().map(|(index, _)| *index).collect();
    indexes.dedup();
    indexes
}

impl Model {
    /// Whether the input shows the machine and file system of a node. Such a host of a file is named after its address.
    pub fn is_host_known(&self, node: &Node) -> bool {
        self.knowledge.known.has(Fact::Hosts) || self.host(node.host).name.parse::<IpAddr>().is_ok()
    }
}

struct Assembler<'p> {
    peers: &'p Peers,
    hosts: Vec<Host>,
    /// The declarations that already have a node.
    placed: BTreeSet<Span>,
    sentinels: Vec<Deployment>,
}

impl Assembler<'_> {
    fn deployment(&mut self, set: &ReplicaSet) -> Option<Deployment> {
        let (peers, members) = (self.peers, set.servers().collect::<Vec<_>>());
        // Sentinels can be counted even if their primary is not among the inputs.
        let first = &peers.all[set.known_primary().or_else(|| Some(set.sentinels.first()?.0))?];
        let mut deployment = Deployment {
            name: first.name.clone(),
            shared_settings: Arc::default(),
            nodes: self.nodes(set, &members),
            all_nodes_resolved: peers.has_all_servers(set, Unread::MayBelong),
            invalid_settings: self.invalid_settings(&members),
            ..first.deployment.clone()
        };
        let monitor = set.sentinels.first().and_then(|(index, name)| peers.all[*index].monitor(name));
        if first.config().bool_equals(CLUSTER_ENABLED, true) {
            deployment.topology = Topology::Cluster { shards: Vec::new() };
        } else if let Some(monitor) = monitor {
            let sentinel_set = self.add_sentinels(set)?;
            deployment.topology =
                Topology::Sentinel { primary: 0, monitor: Monitor { sentinel_set, ..monitor.clone() } };
            deployment.name.value.clone_from(&monitor.master_name);
        } else if members.len() > 1 {
            deployment.topology = Topology::Replicated { primary: 0 };
        }
        Some(deployment)
    }

    /// Returns the name of the new sentinel set.
    fn add_sentinels(&mut self, set: &ReplicaSet) -> Option<Spanned<String>> {
        let members = sentinel_indexes(set);
        let first = &self.peers.all[members[0]];
        let mut name = first.name.clone();
        if self.sentinels.iter().any(|other| other.name.value == name.value) {
            name.value = format!("{} ({})", name.value, self.sentinels.len());
        }
        let mut sentinels = Deployment {
            name: name.clone(),
            shared_settings: Arc::default(),
            nodes: self.nodes(set, &members),
            invalid_settings: self.invalid_settings(&members),
            ..first.sentinel.as_ref()?.sentinel_sets().next()?.clone()
        };
        // Rules only count the sentinels of a complete set.
        sentinels.all_nodes_resolved = self.peers.has_all_sentinels(set, Unread::MayBelong);
        self.sentinels.push(sentinels);
        Some(name)
    }

    fn invalid_settings(&self, members: &[usize]) -> BTreeSet<String> {
        members.iter().flat_map(|index| self.peers.all[*index].deployment.invalid_settings.clone()).collect()
    }

    fn nodes(&mut self, set: &ReplicaSet, members: &[usize]) -> Vec<Node> {
        let peers = members.iter().map(|index| &self.peers.all[*index]);
        let copies: Vec<&Peer> =
            peers.flat_map(|peer| std::iter::repeat_n(peer, peer.endpoint.copies.min(MAX_COPIES))).collect();
        let node = |peer: &Peer| {
            let sentinel =
                peer.sentinel.iter().flat_map(Model::sentinel_sets).find_map(|set| set.nodes.first());
            Node {
                id: NodeId(peer.name.value.clone()),
                host: self.add_host(set, peer),
                span: peer.name.span,
                port: sentinel.unwrap_or(peer.node()).port,
                overrides: (*peer.deployment.shared_settings).clone(),
            }
        };
        copies.into_iter().map(node).collect()
    }

    /// Hosts get the same address only if their servers are known to compete for ports.
    fn add_host(&mut self, set: &ReplicaSet, peer: &Peer) -> HostId {
        let is_first = self.placed.insert(peer.name.span) && !peer.is_unknown(BIND);
        let bind = peer.config().value(BIND).map(ToString::to_string).unwrap_or_default();
        let machine = self.peers.machine(set, peer).map(|ip| ip.to_string()).unwrap_or_default();
        let (name, address) = match peer.network() {
            Network::Unknown if is_first && !machine.is_empty() => {
                (machine.as_str(), format!("{} {machine}", self.peers.set_name(set)))
            }
            Network::Pod(span) if is_first => ("their pod", format!("{span:?} {bind}")),
            // With a replica count, Swarm may spread the services over several hosts.
            Network::DockerHost
                if is_first && peer.runtime.iter().all(|runtime| runtime.replicas.is_none()) =>
            {
                ("the host network", format!("host {bind}"))
            }
            _ => ("its host", self.hosts.len().to_string()),
        };
        let spanned = |text: String| Spanned::new(text, peer.name.span);
        self.hosts.push(Host {
            platform: crate::spec::Platform::default(),
            name: spanned(name.to_owned()),
            address: spanned(address),
            ..self.hosts[0].clone()
        });
        HostId(self.hosts.len() - 1)
    }
}
