//! Detects a `min-replicas-to-write` above the number of replicas, with which every write fails.

use cachewright_diagnostic::{Diagnostics, Level, Span, pluralize};
use cachewright_model::runtime::{NetworkMode, PortScope};
use cachewright_model::{Fleet, Node, ServerSet, Topology};
use cachewright_servers::names::MIN_REPLICAS_TO_WRITE;

use crate::fault_tolerance::{min_replicas_to_write, possible_primaries, requires_replicas_to_write};
use crate::{Context, checks, rule};

rule!("impossible-writes", group: Topology, level: Error, enabled: ByDefault, needs: Replicas);
checks!(Servers(check));

fn check(cx: &Context<'_>, set: &ServerSet) {
    if !(set.all_nodes_resolved && requires_replicas_to_write(set)) {
        return;
    }
    cx.report_all(check_deployment(cx, set));
}

/// Reports one finding per spec line that sets `min-replicas-to-write`.
fn check_deployment(cx: &Context<'_>, set: &ServerSet) -> Diagnostics {
    let mut diagnostics = Diagnostics::default();
    let mut reported: Vec<Span> = Vec::new();
    for (node, replica_count) in possible_primaries(set) {
        let span = node.setting_or_node_span(MIN_REPLICAS_TO_WRITE);
        let required =
            min_replicas_to_write(&set.server(node)).and_then(|required| usize::try_from(required).ok());
        let Some(required) = required else { continue };
        if required <= replica_count || reported.contains(&span) {
            continue;
        }
        reported.push(span);
        let name = &set.name.value;
        // Name the node only if it has its own value, and a name that differs from the deployment's.
        let subject = if node.config.has_own(MIN_REPLICAS_TO_WRITE) && node.id.0 != *name {
            format!("`{}` of `{name}`", node.id)
        } else {
            format!("`{name}`")
        };
        let title = format!(
            "{subject} refuses all writes: `{MIN_REPLICAS_TO_WRITE}` is {required}, but {}",
            describe_replicas(set, replica_count)
        );
        let help = match replica_count {
            0 => "remove it".to_owned(),
            1 => "add replicas, or remove it".to_owned(),
            // A failover leaves the new primary with one replica fewer.
            _ => format!("lower it to {}, or add replicas", replica_count - 1),
        };
        let mut diagnostic = cx
            .finding(span, title)
            .help(help)
            .note("clients get \"NOREPLICAS Not enough good replicas to write.\"");
        if replica_count == 0 && is_reachable_from_other_hosts(cx.fleet, node) {
            diagnostic.level = Level::Warning;
            diagnostic = diagnostic.note("it may have replicas elsewhere, because other hosts can reach it");
        }
        diagnostics.push(diagnostic);
    }
    diagnostics
}

/// Whether a container publishes a port, or is on its host's network.
fn is_reachable_from_other_hosts(fleet: &Fleet<'_>, node: &Node) -> bool {
    let peers = fleet.peers.iter().filter(|peer| peer.name.span == node.span);
    peers.filter_map(|peer| peer.runtime()).any(|runtime| {
        runtime.network.mode.is_some_and(|network| network.value == NetworkMode::Host)
            || runtime.network.ports.iter().any(|port| port.scope >= PortScope::Restricted)
    })
}

/// Describes the replica count for a message, such as "each primary has 2 replicas".
pub(super) fn describe_replicas(set: &ServerSet, replica_count: usize) -> String {
    let replicas =
        if replica_count == 0 { "no replicas".to_owned() } else { pluralize(replica_count, "replica") };
    match set.topology {
        Topology::Standalone => "standalone servers have no replicas".to_owned(),
        Topology::Cluster { .. } => format!("each primary has {replicas}"),
        Topology::Replicated { .. } | Topology::Sentinel { .. } => format!("its primary has {replicas}"),
    }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    fn check_min_replicas(number: u8, rest: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "{}{rest}",
            Example::failing(super::RULE).spec.replace("write = 3", &format!("write = {number}"))
        ))
    }

    const NONE: [&str; 0] = [];

    #[test]
    fn needing_every_replica_is_another_rule() {
        assert_eq!(check_min_replicas(0, ""), NONE);
        assert_eq!(check_min_replicas(1, ""), NONE);
        assert_eq!(check_min_replicas(2, ""), ["writes-need-every-replica"]);
        assert_eq!(check_min_replicas(3, ""), ["impossible-writes"]);
        assert_eq!(check_min_replicas(3, "min-replicas-max-lag = 0\n"), ["min-replicas-off"]);
    }

    #[test]
    fn standalone_servers_refuse_all_writes() {
        let standalone = "format = 1\nname = \"x\"\n[hosts]\na = { address = \"127.0.0.1\" }\n[redis.s]\nversion = \"7.2\"\n\
            topology = \"standalone\"\nhosts = [\"a\"]\nconfig.min-replicas-to-write = 1\n";
        assert_eq!(rule_names(standalone), ["impossible-writes"]);
    }

    #[test]
    fn only_nodes_that_can_be_promoted_count() {
        let spec = &Example::passing(super::RULE).spec;
        let with_priority = |priority: u8| {
            format!(
                "{spec}\n[redis.sessions.nodes.cache-c.config]\nmin-replicas-to-write = 3\nreplica-priority = {priority}\n"
            )
        };
        assert_eq!(rule_names(&with_priority(100)), ["impossible-writes"]);
        assert_eq!(rule_names(&with_priority(0)), NONE);
    }
}
