//! Detects a `parallel-syncs` that resyncs all replicas at once after a failover, while they refuse to serve stale
//! data.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Help, pluralize};
use cachewright_model::{Deployment, Model, Monitor, ReadConfig};
use cachewright_servers::names::{PARALLEL_SYNCS, REPLICA_SERVE_STALE_DATA};

use crate::failover::{monitored_deployments, numeric_sentinel_setting, sentinel_suggestion};
use crate::rule;

rule!("replicas-sync-at-once", group: Opinion, level: Warning, enabled: OptIn, needs: Roles);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for (deployment, monitor, _) in monitored_deployments(model) {
        diagnostics.extend(check_deployment(deployment, monitor));
    }
}

fn check_deployment(deployment: &Deployment, monitor: &Monitor) -> Option<Diagnostic> {
    let (syncs, span) = numeric_sentinel_setting(monitor, PARALLEL_SYNCS)?;
    let syncs = usize::try_from(syncs).ok()?;
    // The primary is gone, and one replica is promoted.
    let remaining = deployment.nodes.len().saturating_sub(2);
    let refuse_stale_reads = deployment
        .nodes
        .iter()
        .all(|node| deployment.config_for(node).boolean(REPLICA_SERVE_STALE_DATA) == Some(false));
    if remaining < 2 || syncs < remaining || !refuse_stale_reads || !deployment.all_nodes_resolved {
        return None;
    }
    let node = deployment.nodes.first()?;
    let name = &deployment.name.value;
    let title = format!(
        "after a failover of `{name}`, no replica serves queries: the remaining {remaining} sync at once"
    );
    Some(
        Diagnostic::new(RULE, span, title)
            .related(
                deployment.config_for(node).setting_or_node_span(REPLICA_SERVE_STALE_DATA),
                "they refuse queries until they have caught up",
            )
            .help(Help::new(
                "sync one replica at a time, the default",
                sentinel_suggestion(monitor, PARALLEL_SYNCS, 1),
            ))
            .note(format!("of {}, one is promoted", pluralize(remaining + 1, "replica")))
            .owned_by(name),
    )
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn replicas_that_serve_stale_data_are_not_reported() {
        let spec = &Example::failing(super::RULE).spec;
        assert_eq!(rule_names(&spec.replace("data = false", "data = true")), [""; 0]);
    }
}
