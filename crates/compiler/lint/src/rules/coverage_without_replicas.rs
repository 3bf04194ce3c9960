//! Detects a cache cluster without replicas that requires full coverage, so one failed node stops all.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::failover::replication_groups;
use cachewright_model::spec::Purpose;
use cachewright_model::{ServerSet, Topology};
use cachewright_servers::names::CLUSTER_REQUIRE_FULL_COVERAGE;

use crate::fault_tolerance::{FaultTolerance, fault_tolerance};
use crate::{Context, checks, rule};

rule!("coverage-without-replicas", group: Topology, level: Warning, enabled: ByDefault, needs: Intent & Shards);
checks!(Servers(check));

fn check(cx: &Context<'_>, set: &ServerSet) {
    cx.report_all(check_deployment(cx, set));
}

fn check_deployment(cx: &Context<'_>, set: &ServerSet) -> Option<Diagnostic> {
    let Topology::Cluster { shards } = &set.topology else { return None };
    let is_cache = set.intent.purpose.is_some_and(|purpose| purpose.value == Purpose::Cache);
    let has_no_replicas =
        shards.len() > 1 && replication_groups(set).iter().all(|(_, replicas)| replicas.is_empty());
    // `does-not-survive` checks deployments with `survives`.
    let declares_survives = fault_tolerance(set) != FaultTolerance::Undeclared;
    if !is_cache || !has_no_replicas || declares_survives || set.is_unknown(&[CLUSTER_REQUIRE_FULL_COVERAGE])
    {
        return None;
    }
    let server =
        set.servers().find(|server| server.config.boolean(CLUSTER_REQUIRE_FULL_COVERAGE) == Some(true))?;
    let topology_span = set.topology_span.unwrap_or(set.name.span);
    let span = server.config.span(CLUSTER_REQUIRE_FULL_COVERAGE).unwrap_or(topology_span);
    let name = &set.name.value;
    let title = format!("one failed server of `{name}` stops all of them: its shards have no replicas");
    Some(
        cx.finding(span, title)
            .suggest("let the other servers keep answering", CLUSTER_REQUIRE_FULL_COVERAGE, false)
            .help("or give each shard a replica with `replicas = 1`")
            .note("until it is back, the others answer \"CLUSTERDOWN The cluster is down\""),
    )
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn only_caches_without_replicas_are_reported() {
        let spec = &Example::failing(super::RULE).spec;
        let check_replacing = |from: &str, to: &str| rule_names(&spec.replace(from, to));
        assert_eq!(check_replacing("purpose = \"cache\"\n", ""), [""; 0]);
        assert_eq!(check_replacing("replicas = 0", "replicas = 1"), [""; 0]);
        assert_eq!(check_replacing("replicas = 0\n", ""), ["coverage-without-replicas"]);
        assert_eq!(check_replacing("replicas = 0", "replicas = 0\nsurvives = \"nothing\""), [""; 0]);
        assert_eq!(
            check_replacing("save = []", "save = []\ncluster-require-full-coverage = true"),
            ["coverage-without-replicas"]
        );
    }
}
