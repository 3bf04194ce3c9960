//! The rule `coverage-without-replicas`.

use crate::check::failover::{Promise, groups, promise};
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::model::{Deployment, Model, Servers, Topology};
use crate::spec::Purpose;

rule!("coverage-without-replicas", group: Topology, level: Warning, enabled: ByDefault, needs: Spec);

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        findings.extend(stops_whole(deployment));
    }
}

fn stops_whole(deployment: &Deployment) -> Option<Diagnostic> {
    const NAME: &str = "cluster-require-full-coverage";
    let Topology::Cluster { shards } = &deployment.topology else { return None };
    let servers = Servers::of_deployment(deployment);
    let is_cache = deployment.spec.purpose.is_some_and(|purpose| purpose.value == Purpose::Cache);
    let lone = shards.len() > 1 && groups(deployment).iter().all(|(_, replicas)| replicas.is_empty());
    // `does-not-survive` checks deployments with `survives`.
    let declared = promise(deployment) != Promise::Undeclared;
    if !is_cache || !lone || declared || servers.has_invalid(&[NAME, "config", "profiles"]) {
        return None;
    }
    let node = servers.nodes.iter().find(|node| servers.on(node).switch(NAME) == Some(true))?;
    let place = match servers.on(node).setting(NAME).and_then(|setting| setting.origin.span()) {
        Some(set) => set,
        None => deployment.spec.topology.map_or(deployment.name.span, |topology| topology.span),
    };
    let name = &deployment.name.value;
    let title = format!("one failed server of `{name}` stops all of them: its shards have no replicas");
    Some(
        Diagnostic::new(RULE, place, title)
            .suggest("let the other servers keep answering", NAME, false)
            .help("or give each shard a replica with `replicas = 1`")
            .note("until it is back, the others answer \"CLUSTERDOWN The cluster is down\"")
            .of(name),
    )
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn only_caches_without_replicas_are_reported() {
        let spec = &super::RULE.failing().spec;
        let of = |from: &str, to: &str| rule_names(&spec.replace(from, to));
        assert_eq!(of("purpose = \"cache\"\n", ""), [""; 0]);
        assert_eq!(of("replicas = 0", "replicas = 1"), [""; 0]);
        assert_eq!(of("replicas = 0\n", ""), ["coverage-without-replicas"]);
        assert_eq!(of("replicas = 0", "replicas = 0\nsurvives = \"nothing\""), [""; 0]);
        assert_eq!(
            of("save = []", "save = []\ncluster-require-full-coverage = true"),
            ["coverage-without-replicas"]
        );
    }
}
