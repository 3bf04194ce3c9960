//! Detects servers that listen on the network while protected mode rejects every remote client, and replicas that would
//! reject the clients of their primary after a failover.
//!
//! The two cases are independent. [`check_successor`] compares the users of two servers. Protected mode is checked by
//! [`check_container`] for an existing container, and by [`check_deployment`] for every other input.

mod urls;

use cachewright_diagnostic::{Diagnostic, Fact, Facts, Span};
use cachewright_model::access::{Reachability, node_reachability, refuses_other_hosts};
use cachewright_model::failover::{ObstacleKind, ObstacleRule, client_losses};
use cachewright_model::links::{Link, LinkEnd, LinkKind};
use cachewright_model::runtime::Runtime;
use cachewright_model::{Fleet, Node, Origin, Server, ServerSet, Topology, is_loopback};
use cachewright_servers::names::{
    BIND, CLUSTER_ANNOUNCE_IP, PROTECTED_MODE, REPLICA_ANNOUNCE_IP, REQUIREPASS, UNIXSOCKET,
};

use super::ignored_variable::{may_be_lost, password_help};
use super::peers_locked_out::refusing_peers;
use crate::access::{has_invalid_auth_settings, password_step};
use crate::runtime::{HostedServer, hosted_runtime};
use crate::{Context, checks, rule};

rule!("clients-locked-out", group: Security, level: Warning, enabled: ByDefault, needs: Settings & ProtectedMode | Links, tag: Disruptive);
checks!(Fleet(check));
inventory::submit!(ObstacleRule { rule: RULE, covers: |kind| kind == ObstacleKind::ClientLogin });

fn check(cx: &Context<'_>) {
    let future_links = cx.fleet.links_where(|kind| matches!(kind, LinkKind::FutureReplication));
    cx.report_all(future_links.iter().filter_map(|link| check_successor(cx, link)));
    cx.report_all(cx.fleet.peers.iter().flat_map(|peer| urls::check(cx, peer)));
    // The rule also runs on inputs that only show the links between servers. The rest needs their settings.
    if !cx.fleet.knowledge.known.includes(Facts::of(&[Fact::Settings, Fact::ProtectedMode])) {
        return;
    }
    if hosted_runtime(cx.fleet).is_some_and(Runtime::is_container) {
        return cx
            .report_all(HostedServer::new(cx.fleet).as_ref().and_then(|server| check_container(cx, server)));
    }
    // If peers are refused too, `peers-locked-out` reports the same cause.
    let reported = refusing_peers(cx.fleet);
    for set in cx.fleet.servers() {
        if !has_invalid_auth_settings(set) && !reported.contains(&set.name.span) {
            cx.report_all(check_deployment(cx, set));
        }
    }
}

/// Reports a replica whose users would lock out the clients of its primary. Only existing servers can have this
/// problem: a spec gives all servers of a set the same users.
fn check_successor(cx: &Context<'_>, link: &Link<'_>) -> Option<Diagnostic> {
    // After a failover, the old primary connects to its successor as a replica, so it is the link's client.
    let Link { client: primary, server: successor, .. } = link;
    let primary_peer = primary.peer().filter(|peer| peer.replicaof().is_none())?;
    let losses = client_losses(primary_peer.users()?, successor.peer()?.users()?);
    let loss = losses.first()?;
    let title = format!("if {successor} takes over from {primary}, {loss}");
    let diagnostic = cx
        .finding(user_span(successor, loss.user), title)
        .related(user_span(primary, loss.user), "the user on the primary")
        .help("give all servers of the set the same users")
        .note("a replica gets the data of its primary, but not its users");
    Some(Diagnostic { owner: successor.owner(), ..diagnostic })
}

/// Where a server declares the user `name`, or else its `requirepass`.
fn user_span(server: &LinkEnd<'_>, name: &str) -> Span {
    match server.set.user(name) {
        Some(user) => user.name.span,
        None => server.setting_or_node_span(REQUIREPASS),
    }
}

/// Whether a node is set up for clients on other hosts, but its protected mode refuses them.
fn refuses_expected_clients(fleet: &Fleet<'_>, set: &ServerSet, node: &Node) -> bool {
    let listens_on_network = node_reachability(fleet.host(node.host), &node.config)
        .is_some_and(|reach| reach > Reachability::Host);
    // Without `bind`, the operator expects the server to be local, unless it is in a container.
    // A spec says the same with the server's default on a host that only has a loopback address.
    let binds_for_others = node
        .config
        .setting(BIND)
        .is_some_and(|bind| !(fleet.host(node.host).is_loopback() && node.config.is_default(bind)));
    let is_meant_for_others =
        binds_for_others || set.platform.has_containers() || announces_remote_address(set.server(node));
    listens_on_network && is_meant_for_others && refuses_other_hosts(set, node)
}

fn check_deployment(cx: &Context<'_>, set: &ServerSet) -> Option<Diagnostic> {
    let node = set.nodes.iter().find(|node| refuses_expected_clients(cx.fleet, set, node))?;
    let name = &set.name;
    let title = format!(
        "`{}` refuses clients on other hosts: protected mode is on, and the default user has no password",
        name.value
    );
    let help = match set.topology {
        Topology::Standalone => "declare `users`, or set `requirepass = { env = \"…\" }` under `config`",
        _ => {
            "declare `users` and `replication`, or one password for all: `replication = { password = { env = \"…\" } }`"
        }
    };
    // A line written by hand is the best place to point at.
    let explicit_span = [PROTECTED_MODE, BIND].into_iter().find_map(|directive| {
        match node.config.setting(directive)?.origin {
            Origin::Derived(..) => None,
            origin => origin.span(),
        }
    });
    let span = explicit_span.unwrap_or(name.span);
    let diagnostic = cx
        .finding(span, title)
        .related(cx.fleet.host(node.host).address.span, format!("`{}` listens on this address", node.id))
        .help_for_files(format!("{}, and give the password to the clients", password_step(set)))
        .help_for_spec(help)
        // A plain redis.conf does not show who can reach the host, so this could open its server to anyone.
        .help_for_spec(
            "or write `protected-mode = false` under `config`, if only trusted hosts can reach it",
        );
    Some(
        diagnostic
            .note("clients on other hosts get \"DENIED …\", clients on the same host get in")
            .note("official container images have protected mode off and let everyone in")
            .owned_by(name),
    )
}

/// Whether it tells clients, peers or sentinels to connect to it from elsewhere.
fn announces_remote_address(server: Server<'_>) -> bool {
    let mut addresses =
        [CLUSTER_ANNOUNCE_IP, REPLICA_ANNOUNCE_IP].into_iter().filter_map(|name| server.config.text(name));
    addresses.any(|address| !is_loopback(address))
}

fn check_container(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    server.redis()?;
    // Without a published port, clients must still come from outside if no other container shares the network and there
    // is no Unix socket.
    let has_remote_clients = server.published_port().is_some()
        || (server.runtime.is_alone_on_network() && server.is_unset(UNIXSOCKET));
    let refuses = !server.requires_login()? && refuses_other_hosts(server.set, server.node);
    // Other rules report a `bind` to loopback, and a password that never reaches the server.
    let has_other_finding = server.loopback_bind().is_some() || may_be_lost(server, REQUIREPASS);
    if !has_remote_clients || !refuses || has_other_finding {
        return None;
    }

    // Other images may be built with another default.
    let span = server.written_at(PROTECTED_MODE).or(server.runtime.image.known.map(|image| image.span))?;
    let title = format!(
        "{server} refuses clients outside its container: protected mode is on, and it has no password"
    );
    Some(
        cx.finding(span, title)
            .help(password_help(server))
            .note("clients get \"DENIED …\", while a health check inside the container passes"),
    )
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    const NONE: [&str; 0] = [];
    const REFUSED: [&str; 1] = ["clients-locked-out"];

    fn check_server(version: &str, address: &str, rest: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"{address}\" }}\n\
             [redis.s]\nversion = \"{version}\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n{rest}"
        ))
    }

    #[test]
    fn a_server_that_listens_but_refuses_clients_is_found() {
        for version in ["7.0", "7.2", "8.0"] {
            assert_eq!(check_server(version, "10.0.0.1", ""), REFUSED);
            assert_eq!(check_server(version, "cache.internal", ""), REFUSED);
            assert_eq!(check_server(version, "10.0.0.1", "config.protected-mode = true\n"), REFUSED);
            assert_eq!(check_server(version, "127.0.0.1", ""), NONE);
            assert_eq!(check_server(version, "localhost", ""), NONE);
            assert_eq!(check_server(version, "127.0.0.1", "config.bind = \"*\"\n"), REFUSED);
            assert_eq!(check_server(version, "10.0.0.1", "config.bind = \"127.0.0.1\"\n"), NONE);
        }
        // Before 7.0, `bind` turns protected mode off: the server is open.
        assert_eq!(check_server("6.2", "10.0.0.1", ""), ["open-server"]);
    }

    #[test]
    fn servers_that_accept_clients_are_not_reported() {
        for rest in [
            "config.requirepass = { env = \"P\" }\n",
            "users.app = { password = { env = \"P\" }, rules = \"~* +get\" }\n",
            "config.aclfile = \"/etc/users.acl\"\n",
            "config.user = \"metrics off -@all +ping\"\n",
        ] {
            assert_eq!(check_server("7.2", "10.0.0.1", rest), NONE, "{rest}");
        }
        assert_eq!(check_server("7.2", "10.0.0.1", "config.protected-mode = false\n"), ["open-server"]);
    }

    #[test]
    fn replicas_on_one_host_reach_each_other_but_remote_clients_do_not() {
        // A primary and a replica on one host.
        let pair = |bind: &str, address: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"{address}\" }}\n[redis.s]\nversion = \"7.2\"\n\
                 topology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"a\"]\nsurvives = \"nothing\"\n{bind}"
            ))
        };
        let everywhere = "config.bind = \"0.0.0.0\"\n";
        assert_eq!(pair("", "127.0.0.1"), NONE);
        assert_eq!(pair(everywhere, "127.0.0.1"), REFUSED);
        assert_eq!(pair(everywhere, "10.0.0.1"), ["peers-locked-out"]);
    }

    #[test]
    fn certificates_do_not_replace_a_password() {
        let tls = "tls = { cert-file = \"/c\", key-file = \"/k\", ca-cert-file = \"/ca\" }\n";
        assert_eq!(check_server("7.2", "10.0.0.1", tls), REFUSED);
    }

    #[test]
    fn invalid_values_are_reported_once() {
        for broken in ["config = 3\n", "users = 3\n", "config.bind = 3\n", "config.protected-mode = 3\n"] {
            assert_eq!(check_server("7.2", "10.0.0.1", broken).len(), 1, "{broken}");
        }
    }
}
