//! The hosts and servers that one run works on, and how to reach them: logins, connections and commands. Reading their
//! state is in `observe/`, and what a step sends to them in `steps/`.
//!
//! The *members* of a group are its nodes in the spec, and its *leftovers*:
//! servers that an earlier version of the spec has installed. A node is *selected* if the command line asks to change
//! it. The other nodes of its group are only read.

pub(crate) mod addresses;
pub(crate) mod claim;
pub(crate) mod command;
pub(crate) mod disconnect;
pub(crate) mod error;
pub(crate) mod fence;
pub(crate) mod handshakes;
pub(crate) mod hosts;
pub(crate) mod leftover;
pub(crate) mod logins;
pub(crate) mod parallel;
pub(crate) mod poll;
pub(crate) mod send;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::{Duration, SystemTime};

use cachewright_live::redis::RedisClient;
use cachewright_live::{ConnectOptions, FleetAccess, KnownSecrets, Monitored, TrustedServers};
use cachewright_model::links::LinkEnd;
use cachewright_model::peers::Endpoint;
use cachewright_model::{AnyNode, Checked, Deployment, Model};
use cachewright_plan::{DataSize, Group, ObservedNode, UnitState};
use cachewright_render::Artifact;

use self::error::StepError;
use self::leftover::Leftover;
use crate::host::{Connector, Host, HostError};
use crate::node::DeclaredNode;
use crate::{Error, HostProblem};

/// The name of a group, and the name of a member in that group.
type MemberKey = (String, String);

/// A connection that stays open between steps, and on which the state of its server is read.
pub(crate) struct KeptConnection {
    pub(crate) client: RedisClient,
    /// Whether the connection carries this run's client name, which keeps other runs out. See [`Fleet::claim`].
    pub(crate) is_claim: bool,
}

/// The open hosts, the connections and the last observed state of a run.
pub struct Fleet<'a> {
    pub(crate) model: &'a Checked<Model>,
    pub access: &'a FleetAccess<'a>,
    /// The servers outside the spec that we may log in to, and whose hosts we may open with ssh.
    pub trusted: &'a TrustedServers,
    /// `None` without ssh.
    pub(crate) connector: Option<&'a Connector<'a>>,
    /// All nodes of the groups that the selection affects.
    pub(crate) nodes: Vec<DeclaredNode<'a>>,
    /// The hosts by address. `None` for a host that could not be opened.
    pub(crate) hosts: BTreeMap<String, Option<Arc<dyn Host>>>,
    /// The IP addresses of the host names in the spec.
    pub(crate) addresses: BTreeMap<String, Vec<String>>,
    /// Shared with every host and connection, so that they can mask these secrets in the output that they read.
    pub(crate) known_secrets: KnownSecrets,
    /// What keeps a selected node from getting its secrets.
    pub(crate) secret_problems: Vec<HostProblem>,
    /// The ways to connect to each of `nodes`, the most likely first.
    pub(crate) logins: Vec<Result<Vec<ConnectOptions>, cachewright_live::Error>>,

    pub(crate) observed: Vec<ObservedNode<'a>>,
    /// When the last observation of each group began.
    pub(crate) observed_at: BTreeMap<String, SystemTime>,
    /// For each member, the connection options that worked in the last observation.
    pub(crate) connections: BTreeMap<MemberKey, ConnectOptions>,
    /// The host and unit of each member that is no longer declared.
    pub(crate) leftovers: BTreeMap<MemberKey, (Arc<dyn Host>, String)>,
    /// The endpoints of all leftovers seen in this run, including those whose unit has been removed since.
    pub(crate) former_leftovers: BTreeMap<MemberKey, Endpoint>,
    /// The units that an earlier version of the spec installed, by the address of their host.
    pub(crate) old_units: BTreeMap<String, Vec<Leftover>>,
    /// See [`Group::stray_primary`]. It is only looked for once.
    pub(crate) stray_primary: Option<MemberKey>,
    pub(crate) kept: BTreeMap<MemberKey, KeptConnection>,
    /// The last `dataset_size` of each server that was not 0, for when it does not answer.
    pub(crate) data_sizes: BTreeMap<MemberKey, u64>,
    /// How long a step may go without progress. A run sets it to its [`Options::wait`](crate::Options::wait).
    pub wait: Duration,
    /// Whether a run has [`Risk::Eviction`](cachewright_change::Risk::Eviction) among its accepted risks.
    pub(crate) accepts_eviction: bool,
    /// How many clients had not read their replies when the current step had to go on.
    slow_readers: AtomicUsize,
    /// By group, the [`Group::slot_sizes`] that this run has weighed.
    pub(crate) slot_sizes: BTreeMap<String, BTreeMap<u16, DataSize>>,
    /// Whether an atomic slot migration has failed in this run.
    pub(crate) moves_slots_by_keys: AtomicBool,
    pub groups: Vec<Group>,
}

impl<'a> Fleet<'a> {
    /// A fleet that has not opened any host yet. [`Fleet::open`] does the rest.
    pub(crate) fn new(
        model: &'a Checked<Model>,
        rendered: &[Artifact],
        selected: &[AnyNode<'a>],
        access: &'a FleetAccess<'a>,
        trusted: &'a TrustedServers,
        connector: Option<&'a Connector<'a>>,
    ) -> Self {
        let names: BTreeSet<String> = selected.iter().map(|node| node.name()).collect();
        let groups: BTreeSet<String> =
            selected.iter().flat_map(|node| related_groups(model, &node.group_dir())).collect();
        let nodes = AnyNode::all(model).filter(|node| groups.contains(&node.group_dir()));
        Fleet {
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
            stray_primary: None,
            kept: BTreeMap::new(),
            data_sizes: BTreeMap::new(),
            wait: Duration::ZERO,
            accepts_eviction: false,
            slow_readers: AtomicUsize::new(0),
            slot_sizes: BTreeMap::new(),
            moves_slots_by_keys: AtomicBool::new(false),
            groups: Vec::new(),
        }
    }

    /// Whether all nodes of a group are selected.
    pub(crate) fn is_group_selected(&self, group: &str) -> bool {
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

    pub(crate) fn declared(&self, group: &str, name: &str) -> Option<&DeclaredNode<'a>> {
        self.nodes.iter().find(|node| node.node.id().0 == name && node.node.group_dir() == group)
    }

    pub(crate) fn declared_at(&self, end: LinkEnd<'_>) -> Option<&DeclaredNode<'a>> {
        self.declared(&end.set.dir_name(), &end.node.id.0)
    }

    pub fn observed(&self, group: &str, name: &str) -> Option<&ObservedNode<'a>> {
        self.observed.iter().find(|server| server.name == name && server.group == group)
    }

    pub(crate) fn problem(&self, node: &DeclaredNode<'_>, text: String) -> HostProblem {
        HostProblem { host: self.model.host(node.node.host()).name.value.clone(), text }
    }

    pub(crate) fn host_error(&self, node: &DeclaredNode<'_>, error: &HostError) -> Error {
        let problem = vec![self.problem(node, error.to_string())];
        if matches!(error, HostError::Failed(_)) {
            Error::NotReady(problem)
        } else {
            Error::Unreachable(problem)
        }
    }

    /// A declared node and its open host. Fails if there is no connection to the host.
    pub(crate) fn on_host(
        &self,
        group: &str,
        name: &str,
    ) -> Result<(&DeclaredNode<'a>, &dyn Host), StepError> {
        let found = self.declared(group, name).and_then(|node| Some((node, node.host.as_deref()?)));
        found.ok_or_else(|| StepError::NotConnected(name.to_owned()))
    }

    /// Whether the server runs in the unit that we have installed, as opposed to one that we have yet to take over.
    pub(crate) fn is_own_process(&self, group: &str, name: &str) -> bool {
        let server = self.observed(group, name).filter(|server| server.node.is_some());
        server.and_then(|server| server.on_host.as_ref()).is_some_and(|host| host.unit == UnitState::Active)
    }

    pub(crate) fn deployment(&self, group: &str) -> Option<&'a Deployment> {
        self.model.servers().find(|deployment| deployment.name.value == group)
    }

    /// What each watcher that monitors a deployment has reported about it.
    pub(crate) fn views<'f>(&'f self, group: &'f Group) -> Vec<(&'f str, &'f Monitored)> {
        let Some((set, master_name)) = Group::monitor(self.model, &group.name) else { return Vec::new() };
        let view =
            |name: &'f str| Some((name, self.observed(&set, name)?.state.observed()?.monitor(master_name)?));
        group.watchers.iter().filter_map(|watcher| view(&watcher.name)).collect()
    }
}

/// A group, and those whose state its plan depends on: the sentinels of a deployment, and the deployments of sentinels.
pub(crate) fn related_groups(model: &Model, group: &str) -> Vec<String> {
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
