//! Detects a store or queue that relies on infrequent RDB snapshots alone, so that a crash loses many writes.

use cachewright_diagnostic::{Diagnostic, Span};
use cachewright_model::{Server, ServerSet, Topology};
use cachewright_servers::names::{APPENDONLY, CLUSTER_NODE_TIMEOUT, DOWN_AFTER_MILLISECONDS, SAVE};
use cachewright_servers::value::SavePoint;

use crate::nodes::{describe_nodes, durable_purpose, group_by_span};
use crate::{Context, checks, rule};

rule!("snapshots-only", group: Durability, level: Warning, enabled: ByDefault, needs: Intent);
checks!(Servers(check));

/// Snapshots this frequent suggest that the user has weighed the loss and accepts it.
const MAX_SAVE_INTERVAL_SECS: i64 = 300;
/// Milliseconds after which the rendered unit restarts a crashed server (`RestartSec=` in server.service.j2).
const RESTART_DELAY_MS: i128 = 5000;
/// Milliseconds after which Sentinel considers a server down by default (sentinel.c).
const DEFAULT_DOWN_AFTER_MS: i128 = 30_000;

fn check(cx: &Context<'_>, set: &ServerSet) {
    let Some(purpose) = durable_purpose(set) else { return };
    for (span, nodes) in group_by_span(set, |server| violation_span(server, purpose.span)) {
        cx.report_all(diagnostic(cx, set, purpose.span, span, &nodes));
    }
}

/// If a server only has infrequent snapshots, the span of `save`, or else of `appendonly` or the purpose.
fn violation_span(server: &Server<'_>, purpose: Span) -> Option<Span> {
    let saves_too_rarely =
        server.config.is_rdb_only() && describe_loss(server.config.save_points()?).is_some();
    if !saves_too_rarely {
        return None;
    }
    Some(server.config.span(SAVE).or_else(|| server.config.span(APPENDONLY)).unwrap_or(purpose))
}

fn diagnostic(
    cx: &Context<'_>,
    set: &ServerSet,
    purpose: Span,
    span: Span,
    nodes: &[Server<'_>],
) -> Option<Diagnostic> {
    let lost = describe_loss(nodes.first()?.config.save_points()?)?;
    let title = format!("a crash of {} loses {lost}: it only saves snapshots", describe_nodes(nodes));
    let mut diagnostic = cx.finding(span, title)
        .help("write `appendonly = true` under `config`: you then lose about a second of writes if the machine crashes");
    if span != purpose {
        diagnostic = diagnostic.related(purpose, "the purpose is set here");
    }
    if set.has_replicas()
        && let Some(late_detection) = late_detection(set, nodes)
    {
        diagnostic = diagnostic.note(format!(
            "its unit restarts it after 5 seconds, but {late_detection}: it comes back with the old snapshot, and its replicas copy that"
        ));
    }
    Some(diagnostic)
}

/// Describes what a crash loses; `None` if snapshots are frequent enough.
fn describe_loss(points: &[SavePoint]) -> Option<String> {
    // Only a save point that a single change triggers limits the age of an unsaved write.
    let interval = points.iter().filter(|point| point.changes <= 1).map(|point| point.seconds).min();
    match interval {
        Some(seconds) if seconds <= MAX_SAVE_INTERVAL_SECS => None,
        Some(seconds) if seconds % 60 == 0 => Some(format!("up to {} minutes of writes", seconds / 60)),
        Some(seconds) => Some(format!("up to {seconds} seconds of writes")),
        None => {
            let fewest = points.iter().map(|point| point.changes).min()?;
            Some(format!("up to {} changes, however old", fewest - 1))
        }
    }
}

/// Describes the failure detection timeout, if the server restarts before it elapses.
fn late_detection(set: &ServerSet, nodes: &[Server<'_>]) -> Option<String> {
    let (name, detector, timeout) = match &set.topology {
        Topology::Sentinel { monitor, .. } => {
            let name = DOWN_AFTER_MILLISECONDS;
            let timeout = match monitor.settings.get(name) {
                Some(setting) => setting.number()?,
                None => DEFAULT_DOWN_AFTER_MS,
            };
            (name, "Sentinel", timeout)
        }
        Topology::Cluster { .. } => {
            let name = CLUSTER_NODE_TIMEOUT;
            (name, "the cluster", nodes.first()?.config.number(name)?)
        }
        Topology::Standalone | Topology::Replicated { .. } => return None,
    };
    if timeout <= RESTART_DELAY_MS {
        return None;
    }
    Some(format!("{detector} only considers it down after {timeout} milliseconds (`{name}`)"))
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::{diagnose, rule_names};

    const NONE: [&str; 0] = [];

    fn check_config(config: &str) -> Vec<&'static str> {
        rule_names(
            &Example::failing(super::RULE)
                .spec
                .replace("[redis.sessions.config]", &format!("[redis.sessions.config]\n{config}")),
        )
    }

    #[test]
    fn frequent_snapshots_are_accepted() {
        assert_eq!(check_config(""), ["snapshots-only"]);
        assert_eq!(check_config("save = [\"3600 1\", \"300 1\"]"), NONE);
        assert_eq!(check_config("save = [\"301 1\"]"), ["snapshots-only"]);
        assert_eq!(check_config("save = [\"60 100\"]"), ["snapshots-only"]);
        assert_eq!(check_config("save = []"), ["data-not-saved"]);
    }

    #[test]
    fn the_title_says_what_is_lost() {
        let title = |save: &str| {
            let config = format!("[redis.sessions.config]\n{save}");
            diagnose(&Example::failing(super::RULE).spec.replace("[redis.sessions.config]", &config))[0]
                .title
                .clone()
        };
        assert!(title("").contains("up to 60 minutes of writes"));
        assert!(title("save = [\"301 1\"]").contains("up to 301 seconds"));
        assert!(title("save = [\"60 100\", \"9 1000\"]").contains("up to 99 changes"));
    }
}
