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
pub(crate) mod redis_cloud;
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

pub use cluster_nodes::{ClusterNode, cluster_nodes};
pub use connection::Timeouts;
pub(crate) use discover::{detect_and_observe, discover_sentinels, reported_peers};
pub use error::{Error, ErrorKind};
pub use fleet::{FleetAccess, LoginOverride, NodeState, observe};
pub(crate) use fleet::{connect_options, declared_address, observe_node, renamed_commands, run_concurrently};
pub(crate) use identity::Identity;
pub use keys::{KeySample, sample};
pub(crate) use keys::{KeyType, SampledKey, hot_keys, scan_all, start_hot_key_tracking};
pub(crate) use login::{LoginSource, PasswordSource};
pub(crate) use memcached::{MemcachedState, observe_memcached};
pub(crate) use query::RequestError;
pub use query::{ConnectOptions, Credentials};
pub use reading::{Reading, read};
pub use request::Request;
pub use route::ConnectionDetails;
pub(crate) use sentinel::{PrimaryPeers, SentinelState, observe_sentinel};
pub(crate) use server_state::{InfoFields, LiveSettings};
pub use server_state::{ServerState, observe_server};
pub use tls::TlsSettings;
pub(crate) use tls::{PeerCertificate, TlsClient, crypto_provider};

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
pub struct ParseAddressError;

impl FromStr for Address {
    type Err = ParseAddressError;

    /// Reads `redis://HOST:PORT`, `valkey://`, `sentinel://` (all the same protocol) or `memcached://`; without a
    /// scheme, `redis://` is assumed.
    fn from_str(text: &str) -> Result<Self, ParseAddressError> {
        let (protocol, rest) = match text.split_once("://") {
            None => (Protocol::Redis, text),
            Some(("redis" | "valkey" | "sentinel", rest)) => (Protocol::Redis, rest),
            Some(("memcached", rest)) => (Protocol::Memcached, rest),
            Some(_) => return Err(ParseAddressError),
        };
        let (host, port) = rest.trim_end_matches('/').rsplit_once(':').ok_or(ParseAddressError)?;
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let host = match bare {
            Some(inner) => inner,
            None if host.contains([':', '[', ']', '/', '@']) => return Err(ParseAddressError),
            None => host,
        };
        let port = port.parse().map_err(|_| ParseAddressError)?;
        if host.is_empty() {
            Err(ParseAddressError)
        } else {
            Ok(Address { protocol, host: host.to_owned(), port })
        }
    }
}

/// An error of the synchronous clients.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// An error reply, without the generic `ERR` prefix.
    #[error("the server refuses: {0}")]
    Rejected(String),
    #[error("lost the connection to the server: {0}")]
    ConnectionLost(String),
    #[error("could not parse the server's answer to {0}")]
    Malformed(&'static str),
}

impl From<Error> for ClientError {
    fn from(error: Error) -> Self {
        ClientError::ConnectionLost(error.to_string())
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
            assert_eq!(read(text), Err(ParseAddressError), "{text}");
        }
    }

    #[test]
    fn recognizes_loopback_addresses() {
        let loopback = |text: &str| text.parse::<Address>().unwrap().is_loopback();
        assert!(loopback("127.0.0.1:1") && loopback("[::1]:1") && loopback("127.8.0.1:1"));
        assert!(!loopback("192.0.2.1:1") && !loopback("[2001:db8::1]:1"));
    }
}
