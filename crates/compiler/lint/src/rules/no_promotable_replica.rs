//! Detects Sentinel deployments and cluster shards in which no replica can be promoted automatically.
//!
//! The rule simulates the failure of each initial primary. If that failover works, it also simulates the next one, in
//! which the old primary is a replica.

use cachewright_diagnostic::{Diagnostic, quoted_list};
use cachewright_model::failover::{ConfiguredSet, Failover, ObstacleKind, ObstacleRule, can_be_promoted};
use cachewright_model::{Node, ServerSet, Topology};
use cachewright_servers::names::{CLUSTER_REPLICA_NO_FAILOVER, REPLICA_PRIORITY};

use crate::fault_tolerance::{FaultTolerance, fault_tolerance};
use crate::{Context, checks, rule};

rule!("no-promotable-replica", group: Topology, level: Warning, enabled: ByDefault, needs: Roles, tag: Disruptive);
checks!(Servers(check));
inventory::submit!(ObstacleRule { rule: RULE, covers: |kind| matches!(kind, ObstacleKind::NeverPromoted) });

fn check(cx: &Context<'_>, deployment: &ServerSet) {
    let inputs = [REPLICA_PRIORITY, CLUSTER_REPLICA_NO_FAILOVER];
    let tolerance = fault_tolerance(deployment);
    // One file may be the template of all replicas. Their number does not matter if none can be promoted.
    let are_replicas_known = deployment.all_nodes_resolved
        || deployment.nodes.first().is_some_and(|primary| cx.fleet.peers.has_each_kind_of_replica(primary));
    // With `survives = "nothing"`, the missing failover is intended.
    if !are_replicas_known || tolerance == FaultTolerance::Nothing || deployment.is_unknown(&inputs) {
        return;
    }
    // Each simulation asks all other primaries, so a large cluster is only simulated if there is something to find.
    if deployment.in_cluster() && deployment.nodes.iter().all(|node| can_be_promoted(deployment, node)) {
        return;
    }
    let set = ConfiguredSet::new(cx.fleet, deployment);
    let mut diagnostic = match &deployment.topology {
        Topology::Standalone | Topology::Replicated { .. } => return,
        // The rule `does-not-survive` checks the first failover, but not the next one.
        _ if tolerance == FaultTolerance::HostOrZone => None,
        Topology::Sentinel { .. } => check_sentinel(cx, deployment, &set),
        Topology::Cluster { .. } => check_cluster(cx, deployment, &set),
    };
    if diagnostic.is_none() && deployment.all_nodes_resolved {
        diagnostic = check_after_failover(cx, deployment, &set);
    }
    cx.report_all(diagnostic.map(suggest_survives_nothing));
}

/// If `failover` fails because a setting keeps every replica from being promoted, the first of those replicas.
fn never_promoted<'m>(deployment: &'m ServerSet, failover: &Failover) -> Option<&'m Node> {
    let obstacle = failover.takeover.as_ref().err()?.obstacle()?;
    if obstacle.kind == ObstacleKind::NeverPromoted { deployment.nodes.get(obstacle.node) } else { None }
}

fn check_sentinel(cx: &Context<'_>, deployment: &ServerSet, set: &ConfiguredSet<'_>) -> Option<Diagnostic> {
    let name = &deployment.name.value;
    if deployment.nodes.len() == 1 {
        let span = deployment.topology_span.unwrap_or(deployment.name.span);
        let title = format!("`{name}` has no replica that its sentinels could promote");
        return Some(
            cx.finding(span, title)
                .help_for_files("start another server with `replicaof`")
                .help_for_spec("add `replicas = [ … ]` on other hosts"),
        );
    }
    let first = never_promoted(deployment, &set.failover(set.primaries().next()?))?;
    let title = if deployment.all_nodes_resolved && deployment.nodes.len() == 2 {
        format!(
            "`{}`, the only replica of `{name}`, is never promoted: its `replica-priority` is 0",
            first.id
        )
    } else {
        format!("no replica of `{name}` is ever promoted: their `replica-priority` is 0")
    };
    Some(
        cx.finding(first.setting_or_node_span(REPLICA_PRIORITY), title)
            .help("give a replica on another host a `replica-priority` above 0; 100 is the default")
            .note("the sentinels log \"-failover-abort-no-good-slave\" and retry until the primary is back"),
    )
}

fn check_cluster(cx: &Context<'_>, deployment: &ServerSet, set: &ConfiguredSet<'_>) -> Option<Diagnostic> {
    let name = &deployment.name.value;
    let shards = set.primaries().map(|primary| never_promoted(deployment, &set.failover(primary)));
    let unpromotable: Vec<(usize, &Node)> =
        shards.enumerate().filter_map(|(index, replica)| Some((index, replica?))).collect();
    let (_, first) = unpromotable.first()?;
    let title = if unpromotable.len() == set.primaries().count() {
        format!("no replica of `{name}` takes over automatically: `cluster-replica-no-failover` is on")
    } else {
        let shards: Vec<String> =
            unpromotable.iter().map(|(index, _)| format!("shard {}", index + 1)).collect();
        let shards: Vec<&str> = shards.iter().map(String::as_str).collect();
        format!(
            "no replica takes over automatically in {} of `{name}`: `cluster-replica-no-failover` is on",
            quoted_list(&shards)
        )
    };
    Some(
        cx.finding(first.setting_or_node_span(CLUSTER_REPLICA_NO_FAILOVER), title)
            .help("remove it from a replica of each shard")
            .note("only a manual `CLUSTER FAILOVER` promotes such a replica"),
    )
}

/// Reports a deployment that can fail over once, but not a second time.
///
/// A failover or a rolling restart makes the initial primary a replica, and nothing hands its role back.
fn check_after_failover(
    cx: &Context<'_>,
    deployment: &ServerSet,
    set: &ConfiguredSet<'_>,
) -> Option<Diagnostic> {
    let name = &deployment.name.value;
    let (setting, help) = if deployment.in_cluster() {
        (CLUSTER_REPLICA_NO_FAILOVER, "remove `cluster-replica-no-failover` from")
    } else {
        (REPLICA_PRIORITY, "set a `replica-priority` above 0 for")
    };
    for index in set.primaries() {
        let primary = deployment.nodes.get(index)?;
        // With several possible successors, another one is left to replace the first.
        if let [next] = Vec::from_iter(set.failover(index).successors)[..]
            && never_promoted(deployment, &set.failover(next)).is_some()
        {
            let successor = deployment.nodes.get(next)?;
            let title =
                format!("once `{}` is the primary, no replica of `{name}` can replace it", successor.id);
            return Some(
                cx.finding(primary.setting_or_node_span(setting), title)
                    .help(format!("{help} `{}`", primary.id))
                    .note(format!("after a failover, `{}` is a replica that is never promoted", primary.id)),
            );
        }
    }
    None
}

fn suggest_survives_nothing(diagnostic: Diagnostic) -> Diagnostic {
    diagnostic.help_for_spec("or write `survives = \"nothing\"` if this is intended")
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    fn check_extended(spec: &str, more: &str) -> Vec<&'static str> {
        rule_names(&format!("{spec}{more}"))
    }

    const NONE: [&str; 0] = [];
    const FOUND: [&str; 1] = ["no-promotable-replica"];

    #[test]
    fn sentinels_need_a_replica_they_can_promote() {
        let fails = &Example::failing(super::RULE).spec;
        let passes = &Example::passing(super::RULE).spec;
        let without_replicas = passes.replace("replicas = [\"cache-b\", \"cache-c\"]\n", "");
        let (without_replicas, _) = without_replicas.split_once("\n[redis.sessions.nodes").unwrap();
        assert_eq!(rule_names(without_replicas), FOUND);
        assert_eq!(check_extended(without_replicas, "survives = \"nothing\"\n"), NONE);
        assert_eq!(check_extended(without_replicas, "survives = \"host\"\n"), ["does-not-survive"]);
        assert_eq!(rule_names(&fails.replace("priority = 0", "priority = 1")), NONE);
        assert_eq!(rule_names(&fails.replace("priority = 0", "priority = \"none\"")), ["invalid-value"]);
        let invalid = without_replicas.replace("initial-primary", "replicas = 3\ninitial-primary");
        assert_eq!(rule_names(&invalid), ["wrong-type"]);
    }

    #[test]
    fn the_successor_of_the_initial_primary_needs_a_replica_too() {
        let passes = &Example::passing(super::RULE).spec;
        let primary = "[redis.sessions.nodes.cache-a.config]\nreplica-priority = 0\n";
        assert_eq!(check_extended(passes, primary), FOUND);
        let survives = passes.replace("initial-primary", "survives = \"host\"\ninitial-primary");
        assert_eq!(check_extended(&survives, primary), FOUND);
        assert_eq!(check_extended(&passes.replace("priority = 0", "priority = 1"), primary), NONE);
    }

    #[test]
    fn clusters_without_failover_are_reported_by_shard() {
        let cluster = |more: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\nb = {{ address = \"127.0.0.2\" }}\n\
                 c = {{ address = \"127.0.0.3\" }}\n[redis.s]\nversion = \"7.2\"\ntopology = \"cluster\"\n\
                 hosts = [\"a\", \"b\", \"c\"]\nshards = 3\nreplicas = 1\n{more}"
            ))
        };
        assert_eq!(cluster(""), NONE);
        assert_eq!(cluster("config.cluster-replica-no-failover = true\n"), FOUND);
        // `a-6380` is a replica, and the primary `a-6379` becomes one in a failover.
        assert_eq!(cluster("nodes.a-6379.config.cluster-replica-no-failover = true\n"), FOUND);
        assert_eq!(cluster("nodes.a-6380.config.cluster-replica-no-failover = true\n"), FOUND);
    }
}
