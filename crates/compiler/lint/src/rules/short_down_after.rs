//! Detects failure timeouts so short that a busy but healthy server triggers a failover.

use cachewright_diagnostic::{Diagnostic, Help, Span, Spanned, Suggestion};
use cachewright_model::Monitor;
use cachewright_servers::names::{CLUSTER_NODE_TIMEOUT, DOWN_AFTER_MILLISECONDS};

use crate::fault_tolerance::{monitored_deployments, sentinel_suggestion};
use crate::{Context, checks, rule};

rule!("short-down-after", group: Topology, level: Warning, enabled: ByDefault, needs: Settings | Roles);
checks!(Fleet(check));

/// Sentinel pings servers once a second (`SENTINEL_PING_PERIOD`).
const MIN_DOWN_AFTER_MS: i128 = 1000;

/// Cluster nodes check each other ten times a second. This leaves room for a lost ping, its retry and a busy server.
const MIN_NODE_TIMEOUT_MS: i128 = 500;

fn check(cx: &Context<'_>) {
    for (set, monitor, _) in monitored_deployments(cx.fleet) {
        if let Some(Spanned { value: timeout_ms, span }) = monitor.number(DOWN_AFTER_MILLISECONDS) {
            let name = &set.name.value;
            cx.report_all(check_timeout(cx, DOWN_AFTER_MILLISECONDS, name, timeout_ms, Some(monitor), span));
        }
    }
    for servers in cx.fleet.clusters() {
        let mut found = Vec::new();
        for server in servers.servers() {
            let Some(timeout_ms) = server.config.configured_integer(CLUSTER_NODE_TIMEOUT) else { continue };
            let span = server.setting_or_node_span(CLUSTER_NODE_TIMEOUT);
            found.extend(check_timeout(
                cx,
                CLUSTER_NODE_TIMEOUT,
                &servers.name.value,
                timeout_ms,
                None,
                span,
            ));
        }
        // Nodes that share the line give identical findings.
        found.dedup();
        cx.report_all(found);
    }
}

/// Checks the timeout `option` of the deployment `name`. `monitor` is `None` for a cluster.
fn check_timeout(
    cx: &Context<'_>,
    option: &str,
    name: &str,
    timeout_ms: i128,
    monitor: Option<&Monitor>,
    span: Span,
) -> Option<Diagnostic> {
    let min_ms = if monitor.is_some() { MIN_DOWN_AFTER_MS } else { MIN_NODE_TIMEOUT_MS };
    if timeout_ms >= min_ms {
        return None;
    }
    let title = format!(
        "servers of `{name}` count as failed after only {timeout_ms} milliseconds: `{option}` is {timeout_ms}"
    );
    // A number up to 60 was probably meant as seconds. Otherwise, suggest five seconds.
    let seconds = if (1..=60).contains(&timeout_ms) { timeout_ms } else { 5 };
    let suggestion = match monitor {
        Some(monitor) => sentinel_suggestion(monitor, option, seconds * 1000),
        None => Suggestion::set(option, seconds * 1000),
    };
    Some(
        cx.finding(span, title)
            .help(Help::new(format!("wait {seconds} seconds"), suggestion))
            .note("a slow command or the fork for a snapshot can block a healthy server for that long")
            .owned_by(name),
    )
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn one_second_is_enough() {
        let timeout = |timeout_ms: u32| {
            rule_names(&Example::passing(super::RULE).spec.replace("= 5000", &format!("= {timeout_ms}")))
        };
        assert_eq!(timeout(1), ["short-down-after"]);
        assert_eq!(timeout(999), ["short-down-after"]);
        assert_eq!(timeout(1000), [""; 0]);
    }

    #[test]
    fn clusters_have_a_timeout_too() {
        let timeout = |timeout_ms: u32| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[redis.s]\nversion = \"7.2\"\n\
                 topology = \"cluster\"\nshards = 3\nsurvives = \"nothing\"\nhosts = [\"a\"]\nconfig.cluster-node-timeout = {timeout_ms}\n"
            ))
        };
        assert_eq!(timeout(15), ["short-down-after"]);
        assert_eq!(timeout(499), ["short-down-after"]);
        assert_eq!(timeout(500), [""; 0]);
    }
}
