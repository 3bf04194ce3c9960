//! The resolved model: [`Model`] has hosts and [`Deployment`]s, and a deployment has [`Node`]s, a [`Topology`] and
//! ACL [`User`]s.
//!
//! A user is *declared* if the spec lists it, and *derived* if cachewright generates its rules, as for the user that
//! replicas log in as. An *initial* primary or replica has that role at the first start. Later, failovers decide.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, OnceLock};

use cachewright_diagnostic::{Owner, Span, Spanned};
use cachewright_servers::catalog::{Target, acl};
use cachewright_servers::names::{
    ACL_PUBSUB_DEFAULT, MAXMEMORY_POLICY, PORT, REPLICAOF, REQUIREPASS, TLS_PORT,
};
use cachewright_servers::text::acl::AclRule;
use cachewright_servers::value::Value;

use super::artifacts::CustomTemplates;
use super::backup::Backup;
use super::keyspace::Keyspace;
use super::managed::Managed;
use super::origin::Derivation;
use super::peers::Address;
use super::service::Service;
use super::settings::{Setting, SettingValue, Settings};
use super::users::{Permissions, evaluate_rules};
use crate::spec::{
    DeploymentSpec, HostPort, HostSpec, Lint, McpSpec, NameMap, PinRole, Platform, Purpose, SecretRef,
    UserPassword,
};
use crate::users::DEFAULT_USER;

/// A resolved spec. Lists are sorted by name.
#[derive(Debug, Clone)]
pub struct Model {
    /// Which facts the input provides. This decides which rules run.
    pub knowledge: super::Knowledge,
    /// Set if the model is one existing server in a container or unit.
    pub runtime: Option<super::runtime::Runtime>,
    /// Set if the model is several existing servers.
    pub peers: super::peers::Peers,
    pub name: String,
    /// The Kubernetes namespace.
    pub namespace: Option<Spanned<String>>,
    /// The declared hosts, plus one for each node in a container or on a managed service.
    pub hosts: Vec<Host>,
    /// Redis and Valkey deployments first, then sentinel sets, then memcached deployments.
    pub deployments: Vec<Deployment>,
    /// Only the keyspaces without errors.
    pub keyspaces: Vec<Keyspace>,
    pub templates: CustomTemplates,
    /// The contents of the spec's facts files as text, for `diff` to show. Each deployment's catalog has the typed
    /// values.
    pub learned_facts: BTreeMap<String, String>,
    /// Whether to render files for Prometheus and Grafana.
    pub monitoring: bool,
    /// The settings for `.mcp.json`; `None` if it is not rendered.
    pub mcp: Option<McpSpec>,
    /// Lint levels for the whole spec.
    pub lints: NameMap<Lint>,
    /// What the defaults have filled in, which tells a base layer from an environment.
    pub assumptions: BTreeSet<super::lower::Assumption>,
    /// The span of the whole spec, for diagnostics that have no more specific location.
    pub span: Span,
}

impl Model {
    /// A model without hosts or deployments, for servers that have no spec.
    pub fn new(name: String, span: Span) -> Self {
        Model {
            knowledge: super::Knowledge::default(),
            runtime: None,
            peers: super::peers::Peers::default(),
            name,
            namespace: None,
            hosts: Vec::new(),
            deployments: Vec::new(),
            keyspaces: Vec::new(),
            templates: CustomTemplates::default(),
            learned_facts: BTreeMap::new(),
            monitoring: false,
            mcp: None,
            lints: NameMap::default(),
            assumptions: BTreeSet::new(),
            span,
        }
    }

    pub fn host(&self, id: HostId) -> &Host {
        &self.hosts[id.0]
    }

    /// Identifies a host's machine by its address: hosts with the same address are one machine. Different loopback
    /// addresses count as different machines, so that a deployment can be tried locally.
    pub fn machine_address(&self, host: HostId) -> &str {
        match self.host(host).address.value.as_str() {
            "localhost" => "127.0.0.1",
            address => address,
        }
    }

    /// The deployments of Redis and Valkey.
    pub fn servers(&self) -> impl Iterator<Item = &Deployment> + Clone {
        self.deployments.iter().filter(|deployment| deployment.is_server())
    }

    pub fn sentinel_sets(&self) -> impl Iterator<Item = &Deployment> + Clone {
        self.deployments.iter().filter(|deployment| deployment.is_sentinel())
    }

    pub fn memcached(&self) -> impl Iterator<Item = &Deployment> + Clone {
        self.deployments.iter().filter(|deployment| deployment.is_memcached())
    }

    /// The deployments whose settings are those of redis.conf.
    pub fn servers_and_sentinels(&self) -> impl Iterator<Item = &Deployment> + Clone {
        self.deployments.iter().filter(|deployment| !deployment.is_memcached())
    }

    /// The deployments that store keys: all but the sentinel sets.
    pub fn stores(&self) -> impl Iterator<Item = &Deployment> + Clone {
        self.deployments.iter().filter(|deployment| !deployment.is_sentinel())
    }

    /// Looks up a deployment of Redis, Valkey or memcached. A sentinel set may have the same name as one of them.
    pub fn deployment(&self, name: &str) -> Option<&Deployment> {
        self.stores().find(|deployment| deployment.name.value == name)
    }

    pub fn sentinel_set(&self, name: &str) -> Option<&Deployment> {
        // The sets come after the servers' deployments, of which they may monitor hundreds.
        self.deployments.iter().rfind(|set| set.is_sentinel() && set.name.value == name)
    }

    pub fn clusters(&self) -> impl Iterator<Item = &Deployment> {
        self.deployments.iter().filter(|deployment| deployment.in_cluster())
    }

    pub fn sentinels_of(&self, deployment: &Deployment) -> Option<&Deployment> {
        let Topology::Sentinel { monitor, .. } = &deployment.topology else { return None };
        self.sentinel_set(&monitor.sentinel_set)
    }

    /// The deployments that a sentinel set monitors, each with the index of its initial primary. Empty for other kinds.
    pub fn monitored_deployments(
        &self,
        set: &Deployment,
    ) -> impl Iterator<Item = (&Deployment, usize, &Monitor)> {
        let candidates = if set.is_sentinel() { self.deployments.as_slice() } else { &[] };
        candidates.iter().filter_map(|deployment| match &deployment.topology {
            Topology::Sentinel { primary, monitor } if monitor.sentinel_set.value == set.name.value => {
                Some((deployment, *primary, monitor))
            }
            _ => None,
        })
    }
}

/// A host, by its index in [`Model::hosts`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HostId(pub usize);

#[derive(Debug, Clone)]
pub struct Host {
    pub name: Spanned<String>,
    /// The address that others use: an IP address or a host name.
    pub address: Spanned<String>,
    pub spec: HostSpec,
    pub platform: Platform,
}

/// The suffix of the made-up address of a node that only its managed service can reach. RFC 2606 reserves it.
pub(super) const NO_ADDRESS_SUFFIX: &str = ".invalid";

impl Host {
    /// False for the nodes of a managed service, except the one that represents its `endpoint`.
    pub fn has_address(&self) -> bool {
        !(self.platform.is_managed() && self.address.ends_with(NO_ADDRESS_SUFFIX))
    }

    pub fn zone(&self) -> Option<&str> {
        self.spec.zone.as_ref().map(|zone| zone.value.as_str())
    }

    /// The address, if it is an IP address.
    pub fn ip(&self) -> Option<std::net::IpAddr> {
        self.address.value.parse().ok()
    }

    pub fn is_loopback(&self) -> bool {
        is_loopback(&self.address)
    }

    /// The IP address that its servers listen on by default. `None` if it only has a name. A name is never bound, because
    /// Debian and Ubuntu resolve a host's own name to 127.0.1.1.
    pub(crate) fn listen_ip(&self) -> Option<&str> {
        match self.ip() {
            Some(_) => Some(&self.address),
            None if self.is_loopback() => Some("127.0.0.1"),
            None => None,
        }
    }
}

pub fn is_loopback(host: &str) -> bool {
    crate::peers::same_host(host, "localhost")
        || host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// The name of a node and of its output directory: the host's name, or `HOST-PORT` in clusters and if a deployment
/// has several nodes on one host. Unrelated edits to the spec do not change it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub String);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// One command of each kind that `apply` sends, with its subcommand. An admin user must be allowed to run all of them.
const ADMIN_COMMANDS: [(&str, Option<&str>); 7] = [
    ("acl", Some("setuser")),
    ("client", Some("kill")),
    ("cluster", Some("setslot")),
    ("config", Some("set")),
    ("info", None),
    ("migrate", None),
    (REPLICAOF, None),
];

/// What the nodes of a deployment are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeKind {
    /// Redis or Valkey servers.
    Server,
    Sentinel,
    Memcached,
}

impl NodeKind {
    /// The port of a process that is given none.
    pub const fn default_port(self) -> u16 {
        match self {
            NodeKind::Server => 6379,
            NodeKind::Sentinel => 26379,
            NodeKind::Memcached => 11211,
        }
    }

    /// The facts about `target` for this kind of node.
    pub(crate) fn target(self, target: Target) -> Target {
        if self == NodeKind::Sentinel { target.as_sentinel() } else { target }
    }
}

/// The output directory of a sentinel set. No other deployment may have this name.
pub fn sentinels_dir(name: &str) -> String {
    format!("sentinels-{name}")
}

/// Nodes of one kind and version that belong together: Redis or Valkey servers, a sentinel set, or memcached servers.
///
/// What a kind does not have is empty. For example, memcached has no users.
#[derive(Debug, Clone)]
pub struct Deployment {
    pub kind: NodeKind,
    pub name: Spanned<String>,
    pub target: Target,
    pub version_span: Span,
    /// Where a sentinel set names its engine, if it does. Other kinds are declared under their engine.
    pub engine_span: Option<Span>,
    /// Always standalone for sentinels and memcached.
    pub topology: Topology,
    /// The settings that its nodes share. For sentinels, only the directives of redis.conf.
    pub shared_settings: Arc<Settings>,
    /// The nodes, in the order of the spec's hosts; in a cluster by shard, the initial primary first.
    pub nodes: Vec<Node>,
    /// Whether every declared node was resolved. If not, the error is already reported, and rules must not rely on
    /// `nodes`.
    pub all_nodes_resolved: bool,
    /// A spec file was unreadable or had syntax errors, so a setting that looks unset may not be.
    pub spec_partially_parsed: bool,
    /// The ACL users by name, including `default`; empty if none are declared.
    pub users: Vec<User>,
    /// The primary outside the spec from which all its nodes replicate.
    pub replica_of: Option<Address>,
    /// The user that replicas log in as with a password.
    pub replication: Option<Login>,
    /// The user that replicas log in as with their certificate.
    pub certificate_user: Option<Spanned<String>>,
    /// The user that sentinels log in as on the servers that they monitor, and on each other if it is their [`Self::admin`].
    pub auth: Option<Login>,
    /// The user that the `drift` command logs in as.
    pub observer: Option<Login>,
    /// `None` on a managed service, which makes its own.
    pub backup: Option<Backup>,
    pub tls: Option<Tls>,
    pub service: Service,
    /// Set on a managed service.
    pub managed: Option<Managed>,
    pub spec: Arc<DeploymentSpec>,
    /// The names of directives with invalid values, and of `survives` and `replicas` if they could not be read. Later
    /// rules ignore them.
    pub invalid_settings: BTreeSet<String>,
    /// The canonical names of all modules of an existing server. `None` if they are not known, and in a spec.
    pub existing_modules: Option<BTreeSet<String>>,
    /// Options already reported because memcached would misinterpret their value.
    pub misread_options: BTreeSet<String>,
    /// The `sentinel` directives that do not refer to a primary, such as `announce-ip`.
    pub global_directives: Settings,
    /// Per-node overrides of `global_directives`.
    pub global_overrides: BTreeMap<NodeId, Settings>,
}

/// The name for messages: `sessions`, or the sentinels `main`.
impl fmt::Display for Deployment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = if self.is_sentinel() { "the sentinels " } else { "" };
        write!(f, "{prefix}`{}`", self.name.value)
    }
}

impl Deployment {
    /// A standalone deployment without nodes, settings or users, installed like the engine's package.
    pub fn new(kind: NodeKind, name: Spanned<String>, target: Target, version_span: Span) -> Self {
        let dir = if kind == NodeKind::Sentinel { sentinels_dir(&name) } else { name.value.clone() };
        Deployment {
            kind,
            name,
            target: kind.target(target),
            version_span,
            engine_span: None,
            topology: Topology::Standalone,
            shared_settings: Arc::default(),
            nodes: Vec::new(),
            all_nodes_resolved: true,
            spec_partially_parsed: false,
            users: Vec::new(),
            replica_of: None,
            replication: None,
            certificate_user: None,
            auth: None,
            observer: None,
            backup: None,
            tls: None,
            service: Service::package_defaults(target.engine, &dir),
            managed: None,
            spec: Arc::default(),
            invalid_settings: BTreeSet::new(),
            existing_modules: None,
            misread_options: BTreeSet::new(),
            global_directives: Settings::default(),
            global_overrides: BTreeMap::new(),
        }
    }

    /// Whether its nodes are Redis or Valkey servers.
    pub fn is_server(&self) -> bool {
        self.kind == NodeKind::Server
    }

    /// The name of the user that `replication` gives its replicas, with a password or a certificate.
    pub fn replication_user(&self) -> Option<&str> {
        match &self.replication {
            Some(login) => Some(login.user.as_ref().map_or(DEFAULT_USER, |user| user.as_str())),
            None => Some(self.certificate_user.as_ref()?),
        }
    }

    pub fn is_monitored(&self) -> bool {
        matches!(self.topology, Topology::Sentinel { .. })
    }

    /// Whether sentinels trust what is published on its nodes: on sentinels, and on the servers that they monitor.
    pub fn has_hello_channel(&self) -> bool {
        self.is_monitored() || self.is_sentinel()
    }

    pub fn is_sentinel(&self) -> bool {
        self.kind == NodeKind::Sentinel
    }

    pub fn is_memcached(&self) -> bool {
        self.kind == NodeKind::Memcached
    }

    pub fn in_cluster(&self) -> bool {
        matches!(self.topology, Topology::Cluster { .. })
    }

    /// Whether its nodes are independent of each other, with no roles.
    pub fn is_standalone(&self) -> bool {
        matches!(self.topology, Topology::Standalone)
    }

    /// The owner of findings about it, whose `lints` apply to them.
    pub fn owner(&self) -> Owner<&str> {
        if self.is_sentinel() {
            Owner::Sentinels(&self.name.value)
        } else {
            Owner::Deployment(&self.name.value)
        }
    }

    /// Its output directory, which is unique among all deployments: its name, or `sentinels-NAME`.
    pub fn dir_name(&self) -> String {
        if self.is_sentinel() { sentinels_dir(&self.name) } else { self.name.value.clone() }
    }

    /// The top-level table of a spec that declares it.
    pub fn section(&self) -> &'static str {
        if self.is_sentinel() { "sentinels" } else { self.target.engine.name() }
    }

    /// The global `sentinel` directives of one node, in name order.
    pub fn global_directives_for(&self, sentinel: &Node) -> Vec<&Setting> {
        match self.global_overrides.get(&sentinel.id) {
            Some(overrides) => self.global_directives.with_overrides(overrides).collect(),
            None => self.global_directives.list().collect(),
        }
    }

    pub fn platform(&self) -> Platform {
        self.spec.platform()
    }

    /// The host port on which its container is published. `None` on platforms that ignore `container.publish`.
    pub fn published_port(&self) -> Option<Spanned<HostPort>> {
        if !self.platform().is_one_machine() {
            return None;
        }
        self.spec.container.as_ref()?.publish
    }

    /// The user name and password that the scripts in its containers log in with. A name of `None` means the default
    /// user. Returns `None` if no user is suitable.
    ///
    /// The first of these that applies is used:
    ///
    /// 1. If there are no users, the default user with `requirepass`.
    /// 2. The admin user, unless the servers are standalone and have no TLS.
    /// 3. If the servers have no peers, any user that can run health probes.
    pub fn container_login(&self) -> Option<(Option<&str>, Option<&SecretRef>)> {
        if self.users.is_empty() {
            return Some((None, self.shared_settings.get(REQUIREPASS).and_then(Setting::secret)));
        }

        // The scripts also form clusters, do switchovers and load renewed certificates, which needs more than `INFO`.
        let admin = if self.is_standalone() && self.tls.is_none() { None } else { self.admin() };
        if admin.is_none() && self.has_peers() {
            return None;
        }
        // `false` sorts first: prefer a derived user, then `default`.
        let preference = |user: &&User| (user.derived_from.is_none(), user.name.value != DEFAULT_USER);
        let user = admin
            .or_else(|| self.users.iter().filter(|user| self.can_run_probes(user)).min_by_key(preference))?;
        Some((Some(&user.name.value), user.plain_password()))
    }

    /// Whether a script can log in as this user and run `INFO`.
    fn can_run_probes(&self, user: &User) -> bool {
        let permissions = self.permissions(user);
        // Otherwise adding or removing backups would change the login of the probes.
        user.derived_from != Some(Derivation::Backup)
            && permissions.enabled
            && permissions.allows("info", None)
            && (permissions.nopass || user.plain_password().is_some())
    }

    /// Every setting of one node, by name.
    pub fn settings<'d>(&'d self, node: &'d Node) -> impl Iterator<Item = &'d Setting> {
        self.shared_settings.with_overrides(&node.overrides)
    }

    pub fn setting<'d>(&'d self, node: &'d Node, name: &str) -> Option<&'d Setting> {
        node.overrides.get(name).or_else(|| self.shared_settings.get(name))
    }

    /// A user's permissions on the oldest target version. The result is cached.
    pub fn permissions<'u>(&self, user: &'u User) -> &'u Permissions {
        user.permissions.get_or_init(|| {
            let rules = user.rules.iter().map(|rule| &rule.value);
            evaluate_rules(
                rules,
                self.target,
                self.target.versions.first,
                self.allows_all_channels_by_default(),
            )
        })
    }

    /// Whether new users can use all channels: from `acl-pubsub-default`, or the default of the oldest target version.
    pub fn allows_all_channels_by_default(&self) -> bool {
        let configured = self.shared_settings.get(ACL_PUBSUB_DEFAULT).map(|setting| &setting.value);
        if let Some(SettingValue::Value(Value::Enum(word))) = configured {
            return *word == "allchannels";
        }
        let known = acl::behaviour(self.target, self.target.versions.first);
        known.is_some_and(|behaviour| behaviour.channels_open)
    }

    /// The plain port of a node if that is open, and otherwise its TLS port.
    pub fn first_port(&self, node: &Node) -> u16 {
        match self.setting(node, PORT) {
            Some(port) => port.port().unwrap_or_else(|| self.tls_port(node)),
            None => node.port,
        }
    }

    /// The port that replicas and sentinels connect to: the TLS port if replication uses TLS.
    pub fn replication_port(&self, node: &Node) -> u16 {
        if self.tls.is_some_and(|tls| tls.replication) { self.tls_port(node) } else { self.first_port(node) }
    }

    fn tls_port(&self, node: &Node) -> u16 {
        self.setting(node, TLS_PORT).and_then(Setting::port).unwrap_or(node.port)
    }

    /// The nodes of a cluster by shard, each primary before its replicas. Empty for other topologies.
    pub fn cluster_members(&self) -> Vec<ShardMember<'_>> {
        let Topology::Cluster { shards } = &self.topology else { return Vec::new() };
        let mut members = Vec::new();
        for shard in shards {
            let replicas = shard.replicas.iter().map(|&index| (index, PinRole::Replica));
            for (index, role) in std::iter::once((shard.primary, PinRole::Primary)).chain(replicas) {
                let node = &self.nodes[index];
                members.push(ShardMember {
                    node,
                    shard,
                    role,
                    is_pinned: self.spec.pins.declares(&node.id.0),
                });
            }
        }
        members
    }

    /// Whether a node is the initial primary of a deployment that has exactly one.
    pub fn is_initial_primary(&self, node: &Node) -> bool {
        self.initial_primary().is_some_and(|primary| primary.id == node.id)
    }

    /// `None` unless the topology is `replicated` or `sentinel`.
    pub fn initial_primary(&self) -> Option<&Node> {
        match self.topology {
            Topology::Replicated { primary } | Topology::Sentinel { primary, .. } => self.nodes.get(primary),
            Topology::Standalone | Topology::Cluster { .. } => None,
        }
    }

    /// The address that a node replicates from at its first start. `None` if it starts as a primary, or in a cluster.
    pub fn initial_upstream(&self, model: &Model, node: &Node) -> Option<Address> {
        if self.replica_of.is_some() {
            return self.replica_of.clone();
        }
        let primary = self.initial_primary().filter(|primary| primary.id != node.id)?;
        Some(Address::new(&model.host(primary.host).address, self.replication_port(primary)))
    }

    /// Whether its rendered files say who the primary is, so that a failover makes them out of date. Behind Sentinel, only
    /// the files of the sentinels do.
    pub fn has_roles_in_files(&self) -> bool {
        let has_roles = self.is_sentinel() || matches!(self.topology, Topology::Replicated { .. });
        self.platform().has_plain_files() && has_roles
    }

    pub fn has_replicas(&self) -> bool {
        match &self.topology {
            Topology::Standalone => false,
            Topology::Replicated { .. } | Topology::Sentinel { .. } => self.nodes.len() > 1,
            Topology::Cluster { shards } => shards.iter().any(|shard| !shard.replicas.is_empty()),
        }
    }

    /// Whether its nodes connect to each other.
    pub fn has_peers(&self) -> bool {
        self.is_sentinel() || self.in_cluster() || self.has_replicas()
    }

    /// How many bytes clients write to one primary per second, if declared. All primaries share the write rate.
    pub fn write_rate_per_primary(&self) -> Option<Spanned<u64>> {
        let rate = self.spec.write_rate?;
        Some(Spanned::new(rate.value.0 / self.primary_count().max(1) as u64, rate.span))
    }

    /// The bus connections of a cluster node: one to and one from each other node (`clusterLink` in cluster.h). They
    /// count against `maxclients` (`acceptCommonHandler` in networking.c).
    pub fn cluster_bus_connections(&self) -> u64 {
        match self.topology {
            Topology::Cluster { .. } => 2 * self.nodes.len().saturating_sub(1) as u64,
            _ => 0,
        }
    }

    /// Whether all of its nodes are [caches](Self::is_cache_node).
    pub fn is_cache(&self) -> bool {
        self.nodes.iter().all(|node| self.is_cache_node(node))
    }

    /// Whether the data of a node can be computed again: the `purpose` says so, or there is none and the node may evict any key.
    pub fn is_cache_node(&self, node: &Node) -> bool {
        match self.spec.purpose {
            Some(_) => self.is_declared_cache(),
            None => self.setting(node, MAXMEMORY_POLICY).is_some_and(Setting::evicts_any_key),
        }
    }

    /// Whether it has `purpose = "cache"`.
    pub fn is_declared_cache(&self) -> bool {
        self.spec.purpose.is_some_and(|purpose| purpose.value == Purpose::Cache)
    }

    /// The number of primaries. Every standalone server counts as one.
    pub fn primary_count(&self) -> usize {
        match &self.topology {
            Topology::Standalone => self.nodes.len(),
            Topology::Replicated { .. } | Topology::Sentinel { .. } => 1,
            Topology::Cluster { shards } => shards.len(),
        }
    }

    /// Whether it has users besides the derived ones.
    pub fn declares_users(&self) -> bool {
        self.users.iter().any(|user| user.is_declared)
    }

    pub fn user(&self, name: &str) -> Option<&User> {
        self.users.iter().find(|user| user.name.value == name)
    }

    /// The user that `apply` logs in as. On servers, that is a declared one with all commands and keys, preferably named
    /// `admin`. On sentinels, it is the one that is derived from `auth`.
    pub fn admin(&self) -> Option<&User> {
        if self.is_sentinel() {
            return self.users.iter().find(|user| user.derived_from == Some(Derivation::SentinelAuth));
        }
        // `false` sorts first, so the user named `admin` wins.
        self.users.iter().filter(|user| self.is_admin(user)).min_by_key(|user| user.name.value != "admin")
    }

    fn is_admin(&self, user: &User) -> bool {
        let Permissions { enabled, nopass, root, .. } = self.permissions(user);
        let can_log_in = *enabled && (*nopass || user.plain_password().is_some());
        can_log_in
            && root.all_keys
            && ADMIN_COMMANDS.iter().all(|(command, subcommand)| root.allows(command, *subcommand))
    }

    pub fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.id.0 == name)
    }
}

/// How the nodes of a deployment work together. Numbers are indexes in [`Deployment::nodes`].
#[derive(Debug, Clone, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Topology {
    /// Independent servers.
    Standalone,
    /// A primary with replicas. Failover is manual.
    Replicated {
        /// The initial primary.
        primary: usize,
    },
    /// A primary with replicas. Sentinel does the failover.
    Sentinel {
        /// The initial primary.
        primary: usize,
        /// The sentinels that monitor it.
        monitor: Monitor,
    },
    Cluster {
        /// The shards, in order.
        shards: Vec<Shard>,
    },
}

impl Topology {
    /// The initial primary of a node, which may be the node itself, and its shard.
    pub fn primary_and_shard(&self, node: usize) -> (usize, Option<&Shard>) {
        match self {
            Topology::Standalone => (node, None),
            Topology::Replicated { primary } | Topology::Sentinel { primary, .. } => (*primary, None),
            Topology::Cluster { shards } => {
                let shard =
                    shards.iter().find(|shard| shard.primary == node || shard.replicas.contains(&node));
                (shard.map_or(node, |shard| shard.primary), shard)
            }
        }
    }

    /// The value of `topology` in the spec.
    pub fn name(&self) -> &'static str {
        self.into()
    }
}

/// How a sentinel set monitors a deployment.
#[derive(Debug, Clone)]
pub struct Monitor {
    /// The name of the sentinel set.
    pub sentinel_set: Spanned<String>,
    /// How many sentinels must agree that the primary is down.
    pub quorum: Spanned<i64>,
    /// The name of the deployment in Sentinel and its clients.
    pub master_name: String,
    /// Per-primary `sentinel` directives, such as `down-after-milliseconds`.
    pub settings: Settings,
    /// The settings whose value Sentinel would misread, such as `30s`. They are already reported.
    pub misread_settings: BTreeSet<String>,
    /// Whether the sentinels log in on the servers with their certificate, and send no password.
    pub uses_certificate: bool,
}

impl Monitor {
    /// The user and password that the sentinels of `set` send to the servers, unless `settings` has others.
    pub fn login<'s>(&self, set: &'s Deployment) -> Option<&'s Login> {
        if self.uses_certificate { None } else { set.auth.as_ref() }
    }
}

/// The number of a shard, counted from 1. It does not change when other shards are added or removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardId(pub u16);

/// A shard of a cluster. Nodes are indexes in [`Deployment::nodes`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shard {
    pub id: ShardId,
    /// The initial primary.
    pub primary: usize,
    /// The initial replicas.
    pub replicas: Vec<usize>,
    /// Its slots in a new cluster.
    pub slots: Slots,
    /// Whether it must keep exactly these slots. Otherwise it only needs as many.
    pub has_pinned_slots: bool,
}

impl Shard {
    /// The initial primary, followed by its replicas.
    pub fn nodes(&self) -> impl Iterator<Item = usize> {
        std::iter::once(self.primary).chain(self.replicas.iter().copied())
    }
}

/// A node's position in its cluster when the cluster is created.
#[derive(Debug, Clone, Copy)]
pub struct ShardMember<'d> {
    pub node: &'d Node,
    pub shard: &'d Shard,
    pub role: PinRole,
    pub is_pinned: bool,
}

/// Hash slots (0 to 16383) as sorted, non-adjacent ranges.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Slots(pub Vec<SlotRange>);

/// An inclusive range of hash slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SlotRange {
    pub first: u16,
    pub last: u16,
}

impl Slots {
    pub fn contains(&self, slot: u16) -> bool {
        let index = self.0.partition_point(|range| range.last < slot);
        self.0.get(index).is_some_and(|range| range.first <= slot)
    }

    pub fn iter(&self) -> impl Iterator<Item = u16> {
        self.0.iter().flat_map(|range| range.first..=range.last)
    }
}

impl FromIterator<u16> for Slots {
    /// The slots must be in ascending order.
    fn from_iter<I: IntoIterator<Item = u16>>(slots: I) -> Self {
        let mut ranges: Vec<SlotRange> = Vec::new();
        for slot in slots {
            match ranges.last_mut() {
                Some(range) if range.last + 1 == slot => range.last = slot,
                _ => ranges.push(SlotRange { first: slot, last: slot }),
            }
        }
        Slots(ranges)
    }
}

impl fmt::Display for Slots {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, range) in self.0.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            write!(f, "{comma}{}", range.first)?;
            if range.first != range.last {
                write!(f, "-{}", range.last)?;
            }
        }
        Ok(())
    }
}

/// A server of a deployment, a sentinel or a memcached.
#[derive(Debug, Clone)]
pub struct Node {
    pub id: NodeId,
    pub host: HostId,
    /// The host reference or pin that declares the node.
    pub span: Span,
    /// The `port` of the spec, which identifies it on its host. It may be closed: see [`Deployment::first_port`].
    pub port: u16,
    /// The settings that differ from the shared ones; for a memcached, all of them.
    pub overrides: Settings,
}

/// An ACL user.
#[derive(Debug, Clone)]
pub struct User {
    /// Spans the user's declaration, or the login that it is derived from.
    pub name: Spanned<String>,
    pub passwords: Vec<Spanned<UserPassword>>,
    /// The ACL rules in order, starting with `on` or `off`, without passwords.
    pub rules: Vec<Spanned<AclRule>>,
    /// Whether all rules are valid. If not, the error is already reported and the permissions are unknown.
    pub rules_valid: bool,
    /// Whether the spec or the server's files declare it. A declared user that replicas log in as is derived too.
    pub is_declared: bool,
    /// The part of the spec that the user is derived from; `None` if it is only declared.
    pub derived_from: Option<Derivation>,
    /// Computed on first use.
    permissions: OnceLock<Permissions>,
}

impl User {
    pub fn new(
        name: Spanned<String>,
        passwords: Vec<Spanned<UserPassword>>,
        rules: Vec<Spanned<AclRule>>,
        derived: Option<Derivation>,
    ) -> Self {
        User {
            name,
            passwords,
            rules,
            rules_valid: true,
            is_declared: derived.is_none(),
            derived_from: derived,
            permissions: OnceLock::new(),
        }
    }

    /// The first password that is not a hash, and can therefore be used to log in.
    pub fn plain_password(&self) -> Option<&SecretRef> {
        self.passwords.iter().find(|password| !password.value.hashed).map(|password| &password.value.secret)
    }
}

/// The credentials that a server logs in with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    /// The user; `None` means the default user.
    pub user: Option<Spanned<String>>,
    pub password: Spanned<SecretRef>,
}

impl Login {
    /// Whether it is for the default user, by name or for lack of one.
    pub fn is_default_user(&self) -> bool {
        self.user.as_ref().is_none_or(|user| user.value == DEFAULT_USER)
    }
}

/// TLS of a deployment or a sentinel set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tls {
    /// Whether a plain port stays open too.
    pub has_plain_port: bool,
    /// Whether replication uses TLS.
    pub replication: bool,
    /// Whether the cluster bus uses TLS.
    pub cluster_bus: bool,
    pub span: Span,
}
