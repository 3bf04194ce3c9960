//! The addresses and ports on which a server listens, and which of its connections use TLS.

use std::net::IpAddr;

use cachewright_servers::catalog::Version;
use cachewright_servers::names::{BIND, LISTEN, PORT, TLS_CLUSTER, TLS_PORT, TLS_REPLICATION};
use cachewright_servers::value::{NO_TLS_PREFIX, Value};

use crate::peers::same_host;
use crate::{ConfigValue, Host, Server, ServerConfig, Setting, is_loopback};

/// Since this version, `bind` no longer sets the source address of connections (`bind-source-addr` does).
pub const BIND_SOURCE_ADDR_SINCE: Version = Version::new(7, 0, 0);

/// One entry of `bind`, or of memcached's `listen`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListenAddress<'m> {
    /// An IP address, a name or a wildcard, without brackets.
    pub host: &'m str,
    /// Only memcached takes a port here.
    pub port: Option<u16>,
    /// Whether the server also starts if its host lacks the address.
    pub is_optional: bool,
    /// Whether it is a `notls:` address of memcached.
    pub is_without_tls: bool,
}

impl<'m> ListenAddress<'m> {
    /// Reads `10.0.0.1` or `-::1`.
    fn from_bind(entry: &'m str) -> Self {
        let host = entry.trim_start_matches('-');
        ListenAddress { host, port: None, is_optional: host != entry, is_without_tls: false }
    }

    /// Reads one argument of memcached's `listen`.
    pub fn from_list(list: &'m str) -> impl Iterator<Item = Self> {
        list.split([',', ';']).map(|entry| Self::from_listen(entry.trim()))
    }

    /// Reads `10.0.0.1:11211`, `[::1]:11211` or `notls:127.0.0.1`.
    fn from_listen(entry: &'m str) -> Self {
        let address = entry.trim_prefix(NO_TLS_PREFIX);
        let (host, port) = match address.rsplit_once(':') {
            Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host, port.parse().ok()),
            _ => (address, None),
        };
        let host = host.trim_matches(['[', ']']);
        ListenAddress { host, port, is_optional: false, is_without_tls: address != entry }
    }

    pub fn is_wildcard(&self) -> bool {
        is_wildcard(self.host)
    }

    /// Whether this is a wildcard that includes the specific address `other`. Linux lets a server listen on only one of them.
    pub fn covers(&self, other: &Self) -> bool {
        let is_ipv6 = |address: &Self| address.host.contains(':');
        self.is_wildcard()
            && !other.is_wildcard()
            && is_ipv6(self) == is_ipv6(other)
            && self.port == other.port
    }

    /// Whether only DNS knows which address it is.
    pub fn is_name(&self) -> bool {
        self.host.parse::<IpAddr>().is_err() && !self.is_wildcard() && !is_loopback(self.host)
    }
}

/// Whether an address in `bind` or `listen` stands for all addresses.
pub fn is_wildcard(address: &str) -> bool {
    matches!(address, "*" | "0.0.0.0" | "::" | "::*")
}

impl<'m> Server<'m> {
    /// Its `bind`, or memcached's `listen`.
    pub fn listen_setting(&self) -> Option<&'m Setting> {
        self.setting(if self.set.is_memcached() { LISTEN } else { BIND })
    }

    /// The entries of [`Self::listen_setting`]. Without any, it listens on all addresses.
    pub fn listen_addresses(&self) -> Vec<ListenAddress<'m>> {
        let Some(setting) = self.listen_setting() else { return Vec::new() };
        if let ConfigValue::Known(Value::Addresses(entries)) = &setting.value {
            return entries
                .iter()
                .filter_map(|entry| str::from_utf8(entry).ok())
                .map(ListenAddress::from_bind)
                .collect();
        }
        setting.text().into_iter().flat_map(ListenAddress::from_list).collect()
    }

    /// Where a client on its own host connects, if it does not listen on the address of that host: an IP address, or
    /// the path of its socket. Others may still reach it at the host's address, through NAT or by its name.
    pub fn local_address(&self, host: &Host) -> Option<&'m str> {
        if let Some(path) = self.only_socket() {
            return Some(path);
        }
        let declared = host.machine_address();
        let mut addresses = self.listen_addresses();
        addresses.retain(|address| {
            !address.is_without_tls && address.port.is_none_or(|port| port == self.client_port())
        });
        if addresses
            .iter()
            .any(|address| address.is_wildcard() || address.is_name() || same_host(address.host, declared))
        {
            return None;
        }
        Some(addresses.first()?.host)
    }

    /// Whether no other machine can connect, because it only has a socket or loopback addresses.
    pub fn listens_only_locally(&self) -> bool {
        let addresses = self.listen_addresses();
        self.only_socket().is_some()
            || (!addresses.is_empty() && addresses.iter().all(|address| is_loopback(address.host)))
    }
}

/// The settings that the peers and clients of a server must agree with. A closed port is `None`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Listeners {
    pub plain_port: Option<u16>,
    pub tls_port: Option<u16>,
    pub tls_replication: bool,
    pub tls_cluster: bool,
}

impl Listeners {
    /// `None` if the ports are unknown. A build without TLS has no TLS port.
    pub fn from_config(config: &ServerConfig) -> Option<Self> {
        let plain_port: u16 = config.number_as(PORT)?;
        Some(Listeners {
            plain_port: Some(plain_port).filter(|port| *port != 0),
            tls_port: config.number_as(TLS_PORT).filter(|port| *port != 0),
            tls_replication: config.bool_equals(TLS_REPLICATION, true),
            tls_cluster: config.bool_equals(TLS_CLUSTER, true),
        })
    }

    /// The port for connections with or without TLS.
    pub fn port(self, uses_tls: bool) -> Option<u16> {
        if uses_tls { self.tls_port } else { self.plain_port }
    }

    /// The port that its replicas and sentinels connect to.
    pub fn replication_port(self) -> Option<u16> {
        self.port(self.tls_replication)
    }

    /// Whether it accepts or opens any connection with TLS.
    pub fn uses_tls(self) -> bool {
        self.tls_port.is_some() || self.tls_replication || self.tls_cluster
    }
}

#[cfg(test)]
mod tests {
    use super::ListenAddress;

    #[test]
    fn an_address_of_memcached_may_have_brackets_and_a_port() {
        for (entry, host, port) in [
            ("10.0.0.1", "10.0.0.1", None),
            ("10.0.0.1:11212", "10.0.0.1", Some(11212)),
            ("notls:10.0.0.1:11212", "10.0.0.1", Some(11212)),
            ("::1", "::1", None),
            ("[::1]", "::1", None),
            ("[::1]:11212", "::1", Some(11212)),
            ("cache-a", "cache-a", None),
        ] {
            let address = ListenAddress::from_listen(entry);
            assert_eq!((address.host, address.port), (host, port), "{entry}");
        }
    }
}
