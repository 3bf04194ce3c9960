//! Detects a cluster without replicas that is not declared as a cache.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::failover::replication_groups;
use cachewright_model::spec::Purpose;
use cachewright_model::{Deployment, Model, Topology};

use crate::failover::{FaultTolerance, fault_tolerance};
use crate::rule;

rule!("shard-without-replica", group: Opinion, level: Warning, enabled: OptIn, needs: Shards);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers() {
        diagnostics.extend(check_deployment(deployment));
    }
}

fn check_deployment(deployment: &Deployment) -> Option<Diagnostic> {
    let Topology::Cluster { .. } = &deployment.topology else { return None };
    let is_cache = deployment.spec.purpose.is_some_and(|purpose| purpose.value == Purpose::Cache);
    let replicas = replication_groups(deployment).iter().any(|(_, replicas)| !replicas.is_empty());
    // Deployments that declare `survives` are left to the rule `does-not-survive`.
    if is_cache || replicas || fault_tolerance(deployment) != FaultTolerance::Undeclared {
        return None;
    }
    let name = &deployment.name.value;
    let spec = &deployment.spec;
    let shards =
        spec.replicas.as_ref().map(|replicas| replicas.span).or(spec.shards.map(|shards| shards.span));
    let title = format!(
        "the shards of `{name}` have no replicas: if a server fails, its keys are unavailable or lost"
    );
    Some(
        Diagnostic::new(RULE, shards.unwrap_or(deployment.name.span), title)
            .help("write `replicas = 1`")
            .help("or write `survives = \"nothing\"` if this is intended")
            .owned_by(name),
    )
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn intended_clusters_are_not_reported() {
        let spec = &Example::failing(super::RULE).spec;
        let check_with =
            |line: &str| rule_names(&spec.replace("shards = 3\n", &format!("shards = 3\n{line}\n")));
        assert_eq!(check_with("replicas = 0"), ["shard-without-replica"]);
        assert_eq!(check_with("survives = \"nothing\""), [""; 0]);
        assert_eq!(check_with("survives = \"host\""), ["does-not-survive"]);
    }
}
