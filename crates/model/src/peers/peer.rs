//! One existing server, as other servers see it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

use cachewright_diagnostic::{Span, Spanned};
use cachewright_servers::value::Value;

use crate::runtime::{NetworkMode, Runtime};
use crate::{Deployment, EffectiveConfig, Model, Monitor, Node, Topology, is_loopback};

#[derive(Debug, Clone)]
pub struct Peer {
    /// Its service, workload, unit or file.
    pub name: Spanned<String>,
    /// How many servers run with this configuration.
    pub copies: usize,
    /// The names and addresses that its platform gives it.
    pub addresses: BTreeSet<String>,
    pub runtime: Option<Runtime>,
    /// Its settings and users, as a deployment with one node.
    pub deployment: Deployment,
    /// For a sentinel: a model with one sentinel set, and a deployment for each primary.
    pub sentinel: Option<Model>,
    /// The primaries that it monitors, by name.
    pub monitored: BTreeMap<String, Spanned<Address>>,
    pub sentinel_id: Option<Spanned<String>>,
    /// The SHA-256 of each password whose value is known, by its span.
    pub password_hashes: BTreeMap<Span, String>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    pub host: String,
    pub port: u16,
}

impl Address {
    pub fn is_loopback(&self) -> bool {
        is_loopback(&self.host)
    }
}

/// Servers in the same network namespace share their ports, and reach each other on loopback.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Network {
    /// A file or a unit does not say which machine it is for.
    Unknown,
    DockerHost,
    /// The span of the workload.
    Pod(Span),
    /// The span of the declaration.
    Container(Span),
}

impl Peer {
    pub fn node(&self) -> &Node {
        &self.deployment.nodes[0]
    }

    pub fn config(&self) -> EffectiveConfig<'_> {
        EffectiveConfig::new(&self.deployment, self.node())
    }

    /// Whether a setting is invalid or could not be read.
    pub fn is_unknown(&self, name: &str) -> bool {
        let group = &self.deployment;
        group.has_invalid(&[group.lookup_directive(name).map_or(name, |(_, canonical)| canonical)])
    }

    /// An operator or chart connects its servers in ways that its input does not show.
    pub fn is_managed(&self) -> bool {
        self.runtime.as_ref().is_some_and(|runtime| runtime.is_managed)
    }

    pub fn replicaof(&self) -> Option<Spanned<Address>> {
        if self.is_managed() {
            return None;
        }
        let config = self.config();
        let Value::ReplicaOf(Some(primary)) = config.value("replicaof")? else { return None };
        let address =
            Address { host: String::from_utf8_lossy(&primary.host).into_owned(), port: primary.port };
        Some(Spanned::new(address, config.span("replicaof")?))
    }

    /// How it monitors the primary with this name.
    pub fn monitor(&self, name: &str) -> Option<&Monitor> {
        let deployment = self.sentinel.as_ref()?.deployment(name)?;
        let Topology::Sentinel { monitor, .. } = &deployment.topology else { return None };
        Some(monitor)
    }

    pub fn network(&self) -> Network {
        let Some(runtime) = &self.runtime else { return Network::Unknown };
        match (runtime.network.map(|mode| mode.value), runtime.workload) {
            _ if !runtime.is_container() => Network::Unknown,
            (Some(NetworkMode::Host), _) if runtime.is_on_one_machine() => Network::DockerHost,
            (_, Some(workload)) => Network::Pod(workload.span),
            _ => Network::Container(self.name.span),
        }
    }

    /// Whether it is the only container in its network namespace.
    pub fn has_own_network(&self) -> bool {
        self.runtime.as_ref().is_some_and(|runtime| {
            runtime.is_container()
                && !runtime.is_image_only
                && runtime.network.is_none()
                && !runtime.is_managed
        })
    }

    /// The address in `bind` that shows which machine a file is for.
    pub(super) fn bound_ip(&self) -> Option<IpAddr> {
        let Value::Addresses(addresses) = self.config().value("bind")? else { return None };
        let ips = addresses.iter().filter_map(|address| str::from_utf8(address).ok()?.parse::<IpAddr>().ok());
        let specific: Vec<IpAddr> = ips.filter(|ip| !ip.is_loopback() && !ip.is_unspecified()).collect();
        // Of several addresses, one may exist on every machine.
        match specific[..] {
            [only] => Some(only),
            _ => None,
        }
    }

    /// Whether it may use the network namespace of another Compose service.
    pub(super) fn may_share_network(&self) -> bool {
        matches!(self.network(), Network::Container(_))
            && self.runtime.iter().any(|runtime| runtime.network.is_some())
    }

    pub(super) fn has_host(&self, host: &str) -> bool {
        let is_bound = matches!(self.config().value("bind"), Some(Value::Addresses(list)) if list.iter().any(|address| address == host.as_bytes()));
        let path = Path::new(&self.name.value);
        let names = [path.file_stem(), path.parent().and_then(Path::file_name)];
        self.addresses.contains(host)
            || (is_bound && host != "0.0.0.0")
            || self.config().text("replica-announce-ip") == Some(host)
            || (self.runtime.is_none() && names.into_iter().flatten().any(|name| name == host))
    }

    pub(super) fn may_listen_on(&self, port: u16) -> bool {
        // A Service, or the host of a published port, forwards one port to another.
        let is_forwarded = self.runtime.as_ref().is_some_and(|runtime| {
            runtime.platform.has_pods() && runtime.ports.iter().any(|other| other.published == Some(port))
        });
        is_forwarded
            || self.config().number("replica-announce-port") == Some(port.into())
            || ["port", "tls-port"]
                .iter()
                .any(|name| self.config().number(name).is_none_or(|own| own == i128::from(port)))
    }

    /// Whether their names differ only in numbers, as `node1/redis.conf` and `node2/redis.conf` do.
    pub fn is_sibling_of(&self, other: &Peer) -> bool {
        self.name_without_digits() == other.name_without_digits()
    }

    pub(super) fn name_without_digits(&self) -> String {
        self.name.replace(|c: char| c.is_ascii_digit(), "")
    }

    /// Whether both are meant to run, as opposed to being two variants of one file.
    pub(super) fn runs_beside(&self, other: &Peer) -> bool {
        let differs = |name: &&str| self.config().value(name) != other.config().value(name);
        self.runtime.is_some() || self.is_sibling_of(other) || ["port", "bind"].iter().any(differs)
    }
}
