//! Findings as metrics, for the textfile collector of the node exporter. The servers' own numbers are left to their
//! exporters.

use std::fmt::Write as _;

use cachewright_diagnostic::escape::prometheus_label as label;
use cachewright_diagnostic::output::prometheus::gauge_header;

use super::{AnalyzeReport, priority_label};
use crate::MeasuredNode;

const FINDING: &str = "cachewright_analyze_finding";
const CHECKED: &str = "cachewright_analyze_node_checked";
const LAST_RUN: &str = "cachewright_analyze_last_run_timestamp_seconds";

pub(super) fn render(report: &AnalyzeReport<'_>) -> String {
    let spec = format!("spec=\"{}\"", label(report.name));
    let labels = |node: &MeasuredNode<'_>| {
        format!("{spec},deployment=\"{}\",node=\"{}\"", label(&node.group_name), label(&node.name))
    };
    let mut out = String::new();
    gauge_header(&mut out, FINDING, "Whether a rule found something on a server: 1 if it did, else 0.");
    for analysis in report.nodes() {
        for &(rule, level) in &analysis.rules {
            let found = u8::from(analysis.diagnostics.iter().any(|diagnostic| diagnostic.rule == rule));
            let node = labels(analysis.node);
            let name = rule.name;
            let level = priority_label(rule, level);
            let _ = writeln!(out, "{FINDING}{{{node},rule=\"{name}\",level=\"{level}\"}} {found}");
        }
    }
    gauge_header(&mut out, CHECKED, "Whether the server could be checked: 1 if it could, else 0.");
    for analysis in report.nodes() {
        let _ =
            writeln!(out, "{CHECKED}{{{}}} {}", labels(analysis.node), u8::from(analysis.is_fully_checked()));
    }
    gauge_header(&mut out, LAST_RUN, "When the servers were asked, in seconds of the Unix epoch.");
    let timestamp = report.nodes().next().map_or(0, |analysis| analysis.node.now.unix_timestamp());
    let _ = writeln!(out, "{LAST_RUN}{{{spec}}} {timestamp}");
    out
}
