//! The hosts and servers that one run works on.
//!
//! A *group* is a deployment or a set of sentinels. Its *members* are its nodes in the spec, and its *leftovers*:
//! servers that an earlier version of the spec has installed. A node is *selected* if the command line asks to change
//! it. The other nodes of its group are only read.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::{Duration, SystemTime};

use cachewright_live::redis::RedisClient;
use cachewright_live::{ConnectOptions, FleetAccess, KnownSecrets, NodeState, TrustedServers};
use cachewright_model::peers::{Endpoint, LinkEnd};
use cachewright_model::{AnyNode, Checked, Model};
use cachewright_plan::{DataSize, Group, ObservedNode};
use cachewright_render::Artifact;

use crate::host::{Connector, Host, HostError};
use crate::node::DeclaredNode;
use crate::node::secrets::{self, NodeSecrets};
use crate::observe::Leftover;
use crate::scope::Scope;
use crate::{Error, HostProblem};

/// The name of a group, and the name of a member in that group.
type MemberKey = (String, String);

/// A connection that stays open between steps, and on which the state of its server is read.
pub(super) struct KeptConnection {
    pub(super) client: RedisClient,
    /// Whether the connection carries this run's client name, which keeps other runs out. See [`Fleet::claim`].
    pub(super) is_claim: bool,
}

/// The open hosts, the connections and the last observed state of a run. Most other files add methods to it.
pub struct Fleet<'a> {
    pub(super) model: &'a Checked<Model>,
    pub access: &'a FleetAccess<'a>,
    /// The servers outside the spec that we may log in to, and whose hosts we may open with ssh.
    pub trusted: &'a TrustedServers,
    /// `None` without ssh.
    pub(super) connector: Option<&'a Connector<'a>>,
    /// All nodes of the groups that the selection affects.
    pub(super) nodes: Vec<DeclaredNode<'a>>,
    /// The hosts by address. `None` for a host that could not be opened.
    pub(super) hosts: BTreeMap<String, Option<Arc<dyn Host>>>,
    /// The IP addresses of the host names in the spec.
    pub(super) addresses: BTreeMap<String, Vec<String>>,
    /// Shared with every host and connection, so that they can mask these secrets in the output that they read.
    pub(super) known_secrets: KnownSecrets,
    /// What keeps a selected node from getting its secrets.
    pub(super) secret_problems: Vec<HostProblem>,
    /// The ways to connect to each of `nodes`, the most likely first.
    pub(super) logins: Vec<Result<Vec<ConnectOptions>, cachewright_live::Error>>,

    pub(super) observed: Vec<ObservedNode<'a>>,
    /// When the last observation of each group began.
    pub(super) observed_at: BTreeMap<String, SystemTime>,
    /// For each member, the connection options that worked in the last observation.
    pub(super) connections: BTreeMap<MemberKey, ConnectOptions>,
    /// The host and unit of each member that is no longer declared.
    pub(super) leftovers: BTreeMap<MemberKey, (Arc<dyn Host>, String)>,
    /// The endpoints of all leftovers seen in this run, including those whose unit has been removed since.
    pub(super) former_leftovers: BTreeMap<MemberKey, Endpoint>,
    /// The units that an earlier version of the spec installed, by the address of their host.
    pub(super) old_units: BTreeMap<String, Vec<Leftover>>,
    pub(super) kept: BTreeMap<MemberKey, KeptConnection>,
    /// The last `dataset_size` of each server that was not 0, for when it does not answer.
    pub(super) data_sizes: BTreeMap<MemberKey, u64>,
    /// How long a step may go without progress. A run sets it to its [`Options::wait`](crate::Options::wait).
    pub wait: Duration,
    /// Whether a run has [`Risk::Eviction`](cachewright_change::Risk::Eviction) among its accepted risks.
    pub(super) accepts_eviction: bool,
    /// How many clients had not read their replies when the current step had to go on.
    pub(super) slow_readers: AtomicUsize,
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
            slow_readers: AtomicUsize::new(0),
            slot_sizes: BTreeMap::new(),
            moves_slots_by_keys: AtomicBool::new(false),
            groups: Vec::new(),
        };
        fleet.open_hosts()?;
        fleet.resolve_names();
        fleet.read_hosts()?;
        fleet.resolve_secrets();
        fleet.inherit_logins()?;
        fleet.logins = fleet.nodes.iter().map(|node| fleet.logins_for(node)).collect();
        fleet.validate_certificates();
        fleet.observe(&Scope::Everything)?;
        fleet.find_obstacles()?;
        Ok(fleet)
    }

    /// Reads what each node has on its host and no step changes: its binary, its certificates and its secrets.
    fn read_hosts(&mut self) -> Result<(), Error> {
        for index in 0..self.nodes.len() {
            let node = &mut self.nodes[index];
            let Some(host) = node.host.clone() else { continue };
            node.read_constants(&*host);
            match NodeSecrets::read(node, &*host) {
                Ok(secrets) => node.secrets = secrets,
                Err(error) => return Err(self.host_error(&self.nodes[index], &error)),
            }
        }
        Ok(())
    }

    /// Chooses the value of each secret, and registers all known values for masking.
    fn resolve_secrets(&mut self) {
        for (index, text) in secrets::resolve(&mut self.nodes, self.access.secrets) {
            let node = &self.nodes[index];
            if node.is_selected {
                let problem = self.problem(node, text);
                self.secret_problems.push(problem);
            }
        }
        for node in &self.nodes {
            for secret in node.secrets.all() {
                self.known_secrets.add(secret);
            }
        }
    }

    /// Opens and locks the hosts. Every run does so in the order of their addresses, so that one of two concurrent
    /// runs gets all locks.
    fn open_hosts(&mut self) -> Result<(), Error> {
        let Some(connect) = self.connector else { return Ok(()) };
        let model = self.model;
        // A host without nodes may still run some that were removed from the spec.
        let has_whole_group = self.nodes.iter().any(|node| self.is_group_selected(&node.node.group_dir()));
        let mut hosts: Vec<_> = model.hosts.iter().collect();
        hosts.sort_by_key(|host| &host.address.value);
        hosts.dedup_by_key(|host| &host.address.value);
        let mut problems = Vec::new();
        for host in hosts {
            let name = &host.name.value;
            let address = &host.address.value;
            let is_here = |node: &AnyNode<'_>| model.host(node.host()).address.value == *address;
            let nodes: Vec<&mut DeclaredNode<'_>> =
                self.nodes.iter_mut().filter(|node| is_here(&node.node)).collect();
            if nodes.is_empty() && !has_whole_group {
                continue;
            }
            let is_required = nodes.iter().any(|node| node.is_selected);
            // A host that is only searched for old units is not worth a prompt of ssh.
            let may_prompt = !nodes.is_empty();
            let opened: Option<Arc<dyn Host>> = match connect(name, address, may_prompt, &self.known_secrets)
            {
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

    /// Implements `--without`: stops querying, and waiting for, the unreachable servers on the hosts with these
    /// addresses. A server that has answered remains an unselected member of its group.
    pub fn leave_out(&mut self, addresses: &[&str]) -> Result<(), Error> {
        for (node, logins) in self.nodes.iter_mut().zip(&mut self.logins) {
            if let Some(server) = self.observed.iter().find(|server| node.is_observed_as(server))
                && addresses.contains(&server.host.as_str())
                && let NodeState::Unknown(error) = &server.state
            {
                // Each observation would wait for the timeout again.
                *logins = Err(error.clone());
                node.is_absent = true;
            }
        }
        self.observe(&Scope::Everything)
    }

    /// Fills [`Self::addresses`], for pods from Kubernetes and otherwise by looking up the host names.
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
            let found = self.look_up(name);
            self.addresses.insert(name.clone(), found);
        }
    }

    /// The IP addresses of a host name: as a host resolves it, or else as this machine does, or else from `--via`.
    fn look_up(&self, name: &str) -> Vec<String> {
        // Prefer to ask another host, because on Debian a host resolves its own name to 127.0.1.1.
        let open_hosts = self.hosts.iter().filter_map(|(address, host)| Some((address, host.as_ref()?)));
        if let Some((_, host)) = open_hosts.min_by_key(|(address, _)| *address == name) {
            let found = host.resolve(name);
            if !found.is_empty() {
                return found;
            }
        }

        let resolved_here = (name, 0).to_socket_addrs().into_iter().flatten();
        let mut found: Vec<String> = resolved_here.map(|address| address.ip().to_string()).collect();
        if !found.is_empty() {
            return found;
        }

        // Only a container's own network knows its name. A loopback address would be a tunnel.
        for (declared, via) in &self.access.address_overrides {
            if declared.rsplit_once(':').is_some_and(|(host, _)| host == name)
                && let Ok(address) = via.host.parse::<IpAddr>()
                && !address.is_loopback()
            {
                found.push(address.to_string());
            }
        }
        found
    }

    /// Whether all nodes of a group are selected.
    pub(super) fn is_group_selected(&self, group: &str) -> bool {
        let mut nodes = self.nodes.iter().filter(|node| node.node.group_dir() == group).peekable();
        match nodes.peek() {
            Some(_) => nodes.all(|node| node.is_selected),
            // A group that has left the spec cannot be selected by name, only by selecting everything.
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

    pub fn observed(&self, group: &str, name: &str) -> Option<&ObservedNode<'a>> {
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
    let mut related = Vec::new();
    for deployment in model.servers() {
        let Some((sentinels, _)) = Group::monitor(model, &deployment.name) else { continue };
        if deployment.name.value == group || sentinels == group {
            related.extend([deployment.name.value.clone(), sentinels]);
        }
    }
    related.push(group.to_owned());
    related
}

/// Runs `work` on up to `limit` items at a time. The results are in the order of the items.
pub(super) fn in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    limit: usize,
    work: impl Fn(I) -> T + Sync,
) -> Vec<T> {
    let mut items = items.into_iter().peekable();
    let mut results = Vec::new();
    let work = &work;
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
