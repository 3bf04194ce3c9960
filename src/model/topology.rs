//! Hosts, nodes, shards, sentinels, and the deployments that they make up.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, OnceLock};

use crate::diagnostic::{At, Span};
use crate::servers::catalog::{Target, acl};
use crate::servers::text::acl::AclRule;
use crate::servers::value::Value;
use crate::spec::{
    HostSpec, Lint, McpSpec, MemcachedSpec, Named, Purpose, RedisSpec, SecretRef, SentinelsSpec, UserPassword,
};

use super::artifacts::OwnTemplates;
use super::keyspace::Keyspace;
use super::service::Service;
use super::settings::{Assigned, Setting, Settings};
use super::users::{Rights, rights};

/// A resolved spec.
#[derive(Debug, Clone)]
pub struct Model {
    /// False if the model was built from a server's own configuration files.
    pub has_spec: bool,
    /// The spec's name.
    pub name: String,
    /// The machines, by name.
    pub hosts: Vec<Host>,
    /// Redis and Valkey, by name.
    pub deployments: Vec<Deployment>,
    /// Sets of sentinels, by name.
    pub sentinels: Vec<SentinelSet>,
    /// Deployments of memcached, by name.
    pub memcached: Vec<Memcached>,
    /// The keyspaces without errors, by name.
    pub keyspaces: Vec<Keyspace>,
    /// The user's own templates, and the files rendered from them.
    pub own: OwnTemplates,
    /// Whether files for Prometheus and Grafana are wanted.
    pub monitoring: bool,
    /// What `.mcp.json` has, if it is wanted.
    pub mcp: Option<McpSpec>,
    /// Lint levels for the whole spec.
    pub lints: Named<Lint>,
    /// The span of the whole spec, for findings about everything.
    pub span: Span,
}

impl Model {
    /// The host with this id.
    pub fn host(&self, id: HostId) -> &Host {
        &self.hosts[id.0]
    }

    /// The machine of a host, by its address: hosts with the same address are one machine. Different loopback addresses
    /// stand for different machines, to try out a deployment on a single one.
    pub fn machine(&self, host: HostId) -> &str {
        match self.host(host).address.value.as_str() {
            "localhost" => "127.0.0.1",
            address => address,
        }
    }

    /// The deployments that a set of sentinels watches, each with the index of its initial primary and how it is
    /// watched.
    pub fn watches(&self, set: &SentinelSet) -> impl Iterator<Item = (&Deployment, usize, &Watch)> {
        self.deployments.iter().filter_map(|deployment| match &deployment.topology {
            Topology::Sentinel { primary, watch } if watch.set.value == set.name.value => {
                Some((deployment, *primary, watch))
            }
            _ => None,
        })
    }
}

/// A host, by its index in [`Model::hosts`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HostId(pub usize);

/// A machine.
#[derive(Debug, Clone)]
pub struct Host {
    /// Its name in the spec.
    pub name: At<String>,
    /// The address that others use: an IP address or a host name.
    pub address: At<String>,
    /// Its declaration in the spec.
    pub spec: HostSpec,
}

impl Host {
    /// Its zone, if one is declared.
    pub fn zone(&self) -> Option<&str> {
        self.spec.zone.as_ref().map(|zone| zone.value.as_str())
    }

    /// The address, if it is an IP address.
    pub fn ip(&self) -> Option<std::net::IpAddr> {
        self.address.value.parse().ok()
    }

    /// Whether the address is a loopback address.
    pub fn is_loopback(&self) -> bool {
        self.address.value == "localhost" || self.ip().is_some_and(|ip| ip.is_loopback())
    }
}

/// The name of a node and of its folder: the host's name, or `HOST-PORT` in clusters and if a deployment has several
/// nodes on one host. It does not change with edits elsewhere.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub String);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A deployment of Redis or Valkey.
#[derive(Debug, Clone)]
pub struct Deployment {
    /// Its name.
    pub name: At<String>,
    /// Engine, versions and build.
    pub target: Target,
    /// The place where the version is set.
    pub version_span: Span,
    /// How its nodes work together.
    pub topology: Topology,
    /// The settings that its nodes share.
    pub shared: Arc<Settings>,
    /// Its nodes, in the order of the spec's hosts; in a cluster by shard, the initial primary first.
    pub nodes: Vec<Node>,
    /// Whether all nodes of the spec are there. If not, the cause is already reported, and conclusions from the nodes
    /// would be wrong.
    pub complete: bool,
    /// A text of the spec had syntax errors or could not be read, so a missing setting proves nothing.
    pub lossy: bool,
    /// Its ACL users by name, including `default`; empty if none are declared.
    pub users: Vec<User>,
    /// The user that replicas log in as.
    pub replication: Option<Login>,
    /// The user that drift logs in as.
    pub observer: Option<Login>,
    /// Certificates, and which connections use TLS.
    pub tls: Option<Tls>,
    /// How its servers run on their hosts.
    pub service: Service,
    /// Its declaration in the spec.
    pub spec: Arc<RedisSpec>,
    /// The names of directives with invalid values, and of `survives` and `replicas` if they could not be read. Later
    /// rules ignore them.
    pub invalid: BTreeSet<String>,
}

impl Deployment {
    /// Every setting of one node, by name.
    pub fn settings<'d>(&'d self, node: &'d Node) -> impl Iterator<Item = &'d Setting> {
        self.shared.overlaid(&node.own)
    }

    /// One setting of one node.
    pub fn setting<'d>(&'d self, node: &'d Node, name: &str) -> Option<&'d Setting> {
        node.own.get(name).or_else(|| self.shared.get(name))
    }

    /// The rights of a user on the first of its versions. They are computed once.
    pub fn rights<'u>(&self, user: &'u User) -> &'u Rights {
        user.rights.get_or_init(|| {
            let rules = user.rules.iter().map(|rule| &rule.value);
            rights(rules, self.target, self.target.versions.first, self.channels_open())
        })
    }

    /// Whether new users can use all channels: from `acl-pubsub-default`, or the default of the first version.
    pub fn channels_open(&self) -> bool {
        let set = self.shared.get("acl-pubsub-default").map(|setting| &setting.value);
        if let Some(Assigned::Value(Value::Word(word))) = set {
            return *word == "allchannels";
        }
        let known = acl::behaviour(self.target, self.target.versions.first);
        known.is_some_and(|behaviour| behaviour.channels_open)
    }

    /// Whether servers hold copies of each other's data.
    pub fn has_replicas(&self) -> bool {
        match &self.topology {
            Topology::Standalone => false,
            Topology::Replicated { .. } | Topology::Sentinel { .. } => self.nodes.len() > 1,
            Topology::Cluster { shards } => shards.iter().any(|shard| !shard.replicas.is_empty()),
        }
    }

    /// How many bytes clients write to one primary per second, if declared. All primaries share the write rate.
    pub fn write_rate(&self) -> Option<At<u64>> {
        let rate = self.spec.write_rate?;
        Some(At::new(rate.value.0 / self.primaries().max(1) as u64, rate.span))
    }

    /// The bus connections of a cluster node: one to and one from each other node (`clusterLink` in cluster.h). They
    /// count against `maxclients` (`acceptCommonHandler` in networking.c).
    pub fn bus_links(&self) -> u64 {
        match self.topology {
            Topology::Cluster { .. } => 2 * self.nodes.len().saturating_sub(1) as u64,
            _ => 0,
        }
    }

    /// Whether the spec says that all its data can be computed again.
    pub fn is_cache(&self) -> bool {
        self.spec.purpose.is_some_and(|purpose| purpose.value == Purpose::Cache)
    }

    /// The number of servers that share its data.
    pub fn primaries(&self) -> usize {
        match &self.topology {
            Topology::Standalone => self.nodes.len(),
            Topology::Replicated { .. } | Topology::Sentinel { .. } => 1,
            Topology::Cluster { shards } => shards.len(),
        }
    }

    /// The user with a name.
    pub fn user(&self, name: &str) -> Option<&User> {
        self.users.iter().find(|user| user.name.value == name)
    }

    /// The node with a name.
    pub fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.id.0 == name)
    }
}

/// How the nodes of a deployment work together. Numbers are indexes in [`Deployment::nodes`].
#[derive(Debug, Clone)]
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
        /// The sentinels that watch it.
        watch: Watch,
    },
    /// A cluster with shards.
    Cluster {
        /// The shards, in order.
        shards: Vec<Shard>,
    },
}

impl Topology {
    /// The initial primary of a node, which may be the node itself, and its shard.
    pub fn place(&self, node: usize) -> (usize, Option<&Shard>) {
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

    /// Its name in the spec.
    pub const fn name(&self) -> &'static str {
        match self {
            Topology::Standalone => "standalone",
            Topology::Replicated { .. } => "replicated",
            Topology::Sentinel { .. } => "sentinel",
            Topology::Cluster { .. } => "cluster",
        }
    }
}

/// How a set of sentinels watches a deployment.
#[derive(Debug, Clone)]
pub struct Watch {
    /// The set's name.
    pub set: At<String>,
    /// How many sentinels must agree.
    pub quorum: At<i64>,
    /// The name of the deployment in Sentinel and its clients.
    pub master_name: String,
    /// Sentinel's settings for it, by option.
    pub settings: Settings,
}

/// The number of a shard, counted from 1. It does not change when other shards are added or removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardId(pub u16);

/// A shard of a cluster. Nodes are indexes in [`Deployment::nodes`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shard {
    /// Its number.
    pub id: ShardId,
    /// The initial primary.
    pub primary: usize,
    /// The initial replicas.
    pub replicas: Vec<usize>,
    /// Its slots.
    pub slots: Slots,
}

/// Slots of a cluster, 0 to 16383, as sorted ranges that do not touch.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Slots(pub Vec<SlotRange>);

/// Slots from first to last, both included.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SlotRange {
    /// The first slot.
    pub first: u16,
    /// The last slot.
    pub last: u16,
}

impl fmt::Display for Slots {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, range) in self.0.iter().enumerate() {
            let comma = if at == 0 { "" } else { "," };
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
    /// Its name.
    pub id: NodeId,
    /// The machine.
    pub host: HostId,
    /// The place in the spec that puts it there.
    pub span: Span,
    /// The port for clients: the TLS port if no plain one is open.
    pub port: u16,
    /// The settings that differ from the shared ones; for a memcached, all of them.
    pub own: Settings,
}

/// An ACL user.
#[derive(Debug, Clone)]
pub struct User {
    /// Its name, at the place that declares it or that it is derived from.
    pub name: At<String>,
    /// Its passwords.
    pub passwords: Vec<At<UserPassword>>,
    /// Its rules in order, `on` or `off` first, without passwords. Each has the place where it is written or that it
    /// is derived from.
    pub rules: Vec<At<AclRule>>,
    /// Whether all of its rules are valid. If not, the cause is already reported, and its rights are unknown.
    pub complete: bool,
    /// What it is derived from; `None` if the spec declares it.
    pub derived: Option<super::origin::Derivation>,
    /// Its rights, computed on demand by [`Deployment::rights`].
    rights: OnceLock<Rights>,
}

impl User {
    /// A user whose rules are all known.
    pub(crate) fn new(
        name: At<String>,
        passwords: Vec<At<UserPassword>>,
        rules: Vec<At<AclRule>>,
        derived: Option<super::origin::Derivation>,
    ) -> Self {
        User { name, passwords, rules, complete: true, derived, rights: OnceLock::new() }
    }

    /// A password to log in with: not one of which only the hash is known.
    pub fn plain_password(&self) -> Option<&SecretRef> {
        self.passwords.iter().find(|password| !password.value.hashed).map(|password| &password.value.secret)
    }
}

/// The credentials that a server logs in with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    /// The user; `None` means the default user.
    pub user: Option<At<String>>,
    /// The password.
    pub password: At<SecretRef>,
}

/// TLS of a deployment or a set of sentinels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tls {
    /// Whether a plain port stays open too.
    pub plain_too: bool,
    /// Whether replication uses TLS.
    pub replication: bool,
    /// Whether the cluster bus uses TLS.
    pub cluster_bus: bool,
    /// Where it is declared.
    pub span: Span,
}

/// A set of sentinels.
#[derive(Debug, Clone)]
pub struct SentinelSet {
    /// Its name.
    pub name: At<String>,
    /// Engine, versions and build.
    pub target: Target,
    /// The place where the version is set.
    pub version_span: Span,
    /// The plain directives that its sentinels share (`port`, `loglevel`).
    pub shared: Arc<Settings>,
    /// Sentinel's own settings for the whole sentinel.
    pub global: Settings,
    /// Sentinel's own settings of single sentinels; see [`SentinelSet::globals`].
    pub own_global: BTreeMap<NodeId, Settings>,
    /// The sentinels.
    pub nodes: Vec<Sentinel>,
    /// The user that they log in as on the servers that they watch.
    pub auth: Option<Login>,
    /// The user that drift logs in as on the sentinels.
    pub observer: Option<Login>,
    /// Their ACL users by name, including `default`; empty without an observer.
    pub users: Vec<User>,
    /// Certificates, and which connections use TLS.
    pub tls: Option<Tls>,
    /// How its servers run on their hosts.
    pub service: Service,
    /// Its declaration in the spec.
    pub spec: Arc<SentinelsSpec>,
    /// Directives with invalid values.
    pub invalid: BTreeSet<String>,
}

impl SentinelSet {
    /// The output folder of a set of sentinels. No deployment can have the same name.
    pub fn folder(name: &str) -> String {
        format!("sentinels-{name}")
    }

    /// Sentinel's own settings of one sentinel, by name.
    pub fn globals(&self, sentinel: &Sentinel) -> Vec<&Setting> {
        match self.own_global.get(&sentinel.id) {
            Some(own) => self.global.overlaid(own).collect(),
            None => self.global.list().collect(),
        }
    }

    /// Every plain directive of one sentinel, by name.
    pub fn settings<'s>(&'s self, sentinel: &'s Sentinel) -> impl Iterator<Item = &'s Setting> {
        self.shared.overlaid(&sentinel.own)
    }

    /// One plain directive of one sentinel.
    pub fn setting<'s>(&'s self, sentinel: &'s Sentinel, name: &str) -> Option<&'s Setting> {
        sentinel.own.get(name).or_else(|| self.shared.get(name))
    }
}

/// A sentinel has the same fields as a server.
pub type Sentinel = Node;

/// A deployment of memcached.
#[derive(Debug, Clone)]
pub struct Memcached {
    /// Its name.
    pub name: At<String>,
    /// Engine, versions and build.
    pub target: Target,
    /// The place where the version is set.
    pub version_span: Span,
    /// Its servers.
    pub nodes: Vec<Node>,
    /// How its servers run on their hosts.
    pub service: Service,
    /// Its declaration in the spec.
    pub spec: Arc<MemcachedSpec>,
    /// Options with invalid values.
    pub invalid: BTreeSet<String>,
    /// Options whose value memcached does not read as written. They are reported.
    pub doubtful: BTreeSet<String>,
}
