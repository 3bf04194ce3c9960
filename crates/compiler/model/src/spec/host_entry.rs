//! One entry of `hosts`, `replicas` or `initial-primary`: a host, with an optional port.

use std::borrow::Cow;
use std::net::{IpAddr, Ipv6Addr};

/// The host of a deployment that names none.
pub(crate) const LOCALHOST: &str = "localhost";

/// Such as `cache-a`, `10.0.1.11:7000`, `cache.example.org` or `[fd00::1]:7000`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct HostEntry<'a> {
    /// A name from `[hosts]`, or an address.
    pub host: &'a str,
    pub port: Option<u16>,
}

impl<'a> HostEntry<'a> {
    /// An invalid port stays a part of `host`, which is then neither a name nor an address.
    pub(crate) fn parse(text: &'a str) -> Self {
        if let Some((host, port)) = text.rsplit_once(':')
            && let Ok(port @ 1..) = port.parse()
            // An IPv6 address needs brackets to have a port.
            && (!host.contains(':') || host.ends_with(']'))
        {
            return HostEntry { host: without_brackets(host), port: Some(port) };
        }
        HostEntry { host: without_brackets(text), port: None }
    }

    /// The name of its host. Names become directories, so that of an IPv6 address has no colons.
    pub(crate) fn name(&self) -> Cow<'a, str> {
        match self.host.parse::<Ipv6Addr>() {
            Ok(ip) => format!("ip6-{ip}").replace(':', "-").into(),
            Err(_) => self.host.into(),
        }
    }

    pub(crate) fn is_ip(&self) -> bool {
        self.host.parse::<IpAddr>().is_ok()
    }

    /// The address that it means if it is not declared. `None` for a name without a dot: that is more likely a typo, or a
    /// host of a forgotten layer, than a name in DNS.
    pub(crate) fn address(&self) -> Option<&'a str> {
        match self.host {
            // Cluster nodes and older sentinels need an IP address.
            LOCALHOST => Some("127.0.0.1"),
            // These are for `bind`. No client can connect to them.
            "0.0.0.0" | "::" => None,
            host if self.is_ip() || (host.contains('.') && super::is_name(host)) => Some(host),
            _ => None,
        }
    }
}

fn without_brackets(host: &str) -> &str {
    host.strip_circumfix('[', ']').unwrap_or(host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_has_a_name_and_may_have_an_address_and_a_port() {
        for (text, name, address, port) in [
            ("a", "a", None, None),
            ("a:7000", "a", None, Some(7000)),
            ("localhost:7000", "localhost", Some("127.0.0.1"), Some(7000)),
            ("a.example.org", "a.example.org", Some("a.example.org"), None),
            ("fd00::1", "ip6-fd00--1", Some("fd00::1"), None),
            ("[::1]:7000", "ip6---1", Some("::1"), Some(7000)),
            ("10.0.0.1:0", "10.0.0.1:0", None, None),
            ("10.0.0.1:70000", "10.0.0.1:70000", None, None),
            ("../a.b", "../a.b", None, None),
        ] {
            let entry = HostEntry::parse(text);
            assert_eq!((&*entry.name(), entry.address(), entry.port), (name, address, port));
        }
    }
}
