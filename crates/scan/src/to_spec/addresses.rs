//! Finds the server that an address in another server's configuration refers to.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use cachewright_model::is_loopback;
use cachewright_model::runtime::NetworkMode;

use super::instance::ImportedInstance;

/// The name under which a container reaches the published ports of its host.
const DOCKER_HOST: &str = "host.docker.internal";

/// The index of the Redis or Valkey server that `client` reaches at this address.
pub(crate) fn find_server(
    instances: &[ImportedInstance<'_>],
    client: &ImportedInstance<'_>,
    host: &str,
    port: u16,
) -> Option<usize> {
    let servers = instances.iter().enumerate().filter(|(_, server)| server.is_data_server());
    let matches = servers.filter_map(|(index, server)| {
        // A Service can select a primary and its replicas.
        Some((Reverse(server.match_length(client, host, port)?), server.replica_of.is_some(), index))
    });
    matches.min().map(|(.., index)| index)
}

/// False for placeholders and URLs.
pub(super) fn is_address(host: &str) -> bool {
    let is_name = host.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    host.parse::<IpAddr>().is_ok() || (is_name && !host.is_empty())
}

impl ImportedInstance<'_> {
    /// The addresses that it replicates from or monitors.
    pub(super) fn primaries(&self) -> impl Iterator<Item = (String, u16)> {
        let monitored = self.monitored.values().filter_map(|monitored| monitored.primary.clone());
        monitored.map(|(host, port)| (host.value, port)).chain(self.replica_of.clone())
    }

    /// False only if all of its primaries were read, and have no password or users.
    pub(crate) fn may_need_login(&self, instances: &[ImportedInstance<'_>]) -> bool {
        self.primaries().any(|(host, port)| {
            find_server(instances, self, &host, port).map(|index| &instances[index]).is_none_or(|primary| {
                primary.config.get("requirepass").is_some() || !primary.users.entries.is_empty()
            })
        })
    }

    /// Whether it could have an address that its input does not state: that of its host, or one that Docker assigns.
    fn may_have_address(&self, host: &str, is_monitored: bool) -> bool {
        let Some(runtime) = self.server.runtime.as_ref().filter(|runtime| runtime.is_on_one_machine()) else {
            return self.address.is_none();
        };
        let is_ip = |host: &str| host.parse::<IpAddr>().is_ok();
        let is_on_host =
            !self.has_own_network() || runtime.ports.iter().any(|port| port.published == Some(self.port));
        // Sentinels write the assigned address into their files.
        let is_assigned = is_monitored && !self.server.addresses.iter().any(|own| is_ip(own));
        self.address.is_none() || ((is_ip(host) || !is_address(host)) && (is_on_host || is_assigned))
    }

    /// How much of `host` identifies this server, if the address leads to it.
    fn match_length(&self, client: &ImportedInstance<'_>, host: &str, port: u16) -> Option<usize> {
        let listens = self.port == port || self.port_setting(&["tls-port"]) == Some(port);
        let mut ports = self.server.runtime.iter().flat_map(|runtime| &runtime.ports);
        let publishes = ports.any(|entry| entry.target == self.port && entry.published == Some(port));
        let announces = self.port_setting(&["replica-announce-port", "slave-announce-port"]) == Some(port);
        if is_loopback(host) {
            let is_exact = self.address.as_deref() == Some(host);
            let is_reached =
                (listens && self.shares_loopback_with(client)) || (publishes && !client.has_own_network());
            return is_reached.then_some(usize::from(is_exact));
        }
        if host == DOCKER_HOST && publishes {
            return Some(0);
        }
        if !(listens || publishes || announces) {
            return None;
        }
        let host = host.trim_end_matches('.');
        // Manifests often leave the namespace and the cluster's domain open.
        let is_qualified = |name: &str| {
            self.is_in_pod()
                && host.strip_prefix(name).is_some_and(|rest| rest.starts_with('.') && rest.contains(".svc"))
        };
        let announced = self.announced_address();
        let names = self.server.addresses.iter().chain(&self.address).chain(&announced);
        let is_in_host_dir = self.address.is_none() && self.server.path().iter().any(|part| part == host);
        let matching = names.filter(|name| name.eq_ignore_ascii_case(host) || is_qualified(name));
        matching.map(String::len).max().or(is_in_host_dir.then_some(0))
    }

    /// Whether its loopback interface is not the host's.
    fn has_own_network(&self) -> bool {
        let network = self.server.runtime.as_ref().and_then(|runtime| runtime.network);
        self.is_container() && network.is_none_or(|network| network.value != NetworkMode::Host)
    }

    pub(super) fn shares_loopback_with(&self, other: &ImportedInstance<'_>) -> bool {
        let is_same_host = self.address.is_some() && self.address == other.address;
        let joins = |a: &ImportedInstance<'_>, b: &ImportedInstance<'_>| {
            let network = a.server.runtime.as_ref().and_then(|runtime| runtime.network);
            network.is_some_and(|network| network.value == NetworkMode::Shared)
                && b.address.as_ref().is_some_and(|address| a.server.addresses.contains(address))
        };
        if self.is_in_pod() {
            is_same_host
        } else if self.has_own_network() || other.has_own_network() {
            is_same_host || joins(self, other) || joins(other, self)
        } else {
            is_same_host || self.is_container() || self.address.as_deref().is_none_or(is_loopback)
        }
    }
}

/// A primary's file rarely states its address. If only one file fits the address that replicas and sentinels use, gives
/// it that address. Returns the indexes of these primaries.
pub(crate) fn assume_primary_addresses(instances: &mut [ImportedInstance<'_>]) -> Vec<usize> {
    let mut unmatched: BTreeMap<u16, BTreeSet<String>> = BTreeMap::new();
    for client in &*instances {
        for (host, port) in client.primaries() {
            if !is_loopback(&host) && find_server(instances, client, &host, port).is_none() {
                unmatched.entry(port).or_default().insert(host);
            }
        }
    }
    let mut assumed = Vec::new();
    for (port, mut hosts) in unmatched {
        // With several addresses for one port, we cannot know which one belongs to which file.
        if hosts.len() > 1 {
            continue;
        }
        let Some(host) = hosts.pop_first() else { continue };
        let mut sentinels = instances.iter().filter(|client| !client.is_data_server());
        let is_monitored = sentinels.any(|sentinel| sentinel.primaries().any(|(other, _)| other == host));
        let mut candidates = instances.iter().enumerate().filter(|(_, server)| {
            server.is_data_server()
                && server.port == port
                && server.replica_of.is_none()
                && server.may_have_address(&host, is_monitored)
        });
        let (Some((index, _)), None) = (candidates.next(), candidates.next()) else { continue };
        instances[index].address = Some(host);
        assumed.push(index);
    }
    assumed
}
