//! Detects Sentinel settings with which a failover always runs into its timeout.

use cachewright_diagnostic::{Diagnostic, Help, Spanned};
use cachewright_model::{Monitor, ServerSet};
use cachewright_servers::names::{FAILOVER_TIMEOUT, PARALLEL_SYNCS};

use crate::fault_tolerance::{monitored_deployments, sentinel_suggestion};
use crate::{Context, checks, rule};

rule!("endless-failover", group: Topology, level: Warning, enabled: ByDefault, needs: Settings | Roles);
checks!(Fleet(check));

/// Sentinel asks for `INFO` once a second during a failover (sentinelSendPeriodicCommands).
const MIN_TIMEOUT_MS: i128 = 1000;

const DEFAULT_TIMEOUT_MS: i128 = 180_000;

fn check(cx: &Context<'_>) {
    for (set, monitor, _) in monitored_deployments(cx.fleet) {
        let replicas = set.nodes.len().saturating_sub(1);
        cx.report_all(check_timeout(cx, set, monitor));
        // A single replica is promoted, so no replica is left to resync.
        if set.all_nodes_resolved && replicas > 1 {
            cx.report_all(check_parallel_syncs(cx, set, monitor));
        }
    }
}

fn check_timeout(cx: &Context<'_>, set: &ServerSet, monitor: &Monitor) -> Option<Diagnostic> {
    let name = &set.name.value;
    let Spanned { value: number, span } =
        monitor.number(FAILOVER_TIMEOUT).filter(|number| number.value < MIN_TIMEOUT_MS)?;
    let title =
        format!("failovers of `{name}` time out after {number} milliseconds: `failover-timeout` is {number}");
    // A value below 600 (ten minutes in seconds) was probably meant as seconds instead of milliseconds.
    let seconds = if (1..600).contains(&number) { number } else { 60 };
    let suggestion = sentinel_suggestion(monitor, FAILOVER_TIMEOUT, seconds * 1000);
    Some(
        cx.finding(span, title)
            .help(Help::new(format!("wait {seconds} seconds"), suggestion))
            .note("Sentinel only sees a promotion in the reply to `INFO`, which it sends once a second")
            .owned_by(name),
    )
}

fn check_parallel_syncs(cx: &Context<'_>, set: &ServerSet, monitor: &Monitor) -> Option<Diagnostic> {
    let name = &set.name.value;
    let Spanned { value: number, span } = monitor.number(PARALLEL_SYNCS).filter(|number| number.value < 1)?;
    let timeout = monitor.number(FAILOVER_TIMEOUT).map_or(DEFAULT_TIMEOUT_MS, |number| number.value);
    let title = format!(
        "after a failover, replicas of `{name}` wait {} seconds for the new primary: `parallel-syncs` is {number}",
        timeout / 1000
    );
    Some(
        cx.finding(span, title)
            .help(Help::new(
                "sync one replica at a time, the default",
                sentinel_suggestion(monitor, PARALLEL_SYNCS, 1),
            ))
            .note("at the end of `failover-timeout`, all of them sync with the new primary at once")
            .owned_by(name),
    )
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    fn check_settings(settings: &str) -> Vec<&'static str> {
        rule_names(&Example::passing(super::RULE).spec.replace("parallel-syncs = 1", settings))
    }

    #[test]
    fn the_minimums_are_one_second_and_one_parallel_sync() {
        assert_eq!(check_settings("parallel-syncs = -1"), ["endless-failover"]);
        assert_eq!(check_settings("failover-timeout = 999"), ["endless-failover"]);
        assert_eq!(check_settings("failover-timeout = 1000"), [""; 0]);
        assert_eq!(check_settings("failover-timeout = 5000, down-after-milliseconds = 10000"), [""; 0]);
    }

    #[test]
    fn a_single_replica_is_promoted_and_needs_no_sync() {
        let spec = Example::failing(super::RULE)
            .spec
            .replace("replicas = [\"cache-b\", \"cache-c\"]", "replicas = [\"cache-b\"]");
        assert_eq!(rule_names(&spec), [""; 0]);
    }
}
