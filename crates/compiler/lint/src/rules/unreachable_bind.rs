//! Detects servers that peers on other machines cannot reach because of the address that they bind or announce.
//!
//! Most checks look at one [`Link`]: a connection that a `client` (a replica, sentinel or cluster node) opens to a
//! `server`. Its [`Route`] says how far it goes, ordered from near to far, so `route <= SameMachine` means that it is
//! not known to leave the machine or container.

use std::collections::{BTreeSet, HashSet};
use std::mem::discriminant;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use cachewright_diagnostic::{Diagnostic, Fact, Level, Span};
use cachewright_model::links::{Destination, Link, LinkEnd, LinkKind, Misdirection, Route};
use cachewright_model::peers::{Peer, same_host};
use cachewright_model::runtime::Storage;
use cachewright_model::{BIND_SOURCE_ADDR_SINCE, Origin, Server, ServerConfig};
use cachewright_servers::names::{
    ANNOUNCE_IP, ANNOUNCE_PORT, BIND, CLUSTER_ANNOUNCE_IP, CLUSTER_ENABLED, LISTEN, REPLICA_ANNOUNCE_IP,
    UNIX_SOCKET, UNIXSOCKET,
};
use cachewright_servers::value::Value;

use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("unreachable-bind", group: Topology, level: Error, enabled: ByDefault, needs: Runtime | Links);
checks!(Fleet(check), Fleet(check_misdirections), Hosted(check_private_socket));

fn check(cx: &Context<'_>) {
    cx.report_all(HostedServer::new(cx.fleet).as_ref().and_then(|server| check_container(cx, server)));
    // Many links lead to the same server, and its faulty line should be reported once.
    let mut reported = BTreeSet::new();
    for found in cx.fleet.all().filter_map(|node| check_own_host(cx, &node)) {
        if reported.insert((found.owner.clone(), found.span())) {
            cx.report(found);
        }
    }
    // `check_bind` and `check_announced` do not read the client, so one link of each sort stands for the others.
    let mut seen = HashSet::new();
    for link in &cx.fleet.links() {
        let server = std::ptr::from_ref(link.server.node);
        let is_new = seen.insert((server, discriminant(&link.kind), link.route, link.written_port));
        let found = [
            check_host(cx, link),
            if is_new { check_bind(cx, link) } else { None },
            check_source(cx, link),
            if is_new { check_announced(cx, link) } else { None },
            check_sentinel(cx, link),
            check_shared_address(cx, link),
        ];
        for diagnostic in found.into_iter().flatten() {
            if reported.insert((diagnostic.owner.clone(), diagnostic.span())) {
                cx.report(diagnostic);
            }
        }
    }
    let of_sentinels = cx.fleet.peers.iter().filter_map(|link| check_source_without_link(cx, link));
    cx.report_all(of_sentinels.filter(|found| reported.iter().all(|(_, span)| *span != found.span())));
}

/// Reports announced addresses that lead elsewhere, once for each line.
fn check_misdirections(cx: &Context<'_>) {
    let mut reported = BTreeSet::new();
    for Misdirection { server, setting, address, leads_to } in cx.fleet.misdirections() {
        let Some(span) = setting.origin.span().filter(|span| reported.insert((server.owner(), *span))) else {
            continue;
        };
        let note = if server.config.bool_equals(CLUSTER_ENABLED, true) {
            "clients that are redirected to it arrive somewhere else"
        } else {
            "sentinels would send their commands for this replica there, and can so turn a primary into a replica of itself"
        };
        let finding = cx
            .finding(span, format!("{server} announces {address}, {leads_to}"))
            .help(format!("give each server its own `{}`, or remove the setting", setting.name))
            .note(note);
        // Something that the input does not show may forward the port.
        let level = if matches!(leads_to, Destination::OtherPort) { Level::Warning } else { finding.level };
        cx.report(Diagnostic { level, owner: server.owner(), ..finding });
    }
}

/// Reports a socket in the `/tmp` that systemd gives to this unit alone.
fn check_private_socket(cx: &Context<'_>, server: &HostedServer<'_>) {
    let name = if server.set.is_memcached() { UNIX_SOCKET } else { UNIXSOCKET };
    if !server.runtime.is_container()
        && !server.config.is_unknown(&[name])
        && let Some(socket) = server.setting(name)
        && let Some((path, span)) = socket.text().zip(socket.place())
        && let Some(mount) = server.runtime.mount_containing(Path::new(path))
        && mount.storage == Storage::Ephemeral
    {
        let title = format!(
            "no client finds the socket of {server}: its unit has a {} of its own",
            mount.path.display()
        );
        let mut finding = cx
            .finding(span, title)
            .related(mount.span, "this makes it private")
            .help("put the socket below /run, in a directory that `RuntimeDirectory=` creates");
        if server.only_socket().is_some() {
            finding = finding.note("it has no TCP port either");
        }
        // A client's unit may share the directory, with `JoinsNamespaceOf=`.
        cx.report(Diagnostic { level: Level::Warning, ..finding });
    }
}

/// Reports a `bind` or `listen` of a spec that cannot work on the node's host: the host's own name, an address that a
/// wildcard already covers, or the address of another host. The last happens if one value is written for all nodes.
fn check_own_host(cx: &Context<'_>, node: &Server<'_>) -> Option<Diagnostic> {
    let setting = node.listen_setting()?;
    if matches!(setting.origin, Origin::Derived(..)) || !cx.fleet.knowledge.known.has(Fact::Rendered) {
        return None;
    }
    let span = setting.origin.span()?;
    let own = &cx.fleet.host(node.host()).address;
    let key = &setting.name;
    let addresses = node.listen_addresses();
    for address in &addresses {
        if address.host.contains(',') {
            let title =
                format!("`{}` does not start: it reads `{}` as one address", node.name(), address.host);
            let diagnostic = cx.finding(span, title).help("separate the addresses with spaces");
            return Some(diagnostic.owned_by(node.owner()));
        }
        if let Some(wildcard) = addresses.iter().find(|other| other.covers(address)) {
            let title = format!(
                "`{}` does not start: `{}` in `{key}` includes `{}`",
                node.name(),
                wildcard.host,
                address.host
            );
            let diagnostic = cx.finding(span, title).help("remove one of them");
            return Some(diagnostic.owned_by(node.owner()));
        }
        if same_host(address.host, own) {
            if address.is_name() {
                let title = format!(
                    "`{}` may only listen on loopback: `{key}` has the name of its host",
                    node.name()
                );
                let diagnostic = cx
                    .finding(span, title)
                    .help("write the IP address that its clients connect to")
                    .note("Debian and Ubuntu resolve a host's own name to 127.0.1.1");
                return Some(Diagnostic { level: Level::Warning, ..diagnostic.owned_by(node.owner()) });
            }
        } else if !address.is_optional
            && let Some(other) = cx.fleet.hosts.iter().find(|host| same_host(&host.address, address.host))
            && other.ip().is_some_and(|ip| !ip.is_loopback())
            && cx.fleet.host(node.host()).ip().is_some()
        {
            let title = format!("`{}` does not start: `{key}` has the address of another host", node.name());
            let diagnostic = cx.finding(span, title)
                .related(other.address.span, "the other host")
                .help(format!("remove the line, so that each node listens on its own host's address, or set `{key}` under `nodes`"));
            return Some(diagnostic.owned_by(node.owner()));
        }
    }
    None
}

/// Whether an address is a loopback one, with or without the dash that makes it optional.
fn is_loopback(address: &[u8]) -> bool {
    cachewright_model::is_loopback(String::from_utf8_lossy(address).trim_start_matches('-'))
}

/// The addresses and the span of a `bind` that was written by hand. A derived `bind` needs no check: it always covers the
/// host's address.
fn written_bind(config: &ServerConfig) -> Option<(&[Vec<u8>], Span)> {
    let origin = config.setting(BIND)?.origin;
    if matches!(origin, Origin::Derived(..)) {
        return None;
    }
    let Value::Addresses(addresses) = config.value(BIND)? else { return None };
    Some((addresses.as_slice(), origin.span()?))
}

/// Reports a link between a host with a loopback address and one without. Each end gives its host's address to the
/// other, so loopback only works if both use it.
fn check_host(cx: &Context<'_>, link: &Link<'_>) -> Option<Diagnostic> {
    let (local, remote) = match (link.client.host()?.is_loopback(), link.server.host()?.is_loopback()) {
        (true, false) => (link.client, link.server),
        (false, true) => (link.server, link.client),
        _ => return None,
    };
    let host = local.host()?;
    let other = remote.host()?;
    let title = format!("{remote} cannot reach {local}: {} is a loopback address", host.address.value);
    let diagnostic = cx
        .finding(host.address.span, title)
        .related(other.address.span, format!("`{}` is another machine", other.name.value))
        .help(format!("write the address that other hosts use to reach `{}`", host.name.value));
    Some(Diagnostic { owner: local.owner(), ..diagnostic })
}

/// Reports a server whose `bind` only has loopback addresses, although its client connects to another address.
fn check_bind(cx: &Context<'_>, link: &Link<'_>) -> Option<Diagnostic> {
    let Link { client, server, .. } = *link;
    // Replication in a cluster is only assumed. Its bus links show the same problem, and certainly exist.
    if link.route == Route::MayBeLoopback || matches!(link.kind, LinkKind::LikelyReplication) {
        return None;
    }
    let (addresses, span) = written_bind(server.config)?;
    if addresses.is_empty() || !addresses.iter().all(|address| is_loopback(address)) {
        return None;
    }
    let title = format!("{client} cannot reach {server}: `bind` only has loopback addresses");
    let mut diagnostic = cx
        .finding(span, title)
        .help_for_files("make sure that it has a password, then add an address that its peers can reach")
        .help_for_spec("remove the line, so that the server listens on its host's address");
    if let Some(host) = server.host() {
        let label = format!("other hosts reach `{}` at this address", host.name.value);
        diagnostic = diagnostic.related(host.address.span, label);
    }
    Some(Diagnostic { owner: server.owner(), ..diagnostic })
}

/// Old sentinels connect from the first address in `bind`, and loopback cannot reach another host.
fn check_source(cx: &Context<'_>, link: &Link<'_>) -> Option<Diagnostic> {
    let Link { client, server, .. } = *link;
    if !client.is_sentinel() || link.route <= Route::SameMachine {
        return None;
    }
    let diagnostic = loopback_source(cx, client.config, &format!("{client} cannot reach {server}"))?;
    Some(Diagnostic { owner: client.owner(), ..diagnostic })
}

/// Like [`check_source`], if the primary is not among the inputs. It is on another host if the sentinel binds an address
/// of its own host, and that is not the primary's.
fn check_source_without_link(cx: &Context<'_>, sentinel: &Peer) -> Option<Diagnostic> {
    let own_host: IpAddr = sentinel.endpoint.own_host()?.parse().ok()?;
    let (name, _) = sentinel.endpoint.monitored.iter().find(|(_, address)| {
        !address.is_loopback()
            && address.ip().is_some_and(|ip| ip != own_host)
            && !sentinel.endpoint.bind.contains(&address.host)
    })?;
    loopback_source(
        cx,
        sentinel.config(),
        &format!("`{}` cannot reach the primary of `{name}`", sentinel.name.value),
    )
}

fn loopback_source(cx: &Context<'_>, sentinel: &ServerConfig, effect: &str) -> Option<Diagnostic> {
    if sentinel.target.versions.first >= BIND_SOURCE_ADDR_SINCE {
        return None;
    }
    let (addresses, span) = written_bind(sentinel)?;
    let first = String::from_utf8_lossy(addresses.first().filter(|first| is_loopback(first))?);
    let title = format!("{effect}: it connects from {first}, the first address in `bind`");
    Some(cx.finding(span, title).help("write the address of its host first"))
}

/// Sentinels connect to a replica, and cluster nodes to each other, at the address that the server announces.
fn check_announced(cx: &Context<'_>, link: &Link<'_>) -> Option<Diagnostic> {
    let server = link.server;
    let directive = match link.kind {
        LinkKind::Cluster => CLUSTER_ANNOUNCE_IP,
        // Without a written address, the sentinel has learned of the server from its primary, so it is a replica.
        LinkKind::Monitoring(_) if link.written_port.is_none() => REPLICA_ANNOUNCE_IP,
        _ => return None,
    };
    if link.route <= Route::SameMachine || !is_loopback(server.config.text(directive)?.as_bytes()) {
        return None;
    }
    let span = server.config.span(directive)?;
    let diagnostic = if matches!(link.kind, LinkKind::Cluster) {
        let title =
            format!("the other nodes of its cluster cannot reach {server}: it announces a loopback address");
        cx.finding(span, title)
            .help("announce an address that both the other nodes and the clients can reach")
            .note("for each node, loopback is its own container or host, so the cluster never forms")
    } else {
        let title = format!("sentinels cannot reach or promote {server}: it announces a loopback address");
        Diagnostic { level: Level::Warning, ..cx.finding(span, title) }
            .help("announce an address that both sentinels and clients can reach")
    };
    Some(Diagnostic { owner: server.owner(), ..diagnostic })
}

/// Reports a sentinel that announces a loopback address at which its peer cannot ask it for votes: the peer is on
/// another machine, or the sentinel does not listen there. Any other announced address may be forwarded to the
/// sentinel, so only loopback is certain to be wrong.
fn check_sentinel(cx: &Context<'_>, link: &Link<'_>) -> Option<Diagnostic> {
    let Link { client, server, kind: LinkKind::Voting { .. }, .. } = *link else { return None };
    let setting = server
        .config
        .sentinel_directive(ANNOUNCE_IP)
        .filter(|setting| !matches!(setting.origin, Origin::Derived(..)))?;
    let announced: IpAddr = setting.text()?.parse().ok().filter(IpAddr::is_loopback)?;
    let listens_elsewhere = written_bind(server.config)
        .is_some_and(|(addresses, _)| addresses.iter().all(|address| is_other_ip(address, announced)));
    if link.route <= Route::SameMachine && !listens_elsewhere {
        return None;
    }
    let title = format!(
        "{client} cannot ask {server} for its vote: that sentinel announces the loopback address {announced}"
    );
    let diagnostic = cx
        .finding(setting.origin.span()?, title)
        .help("announce an address at which it listens, and which the other sentinels can reach");
    Some(Diagnostic { owner: server.owner(), ..diagnostic })
}

/// Whether an entry of `bind` is a specific IP address other than `announced`.
fn is_other_ip(entry: &[u8], announced: IpAddr) -> bool {
    let address = String::from_utf8_lossy(entry).trim_start_matches('-').parse::<IpAddr>();
    address.is_ok_and(|address| address != announced && !address.is_unspecified())
}

/// A sentinel keeps one peer for each address (`sentinelProcessHelloMessage`), so two that announce the same count as one.
fn check_shared_address(cx: &Context<'_>, link: &Link<'_>) -> Option<Diagnostic> {
    let Link { client, server, kind: LinkKind::Voting { .. }, .. } = *link else { return None };
    let (address, span) = announced_address(server)?;
    // Each pair has a link in both directions. Only report the one whose server is written later.
    let (other, other_span) = announced_address(client)?;
    if address != other || other_span > span {
        return None;
    }
    let title = format!("{client} cannot ask {server} for its vote: both announce {address}");
    let diagnostic = cx
        .finding(span, title)
        .help("let each sentinel announce an address and a port that lead only to itself");
    Some(Diagnostic { owner: server.owner(), ..diagnostic })
}

/// The address that a sentinel announces, with the span of its `announce-port` or `announce-ip`. `None` unless one of
/// these was written by hand.
fn announced_address(sentinel: LinkEnd<'_>) -> Option<(SocketAddr, Span)> {
    if [ANNOUNCE_IP, ANNOUNCE_PORT].into_iter().any(|name| sentinel.is_unknown(name)) {
        return None;
    }
    let ip = sentinel.config.sentinel_directive(ANNOUNCE_IP);
    let port = sentinel.config.sentinel_directive(ANNOUNCE_PORT);
    let written =
        port.into_iter().chain(ip).find(|setting| !matches!(setting.origin, Origin::Derived(..)))?;
    let ip: IpAddr = match (ip, written_bind(sentinel.config)) {
        (Some(ip), _) => ip.text()?.parse().ok()?,
        // Without `announce-ip`, its address is only certain if `bind` has just one.
        (None, Some(([only], _))) => str::from_utf8(only).ok()?.parse().ok()?,
        (None, _) => return None,
    };
    let port: u16 = match (port, sentinel.peer()) {
        (Some(port), _) => u16::try_from(port.number()?).ok()?,
        (None, Some(peer)) => *peer.endpoint.ports.as_ref()?.first()?,
        (None, None) => sentinel.node.port,
    };
    if ip.is_unspecified() || port == 0 {
        return None;
    }
    Some((SocketAddr::new(ip, port), written.origin.span()?))
}

/// Reports a server that only listens on loopback inside its own container. That is an error if a port is published
/// for it, and otherwise a warning.
fn check_container(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    if !server.runtime.is_alone_on_network() {
        return None;
    }
    let bind = server.loopback_bind()?;
    // Clients may connect through the socket, on a shared volume.
    let socket = server.directives().and_then(|config| config.text(UNIXSOCKET));
    let is_socket_unmounted =
        socket.is_some_and(|path| server.runtime.mount_containing(Path::new(path)).is_none());
    let clients_need_tcp = is_socket_unmounted && server.published_port().is_some();
    // `config()` is `None` for memcached, whose `bind` is called `listen`.
    let may_have_socket = server.directives().is_some() && !server.is_unset(UNIXSOCKET);
    if may_have_socket && !clients_need_tcp {
        return None;
    }
    let title = format!("nothing outside its container can reach {server}: it only listens on loopback");
    let name = if server.directives().is_some() { BIND } else { LISTEN };
    let diagnostic = cx.finding(bind, title);
    // The suggestion must not open a server without a password to other hosts.
    let diagnostic = if server.public_port().is_none() || server.requires_login() == Some(true) {
        diagnostic.suggest("listen on all addresses of the container", name, "0.0.0.0")
    } else {
        diagnostic.help("set a password first, then listen on all addresses of the container")
    };
    Some(match server.published_port() {
        Some(port) => diagnostic.related(port.span, "this forwards to the container's own address"),
        None => Diagnostic { level: Level::Warning, ..diagnostic },
    })
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    /// The rules that report the failing example in this rule's documentation, if its `bind` is `list`.
    /// In the examples, the primary is at 10.0.1.11 and its replica at 10.0.2.11.
    fn bind(list: &str) -> Vec<&'static str> {
        rule_names(&Example::failing(super::RULE).spec.replace("[\"127.0.0.1\"]", list))
    }

    const NONE: [&str; 0] = [];
    const FOUND: [&str; 1] = ["unreachable-bind"];

    #[test]
    fn one_address_that_others_can_reach_is_enough() {
        assert_eq!(bind("[\"127.0.0.1\", \"-::1\"]"), FOUND);
        assert_eq!(bind("[\"127.0.0.1\", \"10.9.9.9\"]"), NONE);
        assert_eq!(bind("[\"*\"]"), NONE);
        assert_eq!(bind("[\"*\", \"::1\"]"), NONE);
        assert_eq!(bind("\"10.9.9.9,127.0.0.1\""), FOUND);
        assert_eq!(bind("[\"127.0.0.1\", \"0.0.0.0\"]"), FOUND);
        // A replica on the same machine also connects to the host's address.
        let local = Example::failing(super::RULE).spec.replace("10.0.2.11", "10.0.1.11");
        assert_eq!(rule_names(&local), ["port-clash", "replica-placement", "unreachable-bind"]);
    }

    #[test]
    fn other_hosts_cannot_use_a_loopback_address() {
        let spec = &Example::passing(super::RULE).spec;
        for loopback in ["127.0.0.1", "127.9.9.9", "::1", "localhost"] {
            assert_eq!(rule_names(&spec.replace("10.0.1.11", loopback)), FOUND, "{loopback}");
        }
        let all = spec.replace("10.0.1.11", "127.0.0.1").replace("10.0.2.11", "127.0.0.2");
        assert_eq!(rule_names(&all), NONE);
        let standalone = "[redis.sessions]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"cache-a\", \"cache-b\"]\n";
        let (hosts, _) = spec.split_once("[redis.sessions]").unwrap();
        let standalone = format!("{}{standalone}", hosts.replace("10.0.1.11", "127.0.0.1"));
        assert!(!rule_names(&standalone).contains(&FOUND[0]));
    }

    #[test]
    fn sentinels_of_redis_6_connect_from_the_first_address() {
        let spec = |version: &str, bind: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\" }}\nb = {{ address = \"10.0.0.2\" }}\n\
                 c = {{ address = \"10.0.0.3\" }}\n[sentinels.m]\nversion = \"{version}\"\nhosts = [\"a\", \"b\", \"c\"]\n\
                 auth = {{ password = {{ env = \"P\" }} }}\nconfig.bind = {bind}\nconfig.requirepass.env = \"P\"\n\
                 [redis.s]\nversion = \"{version}\"\ntopology = \"sentinel\"\ninitial-primary = \"a\"\nreplicas = [\"b\", \"c\"]\n\
                 sentinel = {{ set = \"m\", quorum = 2 }}\nreplication = {{ password = {{ env = \"P\" }} }}\n"
            ))
        };
        let order = "[\"127.0.0.1\", \"10.9.9.9\"]";
        assert_eq!(spec("6.2", order), FOUND);
        assert_eq!(spec("7.0", order), NONE);
        assert_eq!(spec("6.2", "[\"10.9.9.9\", \"127.0.0.1\"]"), NONE);
        assert_eq!(spec("7.2", "[\"127.0.0.1\"]"), FOUND);
    }
}
