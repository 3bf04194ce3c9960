//! Whether a server is reachable only from its own host, from the network, or from the internet.

use std::net::IpAddr;

use cachewright_servers::names::{BIND, PORT, TLS_PORT};
use cachewright_servers::value::Value;

use crate::{ConfigValue, Host, ServerConfig, Setting, is_wildcard};

/// How widely a server is reachable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reachability {
    /// From its own host.
    Host,
    /// From other hosts.
    Network,
    /// From the internet: one of its addresses is public.
    Internet,
}

/// How widely a node is reachable, based on its ports and `bind` addresses; `None` if they are unknown.
pub fn node_reachability(host: &Host, config: &ServerConfig) -> Option<Reachability> {
    let setting = |name| config.setting(name);
    // Without any TCP port, only its Unix socket is left.
    let has_no_port = setting(PORT).is_some_and(|port| port.value == ConfigValue::Known(Value::Integer(0)));
    if has_no_port && setting(TLS_PORT).and_then(Setting::port).is_none() {
        return Some(Reachability::Host);
    }
    let host = host.address.as_str();
    // A server without `bind` listens on all addresses.
    let Some(bind) = setting(BIND) else {
        return Some(address_reachability(host).max(Reachability::Network));
    };
    let ConfigValue::Known(Value::Addresses(addresses)) = &bind.value else { return None };
    addresses.iter().map(|address| bind_reachability(&String::from_utf8_lossy(address), host)).max()
}

/// How widely one entry of `bind` exposes a server whose declared address is `host`.
fn bind_reachability(entry: &str, host: &str) -> Reachability {
    // A leading dash makes the address optional.
    match entry.trim_prefix('-') {
        // Listening on all addresses includes the declared one, and possibly others.
        address if is_wildcard(address) => address_reachability(host).max(Reachability::Network),
        address => address_reachability(address),
    }
}

/// How widely an address is reachable. For a host name, all we know is that other hosts reach it.
pub fn address_reachability(address: &str) -> Reachability {
    match address.parse::<IpAddr>() {
        Ok(ip) if ip.is_loopback() => Reachability::Host,
        Ok(ip) if is_public(ip) => Reachability::Internet,
        Err(_) if address == "localhost" => Reachability::Host,
        _ => Reachability::Network,
    }
}

/// Whether an address can be reached from the internet: not one of the private, shared, link-local, documentation,
/// benchmarking, multicast or reserved blocks (RFC 6890, RFC 3849, RFC 9637).
fn is_public(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => {
            let [a, b, ..] = ip.octets();
            let shared = a == 100 && (64..128).contains(&b);
            let benchmark = a == 198 && (b == 18 || b == 19);
            let protocol = ip.octets()[..3] == [192, 0, 0];
            let reserved = a == 0 || a >= 240;
            let local = ip.is_private() || ip.is_loopback() || ip.is_link_local();
            !(local
                || ip.is_documentation()
                || ip.is_multicast()
                || shared
                || benchmark
                || protocol
                || reserved)
        }
        IpAddr::V6(ip) => {
            let [first, second, ..] = ip.segments();
            // Only 2000::/3 is allocated.
            let global = first & 0xe000 == 0x2000;
            let documentation = (first == 0x2001 && second == 0x0db8) || (first == 0x3fff && second < 0x1000);
            global && !documentation
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_allocated_addresses_are_public() {
        for private in [
            "10.0.0.1",
            "172.16.0.1",
            "192.168.1.1",
            "169.254.1.1",
            "100.64.0.1",
            "100.127.255.255",
            "192.0.2.1",
            "198.51.100.7",
            "203.0.113.9",
            "198.18.0.1",
            "224.0.0.1",
            "255.255.255.255",
            "fd00::1",
            "fe80::1",
            "2001:db8::1",
            "3fff::1",
            "::ffff:8.8.8.8",
            "cache-a.internal",
        ] {
            assert_eq!(address_reachability(private), Reachability::Network, "{private}");
        }
        for public in ["8.8.8.8", "100.63.0.1", "100.128.0.1", "172.32.0.1", "2a00:1450::1", "2606:4700::1"] {
            assert_eq!(address_reachability(public), Reachability::Internet, "{public}");
        }
        for loopback in ["127.0.0.1", "127.9.9.9", "::1", "localhost"] {
            assert_eq!(address_reachability(loopback), Reachability::Host, "{loopback}");
        }
    }
}
