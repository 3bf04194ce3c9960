//! Detects a `replicaof` or `sentinel monitor` address at which there is no primary.
//!
//! This is for existing servers. A [`Peer`] is a server or sentinel that was found in the input, such as a Compose
//! service or a pod. `client` is the peer that has the address, and `server` the peer that the address leads to. Peers
//! are compared by identity, with `ptr::eq`. A finding is only a warning where the setup may still work.

use cachewright_diagnostic::{Diagnostic, Level, Spanned, closest_match};
use cachewright_model::peers::{Address, Network, Peer, Peers, is_generated_from, is_host, same_host};
use cachewright_servers::names::{PORT, TLS_PORT};

use crate::{Context, checks, rule};

rule!("wrong-primary", group: Topology, level: Error, enabled: ByDefault, needs: Addresses);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    let peers = &cx.fleet.peers;
    for client in peers.iter().filter(|peer| !peer.is_managed()) {
        for address in client.endpoint.primaries() {
            cx.report_all(check_address(cx, peers, client, address));
        }
    }
}

/// Reports the first problem with one address at which `client` expects a primary.
fn check_address(
    cx: &Context<'_>,
    peers: &Peers,
    client: &Peer,
    address: &Spanned<Address>,
) -> Option<Diagnostic> {
    if address.is_loopback() && client.has_own_network() {
        return check_loopback(cx, peers, client, address);
    }
    let Some((_, server)) = peers.resolve(client, address) else {
        return check_unreached(cx, peers, client, address);
    };
    check_role(cx, client, server, address)
        .or_else(|| check_cycle(cx, peers, client, server, address))
        .or_else(|| check_gateway(cx, client, server, address))
}

/// Reports a container that looks for its primary on its own loopback address.
fn check_loopback(
    cx: &Context<'_>,
    peers: &Peers,
    client: &Peer,
    address: &Spanned<Address>,
) -> Option<Diagnostic> {
    // Containers can share a network, and then the primary may well be on loopback.
    let is_alone = peers.on_host(client, address).all(|(_, other)| std::ptr::eq(other, client));
    if !is_alone {
        return None;
    }
    let title = format!("`{}` looks for its primary in its own container", client.name.value);
    Some(
        cx.finding(address.span, title)
            .help("use the name of the primary's service")
            .note("each container has its own loopback address"),
    )
}

/// Reports a server that replicates from itself, or a sentinel that monitors a replica.
fn check_role(
    cx: &Context<'_>,
    client: &Peer,
    server: &Peer,
    address: &Spanned<Address>,
) -> Option<Diagnostic> {
    let name = &client.name.value;
    if std::ptr::eq(client, server) {
        // A Service may also select a primary that is not among the inputs, and a file may get its port from a flag.
        let is_certain =
            matches!(client.network(), Network::Container(_)) && client.endpoint.has_address(&address.host);
        if !is_certain {
            return None;
        }
        return Some(
            cx.finding(address.span, format!("`{name}` is a replica of itself"))
                .help("set `replicaof` only for the replicas")
                .note("it never syncs, and refuses writes"),
        );
    }
    let upstream = server.replicaof()?;
    // A replica may follow another replica, so only sentinels are reported. If several servers run from one
    // declaration, or its `replicaof` is this same address, one of them may well be the primary.
    if !client.is_sentinel() || server.endpoint.copies != 1 || upstream.value == address.value {
        return None;
    }
    let title = format!("`{name}` monitors `{}`, which is a replica", server.name.value);
    let diagnostic = cx
        .finding(address.span, title)
        .related(upstream.span, "its primary")
        .help("monitor the primary: sentinels find the replicas through it")
        .note("a sentinel considers a primary down if it keeps reporting that it is a replica");
    Some(Diagnostic { level: Level::Warning, ..diagnostic })
}

/// Reports two servers that replicate from each other, once, at the first of them.
fn check_cycle(
    cx: &Context<'_>,
    peers: &Peers,
    client: &Peer,
    server: &Peer,
    address: &Spanned<Address>,
) -> Option<Diagnostic> {
    if client.name.span >= server.name.span {
        return None;
    }
    let upstream = server.replicaof()?;
    let (_, upstream_server) = peers.resolve(server, &upstream)?;
    if !std::ptr::eq(upstream_server, client) {
        return None;
    }
    let title = format!("`{}` and `{}` are replicas of each other", client.name.value, server.name.value);
    let diagnostic = cx
        .finding(address.span, title)
        .related(upstream.span, "this points back")
        .help("remove `replicaof` from the one that has the data")
        .note("neither syncs, and both refuse writes");
    Some(Diagnostic { level: Level::Warning, ..diagnostic })
}

/// Reports a container that connects through its host to a port that is only published on loopback.
fn check_gateway(
    cx: &Context<'_>,
    client: &Peer,
    server: &Peer,
    address: &Spanned<Address>,
) -> Option<Diagnostic> {
    if !server.endpoint.is_behind_loopback_for(&client.endpoint, address) {
        return None;
    }
    let title = format!(
        "on Linux, `{}` cannot reach `{}` through the host: the port is only published on loopback",
        client.name.value, server.name.value
    );
    let diagnostic = cx
        .finding(address.span, title)
        .help("use the name of the primary's service, and the port in its container");
    Some(Diagnostic { level: Level::Warning, ..diagnostic })
}

/// Finds out why no known server is at `address`: a wrong name, a missing network or a wrong port.
fn check_unreached(
    cx: &Context<'_>,
    peers: &Peers,
    client: &Peer,
    address: &Spanned<Address>,
) -> Option<Diagnostic> {
    // A cluster node refuses `REPLICAOF`, so it cannot be the one that is meant.
    let may_be_meant = |other: &Peer| !std::ptr::eq(other, client) && other.endpoint.cluster.is_none();
    let on_host: Vec<_> = peers.on_host(client, address).filter(|(_, other)| may_be_meant(other)).collect();
    let server = match on_host.as_slice() {
        [] => return check_name(cx, peers, client, address),
        [(_, only)] => only,
        // With several servers on that host, it is unknown which one is meant.
        _ => return None,
    };
    if server.endpoint.is_cut_off_from(&client.endpoint, &address.host) {
        let title =
            format!("`{}` cannot find `{}`: they share no network", client.name.value, server.name.value);
        let diagnostic = cx.finding(address.span, title).related(server.name.span, "its primary");
        return Some(diagnostic.help("put both on one network, without `network_mode`"));
    }
    match server.endpoint.service_ports(&address.host) {
        Some(ports) => check_service_port(cx, client, &ports, address),
        None => check_port(cx, client, server, address),
    }
}

/// Reports a name without a domain that Docker cannot resolve. The machine's own DNS still may.
fn check_name(
    cx: &Context<'_>,
    peers: &Peers,
    client: &Peer,
    address: &Spanned<Address>,
) -> Option<Diagnostic> {
    let runtime = client.runtime()?;
    let names = runtime.network.project_hosts.as_ref()?;
    let host = address.host.trim_end_matches('.');
    if !client.has_own_network() || !is_host(host) || host.contains(['.', ':']) {
        return None;
    }
    let is_known = names.iter().any(|name| same_host(name, host) || is_generated_from(name, host))
        || runtime.network.extra_hosts.iter().any(|(name, _)| same_host(name, host));
    // A file without a primary is meant to be used with something else.
    let has_primary = peers.iter().any(|peer| {
        peer.endpoint.project == client.endpoint.project && !peer.is_sentinel() && peer.replicaof().is_none()
    });
    if is_known || !has_primary {
        return None;
    }
    let title = format!("`{}` looks for its primary under a name that no service has", client.name.value);
    let help = match closest_match(host, names.iter().map(String::as_str)) {
        Some(similar) => format!("did you mean `{similar}`?"),
        None => "use the name of the primary's service".to_owned(),
    };
    Some(Diagnostic { level: Level::Warning, ..cx.finding(address.span, title).help(help) })
}

/// Reports an address with a port that the primary's Kubernetes Service lacks. `ports` are those that lead to the primary.
fn check_service_port(
    cx: &Context<'_>,
    client: &Peer,
    ports: &[u16],
    address: &Spanned<Address>,
) -> Option<Diagnostic> {
    // `wrong-target-port` reports a Service that forwards nothing to the server.
    let port = ports.first()?;
    if ports.contains(&address.port) {
        return None;
    }
    let title = format!(
        "`{}` connects to port {} of its primary's Service, which forwards port {port}",
        client.name.value, address.port
    );
    Some(cx.finding(address.span, title).help(format!("use port {port}")))
}

/// Reports an address that has the host of `server`, but not the port that it listens on.
fn check_port(
    cx: &Context<'_>,
    client: &Peer,
    server: &Peer,
    address: &Spanned<Address>,
) -> Option<Diagnostic> {
    let is_container_address = server.endpoint.has_address(&address.host);
    if server.runtime().is_some() && !is_container_address {
        // A published port may forward to it.
        return None;
    }
    let config = server.config();
    let (setting, port) = [PORT, TLS_PORT]
        .into_iter()
        .find_map(|name| Some((name, config.number(name).filter(|port| *port != 0)?)))?;
    // If `server` is a replica, it is not the primary that is meant, so its port says nothing.
    if port == i128::from(address.port) || server.replicaof().is_some() {
        return None;
    }
    let title = format!(
        "`{}` connects to port {} of `{}`, which listens on {port}",
        client.name.value, address.port, server.name.value
    );
    let mut diagnostic = cx
        .finding(address.span, title)
        .related(server.node().setting_or_node_span(setting), "its port")
        .help(format!("use port {port}"));
    // Outside a container's own network, a Service, a proxy or another server may be on that port.
    if !(server.has_own_network() && matches!(server.network(), Network::Container(_))) {
        diagnostic.level = Level::Warning;
    }
    Some(diagnostic)
}
