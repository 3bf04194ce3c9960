//! Connects to running servers and reads their state. It does not interpret that state (`change` and `analyze` do), and
//! never changes a server on its own.

mod blocking;
mod cluster_nodes;
mod connection;
mod discover;
mod error;
mod fleet;
mod identity;
mod keys;
mod login;
pub mod memcached;
mod query;
mod reading;
pub mod redis;
mod request;
mod route;
pub(crate) mod select;
mod sentinel;
mod server_state;
mod tls;

use std::fmt;
use std::net::{IpAddr, ToSocketAddrs};
use std::str::FromStr;
use std::time::Duration;

pub use cluster_nodes::{ClusterNode, OpenSlot, cluster_nodes};
pub use connection::Limits;
pub use discover::{observe_unknown, reported, sentinels_of};
pub use error::{Error, ErrorKind};
pub use fleet::{Access, GivenLogin, State, address_of, observe, renamed, servers, side_by_side};
pub use identity::Identity;
pub use keys::{Key, Sample, sample, start_tracking, tracked};
pub use login::{LoginSource, PasswordSource};
pub use memcached::{MemcachedState, observe_memcached};
pub use query::{Login, Refusal, Server};
pub use reading::{Reading, read};
pub use request::Question;
pub use route::Route;
pub use sentinel::{Around, SentinelState, observe_sentinel};
pub use server_state::{Fields, ServerState, Settings, observe_server};
pub use tls::{Served, TlsClient, TlsSettings};

/// The connect and reply timeout of the synchronous clients.
pub const TIMEOUT: Duration = Duration::from_secs(10);

/// Where a server listens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    pub protocol: Protocol,
    /// A host name or an address, without brackets.
    pub host: String,
    pub port: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// RESP: Redis, Valkey and Sentinel.
    Redis,
    /// The ASCII protocol.
    Memcached,
}

impl Address {
    /// Whether the host resolves, and only to loopback addresses.
    pub fn is_loopback(&self) -> bool {
        let addresses = (self.host.as_str(), self.port).to_socket_addrs();
        addresses.is_ok_and(|addresses| {
            let ips: Vec<IpAddr> = addresses.map(|address| address.ip()).collect();
            !ips.is_empty() && ips.iter().all(IpAddr::is_loopback)
        })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("an address is written as `redis://127.0.0.1:6379`, `memcached://127.0.0.1:11211` or `[::1]:6379`")]
pub struct BadAddress;

impl FromStr for Address {
    type Err = BadAddress;

    /// Reads `redis://HOST:PORT`, `valkey://`, `sentinel://` (all the same protocol) or `memcached://`; without a
    /// scheme it is a Redis.
    fn from_str(text: &str) -> Result<Self, BadAddress> {
        let (protocol, rest) = match text.split_once("://") {
            None => (Protocol::Redis, text),
            Some(("redis" | "valkey" | "sentinel", rest)) => (Protocol::Redis, rest),
            Some(("memcached", rest)) => (Protocol::Memcached, rest),
            Some(_) => return Err(BadAddress),
        };
        let (host, port) = rest.trim_end_matches('/').rsplit_once(':').ok_or(BadAddress)?;
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let host = match bare {
            Some(inner) => inner,
            None if host.contains([':', '[', ']', '/', '@']) => return Err(BadAddress),
            None => host,
        };
        let port = port.parse().map_err(|_| BadAddress)?;
        if host.is_empty() { Err(BadAddress) } else { Ok(Address { protocol, host: host.to_owned(), port }) }
    }
}

/// An error of the synchronous clients.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// An error reply, without the generic `ERR` prefix.
    #[error("the server refuses: {0}")]
    Refused(String),
    #[error("lost the connection to the server: {0}")]
    Lost(String),
    #[error("could not parse the server's answer to {0}")]
    Nonsense(&'static str),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Failure::Lost(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_addresses() {
        let read =
            |text: &str| text.parse::<Address>().map(|address| (address.protocol, address.to_string()));
        assert_eq!(read("127.0.0.1:6379"), Ok((Protocol::Redis, "127.0.0.1:6379".to_owned())));
        assert_eq!(read("valkey://[::1]:7000/"), Ok((Protocol::Redis, "[::1]:7000".to_owned())));
        assert_eq!(read("memcached://cache-1:11211"), Ok((Protocol::Memcached, "cache-1:11211".to_owned())));
        for text in ["", "localhost", ":6379", "::1:6379", "http://a:1", "a:70000", "redis://u@a:1"] {
            assert_eq!(read(text), Err(BadAddress), "{text}");
        }
    }

    #[test]
    fn recognizes_loopback_addresses() {
        let loopback = |text: &str| text.parse::<Address>().unwrap().is_loopback();
        assert!(loopback("127.0.0.1:1") && loopback("[::1]:1") && loopback("127.8.0.1:1"));
        assert!(!loopback("192.0.2.1:1") && !loopback("[2001:db8::1]:1"));
    }
}
