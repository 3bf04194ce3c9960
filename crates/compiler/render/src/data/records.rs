//! The template data for nodes, deployments and the whole spec.

use std::collections::BTreeMap;

use super::{SharedValue, record};

record! {
    /// The variables of a template with `per = "node"`.
    pub(crate) struct PerNode<'a> {
        /// The version of these records: 1.
        pub(crate) format: u32,
        /// The spec's name.
        pub(crate) spec: &'a str,
        /// The node.
        pub(crate) node: SharedValue<NodeData>,
        /// Its deployment or set of sentinels, with all nodes.
        pub(crate) deployment: SharedValue<DeploymentData>,
    }
}

record! {
    /// The variables of a template with `per = "deployment"`.
    pub(crate) struct PerDeployment<'a> {
        /// The version of these records: 1.
        pub(crate) format: u32,
        /// The spec's name.
        pub(crate) spec: &'a str,
        /// The deployment or set of sentinels, with its nodes.
        pub(crate) deployment: SharedValue<DeploymentData>,
    }
}

record! {
    /// The variables of a template with `per = "architecture"`.
    pub(crate) struct PerArchitecture<'a> {
        /// The version of these records: 1.
        pub(crate) format: u32,
        /// The spec's name.
        pub(crate) spec: &'a str,
        /// The machines, by name.
        pub(crate) hosts: Vec<HostData>,
        /// The deployments of Redis, Valkey and memcached, by name.
        pub(crate) deployments: Vec<SharedValue<DeploymentData>>,
        /// The sets of sentinels, by name.
        pub(crate) sentinels: Vec<SharedValue<DeploymentData>>,
    }
}

record! {
    /// A Redis, Valkey, memcached or Sentinel server.
    pub(crate) struct NodeData {
        /// The host name, or `HOST-PORT` in clusters and if several nodes of a deployment share a host.
        pub(crate) name: String,
        /// The name of its deployment or set of sentinels.
        pub(crate) deployment: String,
        /// The directory of its deployment in the output; its own files are in `OUTPUT_DIR/NAME`.
        pub(crate) output_dir: String,
        /// `redis`, `valkey`, `memcached` or `sentinel`.
        pub(crate) kind: &'static str,
        /// `redis`, `valkey` or `memcached`. For Sentinel, the engine that it ships with.
        pub(crate) engine: &'static str,
        /// The version as written in the spec.
        pub(crate) version: String,
        /// `standalone`, `replicated`, `sentinel` or `cluster`; `standalone` for memcached and sentinels.
        pub(crate) topology: &'static str,
        /// Its machine.
        pub(crate) host: HostData,
        /// The port for clients. This is the TLS port if the plaintext port is closed.
        pub(crate) port: u16,
        /// How it uses TLS; none if it does not.
        pub(crate) tls: Option<TlsData>,
        /// The initial role: `primary` or `replica`. None for memcached and sentinels.
        pub(crate) role: Option<&'static str>,
        /// The name of its initial primary; none for primaries.
        pub(crate) primary: Option<String>,
        /// The number of its shard, in clusters.
        pub(crate) shard: Option<u16>,
        /// The slots of its shard, such as `0-5460`, in clusters.
        pub(crate) slots: Option<String>,
        /// Its data directory; none for memcached.
        pub(crate) data_dir: Option<String>,
        /// Declared and derived settings by name, as the server prints them (`maxmemory` in bytes). Multiple lines
        /// are separated by line breaks. A memcached flag is `yes`. Secrets are not included.
        pub(crate) settings: BTreeMap<String, String>,
        /// Where the secrets of its settings are found, by the setting's name: `env:NAME` or `file:PATH`.
        pub(crate) secrets: BTreeMap<String, String>,
    }
}

record! {
    /// A deployment of Redis, Valkey or memcached, or a set of sentinels.
    pub(crate) struct DeploymentData {
        /// Its name.
        pub(crate) name: String,
        /// The output directory: `NAME` for a deployment, `sentinels-NAME` for sentinels.
        pub(crate) output_dir: String,
        /// `redis`, `valkey`, `memcached` or `sentinel`.
        pub(crate) kind: &'static str,
        /// `redis`, `valkey` or `memcached`. For Sentinel, the engine that it ships with.
        pub(crate) engine: &'static str,
        /// The version as written in the spec.
        pub(crate) version: String,
        /// `standalone`, `replicated`, `sentinel` or `cluster`; `standalone` for memcached and sentinels.
        pub(crate) topology: &'static str,
        /// Whether clients can use TLS.
        pub(crate) tls: bool,
        /// How many shards a cluster has; 0 for others.
        pub(crate) shards: usize,
        /// For a deployment, the sentinels that monitor it, if any. For sentinels, one item for each monitored deployment.
        pub(crate) watches: Vec<WatchData>,
        /// The names of its ACL users.
        pub(crate) users: Vec<String>,
        /// Its nodes, in the order of the spec's hosts; a cluster's by shard.
        pub(crate) nodes: Vec<SharedValue<NodeData>>,
    }
}

record! {
    /// A machine.
    pub(crate) struct HostData {
        /// Its name in the spec.
        pub(crate) name: String,
        /// The address that others reach it by: IP or host name.
        pub(crate) address: String,
        /// Its failure domain.
        pub(crate) zone: Option<String>,
    }
}

record! {
    /// How a server uses TLS.
    pub(crate) struct TlsData {
        /// The port that uses TLS.
        pub(crate) port: u16,
        /// Whether a plaintext port is open too.
        pub(crate) plain_too: bool,
        /// Whether replication uses TLS.
        pub(crate) replication: bool,
        /// Whether the cluster bus uses TLS.
        pub(crate) cluster_bus: bool,
    }
}

record! {
    /// How a set of sentinels watches a deployment.
    pub(crate) struct WatchData {
        /// The name of the set of sentinels.
        pub(crate) set: String,
        /// The name of the deployment.
        pub(crate) deployment: String,
        /// The name that Sentinel and its clients know the deployment by.
        pub(crate) master_name: String,
        /// How many sentinels must agree.
        pub(crate) quorum: i64,
    }
}
