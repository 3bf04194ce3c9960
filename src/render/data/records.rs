//! The template data for nodes, deployments and the whole spec.

use std::collections::BTreeMap;

use super::{SharedValue, record};

record! {
    /// The variables of a template with `per = "node"`.
    pub(in crate::render) struct PerNode<'a> {
        /// The version of these records: 1.
        pub(in crate::render) format: u32,
        /// The spec's name.
        pub(in crate::render) spec: &'a str,
        /// The node.
        pub(in crate::render) node: SharedValue<NodeData>,
        /// Its deployment or set of sentinels, with all nodes.
        pub(in crate::render) deployment: SharedValue<DeploymentData>,
    }
}

record! {
    /// The variables of a template with `per = "deployment"`.
    pub(in crate::render) struct PerDeployment<'a> {
        /// The version of these records: 1.
        pub(in crate::render) format: u32,
        /// The spec's name.
        pub(in crate::render) spec: &'a str,
        /// The deployment or set of sentinels, with its nodes.
        pub(in crate::render) deployment: SharedValue<DeploymentData>,
    }
}

record! {
    /// The variables of a template with `per = "architecture"`.
    pub(in crate::render) struct PerArchitecture<'a> {
        /// The version of these records: 1.
        pub(in crate::render) format: u32,
        /// The spec's name.
        pub(in crate::render) spec: &'a str,
        /// The machines, by name.
        pub(in crate::render) hosts: Vec<HostData>,
        /// The deployments of Redis, Valkey and memcached, by name.
        pub(in crate::render) deployments: Vec<SharedValue<DeploymentData>>,
        /// The sets of sentinels, by name.
        pub(in crate::render) sentinels: Vec<SharedValue<DeploymentData>>,
    }
}

record! {
    /// A Redis, Valkey, memcached or Sentinel server.
    pub(in crate::render) struct NodeData {
        /// The host name, or `HOST-PORT` in clusters and if several nodes of a deployment share a host.
        pub(in crate::render) name: String,
        /// The name of its deployment or set of sentinels.
        pub(in crate::render) deployment: String,
        /// The directory of its deployment in the output; its own files are in `FOLDER/NAME`.
        pub(in crate::render) folder: String,
        /// `redis`, `valkey`, `memcached` or `sentinel`.
        pub(in crate::render) kind: &'static str,
        /// `redis`, `valkey` or `memcached`. For Sentinel, the engine that it ships with.
        pub(in crate::render) engine: &'static str,
        /// The version as written in the spec.
        pub(in crate::render) version: String,
        /// `standalone`, `replicated`, `sentinel` or `cluster`; `standalone` for memcached and sentinels.
        pub(in crate::render) topology: &'static str,
        /// Its machine.
        pub(in crate::render) host: HostData,
        /// The port for clients. This is the TLS port if the plaintext port is closed.
        pub(in crate::render) port: u16,
        /// How it uses TLS; none if it does not.
        pub(in crate::render) tls: Option<TlsData>,
        /// The initial role: `primary` or `replica`. None for memcached and sentinels.
        pub(in crate::render) role: Option<&'static str>,
        /// The name of its initial primary; none for primaries.
        pub(in crate::render) primary: Option<String>,
        /// The number of its shard, in clusters.
        pub(in crate::render) shard: Option<u16>,
        /// The slots of its shard, such as `0-5460`, in clusters.
        pub(in crate::render) slots: Option<String>,
        /// Its data directory; none for memcached.
        pub(in crate::render) data_dir: Option<String>,
        /// Declared and derived settings by name, as the server prints them (`maxmemory` in bytes). Multiple lines
        /// are separated by line breaks. A memcached flag is `yes`. Secrets are not included.
        pub(in crate::render) settings: BTreeMap<String, String>,
        /// Where the secrets of its settings are found, by the setting's name: `env:NAME` or `file:PATH`.
        pub(in crate::render) secrets: BTreeMap<String, String>,
    }
}

record! {
    /// A deployment of Redis, Valkey or memcached, or a set of sentinels.
    pub(in crate::render) struct DeploymentData {
        /// Its name.
        pub(in crate::render) name: String,
        /// Its directory in the output: its name, and `sentinels-NAME` for sentinels.
        pub(in crate::render) folder: String,
        /// `redis`, `valkey`, `memcached` or `sentinel`.
        pub(in crate::render) kind: &'static str,
        /// `redis`, `valkey` or `memcached`. For Sentinel, the engine that it ships with.
        pub(in crate::render) engine: &'static str,
        /// The version as written in the spec.
        pub(in crate::render) version: String,
        /// `standalone`, `replicated`, `sentinel` or `cluster`; `standalone` for memcached and sentinels.
        pub(in crate::render) topology: &'static str,
        /// Whether clients can use TLS.
        pub(in crate::render) tls: bool,
        /// How many shards a cluster has; 0 for others.
        pub(in crate::render) shards: usize,
        /// A deployment has at most one entry. A set of sentinels has one for each deployment that it monitors.
        pub(in crate::render) watches: Vec<WatchData>,
        /// The names of its ACL users.
        pub(in crate::render) users: Vec<String>,
        /// Its nodes, in the order of the spec's hosts; a cluster's by shard.
        pub(in crate::render) nodes: Vec<SharedValue<NodeData>>,
    }
}

record! {
    /// A machine.
    pub(in crate::render) struct HostData {
        /// Its name in the spec.
        pub(in crate::render) name: String,
        /// The address that others reach it by: IP or host name.
        pub(in crate::render) address: String,
        /// Its failure domain.
        pub(in crate::render) zone: Option<String>,
    }
}

record! {
    /// How a server uses TLS.
    pub(in crate::render) struct TlsData {
        /// The port that uses TLS.
        pub(in crate::render) port: u16,
        /// Whether a plaintext port is open too.
        pub(in crate::render) plain_too: bool,
        /// Whether replication uses TLS.
        pub(in crate::render) replication: bool,
        /// Whether the cluster bus uses TLS.
        pub(in crate::render) cluster_bus: bool,
    }
}

record! {
    /// How a set of sentinels watches a deployment.
    pub(in crate::render) struct WatchData {
        /// The name of the set of sentinels.
        pub(in crate::render) set: String,
        /// The name of the deployment.
        pub(in crate::render) deployment: String,
        /// The name that Sentinel and its clients know the deployment by.
        pub(in crate::render) master_name: String,
        /// How many sentinels must agree.
        pub(in crate::render) quorum: i64,
    }
}
