//! Detects `replica-read-only no`: writes to a replica are lost at its next full sync.

use cachewright_diagnostic::{Diagnostics, Span};
use cachewright_model::{ServerSet, Topology};
use cachewright_servers::names::REPLICA_READ_ONLY;

use crate::{Context, checks, rule};

rule!("writable-replica", group: Topology, level: Warning, enabled: ByDefault, needs: Roles);
checks!(Servers(check));

fn check(cx: &Context<'_>, set: &ServerSet) {
    let replicates = matches!(set.topology, Topology::Replicated { .. } | Topology::Sentinel { .. });
    if replicates && set.nodes.len() > 1 {
        cx.report_all(check_deployment(cx, set));
    }
}

/// Reports each spec line once. The primary's setting counts too, because it may become a replica.
fn check_deployment(cx: &Context<'_>, set: &ServerSet) -> Diagnostics {
    let mut diagnostics = Diagnostics::default();
    let mut reported: Vec<Span> = Vec::new();
    for node in &set.nodes {
        let span = node.setting_or_node_span(REPLICA_READ_ONLY);
        if node.config.boolean(REPLICA_READ_ONLY) != Some(false) || reported.contains(&span) {
            continue;
        }
        reported.push(span);
        let name = &set.name.value;
        let problem = if node.config.has_own(REPLICA_READ_ONLY) {
            format!("as a replica, `{}` of `{name}` accepts writes and loses them", node.id)
        } else {
            format!("replicas of `{name}` accept writes and lose them")
        };
        let title = format!("{problem}: `{REPLICA_READ_ONLY}` is off");
        let diagnostic = cx
            .finding(span, title)
            .suggest_at(node.config.value_span(REPLICA_READ_ONLY), "use the default", REPLICA_READ_ONLY, true)
            .note("the writes stay on that replica until its next full sync discards them");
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
