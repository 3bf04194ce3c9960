//! [`Endpoint`]: the addresses at which one server can be reached, and the servers that it connects to.
//!
//! Whether an address leads to a server depends on the client: `127.0.0.1` or a Compose service name means something
//! else in each container. So most methods take the client too. `Endpoint::fit` is the central one.
//!
//! Servers come from several kinds of input, which `Network` distinguishes. A plain file or a unit does not say where
//! it runs; a container or a pod has a network of its own; a spec or a URL states a host. In the methods, `self` is the
//! server that may be reached, and `client` is the one that connects. The *machine* is the computer that runs the
//! containers.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;

use cachewright_diagnostic::{Span, Spanned};
use cachewright_servers::names::{
    BIND, CLUSTER_ANNOUNCE_IP, CLUSTER_ANNOUNCE_PORT, CLUSTER_ANNOUNCE_TLS_PORT, REPLICA_ANNOUNCE_IP,
    REPLICA_ANNOUNCE_PORT,
};

use super::{Address, is_host, same_host};
use crate::runtime::{NetworkMode, PortScope, PublishedPort, Runtime, ServiceAddress};
use crate::{Host, NodeKind, Server, ServerConfig, is_loopback, is_wildcard};

/// How containers reach the machine that runs them: the value in `extra_hosts`, the names of Docker and Podman, and the
/// address of Docker's default bridge.
const HOST_GATEWAYS: [&str; 6] = [
    "host-gateway",
    "host.docker.internal",
    "gateway.docker.internal",
    "docker.for.mac.localhost",
    "host.containers.internal",
    "172.17.0.1",
];

/// The settings with which a server gives its peers another address than its own.
const ANNOUNCED_HOSTS: [&str; 2] = [REPLICA_ANNOUNCE_IP, CLUSTER_ANNOUNCE_IP];
const ANNOUNCED_PORTS: [&str; 3] = [REPLICA_ANNOUNCE_PORT, CLUSTER_ANNOUNCE_PORT, CLUSTER_ANNOUNCE_TLS_PORT];

/// What the [`Resolver`](super::Resolver) knows about one server.
#[derive(Debug, Clone)]
pub struct Endpoint {
    /// Its service, workload, unit or file.
    pub declaration: Spanned<PathBuf>,
    pub kind: NodeKind,
    /// How many identical servers run from this declaration.
    pub copies: usize,
    /// Equal for servers whose files are used together, such as those of one Compose project.
    pub project: usize,
    /// The names and addresses that its platform gives it. The first one identifies its host, container or pod.
    pub addresses: Vec<String>,
    /// The entries of `bind`, without the dash that makes one optional.
    pub bind: Vec<String>,
    /// Other hosts that it announces to its peers, as it must behind NAT.
    pub announced_hosts: Vec<String>,
    pub announced_ports: Vec<u16>,
    /// Its plain port and its TLS port, if they are open. `None` if they are unknown.
    pub ports: Option<Vec<u16>>,
    pub replicaof: Option<Spanned<Address>>,
    /// The primaries that it monitors, by name.
    pub monitored: BTreeMap<String, Spanned<Address>>,
    /// For a sentinel whose `monitor` line could not be read: its name for the primary.
    pub unlocated_primary: Option<String>,
    /// Set for a cluster node.
    pub cluster: Option<ClusterKey>,
    pub network: Network,
    /// Whether it is known to be the only container in its network namespace.
    pub has_own_network: bool,
    /// Whether it is only a configuration file, whose path may then name its host.
    is_file: bool,
    /// Whether its container has `network_mode: none`.
    has_no_network: bool,
    /// Its published TCP ports, and those of its Services.
    forwarded_ports: Vec<PublishedPort>,
    /// This field and the following ones are copies of those in [`Runtime`].
    extra_hosts: Vec<(String, String)>,
    networks: Vec<String>,
    services: Vec<ServiceAddress>,
    namespace: Option<String>,
}

/// Configuration does not say which cluster a node joins. Nodes with equal keys are taken to form one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClusterKey {
    /// What the names of its nodes have in common.
    pub name: String,
    /// Known for running nodes.
    pub id: Option<String>,
}

/// Servers in the same network namespace share their ports, and reach each other on loopback.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Network {
    /// The network of some machine. A file or a unit does not say which.
    Unknown,
    /// The network of the host at the server's addresses, which a spec or a URL gives. As in a spec, different loopback
    /// addresses count as different hosts.
    Host,
    /// The network of the machine that runs the containers.
    DockerHost,
    /// A pod's network, identified by the span of its workload.
    Pod(Span),
    /// A container's network, identified by the span of its declaration.
    Container(Span),
}

impl Network {
    /// Whether this is the machine's own network, and not that of a container or pod on it.
    fn is_machine_network(self) -> bool {
        matches!(self, Network::Unknown | Network::DockerHost)
    }
}

/// Ranks the servers that one address can lead to. The greatest value wins, and fields are compared in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fit {
    is_same_project: bool,
    is_same_namespace: bool,
    /// How precisely the host names this server; higher is better. For a name, it is the length of the match. At a
    /// loopback address or on a stated host, it counts the ways in which the address is the server's own. It is 0 if
    /// the address only leads there indirectly, as the host gateway does.
    specificity: usize,
    /// A Service can select a primary and its replicas. Its name then means the primary.
    is_primary: bool,
}

impl Endpoint {
    /// An endpoint with the facts from its container or unit. The caller adds the addresses, and the facts from its
    /// settings.
    pub fn new(declaration: Spanned<PathBuf>, kind: NodeKind, runtime: Option<&Runtime>) -> Self {
        let container = runtime.filter(|runtime| runtime.is_container());
        let network = match container {
            None => Network::Unknown,
            Some(pod) if pod.platform.has_pods() => {
                Network::Pod(pod.placement.workload.map_or(declaration.span, |workload| workload.span))
            }
            Some(container) if container.network.mode.is_some_and(|mode| mode.value == NetworkMode::Host) => {
                Network::DockerHost
            }
            Some(_) => Network::Container(declaration.span),
        };
        let ports =
            container.iter().flat_map(|container| &container.network.ports).filter(|port| !port.is_udp);
        Endpoint {
            declaration,
            kind,
            copies: 1,
            project: 0,
            addresses: Vec::new(),
            bind: Vec::new(),
            announced_hosts: Vec::new(),
            announced_ports: Vec::new(),
            ports: None,
            replicaof: None,
            monitored: BTreeMap::new(),
            unlocated_primary: None,
            cluster: None,
            network,
            has_own_network: container.is_some_and(|container| {
                container.network.mode.is_none() && !container.is_managed && !container.is_image_only
            }),
            is_file: runtime.is_none(),
            forwarded_ports: ports.copied().collect(),
            has_no_network: container
                .and_then(|container| container.network.mode)
                .is_some_and(|mode| mode.value == NetworkMode::Disabled),
            extra_hosts: container.map_or_default(|container| container.network.extra_hosts.clone()),
            networks: container.map_or_default(|container| container.network.networks.clone()),
            services: container.map_or_default(|container| container.network.services.clone()),
            namespace: container.and_then(|container| container.placement.namespace.clone()),
        }
    }

    /// A server that is known by its address. The plain port comes before the TLS port.
    pub fn at(kind: NodeKind, host: &str, ports: Vec<u16>) -> Self {
        Endpoint {
            addresses: vec![host.to_owned()],
            ports: Some(ports),
            network: Network::Host,
            is_file: false,
            ..Endpoint::new(Spanned::new(host.into(), Span::default()), kind, None)
        }
    }

    /// A node of a spec. It has no primary here, because the spec only names the initial one.
    pub fn from_node(host: &Host, node: &Server<'_>) -> Self {
        let mut endpoint = Endpoint::at(node.kind(), &host.address, node.ports());
        endpoint.add_announced(node.config);
        let bind = node.setting(BIND).into_iter().flat_map(|bind| bind.value.words());
        // A leading dash marks an address as optional.
        endpoint.bind = bind.map(|address| address.trim_start_matches('-').to_owned()).collect();
        endpoint
    }

    /// Adds the addresses that it announces.
    pub fn add_announced(&mut self, config: &ServerConfig) {
        let setting = |name: &str| match config.kind {
            // Sentinels call them `announce-ip` and `announce-port`.
            NodeKind::Sentinel => config.sentinel_directive(name.strip_prefix("replica-")?),
            NodeKind::Server | NodeKind::Memcached => config.setting(name),
        };
        self.announced_hosts
            .extend(ANNOUNCED_HOSTS.into_iter().filter_map(|name| Some(setting(name)?.text()?.to_owned())));
        self.announced_ports.extend(ANNOUNCED_PORTS.into_iter().filter_map(|name| setting(name)?.port()));
    }

    /// Whether it listens on this port, or announces it.
    pub fn has_port(&self, port: u16) -> bool {
        self.listens_on(port) || self.announced_ports.contains(&port)
    }

    /// Whether `client` can reach this server at the address. If that holds for several servers, the resolver chooses
    /// one.
    pub fn is_at(&self, client: &Endpoint, address: &Address) -> bool {
        self.fit(client, address).is_some()
    }

    /// Whether only a DNS lookup could show if it is at this address: one has a host name, the other an IP address.
    pub fn needs_dns_for(&self, address: &Address) -> bool {
        let is_other_form = |host: &String| is_ip(host) != address.ip().is_some();
        self.has_port(address.port) && self.addresses.iter().chain(&self.announced_hosts).any(is_other_form)
    }

    /// Translates an address that this server reports, for use on our machine. A loopback address becomes the server's
    /// own address, unless we also reach the server on loopback.
    pub fn seen_from_outside(&self, address: Address) -> Address {
        match self.addresses.first() {
            Some(own) if address.is_loopback() && !self.is_on_loopback() => Address::new(own, address.port),
            _ => address,
        }
    }

    /// The addresses that it replicates from or monitors.
    pub fn primaries(&self) -> impl Iterator<Item = &Spanned<Address>> {
        self.replicaof.iter().chain(self.monitored.values())
    }

    /// The address that its input states for it: the platform's, or else one that it announces or binds.
    pub fn own_host(&self) -> Option<&str> {
        let stated = self.addresses.first().or(self.announced_hosts.first());
        stated.or_else(|| self.bind.iter().find(|address| is_routable(address))).map(String::as_str)
    }

    /// Whether its platform gives it this name or address.
    pub fn has_address(&self, host: &str) -> bool {
        self.addresses.iter().any(|own| same_host(own, host))
    }

    /// Whether both are containers or pods from one template.
    pub fn is_copy_of(&self, other: &Endpoint) -> bool {
        !matches!(self.network, Network::Unknown | Network::Host)
            && (self.kind, self.project, &self.ports) == (other.kind, other.project, &other.ports)
            && self.declaration == other.declaration
    }

    /// Whether both have the same port on the same host, so that only one of them can run.
    pub(super) fn competes_with(&self, other: &Endpoint) -> bool {
        (self.network, other.network) == (Network::Host, Network::Host)
            && self.may_share_loopback_with(other)
            && self.ports.iter().flatten().any(|port| other.listens_on(*port))
    }

    /// Whether they can reach each other on loopback. Two files may, unless they are for different machines.
    pub fn may_share_loopback_with(&self, other: &Endpoint) -> bool {
        match (self.network, other.network) {
            (Network::Pod(own), Network::Pod(theirs)) => own == theirs && self.may_be_same_copy(other),
            // A service that joins the network of another one has that one's addresses.
            (Network::Container(own), Network::Container(theirs)) => {
                let may_have_joined = self.project == other.project
                    && !self.addresses.is_empty()
                    && !other.addresses.is_empty()
                    && !self.has_own_network
                    && !other.has_own_network;
                (own == theirs || may_have_joined) && self.may_be_same_copy(other)
            }
            (Network::Host, Network::Host) => self
                .addresses
                .iter()
                .any(|own| other.addresses.iter().any(|theirs| same_machine(own, theirs))),
            (Network::Unknown, Network::Unknown) => match (self.machine(), other.machine()) {
                (Some(own), Some(theirs)) => same_host(own, theirs),
                _ => true,
            },
            (own, theirs) => own.is_machine_network() && theirs.is_machine_network(),
        }
    }

    /// Whether their addresses allow both to be in the same pod or container.
    fn may_be_same_copy(&self, other: &Endpoint) -> bool {
        let (Some(address), Some(other_address)) = (self.addresses.first(), other.addresses.first()) else {
            return true;
        };
        other.has_address(address) || self.has_address(other_address)
    }

    /// Whether a connection between them is known not to use loopback.
    pub fn is_remote_from(&self, other: &Endpoint) -> bool {
        // `network_mode` can also name a container that we cannot identify.
        let may_share_unknown_network = self.may_join_other_container() && other.may_join_other_container();
        !self.may_share_loopback_with(other) && !may_share_unknown_network
    }

    fn may_join_other_container(&self) -> bool {
        matches!(self.network, Network::Container(_)) && !self.has_own_network
    }

    /// Whether `host` is its name in Compose, but `client` shares no network with it, and so cannot resolve that.
    pub fn is_cut_off_from(&self, client: &Endpoint, host: &str) -> bool {
        if !matches!(self.network, Network::Container(_)) || !self.has_address(host) {
            return false;
        }
        if client.network == Network::DockerHost {
            // The machine does not use Docker's DNS, but it has a route to each container. So a bare service name
            // fails, while an IP address, which has a dot or a colon, works.
            return !host.contains(['.', ':']);
        }
        let are_known = !self.networks.is_empty() && !client.networks.is_empty();
        self.has_no_network
            || client.has_no_network
            || are_known && self.networks.iter().all(|network| !client.networks.contains(network))
    }

    /// Whether a container connects through the host gateway, to a port that is only published on the machine's
    /// loopback address. That works with Docker Desktop, but not on Linux.
    pub fn is_behind_loopback_for(&self, client: &Endpoint, address: &Address) -> bool {
        let mut ports =
            self.forwarded_ports.iter().filter(|port| port.published == Some(address.port)).peekable();
        matches!(client.network, Network::Container(_))
            && is_host_gateway(&client.after_extra_hosts(address).host)
            && ports.peek().is_some()
            && ports.all(|port| port.scope == PortScope::Loopback)
    }

    /// Whether `host` looks like `PROJECT-NAME-1` or `NAME.PROJECT_NETWORK`. The project is named when it is started.
    pub(super) fn may_have_generated_name(&self, host: &str) -> bool {
        let (Network::Container(_), Some(name)) = (self.network, self.addresses.first()) else {
            return false;
        };
        if host.ends_with(&format!("-{name}-1")) || host.ends_with(&format!("_{name}_1")) {
            return true;
        }
        let Some(domain) = host.strip_prefix(&format!("{name}.")) else { return false };
        self.networks.iter().any(|network| domain.ends_with(&format!("_{network}")))
    }

    /// The ports of the Service `host` that lead to this server. `None` if `host` is not one of its Services, or is
    /// headless.
    pub fn service_ports(&self, host: &str) -> Option<Vec<u16>> {
        let mut services = self
            .services
            .iter()
            .filter(|service| service.names.iter().any(|name| self.is_called(name, host)))
            .peekable();
        services.peek()?;
        let ports = services.flat_map(|service| &service.ports);
        Some(ports.filter(|(_, target)| self.listens_on(*target)).map(|(port, _)| *port).collect())
    }

    /// Whether `host` is a way to write one of its names. Manifests often leave the namespace and the cluster's domain
    /// open.
    fn is_called(&self, name: &str, host: &str) -> bool {
        same_host(name, host)
            || matches!(self.network, Network::Pod(_))
                && host
                    .strip_prefix(name)
                    .is_some_and(|domain| domain.starts_with('.') && domain.contains(".svc"))
    }

    /// The address that identifies its machine, if the input states one.
    fn machine(&self) -> Option<&str> {
        self.own_host().filter(|host| is_host(host) && !is_loopback(host))
    }

    /// Whether we reach it on our own loopback.
    fn is_on_loopback(&self) -> bool {
        self.addresses.iter().any(|own| is_loopback(own))
    }

    /// Also true if its ports are unknown.
    fn listens_on(&self, port: u16) -> bool {
        self.ports.as_ref().is_none_or(|ports| ports.contains(&port))
    }

    /// The ports that its container publishes for it on its machine.
    pub fn machine_ports(&self) -> impl Iterator<Item = u16> {
        let is_container = matches!(self.network, Network::Container(_));
        let own =
            self.forwarded_ports.iter().filter(move |entry| is_container && self.listens_on(entry.target));
        own.filter_map(|entry| entry.published)
    }

    fn is_forwarded_from(&self, port: u16) -> bool {
        self.forwarded_ports
            .iter()
            .any(|entry| entry.published == Some(port) && self.listens_on(entry.target))
    }

    /// Whether this port of the machine that runs the containers leads to it.
    fn has_machine_port(&self, port: u16) -> bool {
        match self.network {
            Network::Unknown | Network::DockerHost => self.listens_on(port),
            Network::Container(_) => self.is_forwarded_from(port),
            Network::Host | Network::Pod(_) => false,
        }
    }

    /// How well the address identifies this server. `None` unless `client` reaches the server there.
    ///
    /// The address can be a loopback address, the gateway from a container to its machine, or a name or address of the
    /// server itself. In each case, the port must lead to the server too.
    pub(super) fn fit(&self, client: &Endpoint, address: &Address) -> Option<Fit> {
        if self.network == Network::Host {
            return self.fit_on_known_host(client, address);
        }
        let address = client.after_extra_hosts(address);
        // A gateway address only has that meaning if a container is involved. Between two files, nothing shows that.
        let is_gateway = (self.network, client.network) != (Network::Unknown, Network::Unknown)
            && is_host_gateway(&address.host);
        let specificity = if address.is_loopback() {
            if !self.is_reached_on_loopback(client, &address) {
                return None;
            }
            // Servers on one machine can use the same port at different loopback addresses.
            let is_exact = self.addresses.iter().chain(&self.bind).any(|own| same_host(own, &address.host));
            usize::from(is_exact)
        } else if is_gateway && self.has_machine_port(address.port) {
            0
        } else {
            if !self.is_reached_on_port(client, &address) {
                return None;
            }
            self.name_length(client, &address.host)?
        };
        Some(Fit {
            is_same_project: self.project == client.project,
            is_same_namespace: self.namespace == client.namespace,
            specificity,
            is_primary: self.replicaof.is_none(),
        })
    }

    /// Whether `client` reaches this server at a loopback address.
    fn is_reached_on_loopback(&self, client: &Endpoint, address: &Address) -> bool {
        if self.may_share_loopback_with(client) {
            // A server that we read at one loopback address is only at another one if it listens there.
            return self.listens_on(address.port)
                && (!self.is_on_loopback() || self.has_address(&address.host) || self.binds(&address.host));
        }
        // A client on the machine also reaches the ports that containers publish.
        client.network.is_machine_network()
            && !self.network.is_machine_network()
            && self.has_machine_port(address.port)
    }

    /// Whether the port of an address leads to this server, provided that its host does.
    fn is_reached_on_port(&self, client: &Endpoint, address: &Address) -> bool {
        if matches!(self.network, Network::Container(_)) && self.has_address(&address.host) {
            // A container's own name bypasses its published ports.
            self.listens_on(address.port) && !self.is_cut_off_from(client, &address.host)
        } else if let Some(ports) = self.service_ports(&address.host) {
            ports.contains(&address.port)
        } else {
            self.has_port(address.port) || self.is_forwarded_from(address.port)
        }
    }

    /// [`Self::fit`] for a server whose address a spec or a URL gives.
    fn fit_on_known_host(&self, client: &Endpoint, address: &Address) -> Option<Fit> {
        if !self.has_port(address.port) {
            return None;
        }
        let is_own = self.has_address(&address.host);
        let is_named = is_own || self.announced_hosts.iter().any(|host| same_host(host, &address.host));
        let is_reached = if !address.is_loopback() {
            is_named
        } else if self.may_share_loopback_with(client) {
            is_named || self.accepts_on_loopback(&address.host)
        } else {
            // Hosts at different loopback addresses reach each other. A host elsewhere has a loopback of its own.
            is_named && (client.is_on_loopback() || !client.addresses.iter().any(|own| is_routable(own)))
        };
        // What one server announces may be the real address of another, so the real address ranks higher.
        let specificity = usize::from(is_named) + usize::from(is_own && self.listens_on(address.port));
        // Projects, namespaces and Services do not apply to such a server, so only `specificity` ranks it.
        is_reached.then_some(Fit {
            is_same_project: true,
            is_same_namespace: true,
            specificity,
            is_primary: true,
        })
    }

    /// Whether a client on its own host reaches it at this loopback address.
    pub fn accepts_on_loopback(&self, host: &str) -> bool {
        if self.is_on_loopback() {
            return self.addresses.iter().any(|own| same_machine(own, host));
        }
        self.binds(host)
    }

    /// Whether it listens on this loopback address, as far as `bind` shows.
    fn binds(&self, host: &str) -> bool {
        self.bind.is_empty() || self.bind.iter().any(|bound| is_wildcard(bound) || same_machine(bound, host))
    }

    /// Whether `client` means this server's container or machine by the host of an address, whatever the port.
    pub(super) fn is_on_host(&self, client: &Endpoint, address: &Address) -> bool {
        let address = client.after_extra_hosts(address);
        if address.is_loopback() {
            self.may_share_loopback_with(client)
        } else {
            self.name_length(client, &address.host).is_some()
        }
    }

    /// Applies this container's `extra_hosts` to an address, because `/etc/hosts` comes before DNS.
    fn after_extra_hosts(&self, address: &Address) -> Address {
        let entry = self.extra_hosts.iter().find(|(name, _)| same_host(name, &address.host));
        Address { host: entry.map_or(&address.host, |(_, target)| target).clone(), port: address.port }
    }

    /// The length of this server's longest name that matches `host`, as `client` sees it. 0 if `host` only appears in
    /// the path of its file, and `None` if nothing matches.
    fn name_length(&self, client: &Endpoint, host: &str) -> Option<usize> {
        // Each Compose project has a network and a DNS of its own.
        let is_private = matches!(self.network, Network::Container(_)) && self.project != client.project;
        let given = if is_private { &[][..] } else { &self.addresses[..] };
        let names = given.iter().chain(&self.announced_hosts).chain(&self.bind);
        let longest = names.filter(|name| self.is_called(name, host)).map(String::len).max();
        let path = &self.declaration.value;
        let mut path_parts = path.iter().chain(path.file_stem());
        if longest.is_none() && self.is_file && path_parts.any(|part| part.eq_ignore_ascii_case(host)) {
            return Some(0);
        }
        longest
    }

    /// Whether it could be at an address that its input does not state: its machine's, or one that Docker assigns.
    /// `is_monitored` says whether a sentinel monitors that address.
    pub(super) fn may_be_at(&self, address: &Address, is_monitored: bool) -> bool {
        if self.own_host().is_none() {
            return self.listens_on(address.port);
        }
        // A plain file has already stated its address, and a container would have matched by name.
        if self.network == Network::Unknown || (is_host(&address.host) && !is_ip(&address.host)) {
            return false;
        }
        // Sentinels write the assigned address into their files.
        let may_be_assigned = is_monitored
            && matches!(self.network, Network::Container(_))
            && !self.addresses.iter().any(|own| is_ip(own));
        self.has_machine_port(address.port) || (may_be_assigned && self.listens_on(address.port))
    }
}

/// Like [`same_host`], but `localhost` is also its two addresses.
fn same_machine(a: &str, b: &str) -> bool {
    same_host(a, b)
        || (same_host(a, "localhost") && is_localhost_ip(b))
        || (same_host(b, "localhost") && is_localhost_ip(a))
}

fn is_localhost_ip(host: &str) -> bool {
    same_host("127.0.0.1", host) || same_host("::1", host)
}

fn is_ip(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok()
}

fn is_host_gateway(host: &str) -> bool {
    HOST_GATEWAYS.iter().any(|gateway| same_host(gateway, host))
}

fn is_routable(address: &str) -> bool {
    address.parse::<IpAddr>().is_ok_and(|ip| !ip.is_loopback() && !ip.is_unspecified())
}
