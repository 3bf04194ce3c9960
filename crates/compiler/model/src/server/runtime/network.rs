//! How a server is reached, and what it can reach.

use std::collections::BTreeSet;
use std::sync::Arc;

use cachewright_diagnostic::{Span, Spanned};

use crate::Secret;

/// How a server is reached, and what it can reach.
#[derive(Debug, Clone, Default)]
pub struct Networking {
    pub mode: Option<Spanned<NetworkMode>>,
    pub ports: Vec<PublishedPort>,
    /// (Name, address) of each entry that it adds to `/etc/hosts`. The address can be `host-gateway`.
    pub extra_hosts: Vec<(String, String)>,
    /// The Compose networks that it is on. Empty if they are unknown.
    pub networks: Vec<String>,
    /// The names of all services of its Compose project, whatever they run. `None` if one is unknown or confidential, or
    /// if it can reach containers of other projects.
    pub project_hosts: Option<Arc<BTreeSet<String>>>,
    /// The Kubernetes Services that forward to it, except headless ones.
    pub services: Vec<ServiceAddress>,
    /// Every address at which clients may reach its pod, also the uncertain ones. Only `import` uses them.
    pub pod_addresses: Vec<ClientAddress>,
    /// Whether none of its Services is headless, so that clients cannot choose a pod.
    pub has_only_shared_addresses: bool,
    /// The URLs with which other services of its Compose project mean to reach it.
    pub client_urls: Vec<ClientUrl>,
}

/// The default ports of Redis, Sentinel and memcached.
pub const DEFAULT_PORTS: [u16; 3] = [6379, 26379, 11211];

/// A network other than a private one for this container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NetworkMode {
    Host,
    /// Other containers reach it on loopback, as in a pod.
    Shared,
    Disabled,
    Unknown,
}

/// An entry of `ports` in Compose, or a port of a Service.
#[derive(Debug, Clone, Copy)]
pub struct PublishedPort {
    /// The port in the container.
    pub target: u16,
    /// The port that clients use. `None` if it is assigned at start, or unknown.
    pub published: Option<u16>,
    pub is_udp: bool,
    pub scope: PortScope,
    pub span: Span,
}

/// Who can connect to a published port, from fewest to most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PortScope {
    /// It depends on a value that we do not have.
    Unknown,
    /// Other pods, through a `ClusterIP` Service.
    Cluster,
    /// Processes on the host.
    Loopback,
    /// A network that the user chose: one private address of the host, or an internal load balancer.
    Restricted,
    /// Whoever can reach the host or node.
    AllInterfaces,
    LoadBalancer,
}

/// A Service that only forwards the ports that it lists. A headless one is just a name for its pods.
#[derive(Debug, Clone)]
pub struct ServiceAddress {
    /// Its name, in the long and short forms.
    pub names: Vec<String>,
    /// (Port of the Service, port in the container).
    pub ports: Vec<(u16, u16)>,
}

/// An address at which clients may reach a server.
#[derive(Debug, Clone)]
pub struct ClientAddress {
    pub kind: AddressKind,
    /// For a load balancer, a node port or a host port, the name of its Service or workload. It may be confidential.
    pub host: String,
    /// The port that clients use. `None` if it is assigned at start, or unknown.
    pub port: Option<u16>,
    /// The port of the server. `None` if it is unknown.
    pub target: Option<u16>,
}

impl ClientAddress {
    /// A name that leads straight to the server, and so has all its ports.
    pub fn direct(host: String) -> Self {
        ClientAddress { kind: AddressKind::Name, host, port: None, target: None }
    }

    pub fn is_direct(&self) -> bool {
        self.kind == AddressKind::Name && self.port.is_none() && self.target.is_none()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AddressKind {
    /// The name or address of a host, container, pod or Service.
    Name,
    /// A Service that is meant for the primary alone.
    Primary,
    /// Any other Service that gets its pods at run time.
    Uncertain,
    /// An IP address or a DNS record that a Service asks for.
    Fixed,
    LoadBalancer,
    NodePort,
    HostPort,
}

impl AddressKind {
    /// Whether it is a name in the network of the servers.
    pub fn is_internal(self) -> bool {
        matches!(self, AddressKind::Name | AddressKind::Primary | AddressKind::Uncertain)
    }
}

/// A literal `redis://` or `rediss://` URL in the environment of an application. A field is `None` if something else
/// than the URL may decide it, such as a variable `REDIS_PASSWORD`.
#[derive(Debug, Clone)]
pub struct ClientUrl {
    /// The name of the application's service.
    pub application: String,
    /// The name of the variable.
    pub span: Span,
    pub host: ClientHost,
    pub port: Option<u16>,
    pub uses_tls: Option<bool>,
    pub login: Option<ClientLogin>,
}

/// Where the host of a [`ClientUrl`] leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientHost {
    Server,
    /// It is a name of the server, but the two share no network.
    OtherNetwork,
    /// The application's own container.
    Loopback,
    /// No service has that name.
    Nowhere,
}

#[derive(Debug, Clone)]
pub enum ClientLogin {
    Anonymous,
    /// `user` is empty in `redis://:PASSWORD@HOST`.
    Password {
        user: Secret<String>,
        password: Secret<Vec<u8>>,
    },
}
