//! Detects `replica-read-only no`: writes to a replica are lost at its next full sync.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span};
use cachewright_model::{Deployment, Model, ReadConfig, Topology};
use cachewright_servers::names::REPLICA_READ_ONLY;

use crate::rule;

rule!("writable-replica", group: Topology, level: Warning, enabled: ByDefault, needs: Roles);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers() {
        let replicates =
            matches!(deployment.topology, Topology::Replicated { .. } | Topology::Sentinel { .. });
        if replicates && deployment.nodes.len() > 1 {
            diagnostics.append(check_deployment(deployment));
        }
    }
}

/// Reports each spec line once. The primary's setting counts too, because it may become a replica.
fn check_deployment(deployment: &Deployment) -> Diagnostics {
    let mut diagnostics = Diagnostics::default();
    let mut reported: Vec<Span> = Vec::new();
    for node in &deployment.nodes {
        let span = deployment.config_for(node).setting_or_node_span(REPLICA_READ_ONLY);
        if deployment.config_for(node).boolean(REPLICA_READ_ONLY) != Some(false) || reported.contains(&span) {
            continue;
        }
        reported.push(span);
        let name = &deployment.name.value;
        let problem = if node.overrides.get(REPLICA_READ_ONLY).is_some() {
            format!("as a replica, `{}` of `{name}` accepts writes and loses them", node.id)
        } else {
            format!("replicas of `{name}` accept writes and lose them")
        };
        let title = format!("{problem}: `{REPLICA_READ_ONLY}` is off");
        let diagnostic = Diagnostic::new(RULE, span, title)
            .suggest_at(
                deployment.config_for(node).value_span(REPLICA_READ_ONLY),
                "use the default",
                REPLICA_READ_ONLY,
                true,
            )
            .note("the writes stay on that replica until its next full sync discards them")
            .owned_by(name);
        diagnostics.push(diagnostic);
    }
    diagnostics
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn each_spec_line_is_reported_once() {
        let spec = &Example::failing(super::RULE).spec;
        let (head, _) = spec.split_once("\n[redis.sessions.config]").unwrap();
        assert_eq!(
            rule_names(&format!(
                "{head}profiles = [\"p\"]\n[profiles.p.config]\nreplica-read-only = \"no\"\n"
            )),
            ["writable-replica"]
        );
        assert_eq!(
            rule_names(&format!("{head}[redis.sessions.nodes.cache-b.config]\nreplica-read-only = false\n")),
            ["writable-replica"]
        );
    }
}
