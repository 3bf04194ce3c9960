//! Lists each address that clients of the old servers can use, with the address that replaces it. It also names what in
//! the input may create further addresses, and adds a proxy to the spec if an old address followed the primary.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use cachewright_diagnostic::quoted_list;
use cachewright_model::peers::same_host;
use cachewright_model::runtime::{AddressKind, ClientAddress, NetworkMode, Runtime};
use cachewright_model::spec::raw::RawValue;
use cachewright_model::{AnyNode, Model, Topology};
use cachewright_scan::existing::ImportedSecrets;
use cachewright_scan::{ConfigKind, ExistingServer, Stack};
use cachewright_servers::names::{UNIX_SOCKET, UNIXSOCKET};

use crate::rendered::Rendered;
use crate::to_spec::{ImportedInstance, SpecDraft, set_path};
use crate::{Note, Severity};

/// A value of a chart or an operator is about addresses if a part of its path, in lower case, ends with one of these.
const ADDRESS_WORDS: [&str; 14] = [
    "clusterdomain",
    "externalaccess",
    "externaldns",
    "extradeploy",
    "extraobjects",
    "hostnames",
    "hostnetwork",
    "ingress",
    "namespaceoverride",
    "port",
    "ports",
    "proxy",
    "route",
    "service",
];

/// An old address, and what its clients must use instead.
#[derive(Debug)]
pub struct AddressChange {
    pub old: OldAddress,
    pub new: NewAddress,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum OldAddress {
    /// `host` is the name of a Service or a container if the address has no name of its own, as with a node port.
    Tcp {
        kind: AddressKind,
        host: String,
        port: Option<u16>,
    },
    Socket(String),
}

#[derive(Debug, PartialEq, Eq)]
pub enum NewAddress {
    Same,
    /// The old container holds the port, so the new one can only start after it has stopped.
    SameAfterStop,
    /// Each as `HOST:PORT`.
    Others(BTreeSet<String>),
    /// The spec has no such address. The text says what to do.
    None(&'static str),
    /// The text says what `import` could not find out.
    Unknown(&'static str),
}

impl fmt::Display for OldAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, host, port) = match self {
            OldAddress::Socket(path) => return f.write_str(path),
            OldAddress::Tcp { kind, host, port } => (kind, host, port),
        };
        let port = port.map_or("?".to_owned(), |port| port.to_string());
        match kind {
            AddressKind::LoadBalancer => write!(f, "port {port} of the load balancer of {host}"),
            AddressKind::NodePort => write!(f, "node port {port} of {host}"),
            AddressKind::HostPort => write!(f, "host port {port} of {host}"),
            _ => f.write_str(&host_and_port(host, port)),
        }
    }
}

impl fmt::Display for NewAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NewAddress::Same => f.write_str("the same"),
            NewAddress::SameAfterStop => f.write_str("the same, once the old container has stopped"),
            NewAddress::Others(addresses) => f.write_str(&Vec::from_iter(addresses.clone()).join(", ")),
            NewAddress::None(advice) => write!(f, "none: {advice}"),
            NewAddress::Unknown(reason) => write!(f, "unknown: {reason}"),
        }
    }
}

fn host_and_port(host: &str, port: impl fmt::Display) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// A port of an old server that an address leads to.
struct Destination<'a> {
    old: &'a ImportedInstance<'a>,
    /// `None` for a socket, or if the port is a placeholder.
    port: Option<u16>,
    /// `None` if the server is not in the spec.
    new: Option<&'a Rendered<'a>>,
}

/// The addresses of all servers. `declared` has the server that each instance is a copy of.
pub(super) fn address_changes(
    instances: &[ImportedInstance<'_>],
    declared: &[&ExistingServer],
    nodes: &BTreeMap<usize, Rendered<'_>>,
    model: Option<&Model>,
) -> Vec<AddressChange> {
    let mut destinations: BTreeMap<OldAddress, Vec<Destination<'_>>> = BTreeMap::new();
    for (index, old) in instances.iter().enumerate() {
        for (address, port) in old_addresses(old, declared[index]) {
            destinations.entry(address).or_default().push(Destination { old, port, new: nodes.get(&index) });
        }
    }

    let mut changes = Vec::new();
    for (old, servers) in &destinations {
        // A Service that certainly selects some pods is not meant for others that merely lack one of its labels.
        if let OldAddress::Tcp { kind: AddressKind::Uncertain, host, port } = old.clone()
            && destinations.contains_key(&OldAddress::Tcp { kind: AddressKind::Name, host, port })
        {
            continue;
        }
        changes.push(AddressChange { old: old.clone(), new: replacement(old, servers, model) });
    }
    changes
}

/// The addresses of one server, each with the server's port that it leads to.
fn old_addresses(
    instance: &ImportedInstance<'_>,
    declared: &ExistingServer,
) -> Vec<(OldAddress, Option<u16>)> {
    let is_memcached = declared.kind == ConfigKind::Memcached;
    let socket = instance.value(if is_memcached { UNIX_SOCKET } else { UNIXSOCKET });
    let socket = socket.map(ToString::to_string).filter(|path| path.contains('/'));
    let ports = match &instance.endpoint.ports {
        Some(ports) => ports.clone(),
        // A socket turns the ports of memcached off.
        None if is_memcached && socket.is_some() => Vec::new(),
        None => vec![instance.port],
    };
    let addresses = match &declared.runtime {
        Some(runtime) if declared.is_named_container() => container_addresses(instance, declared, runtime),
        _ => listen_addresses(instance),
    };

    let mut found = Vec::new();
    for address in addresses {
        let is_direct = address.is_direct();
        let ClientAddress { kind, host, port, target } = address;
        let host = if declared.is_public(&host) { host } else { "(confidential)".to_owned() };
        if is_direct {
            for port in &ports {
                found.push((OldAddress::Tcp { kind, host: host.clone(), port: Some(*port) }, Some(*port)));
            }
        } else if target.is_none_or(|target| ports.contains(&target)) {
            found.push((OldAddress::Tcp { kind, host, port }, target));
        }
    }
    found.extend(socket.map(|path| (OldAddress::Socket(path), None)));
    found
}

/// The addresses of a server that uses the network of its host. `*` stands for all addresses of an unknown host.
fn listen_addresses(instance: &ImportedInstance<'_>) -> Vec<ClientAddress> {
    let own = instance.address.as_deref().unwrap_or("*");
    let mut addresses = Vec::new();
    for node in &instance.set.nodes {
        for listen in instance.set.server(node).listen_addresses() {
            let host = if listen.is_wildcard() { own } else { listen.host };
            addresses.push(ClientAddress { port: listen.port, ..ClientAddress::direct(host.to_owned()) });
        }
    }
    // A running server may have been reached under a name, or through NAT.
    if addresses.is_empty() || instance.server.live.is_some() {
        addresses.push(ClientAddress::direct(own.to_owned()));
    }
    addresses
}

fn container_addresses(
    instance: &ImportedInstance<'_>,
    declared: &ExistingServer,
    runtime: &Runtime,
) -> Vec<ClientAddress> {
    let mut addresses = runtime.network.pod_addresses.clone();
    match runtime.network.mode.map(|mode| mode.value) {
        Some(NetworkMode::Disabled) => return addresses,
        Some(NetworkMode::Host) => return [addresses, listen_addresses(instance)].concat(),
        // A pod without sidecars only shares its network among servers.
        Some(NetworkMode::Shared)
            if !runtime.platform.has_pods() || !runtime.placement.sidecars.is_empty() =>
        {
            addresses.push(ClientAddress::direct("localhost".to_owned()));
        }
        _ => {}
    }
    if !runtime.platform.has_pods() {
        addresses.extend(declared.addresses.iter().cloned().map(ClientAddress::direct));
        for port in &runtime.network.ports {
            let host = declared.name().clone();
            addresses.push(ClientAddress {
                kind: AddressKind::HostPort,
                host,
                port: port.published,
                target: Some(port.target),
            });
        }
    }
    addresses
}

/// What replaces an address that leads to these `destinations`.
fn replacement(old: &OldAddress, destinations: &[Destination<'_>], model: Option<&Model>) -> NewAddress {
    let nodes: Option<Vec<&Rendered<'_>>> = destinations.iter().map(|destination| destination.new).collect();
    let (Some(model), Some(nodes)) = (model, nodes) else {
        return NewAddress::Unknown("its server is not in the spec, or the spec has errors");
    };
    let first = nodes[0].node;
    let OldAddress::Tcp { kind, .. } = old else {
        let stays = first.platform().has_hosts() && !destinations[0].old.server.is_named_container();
        return if stays { NewAddress::Same } else { NewAddress::None("connect over TCP") };
    };
    match kind {
        AddressKind::Uncertain => return NewAddress::Unknown("this Service gets its pods at run time"),
        AddressKind::Primary if first.deployment.is_monitored() => {
            return match model.proxy_address(first.deployment) {
                Some(proxy) => NewAddress::Others([proxy.to_string()].into()),
                None => NewAddress::None("add `sentinel.proxy`, or let the clients ask the sentinels"),
            };
        }
        _ if kind.is_internal() || first.platform().has_hosts() => {}
        _ if first.platform().has_pods() => {
            return NewAddress::None("add a Service for the new pods in a Kustomize overlay");
        }
        _ => return published_port(old, &destinations[0], first),
    }

    let mut addresses = BTreeSet::new();
    for (destination, new) in destinations.iter().zip(&nodes) {
        if *kind != AddressKind::Primary || new.is_primary() {
            addresses.extend(destination.new_address(old, new.node, model, nodes.len()));
        }
    }
    if addresses.is_empty() { NewAddress::Same } else { NewAddress::Others(addresses) }
}

/// What replaces a port that Compose publishes on the host.
fn published_port(old: &OldAddress, destination: &Destination<'_>, node: AnyNode<'_>) -> NewAddress {
    // A spec only publishes the first port of a server.
    let is_first_port = destination.port == Some(destination.old.port);
    match (node.deployment.published_port, old) {
        (Some(new), OldAddress::Tcp { port, .. }) if is_first_port && *port == Some(new.value.number) => {
            NewAddress::SameAfterStop
        }
        (Some(new), _) if is_first_port => NewAddress::Others([format!("host port {}", new.value)].into()),
        _ => NewAddress::None("publish the port in a Compose override file"),
    }
}

impl Destination<'_> {
    /// Where the clients of `old` reach `node`. `None` if that is still `old`. `count` is how many servers `old` leads to.
    fn new_address(
        &self,
        old: &OldAddress,
        node: AnyNode<'_>,
        model: &Model,
        count: usize,
    ) -> Option<String> {
        // The other port of a server is that for TLS.
        let is_first_port = self.port.is_none_or(|port| port == self.old.port);
        let port = if is_first_port { node.first_port() } else { node.client_port() };
        if node.platform().has_hosts() && !self.old.server.is_named_container() && still_listens(old, node) {
            return None;
        }
        let is_for_all = !matches!(old, OldAddress::Tcp { kind: AddressKind::Primary, .. })
            && count > 1
            && count == node.deployment.nodes.len();
        let is_fixed_primary = matches!(node.deployment.topology, Topology::Replicated { .. })
            && node.deployment.is_initial_primary(node.node);
        // Both of these have a Service: see templates/kubernetes.yaml.j2.
        let host = match &model.namespace {
            Some(namespace) if node.platform().has_pods() && (is_for_all || is_fixed_primary) => {
                let service = if is_for_all { node.group_dir() } else { node.id().to_string() };
                format!("{service}.{}.svc", namespace.value)
            }
            _ => model.host(node.host()).address.value.clone(),
        };
        Some(host_and_port(&host, port))
    }
}

/// Whether a server that stays on its host still accepts clients at `old`.
fn still_listens(old: &OldAddress, node: AnyNode<'_>) -> bool {
    let OldAddress::Tcp { host, port: Some(port), .. } = old else { return false };
    let addresses = node.listen_addresses();
    if addresses.is_empty() {
        return node.ports().contains(port);
    }
    addresses.iter().any(|address| {
        let has_port = address.port.map_or(node.ports().contains(port), |own| own == *port);
        has_port && (address.is_wildcard() || same_host(address.host, host))
    })
}

/// Gives a proxy to each deployment behind Sentinel whose old pods have a Service for their primary.
pub(super) fn add_proxies(
    draft: &mut SpecDraft,
    instances: &[ImportedInstance<'_>],
    secrets: &mut ImportedSecrets,
) {
    let mut deployments = BTreeSet::new();
    for ((section, name, _), index) in &draft.nodes {
        let instance = &instances[*index];
        let has_service = old_addresses(instance, instance.server)
            .iter()
            .any(|(address, _)| matches!(address, OldAddress::Tcp { kind: AddressKind::Primary, .. }));
        if has_service
            && instance.platform.has_pods()
            && draft.monitored.contains(name)
            && instance.server.kind == ConfigKind::Server
        {
            deployments.insert((*section, name.clone()));
        }
    }
    for (section, name) in deployments {
        let variable = secrets.add_new(&format!("{name}-proxy"));
        draft.assumptions.push(format!(
            "a Service leads to the primary of `{name}`, so the spec has `sentinel.proxy`: choose a new password for `{variable}`"
        ));
        let path = [section, &name, "sentinel", "proxy", "password", "env"];
        set_path(&mut draft.root, &path, RawValue::Text(variable));
    }
}

/// Whether a value of a chart or an operator may create or change an address of the servers.
pub(super) fn is_about_addresses(path: &str) -> bool {
    let path = path.to_ascii_lowercase();
    // The clients of an exporter are not those of the servers.
    let is_for_metrics = path.contains("metrics") || path.contains("exporter");
    !is_for_metrics && path.split('.').any(|part| ADDRESS_WORDS.iter().any(|word| part.ends_with(word)))
}

/// Notes on what may give the servers addresses that the list lacks.
pub(super) fn notes(stack: &Stack) -> Vec<Note> {
    const HELP: &str = "look for other addresses with `kubectl get services`";
    let mut notes = Vec::new();
    for runtime in stack.servers.iter().filter_map(|server| server.runtime.as_ref()) {
        if runtime.is_managed {
            notes.push(Note::warning(format!(
                "`import` cannot see the Services of pods that an operator or an unknown chart creates: {HELP}"
            )));
        }
        let unread = runtime.values.iter().flat_map(|values| values.unread.paths());
        let (paths, spans): (Vec<_>, Vec<_>) = unread.filter(|(path, _)| is_about_addresses(path)).unzip();
        if let Some(first) = spans.into_iter().min() {
            let message = format!(
                "`import` does not understand {}, which may create or change an address: {HELP}",
                quoted_list(&paths)
            );
            notes.push(Note::at(Severity::Warning, &stack.sources, first, &message));
        }
    }
    notes
}
