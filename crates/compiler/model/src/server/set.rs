//! [`ServerSet`]: servers that belong together, from any kind of input.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use cachewright_diagnostic::{Owner, Span, Spanned};
use cachewright_servers::catalog::{Directive, Target, directive};
use cachewright_servers::names::{MAXMEMORY, MAXMEMORY_POLICY};

use super::{Monitor, Node, NodeKind, Server, Tls, Topology};
use crate::spec::{HostPort, Platform, Purpose, SecretRef, Survives};
use crate::users::{DEFAULT_USER, User};
use crate::{Doubts, Setting, Settings};

/// Servers of one kind that belong together: a primary with its replicas, a cluster, sentinels, or independent servers with
/// one declaration. What a kind or an input does not have is empty. For example, memcached has no users.
#[derive(Debug, Clone)]
pub struct ServerSet {
    pub kind: NodeKind,
    pub name: Spanned<String>,
    pub target: Target,
    pub version_span: Span,
    pub platform: Platform,
    /// Always standalone for sentinels and memcached.
    pub topology: Topology,
    /// Where the input states the topology.
    pub topology_span: Option<Span>,
    /// The nodes, in the order of the input; in a cluster by shard, the initial primary first.
    pub nodes: Vec<Node>,
    /// Whether `nodes` has every server of the set. If not, rules must not count them.
    pub all_nodes_resolved: bool,
    /// How many hosts the input lists for the set, also if some of them could not be resolved.
    pub listed_hosts: Option<Spanned<usize>>,
    /// The layer of settings that its nodes share. For sentinels, only the directives of redis.conf.
    pub shared_settings: Arc<Settings>,
    /// The doubts about the settings of any of its nodes.
    pub doubts: Arc<Doubts>,
    /// What else has an error, or could not be read.
    pub unknown_parts: BTreeSet<Part>,
    /// The ACL users by name, including `default`, as the oldest target version reads them. Empty if the servers only have
    /// their built-in default user.
    pub users: Arc<[User]>,
    /// The user that sentinels log in as on the servers that they monitor, unless a primary has a login of its own.
    pub auth: Option<Login>,
    /// The user that replicas log in as with their certificate.
    pub certificate_user: Option<Spanned<String>>,
    /// Set if the input declares TLS for the set as a whole.
    pub tls: Option<Tls>,
    /// The host port on which the container of a spec is published.
    pub published_port: Option<Spanned<HostPort>>,
    /// Whether the containers of a spec have a memory limit.
    pub has_memory_limit: bool,
    /// Whether a spec lets other servers use its data directory.
    pub shares_data_dir: bool,
    pub intent: Intent,
}

/// What the owner of a set says that it is for. Rules are stricter or more lenient because of it.
#[derive(Debug, Clone, Copy, Default)]
pub struct Intent {
    pub purpose: Option<Spanned<Purpose>>,
    pub survives: Option<Spanned<Survives>>,
    /// In bytes per second, for the whole set.
    pub write_rate: Option<Spanned<u64>>,
}

/// What a set has besides the settings of its nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    Users,
    /// The login of its replicas.
    Replication,
    /// The login of `drift`.
    Observer,
    /// The login of sentinels.
    Auth,
    /// The number of its replicas.
    Replicas,
    Purpose,
    Survives,
    /// The input declares TLS, but the build lacks it.
    Tls,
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

/// The output directory of a sentinel set. No other deployment may have this name.
pub fn sentinels_dir(name: &str) -> String {
    format!("sentinels-{name}")
}

/// The name for messages: `sessions`, or the sentinels `main`.
impl fmt::Display for ServerSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = if self.is_sentinel() { "the sentinels " } else { "" };
        write!(f, "{prefix}`{}`", self.name.value)
    }
}

impl ServerSet {
    /// Independent servers, without nodes, settings or users so far.
    pub fn new(kind: NodeKind, name: Spanned<String>, target: Target, version_span: Span) -> Self {
        ServerSet {
            kind,
            name,
            target: kind.target(target),
            version_span,
            platform: Platform::default(),
            topology: Topology::Standalone,
            topology_span: None,
            nodes: Vec::new(),
            all_nodes_resolved: true,
            listed_hosts: None,
            shared_settings: Arc::default(),
            doubts: Arc::default(),
            unknown_parts: BTreeSet::new(),
            users: Arc::default(),
            auth: None,
            certificate_user: None,
            tls: None,
            published_port: None,
            has_memory_limit: false,
            shares_data_dir: false,
            intent: Intent::default(),
        }
    }

    /// The set of a primary of which only a sentinel's lines are known, and so no server.
    pub fn watched(monitor: &Monitor, target: Target) -> Self {
        let name = Spanned::new(monitor.master_name.clone(), monitor.sentinel_set.span);
        ServerSet {
            topology: Topology::Sentinel { primary: 0, monitor: monitor.clone() },
            all_nodes_resolved: false,
            ..ServerSet::new(NodeKind::Server, name, target, monitor.sentinel_set.span)
        }
    }

    pub fn server<'m>(&'m self, node: &'m Node) -> Server<'m> {
        Server { set: self, node, config: &node.config }
    }

    pub fn servers(&self) -> impl Iterator<Item = Server<'_>> + Clone {
        self.nodes.iter().map(|node| self.server(node))
    }

    /// Gives the set and all of its nodes this layer of settings.
    pub fn share_settings(&mut self, settings: Settings) {
        self.shared_settings = Arc::new(settings);
        for node in &mut self.nodes {
            node.config.settings.shared = Arc::clone(&self.shared_settings);
        }
    }

    /// Changes the doubts about the set, and gives the result to all of its nodes.
    pub fn change_doubts(&mut self, change: impl FnOnce(&mut Doubts)) {
        change(Arc::make_mut(&mut self.doubts));
        for node in &mut self.nodes {
            node.config.doubts = Arc::clone(&self.doubts);
        }
    }

    /// Looks up a directive by any alias, and returns it with its canonical name in the target version.
    pub fn lookup_directive(&self, name: &str) -> Option<(&'static Directive, &'static str)> {
        let directive = directive(self.target, name)?;
        Some((directive, directive.at(self.target.versions.last)?.name))
    }

    /// Whether one of the settings is in doubt on any node, so that nothing that depends on it is known.
    pub fn is_unknown(&self, names: &[&str]) -> bool {
        let canonical = |name| self.lookup_directive(name).map_or(name, |(_, canonical)| canonical);
        !self.doubts.is_empty() && names.iter().any(|name| self.doubts.about(canonical(name)).is_some())
    }

    /// Whether one of the parts has an error, or could not be read.
    pub fn lacks(&self, parts: &[Part]) -> bool {
        parts.iter().any(|part| self.unknown_parts.contains(part))
    }

    /// Whether any setting or part has an error, or could not be read.
    pub fn has_gaps(&self) -> bool {
        self.doubts.has_gaps() || self.unknown_parts.iter().any(|part| *part != Part::Tls)
    }

    /// The first `maxmemory-policy` that starts with `prefix`, among the servers with a memory limit.
    pub fn find_eviction_policy(&self, prefix: &str) -> Option<Spanned<&'static str>> {
        for node in &self.nodes {
            let has_memory_limit = node.config.number(MAXMEMORY).is_some_and(|limit| limit > 0);
            if has_memory_limit
                && let Some(policy) = node.config.enum_value(MAXMEMORY_POLICY)
                && policy.starts_with(prefix)
            {
                return Some(Spanned::new(policy, node.setting_or_node_span(MAXMEMORY_POLICY)));
            }
        }
        None
    }

    /// How many bytes clients write to one primary per second, if declared. All primaries share the write rate.
    pub fn write_rate_per_primary(&self) -> Option<Spanned<u64>> {
        Some(self.intent.write_rate?.map(|rate| rate / self.primary_count().max(1) as u64))
    }

    /// Whether new users can use all channels: from `acl-pubsub-default`, or the default of the oldest target version.
    pub fn allows_all_channels_by_default(&self) -> bool {
        self.users.first().is_some_and(|user| user.dialect.channels_open)
    }

    /// The user and password that these sentinels send to the servers of a primary, unless its settings have others.
    pub fn login_for(&self, monitor: &Monitor) -> Option<&Login> {
        if monitor.uses_certificate { None } else { self.auth.as_ref() }
    }

    /// Whether its nodes are Redis or Valkey servers.
    pub fn is_server(&self) -> bool {
        self.kind == NodeKind::Server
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

    /// The port that replicas and sentinels connect to: the TLS port if replication uses TLS.
    pub fn replication_port(&self, node: &Node) -> u16 {
        if self.tls.is_some_and(|tls| tls.replication) { node.tls_port() } else { node.first_port() }
    }

    /// The pod that the Kubernetes Service for writers selects, whatever its role is. Only a set without Sentinel has one.
    pub fn pod_for_writers(&self) -> Option<&Node> {
        match self.topology {
            Topology::Replicated { .. } if self.platform.has_pods() => self.initial_primary(),
            _ => None,
        }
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
        match self.intent.purpose {
            Some(_) => self.is_declared_cache(),
            None => node.config.setting(MAXMEMORY_POLICY).is_some_and(Setting::evicts_any_key),
        }
    }

    /// Whether it has `purpose = "cache"`.
    pub fn is_declared_cache(&self) -> bool {
        self.intent.purpose.is_some_and(|purpose| purpose.value == Purpose::Cache)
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

    pub fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.id.0 == name)
    }
}
