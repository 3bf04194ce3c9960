//! Detects a `maxclients` that replicas, sentinels and cluster bus links use up on their own.

use cachewright_diagnostic::Span;
use cachewright_model::{Fleet, Server, ServerSet, Topology};
use cachewright_servers::names::MAXCLIENTS;

use crate::nodes::{describe_nodes, group_by_span, replica_sets};
use crate::{Context, checks, rule};

rule!("low-maxclients", group: Operations, level: Error, enabled: ByDefault, needs: Replicas);
checks!(Servers(check));

/// Connections of a sentinel to a server: one for commands and one for Pub/Sub (`sentinelReconnectInstance` in
/// sentinel.c).
const CONNECTIONS_PER_SENTINEL: usize = 2;

fn check(cx: &Context<'_>, set: &ServerSet) {
    if !set.all_nodes_resolved {
        return;
    }
    let Some((peers, description)) = peer_connections(cx.fleet, set) else { return };
    for (span, nodes) in group_by_span(set, |server| violation_span(server, peers)) {
        let clients = nodes[0].config.number(MAXCLIENTS).unwrap_or_default();
        let title = format!(
            "no client can connect to {}: `{MAXCLIENTS}` is {clients}, and {description} use {peers}",
            describe_nodes(&nodes)
        );
        cx.report(
            cx.finding(span, title)
                .help(format!("write the number of clients you need plus {peers}"))
                .note("further connections are refused: \"ERR max number of clients reached\""),
        );
    }
}

/// The span to report if `peers` connections use up the server's `maxclients`.
fn violation_span(server: &Server<'_>, peers: u64) -> Option<Span> {
    if server.config.number(MAXCLIENTS)? > i128::from(peers) {
        return None;
    }
    Some(server.config.span(MAXCLIENTS).unwrap_or(server.set.name.span))
}

/// The number of connections from other servers, and a description of those servers.
fn peer_connections(fleet: &Fleet<'_>, set: &ServerSet) -> Option<(u64, &'static str)> {
    let replicas = replica_sets(set).iter().map(|group| group.len().saturating_sub(1)).max()?;
    let (others, description) = match &set.topology {
        Topology::Sentinel { monitor, .. } => (
            CONNECTIONS_PER_SENTINEL * fleet.whole_sentinel_set(&monitor.sentinel_set.value)?.nodes.len(),
            "replicas and sentinels",
        ),
        Topology::Cluster { .. } => (0, "the cluster's own nodes"),
        Topology::Replicated { .. } => (0, "its replicas"),
        Topology::Standalone => return None,
    };
    let peers = (replicas + others) as u64 + set.cluster_bus_connections();
    (peers > 0).then_some((peers, description))
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::{diagnose, rule_names};

    #[test]
    fn two_replicas_and_three_sentinels_use_eight_connections() {
        let check_with = |clients: u32| {
            rule_names(
                &Example::failing(super::RULE)
                    .spec
                    .replace("maxclients = 8", &format!("maxclients = {clients}")),
            )
        };
        assert_eq!(check_with(8), ["low-maxclients"]);
        assert_eq!(check_with(9), [""; 0]);
        let title = &diagnose(&Example::failing(super::RULE).spec)[0].title;
        assert!(title.contains("`maxclients` is 8, and replicas and sentinels use 8"), "{title}");
    }

    #[test]
    fn a_bus_has_two_links_for_each_other_node() {
        let check_with = |clients: u32| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[redis.s]\nversion = \"7.2\"\n\
                 topology = \"cluster\"\nhosts = [\"a\"]\nshards = 3\nsurvives = \"nothing\"\nconfig.maxclients = {clients}\n"
            ))
        };
        assert_eq!(check_with(4), ["low-maxclients"]);
        assert_eq!(check_with(5), [""; 0]);
    }
}
