//! One existing server, as other servers see it.

use std::collections::BTreeMap;
use std::net::IpAddr;

use cachewright_diagnostic::{Span, Spanned};
use cachewright_servers::names::{BIND, PORT, TLS_PORT};
use cachewright_servers::value::Value;

use super::{Address, Endpoint, Network};
use crate::runtime::Runtime;
use crate::users::Users;
use crate::{Knowledge, Monitor, Node, Server, ServerConfig, ServerSet};

/// A server or sentinel that was read from its own files, and not from a spec.
#[derive(Debug, Clone)]
pub struct Peer {
    /// Its service, workload, unit or file.
    pub name: Spanned<String>,
    /// Its addresses. Has only the `replicaof` and `sentinel monitor` lines that are certainly in effect.
    pub endpoint: Endpoint,
    /// A set with only this server.
    pub set: ServerSet,
    /// What its own input shows.
    pub knowledge: Knowledge,
    /// For a sentinel: how it monitors each primary.
    pub monitors: Vec<Monitor>,
    pub sentinel_id: Option<Spanned<String>>,
    /// False if a user could not be read, or if a password may be a placeholder.
    pub has_known_users: bool,
    /// The SHA-256 of each password whose value is known, by its span.
    pub password_hashes: BTreeMap<Span, String>,
}

impl Peer {
    /// A peer of which only the settings are known, and not the users.
    pub fn new(name: Spanned<String>, endpoint: Endpoint, set: ServerSet, monitors: Vec<Monitor>) -> Self {
        Peer {
            name,
            endpoint,
            set,
            knowledge: Knowledge::of(&[]),
            monitors,
            sentinel_id: None,
            has_known_users: false,
            password_hashes: BTreeMap::new(),
        }
    }

    pub fn node(&self) -> &Node {
        &self.set.nodes[0]
    }

    pub fn server(&self) -> Server<'_> {
        self.set.server(self.node())
    }

    pub fn config(&self) -> &ServerConfig {
        &self.node().config
    }

    pub fn runtime(&self) -> Option<&Runtime> {
        self.node().runtime.as_deref()
    }

    pub fn is_sentinel(&self) -> bool {
        self.set.is_sentinel()
    }

    /// Its users, if they can be compared with those of another server.
    pub fn users(&self) -> Option<&Users> {
        self.has_known_users.then_some(&self.config().users)
    }

    /// Whether a setting is invalid or could not be read.
    pub fn is_unknown(&self, name: &str) -> bool {
        self.config().is_unknown(&[name])
    }

    /// Whether the input may not show how it connects to others: an operator or chart creates it, or its container was only
    /// read in part.
    pub fn is_managed(&self) -> bool {
        self.runtime().is_some_and(|runtime| runtime.is_managed || runtime.is_partly_read)
    }

    pub fn replicaof(&self) -> Option<Spanned<Address>> {
        self.endpoint.replicaof.clone()
    }

    /// How it monitors the primary with this name.
    pub fn monitor(&self, name: &str) -> Option<&Monitor> {
        self.monitors.iter().find(|monitor| monitor.master_name == name)
    }

    pub fn network(&self) -> Network {
        self.endpoint.network
    }

    /// Whether it is the only container in its network namespace.
    pub fn has_own_network(&self) -> bool {
        self.endpoint.has_own_network
    }

    /// The address in `bind` that shows which machine a file is for.
    pub(super) fn bound_ip(&self) -> Option<IpAddr> {
        let Value::Addresses(addresses) = self.config().value(BIND)? else { return None };
        let ips = addresses.iter().filter_map(|address| str::from_utf8(address).ok()?.parse::<IpAddr>().ok());
        let specific: Vec<IpAddr> = ips.filter(|ip| !ip.is_loopback() && !ip.is_unspecified()).collect();
        // Of several addresses, one may exist on every machine.
        match specific[..] {
            [only] => Some(only),
            _ => None,
        }
    }

    /// Whether their names differ only in numbers, as `node1/redis.conf` and `node2/redis.conf` do.
    pub fn is_sibling_of(&self, other: &Peer) -> bool {
        self.name_without_digits() == other.name_without_digits()
    }

    pub(super) fn name_without_digits(&self) -> String {
        self.name.replace(|c: char| c.is_ascii_digit(), "")
    }

    /// Whether both are meant to run, as opposed to being two variants of one file. A container or unit always runs.
    /// Plain files do if they are numbered, or differ in their port or address.
    pub(super) fn runs_beside(&self, other: &Peer) -> bool {
        let differs = |name: &&str| self.config().value(name) != other.config().value(name);
        self.runtime().is_some() || self.is_sibling_of(other) || [PORT, TLS_PORT, BIND].iter().any(differs)
    }
}
