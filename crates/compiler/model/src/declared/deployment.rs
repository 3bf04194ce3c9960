//! [`Deployment`]: a set of servers that a spec declares.

use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use cachewright_diagnostic::{Span, Spanned};
use cachewright_servers::names::{REPLICAOF, REQUIREPASS};

use crate::peers::Address;
use crate::spec::{DeploymentSpec, PinRole, SecretRef};
use crate::users::{DEFAULT_USER, Permissions};
use crate::{
    Backup, Derivation, Intent, Login, Managed, Model, Node, ServerSet, Service, Setting, Shard, Topology,
    User,
};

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

/// One table of a spec, such as `[redis.sessions]`: its [`ServerSet`], and what only a spec says about it.
#[derive(Debug, Clone)]
pub struct Deployment {
    pub set: ServerSet,
    /// Where a sentinel set names its engine, if it does. Other kinds are declared under their engine.
    pub engine_span: Option<Span>,
    /// A spec file was unreadable or had syntax errors, so a key that looks unset may not be.
    pub spec_partially_parsed: bool,
    /// The primary outside the spec from which all its nodes replicate.
    pub replica_of: Option<Address>,
    /// The user that replicas log in as with a password.
    pub replication: Option<Login>,
    /// The user that the `drift` command logs in as.
    pub observer: Option<Login>,
    /// `None` on a managed service, which makes its own.
    pub backup: Option<Backup>,
    pub service: Service,
    /// Set on a managed service.
    pub managed: Option<Managed>,
    pub spec: Arc<DeploymentSpec>,
}

impl Deref for Deployment {
    type Target = ServerSet;

    fn deref(&self) -> &ServerSet {
        &self.set
    }
}

impl DerefMut for Deployment {
    fn deref_mut(&mut self) -> &mut ServerSet {
        &mut self.set
    }
}

impl fmt::Display for Deployment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.set.fmt(f)
    }
}

impl Deployment {
    /// Gives a set what `spec` says about all of its servers. It is installed like the engine's package.
    pub fn new(mut set: ServerSet, spec: DeploymentSpec) -> Self {
        set.platform = spec.platform();
        set.shares_data_dir = spec.shares_data_dir();
        set.topology_span = spec.topology.map(|topology| topology.span);
        set.listed_hosts = spec.hosts.as_ref().map(|hosts| Spanned::new(hosts.len(), hosts.span));
        let write_rate = spec.write_rate.map(|rate| rate.map(|size| size.0));
        set.intent = Intent { purpose: spec.purpose, survives: spec.survives, write_rate };
        if let Some(container) = &spec.container {
            // Other platforms ignore `container.publish`.
            set.published_port = if set.platform.is_one_machine() { container.publish } else { None };
            set.has_memory_limit = set.platform.has_containers() && container.memory.is_some();
        }
        Deployment {
            service: Service::package_defaults(set.target.engine, &set.dir_name()),
            set,
            engine_span: None,
            spec_partially_parsed: false,
            replica_of: None,
            replication: None,
            observer: None,
            backup: None,
            managed: None,
            spec: Arc::new(spec),
        }
    }

    /// The name of the user that `replication` gives its replicas, with a password or a certificate.
    pub fn replication_user(&self) -> Option<&str> {
        match &self.replication {
            Some(login) => Some(login.user.as_ref().map_or(DEFAULT_USER, |user| user.as_str())),
            None => Some(self.certificate_user.as_ref()?),
        }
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
        let user =
            admin.or_else(|| self.users.iter().filter(|user| can_run_probes(user)).min_by_key(preference))?;
        Some((Some(&user.name.value), user.plain_password()))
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
        self.platform.has_plain_files() && has_roles
    }

    /// The user that `apply` logs in as. On servers, that is a declared one with all commands and keys, preferably named
    /// `admin`. On sentinels, it is the one that is derived from `auth`.
    pub fn admin(&self) -> Option<&User> {
        if self.is_sentinel() {
            return self.users.iter().find(|user| user.derived_from == Some(Derivation::SentinelAuth));
        }
        // `false` sorts first, so the user named `admin` wins.
        self.users.iter().filter(|user| is_admin(user)).min_by_key(|user| user.name.value != "admin")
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

/// Whether a script can log in as this user and run `INFO`.
fn can_run_probes(user: &User) -> bool {
    let permissions = user.permissions();
    // Otherwise adding or removing backups would change the login of the probes.
    user.derived_from != Some(Derivation::Backup)
        && permissions.enabled
        && permissions.allows("info", None)
        && (permissions.nopass || user.plain_password().is_some())
}

fn is_admin(user: &User) -> bool {
    let Permissions { enabled, nopass, root, .. } = user.permissions();
    let can_log_in = *enabled && (*nopass || user.plain_password().is_some());
    can_log_in
        && root.all_keys
        && ADMIN_COMMANDS.iter().all(|(command, subcommand)| root.allows(command, *subcommand))
}
