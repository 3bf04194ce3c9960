//! Detects servers that peers on other machines cannot reach because of a loopback address.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Level};
use cachewright_model::peers::{Link, LinkKind, Network, Peer};
use cachewright_model::{Deployment, EffectiveConfig, HostId, Model, Node, Origin, SettingValue};
use cachewright_servers::catalog::Version;
use cachewright_servers::value::Value;

use crate::failover::monitored_deployments;
use crate::rule;
use crate::runtime::HostedServer;

rule!("unreachable-bind", group: Topology, level: Error, enabled: ByDefault, checks: [check_runtime => Runtime, check_links => Links, check_hosts => Hosts]);

/// Since this version, `bind` no longer sets the source address of connections (`bind-source-addr` does).
const BIND_SOURCE_ADDR_SINCE: Version = Version::new(7, 0, 0);

fn check_runtime(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(HostedServer::new(model).as_ref().and_then(check_container));
}

fn check_links(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(model.peers.clusters().flat_map(|nodes| check_existing_cluster(&nodes)));
    diagnostics
        .extend(model.peers.links().filter_map(|link| check_link(&link).or_else(|| check_announced(&link))));
}

fn check_hosts(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(model.clusters().filter_map(|cluster| check_cluster(model, cluster)));
    let mut reported = BTreeSet::new();
    for servers in model.servers_and_sentinels() {
        let explicit = |node: &&Node| {
            let setting = servers.config_for(node).setting("bind");
            setting.is_some_and(|setting| !matches!(setting.origin, Origin::Derived(..)))
        };
        // Looking up the peers is slow and almost never needed.
        let mut explicit = servers.nodes.iter().filter(explicit).peekable();
        let local = servers.nodes.iter().map(|node| node.host).find(|host| model.host(*host).is_loopback());
        if explicit.peek().is_none() && local.is_none() {
            continue;
        }
        let peers = peer_host_ids(model, servers);
        diagnostics.extend(explicit.find_map(|node| check_bind(model, servers, node, &peers)));
        let remote = peers.iter().find(|peer| !model.host(**peer).is_loopback());
        if let (Some(local), Some(remote)) = (local, remote)
            && reported.insert(local)
        {
            diagnostics.push(loopback_host_diagnostic(model, servers, local, *remote));
        }
    }
}

/// The hosts of all peers that the servers and their sentinels connect to.
fn peer_host_ids(model: &Model, servers: &Deployment) -> Vec<HostId> {
    let mut hosts: Vec<HostId> = servers.nodes.iter().map(|node| node.host).collect();
    for (deployment, _, sentinel_set) in monitored_deployments(model) {
        if servers.is_server() && servers.name.value == deployment.name.value {
            hosts.extend(sentinel_set.nodes.iter().map(|node| node.host));
        }
        if servers.is_sentinel() && sentinel_set.name.value == servers.name.value {
            hosts.extend(deployment.nodes.iter().map(|node| node.host));
        }
    }
    // Standalone servers do not connect to each other.
    if servers.is_server() && servers.is_standalone() { Vec::new() } else { hosts }
}

fn check_bind(model: &Model, servers: &Deployment, node: &Node, peers: &[HostId]) -> Option<Diagnostic> {
    let setting = node.overrides.get("bind").or_else(|| servers.shared_settings.get("bind"))?;
    let SettingValue::Value(Value::Addresses(addresses)) = &setting.value else { return None };
    let (machine, host) = (model.machine_address(node.host), model.host(node.host));
    let peer = peers.iter().find(|peer| model.machine_address(**peer) != machine)?;
    let first = addresses.first().filter(|first| is_loopback(first))?;
    let loopback_only = addresses.iter().all(|address| is_loopback(address));
    // Old sentinels connect from the first address in `bind`, and loopback cannot reach another host.
    let connects_from_first = servers.is_sentinel() && servers.target.versions.first < BIND_SOURCE_ADDR_SINCE;
    if host.is_loopback() || !(loopback_only || connects_from_first) {
        return None;
    }
    let first = String::from_utf8_lossy(first);
    let (peer_name, address) = (&model.host(*peer).name.value, &host.address.value);
    let title = if loopback_only {
        format!(
            "`{peer_name}` cannot reach {servers} on `{}`: `bind` only has loopback addresses",
            host.name.value
        )
    } else {
        format!(
            "{servers} cannot reach `{peer_name}`: they connect from {first}, the first address in `bind`"
        )
    };
    let span = setting.origin.span().unwrap_or(node.span);
    let diagnostic = Diagnostic::new(RULE, span, title)
        .related(host.address.span, format!("other hosts reach `{}` at this address", host.name.value));
    let diagnostic = if loopback_only {
        diagnostic.help("remove the line: cachewright sets `bind` to the host's address")
    } else {
        diagnostic.help(format!("write {address} first, or remove the line"))
    };
    Some(diagnostic.owned_by(servers.owner()))
}

/// Builds the diagnostic for a host that has a loopback address although other hosts need to reach it.
fn loopback_host_diagnostic(
    model: &Model,
    servers: &Deployment,
    local: HostId,
    remote: HostId,
) -> Diagnostic {
    let (local, remote) = (model.host(local), model.host(remote));
    let (host_name, peer_name, address) = (&local.name.value, &remote.name.value, &local.address.value);
    let title =
        format!("`{peer_name}` cannot reach {servers} on `{host_name}`: {address} is a loopback address");
    Diagnostic::new(RULE, local.address.span, title)
        .related(remote.address.span, format!("`{peer_name}` is another machine"))
        .help(format!("write the address that other hosts use to reach `{host_name}`"))
        .owned_by(servers.owner())
}

/// Whether an address is a loopback one, with or without the dash that makes it optional.
fn is_loopback(address: &[u8]) -> bool {
    cachewright_model::is_loopback(String::from_utf8_lossy(address).trim_start_matches('-'))
}

/// The same for a connection between two existing servers.
fn check_link(link: &Link<'_>) -> Option<Diagnostic> {
    let server = link.server.config();
    let (Value::Addresses(addresses), span) = (server.value("bind")?, server.span("bind")?) else {
        return None;
    };
    if !link.is_remote() || !addresses.iter().all(|address| is_loopback(address)) {
        return None;
    }
    let title = format!(
        "`{}` cannot reach `{}`: `bind` only has loopback addresses",
        link.client.name.value, link.server.name.value
    );
    Some(
        Diagnostic::new(RULE, span, title)
            .help("make sure that it has a password, then add an address that its peers can reach"),
    )
}

/// Sentinels connect to a replica at the address that it announces.
fn check_announced(link: &Link<'_>) -> Option<Diagnostic> {
    let server = link.server.config();
    let (address, span) = (server.text("replica-announce-ip")?, server.span("replica-announce-ip")?);
    let is_discovered = matches!(link.kind, LinkKind::Monitoring(_)) && link.address.is_none();
    if !is_discovered || !link.client.has_own_network() || !is_loopback(address.as_bytes()) {
        return None;
    }
    let title = format!(
        "sentinels cannot reach or promote `{}`: it announces a loopback address",
        link.server.name.value
    );
    let diagnostic = Diagnostic::new(RULE, span, title)
        .help("announce an address that both sentinels and clients can reach");
    Some(Diagnostic { level: Level::Warning, ..diagnostic })
}

/// Cluster nodes connect to each other at the addresses that they announce.
fn check_cluster(model: &Model, cluster: &Deployment) -> Option<Diagnostic> {
    let is_remote = |node: &&Node| {
        let machine = model.machine_address(node.host);
        !model.host(node.host).is_loopback()
            && cluster.nodes.iter().any(|other| model.machine_address(other.host) != machine)
    };
    let mut remote = cluster.nodes.iter().filter(is_remote);
    let diagnostic = remote.find_map(|node| announces_loopback(cluster.config_for(node), &node.id.0))?;
    Some(diagnostic.owned_by(&cluster.name))
}

fn check_existing_cluster(nodes: &[&Peer]) -> Vec<Diagnostic> {
    let has_remote_peer = |node: &Peer| {
        let has_remote_copy = node.endpoint.copies > 1 && node.network() != Network::DockerHost;
        has_remote_copy || nodes.iter().any(|other| other.endpoint.is_remote_from(&node.endpoint))
    };
    let remote = nodes.iter().filter(|node| has_remote_peer(node));
    remote.filter_map(|node| announces_loopback(node.config(), &node.name.value)).collect()
}

fn announces_loopback(config: EffectiveConfig<'_>, name: &str) -> Option<Diagnostic> {
    let (address, span) = (config.text("cluster-announce-ip")?, config.span("cluster-announce-ip")?);
    if !is_loopback(address.as_bytes()) {
        return None;
    }
    let title =
        format!("the other nodes of its cluster cannot reach `{name}`: it announces a loopback address");
    Some(
        Diagnostic::new(RULE, span, title)
            .help("announce an address that both the other nodes and the clients can reach")
            .note("for each node, loopback is its own container or host, so the cluster never forms"),
    )
}

fn check_container(server: &HostedServer<'_>) -> Option<Diagnostic> {
    if !server.runtime.is_alone_on_network() {
        return None;
    }
    let bind = server.loopback_bind()?;
    // Clients may connect through the socket, on a shared volume.
    if server.config().is_some() && !server.is_unset("unixsocket") {
        return None;
    }
    let title = format!("nothing outside its container can reach {server}: it only listens on loopback");
    let name = if server.config().is_some() { "bind" } else { "listen" };
    let diagnostic = Diagnostic::new(RULE, bind, title);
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
        let local = Example::failing(super::RULE).spec.replace("10.0.2.11", "10.0.1.11");
        assert_eq!(rule_names(&local), ["port-clash", "replica-placement"]);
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
                 auth = {{ password = {{ env = \"P\" }} }}\nconfig.bind = {{ override = {bind} }}\n\
                 [redis.s]\nversion = \"{version}\"\ntopology = \"sentinel\"\ninitial-primary = \"a\"\nreplicas = [\"b\", \"c\"]\n\
                 sentinel = {{ set = \"m\", quorum = 2 }}\nreplication = {{ password = {{ env = \"P\" }} }}\n"
            ))
        };
        let order = "[\"127.0.0.1\", \"0.0.0.0\"]";
        assert_eq!(spec("6.2", order), FOUND);
        assert_eq!(spec("7.0", order), NONE);
        assert_eq!(spec("6.2", "[\"0.0.0.0\", \"127.0.0.1\"]"), NONE);
        assert_eq!(spec("7.2", "[\"127.0.0.1\"]"), FOUND);
    }
}
