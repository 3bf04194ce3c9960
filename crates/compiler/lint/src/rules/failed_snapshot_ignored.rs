//! Detects stores and queues that rely on snapshots, but keep accepting writes when a snapshot fails.

use cachewright_diagnostic::Span;
use cachewright_model::{Server, ServerSet};
use cachewright_servers::names::STOP_WRITES_ON_BGSAVE_ERROR;

use crate::nodes::{describe_nodes, durable_purpose, group_by_span};
use crate::{Context, checks, rule};

rule!("failed-snapshot-ignored", group: Durability, level: Warning, enabled: ByDefault, needs: Intent);
checks!(Servers(check));

fn check(cx: &Context<'_>, set: &ServerSet) {
    let Some(purpose) = durable_purpose(set) else { return };
    for (span, nodes) in group_by_span(set, violation_span) {
        let title = format!("{} accepts writes even if it cannot save them", describe_nodes(&nodes));
        let diagnostic = cx
            .finding(span, title)
            .related(purpose.span, "the purpose is set here")
            .suggest_at(
                nodes[0].config.value_span(STOP_WRITES_ON_BGSAVE_ERROR),
                "use an append-only file, or stop writes when a snapshot fails",
                STOP_WRITES_ON_BGSAVE_ERROR,
                true,
            )
            .note("a crash then loses everything since the last successful snapshot");
        cx.report(diagnostic);
    }
}

/// The span of `stop-writes-on-bgsave-error no`, if RDB snapshots are the server's only persistence.
fn violation_span(server: &Server<'_>) -> Option<Span> {
    let ignores_failures =
        server.config.is_rdb_only() && server.config.bool_equals(STOP_WRITES_ON_BGSAVE_ERROR, false);
    if ignores_failures { server.config.span(STOP_WRITES_ON_BGSAVE_ERROR) } else { None }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn an_append_only_file_is_enough() {
        let check_config = |config: &str| {
            rule_names(&Example::failing(super::RULE).spec.replace("save = [\"60 1\"]", config))
        };
        assert_eq!(check_config("appendonly = true"), [""; 0]);
        assert_eq!(check_config("save = []\nappendonly = true"), [""; 0]);
    }
}
