//! The addresses under which running servers mention each other. All of them must work from every node, so unlike an
//! [`Endpoint`](super::Endpoint), they do not depend on who asks.

use std::net::IpAddr;

use super::same_host;
use crate::{AnyNode, Model, NodeKind};

const ANNOUNCED_HOSTS: [&str; 2] = ["replica-announce-ip", "cluster-announce-ip"];
const ANNOUNCED_PORTS: [&str; 3] =
    ["replica-announce-port", "cluster-announce-port", "cluster-announce-tls-port"];

/// The names, addresses and ports that others may know a running server by. Its own come before those it announces.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KnownAddresses {
    pub hosts: Vec<String>,
    pub ports: Vec<u16>,
}

impl KnownAddresses {
    pub fn from_spec(model: &Model, node: &AnyNode<'_>) -> Self {
        let announced = |name: &str| {
            let setting = if node.kind() == NodeKind::Sentinel {
                // Sentinels call them `announce-ip` and `announce-port`.
                let globals = node.deployment.global_directives_for(node.node);
                globals
                    .into_iter()
                    .find(|setting| name.strip_prefix("replica-") == Some(setting.name.as_str()))
            } else {
                node.setting(name)
            };
            Some(setting?.value.to_string())
        };
        let mut hosts = vec![model.host(node.host()).address.value.clone()];
        hosts.extend(ANNOUNCED_HOSTS.into_iter().filter_map(announced).filter(|host| !host.is_empty()));
        let mut ports = node.ports();
        ports.extend(ANNOUNCED_PORTS.into_iter().filter_map(|name| announced(name)?.parse::<u16>().ok()));
        KnownAddresses { hosts, ports }
    }

    pub fn contains(&self, host: &str, port: u16) -> bool {
        self.ports.contains(&port) && self.hosts.iter().any(|own| same_host(own, host))
    }

    /// Whether only a DNS lookup could tell: one side has a host name, and the other an IP address.
    pub fn may_contain(&self, host: &str, port: u16) -> bool {
        let is_ip = |text: &str| text.parse::<IpAddr>().is_ok();
        self.ports.contains(&port) && self.hosts.iter().any(|own| is_ip(own) != is_ip(host))
    }
}
