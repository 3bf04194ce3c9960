//! Drift as metrics in the Prometheus text format, for the textfile collector of the node exporter.
//!
//! Every node has every series, even if the value is 0, so that an alert ends when the drift does. Only for nodes that
//! could not be checked, the number of differences is missing and `cachewright_drift_node_checked` is 0.

use std::fmt::Write as _;

use cachewright_change::ChangeClass;
use cachewright_diagnostic::escape::prometheus_label as label;
use cachewright_diagnostic::output::prometheus::gauge_header;

use super::DriftReport;

const DIFFERENCES: &str = "cachewright_drift_differences";
const ACCEPTED: &str = "cachewright_drift_accepted_differences";
const CHECKED: &str = "cachewright_drift_node_checked";
const LAST_RUN: &str = "cachewright_drift_last_run_timestamp_seconds";

pub(super) fn render(report: &DriftReport<'_>) -> String {
    // The collector merges the files of several specs, so the spec's name keeps their series distinct.
    let spec = label(&report.model.name);
    let mut out = String::new();
    let observed = || report.nodes.iter().enumerate().filter(|(_, node)| node.outcome.is_ok());
    gauge_header(&mut out, DIFFERENCES, "Differences between a running server and the spec, by class.");
    for (index, node) in observed() {
        for class in ChangeClass::ALL {
            let count = node.differences().iter().filter(|change| change.class == class).count();
            let labels = node_labels(&spec, report, index);
            let _ = writeln!(out, "{DIFFERENCES}{{{labels},class=\"{}\"}} {count}", class.name());
        }
    }
    gauge_header(
        &mut out,
        ACCEPTED,
        "Differences between a running server and the spec that a baseline accepts.",
    );
    for (index, node) in observed() {
        let _ = writeln!(out, "{ACCEPTED}{{{}}} {}", node_labels(&spec, report, index), node.accepted.len());
    }
    gauge_header(&mut out, CHECKED, "Whether the server could be checked: 1 if it could, else 0.");
    for (index, node) in report.nodes.iter().enumerate() {
        let observed = u8::from(node.outcome.is_ok());
        let _ = writeln!(out, "{CHECKED}{{{}}} {observed}", node_labels(&spec, report, index));
    }
    gauge_header(&mut out, LAST_RUN, "When the servers were asked, in seconds of the Unix epoch.");
    let _ = writeln!(out, "{LAST_RUN}{{spec=\"{spec}\"}} {}", report.queried_at);
    out
}

fn node_labels(spec: &str, report: &DriftReport<'_>, index: usize) -> String {
    let deployment = label(&report.deployment_name(index));
    let node = label(&report.node_id(index));
    format!("spec=\"{spec}\",deployment=\"{deployment}\",node=\"{node}\"")
}
