//! Detects unlimited Pub/Sub output buffers, with which one slow subscriber can exhaust the server's memory.

use cachewright_diagnostic::Span;
use cachewright_model::{Server, ServerSet};
use cachewright_servers::names::{CLIENT_OUTPUT_BUFFER_LIMIT, MAXMEMORY, MAXMEMORY_CLIENTS};
use cachewright_servers::value::Value;

use crate::nodes::{describe_nodes, group_by_span};
use crate::{Context, checks, rule};

rule!("unbounded-subscribers", group: Memory, level: Warning, enabled: ByDefault, needs: Settings);
checks!(Servers(check));

/// The limit for all clients together, since 7.0.
const TOTAL_LIMIT: &str = MAXMEMORY_CLIENTS;

fn check(cx: &Context<'_>, set: &ServerSet) {
    for (span, nodes) in group_by_span(set, unlimited_pubsub_buffer_span) {
        let title =
            format!("a subscriber that stops reading can use up all memory of {}", describe_nodes(&nodes));
        let has_maxmemory =
            nodes.iter().any(|server| server.config.number(MAXMEMORY).is_some_and(|bytes| bytes > 0));
        let consequence = if has_maxmemory {
            "its unread messages count towards `maxmemory`: the server evicts keys, then refuses writes"
        } else {
            "there is no `maxmemory`: the server grows until the kernel kills it"
        };
        cx.report(
            cx.finding(span, title)
                .help("write `pubsub 32mb 8mb 60`, the default, or a limit that leaves room for the data")
                .note(consequence),
        );
    }
}

/// The span of `client-output-buffer-limit`, if neither its `pubsub` class nor `maxmemory-clients` sets a limit.
fn unlimited_pubsub_buffer_span(server: &Server<'_>) -> Option<Span> {
    let limit = server.config.output_limits()?.pubsub?;
    let has_total_limit = server.config.supports(TOTAL_LIMIT)
        && !matches!(server.config.value(TOTAL_LIMIT), Some(Value::Bytes(0) | Value::Percent(0)));
    let is_unlimited = limit.hard == 0 && limit.soft == 0 && !has_total_limit;
    if is_unlimited { server.config.span(CLIENT_OUTPUT_BUFFER_LIMIT) } else { None }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    fn check_with(version: &str, config: &str) -> Vec<&'static str> {
        let spec = Example::failing(super::RULE)
            .spec
            .replace("client-output-buffer-limit = \"pubsub 0 0 0\"", config);
        rule_names(&spec.replace("\"7.2\"", &format!("\"{version}\"")))
    }

    #[test]
    fn any_limit_is_enough() {
        for version in ["6.0", "6.2", "7.0", "8.0"] {
            let check_with =
                |limits: &str| check_with(version, &format!("client-output-buffer-limit = {limits}"));
            assert_eq!(check_with("\"pubsub 0 0 60\""), ["unbounded-subscribers"], "{version}");
            assert_eq!(check_with("\"pubsub 1gb 0 0\""), [""; 0], "{version}");
            assert_eq!(check_with("\"pubsub 0 8mb 60\""), [""; 0], "{version}");
            assert_eq!(check_with("\"replica 0 0 0\""), [""; 0], "{version}");
        }
    }

    #[test]
    fn a_limit_for_all_clients_is_enough() {
        let both = |limit: &str| {
            check_with(
                "7.2",
                &format!("client-output-buffer-limit = \"pubsub 0 0 0\"\nmaxmemory-clients = \"{limit}\""),
            )
        };
        assert_eq!(both("10%"), [""; 0]);
        assert_eq!(both("100mb"), [""; 0]);
        assert_eq!(both("0"), ["unbounded-subscribers"]);
    }
}
