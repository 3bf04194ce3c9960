//! Detects replicas of durable data that flush it before a full sync has succeeded.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Fact, Span};
use cachewright_model::{EffectiveConfig, Model, ReadConfig};
use cachewright_servers::names::REPL_DISKLESS_LOAD;

use crate::nodes::{describe_nodes, durable_purpose, group_by_span};
use crate::rule;

rule!("flush-before-sync", group: Durability, level: Warning, enabled: ByDefault, needs: Intent);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    // A running server is checked alone, so it is unknown whether it has replicas.
    let are_replicas_known = model.knowledge.known.has(Fact::Replicas);
    for deployment in model.servers().filter(|deployment| deployment.has_replicas() || !are_replicas_known) {
        let Some(purpose) = durable_purpose(deployment) else { continue };
        for (span, nodes) in group_by_span(deployment, violation_span) {
            let title =
                format!("as a replica, {} drops its data before it has new data", describe_nodes(&nodes));
            let diagnostic = Diagnostic::new(RULE, span, title)
                .related(purpose.span, "the purpose is set here")
                .suggest_at(
                    nodes[0].value_span(REPL_DISKLESS_LOAD),
                    "load from the network only if there is nothing to lose",
                    REPL_DISKLESS_LOAD,
                    "on-empty-db",
                )
                .note("if the primary dies during a full sync, no server has all the data");
            diagnostics.push(diagnostic.owned_by(&deployment.name));
        }
    }
}

fn violation_span(server: &EffectiveConfig<'_>) -> Option<Span> {
    if server.has_flag(REPL_DISKLESS_LOAD, "flush-before-load") {
        server.span(REPL_DISKLESS_LOAD)
    } else {
        None
    }
}
