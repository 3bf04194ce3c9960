//! The hosts and servers that one run works on.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, SystemTime};

use cachewright_live::redis::RedisClient;
use cachewright_live::{ConnectOptions, FleetAccess, KnownSecrets, NodeState, TrustedServers};
use cachewright_model::peers::{Endpoint, LinkEnd};
use cachewright_model::{AnyNode, Checked, Model};
use cachewright_plan::{DataSize, Group, ObservedNode};
use cachewright_render::Artifact;

use super::host::{Connector, Host, HostError};
use super::node::DeclaredNode;
use super::observe::Leftover;
use super::scope::Scope;
use super::secrets::{self, NodeSecrets};
use super::{Error, HostProblem};

/// A group and a member of it.
pub(super) type MemberKey = (String, String);

/// A connection that stays open between steps, and on which the state of its server is read.
pub(super) struct KeptConnection {
    pub(super) client: RedisClient,
    /// Whether it has our name, and so keeps other runs out.
    pub(super) is_claim: bool,
}

pub struct Fleet<'a> {
    pub(super) model: &'a Checked<Model>,
    pub(super) access: &'a FleetAccess<'a>,
    /// The servers outside the spec that may get a login, and their hosts an ssh connection.
    pub trusted: &'a TrustedServers,
    /// `None` without ssh.
    pub(super) connector: Option<&'a Connector<'a>>,
    /// All nodes of the groups that the selection affects.
    pub(super) nodes: Vec<DeclaredNode<'a>>,
    /// By address. `None` if it could not be opened.
    pub(super) hosts: BTreeMap<String, Option<Arc<dyn Host>>>,
    /// The IP addresses of the host names in the spec.
    pub(super) addresses: BTreeMap<String, Vec<String>>,
    /// Shared with every host and connection, which mask them in what they read.
    pub(super) known_secrets: KnownSecrets,
    /// What keeps a selected node from getting its secrets.
    pub(super) secret_problems: Vec<HostProblem>,
    /// The ways to connect to each of `nodes`, the most likely first.
    pub(super) logins: Vec<Result<Vec<ConnectOptions>, cachewright_live::Error>>,

    pub(super) observed: Vec<ObservedNode<'a>>,
    /// When the last observation of each group began.
    pub(super) observed_at: BTreeMap<String, SystemTime>,
    /// The way that worked.
    pub(super) connections: BTreeMap<MemberKey, ConnectOptions>,
    /// The host and unit of each member that is no longer declared.
    pub(super) leftovers: BTreeMap<MemberKey, (Arc<dyn Host>, String)>,
    /// Where each of those has been during this run, also after its unit is removed.
    pub(super) former_leftovers: BTreeMap<MemberKey, Endpoint>,
    /// By the address of their host.
    pub(super) old_units: BTreeMap<String, Vec<Leftover>>,
    pub(super) kept: BTreeMap<MemberKey, KeptConnection>,
    /// The last `dataset_size` of each server that was not 0, for when it does not answer.
    pub(super) data_sizes: BTreeMap<MemberKey, u64>,
    /// How long a step may go without progress. A run sets it to its [`Options::wait`](crate::Options::wait).
    pub(super) wait: Duration,
    /// Whether a run has [`Risk::Eviction`](cachewright_change::Risk::Eviction) among its accepted risks.
    pub(super) accepts_eviction: bool,
    /// By group, the [`Group::slot_sizes`] that this run has weighed.
    pub(super) slot_sizes: BTreeMap<String, BTreeMap<u16, DataSize>>,
    /// Whether an atomic slot migration has failed in this run.
    pub(super) moves_slots_by_keys: AtomicBool,
    pub groups: Vec<Group>,
}

impl<'a> Fleet<'a> {
    /// Connects to the hosts and locks them, then reads the state of all servers.
    pub fn open(
        model: &'a Checked<Model>,
        rendered: &[Artifact],
        selected: &[AnyNode<'a>],
        access: &'a FleetAccess<'a>,
        trusted: &'a TrustedServers,
        connector: Option<&'a Connector<'a>>,
    ) -> Result<Self, Error> {
        let names: BTreeSet<String> = selected.iter().map(AnyNode::name).collect();
        let groups: BTreeSet<String> =
            selected.iter().flat_map(|node| related_groups(model, &node.group_dir())).collect();
        let nodes = AnyNode::all(model).filter(|node| groups.contains(&node.group_dir()));
        let mut fleet = Fleet {
            model,
            access,
            trusted,
            connector,
            nodes: nodes
                .map(|node| DeclaredNode::new(model, node, names.contains(&node.name()), rendered))
                .collect(),
            hosts: BTreeMap::new(),
            addresses: BTreeMap::new(),
            known_secrets: KnownSecrets::default(),
            secret_problems: Vec::new(),
            logins: Vec::new(),
            observed: Vec::new(),
            observed_at: BTreeMap::new(),
            connections: BTreeMap::new(),
            leftovers: BTreeMap::new(),
            former_leftovers: BTreeMap::new(),
            old_units: BTreeMap::new(),
            kept: BTreeMap::new(),
            data_sizes: BTreeMap::new(),
            wait: Duration::ZERO,
            accepts_eviction: false,
            slot_sizes: BTreeMap::new(),
            moves_slots_by_keys: AtomicBool::new(false),
            groups: Vec::new(),
        };
        fleet.open_hosts()?;
        fleet.resolve_names();
        for index in 0..fleet.nodes.len() {
            let node = &mut fleet.nodes[index];
            let Some(host) = node.host.clone() else { continue };
            node.read_constants(&*host);
            match NodeSecrets::read(node, &*host) {
                Ok(secrets) => node.secrets = secrets,
                Err(error) => return Err(fleet.host_error(&fleet.nodes[index], &error)),
            }
        }
        let problems = secrets::resolve(&mut fleet.nodes, access.secrets)
            .into_iter()
            .map(|(index, text)| (&fleet.nodes[index], text));
        fleet.secret_problems = problems
            .filter(|(node, _)| node.is_selected)
            .map(|(node, text)| fleet.problem(node, text))
            .collect();
        for node in &fleet.nodes {
            for secret in node.secrets.all() {
                fleet.known_secrets.add(secret);
            }
        }
        fleet.inherit_logins()?;
        fleet.logins = fleet.nodes.iter().map(|node| fleet.logins_for(node)).collect();
        fleet.judge_certificates();
        fleet.observe(&Scope::Everything)?;
        fleet.find_obstacles()?;
        Ok(fleet)
    }

    /// In the order of their addresses, so that of two runs one gets all locks.
    fn open_hosts(&mut self) -> Result<(), Error> {
        let (Some(connect), model) = (self.connector, self.model) else { return Ok(()) };
        // A host without nodes may still run some that were removed from the spec.
        let has_whole_group = self.nodes.iter().any(|node| self.is_group_selected(&node.node.group_dir()));
        let mut hosts: Vec<_> = model.hosts.iter().collect();
        hosts.sort_by_key(|host| &host.address.value);
        hosts.dedup_by_key(|host| &host.address.value);
        let mut problems = Vec::new();
        for host in hosts {
            let (name, address) = (&host.name.value, &host.address.value);
            let is_here = |node: &AnyNode<'_>| model.host(node.host()).address.value == *address;
            let nodes: Vec<&mut DeclaredNode<'_>> =
                self.nodes.iter_mut().filter(|node| is_here(&node.node)).collect();
            if nodes.is_empty() && !has_whole_group {
                continue;
            }
            let is_required = nodes.iter().any(|node| node.is_selected);
            let opened: Option<Arc<dyn Host>> =
                match connect(name, address, !nodes.is_empty(), &self.known_secrets) {
                    Ok(opened) => Some(opened.into()),
                    Err(HostError::Locked(holder)) => return Err(Error::Locked(holder)),
                    Err(error) => {
                        // A host without selected nodes may be down. Its old units then stay where they are.
                        if is_required {
                            problems.push(HostProblem { host: name.clone(), text: error.to_string() });
                        }
                        None
                    }
                };
            for node in nodes {
                node.host.clone_from(&opened);
            }
            self.hosts.insert(address.clone(), opened);
        }
        if problems.is_empty() {
            Ok(())
        } else if self.nodes.iter().any(|node| node.is_selected && node.host.is_some()) {
            Err(Error::HostsDown(problems))
        } else {
            Err(Error::Unreachable(problems))
        }
    }

    /// Stops asking the servers on the hosts with these addresses, and stops waiting for them. A server that has answered
    /// is still part of its set, and remains a node that is not selected.
    pub fn leave_out(&mut self, addresses: &[&str]) -> Result<(), Error> {
        for (node, logins) in self.nodes.iter_mut().zip(&mut self.logins) {
            let is_same =
                |server: &&ObservedNode<'_>| server.node.is_some_and(|own| own.name() == node.node.name());
            if let Some(server) = self.observed.iter().find(is_same)
                && addresses.contains(&server.host.as_str())
                && let NodeState::Unknown(error) = &server.state
            {
                // Each observation would wait for the timeout again.
                (node.is_absent, *logins) = (true, Err(error.clone()));
            }
        }
        self.observe(&Scope::Everything)
    }

    fn resolve_names(&mut self) {
        let mut names = BTreeSet::new();
        for DeclaredNode { node, .. } in &self.nodes {
            let name = &self.model.host(node.host()).address.value;
            match self.access.kubectl_for(node).and_then(|kubectl| kubectl.pod(&node.id().0)) {
                Some(pod) => _ = self.addresses.insert(name.clone(), pod.ip.iter().cloned().collect()),
                None if name.parse::<IpAddr>().is_err() => _ = names.insert(name),
                None => {}
            }
        }
        for name in names {
            // On Debian, a host's own name is 127.0.1.1.
            let mut hosts: Vec<_> = self
                .hosts
                .iter()
                .filter_map(|(address, host)| Some((address == name, host.as_ref()?)))
                .collect();
            hosts.sort_by_key(|(is_own, _)| *is_own);
            let found = hosts.first().map(|(_, host)| host.resolve(name)).filter(|found| !found.is_empty());
            let here = || {
                (name.as_str(), 0)
                    .to_socket_addrs()
                    .into_iter()
                    .flatten()
                    .map(|address| address.ip().to_string())
                    .collect()
            };
            let mut found = found.unwrap_or_else(here);
            if found.is_empty() {
                // Only a container's own network knows its name. A loopback address would be a tunnel.
                let overrides = self.access.address_overrides.iter();
                let own = overrides
                    .filter(|(declared, _)| declared.rsplit_once(':').is_some_and(|(host, _)| host == name));
                let addresses = own.filter_map(|(_, via)| via.host.parse::<IpAddr>().ok());
                found.extend(
                    addresses.filter(|address| !address.is_loopback()).map(|address| address.to_string()),
                );
            }
            self.addresses.insert(name.clone(), found);
        }
    }

    pub(super) fn is_group_selected(&self, group: &str) -> bool {
        let mut nodes = self.nodes.iter().filter(|node| node.node.group_dir() == group).peekable();
        match nodes.peek() {
            Some(_) => nodes.all(|node| node.is_selected),
            // A group that has left the spec cannot be named.
            None => {
                self.nodes.iter().filter(|node| node.is_selected).count() == AnyNode::all(self.model).count()
            }
        }
    }

    pub fn group(&self, name: &str) -> Option<&Group> {
        self.groups.iter().find(|group| group.name == name)
    }

    pub(super) fn declared(&self, group: &str, name: &str) -> Option<&DeclaredNode<'a>> {
        self.nodes.iter().find(|node| node.node.id().0 == name && node.node.group_dir() == group)
    }

    pub(super) fn declared_at(&self, end: LinkEnd<'_>) -> Option<&DeclaredNode<'a>> {
        self.declared(&end.config.deployment.dir_name(), &end.config.node.id.0)
    }

    pub(super) fn observed(&self, group: &str, name: &str) -> Option<&ObservedNode<'a>> {
        self.observed.iter().find(|server| server.name == name && server.group == group)
    }

    pub(super) fn problem(&self, node: &DeclaredNode<'_>, text: String) -> HostProblem {
        HostProblem { host: self.model.host(node.node.host()).name.value.clone(), text }
    }

    pub(super) fn host_error(&self, node: &DeclaredNode<'_>, error: &HostError) -> Error {
        let problem = vec![self.problem(node, error.to_string())];
        if matches!(error, HostError::Failed(_)) {
            Error::NotReady(problem)
        } else {
            Error::Unreachable(problem)
        }
    }
}

/// A group, and those whose state its plan depends on: the sentinels of a deployment, and the deployments of sentinels.
pub(super) fn related_groups(model: &Model, group: &str) -> Vec<String> {
    let pairs = model.servers().filter_map(|deployment| {
        Some((deployment.name.value.clone(), Group::monitor(model, &deployment.name)?.0))
    });
    let related = pairs
        .filter(|(deployment, sentinels)| deployment == group || sentinels == group)
        .flat_map(<[String; 2]>::from);
    related.chain([group.to_owned()]).collect()
}

/// Runs `work` on up to `limit` items at a time. The results are in the order of the items.
pub(super) fn in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    limit: usize,
    work: impl Fn(I) -> T + Sync,
) -> Vec<T> {
    let (mut items, mut results, work) = (items.into_iter().peekable(), Vec::new(), &work);
    while items.peek().is_some() {
        std::thread::scope(|scope| {
            let threads: Vec<_> =
                items.by_ref().take(limit).map(|item| scope.spawn(move || work(item))).collect();
            let joined = threads.into_iter().map(std::thread::ScopedJoinHandle::join);
            results
                .extend(joined.map(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))));
        });
    }
    results
}
