//! Detects a slow log that is disabled, keeps no entries, or records every command.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span};
use cachewright_model::{EffectiveConfig, Model, ReadConfig};
use cachewright_servers::names::{SLOWLOG_LOG_SLOWER_THAN, SLOWLOG_MAX_LEN};

use crate::nodes::{describe_nodes, group_by_span};
use crate::rule;

rule!("no-slow-log", group: Operations, level: Warning, enabled: ByDefault, needs: Settings);

/// The execution time, in microseconds, from which a command is logged. Valkey 8.1 calls this setting
/// `commandlog-execution-slower-than`.
const THRESHOLD: &str = SLOWLOG_LOG_SLOWER_THAN;

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers() {
        for (span, nodes) in group_by_span(deployment, violation_span) {
            diagnostics
                .extend(diagnostic(span, &nodes).map(|diagnostic| diagnostic.owned_by(&deployment.name)));
        }
    }
}

/// The span of a setting that disables the slow log, limits it to zero entries, or makes it record every command.
fn violation_span(server: &EffectiveConfig<'_>) -> Option<Span> {
    let logs_all_or_nothing = server.number(THRESHOLD).is_some_and(|micros| micros <= 0);
    if logs_all_or_nothing && let Some(span) = server.span(THRESHOLD) {
        return Some(span);
    }
    if server.number(SLOWLOG_MAX_LEN) == Some(0) { server.span(SLOWLOG_MAX_LEN) } else { None }
}

fn diagnostic(span: Span, nodes: &[EffectiveConfig<'_>]) -> Option<Diagnostic> {
    let server = nodes.first()?;
    let subject = describe_nodes(nodes);
    let (name, title, default_value) = match server.number(THRESHOLD)? {
        0 => (
            THRESHOLD,
            format!("the slow log of {subject} records every command, not only slow ones"),
            10_000,
        ),
        micros if micros < 0 => (THRESHOLD, format!("the slow log of {subject} is off"), 10_000),
        _ => (SLOWLOG_MAX_LEN, format!("the slow log of {subject} keeps no entries"), 128),
    };
    let setting = server.setting(name)?;
    let diagnostic = Diagnostic::new(RULE, span, title)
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
