//! Detects an `hz` so low that one cycle of deleting expired keys blocks clients noticeably.

use cachewright_diagnostic::Span;
use cachewright_model::{Server, ServerSet};
use cachewright_servers::names::{ACTIVE_EXPIRE_EFFORT, HZ};

use crate::nodes::{describe_nodes, group_by_span};
use crate::{Context, checks, rule};

rule!("low-hz", group: Operations, level: Warning, enabled: ByDefault, needs: Settings);
checks!(Servers(check));

/// The longest active expiry cycle that is not reported. `hz = 5` gives this with the default `active-expire-effort`.
const MAX_CYCLE_MS: i128 = 50;

fn check(cx: &Context<'_>, set: &ServerSet) {
    for (span, nodes) in group_by_span(set, violation_span) {
        let Some(first) = nodes.first() else { continue };
        let (Some(hz), Some(cycle_ms)) = (first.config.number(HZ), expire_cycle_ms(first)) else {
            continue;
        };
        let title = format!(
            "with `{HZ}` at {hz}, deleting expired keys can block all clients of {} for {cycle_ms} ms",
            describe_nodes(&nodes)
        );
        let diagnostic = cx.finding(span, title)
                .suggest_at(first.config.value_span(HZ), "use the default", HZ, 10)
                .note("the server may spend a quarter of each second on expired keys, in `hz` runs: the lower `hz`, the longer each run");
        cx.report(diagnostic);
    }
}

/// The span of an `hz` that makes expiry cycles too long.
fn violation_span(server: &Server<'_>) -> Option<Span> {
    if expire_cycle_ms(server)? > MAX_CYCLE_MS { server.config.span(HZ) } else { None }
}

/// Milliseconds that one cycle of deleting expired keys may take: 25% of `1 / hz` seconds, plus 2% for each step of
/// `active-expire-effort` (`activeExpireCycle` in expire.c).
fn expire_cycle_ms(server: &Server<'_>) -> Option<i128> {
    let hz = server.config.number(HZ)?;
    let effort = server.config.number(ACTIVE_EXPIRE_EFFORT)?;
    let percent = 25 + 2 * (effort - 1);
    let ms_per_second = 10 * percent;
    if hz > 0 { Some(ms_per_second / hz) } else { None }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    fn check_config(config: &str) -> Vec<&'static str> {
        rule_names(&Example::failing(super::RULE).spec.replace("hz = 1", config))
    }

    #[test]
    fn long_expiry_cycles_are_reported() {
        assert_eq!(check_config("hz = 4"), ["low-hz"]);
        assert_eq!(check_config("hz = 5"), [""; 0]);
        assert_eq!(check_config("hz = 0"), ["reinterpreted-value"]);
        assert_eq!(check_config("hz = 5\nactive-expire-effort = 10"), ["low-hz"]);
        assert_eq!(check_config("hz = 10\nactive-expire-effort = 10"), [""; 0]);
    }
}
