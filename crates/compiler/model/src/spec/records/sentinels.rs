//! A sentinel set, shared by the deployments that it monitors.

use cachewright_diagnostic::Spanned;
use cachewright_servers::catalog::{Engine, VersionRange};

use super::common::{BuildSpec, ConfigTable, CredentialsSpec, Lint, NodeSpec, ObserverSpec, TlsSpec};
use super::deployment::DeploymentSpec;
use super::platform::{ContainerSpec, Platform};
use super::service::ServiceSpec;
use crate::spec::decode::{choice, record};
use crate::spec::host_paths::{DataDir, HostPath};
use crate::spec::scalars::Port;

record! {
    /// Sentinels that watch deployments together.
    "a set of sentinels"
    pub struct SentinelsSpec {
        /// The product (if absent, that of the deployments that they watch).
        engine: optional ServerEngine,
        /// The version: a minor (`"7.2"`) or a patch (`"7.2.6"`).
        version: required VersionRange,
        /// Where they run (the spec's `platform` if absent).
        platform: optional Platform,
        /// Their hosts: addresses, names under `hosts`, ranges or groups, each with an optional `:PORT`.
        /// A host can be listed several times.
        hosts: optional Vec<Spanned<String>>,
        /// Their number, on platforms without hosts (as many as `hosts` lists if absent, or 3).
        #[validate(range(min = 1, max = 1000, message = "1 to 1000 servers"))]
        count: optional i64,
        /// The port (26379 if absent); further sentinels on the same host count up from it.
        port: optional Port,
        /// The user that they log in as on the servers that they watch. Its permissions are derived. If they have a
        /// `requirepass`, they and `apply` also log in to the sentinels as this user (6.2 and later), and clients can only
        /// look up servers and subscribe.
        auth: optional CredentialsSpec,
        /// The user that `drift` logs in as on the sentinels (6.2 and later). Its permissions are derived.
        observer: optional ObserverSpec,
        /// Certificates, and which connections use TLS.
        tls: optional TlsSpec,
        /// What they were compiled with, if it differs from the usual build.
        build: optional BuildSpec,
        /// The directory with their file (if absent, `/var/lib/ENGINE/sentinel-NAME-PORT`, and none in plain files).
        /// Nodes whose names end in their port get their own directory in it, except in plain files.
        data_dir: optional DataDir,
        /// The directory on the host where rendered files are installed, one directory for each node
        /// (`/etc/cachewright/sentinels-NAME` if absent).
        install_dir: optional HostPath,
        /// The system user and the binary that run the sentinels.
        service: optional ServiceSpec,
        /// The image and volumes, with Compose or Kubernetes.
        container: optional ContainerSpec,
        /// Settings of sentinel.conf that apply to the whole sentinel.
        config: optional ConfigTable,
    }
    maps {
        /// Settings of single nodes, by node name or by a range of names.
        nodes: NodeSpec,
        /// Lint levels for this set, by rule name. They override the spec's.
        lints: Lint,
    }
}

impl From<SentinelsSpec> for DeploymentSpec {
    /// Keeps the keys that all deployments have. `engine` and `auth` are only for sentinels.
    fn from(spec: SentinelsSpec) -> Self {
        DeploymentSpec {
            version: spec.version,
            platform: spec.platform,
            hosts: spec.hosts,
            count: spec.count,
            port: spec.port,
            observer: spec.observer,
            tls: spec.tls,
            build: spec.build,
            data_dir: spec.data_dir,
            install_dir: spec.install_dir,
            service: spec.service,
            container: spec.container,
            config: spec.config,
            nodes: spec.nodes,
            lints: spec.lints,
            ..DeploymentSpec::default()
        }
    }
}

choice! {
    /// The products that have replicas and sentinels.
    "a server engine"
    pub enum ServerEngine {
        /// Redis.
        Redis = "redis",
        /// Valkey.
        Valkey = "valkey",
    }
}

impl From<ServerEngine> for Engine {
    fn from(engine: ServerEngine) -> Self {
        match engine {
            ServerEngine::Redis => Engine::Redis,
            ServerEngine::Valkey => Engine::Valkey,
        }
    }
}
