//! Checks across directives: combinations that prevent startup, and values that another directive overrides.

use std::collections::BTreeMap;

use super::value::Value;
use crate::catalog::{Engine, Target, Version};
use crate::names::{
    ACLFILE, BIND, CLUSTER_ENABLED, CLUSTER_PORT, DATABASES, PORT, REPLICAOF, TLS_AUTH_CLIENTS,
    TLS_CA_CERT_DIR, TLS_CA_CERT_FILE, TLS_CERT_FILE, TLS_CLUSTER, TLS_KEY_FILE, TLS_PORT, TLS_REPLICATION,
    UNIXSOCKET,
};

/// The effective values in a server's file, by the canonical name of the directive. Missing ones have their default.
#[derive(Debug, Clone, Default)]
pub struct FileSettings {
    /// Directives with one value.
    pub values: BTreeMap<&'static str, Value>,
    /// Whether the file has at least one `user` line.
    pub has_user_lines: bool,
}

/// A combination of settings that prevents startup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StartupError {
    /// `replicaof` with `cluster-enabled yes`: in a cluster, shards define the replicas.
    ReplicaofInCluster,
    /// `user` lines together with an `aclfile`.
    UsersAndAclFile,
    /// TLS is used (a port, replication or the cluster bus), but the build does not support it.
    TlsNotBuilt,
    /// TLS is used without a certificate and its key.
    TlsWithoutCertificate,
    /// Peer certificates are required, but no CA is configured.
    TlsWithoutCa,
    /// Two of `port`, `tls-port` and the port of the cluster's bus are the same.
    DuplicatePort { port: u16 },
    /// The port of the cluster bus, 10000 higher, would exceed 65535.
    ClusterBusPortTooHigh {
        port: u16,
        /// The highest possible port for clients.
        max: u16,
    },
    /// No port, no TLS port and no Unix socket, or no address to listen on.
    ListensNowhere,
    /// A node of a cluster without an address to listen on.
    ClusterWithoutAddress,
}

/// The directives that these rules use.
const CHECKED_DIRECTIVES: [&str; 15] = [
    ACLFILE,
    BIND,
    CLUSTER_ENABLED,
    CLUSTER_PORT,
    PORT,
    REPLICAOF,
    TLS_AUTH_CLIENTS,
    TLS_CA_CERT_DIR,
    TLS_CA_CERT_FILE,
    TLS_CERT_FILE,
    TLS_CLUSTER,
    TLS_KEY_FILE,
    TLS_PORT,
    TLS_REPLICATION,
    UNIXSOCKET,
];

/// Whether [`file_rules`] use a directive. Others can be left out of [`FileSettings`].
pub fn used_by_file_rules(name: &str) -> bool {
    CHECKED_DIRECTIVES.contains(&name)
}

/// Access to the values of a server's file for [`file_rules`].
pub trait FileValues {
    /// The value of a directive in the file, by its canonical name.
    fn value(&self, name: &'static str) -> Option<&Value>;

    /// Whether the file has at least one `user` line.
    fn has_user_lines(&self) -> bool;

    /// Whether a boolean is `yes`. Every boolean that these rules read defaults to `no`.
    fn is_on(&self, name: &'static str) -> bool {
        self.value(name) == Some(&Value::Bool(true))
    }

    /// Whether a string setting has a value that is not empty.
    fn is_set(&self, name: &'static str) -> bool {
        matches!(self.value(name), Some(Value::Text(text)) if !text.is_empty())
    }

    fn port(&self, name: &'static str, default: u16) -> u16 {
        match self.value(name) {
            Some(Value::Integer(port)) => u16::try_from(*port).unwrap_or(default),
            _ => default,
        }
    }
}

impl FileValues for FileSettings {
    fn value(&self, name: &'static str) -> Option<&Value> {
        debug_assert!(used_by_file_rules(name), "{name}");
        self.values.get(name)
    }

    fn has_user_lines(&self) -> bool {
        self.has_user_lines
    }
}

const DEFAULT_PORT: u16 = 6379;

/// The default distance between a node's port and its cluster bus port (`CLUSTER_PORT_INCR` in cluster.h).
pub const BUS_PORT_OFFSET: u16 = 10_000;

/// Finds combinations of settings that prevent startup, in the order of [`StartupError`].
///
/// It does not check the machine: certificates, free ports and directories. Sources: the ends of
/// loadServerConfigFromString (config.c) and `ACLLoadUsersAtStartup` (acl.c), initServer (server.c), tlsConfigure
/// (tls.c) and clusterInit (cluster.c), from 6.0.16 to 7.4.1 and Valkey 8.0.1.
pub fn file_rules(settings: &impl FileValues, target: &Target) -> Vec<StartupError> {
    let mut errors = Vec::new();
    let cluster = settings.is_on(CLUSTER_ENABLED);
    if cluster && matches!(settings.value(REPLICAOF), Some(Value::ReplicaOf(Some(_)))) {
        errors.push(StartupError::ReplicaofInCluster);
    }
    if settings.has_user_lines() && settings.is_set(ACLFILE) {
        errors.push(StartupError::UsersAndAclFile);
    }
    errors.extend(tls_startup_error(settings, target));
    errors.extend(port_errors(settings, target));

    let no_address = has_no_address(settings, target);
    let no_port = settings.port(PORT, DEFAULT_PORT) == 0 && settings.port(TLS_PORT, 0) == 0;
    if (no_port || no_address) && !settings.is_set(UNIXSOCKET) {
        errors.push(StartupError::ListensNowhere);
    }
    if cluster && no_address {
        errors.push(StartupError::ClusterWithoutAddress);
    }
    errors
}

/// The first thing that is missing for TLS, in the order of the server's checks. Part of [`file_rules`].
pub fn tls_startup_error(settings: &impl FileValues, target: &Target) -> Option<StartupError> {
    let tls_between_nodes = settings.is_on(TLS_REPLICATION) || settings.is_on(TLS_CLUSTER);
    if !tls_between_nodes && settings.port(TLS_PORT, 0) == 0 {
        return None;
    }
    let verifies_client_certs = settings.value(TLS_AUTH_CLIENTS) != Some(&Value::Enum("no"));
    let has_ca = settings.is_set(TLS_CA_CERT_FILE) || settings.is_set(TLS_CA_CERT_DIR);
    if !target.build.tls {
        Some(StartupError::TlsNotBuilt)
    } else if !settings.is_set(TLS_CERT_FILE) || !settings.is_set(TLS_KEY_FILE) {
        Some(StartupError::TlsWithoutCertificate)
    } else if (verifies_client_certs || tls_between_nodes) && !has_ca {
        Some(StartupError::TlsWithoutCa)
    } else {
        None
    }
}

/// Finds an out-of-range bus port and duplicate ports.
fn port_errors(settings: &impl FileValues, target: &Target) -> Vec<StartupError> {
    let port = settings.port(PORT, DEFAULT_PORT);
    let tls_port = settings.port(TLS_PORT, 0);
    let mut errors = Vec::new();

    // As in the configuration, 0 means that the port is not used.
    let mut bus_port = 0;
    if settings.is_on(CLUSTER_ENABLED) {
        let client_port = if settings.is_on(TLS_CLUSTER) { tls_port } else { port };
        // Redis 6 does not have `cluster-port`; later versions can set the port of the bus.
        let explicit_bus_port = settings.port(CLUSTER_PORT, 0);
        if explicit_bus_port != 0 && target.versions.first >= Version::new(7, 0, 0) {
            bus_port = explicit_bus_port;
        } else if let Some(default_bus_port) = client_port.checked_add(BUS_PORT_OFFSET) {
            bus_port = default_bus_port;
        } else {
            errors.push(StartupError::ClusterBusPortTooHigh {
                port: client_port,
                max: u16::MAX - BUS_PORT_OFFSET,
            });
        }
    }

    let mut ports = [port, tls_port, bus_port];
    ports.sort_unstable();
    let duplicate = ports.windows(2).find(|pair| pair[0] == pair[1] && pair[0] != 0).map(|pair| pair[0]);
    errors.extend(duplicate.map(|port| StartupError::DuplicatePort { port }));
    errors.sort_unstable();
    errors
}

/// Whether the file explicitly has no address to listen on, which Redis 6 does not support.
fn has_no_address(settings: &impl FileValues, target: &Target) -> bool {
    let is_empty = matches!(settings.value(BIND), Some(Value::Addresses(addresses)) if addresses.is_empty());
    is_empty && target.versions.last >= Version::new(7, 0, 0)
}

/// The value that a server really uses for the setting `name`, if its file has `value`.
///
/// The only difference is `databases` in a cluster: Redis from 7.2 on and Valkey before 9.0 force it to 1 (config.c;
/// 8.1 measured, 9.1 keeps the value).
pub fn runtime_value(name: &str, value: &Value, in_cluster: bool, target: &Target) -> Value {
    let version = target.versions.last;
    let forced = match target.engine {
        Engine::Redis => version >= Version::new(7, 2, 0),
        Engine::Valkey => version < Version::new(9, 0, 0),
        Engine::Memcached => false,
    };
    if in_cluster && forced && name == DATABASES { Value::Integer(1) } else { value.clone() }
}
