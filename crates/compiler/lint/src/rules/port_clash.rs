//! Detects two servers that listen on the same port of one machine, including TLS, UDP and cluster bus ports.
//!
//! Each listener is a [`PortClaim`], and claims with the same machine, protocol and port clash. Ports that containers
//! publish are compared separately. A [`Peer`] is an existing server, which was read from its own files and not from a
//! spec.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Diagnostic, Level, Span, builtin, quoted_list};
use cachewright_model::peers::{Network, Peer};
use cachewright_model::runtime::{PortScope, PublishedPort};
use cachewright_model::{Doubt, Fleet, HostId, Node, ServerSet, Setting};
use cachewright_servers::names::{CLUSTER_PORT, PORT, TLS_CLUSTER, TLS_PORT, UDP_PORT};
use cachewright_servers::value::BUS_PORT_OFFSET;

use crate::{Context, checks, rule};

rule!(builtin::PORT_CLASH);
checks!(Fleet(check));

/// A port that a server wants to listen on. The first three fields identify the port, so sorting puts clashing claims
/// next to each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PortClaim<'m> {
    machine: &'m str,
    udp: bool,
    port: i128,
    /// The line that sets the port.
    span: Span,
    /// Where the server is declared.
    node_span: Span,
    /// The name in messages: the deployment's, or an existing server's own.
    owner: &'m str,
    host: HostId,
    purpose: PortUse,
}

/// What a port is for. Its `Display` text completes "... of `sessions`".
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
enum PortUse {
    #[strum(to_string = "the port")]
    Clients,
    #[strum(to_string = "the TLS port")]
    Tls,
    #[strum(to_string = "the port plus 10000, the cluster bus")]
    Bus,
    #[strum(to_string = "the cluster bus")]
    ExplicitBus,
    #[strum(to_string = "the sentinels")]
    Sentinel,
    #[strum(to_string = "the UDP port")]
    Udp,
}

fn check(cx: &Context<'_>) {
    let mut claims: Vec<PortClaim<'_>> = Vec::new();
    for servers in cx.fleet.servers_and_sentinels() {
        for node in &servers.nodes {
            claims.extend(server_claims(cx.fleet, servers, node));
        }
    }
    for memcached in cx.fleet.memcached() {
        for node in &memcached.nodes {
            claims.extend(memcached_claims(cx.fleet, memcached, node));
        }
    }
    claims.sort();
    // Group by pair of deployments, so that a clash that repeats on several hosts is reported only once.
    let mut clashes: BTreeMap<(&str, &str), Vec<(PortClaim<'_>, PortClaim<'_>)>> = BTreeMap::new();
    for same in claims.chunk_by(|a, b| (a.machine, a.udp, a.port) == (b.machine, b.udp, b.port)) {
        let Some((first, others)) = same.split_first() else { continue };
        for other in others {
            clashes.entry((first.owner, other.owner)).or_default().push((*first, *other));
        }
    }
    for clash in clashes.values() {
        if let Some(((first, other), further_clashes)) = clash.split_first() {
            cx.report(diagnostic(cx, *first, *other, further_clashes));
        }
    }
    check_published(cx);
}

/// Reports two containers of one project that publish the same port on their machine.
fn check_published(cx: &Context<'_>) {
    let mut claims: BTreeMap<_, Vec<(&Peer, &PublishedPort)>> = BTreeMap::new();
    for peer in cx.fleet.peers.iter().filter(|peer| peer.has_own_network()) {
        let Some(runtime) = &peer.runtime() else { continue };
        // Containers that may run on different machines, or not at the same time, need not clash.
        if !runtime.is_on_one_machine() || runtime.placement.may_run_apart {
            continue;
        }
        for port in runtime.network.ports.iter().filter(|port| port.scope != PortScope::Unknown) {
            let Some(number) = port.published else { continue };
            let earlier = claims.entry((peer.endpoint.project, port.is_udp, number)).or_default();
            // Two specific addresses may differ, but all interfaces include each of them.
            let clash = earlier.iter().find(|(other, other_port)| {
                other.name.span != peer.name.span
                    && [port.scope, other_port.scope].contains(&PortScope::AllInterfaces)
            });
            if let Some((other, other_port)) = clash {
                let title =
                    format!("`{}` and `{}` both publish port {number}", other.name.value, peer.name.value);
                let mut diagnostic = cx.finding(port.span, title);
                // A YAML anchor can give both the same line.
                if other_port.span != port.span {
                    diagnostic =
                        diagnostic.related(other_port.span, format!("the port of `{}`", other.name.value));
                }
                cx.report(diagnostic.help("publish another port for one of them"));
            }
            earlier.push((peer, port));
        }
    }
}

fn server_claims<'m>(fleet: &Fleet<'m>, servers: &'m ServerSet, node: &'m Node) -> Vec<PortClaim<'m>> {
    if servers.is_unknown(&[PORT, TLS_PORT, TLS_CLUSTER, CLUSTER_PORT]) {
        return Vec::new();
    }
    let server = servers.server(node);
    let claim = |purpose, port, setting| PortClaim {
        machine: fleet.machine_address(node.host),
        udp: false,
        port,
        span: server.setting_or_node_span(setting),
        node_span: node.span,
        owner: if fleet.peers.declares(node) { &node.id.0 } else { &servers.name.value },
        host: node.host,
        purpose,
    };
    let main_use = if servers.is_server() { PortUse::Clients } else { PortUse::Sentinel };
    let port = server.config.configured_integer(PORT).unwrap_or(i128::from(node.port));
    let tls_port = server.config.configured_integer(TLS_PORT).unwrap_or(0);
    let mut claims = vec![claim(main_use, port, PORT), claim(PortUse::Tls, tls_port, TLS_PORT)];

    if servers.in_cluster() {
        let explicit_port = server.config.configured_integer(CLUSTER_PORT).unwrap_or(0);
        // Without `cluster-port`, the bus is at a fixed offset from the client port of the same protocol, even if
        // that is 0.
        let (base, setting) =
            if server.config.bool_equals(TLS_CLUSTER, true) { (tls_port, TLS_PORT) } else { (port, PORT) };
        if explicit_port != 0 {
            claims.push(claim(PortUse::ExplicitBus, explicit_port, CLUSTER_PORT));
        } else if base != 0 || tls_port != 0 {
            claims.push(claim(PortUse::Bus, base + i128::from(BUS_PORT_OFFSET), setting));
        }
    }
    // Port 0 turns a listener off.
    claims.retain(|claim| claim.port != 0);
    claims
}

fn memcached_claims<'m>(fleet: &Fleet<'m>, memcached: &'m ServerSet, node: &'m Node) -> Vec<PortClaim<'m>> {
    if [PORT, UDP_PORT].iter().any(|name| memcached.doubts.about(name) >= Some(Doubt::Invalid)) {
        return Vec::new();
    }
    let udp_port = node.config.setting(UDP_PORT).and_then(Setting::number);
    let claim = |purpose, port, name| PortClaim {
        machine: fleet.machine_address(node.host),
        udp: purpose == PortUse::Udp,
        port,
        span: node.config.settings.own.get(name).and_then(|option| option.origin.span()).unwrap_or(node.span),
        node_span: node.span,
        owner: &memcached.name.value,
        host: node.host,
        purpose,
    };
    let tcp = claim(PortUse::Clients, i128::from(node.port), PORT);
    // UDP is off by default (memcached.c, since 1.5.6).
    let udp = claim(PortUse::Udp, udp_port.unwrap_or(0), UDP_PORT);
    [tcp, udp].into_iter().filter(|claim| claim.port != 0).collect()
}

/// The finding for the clash of `first` and `other`. `further_clashes` are between the same two owners, and only add
/// their hosts to a note.
fn diagnostic(
    cx: &Context<'_>,
    first: PortClaim<'_>,
    other: PortClaim<'_>,
    further_clashes: &[(PortClaim<'_>, PortClaim<'_>)],
) -> Diagnostic {
    let other_host = &cx.fleet.host(other.host).name.value;
    let first_host = &cx.fleet.host(first.host).name.value;
    let noun = if first.udp { "UDP port" } else { "port" };
    // The host of an existing server is a description, such as "their pod", so it gets no backticks. Each such server
    // has a host of its own, so the same host means the same server.
    let peer = cx.fleet.peers.iter().find(|peer| peer.name.span == other.node_span);
    let place = if peer.is_some() { other_host.clone() } else { format!("`{other_host}`") };
    let is_one_server = peer.is_some() && first.host == other.host;
    let title = if is_one_server {
        format!("`{}` uses {noun} {} twice", first.owner, first.port)
    } else if first.owner == other.owner {
        format!("two servers of `{}` use {noun} {} of {place}", first.owner, first.port)
    } else {
        format!("`{}` and `{}` both use {noun} {} of {place}", first.owner, other.owner, first.port)
    };

    // If one line sets the port of both, point at the nodes instead.
    let (span, related) =
        if first.span == other.span { (other.node_span, first.node_span) } else { (other.span, first.span) };
    let mut diagnostic = cx.finding(span, title).owned_by(other.owner);
    let mut clashing =
        cx.fleet.peers.iter().filter(|peer| [first.node_span, other.node_span].contains(&peer.name.span));
    if !is_one_server && clashing.any(may_avoid_clash) {
        diagnostic.level = Level::Warning;
    }
    if span != related {
        diagnostic = diagnostic
            .label(format!("{} of `{}`", other.purpose, other.owner))
            .related(related, format!("{} of `{}`", first.purpose, first.owner));
    }
    if other_host != first_host {
        diagnostic = diagnostic.related(
            cx.fleet.host(first.host).address.span,
            format!("`{first_host}` and `{other_host}` are one machine, {}", first.machine),
        );
    }

    let mut hosts: Vec<&str> =
        further_clashes.iter().map(|(_, other)| cx.fleet.host(other.host).name.value.as_str()).collect();
    hosts.sort_unstable();
    hosts.dedup();
    hosts.retain(|host| host != other_host);
    if !hosts.is_empty() {
        diagnostic = diagnostic.note(format!("they also clash on {}", quoted_list(&hosts)));
    }
    diagnostic.help(format!("give one of them another {noun}"))
}

/// Whether an existing server may not get into the clash that its files suggest.
fn may_avoid_clash(peer: &Peer) -> bool {
    match peer.network() {
        // Flags may override a file.
        Network::Unknown => true,
        Network::DockerHost => peer.runtime().is_some_and(|runtime| runtime.placement.may_run_apart),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    const HOSTS: &str = "[hosts]\na = { address = \"127.0.0.1\" }\nb = { address = \"127.0.0.2\" }\nc = { address = \"127.0.0.3\" }\n";

    fn clashes(rest: &str) -> usize {
        let names = rule_names(&format!("format = 1\nname = \"x\"\n{HOSTS}{rest}"));
        assert!(names.iter().all(|name| *name == "port-clash"), "{names:?}");
        names.len()
    }

    const CLUSTER: &str =
        "[redis.c]\nversion = \"7.2\"\ntopology = \"cluster\"\nhosts = [\"a\", \"b\", \"c\"]\nshards = 3\n";

    #[test]
    fn the_bus_of_a_cluster_counts() {
        let other = |port| {
            format!(
                "{CLUSTER}port = 7000\n[redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\", \"b\"]\nport = {port}\n"
            )
        };
        assert_eq!(clashes(&other(17000)), 1, "one finding for both hosts");
        assert_eq!(clashes(&other(17001)), 0);
    }

    #[test]
    fn a_plain_bus_without_a_plain_port_is_at_10000() {
        let tls = "tls = { cert-file = \"/a\", key-file = \"/b\", ca-cert-file = \"/c\", cluster-bus = false }\n\
                   lints = { plaintext-links = \"allow\" }\n";
        assert_eq!(clashes(&format!("{CLUSTER}{tls}")), 0);
        assert_ne!(clashes(&format!("{CLUSTER}replicas = 1\n{tls}")), 0);
    }

    #[test]
    fn localhost_is_an_address() {
        let hosts = HOSTS.replace("127.0.0.2", "localhost");
        let server = "version = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\", \"b\", \"c\"]\n";
        let names = rule_names(&format!("format = 1\nname = \"x\"\n{hosts}[redis.s]\n{server}"));
        assert_eq!(names, ["port-clash"]);
    }

    #[test]
    fn sentinels_count() {
        let spec = |port| {
            format!(
                "[sentinels.m]\nversion = \"7.2\"\nhosts = [\"a\", \"b\", \"c\"]\n\
                 [redis.s]\nversion = \"7.2\"\ntopology = \"sentinel\"\nport = {port}\ninitial-primary = \"a\"\n\
                 replicas = [\"b\", \"c\"]\nsentinel = {{ set = \"m\", quorum = 2 }}\n"
            )
        };
        assert_eq!(clashes(&spec(26379)), 1);
        assert_eq!(clashes(&spec(6379)), 0);
    }

    #[test]
    fn udp_and_tcp_do_not_clash_with_each_other() {
        let spec = |port, udp| {
            format!(
                "[memcached.f]\nversion = \"1.6\"\nhosts = [\"a\", \"b\", \"c\"]\nport = 11211\n\
                 config = {{ udp-port = {udp} }}\n\
                 [memcached.g]\nversion = \"1.6\"\nhosts = [\"a\"]\nport = {port}\nconfig = {{ udp-port = 5000 }}\n"
            )
        };
        assert_eq!(clashes(&spec(5000, 11211)), 0);
        assert_eq!(clashes(&spec(11211, 0)), 1);
        assert_eq!(clashes(&spec(11212, 5000)), 1);
    }
}
