//! Detects a cluster whose clients need a password, while any host can join it over its bus.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use cachewright_diagnostic::{Diagnostic, Fact, Level};
use cachewright_model::Server;
use cachewright_model::access::{Authentication, authentication};
use cachewright_model::links::{Link, LinkKind, Route};
use cachewright_servers::names::{
    CLUSTER_BUS_PORT_PROTECTED_MODE, CLUSTER_PORT, PORT, TLS_CLUSTER, TLS_PORT,
};
use cachewright_servers::value::BUS_PORT_OFFSET;

use crate::{Context, checks, rule};

rule!("open-cluster-bus", group: Security, level: Error, enabled: ByDefault, needs: Links & Hosts);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    // We refuse to render an open bus. For servers that someone else sets up, we cannot see the firewall.
    let is_ours = cx.fleet.knowledge.known.has(Fact::Rendered);
    let level = if is_ours { Level::Error } else { Level::Warning };
    // The first open link and the bus ports of each cluster.
    let mut clusters = BTreeMap::new();
    let mut links = cx.fleet.links_where(|kind| matches!(kind, LinkKind::Cluster));
    // Only the server decides whether its bus is open, so one link from another machine stands for all.
    let mut seen = HashSet::new();
    links.retain(|link| {
        link.route == Route::BetweenMachines && seen.insert(std::ptr::from_ref(link.server.node))
    });
    // With a TLS port, `plaintext-links` has the same warning.
    let has_no_tls = |link: &Link<'_>| link.server.config.number(TLS_PORT).is_none_or(|port| port == 0);
    for link in links.into_iter().filter(|link| is_open(link) && (is_ours || has_no_tls(link))) {
        let (_, ports) = clusters.entry(link.server.owner()).or_insert((link, BTreeSet::new()));
        ports.insert(bus_port(*link.server));
    }
    for (owner, (link, ports)) in clusters {
        let ports: Vec<String> = ports.iter().map(i128::to_string).collect();
        let close = format!(
            "let only its nodes reach {} {}, with a firewall or a NetworkPolicy. Then write `lints.open-cluster-bus = \"allow\"`",
            if ports.len() == 1 { "port" } else { "the ports" },
            ports.join(", ")
        );
        let title =
            format!("any host can join the cluster `{}` without a password", link.server.declaration().value);
        let diagnostic = cx
            .finding(link.span, title)
            .help(close)
            .help("or declare a `tls` table, without `cluster-bus = false`: nodes then need a certificate")
            .note(
                "the bus has no login. A host that joins can take all slots, and the nodes then log in to it",
            );
        cx.report(Diagnostic { level, owner, ..diagnostic });
    }
}

fn is_open(link: &Link<'_>) -> bool {
    let server = link.server;
    // In protected mode, `contradictory-settings` reports it. Turning that mode off confirms a firewall.
    server.config.bool_equals(TLS_CLUSTER, false)
        && !server.config.bool_equals(CLUSTER_BUS_PORT_PROTECTED_MODE, true)
        && server.config.span(CLUSTER_BUS_PORT_PROTECTED_MODE).is_none()
        && matches!(authentication(server.set, server.node), Authentication::Required(_))
}

fn bus_port(server: Server<'_>) -> i128 {
    // A bus without TLS is at a fixed offset from the plain port, even if that is 0.
    let derived = server.config.configured_integer(PORT).unwrap_or(i128::from(server.node.port))
        + i128::from(BUS_PORT_OFFSET);
    server.config.number(CLUSTER_PORT).filter(|port| *port != 0).unwrap_or(derived)
}
