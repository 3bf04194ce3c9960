//! Detects stores and queues whose append-only file is not synced, either at all or during rewrites.

use cachewright_diagnostic::{Literal, Span};
use cachewright_model::{Server, ServerSet};
use cachewright_servers::names::{APPENDFSYNC, APPENDONLY, NO_APPENDFSYNC_ON_REWRITE};

use crate::nodes::{describe_nodes, durable_purpose, group_by_span};
use crate::{Context, checks, rule};

rule!("fsync-disabled", group: Durability, level: Warning, enabled: ByDefault, needs: Intent);
checks!(Servers(check));

fn check(cx: &Context<'_>, set: &ServerSet) {
    let Some(purpose) = durable_purpose(set) else { return };
    for (span, nodes) in group_by_span(set, disabled_fsync_span) {
        let never_syncs = nodes.iter().all(|server| server.config.has_flag(APPENDFSYNC, "no"));
        let (name, when, default_value) = if never_syncs {
            (APPENDFSYNC, "", Literal::from("everysec"))
        } else {
            (NO_APPENDFSYNC_ON_REWRITE, " during a snapshot or rewrite", Literal::from(false))
        };
        let title = format!(
            "a crash of the machine{when} loses about 30 seconds of writes to {}",
            describe_nodes(&nodes)
        );
        let diagnostic = cx.finding(span, title)
                .related(purpose.span, "the purpose is set here")
                .suggest_at(nodes[0].config.value_span(name), "use the default", name, default_value)
                .note("the kernel decides when to write: it looks for pages older than 30 seconds (`vm.dirty_expire_centisecs`)");
        cx.report(diagnostic);
    }
}

/// The span of `appendfsync no` or `no-appendfsync-on-rewrite yes`, if the server has an append-only file.
fn disabled_fsync_span(server: &Server<'_>) -> Option<Span> {
    if !server.config.bool_equals(APPENDONLY, true) {
        None
    } else if server.config.has_flag(APPENDFSYNC, "no") {
        server.config.span(APPENDFSYNC)
    } else if server.config.bool_equals(NO_APPENDFSYNC_ON_REWRITE, true) {
        server.config.span(NO_APPENDFSYNC_ON_REWRITE)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn settings_for_rewrites_count_too() {
        let check_config = |config: &str| {
            rule_names(&Example::failing(super::RULE).spec.replace("appendfsync = \"no\"", config))
        };
        assert_eq!(check_config("no-appendfsync-on-rewrite = true"), ["fsync-disabled"]);
        assert_eq!(
            check_config("appendfsync = \"no\"\nno-appendfsync-on-rewrite = true"),
            ["fsync-disabled"]
        );
        assert_eq!(check_config(""), [""; 0]);
    }

    #[test]
    fn only_stores_and_queues_are_reported() {
        assert_eq!(
            rule_names(&Example::failing(super::RULE).spec.replace("purpose = \"store\"\n", "")),
            [""; 0]
        );
    }
}
