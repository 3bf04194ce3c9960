//! Addresses and ports at which nodes are reached: by clients, by each other, on the cluster bus.

use cachewright_model::peers::Address;
use cachewright_model::{ConfigValue, Deployment, Model, Node};
use cachewright_servers::catalog::Engine;
use cachewright_servers::names::{
    CLUSTER_ANNOUNCE_BUS_PORT, CLUSTER_ANNOUNCE_IP, CLUSTER_ANNOUNCE_PORT, CLUSTER_ANNOUNCE_TLS_PORT,
    CLUSTER_PORT, REPLICA_ANNOUNCE_IP, REPLICA_ANNOUNCE_PORT, TLS_PORT,
};
use cachewright_servers::value::BUS_PORT_OFFSET;

/// The name of the engine's command-line client.
pub const fn client_binary(engine: Engine) -> &'static str {
    match engine {
        Engine::Valkey => "valkey-cli",
        Engine::Redis | Engine::Memcached => "redis-cli",
    }
}

/// Whether the servers connect to each other with TLS.
pub fn uses_tls(deployment: &Deployment) -> bool {
    deployment.tls.is_some_and(|tls| tls.replication || !tls.has_plain_port)
}

/// The value of a port setting; `None` if it is unset, zero or out of range.
pub fn port_setting(node: &Node, name: &str) -> Option<u16> {
    node.config.setting(name)?.port()
}

/// The value of a string setting; `None` if it is unset or empty.
pub fn text_setting(node: &Node, name: &str) -> Option<String> {
    first_arg_text(&node.config.setting(name)?.value)
}

/// The first argument of a value, unless it is empty or not UTF-8.
pub(super) fn first_arg_text(value: &ConfigValue) -> Option<String> {
    let ConfigValue::Known(value) = value else { return None };
    let args = value.to_args();
    let text = String::from_utf8(args.first()?.clone()).ok()?;
    (!text.is_empty()).then_some(text)
}

/// The address under which its primary and its sentinels know a replica.
pub fn replica_address(model: &Model, deployment: &Deployment, node: &Node) -> Address {
    let host = text_setting(node, REPLICA_ANNOUNCE_IP);
    let port = port_setting(node, REPLICA_ANNOUNCE_PORT);
    Address {
        host: host.unwrap_or_else(|| model.host(node.host).address.value.clone()),
        port: port.unwrap_or_else(|| deployment.replication_port(node)),
    }
}

/// On a node with a plaintext and a TLS port, the one that replication does not use.
pub(super) fn non_replication_port(deployment: &Deployment, node: &Node) -> Option<u16> {
    let replication_port = deployment.replication_port(node);
    let ports = [Some(node.port), port_setting(node, TLS_PORT)];
    ports.into_iter().flatten().find(|port| *port != replication_port)
}

/// The arguments of `CLUSTER MEET` for a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MeetAddress {
    /// The announced address; `None` if it is the host's address.
    pub address: Option<String>,
    pub port: u16,
    /// `None` if it is the default, [`BUS_PORT_OFFSET`] above the port.
    pub bus_port: Option<u16>,
}

impl MeetAddress {
    /// The port of the cluster bus, whether it is the default or not.
    pub fn bus(&self) -> u16 {
        self.bus_port.unwrap_or(self.port.saturating_add(BUS_PORT_OFFSET))
    }
}

/// The address at which other cluster nodes reach `node`. The `cluster-announce-*` settings take precedence. If the bus
/// uses TLS, its default port is based on the TLS port (`clusterInit` in cluster.c).
pub fn meet_address(deployment: &Deployment, node: &Node) -> MeetAddress {
    let setting = |name| port_setting(node, name);
    let tls = deployment.tls.is_some_and(|tls| tls.cluster_bus);
    let listening = if tls { setting(TLS_PORT).unwrap_or(node.port) } else { node.port };
    let announced = setting(if tls { CLUSTER_ANNOUNCE_TLS_PORT } else { CLUSTER_ANNOUNCE_PORT });
    let port = announced.unwrap_or(listening);
    // A bus without TLS follows `port`, even if that is 0.
    let has_no_plain_port = deployment.tls.is_some_and(|tls| !tls.has_plain_port);
    let base = if !tls && has_no_plain_port { 0 } else { listening };
    let bus = setting(CLUSTER_ANNOUNCE_BUS_PORT)
        .or_else(|| setting(CLUSTER_PORT))
        .or_else(|| base.checked_add(BUS_PORT_OFFSET));
    MeetAddress {
        address: text_setting(node, CLUSTER_ANNOUNCE_IP),
        port,
        // `CLUSTER MEET` needs the bus port only if it does not follow from the announced port.
        bus_port: bus.filter(|bus| port.checked_add(BUS_PORT_OFFSET) != Some(*bus)),
    }
}
