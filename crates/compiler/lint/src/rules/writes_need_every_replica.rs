//! Detects a `min-replicas-to-write` equal to the number of replicas, so that losing one stops all writes.

use cachewright_diagnostic::{Diagnostics, Span};
use cachewright_model::failover::{ObstacleKind, ObstacleRule};
use cachewright_model::{ServerSet, Topology};
use cachewright_servers::names::MIN_REPLICAS_TO_WRITE;

use super::impossible_writes::describe_replicas;
use crate::fault_tolerance::{
    FaultTolerance, fault_tolerance, min_replicas_to_write, possible_primaries, requires_replicas_to_write,
};
use crate::{Context, checks, rule};

rule!("writes-need-every-replica", group: Topology, level: Warning, enabled: ByDefault, needs: Replicas, tag: Disruptive);
checks!(Servers(check));
// Registers this as the rule that reports a failover after which too few replicas are left.
inventory::submit!(ObstacleRule {
    rule: RULE,
    covers: |kind| matches!(kind, ObstacleKind::TooFewReplicas { .. })
});

fn check(cx: &Context<'_>, set: &ServerSet) {
    // Deployments that declare `survives` are left to the rule `does-not-survive`.
    let declares_survives = fault_tolerance(set) != FaultTolerance::Undeclared;
    if set.all_nodes_resolved && !declares_survives && requires_replicas_to_write(set) {
        cx.report_all(check_deployment(cx, set));
    }
}

/// Reports one finding per spec line that sets `min-replicas-to-write`.
fn check_deployment(cx: &Context<'_>, set: &ServerSet) -> Diagnostics {
    let mut diagnostics = Diagnostics::default();
    let mut reported: Vec<Span> = Vec::new();
    for (node, replicas) in possible_primaries(set) {
        let span = node.setting_or_node_span(MIN_REPLICAS_TO_WRITE);
        let required =
            min_replicas_to_write(&set.server(node)).and_then(|required| usize::try_from(required).ok());
        if replicas == 0 || required != Some(replicas) || reported.contains(&span) {
            continue;
        }
        reported.push(span);
        let name = &set.name.value;
        let title = format!(
            "if one replica of `{name}` fails, its primary refuses writes: `{MIN_REPLICAS_TO_WRITE}` is {replicas}, and {}",
            describe_replicas(set, replicas)
        );
        let help = match replicas {
            1 => "add a replica".to_owned(),
            _ => format!("lower it to {}, or add a replica", replicas - 1),
        };
        let mut diagnostic = cx.finding(span, title).help(help);
        if !matches!(set.topology, Topology::Replicated { .. }) {
            diagnostic = diagnostic.note("after a failover, the new primary has one replica fewer and refuses writes until the old one is back");
        }
        diagnostics.push(diagnostic);
    }
    diagnostics
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn declared_survival_is_left_to_does_not_survive() {
        let spec = &Example::failing(super::RULE).spec;
        let survives = |kind: &str| {
            rule_names(&spec.replace("quorum = 2 }", &format!("quorum = 2 }}\nsurvives = \"{kind}\"")))
        };
        assert_eq!(survives("host"), ["does-not-survive"]);
        assert_eq!(survives("nothing"), [""; 0]);
    }

    #[test]
    fn a_cluster_counts_by_shard() {
        let cluster = |replicas: u8, write: u8| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\nb = {{ address = \"127.0.0.2\" }}\n\
                 c = {{ address = \"127.0.0.3\" }}\n[redis.s]\nversion = \"7.2\"\ntopology = \"cluster\"\n\
                 hosts = [\"a\", \"b\", \"c\"]\nshards = 3\nreplicas = {replicas}\nconfig.min-replicas-to-write = {write}\n"
            ))
        };
        assert_eq!(cluster(1, 1), ["writes-need-every-replica"]);
        assert_eq!(cluster(2, 1), [""; 0]);
        assert_eq!(cluster(1, 2), ["impossible-writes"]);
    }
}
