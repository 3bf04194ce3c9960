//! A deployment of Redis or Valkey.

use cachewright_diagnostic::{Spanned, closest_match};
use cachewright_servers::catalog::image::official_image;
use cachewright_servers::catalog::{Release, VersionRange};

use super::backup::BackupSpec;
use super::common::{
    BuildSpec, ConfigTable, Lint, NodeSpec, ObserverSpec, Purpose, ReplicationSpec, Survives, TlsSpec,
};
use super::module::DeclaredModule;
use super::platform::{ContainerSpec, ManagedSpec, Platform};
use super::proxy::ProxySpec;
use super::sentinels::ServerEngine;
use super::service::ServiceSpec;
use crate::spec::Seconds;
use crate::spec::decode::{Decode, Decoder, choice, record, report_invalid, report_wrong_type};
use crate::spec::host_paths::{DataDir, HostPath};
use crate::spec::raw::{RawNode, RawTable, RawValue};
use crate::spec::scalars::{ByteSize, OneOrMany, Port, UserPassword};
use crate::spec::shape::{DescribeSyntax, Scalar, ScalarSyntax, Shape};

record! {
    /// Servers of one engine and version that belong together.
    "a deployment"
    pub struct DeploymentSpec {
        /// The version: a minor (`"7.2"`, any patch of it) or a patch (`"7.2.6"`).
        version: required VersionRange,
        /// How its nodes work together (`"standalone"` if absent).
        topology: optional TopologyKind,
        /// Where it runs (the spec's `platform` if absent).
        platform: optional Platform,
        /// The port of its nodes (6379 if absent); further nodes on the same host count up from it.
        port: optional Port,
        /// The hosts of a standalone or cluster deployment: addresses, names under `hosts`, ranges or groups, each with
        /// an optional `:PORT`. A host can be listed several times.
        hosts: optional Vec<Spanned<String>>,
        /// The number of standalone servers, on platforms without hosts (as many as `hosts` lists if absent, or 1).
        #[validate(range(min = 1, max = 1000, message = "1 to 1000 servers"))]
        count: optional i64,
        /// The host of the first primary in a replicated or sentinel deployment. Later, failovers decide.
        initial_primary: optional String,
        /// The replicas' hosts, as in `hosts`. In a cluster and on platforms without hosts, the number of replicas of each primary (0
        /// if absent).
        replicas: optional Replicas,
        /// The number of shards of a cluster.
        #[validate(range(min = 1, max = 1000, message = "1 to 1000 shards"))]
        shards: optional i64,
        /// The sentinels that watch it, in a sentinel deployment.
        sentinel: optional SentinelTable,
        /// A primary outside the spec, from which all its servers replicate: for a standby, or to move in. To cut over,
        /// remove this key and run `apply`.
        replica_of: optional ReplicaOfSpec,
        /// The user that replicas log in as on their primary. Its permissions are derived.
        replication: optional ReplicationSpec,
        /// The user that `drift` logs in as. Its permissions are derived.
        observer: optional ObserverSpec,
        /// Regular backups, which `cachewright restore` brings back.
        backup: optional BackupSpec,
        /// Certificates, and which connections use TLS.
        tls: optional TlsSpec,
        /// What the servers were compiled with, if it differs from the usual build.
        build: optional BuildSpec,
        /// The modules that its servers load, such as `["json", "search"]`. A table gives a `path` or `args`.
        modules: optional Vec<Spanned<DeclaredModule>>,
        /// The directory for data on the host (if absent, `/var/lib/ENGINE/NAME-PORT`, and none in plain files). Nodes
        /// whose names end in their port get their own directory in it, except in plain files.
        data_dir: optional DataDir,
        /// Whether others use the data directory too, such as more servers or a backup job (false if absent). It must
        /// then exist and keeps its mode, and its group can read the data files.
        data_dir_shared: optional bool,
        /// The directory on the host where rendered files are installed, one directory for each node
        /// (`/etc/cachewright/NAME` if absent).
        install_dir: optional HostPath,
        /// The system user and the binary that run the servers.
        service: optional ServiceSpec,
        /// The image and volumes, with Compose or Kubernetes.
        container: optional ContainerSpec,
        /// The node type and endpoint, on a managed service.
        managed: optional ManagedSpec,
        /// The failure that the deployment must survive. `check` verifies that it does (not checked if absent).
        survives: optional Survives,
        /// What its data is for.
        purpose: optional Purpose,
        /// How many bytes clients write per second: a number, or a string such as `"5mb"`.
        write_rate: optional ByteSize,
        /// The profiles that it uses: names under `profiles`. Later ones override earlier ones.
        profiles: optional Vec<Spanned<String>>,
        /// Server settings, with the names of the configuration file.
        config: optional ConfigTable,
    }
    maps {
        /// Settings of single nodes, by node name or by a range of names.
        nodes: NodeSpec,
        /// ACL users, by name. If any are declared, the default user is off unless it is declared too.
        users: UserSpec,
        /// The pinned host, port and role of each node of a cluster, by node name. `place -o` generates this table.
        pins: PinSpec,
        /// Lint levels for this deployment, by rule name. They override the spec's.
        lints: Lint,
    }
}

impl DeploymentSpec {
    /// In a shared data directory, a node's [`Self::work_dir`] is named with this prefix and its port:
    /// `cachewright-6379`.
    pub const WORK_DIR_PREFIX: &str = "cachewright-";

    /// The modules listed in `modules`.
    pub fn declared_modules(&self) -> &[Spanned<DeclaredModule>] {
        self.modules.as_ref().map_or_default(|modules| modules.value.as_slice())
    }

    /// Whether its servers may have modules that it does not list.
    pub fn may_have_any_module(&self) -> bool {
        self.build.as_ref().and_then(|build| build.modules).is_some_and(|modules| modules.value)
    }

    /// The image of its containers.
    pub fn image(&self, release: Release) -> String {
        match self.container.as_ref().and_then(|container| container.image.as_ref()) {
            Some(image) => image.value.clone(),
            None => {
                let needs_bundled_modules =
                    self.declared_modules().iter().any(|module| module.path().is_none());
                official_image(release, needs_bundled_modules)
            }
        }
    }

    /// For how many days a managed service keeps its snapshots, if the spec says so in `backup` or in `managed`.
    pub fn snapshot_days(&self) -> Option<Spanned<i64>> {
        let Some(backup) = &self.backup else { return self.managed.as_ref()?.snapshot_days };
        let keep = backup.keep.unwrap_or(Spanned::new(BackupSpec::DEFAULT_KEEP, backup.span));
        Some(keep.map(|keep| keep.0.div_ceil(Seconds::DAY).cast_signed()))
    }

    /// Where it runs, once lowering has copied the spec's `platform` into it.
    pub(crate) fn platform(&self) -> Platform {
        self.platform.map_or_else(Platform::default, |platform| platform.value)
    }

    /// The hosts that it lists, under any key.
    pub(crate) fn host_entries(&self) -> Vec<&Spanned<String>> {
        let mut entries = Vec::from_iter(&self.initial_primary);
        if let Some(hosts) = &self.hosts {
            entries.extend(&hosts.value);
        }
        if let Some(Replicas::Hosts(hosts)) = self.replicas.as_deref() {
            entries.extend(hosts);
        }
        entries
    }

    pub fn shares_data_dir(&self) -> bool {
        self.data_dir_shared.is_some_and(|is_shared| is_shared.value)
    }

    /// The directory of a node's working file, users and secrets. In a shared data directory, each node has a private
    /// one. Only the port names it, so that it stays when the deployment gets another name or engine.
    pub fn work_dir(&self, data_dir: &str, port: u16) -> String {
        if self.shares_data_dir() {
            format!("{}/{}{port}", data_dir.trim_end_matches('/'), Self::WORK_DIR_PREFIX)
        } else {
            data_dir.to_owned()
        }
    }
}

choice! {
    /// How the nodes of a deployment work together.
    "a topology"
    pub enum TopologyKind {
        /// Independent servers.
        Standalone = "standalone",
        /// A primary with replicas. Failover is manual.
        Replicated = "replicated",
        /// A primary with replicas. Sentinel does the failover.
        Sentinel = "sentinel",
        /// A cluster with shards.
        Cluster = "cluster",
    }
}

record! {
    /// A primary that someone else runs. The servers log in there with `replication`, and use TLS if
    /// `tls.replication` says so.
    "an outside primary"
    pub struct ReplicaOfSpec {
        /// `HOST:PORT`, as the servers reach it (port 6379 if absent).
        address: required String,
        /// The version that it runs. `check` verifies that the servers can replicate from it.
        version: required VersionRange,
        /// Its product (that of the deployment if absent).
        engine: optional ServerEngine,
    }
}

/// The value of `replicas`: hosts, or a number per shard.
#[derive(Debug, Clone, PartialEq)]
pub enum Replicas {
    /// The replicas' hosts.
    Hosts(Vec<Spanned<String>>),
    /// The number of replicas of each shard.
    PerShard(u16),
}

/// How many replicas a shard can have.
const MAX_REPLICAS: u16 = 100;

impl DescribeSyntax for Replicas {
    fn shape() -> Shape {
        const PER_SHARD: &Scalar = &Scalar {
            name: "number of replicas",
            doc: "The number of replicas of each shard.",
            forms: &[ScalarSyntax::Integer(0, MAX_REPLICAS as i64)],
        };
        Shape::AnyOf(vec![Vec::<Spanned<String>>::shape(), Shape::Scalar(PER_SHARD)])
    }
}

impl Decode for Replicas {
    const EXPECTED: &'static str = "a list of hosts, or a number";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        match &node.value {
            RawValue::List(items) => match items.iter().find(|item| item.value.as_table().is_some()) {
                Some(table) => {
                    let help = "write only its host here, and its settings in `nodes.\"HOST\".config`";
                    report_invalid(table.span, "a replica is a host, not a table", help, decoder)
                }
                None => Vec::decode(node, decoder).map(Replicas::Hosts),
            },
            RawValue::Integer(number) => match u16::try_from(*number) {
                Ok(number) if number <= MAX_REPLICAS => Some(Replicas::PerShard(number)),
                _ => {
                    let title = format!("`replicas` cannot be {number}");
                    let help = format!("write a number from 0 to {MAX_REPLICAS}");
                    report_invalid(node.span, title, &help, decoder)
                }
            },
            _ => report_wrong_type(node, Self::EXPECTED, decoder),
        }
    }
}

record! {
    /// Which sentinels watch a deployment. Sentinel's settings for it (`down-after-milliseconds` and so on) go into
    /// the same table.
    "a deployment's sentinel table"
    pub struct MonitorSpec {
        /// The set of sentinels, a name under `sentinels`.
        set: required String,
        /// How many sentinels must agree that the primary is down.
        quorum: required i64,
        /// The name of the deployment in Sentinel and its clients (its own name if absent).
        master_name: optional String,
        /// Asks for one address that leads to the current primary, for clients that only take a host and a port.
        proxy: optional ProxySpec,
    }
}

/// Which sentinels monitor a deployment, and with which settings.
#[derive(Debug, Clone, PartialEq)]
pub struct SentinelTable {
    /// The name of the sentinel set.
    pub sentinel_set: Option<Spanned<String>>,
    /// How many sentinels must agree that the primary is down.
    pub quorum: Option<Spanned<i64>>,
    /// The name of the deployment in Sentinel and its clients.
    pub master_name: Option<Spanned<String>>,
    pub proxy: Option<Spanned<ProxySpec>>,
    /// Sentinel's settings for it (`down-after-milliseconds` and so on).
    pub settings: ConfigTable,
}

impl DescribeSyntax for SentinelTable {
    fn shape() -> Shape {
        Shape::WithSentinelSettings(MonitorSpec::RECORD)
    }
}

impl Decode for SentinelTable {
    const EXPECTED: &'static str = "a table, `{ set = \"main\", quorum = 2 }`";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let RawValue::Table(table) = &node.value else {
            return report_wrong_type(node, Self::EXPECTED, decoder);
        };
        let (monitor_keys, settings) = split_sentinel_table(table);
        let monitor_keys = RawNode { value: RawValue::Table(monitor_keys), span: node.span };
        let settings = RawNode { value: RawValue::Table(settings), span: node.span };

        let MonitorSpec { set, quorum, master_name, proxy } = MonitorSpec::decode(&monitor_keys, decoder)?;
        let settings = ConfigTable::decode(&settings, decoder)?;
        Some(SentinelTable { sentinel_set: set, quorum, master_name, proxy, settings })
    }
}

/// Splits a `sentinel` table into the keys of [`MonitorSpec`], and Sentinel's own settings.
fn split_sentinel_table(table: &RawTable) -> (RawTable, RawTable) {
    let record = MonitorSpec::RECORD;
    let mut monitor_keys = RawTable::default();
    let mut settings = RawTable::default();
    for (key, entry) in &table.entries {
        // A key may be a setting of Sentinel, so it only counts as misspelled if the key that it resembles is missing.
        let is_typo = closest_match(key, record.keys()).is_some_and(|similar| table.get(similar).is_none());
        let part = if record.has_key(key) || is_typo { &mut monitor_keys } else { &mut settings };
        part.entries.insert(key.clone(), entry.clone());
    }
    for unset in &table.unset {
        let part = if record.has_key(&unset.name.value) { &mut monitor_keys } else { &mut settings };
        part.unset.push(unset.clone());
    }
    (monitor_keys, settings)
}

record! {
    /// An ACL user.
    "a user"
    pub struct UserSpec {
        /// Its password, such as `password.env = "NAME"`. While you rotate it, write a list of two.
        password: optional OneOrMany<UserPassword>,
        /// Its ACL rules: a string with spaces between them, or a list. They follow those that are derived from its
        /// keyspaces and libraries.
        rules: optional OneOrMany<String>,
        /// The library that logs in as this user, or a list. The user gets the permissions that the library needs.
        library: optional OneOrMany<LibraryName>,
        /// Whether it can log in (true if absent).
        enabled: optional bool,
        /// The keyspaces that it reads and writes. `render` generates a client for them.
        keyspaces: optional Vec<Spanned<String>>,
        /// The keyspaces that it only reads.
        reads: optional Vec<Spanned<String>>,
        /// How many connections one process opens to a server at most (20 if absent).
        #[validate(range(min = 1, max = 100_000, message = "1 to 100,000 connections"))]
        pool_size: optional i64,
        /// How many processes log in as this user (1 if absent).
        #[validate(range(min = 1, max = 1_000_000, message = "1 to 1,000,000 processes"))]
        processes: optional i64,
    }
}

choice! {
    /// A library whose required ACL permissions cachewright knows.
    "a library"
    pub enum LibraryName {
        /// Any ordinary client library, such as redis-py, ioredis or Jedis. `rules` names its keys.
        Client = "client",
        /// Background jobs for Ruby.
        Sidekiq = "sidekiq",
        /// Tasks for Python, as broker and as result backend.
        Celery = "celery",
        /// Jobs for Python.
        Rq = "rq",
        /// Jobs for Node.js and Python.
        Bullmq = "bullmq",
        /// Django's built-in cache backend.
        Django = "django",
        /// The exporter for Prometheus.
        RedisExporter = "redis-exporter",
    }
}

record! {
    /// Where a node of a cluster is pinned.
    "a pin"
    pub struct PinSpec {
        /// The host, a name under `hosts`.
        host: required String,
        /// The port.
        port: required Port,
        /// The shard, counted from 1.
        #[validate(range(min = 1, max = 1000, message = "a shard, counted from 1"))]
        shard: required i64,
        /// The initial role. Later, failovers decide.
        role: required PinRole,
        /// The slots of the shard, such as `"0-5460"`, on the pin of its initial primary.
        slots: optional String,
    }
}

choice! {
    /// The initial role of a node.
    "a role"
    pub enum PinRole {
        /// The primary.
        Primary = "primary",
        /// A replica.
        Replica = "replica",
    }
}
