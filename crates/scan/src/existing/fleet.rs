//! Arranges the servers of a stack in deployments, each with its own configuration. `diff` and `upgrade` compare two
//! of these.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use cachewright_diagnostic::{Span, Spanned};
use cachewright_model::peers::{Endpoint, Resolver};
use cachewright_model::spec::Date;
use cachewright_model::{AnyNode, Deployment, Host, HostId, Model, Node, NodeId, ServerConfig, Topology};
use cachewright_servers::catalog::{Release, Target};

use super::config::server_config;
use super::declared_replicas;
use super::release::{substitute, target_for_import};
use super::server::ServerCheck;
use crate::{ExistingServer, Stack};

/// A server runs a version that the catalog cannot describe.
#[derive(Debug, thiserror::Error)]
#[error("cannot compare {path}: its version is not supported")]
pub struct FleetError {
    path: PathBuf,
}

/// Existing servers as a model. Unlike those of a spec, the nodes of a deployment need not have the same version,
/// settings or users: ask [`Fleet::member`] for these.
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

/// The name and the topology of a deployment, and the index of the server that stands for it.
#[derive(Clone)]
struct Membership {
    first: usize,
    name: String,
    topology: Topology,
}

impl Fleet {
    /// A declaration with more replicas has only this many nodes.
    pub const MAX_COPIES: usize = 100;

    /// `release` applies to the servers that do not state theirs.
    ///
    /// # Errors
    /// If a server runs a version that the catalog cannot describe.
    pub fn new(stack: Stack, release: Option<Release>, today: Date) -> Result<Self, FleetError> {
        let target = |server: &ExistingServer| {
            target_for_import(&stack.sources, server, release, today)
                .map_err(|_| FleetError { path: server.path().to_owned() })
        };
        let targets = stack.servers.iter().map(target).collect::<Result<Vec<_>, _>>()?;
        Ok(Self::with_targets(stack, &targets, today))
    }

    /// Reads each server as the release that `release_of` gives it, or else as a likely one. The next release that the
    /// catalog has stands in for one that it lacks.
    pub fn assuming(
        stack: Stack,
        release_of: impl Fn(&ExistingServer) -> Option<Release>,
        today: Date,
    ) -> Self {
        let target = |server: &ExistingServer| {
            let likely = || {
                target_for_import(&stack.sources, server, None, today)
                    .map_or_else(|release| release, |target| target.release())
            };
            let release = release_of(server).unwrap_or_else(likely);
            ServerCheck::new(&stack.sources, server, today).target(substitute(release).unwrap_or(release))
        };
        let targets: Vec<Target> = stack.servers.iter().map(target).collect();
        Self::with_targets(stack, &targets, today)
    }

    fn with_targets(stack: Stack, targets: &[Target], today: Date) -> Self {
        let (mut models, mut configs, mut endpoints) = (Vec::new(), Vec::new(), Vec::new());
        for (server, &target) in stack.servers.iter().zip(targets) {
            let lowered = ServerCheck::new(&stack.sources, server, today).lower(server.kind, &target);
            endpoints.push(server.endpoint(&lowered.config));
            models.push(lowered.model);
            configs.push(server_config(&stack.sources, server, target));
        }
        let mut model = Model::new("servers".to_owned(), Span::default());

        let memberships = memberships(&stack, &endpoints, &models);
        let mut processes = processes(&stack.servers);
        // A deployment starts with its primary.
        processes.sort_by_key(|process| process.server != memberships[process.server].first);
        let (mut positions, mut names) = (BTreeMap::new(), BTreeSet::new());
        for process in &processes {
            let (server, membership) = (&stack.servers[process.server], &memberships[process.server]);
            // The copies of a standalone server are sets of their own, but one deployment.
            let first = &stack.servers[membership.first];
            let key = (first.declaration.span, first.kind as u8, &membership.name);
            let position = *positions.entry(key).or_insert_with(|| {
                let name =
                    unique(&membership.name, |name| names.contains(&(first.kind as u8, name.to_owned())));
                names.insert((first.kind as u8, name.clone()));
                model.deployments.push(Deployment {
                    name: Spanned::new(name, first.declaration.span),
                    topology: membership.topology.clone(),
                    shared_settings: Arc::default(),
                    nodes: Vec::new(),
                    ..own_deployment(&models[membership.first]).clone()
                });
                model.deployments.len() - 1
            });

            let mut name = declared_name(server);
            if process.copies > 1 {
                name = format!("{name}-{}", process.ordinal);
            }
            let (deployment, endpoint) = (&mut model.deployments[position], &endpoints[process.server]);
            let (own, span) = (own_deployment(&models[process.server]), server.declaration.span);
            let id = NodeId(unique(&name, |name| deployment.node(name).is_some()));
            deployment.nodes.push(Node {
                id,
                host: HostId(model.hosts.len()),
                span,
                port: endpoint.ports.iter().flatten().next().copied().unwrap_or(own.nodes[0].port),
                overrides: (*own.shared_settings).clone(),
            });
            // A file rarely says on which machine it is.
            let address = endpoint.own_host().unwrap_or("").to_owned();
            model.hosts.push(Host {
                address: Spanned::new(address, span),
                ..models[process.server].hosts[0].clone()
            });
        }
        let resolver = Resolver::new(endpoints.clone());
        let upstream = |replica: &Endpoint| resolver.resolve(replica, replica.replicaof.as_ref()?);
        let upstreams = endpoints.iter().map(upstream).collect();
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

/// The model of a sentinel also has deployments for its primaries, before its own.
fn own_deployment(model: &Model) -> &Deployment {
    &model.deployments[model.deployments.len() - 1]
}

/// As `check` names it.
fn declared_name(server: &ExistingServer) -> String {
    server.path().to_string_lossy().into_owned()
}

/// Different projects can have services of the same name.
fn unique(name: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let (mut unique, mut number) = (name.to_owned(), 1);
    while is_taken(&unique) {
        number += 1;
        unique = format!("{name} ({number})");
    }
    unique
}

/// A reader may return fewer servers than there are replicas. The last one then stands for the rest.
fn processes(servers: &[ExistingServer]) -> Vec<Process> {
    let mut declarations: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (index, server) in servers.iter().enumerate() {
        declarations
            .entry((server.declaration.span, server.path(), server.kind as u8))
            .or_default()
            .push(index);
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

/// The deployment of each server, by its index.
fn memberships(stack: &Stack, endpoints: &[Endpoint], models: &[Model]) -> Vec<Membership> {
    let led_by =
        |first: usize, topology| Membership { first, name: declared_name(&stack.servers[first]), topology };
    let alone = |index: usize| match endpoints[index].cluster {
        // Files do not say which shard a node is in.
        Some(_) => led_by(index, Topology::Cluster { shards: Vec::new() }),
        None => led_by(index, Topology::Standalone),
    };
    let mut all: Vec<Membership> = (0..endpoints.len()).map(alone).collect();
    let resolver = Resolver::new(endpoints.to_vec()).with_assumptions();
    for set in resolver.sets() {
        let mut monitored = None;
        if let Some((first, name)) = set.sentinels.first() {
            let primary = models[*first].servers().find(|primary| primary.name.value == *name);
            monitored = primary.map(|primary| primary.topology.clone());
            let mut sentinels = led_by(*first, Topology::Standalone);
            if !stack.servers[*first].has_confidential_name(name, &stack.sources) {
                sentinels.name.clone_from(name);
            }
            for (index, _) in &set.sentinels {
                all[*index] = sentinels.clone();
            }
        }
        let mut servers = set.servers().filter(|index| endpoints[*index].cluster.is_none()).peekable();
        let Some(first) = servers.peek().copied() else { continue };
        let topology = match monitored {
            Some(topology) => topology,
            None if set.replicas.is_empty() => Topology::Standalone,
            None => Topology::Replicated { primary: 0 },
        };
        for index in servers {
            all[index] = led_by(first, topology.clone());
        }
    }
    for cluster in resolver.clusters() {
        let Some(first) = cluster.nodes.first() else { continue };
        let membership =
            Membership { name: cluster.name.unwrap_or_else(|| "cluster".to_owned()), ..alone(*first) };
        for index in &cluster.nodes {
            all[*index] = membership.clone();
        }
    }
    all
}
