//! Detects a slow log that is disabled, keeps no entries, or records every command.

use cachewright_diagnostic::{Diagnostic, Span};
use cachewright_model::{Server, ServerSet};
use cachewright_servers::names::{SLOWLOG_LOG_SLOWER_THAN, SLOWLOG_MAX_LEN};

use crate::nodes::{describe_nodes, group_by_span};
use crate::{Context, checks, rule};

rule!("no-slow-log", group: Operations, level: Warning, enabled: ByDefault, needs: Settings);
checks!(Servers(check));

/// The execution time, in microseconds, from which a command is logged. Valkey 8.1 calls this setting
/// `commandlog-execution-slower-than`.
const THRESHOLD: &str = SLOWLOG_LOG_SLOWER_THAN;

fn check(cx: &Context<'_>, set: &ServerSet) {
    for (span, nodes) in group_by_span(set, violation_span) {
        cx.report_all(diagnostic(cx, span, &nodes));
    }
}

/// The span of a setting that disables the slow log, limits it to zero entries, or makes it record every command.
fn violation_span(server: &Server<'_>) -> Option<Span> {
    let logs_all_or_nothing = server.config.number(THRESHOLD).is_some_and(|micros| micros <= 0);
    if logs_all_or_nothing && let Some(span) = server.config.span(THRESHOLD) {
        return Some(span);
    }
    if server.config.number(SLOWLOG_MAX_LEN) == Some(0) { server.config.span(SLOWLOG_MAX_LEN) } else { None }
}

fn diagnostic(cx: &Context<'_>, span: Span, nodes: &[Server<'_>]) -> Option<Diagnostic> {
    let server = nodes.first()?;
    let subject = describe_nodes(nodes);
    let (name, title, default_value) = match server.config.number(THRESHOLD)? {
        0 => (
            THRESHOLD,
            format!("the slow log of {subject} records every command, not only slow ones"),
            10_000,
        ),
        micros if micros < 0 => (THRESHOLD, format!("the slow log of {subject} is off"), 10_000),
        _ => (SLOWLOG_MAX_LEN, format!("the slow log of {subject} keeps no entries"), 128),
    };
    let setting = server.setting(name)?;
    let diagnostic = cx
        .finding(span, title)
        .suggest_at(setting.value_span, "use the default", &setting.name, default_value)
        .note("the slow log shows which commands block the server");
    Some(diagnostic)
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    fn check_config(engine: &str, version: &str, config: &str) -> Vec<&'static str> {
        let spec = Example::failing(super::RULE).spec.replace("slowlog-log-slower-than = -1", config);
        rule_names(
            &spec.replace("redis.", &format!("{engine}.")).replace("\"7.2\"", &format!("\"{version}\"")),
        )
    }

    #[test]
    fn disabled_empty_and_unfiltered_logs_are_reported() {
        for config in ["slowlog-log-slower-than = -1", "slowlog-log-slower-than = 0", "slowlog-max-len = 0"] {
            assert_eq!(check_config("redis", "7.2", config), ["no-slow-log"], "{config}");
            assert_eq!(check_config("valkey", "8.0", config), ["no-slow-log"], "{config}");
        }
        assert_eq!(check_config("redis", "6.0", "slowlog-log-slower-than = 1"), [""; 0]);
    }

    #[test]
    fn valkey_has_new_names() {
        assert_eq!(check_config("valkey", "8.1", "commandlog-execution-slower-than = -1"), ["no-slow-log"]);
        assert_eq!(check_config("valkey", "9.1", "commandlog-slow-execution-max-len = 0"), ["no-slow-log"]);
    }
}
