//! Detects servers that use TLS for clients, but plain text for replication or the cluster bus.
//!
//! A [`Link`] is a connection that one server or sentinel (its `client`) opens to another (its `server`).

use std::collections::BTreeSet;

use cachewright_diagnostic::Diagnostic;
use cachewright_model::ServerConfig;
use cachewright_model::links::{Link, LinkKind, Route};
use cachewright_servers::catalog::Version;
use cachewright_servers::names::{PORT, TLS_CLUSTER, TLS_PORT, TLS_REPLICATION};

use crate::nodes::is_set_anywhere;
use crate::{Context, checks, rule};

rule!("plaintext-links", group: Security, level: Warning, enabled: ByDefault, needs: Links);
checks!(Fleet(check));

/// From this version on, a node announces its TLS port even if its bus has no TLS. Older ones announce `port`, also if
/// that is 0.
const TWO_CLUSTER_PORTS_SINCE: Version = Version::new(7, 2, 0);

fn check(cx: &Context<'_>) {
    if !is_set_anywhere(cx.fleet, TLS_PORT) {
        return;
    }
    let mut reported = BTreeSet::new();
    for diagnostic in cx.fleet.links().iter().filter_map(|link| check_link(cx, link)) {
        if reported.insert((diagnostic.owner.clone(), diagnostic.span())) {
            cx.report(diagnostic);
        }
    }
}

/// Whether a cluster node has only a TLS port for clients, and a bus without TLS that works all the same.
pub(super) fn is_plain_bus_beside_tls(config: &ServerConfig) -> bool {
    config.target.versions.first >= TWO_CLUSTER_PORTS_SINCE
        && config.number(PORT) == Some(0)
        && config.bool_equals(TLS_CLUSTER, false)
}

/// Reports a link between machines that uses plain text, although its server also has a TLS port.
fn check_link(cx: &Context<'_>, link: &Link<'_>) -> Option<Diagnostic> {
    let Link { client, server, .. } = link;
    let is_bus = match link.kind {
        LinkKind::Replication | LinkKind::LikelyReplication => false,
        LinkKind::Cluster => true,
        LinkKind::FutureReplication
        | LinkKind::Monitoring(_)
        | LinkKind::Voting { .. }
        | LinkKind::LikelyVoting => return None,
    };
    let switch = if is_bus { TLS_CLUSTER } else { TLS_REPLICATION };
    let tls_port = server.config.number(TLS_PORT).filter(|port| *port != 0)?;
    // `MIGRATE` uses TLS only if the bus does, so such nodes cannot move keys, even on one machine.
    let cannot_move_keys = is_bus && is_plain_bus_beside_tls(server.config);
    // Any other link cannot connect without a plain-text port, which other rules report.
    let plain_port = server.config.number(PORT).filter(|port| *port != 0 || cannot_move_keys)?;
    let is_plain = link.written_port.is_none_or(|port| i128::from(port) == plain_port)
        && client.config.bool_equals(switch, false);
    if !is_plain || (link.route != Route::BetweenMachines && !cannot_move_keys) {
        return None;
    }

    // In a spec, the key `key` of the `tls` table sets the directive `switch`. `flag` is its value, if it is written.

    let key = if is_bus { "cluster-bus" } else { "replication" };
    let flag =
        client.set.tls.and_then(|tls| if is_bus { tls.plain_bus_span } else { tls.plain_replication_span });
    let (action, note) = if is_bus {
        (
            "connects to its cluster bus",
            "nodes trust anyone on their bus: only TLS authenticates the other side",
        )
    } else {
        ("replicates from it", "replicas send their password and receive all data in plain text")
    };
    let title = match link.kind {
        LinkKind::LikelyReplication => format!("{server} has TLS, but as a replica it syncs in plain text"),
        _ => format!("{server} has TLS, but {client} {action} in plain text"),
    };
    // Point at the key if it turns TLS off, or else at the directive, or else at the line that creates the link.
    let diagnostic = match flag {
        Some(flag) => cx
            .finding(flag, title)
            .help(format!("remove `{key} = false`: the default is `true`"))
            .unsafe_fix(flag, "true"),
        None => {
            let help = match link.written_port {
                Some(_) => {
                    format!("give the replica a certificate, turn on `{switch}`, and use port {tls_port}")
                }
                None => format!("turn on `{switch}` on all nodes"),
            };
            let tls_line = server.setting_or_node_span(TLS_PORT);
            match (client.config.span(switch), link.kind) {
                // The finding about the cluster bus already points at `link.span`, and each span is only reported once.
                (None, LinkKind::LikelyReplication) => cx.finding(tls_line, title).help(help),
                (span, _) => {
                    cx.finding(span.unwrap_or(link.span), title).related(tls_line, "the TLS port").help(help)
                }
            }
        }
    };
    let mut diagnostic = diagnostic.note(note);
    if cannot_move_keys {
        diagnostic = diagnostic
            .note("with `port 0`, no keys can move between the shards, and the bus defaults to port 10000");
    }
    Some(Diagnostic { owner: client.owner(), ..diagnostic })
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn only_links_between_machines_are_reported() {
        let check = |other: &str, flag: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\" }}\nb = {{ address = \"{other}\" }}\n\
                 [redis.s]\nversion = \"7.2\"\ntopology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]\n\
                 replication = {{ password = {{ env = \"P\" }} }}\n\
                 tls = {{ cert-file = \"/c\", key-file = \"/k\", ca-cert-file = \"/ca\", port = 6380, replication = {flag} }}\n"
            ))
        };
        assert_eq!(check("10.0.0.2", "false"), ["plaintext-links"]);
        assert_eq!(check("10.0.0.2", "true"), [""; 0]);
        assert!(!check("10.0.0.1", "false").contains(&"plaintext-links"));
    }
}
