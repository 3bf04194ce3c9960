//! Arranges the servers of a stack in deployments, each with its own configuration. `diff` and `upgrade` compare two
//! of these.
//!
//! [`Peers::assemble`] decides which servers form a set, and this file gives the sets and nodes the names that reports
//! use. A *declaration* is the file, service or workload that defines a server. It can start several *copies*, as with
//! `replicas: 3`, and each copy becomes a node.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use cachewright_diagnostic::{Span, Spanned};
use cachewright_model::peers::{Assembled, Endpoint, Peer, Peers};
use cachewright_model::spec::DeploymentSpec;
use cachewright_model::{
    AnyNode, Assumed, Deployment, Host, HostId, Model, Node, NodeId, NodeKind, ServerConfig, ServerSet,
    Topology,
};
use cachewright_servers::catalog::{Release, Target};

use super::config::server_config;
use super::declared_replicas;
use super::release::{stated_release, substitute, target_for_import};
use super::server::ServerCheck;
use crate::{ExistingServer, Stack};

/// A server runs a version that the catalog cannot describe.
#[derive(Debug, thiserror::Error)]
#[error("cannot compare {path}: its version is not supported")]
pub struct FleetError {
    path: PathBuf,
}

/// Existing servers as a model. Unlike those of a spec, the nodes of a deployment need not have the same version,
/// settings or users: [`Fleet::member`] has those of each node.
pub struct Fleet {
    pub stack: Stack,
    /// It has a node for each process. All are on hosts, because none of our scripts runs in their containers.
    pub model: Model,
    /// By index in [`Stack::servers`].
    configs: Vec<ServerConfig>,
    /// For each server, the index of the one that its `replicaof` leads to.
    upstreams: Vec<Option<usize>>,
    /// By [`HostId`]: each node has a host of its own.
    processes: Vec<Process>,
}

/// One running copy of a server. See [`FleetMember`] for `ordinal` and `copies`.
#[derive(Clone, Copy)]
struct Process {
    /// Its index in [`Stack::servers`].
    server: usize,
    ordinal: usize,
    copies: usize,
}

/// The server behind a node of a [`Fleet`].
#[derive(Clone, Copy)]
pub struct FleetMember<'f> {
    pub server: &'f ExistingServer,
    pub config: &'f ServerConfig,
    /// The server that it replicates from, if that is certainly among the inputs.
    pub upstream: Option<&'f ExistingServer>,
    /// Its position among the copies of its declaration, from 0.
    pub ordinal: usize,
    /// How many processes its declaration starts. If none, it still has one node.
    pub copies: usize,
}

impl Fleet {
    /// A declaration with more replicas has only this many nodes.
    const MAX_COPIES: usize = 100;

    /// `release` applies to the servers that do not state theirs.
    ///
    /// # Errors
    /// If a server runs a version that the catalog cannot describe.
    pub fn new(stack: Stack, release: Option<Release>) -> Result<Self, FleetError> {
        let mut targets = Vec::new();
        for server in &stack.servers {
            let target = target_for_import(&stack.sources, server, release);
            targets.push(target.map_err(|_| FleetError { path: server.path().to_owned() })?);
        }
        Ok(Self::with_targets(stack, &targets))
    }

    /// Reads each server as the release that `release_of` gives it, or else as a likely one. If the catalog lacks that
    /// release, the next one that it has is used. Only the version in its input, or else `requested`, counts as read.
    pub fn assuming(
        stack: Stack,
        requested: Option<Release>,
        release_of: impl Fn(&ExistingServer) -> Option<Release>,
    ) -> Self {
        let mut targets = Vec::new();
        for server in &stack.servers {
            let release =
                release_of(server).unwrap_or_else(|| match target_for_import(&stack.sources, server, None) {
                    Ok(target) => target.release(),
                    Err(unsupported) => unsupported,
                });
            let check = ServerCheck::new(&stack.sources, server);
            targets.push(check.target(substitute(release).unwrap_or(release)));
        }
        let mut fleet = Self::with_targets(stack, &targets);
        for (server, config) in fleet.stack.servers.iter().zip(&mut fleet.configs) {
            if server.hides_settings() {
                config.assumed = Assumed::UnreadPartIsEmpty;
            } else if stated_release(server, requested).is_none() {
                config.assumed = Assumed::Version;
            }
        }
        fleet
    }

    /// `targets` has the release and build of each server, by its index.
    fn with_targets(stack: Stack, targets: &[Target]) -> Self {
        let firsts = first_processes(&stack.servers);
        let mut peers = Vec::new();
        let mut configs = Vec::new();
        for ((server, &target), (_, repeats)) in stack.servers.iter().zip(targets).zip(&firsts) {
            let lowered = ServerCheck::new(&stack.sources, server).lower(server.kind, &target);
            let mut endpoint = server.endpoint(&lowered.config());
            endpoint.copies = *repeats;
            let name = Spanned::new(declared_name(server), server.declaration.span);
            peers.push(Peer::new(name, endpoint, lowered.set, lowered.monitors));
            configs.push(server_config(&stack.sources, server, target));
        }
        let endpoints: Vec<Endpoint> = peers.iter().map(|peer| peer.endpoint.clone()).collect();
        let peers = Peers::new(peers);
        let upstreams =
            peers.iter().map(|replica| Some(peers.resolve(replica, &*replica.replicaof()?)?.0)).collect();
        let assembled = peers.assuming().assemble();

        let model = Model::new("servers".to_owned(), Span::default());
        let mut fleet = Fleet { stack, model, configs, upstreams, processes: Vec::new() };
        let mut placed = vec![0; firsts.len()];
        let mut positions = BTreeMap::new();
        // Deployments of different kinds may have the same name.
        let mut names: BTreeMap<NodeKind, UniqueNames> = BTreeMap::new();
        for set in assembled.all_sets() {
            // A sentinel that monitors several primaries stays in its first set.
            let mut members = Vec::new();
            for node in &set.nodes {
                let server = assembled.peer_index(node);
                let (first, repeats) = firsts[server];
                if placed[server] < repeats {
                    members.push((node, Process { ordinal: first.ordinal + placed[server], ..first }));
                    placed[server] += 1;
                }
            }
            let Some((first, process)) = members.first() else { continue };
            let name = fleet.set_name(set, process.server, &assembled, &endpoints);
            // The copies of a standalone server are sets of their own, but they share a declaration, and so a deployment.
            let (position, ids) =
                positions.entry((first.span, set.kind, name.clone())).or_insert_with(|| {
                    let name = names.entry(set.kind).or_default().claim(&name);
                    (fleet.add_deployment(set, Spanned::new(name, first.span)), UniqueNames::default())
                });
            for (node, process) in members {
                fleet.add_node(*position, ids, node, process, &endpoints[process.server]);
            }
        }
        fleet
    }

    /// A set is named after its first server, sentinels after the primary that they monitor, and a cluster after what the
    /// names of its nodes have in common. `first` is the index of its first server.
    fn set_name(
        &self,
        set: &ServerSet,
        first: usize,
        assembled: &Assembled,
        endpoints: &[Endpoint],
    ) -> String {
        let server = &self.stack.servers[first];
        if set.in_cluster() && set.nodes.len() > 1 {
            let keys =
                set.nodes.iter().filter_map(|node| endpoints[assembled.peer_index(node)].cluster.as_ref());
            let names: BTreeSet<&str> = keys.map(|key| key.name.as_str()).collect();
            return names.first().filter(|_| names.len() == 1).map_or("cluster", |name| name).to_owned();
        }
        if !set.is_sentinel() {
            return declared_name(server);
        }
        let monitored = assembled.all_sets().find_map(|other| match &other.topology {
            Topology::Sentinel { monitor, .. } if monitor.sentinel_set == set.name => {
                Some(&monitor.master_name)
            }
            _ => None,
        });
        match monitored {
            Some(name) if !server.has_confidential_name(name, &self.stack.sources) => name.clone(),
            _ => declared_name(server),
        }
    }

    /// Adds a deployment without nodes, and returns its index.
    fn add_deployment(&mut self, set: &ServerSet, name: Spanned<String>) -> usize {
        let deployments = &mut self.model.deployments;

        let set = ServerSet { name, nodes: Vec::new(), all_nodes_resolved: true, ..set.clone() };
        deployments.push(Deployment::new(set, DeploymentSpec::default()));
        deployments.len() - 1
    }

    /// Adds a node, on a host of its own, to the deployment at `position`, whose nodes have the names `ids`.
    fn add_node(
        &mut self,
        position: usize,
        ids: &mut UniqueNames,
        node: &Node,
        process: Process,
        endpoint: &Endpoint,
    ) {
        let declared = Spanned::new(node.id.0.clone(), node.span);
        let name = if process.copies > 1 {
            format!("{}-{}", declared.value, process.ordinal)
        } else {
            declared.value.clone()
        };
        let deployment = &mut self.model.deployments[position];
        let id = NodeId(ids.claim(&name));
        let port = endpoint.ports.iter().flatten().next().copied().unwrap_or(node.port);
        deployment.nodes.push(Node { id, host: HostId(self.model.hosts.len()), port, ..node.clone() });
        // A file rarely says on which machine it is.
        let address = Spanned::new(endpoint.own_host().unwrap_or("").to_owned(), node.span);
        self.model.hosts.push(Host { address, ..Host::unknown(declared) });
        self.processes.push(process);
    }

    /// `node` must be of [`Fleet::model`].
    pub fn member(&self, node: &AnyNode<'_>) -> FleetMember<'_> {
        let Process { server, ordinal, copies } = self.processes[node.host().0];
        let upstream = self.upstreams[server].map(|index| &self.stack.servers[index]);
        FleetMember {
            server: &self.stack.servers[server],
            config: &self.configs[server],
            upstream,
            ordinal,
            copies,
        }
    }
}

/// The name of a server, as `check` shows it.
fn declared_name(server: &ExistingServer) -> String {
    server.path().to_string_lossy().into_owned()
}

/// The names that are taken, each with the last number that was appended to it. Different projects can have services of the
/// same name.
#[derive(Default)]
struct UniqueNames(BTreeMap<String, usize>);

impl UniqueNames {
    /// `name`, or else `name (2)` and so on.
    fn claim(&mut self, name: &str) -> String {
        let mut unique = name.to_owned();
        while self.0.contains_key(&unique) {
            let number = self.0.entry(name.to_owned()).or_default();
            *number += 1;
            unique = format!("{name} ({number})");
        }
        self.0.insert(unique.clone(), 1);
        unique
    }
}

/// For each server: its first process, and how many it stands for. A reader may return fewer servers than a declaration
/// has replicas, and the last one is then repeated.
fn first_processes(servers: &[ExistingServer]) -> Vec<(Process, usize)> {
    let mut declarations: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (index, server) in servers.iter().enumerate() {
        declarations.entry((server.declaration.span, server.path(), server.kind)).or_default().push(index);
    }
    let mut all = Vec::new();
    for indexes in declarations.into_values() {
        let declared = declared_replicas(&servers[indexes[0]]);
        let copies = if declared == 0 { 0 } else { declared.max(indexes.len()) };
        for (ordinal, &server) in indexes.iter().enumerate() {
            let is_last = ordinal + 1 == indexes.len();
            let repeats =
                if is_last { copies.min(Fleet::MAX_COPIES).saturating_sub(ordinal).max(1) } else { 1 };
            all.push((Process { server, ordinal, copies }, repeats));
        }
    }
    all.sort_by_key(|(process, _)| process.server);
    all
}
