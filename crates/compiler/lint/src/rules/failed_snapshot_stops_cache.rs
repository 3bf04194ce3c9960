//! Detects caches that, by default, reject all writes after a failed snapshot.

use cachewright_diagnostic::Span;
use cachewright_model::spec::Purpose;
use cachewright_model::{Server, ServerSet};
use cachewright_servers::names::{SAVE, STOP_WRITES_ON_BGSAVE_ERROR};

use crate::nodes::{describe_nodes, group_by_span};
use crate::{Context, checks, rule};

rule!("failed-snapshot-stops-cache", group: Durability, level: Warning, enabled: ByDefault, needs: Intent);
checks!(Servers(check));

fn check(cx: &Context<'_>, set: &ServerSet) {
    let Some(purpose) = set.intent.purpose.filter(|purpose| purpose.value == Purpose::Cache) else {
        return;
    };
    for (span, nodes) in group_by_span(set, |server| violation_span(server, purpose.span)) {
        let by_default = nodes.iter().all(|server| server.config.span(SAVE).is_none());
        let title =
            format!("a failed snapshot stops writes to {}, which is only a cache", describe_nodes(&nodes));
        let mut diagnostic = cx
            .finding(span, title)
            .help(format!(
                "write `{STOP_WRITES_ON_BGSAVE_ERROR} = false`, or `save = []` if it may start empty"
            ))
            .note("after a full disk or a refused fork, every write fails with \"MISCONF …\"");
        if span != purpose.span {
            diagnostic = diagnostic.related(purpose.span, "declared as a cache here");
        }
        if by_default {
            diagnostic = diagnostic.note("`save` is `[\"3600 1\", \"300 100\", \"60 10000\"]` by default");
        }
        cx.report(diagnostic);
    }
}

/// The span of `save` (or else of `purpose`), if the server takes snapshots and leaves `stop-writes-on-bgsave-error` at
/// its default of `yes`. An explicit `yes` in the spec is taken as deliberate, and is not reported.
fn violation_span(server: &Server<'_>, purpose: Span) -> Option<Span> {
    let saves = server.config.saves_snapshots() == Some(true);
    let stops = server.setting(STOP_WRITES_ON_BGSAVE_ERROR).is_none()
        && server.config.bool_equals(STOP_WRITES_ON_BGSAVE_ERROR, true);
    (saves && stops).then(|| server.config.span(SAVE).unwrap_or(purpose))
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn only_a_cache_that_asks_for_snapshots_is_reported() {
        let check_config = |config: &str| {
            rule_names(&Example::failing(super::RULE).spec.replace("save = [\"3600 1\"]", config))
        };
        assert_eq!(check_config("save = [\"60 1\"]"), ["failed-snapshot-stops-cache"]);
        assert_eq!(check_config("appendonly = true"), ["failed-snapshot-stops-cache"]);
        assert_eq!(check_config("save = [\"60 1\"]\nstop-writes-on-bgsave-error = true"), [""; 0]);
        assert_eq!(check_config(""), [""; 0]);
    }
}
