//! The host and port by which one server refers to another. Host names are compared as text, and never looked up in
//! DNS.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    /// As it was written. Compare it with [`same_host`].
    pub host: String,
    pub port: u16,
}

impl Address {
    pub fn new(host: &str, port: u16) -> Self {
        Address { host: host.to_owned(), port }
    }

    /// Whether the address leads to the client's own network namespace. On Linux, `0.0.0.0` does too.
    pub fn is_loopback(&self) -> bool {
        is_loopback(&self.host) || self.ip().is_some_and(|ip| ip.is_unspecified())
    }

    pub fn ip(&self) -> Option<IpAddr> {
        self.host.parse().ok()
    }

    /// The same value for all spellings of one address.
    #[must_use]
    pub fn canonical(&self) -> Address {
        let host = match self.ip() {
            Some(ip) => ip.to_canonical().to_string(),
            None if is_loopback(&self.host) => Ipv4Addr::LOCALHOST.to_string(),
            None => self.host.trim_end_matches('.').to_ascii_lowercase(),
        };
        Address { host, port: self.port }
    }
}

/// `HOST:PORT`, with brackets around an IPv6 address.
impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Address { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// Whether two strings are the same host name or IP address. DNS ignores case and a final dot.
pub fn same_host(a: &str, b: &str) -> bool {
    if a.trim_end_matches('.').eq_ignore_ascii_case(b.trim_end_matches('.')) {
        return true;
    }
    // Only IPv6 has several spellings.
    if !a.contains(':') && !b.contains(':') {
        return false;
    }
    match (a.parse::<IpAddr>(), b.parse::<IpAddr>()) {
        (Ok(a), Ok(b)) => a.to_canonical() == b.to_canonical(),
        _ => false,
    }
}

/// Whether this is a host name or an IP address, and not a placeholder or a URL.
pub fn is_host(text: &str) -> bool {
    let is_name = text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    text.parse::<IpAddr>().is_ok() || (is_name && !text.is_empty())
}

/// Whether `host` is `PROJECT-SERVICE-1` of Compose, or `STACK_SERVICE` of Swarm.
pub fn is_generated_from(service: &str, host: &str) -> bool {
    let unnumbered = host.trim_end_matches(|c: char| c.is_ascii_digit());
    host.ends_with(&format!("_{service}"))
        || ['-', '_'].iter().any(|dash| unnumbered.ends_with(&format!("{dash}{service}{dash}")))
}

pub fn is_loopback(host: &str) -> bool {
    same_host(host, "localhost") || host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
}
