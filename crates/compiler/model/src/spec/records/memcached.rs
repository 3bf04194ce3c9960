//! A deployment of memcached.

use cachewright_diagnostic::Spanned;
use cachewright_servers::catalog::VersionRange;

use super::common::{BuildSpec, ConfigTable, Lint, NodeSpec, ObserverSpec, Purpose};
use super::deployment::DeploymentSpec;
use super::platform::{ContainerSpec, Platform};
use super::service::ServiceSpec;
use crate::spec::decode::record;
use crate::spec::host_paths::HostPath;
use crate::spec::scalars::Port;

record! {
    /// Memcached servers with the same settings.
    "a memcached deployment"
    pub struct MemcachedSpec {
        /// The version, `"1.6"` or a patch such as `"1.6.18"`.
        version: required VersionRange,
        /// Where it runs (the spec's `platform` if absent).
        platform: optional Platform,
        /// Its hosts: addresses, names under `hosts`, ranges or groups, each with an optional `:PORT`.
        /// A host can be listed several times.
        hosts: optional Vec<Spanned<String>>,
        /// The number of servers, on platforms without hosts (as many as `hosts` lists if absent, or 1).
        #[validate(range(min = 1, max = 1000, message = "1 to 1000 servers"))]
        count: optional i64,
        /// The port of its nodes (11211 if absent); further nodes on the same host count up from it.
        port: optional Port,
        /// What the servers were compiled with, if it differs from the usual build.
        build: optional BuildSpec,
        /// The directory on the host where rendered files are installed, one directory for each node
        /// (`/etc/cachewright/NAME` if absent).
        install_dir: optional HostPath,
        /// The system user and the binary that run the servers.
        service: optional ServiceSpec,
        /// The image, with Compose or Kubernetes.
        container: optional ContainerSpec,
        /// The login of `drift` and `analyze`, with `auth-file` or `enable-sasl`. You must also add it to that file, or
        /// to SASL.
        observer: optional ObserverSpec,
        /// What its data is for.
        purpose: optional Purpose,
        /// The profiles that it uses: names under `profiles`. Later ones override earlier ones.
        profiles: optional Vec<Spanned<String>>,
        /// Options, by memcached's long names.
        config: optional ConfigTable,
    }
    maps {
        /// Options of single nodes, by node name or by a range of names.
        nodes: NodeSpec,
        /// Lint levels for this deployment, by rule name. They override the spec's.
        lints: Lint,
    }
}

impl From<MemcachedSpec> for DeploymentSpec {
    fn from(spec: MemcachedSpec) -> Self {
        DeploymentSpec {
            version: spec.version,
            platform: spec.platform,
            hosts: spec.hosts,
            count: spec.count,
            port: spec.port,
            build: spec.build,
            install_dir: spec.install_dir,
            service: spec.service,
            container: spec.container,
            observer: spec.observer,
            purpose: spec.purpose,
            profiles: spec.profiles,
            config: spec.config,
            nodes: spec.nodes,
            lints: spec.lints,
            ..DeploymentSpec::default()
        }
    }
}
