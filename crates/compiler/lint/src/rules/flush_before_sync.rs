//! Detects replicas of durable data that flush it before a full sync has succeeded.

use cachewright_diagnostic::{Fact, Span};
use cachewright_model::Server;
use cachewright_servers::names::REPL_DISKLESS_LOAD;

use crate::nodes::{describe_nodes, durable_purpose, group_by_span};
use crate::{Context, checks, rule};

rule!("flush-before-sync", group: Durability, level: Warning, enabled: ByDefault, needs: Intent);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    // A running server is checked alone, so it is unknown whether it has replicas.
    let are_replicas_known = cx.fleet.knowledge.known.has(Fact::Replicas);
    for set in cx.fleet.servers().filter(|set| set.has_replicas() || !are_replicas_known) {
        let Some(purpose) = durable_purpose(set) else { continue };
        for (span, nodes) in group_by_span(set, violation_span) {
            let title =
                format!("as a replica, {} drops its data before it has new data", describe_nodes(&nodes));
            let diagnostic = cx
                .finding(span, title)
                .related(purpose.span, "the purpose is set here")
                .suggest_at(
                    nodes[0].config.value_span(REPL_DISKLESS_LOAD),
                    "load from the network only if there is nothing to lose",
                    REPL_DISKLESS_LOAD,
                    "on-empty-db",
                )
                .note("if the primary dies during a full sync, no server has all the data");
            cx.report(diagnostic.owned_by(&set.name));
        }
    }
}

fn violation_span(server: &Server<'_>) -> Option<Span> {
    if server.config.has_flag(REPL_DISKLESS_LOAD, "flush-before-load") {
        server.config.span(REPL_DISKLESS_LOAD)
    } else {
        None
    }
}
