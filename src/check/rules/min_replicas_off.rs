//! The rule `min-replicas-off`.

use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::model::{Model, Servers};

rule!("min-replicas-off", group: Topology, level: Warning, enabled: ByDefault, needs: Topology);

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        findings.extend(switched_off(&Servers::of_deployment(deployment)));
    }
}

fn switched_off(servers: &Servers<'_>) -> Option<Diagnostic> {
    const WANTED: &str = "min-replicas-to-write";
    const LAG: &str = "min-replicas-max-lag";
    let wants = |node| servers.on(node).integer(WANTED).is_some_and(|wanted| wanted > 0);
    let node = servers.nodes.iter().find(|node| wants(*node) && servers.on(node).integer(LAG) == Some(0))?;
    let title = format!("`{WANTED}` of {servers} has no effect: `{LAG}` is 0");
    Some(
        Diagnostic::new(RULE, servers.on(node).place_or_node(LAG), title)
            .related(servers.on(node).place_or_node(WANTED), "this has no effect")
            .suggest(format!("remove `{WANTED}`, or use the default"), LAG, 10)
            .note("a lag of 0 disables the check: the primary accepts writes without any replica")
            .of(servers.owner()),
    )
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn only_a_lag_of_0_disables_the_check() {
        let spec = &super::RULE.failing().spec;
        assert_eq!(rule_names(&spec.replace("lag = 0", "lag = 1")), [""; 0]);
        assert_eq!(rule_names(&spec.replace("write = 1", "write = 0")), [""; 0]);
        assert_eq!(rule_names(&spec.replace("write = 1", "write = \"one\"")), ["invalid-value"]);
    }
}
