//! Detects a `min-replicas-to-write` that `min-replicas-max-lag = 0` disables.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::ServerSet;
use cachewright_servers::names::{MIN_REPLICAS_MAX_LAG, MIN_REPLICAS_TO_WRITE};

use crate::{Context, checks, rule};

rule!("min-replicas-off", group: Topology, level: Warning, enabled: ByDefault, needs: Settings & SelfManaged);
checks!(Servers(check));

fn check(cx: &Context<'_>, set: &ServerSet) {
    cx.report_all(check_deployment(cx, set));
}

fn check_deployment(cx: &Context<'_>, servers: &ServerSet) -> Option<Diagnostic> {
    let server = servers.servers().find(|server| {
        let requires_replicas =
            server.config.configured_integer(MIN_REPLICAS_TO_WRITE).is_some_and(|count| count > 0);
        requires_replicas && server.config.configured_integer(MIN_REPLICAS_MAX_LAG) == Some(0)
    })?;
    let title =
        format!("`{MIN_REPLICAS_TO_WRITE}` of {servers} has no effect: `{MIN_REPLICAS_MAX_LAG}` is 0");
    Some(
        cx.finding(server.setting_or_node_span(MIN_REPLICAS_MAX_LAG), title)
            .related(server.setting_or_node_span(MIN_REPLICAS_TO_WRITE), "this has no effect")
            .suggest(
                format!("remove `{MIN_REPLICAS_TO_WRITE}`, or use the default"),
                MIN_REPLICAS_MAX_LAG,
                10,
            )
            .note("a lag of 0 disables the check: the primary accepts writes without any replica"),
    )
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn only_a_lag_of_0_disables_the_check() {
        let spec = &Example::failing(super::RULE).spec;
        assert_eq!(rule_names(&spec.replace("lag = 0", "lag = 1")), [""; 0]);
        assert_eq!(rule_names(&spec.replace("write = 1", "write = 0")), [""; 0]);
        assert_eq!(rule_names(&spec.replace("write = 1", "write = \"one\"")), ["invalid-value"]);
    }
}
