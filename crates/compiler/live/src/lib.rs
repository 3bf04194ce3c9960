//! Clients for running servers: Redis, Valkey, Sentinel, memcached and the Redis Cloud API.
//!
//! This crate connects, logs in and parses replies. It does not evaluate them: `cachewright-change` compares
//! them with a spec, and `cachewright-analyze` looks for problems. Observing a server never changes it. Only
//! [`start_hot_key_tracking`] and the commands that a caller sends through a client can.
//!
//! # Reading a server
//!
//! [`observe`] queries the nodes of a model concurrently, with the logins and TLS options from
//! [`FleetAccess`]. Each gives a [`NodeState`]: a [`ServerState`], a [`SentinelState`], a [`MemcachedState`],
//! or the [`Error`] that kept it from being read. If only one request fails, its field holds a
//! [`RequestError`], so that "unknown" is never mistaken for "empty". [`discover()`] does the same
//! for servers that are known only by their address, and finds their peers.
//!
//! Each state has an [`Observed`]: the role, offsets, slots and counters that the server reports, parsed once.
//! [`ObservedSet`] combines those of a deployment, and says who is primary and who is in sync.
//!
//! [`Request`] lists the read-only commands for this. A server is not trusted: replies are limited in time
//! and size, and its errors are [`Masked`] as they are read.
//!
//! # Modules
//!
//! - [`select`], `fleet`, `login`, `route`: which nodes to query, at which address, and as which user. `kubectl` reaches pods.
//! - `connection`, `tls`, `query`: one connection, and a pipeline of requests on it. `command_log` logs them for `-v`.
//! - `certificate`: whether a peer accepts a certificate.
//! - `masking`: removes [`KnownSecrets`] from what a server or a host prints.
//! - `server_state`, `sentinel`, [`memcached`]: what each kind of server is asked.
//! - `config`: turns their replies into a [`ServerConfig`](cachewright_model::ServerConfig).
//! - `observed`, `identity`, `refusals`: the parsed replies.
//! - `discover`: servers without a spec, and their peers. `trust`: which of those may get a password.
//! - `reading`, `keys`, `peer_access`: counters, key samples, and what peers depend on, for `analyze`.
//! - [`redis::RedisClient`]: a synchronous client, for `apply`, `restore` and `learn`. `sync` fetches a snapshot with it,
//!   and [`bulk`] sends many commands.
//! - [`backups`]: runs restic, and reads its list of backups. `backup_status`: what the servers know about them.
//! - `temp_server`: a throwaway server on this machine.
//! - [`api`]: the HTTP API of a managed service.
//! - [`advice`]: what to do about a node that could not be checked.
//!
//! # Example
//!
//! Parsing a reply to `CLUSTER NODES`:
//!
//! ```
//! let reply = "07c37dfe 10.0.1.11:7000@17000 myself,master - 0 0 1 connected 0-8191 [42->-e7d1eecc]";
//! let nodes = cachewright_live::ClusterNodes::parse(reply).unwrap();
//!
//! assert_eq!((nodes.myself().host.as_str(), nodes.myself().port), ("10.0.1.11", 7000));
//! assert_eq!(nodes.myself().open_slots[0].slot, 42);
//! ```

pub mod advice;
pub mod api;
mod backup_status;
pub mod backups;
mod blocking;
pub mod bulk;
mod certificate;
mod command_log;
mod config;
mod connection;
pub mod contents;
mod discover;
mod error;
mod fleet;
mod identity;
mod keys;
mod kubectl;
mod login;
mod masking;
pub mod memcached;
mod observed;
mod peer_access;
mod place;
mod query;
mod reading;
pub mod redis;
mod refusals;
mod request;
mod route;
pub mod select;
mod sentinel;
mod server_state;
pub mod shell;
mod slot;
mod sync;
mod temp_server;
mod tls;
mod trust;

use std::fmt;
use std::net::{IpAddr, ToSocketAddrs};
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use cachewright_model::peers;
use cachewright_servers::text::shell::printable_word;

pub use self::backup_status::{BackupStatus, LastBackup, read_backup_status};
pub use self::certificate::{Authorities, Certificate, CertificateProblem, Issuer, KeyError, Usage};
pub use self::connection::Timeouts;
pub use self::discover::{
    DiscoverOptions, Discovery, FoundServer, FoundSet, PeerSearch, Seed, discover, missing_commands,
    running_endpoint,
};
pub use self::error::{Error, ErrorKind, ServiceError};
pub use self::fleet::{
    FleetAccess, LoginOverride, NodeState, ServerTls, check_container_identity, connect_options,
    declared_address, key_password, observe, observe_node, renamed_commands, run_concurrently,
};
pub use self::identity::Identity;
pub use self::keys::{KeySample, KeyType, SampledKey, hot_keys, sample, scan_all, start_hot_key_tracking};
pub use self::kubectl::{Kubectl, Pod};
pub use self::login::{LoginSource, PasswordSource};
pub use self::masking::{KnownSecrets, Masked};
pub use self::memcached::MemcachedState;
pub(crate) use self::memcached::observe_memcached;
pub use self::observed::{
    ClusterHealth, ClusterNode, ClusterNodes, ClusterView, CommandStats, Contender, Count, Counters,
    DataJobs, Instance, Link, ListedReplica, MAX_SILENCE_SECONDS, Monitored, MonitoredPeers, Observed,
    ObservedSet, OpenSlot, PlacedServer, Placement, Replication, Role, SetMember, SetProblem, SlabClass,
    Upstream, choose_primary, choose_seed, healthy_states,
};
pub use self::peer_access::{PeerAccess, is_listening, read_peer_access};
pub use self::place::Place;
pub use self::query::{ConnectOptions, Credentials, Forwarded, Forwarder, RequestError, Tunnel};
pub use self::reading::{Reading, read};
pub use self::refusals::{out_of_memory_advice, refused_writes, refused_writes_once_promoted};
pub use self::request::{HELLO_CHANNEL, Request};
pub use self::route::{AddressOrigin, ConnectionDetails, local_address};
pub use self::sentinel::SentinelState;
pub(crate) use self::sentinel::observe_sentinel;
pub use self::server_state::{ServerState, observe_server};
pub use self::slot::key_slot;
pub use self::sync::SyncError;
pub use self::temp_server::{STARTUP_SETTINGS, TempServer};
pub use self::tls::{TlsClient, TlsConfigError, TlsSettings, TrustExceptions, crypto_provider};
pub use self::trust::TrustedServers;

/// The connect and reply timeout of the synchronous clients.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);

/// Where a server listens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    pub protocol: Protocol,
    /// A host name or an address, without brackets. With port 0, it can also be the absolute path of a Unix socket.
    pub host: String,
    pub port: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// RESP: Redis, Valkey and Sentinel.
    Redis,
    /// memcached's text or binary protocol.
    Memcached,
}

impl Address {
    /// The path of the Unix socket. `None` for a network address.
    pub fn socket_path(&self) -> Option<&Path> {
        (self.port == 0 && self.host.starts_with('/')).then(|| Path::new(&self.host))
    }

    /// Whether the host resolves, and only to loopback addresses.
    pub fn is_loopback(&self) -> bool {
        let addresses = (self.host.as_str(), self.port).to_socket_addrs();
        addresses.is_ok_and(|addresses| {
            let ips: Vec<IpAddr> = addresses.map(|address| address.ip()).collect();
            !ips.is_empty() && ips.iter().all(IpAddr::is_loopback)
        })
    }

    /// The address as an argument in a suggested command. A server can report any text as its host.
    pub fn shell_word(&self) -> String {
        printable_word(&self.to_string())
    }
}

impl From<peers::Address> for Address {
    fn from(peers::Address { host, port }: peers::Address) -> Self {
        Address { protocol: Protocol::Redis, host, port }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.socket_path().is_some() {
            f.write_str(&self.host)
        } else {
            write!(f, "{}", peers::Address::new(&self.host, self.port))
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
        let host = match host.strip_circumfix('[', ']') {
            Some(ipv6) => ipv6,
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
    /// The server or its binary cannot do the job, for example because it does not start.
    #[error("cannot use this server: {0}")]
    Unusable(String),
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
    fn a_reported_address_is_safe_to_paste() {
        let word = |host| Address::from(peers::Address::new(host, 1)).shell_word();
        assert_eq!(["a", "::1", "$(x)\n\0"].map(word), ["a:1", "'[::1]:1'", "'$(x)??:1'"]);
    }

    #[test]
    fn recognizes_loopback_addresses() {
        let loopback = |text: &str| text.parse::<Address>().unwrap().is_loopback();
        assert!(loopback("127.0.0.1:1") && loopback("[::1]:1") && loopback("127.8.0.1:1"));
        assert!(!loopback("192.0.2.1:1") && !loopback("[2001:db8::1]:1"));
    }
}
