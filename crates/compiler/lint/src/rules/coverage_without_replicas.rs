//! Detects a cache cluster without replicas that requires full coverage, so one failed node stops all.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::failover::replication_groups;
use cachewright_model::spec::Purpose;
use cachewright_model::{Deployment, Model, ReadConfig, Topology};
use cachewright_servers::names::CLUSTER_REQUIRE_FULL_COVERAGE;

use crate::failover::{FaultTolerance, fault_tolerance};
use crate::rule;

rule!("coverage-without-replicas", group: Topology, level: Warning, enabled: ByDefault, needs: Intent & Shards);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers() {
        diagnostics.extend(check_deployment(deployment));
    }
}

fn check_deployment(deployment: &Deployment) -> Option<Diagnostic> {
    let Topology::Cluster { shards } = &deployment.topology else { return None };
    let is_cache = deployment.spec.purpose.is_some_and(|purpose| purpose.value == Purpose::Cache);
    let has_no_replicas =
        shards.len() > 1 && replication_groups(deployment).iter().all(|(_, replicas)| replicas.is_empty());
    // `does-not-survive` checks deployments with `survives`.
    let declares_survives = fault_tolerance(deployment) != FaultTolerance::Undeclared;
    if !is_cache
        || !has_no_replicas
        || declares_survives
        || deployment.has_invalid(&[CLUSTER_REQUIRE_FULL_COVERAGE, "config", "profiles"])
    {
        return None;
    }
    let server =
        deployment.configs().find(|server| server.boolean(CLUSTER_REQUIRE_FULL_COVERAGE) == Some(true))?;
    let topology_span = deployment.spec.topology.map_or(deployment.name.span, |topology| topology.span);
    let span = server.span(CLUSTER_REQUIRE_FULL_COVERAGE).unwrap_or(topology_span);
    let name = &deployment.name.value;
    let title = format!("one failed server of `{name}` stops all of them: its shards have no replicas");
    Some(
        Diagnostic::new(RULE, span, title)
            .suggest("let the other servers keep answering", CLUSTER_REQUIRE_FULL_COVERAGE, false)
            .help("or give each shard a replica with `replicas = 1`")
            .note("until it is back, the others answer \"CLUSTERDOWN The cluster is down\"")
            .owned_by(name),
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
