//! The rule `snapshots-only`.

use crate::check::nodes::{describe_nodes, durable_purpose, group_by_span};
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Deployment, Model, Running, Servers, Topology};
use crate::servers::value::SavePoint;

rule!("snapshots-only", group: Durability, level: Warning, enabled: ByDefault, needs: Spec);

/// Seconds between snapshots up to which we assume that the loss is accepted.
const ACCEPTED: i64 = 300;
/// Milliseconds after which the rendered unit restarts a crashed server (`RestartSec=` in server.service.j2).
const RESTART: i128 = 5000;
/// Milliseconds after which Sentinel considers a server down by default (sentinel.c).
const DOWN_AFTER: i128 = 30_000;

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        findings.extend(judge(deployment));
    }
}

fn judge(deployment: &Deployment) -> Vec<Diagnostic> {
    let Some(purpose) = durable_purpose(deployment) else { return Vec::new() };
    let place = |running: &Running<'_>| {
        let rare = running.only_snapshots() && lost(running.save_points()?).is_some();
        let place = running.place("save").or_else(|| running.place("appendonly"));
        rare.then(|| place.unwrap_or(purpose.span))
    };
    let faults = group_by_span(Servers::of_deployment(deployment), place);
    faults.into_iter().filter_map(|(place, nodes)| finding(deployment, purpose.span, place, &nodes)).collect()
}

fn finding(deployment: &Deployment, purpose: Span, place: Span, nodes: &[Running<'_>]) -> Option<Diagnostic> {
    let lost = lost(nodes.first()?.save_points()?)?;
    let title = format!("a crash of {} loses {lost}: it only saves snapshots", describe_nodes(nodes));
    let mut finding = Diagnostic::new(RULE, place, title)
        .help("write `appendonly = true` under `config`: you then lose about a second of writes if the machine crashes");
    if place != purpose {
        finding = finding.related(purpose, "the purpose is set here");
    }
    if let Some(noticed) = noticed(deployment, nodes).filter(|_| deployment.has_replicas()) {
        finding = finding.note(format!(
            "its unit restarts it after 5 seconds, but {noticed}: it comes back with the old snapshot, and its replicas copy that"
        ));
    }
    Some(finding.of(&deployment.name))
}

/// What a crash loses, in words. `None` if a frequent save point accepts the loss.
fn lost(points: &[SavePoint]) -> Option<String> {
    let single = points.iter().filter(|point| point.changes <= 1).map(|point| point.seconds).min();
    match single {
        Some(seconds) if seconds <= ACCEPTED => None,
        Some(seconds) if seconds % 60 == 0 => Some(format!("up to {} minutes of writes", seconds / 60)),
        Some(seconds) => Some(format!("up to {seconds} seconds of writes")),
        None => {
            let fewest = points.iter().map(|point| point.changes).min()?;
            Some(format!("up to {} changes, however old", fewest - 1))
        }
    }
}

/// Who only notices the crash when the server is already back.
fn noticed(deployment: &Deployment, nodes: &[Running<'_>]) -> Option<String> {
    let (name, who, after) = match &deployment.topology {
        Topology::Sentinel { watch, .. } => {
            let name = "down-after-milliseconds";
            let after = match watch.settings.get(name) {
                Some(setting) => setting.text()?.parse().ok()?,
                None => DOWN_AFTER,
            };
            (name, "Sentinel", after)
        }
        Topology::Cluster { .. } => {
            let name = "cluster-node-timeout";
            (name, "the cluster", nodes.first()?.number(name)?)
        }
        Topology::Standalone | Topology::Replicated { .. } => return None,
    };
    (after > RESTART).then(|| format!("{who} only considers it down after {after} milliseconds (`{name}`)"))
}

#[cfg(test)]
mod tests {
    use crate::testing::{diagnose, rule_names};

    const NONE: [&str; 0] = [];

    fn codes(config: &str) -> Vec<&'static str> {
        rule_names(
            &super::RULE
                .failing()
                .spec
                .replace("[redis.sessions.config]", &format!("[redis.sessions.config]\n{config}")),
        )
    }

    #[test]
    fn frequent_snapshots_are_accepted() {
        assert_eq!(codes(""), ["snapshots-only"]);
        assert_eq!(codes("save = [\"3600 1\", \"300 1\"]"), NONE);
        assert_eq!(codes("save = [\"301 1\"]"), ["snapshots-only"]);
        assert_eq!(codes("save = [\"60 100\"]"), ["snapshots-only"]);
        assert_eq!(codes("save = []"), ["data-not-saved"]);
    }

    #[test]
    fn the_title_says_what_is_lost() {
        let title = |save: &str| {
            let config = format!("[redis.sessions.config]\n{save}");
            diagnose(&super::RULE.failing().spec.replace("[redis.sessions.config]", &config))[0].title.clone()
        };
        assert!(title("").contains("up to 60 minutes of writes"));
        assert!(title("save = [\"301 1\"]").contains("up to 301 seconds"));
        assert!(title("save = [\"60 100\", \"9 1000\"]").contains("up to 99 changes"));
    }
}
