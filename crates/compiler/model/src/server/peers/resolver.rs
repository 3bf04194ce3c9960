//! Decides which server an address means, and which servers form a set. All commands ask here.
//!
//! An [`Endpoint`] is one declaration of a server, which may run as several *copies*. A *set* is a primary with its
//! replicas and sentinels. A server's *upstream* is the one that it replicates from, which may be a replica itself. A
//! *project* is a group of files that are used together, such as a Compose project.

use std::collections::{BTreeMap, BTreeSet};

use super::{Address, Endpoint, Network, is_host};
use crate::NodeKind;

/// The smallest cluster that `redis-cli --cluster create` accepts.
const MIN_SHARDS: usize = 3;

/// Resolves addresses among a list of endpoints. Servers are identified by their index in that list.
#[derive(Debug, Clone, Default)]
pub struct Resolver {
    endpoints: Vec<Endpoint>,
    /// The servers on known hosts, by each canonical name and address of theirs.
    by_host: BTreeMap<String, Vec<usize>>,
    /// The other servers, which any name may lead to.
    unplaced: Vec<usize>,
    /// The primaries that are taken to be at an address which no input gives them, by canonical address.
    assumed_addresses: BTreeMap<Address, usize>,
    /// Whether it also makes the links that are only likely.
    makes_assumptions: bool,
}

/// Where a chain of replicas ends.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Primary {
    Known(usize),
    /// It is not among the inputs.
    Unseen(Address),
}

/// A primary with its replicas and sentinels. A standalone server is a set of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaSet {
    pub primary: Primary,
    pub replicas: Vec<usize>,
    /// Each sentinel, with its name for the primary.
    pub sentinels: Vec<(usize, String)>,
}

impl ReplicaSet {
    /// `None` if the primary is not among the inputs.
    pub fn known_primary(&self) -> Option<usize> {
        match self.primary {
            Primary::Known(index) => Some(index),
            Primary::Unseen(_) => None,
        }
    }

    /// The primary, if it is known, followed by the replicas.
    pub fn servers(&self) -> impl Iterator<Item = usize> + Clone {
        self.known_primary().into_iter().chain(self.replicas.iter().copied())
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cluster {
    /// What the names of its nodes have in common. `None` if they have nothing.
    pub name: Option<String>,
    pub nodes: Vec<usize>,
}

/// The addresses with one port that clients connect to, but at which the inputs have no server.
#[derive(Default)]
struct Unmatched {
    addresses: BTreeSet<Address>,
    /// Whether a sentinel monitors one of the addresses.
    is_monitored: bool,
}

impl Resolver {
    /// Makes only the links that the inputs show.
    pub fn new(endpoints: Vec<Endpoint>) -> Self {
        let mut resolver = Resolver::default();
        for (index, endpoint) in endpoints.iter().enumerate() {
            if endpoint.network != Network::Host {
                resolver.unplaced.push(index);
                continue;
            }
            for host in endpoint.addresses.iter().chain(&endpoint.announced_hosts) {
                resolver.by_host.entry(Address::new(host, 0).canonical().host).or_default().push(index);
            }
        }
        Resolver { endpoints, ..resolver }
    }

    /// The endpoints that may be at an address, in their order. In a large set, that is a small part of all.
    fn candidates(&self, address: &Address) -> impl Iterator<Item = (usize, &Endpoint)> {
        let mut indexes = Vec::new();
        if address.is_loopback() {
            indexes.extend(0..self.endpoints.len());
        } else {
            indexes.extend(
                self.by_host.get(&address.canonical().host).into_iter().flatten().chain(&self.unplaced),
            );
            indexes.sort_unstable();
            indexes.dedup();
        }
        indexes.into_iter().map(|index| (index, &self.endpoints[index]))
    }

    /// Also makes the links that are likely:
    ///
    /// - A primary's file rarely states its address. If only one server fits an address, it is at that address.
    /// - Pods with a sentinel beside the server get their roles at run time. The first pod is the primary, and the
    ///   sentinels monitor it.
    /// - A client that names a container means that container, even with a wrong port or from another network.
    /// - A sentinel whose address is a placeholder monitors the primary that others know by the same name.
    #[must_use]
    pub fn with_assumptions(mut self) -> Self {
        self.makes_assumptions = true;
        for Unmatched { mut addresses, is_monitored } in self.unmatched_by_port().into_values() {
            // Go on only if this port has exactly one unmatched address. With several, we cannot know which one belongs
            // to which server.
            let (Some(address), None) = (addresses.pop_first(), addresses.first()) else { continue };
            let candidates: Vec<usize> = self
                .servers()
                .filter(|(_, server)| server.replicaof.is_none() && server.may_be_at(&address, is_monitored))
                .map(|(index, _)| index)
                .collect();
            if let [only] = candidates[..] {
                self.assumed_addresses.insert(address, only);
            }
        }
        self
    }

    /// The addresses of primaries at which the inputs have no server.
    fn unmatched_by_port(&self) -> BTreeMap<u16, Unmatched> {
        let mut by_port: BTreeMap<u16, Unmatched> = BTreeMap::new();
        for client in &self.endpoints {
            for address in client.primaries() {
                // `resolve` also fails if several servers fit. Such an address is ambiguous, not unmatched.
                if !address.is_loopback()
                    && self.resolve(client, address).is_none()
                    && best_fits(self.servers(), client, address).is_empty()
                {
                    let unmatched = by_port.entry(address.port).or_default();
                    unmatched.addresses.insert(address.canonical());
                    unmatched.is_monitored |= client.kind == NodeKind::Sentinel;
                }
            }
        }
        by_port
    }

    /// The primaries that [`Self::with_assumptions`] has placed at an address.
    pub fn assumed_addresses(&self) -> impl Iterator<Item = (usize, &Address)> {
        self.assumed_addresses.iter().map(|(address, index)| (*index, address))
    }

    /// The Redis and Valkey servers.
    fn servers(&self) -> impl Iterator<Item = (usize, &Endpoint)> {
        self.endpoints.iter().enumerate().filter(|(_, endpoint)| endpoint.kind == NodeKind::Server)
    }

    /// The Redis or Valkey servers that `client` means by the host of an address, on any port.
    pub fn on_host(&self, client: &Endpoint, address: &Address) -> Vec<usize> {
        self.servers()
            .filter(|(_, server)| server.is_on_host(client, address))
            .map(|(index, _)| index)
            .collect()
    }

    /// The Redis or Valkey server that `client` reaches at an address. `None` if there is none, or if it could be one of
    /// several. Of the copies of one container, it is the first.
    pub fn resolve(&self, client: &Endpoint, address: &Address) -> Option<usize> {
        let servers = self.candidates(address).filter(|(_, endpoint)| endpoint.kind == NodeKind::Server);
        let fits = best_fits(servers, client, address);
        if fits.is_empty() {
            let assumed = self.assumed_addresses.get(&address.canonical()).copied();
            return assumed.or_else(|| self.assumed_container(client, address));
        }
        self.only_one(&fits)
    }

    /// Like [`Self::resolve`], but also finds sentinels and memcached, and assumes nothing.
    pub fn resolve_any(&self, client: &Endpoint, address: &Address) -> Option<usize> {
        self.only_one(&best_fits(self.candidates(address), client, address))
    }

    /// The first of these servers, if the others are its copies or cannot run beside it.
    fn only_one(&self, indexes: &[usize]) -> Option<usize> {
        let (first, others) = indexes.split_first()?;
        let server = &self.endpoints[*first];
        let mut others = others.iter().map(|other| &self.endpoints[*other]);
        others.all(|other| other.is_copy_of(server) || other.competes_with(server)).then_some(*first)
    }

    /// The only container that `client` can mean: by its name, but with a wrong port or from another network, or by a
    /// name that Compose generates.
    fn assumed_container(&self, client: &Endpoint, address: &Address) -> Option<usize> {
        if !self.makes_assumptions || address.is_loopback() {
            return None;
        }
        let mut named = self.on_host(client, address);
        if named.is_empty() {
            for (index, server) in self.servers() {
                if server.project == client.project
                    && server.declaration != client.declaration
                    && server.may_have_generated_name(&address.host)
                {
                    named.push(index);
                }
            }
        }
        let [only] = named[..] else { return None };
        matches!(self.endpoints[only].network, Network::Container(_) | Network::Pod(_)).then_some(only)
    }

    /// Groups the servers by primary. Every Redis and Valkey server is in exactly one set, and a sentinel is in one set
    /// for each primary that it monitors. Sets with a known primary come first, sorted by its index.
    pub fn sets(&self) -> Vec<ReplicaSet> {
        let upstreams: Vec<_> = (0..self.endpoints.len()).map(|index| self.upstream(index)).collect();
        let mut sets = BTreeMap::new();
        for (index, _) in self.servers() {
            let set = set_for(&mut sets, top_primary(&upstreams, index));
            if set.primary != Primary::Known(index) {
                set.replicas.push(index);
            }
        }
        self.add_sentinels(&mut sets, &upstreams);
        sets.into_values().collect()
    }

    /// Adds each sentinel to the sets of the primaries that it monitors. `upstreams` has the upstream of each endpoint.
    fn add_sentinels(&self, sets: &mut BTreeMap<Primary, ReplicaSet>, upstreams: &[Option<Primary>]) {
        let mut unresolved = Vec::new();
        for (index, sentinel) in self.endpoints.iter().enumerate() {
            // The name of each primary that it monitors, with the address if that could be read.
            let located = sentinel.monitored.iter().map(|(name, address)| (name, Some(&address.value)));
            for (name, address) in located.chain(sentinel.unlocated_primary.iter().map(|name| (name, None))) {
                let server = address.and_then(|address| self.resolve(sentinel, address));
                let primary = match (server.or_else(|| self.assumed_neighbor(sentinel)), address) {
                    (Some(server), _) => top_primary(upstreams, server),
                    // A loopback address or a placeholder does not identify a server, so it waits for the second pass.
                    (None, Some(address)) if address.is_loopback() || !is_host(&address.host) => {
                        unresolved.push((index, name, address));
                        continue;
                    }
                    (None, Some(address)) => unseen_primary(sentinel, address),
                    (None, None) => continue,
                };
                set_for(sets, primary).sentinels.push((index, name.clone()));
            }
        }

        // These come last, so that a placeholder can be matched by the name that other sentinels use for the primary.
        for (index, name, address) in unresolved {
            let has_name = |set: &&ReplicaSet| set.sentinels.iter().any(|(_, other)| other == name);
            let primary = match sets.values().find(has_name) {
                Some(set) if self.makes_assumptions && !address.is_loopback() => set.primary.clone(),
                _ => unseen_primary(&self.endpoints[index], address),
            };
            set_for(sets, primary).sentinels.push((index, name.clone()));
        }
    }

    /// The server that this one replicates from. `None` for a primary.
    fn upstream(&self, index: usize) -> Option<Primary> {
        let server = &self.endpoints[index];
        let declared = server.replicaof.as_ref().and_then(|address| self.resolve(server, address));
        if let Some(other) = declared.filter(|other| *other != index) {
            return Some(Primary::Known(other));
        }
        // Pods with a sentinel beside the server get their roles at run time. Assume that the first is the primary.
        if self.makes_assumptions && self.in_pod_of(server, NodeKind::Sentinel).is_some() {
            return self.endpoints.iter().position(|first| first.is_copy_of(server)).map(Primary::Known);
        }
        // Here, a resolved address is the server's own. A container that names itself has no primary. For a Service or
        // a file, the same address may also mean a server that we do not see.
        if declared.is_some() && matches!(server.network, Network::Container(_)) {
            return None;
        }
        server.replicaof.as_ref().map(|address| unseen_primary(server, address))
    }

    /// A sentinel with one primary probably monitors the server in its own pod.
    fn assumed_neighbor(&self, sentinel: &Endpoint) -> Option<usize> {
        if !self.makes_assumptions || sentinel.monitored.len() > 1 {
            return None;
        }
        self.in_pod_of(sentinel, NodeKind::Server)
    }

    /// The first endpoint of this kind in the same pod as `member`.
    fn in_pod_of(&self, member: &Endpoint, kind: NodeKind) -> Option<usize> {
        if !matches!(member.network, Network::Pod(_)) {
            return None;
        }
        self.endpoints.iter().position(|other| other.kind == kind && other.may_share_loopback_with(member))
    }

    /// Groups the cluster nodes into clusters. A node is left out if too few other nodes are among the inputs.
    ///
    /// Within each project, nodes with the same [`ClusterKey`](super::ClusterKey) form a cluster if there are enough.
    pub fn clusters(&self) -> Vec<Cluster> {
        let mut projects: BTreeMap<usize, BTreeMap<_, Vec<usize>>> = BTreeMap::new();
        for (index, node) in self.servers() {
            if let Some(key) = &node.cluster {
                // Units and files are read one by one, each as its own project, but still belong together. They share
                // the made-up project `usize::MAX`.
                let project = if node.network == Network::Unknown { usize::MAX } else { node.project };
                projects.entry(project).or_default().entry(key).or_default().push(index);
            }
        }
        let size = |nodes: &[usize]| nodes.iter().map(|index| self.endpoints[*index].copies).sum::<usize>();
        let mut all = Vec::new();
        for by_key in projects.into_values() {
            let mut clusters = Vec::new();
            let mut leftovers = Vec::new();
            for (key, nodes) in by_key {
                // Running nodes know their cluster, even if too few of its nodes are up.
                if size(&nodes) >= MIN_SHARDS || key.id.is_some() && nodes.len() > 1 {
                    clusters.push(Cluster { name: Some(key.name.clone()), nodes });
                } else if key.id.is_none() {
                    leftovers.extend(nodes);
                }
            }
            // Too few nodes for a cluster of their own: they form one together, or belong to the only other cluster.
            if size(&leftovers) >= MIN_SHARDS {
                clusters.push(Cluster { name: None, nodes: leftovers });
            } else if let [only] = clusters.as_mut_slice() {
                only.nodes.extend(leftovers);
            }
            all.extend(clusters);
        }
        all
    }
}

/// The servers that `client` reaches at the address and that share the best rank.
fn best_fits<'e>(
    servers: impl Iterator<Item = (usize, &'e Endpoint)>,
    client: &Endpoint,
    address: &Address,
) -> Vec<usize> {
    let fits: Vec<_> =
        servers.filter_map(|(index, server)| Some((index, server.fit(client, address)?))).collect();
    let best = fits.iter().map(|(_, fit)| *fit).max();
    fits.into_iter().filter(|(_, fit)| Some(*fit) == best).map(|(index, _)| index).collect()
}

/// Identifies a primary that is not among the inputs, so that all clients that mean the same server get the same value.
fn unseen_primary(client: &Endpoint, address: &Address) -> Primary {
    // A container that names its own loopback has a mistake or a placeholder there, and no primary beside it.
    let address = match client.network {
        Network::Unknown | Network::Host => client.seen_from_outside(address.clone()),
        Network::DockerHost | Network::Pod(_) | Network::Container(_) => address.clone(),
    };
    Primary::Unseen(address.canonical())
}

fn set_for(sets: &mut BTreeMap<Primary, ReplicaSet>, primary: Primary) -> &mut ReplicaSet {
    sets.entry(primary.clone()).or_insert(ReplicaSet { primary, replicas: Vec::new(), sentinels: Vec::new() })
}

/// Follows a chain of replicas up to its primary. If servers replicate from each other in a circle, the one with the
/// lowest index counts as the primary.
fn top_primary(upstreams: &[Option<Primary>], start: usize) -> Primary {
    let mut chain = Vec::new();
    let mut index = start;
    loop {
        if let Some(position) = chain.iter().position(|earlier| *earlier == index) {
            return Primary::Known(chain[position..].iter().copied().fold(index, usize::min));
        }
        chain.push(index);
        match &upstreams[index] {
            Some(Primary::Known(next)) => index = *next,
            Some(outside) => return outside.clone(),
            None => return Primary::Known(index),
        }
    }
}
