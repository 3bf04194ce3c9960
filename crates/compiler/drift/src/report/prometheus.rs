//! Drift as metrics in the Prometheus text format, for the textfile collector of the node exporter.
//!
//! Every node has every series, even if the value is 0, so that an alert ends when the drift does. Only for nodes that
//! could not be checked, the number of differences is missing and `cachewright_drift_node_checked` is 0.

use std::fmt::Write as _;

use cachewright_change::ChangeClass;
use cachewright_diagnostic::escape::prometheus_label as label;
use cachewright_diagnostic::output::prometheus::gauge_header;

use super::DriftReport;
use crate::DriftTotals;

const DIFFERENCES: &str = "cachewright_drift_differences";
const BY_SEVERITY: &str = "cachewright_drift_severity";
const ACCEPTED: &str = "cachewright_drift_accepted_differences";
const CHECKED: &str = "cachewright_drift_node_checked";
const LAST_RUN: &str = "cachewright_drift_last_run_timestamp_seconds";

pub(super) fn render(reports: &[DriftReport<'_>]) -> String {
    let mut nodes = Vec::new();
    for report in reports {
        nodes.extend(
            report.nodes.iter().enumerate().map(|(index, node)| (node_labels(report, index), node, report)),
        );
    }
    let observed = || nodes.iter().filter(|(_, node, _)| node.outcome.is_ok());
    let mut out = String::new();
    gauge_header(&mut out, DIFFERENCES, "Differences between a running server and the spec, by class.");
    for (labels, node, _) in observed() {
        for class in ChangeClass::ALL {
            let count = node.differences().iter().filter(|change| change.class == class).count();
            let _ = writeln!(out, "{DIFFERENCES}{{{labels},class=\"{}\"}} {count}", class.name());
        }
    }
    gauge_header(&mut out, BY_SEVERITY, "Differences that count as drift, by what they do to the service.");
    for (labels, node, report) in observed() {
        for (severity, count) in DriftTotals::new([*node], report.deny_expected).severities() {
            let _ = writeln!(out, "{BY_SEVERITY}{{{labels},severity=\"{}\"}} {count}", severity.name());
        }
    }
    gauge_header(
        &mut out,
        ACCEPTED,
        "Differences between a running server and the spec that a baseline accepts.",
    );
    for (labels, node, _) in observed() {
        let _ = writeln!(out, "{ACCEPTED}{{{labels}}} {}", node.accepted.len());
    }
    gauge_header(&mut out, CHECKED, "Whether the server could be checked: 1 if it could, else 0.");
    for (labels, node, _) in &nodes {
        let _ = writeln!(out, "{CHECKED}{{{labels}}} {}", u8::from(node.outcome.is_ok()));
    }
    gauge_header(&mut out, LAST_RUN, "When the servers were asked, in seconds of the Unix epoch.");
    for report in reports {
        let _ = writeln!(out, "{LAST_RUN}{{{}}} {}", spec_labels(report), report.queried_at);
    }
    out
}

/// The collector merges the files of several specs, so the spec's name keeps their series distinct. Environments can share
/// that name.
fn spec_labels(report: &DriftReport<'_>) -> String {
    let file = report.environment.map_or_default(|path| format!(",file=\"{}\"", label(path)));
    format!("spec=\"{}\"{file}", label(&report.model.name))
}

fn node_labels(report: &DriftReport<'_>, index: usize) -> String {
    let deployment = label(&report.deployment_name(index));
    let node = label(&report.node_id(index));
    format!("{},deployment=\"{deployment}\",node=\"{node}\"", spec_labels(report))
}
