//! Findings as metrics, for the textfile collector of the node exporter. The servers' own numbers are left to their
//! exporters.

use std::fmt::Write as _;

use super::{Report, priority};
use crate::analyze::Node;
use crate::escape::prometheus_label as label;
use crate::report::drift::prometheus::head;

const FINDING: &str = "cachewright_analyze_finding";
const CHECKED: &str = "cachewright_analyze_node_checked";
const LAST_RUN: &str = "cachewright_analyze_last_run_timestamp_seconds";

pub(super) fn render(report: &Report<'_>) -> String {
    let spec = format!("spec=\"{}\"", label(report.name));
    let of = |node: &Node<'_>| {
        format!("{spec},deployment=\"{}\",node=\"{}\"", label(&node.group), label(&node.name))
    };
    let mut out = String::new();
    head(&mut out, FINDING, "Whether a rule found something on a server: 1 if it did, else 0.");
    for one in report.nodes() {
        for &(rule, level) in &one.rules {
            let found = u8::from(one.diagnostics.iter().any(|diagnostic| diagnostic.rule == rule));
            let (node, name, level) = (of(one.node), rule.name, priority(rule, level));
            let _ = writeln!(out, "{FINDING}{{{node},rule=\"{name}\",level=\"{level}\"}} {found}");
        }
    }
    head(&mut out, CHECKED, "Whether the server could be checked: 1 if it could, else 0.");
    for one in report.nodes() {
        let _ = writeln!(out, "{CHECKED}{{{}}} {}", of(one.node), u8::from(one.node.is_checked()));
    }
    head(&mut out, LAST_RUN, "When the servers were asked, in seconds of the Unix epoch.");
    let asked = report.nodes().next().map_or(0, |one| one.node.now.unix_timestamp());
    let _ = writeln!(out, "{LAST_RUN}{{{spec}}} {asked}");
    out
}
