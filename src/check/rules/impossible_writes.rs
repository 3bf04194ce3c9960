//! The rule `impossible-writes`.

use crate::check::failover::{leaders, replicas_to_write, wants_replicas};
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, Span, counted};
use crate::model::{Deployment, Model, Servers, Topology};

rule!("impossible-writes", group: Topology, level: Error, enabled: ByDefault, needs: Topology);

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in model.deployments.iter().filter(|one| one.complete && wants_replicas(one)) {
        findings.append(impossible(deployment));
    }
}

/// One finding for each place where the number is set.
fn impossible(deployment: &Deployment) -> Diagnostics {
    let servers = Servers::of_deployment(deployment);
    let mut findings = Diagnostics::default();
    let mut reported: Vec<Span> = Vec::new();
    for (node, followers) in leaders(deployment) {
        let place = servers.on(node).place_or_node(NAME);
        let wanted = replicas_to_write(&servers.on(node)).and_then(|wanted| usize::try_from(wanted).ok());
        let Some(wanted) = wanted.filter(|wanted| *wanted > followers && !reported.contains(&place)) else {
            continue;
        };
        reported.push(place);
        let name = &deployment.name.value;
        let who = if node.own.get(NAME).is_some() {
            format!("`{}` of `{name}`", node.id)
        } else {
            format!("`{name}`")
        };
        let title =
            format!("{who} refuses all writes: `{NAME}` is {wanted}, but {}", has(deployment, followers));
        let help = match followers {
            0 => "remove it".to_owned(),
            1 => "add replicas, or remove it".to_owned(),
            _ => format!("write `{NAME} = {}`, or add replicas", followers - 1),
        };
        findings.push(
            Diagnostic::new(RULE, place, title)
                .help(help)
                .note("clients get \"NOREPLICAS Not enough good replicas to write.\"")
                .of(name),
        );
    }
    findings
}

const NAME: &str = "min-replicas-to-write";

/// How many replicas a primary has, in words.
pub(super) fn has(deployment: &Deployment, followers: usize) -> String {
    let replicas = if followers == 0 { "no replicas".to_owned() } else { counted(followers, "replica") };
    match deployment.topology {
        Topology::Standalone => "standalone servers have no replicas".to_owned(),
        Topology::Cluster { .. } => format!("each primary has {replicas}"),
        Topology::Replicated { .. } | Topology::Sentinel { .. } => format!("its primary has {replicas}"),
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    fn of(number: u8, more: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "{}{more}",
            super::RULE.failing().spec.replace("write = 3", &format!("write = {number}"))
        ))
    }

    const NONE: [&str; 0] = [];

    #[test]
    fn needing_every_replica_is_another_rule() {
        assert_eq!(of(0, ""), NONE);
        assert_eq!(of(1, ""), NONE);
        assert_eq!(of(2, ""), ["writes-need-every-replica"]);
        assert_eq!(of(3, ""), ["impossible-writes"]);
        assert_eq!(of(3, "min-replicas-max-lag = 0\n"), ["min-replicas-off"]);
    }

    #[test]
    fn standalone_servers_refuse_all_writes() {
        let alone = "format = 1\nname = \"x\"\n[hosts]\na = { address = \"127.0.0.1\" }\n[redis.s]\nversion = \"7.2\"\n\
            topology = \"standalone\"\nhosts = [\"a\"]\nconfig.min-replicas-to-write = 1\n";
        assert_eq!(rule_names(alone), ["impossible-writes"]);
    }

    #[test]
    fn only_nodes_that_can_be_promoted_count() {
        let spec = &super::RULE.passing().spec;
        let own = |priority: u8| {
            format!(
                "{spec}\n[redis.sessions.nodes.cache-c.config]\nmin-replicas-to-write = 3\nreplica-priority = {priority}\n"
            )
        };
        assert_eq!(rule_names(&own(100)), ["impossible-writes"]);
        assert_eq!(rule_names(&own(0)), NONE);
    }
}
