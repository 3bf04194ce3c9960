//! Arranges the servers of a stack in deployments, each with its own configuration. `diff` and `upgrade` compare two
//! of these.
//!
//! Each server is first lowered to a model of its own. `memberships` then decides which servers form a deployment, and
//! `ModelBuilder` merges their models. A *declaration* is the file, service or workload that defines a server. It can
//! start several *copies*, as with `replicas: 3`, and each copy becomes a node.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use cachewright_diagnostic::{Span, Spanned};
use cachewright_model::peers::{Endpoint, Resolver};
use cachewright_model::spec::DeploymentSpec;
use cachewright_model::{
    AnyNode, Deployment, Host, HostId, Model, Node, NodeId, ServerConfig, ServerSet, Topology,
};
use cachewright_servers::catalog::{Release, Target};

use super::config::server_config;
use super::declared_replicas;
use super::lower::Lowered;
use super::release::{substitute, target_for_import};
use super::server::ServerCheck;
use crate::{ConfigKind, ExistingServer, Stack};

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
    /// How many processes its declaration starts.
    pub copies: usize,
}

/// The deployment that a server belongs to.
#[derive(Clone)]
struct Membership {
    /// The index of the deployment's first server, which is its primary if it has one.
    first: usize,
    name: String,
    topology: Topology,
}

impl Membership {
    /// A deployment that is named after its first server.
    fn new(stack: &Stack, first: usize, topology: Topology) -> Self {
        Membership { first, name: declared_name(&stack.servers[first]), topology }
    }

    /// The deployment of a server that has no known peers.
    fn alone(stack: &Stack, index: usize, endpoint: &Endpoint) -> Self {
        let topology = match endpoint.cluster {
            // Files do not say which shard a node is in.
            Some(_) => Topology::Cluster { shards: Vec::new() },
            None => Topology::Standalone,
        };
        Self::new(stack, index, topology)
    }
}

impl Fleet {
    /// A declaration with more replicas has only this many nodes.
    pub const MAX_COPIES: usize = 100;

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
    /// release, the next one that it has is used.
    pub fn assuming(stack: Stack, release_of: impl Fn(&ExistingServer) -> Option<Release>) -> Self {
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
        Self::with_targets(stack, &targets)
    }

    /// `targets` has the release and build of each server, by its index.
    fn with_targets(stack: Stack, targets: &[Target]) -> Self {
        let mut models = Vec::new();
        let mut configs = Vec::new();
        let mut endpoints = Vec::new();
        for (server, &target) in stack.servers.iter().zip(targets) {
            let lowered = ServerCheck::new(&stack.sources, server).lower(server.kind, &target);
            endpoints.push(server.endpoint(&lowered.config()));
            models.push(lowered);
            configs.push(server_config(&stack.sources, server, target));
        }

        let memberships = memberships(&stack, &endpoints, &models);
        let mut processes = processes(&stack.servers);
        // A deployment starts with its primary. `false` sorts first, and the sort is stable.
        processes.sort_by_key(|process| process.server != memberships[process.server].first);
        let mut builder = ModelBuilder::new(&stack.servers, &models);
        for process in &processes {
            let position = builder.find_or_add_deployment(&memberships[process.server]);
            builder.add_node(position, process, &endpoints[process.server]);
        }
        let model = builder.model;

        let resolver = Resolver::new(endpoints.clone());
        let upstreams =
            endpoints.iter().map(|replica| resolver.resolve(replica, replica.replicaof.as_ref()?)).collect();
        Fleet { stack, model, configs, upstreams, processes }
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

/// Merges the models of single servers into the model of a fleet.
struct ModelBuilder<'s> {
    servers: &'s [ExistingServer],
    /// The model of each server alone.
    server_models: &'s [Lowered],
    model: Model,
    /// The index of each deployment in `model`, by the declaration and the kind of its first server, and its name.
    positions: BTreeMap<(Span, ConfigKind, String), usize>,
    /// Deployments of different kinds may have the same name.
    taken_names: BTreeSet<(ConfigKind, String)>,
}

impl<'s> ModelBuilder<'s> {
    fn new(servers: &'s [ExistingServer], server_models: &'s [Lowered]) -> Self {
        let model = Model::new("servers".to_owned(), Span::default());
        ModelBuilder {
            servers,
            server_models,
            model,
            positions: BTreeMap::new(),
            taken_names: BTreeSet::new(),
        }
    }

    /// Returns the index of the deployment in the model.
    fn find_or_add_deployment(&mut self, membership: &Membership) -> usize {
        let first = &self.servers[membership.first];
        // The copies of a standalone server are sets of their own, but they share a declaration, and so a deployment.
        let key = (first.declaration.span, first.kind, membership.name.clone());
        if let Some(position) = self.positions.get(&key) {
            return *position;
        }
        let name = unique(&membership.name, |name| self.taken_names.contains(&(first.kind, name.to_owned())));
        self.taken_names.insert((first.kind, name.clone()));
        let position = self.model.deployments.len();
        self.positions.insert(key, position);
        let set = ServerSet {
            name: Spanned::new(name, first.declaration.span),
            topology: membership.topology.clone(),
            nodes: Vec::new(),
            ..self.server_models[membership.first].set.clone()
        };
        self.model.deployments.push(Deployment::new(set, DeploymentSpec::default()));
        position
    }

    /// Adds a node, on a host of its own, to the deployment at `position`.
    fn add_node(&mut self, position: usize, process: &Process, endpoint: &Endpoint) {
        let server = &self.servers[process.server];
        let alone = &self.server_models[process.server].set;
        let span = server.declaration.span;

        let mut name = declared_name(server);
        if process.copies > 1 {
            name = format!("{name}-{}", process.ordinal);
        }
        let deployment = &mut self.model.deployments[position];
        let id = NodeId(unique(&name, |name| deployment.node(name).is_some()));
        deployment.nodes.push(Node {
            id,
            host: HostId(self.model.hosts.len()),
            span,
            port: endpoint.ports.iter().flatten().next().copied().unwrap_or(alone.nodes[0].port),
            ..alone.nodes[0].clone()
        });

        // A file rarely says on which machine it is.
        let address = endpoint.own_host().unwrap_or("").to_owned();
        self.model
            .hosts
            .push(Host { address: Spanned::new(address, span), ..Host::unknown(alone.name.clone()) });
    }
}

/// The name of a server, as `check` shows it.
fn declared_name(server: &ExistingServer) -> String {
    server.path().to_string_lossy().into_owned()
}

/// `name`, or else `name (2)` and so on. Different projects can have services of the same name.
fn unique(name: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let mut unique = name.to_owned();
    let mut number = 1;
    while is_taken(&unique) {
        number += 1;
        unique = format!("{name} ({number})");
    }
    unique
}

/// One process for each declared replica. A reader may return fewer servers than that, and the last one is then repeated.
fn processes(servers: &[ExistingServer]) -> Vec<Process> {
    let mut declarations: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (index, server) in servers.iter().enumerate() {
        declarations.entry((server.declaration.span, server.path(), server.kind)).or_default().push(index);
    }
    let mut processes = Vec::new();
    for indexes in declarations.into_values() {
        let copies = match declared_replicas(&servers[indexes[0]]) {
            0 => continue,
            declared => declared.max(indexes.len()),
        };
        for ordinal in 0..copies.min(Fleet::MAX_COPIES).max(indexes.len()) {
            processes.push(Process { server: indexes[ordinal.min(indexes.len() - 1)], ordinal, copies });
        }
    }
    processes
}

/// The deployment of each server, by its index. Each server starts out alone, and is then moved to its replica set, its
/// group of sentinels or its cluster, if it has one.
fn memberships(stack: &Stack, endpoints: &[Endpoint], models: &[Lowered]) -> Vec<Membership> {
    let mut all: Vec<Membership> = endpoints
        .iter()
        .enumerate()
        .map(|(index, endpoint)| Membership::alone(stack, index, endpoint))
        .collect();
    let resolver = Resolver::new(endpoints.to_vec()).with_assumptions();
    for set in resolver.sets() {
        // The sentinels are a deployment of their own, which is named after the primary that they monitor.
        let mut sentinel_topology = None;
        if let Some((first, name)) = set.sentinels.first() {
            let monitor = models[*first].monitors.iter().find(|monitor| monitor.master_name == *name);
            sentinel_topology =
                monitor.map(|monitor| Topology::Sentinel { primary: 0, monitor: monitor.clone() });
            let mut sentinels = Membership::new(stack, *first, Topology::Standalone);
            if !stack.servers[*first].has_confidential_name(name, &stack.sources) {
                sentinels.name.clone_from(name);
            }
            for (index, _) in &set.sentinels {
                all[*index] = sentinels.clone();
            }
        }

        // The primary and its replicas. Cluster nodes are left to the loop below.
        let mut servers = set.servers().filter(|index| endpoints[*index].cluster.is_none()).peekable();
        let Some(first) = servers.peek().copied() else { continue };
        let topology = match sentinel_topology {
            Some(topology) => topology,
            None if set.replicas.is_empty() => Topology::Standalone,
            None => Topology::Replicated { primary: 0 },
        };
        for index in servers {
            all[index] = Membership::new(stack, first, topology.clone());
        }
    }
    for cluster in resolver.clusters() {
        let Some(first) = cluster.nodes.first() else { continue };
        let name = cluster.name.unwrap_or_else(|| "cluster".to_owned());
        let membership = Membership { name, ..Membership::alone(stack, *first, &endpoints[*first]) };
        for index in &cluster.nodes {
            all[*index] = membership.clone();
        }
    }
    all
}
