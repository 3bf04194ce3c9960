//! Detects a store or queue with automatic failover but no `min-replicas-to-write`: an isolated primary keeps
//! accepting writes that the failover discards.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span};
use cachewright_model::{EffectiveConfig, Model, ReadConfig, Topology};
use cachewright_servers::names::MIN_REPLICAS_TO_WRITE;

use crate::nodes::{describe_nodes, durable_purpose, group_by_span};
use crate::rule;

rule!("unbounded-write-loss", group: Opinion, level: Warning, enabled: OptIn, needs: Intent);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers().filter(|deployment| deployment.has_replicas()) {
        let fails_over = matches!(deployment.topology, Topology::Sentinel { .. } | Topology::Cluster { .. });
        if !fails_over {
            continue;
        }
        let Some(purpose) = durable_purpose(deployment) else { continue };
        for (span, nodes) in group_by_span(deployment, |server| violation_span(server, purpose.span)) {
            let title = format!(
                "if {} is cut off from its replicas, it accepts writes that a failover loses",
                describe_nodes(&nodes)
            );
            diagnostics.push(
                Diagnostic::new(RULE, span, title)
                    .suggest(
                        "limit the loss to `min-replicas-max-lag` seconds of writes",
                        MIN_REPLICAS_TO_WRITE,
                        1,
                    )
                    .note("the downside: while all of its replicas are down, a primary refuses writes")
                    .owned_by(&deployment.name),
            );
        }
    }
}

/// If the server needs no replicas to accept writes, the span of `min-replicas-to-write`, or else of the purpose.
fn violation_span(server: &EffectiveConfig<'_>, purpose: Span) -> Option<Span> {
    if server.number(MIN_REPLICAS_TO_WRITE) != Some(0) {
        return None;
    }
    Some(server.span(MIN_REPLICAS_TO_WRITE).unwrap_or(purpose))
}
