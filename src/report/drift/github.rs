//! Drift as annotations for GitHub workflows, at the lines of the spec. Drift and nodes that could not be checked are
//! errors, everything else is a warning.

use super::advice::advice;
use super::same::{blocks, groups};
use super::{HumanOptions, Report, human, line_and_fix};
use crate::change::{Class, NodeReport};
use crate::diagnostic::{Sources, Span};
use crate::report::github::Annotation;

/// How many nodes an annotation names.
const NAMED: usize = 5;

pub(super) fn render(report: &Report<'_>) -> String {
    let mut out = String::new();
    for (name, places) in groups(report.names()) {
        for block in blocks(|at| report.nodes[at].differences(), &places, |_| true) {
            let nodes: Vec<String> =
                block.nodes.iter().map(|at| report.nodes[*at].node.id().to_string()).collect();
            for one in block.differences {
                let level = if one.class.counts(report.deny_moved) { "error" } else { "warning" };
                let what = match one.class {
                    Class::Changed | Class::NotInSpec | Class::AtRestart => "drift",
                    Class::Moved => "expected change",
                    Class::Unreadable => "could not be read",
                };
                let title = format!("{name}: {what}");
                let span = one.span.unwrap_or_else(|| report.nodes[block.nodes[0]].node.declared().span);
                let message = format!("{}: {}", named(&nodes), line_and_fix(report, &block.nodes, one));
                annotate(&mut out, level, report.sources, span, &title, &message);
            }
        }
    }
    for (at, NodeReport { node, outcome, .. }) in report.nodes.iter().enumerate() {
        let Err(error) = outcome else { continue };
        let advice = report.routes.get(at).map(|route| format!("\n{}", advice(error, route)));
        let message = format!("{}: {error}{}", node.name(), advice.unwrap_or_default());
        let title = format!("{}: could not be checked", node.group());
        annotate(&mut out, "error", report.sources, node.declared().span, &title, &message);
    }
    if let Some(baseline) = report.baseline {
        for remark in baseline.remarks {
            annotate(&mut out, "warning", baseline.sources, remark.span, "baseline", &remark.text);
        }
    }
    // Without `::` at the start, this is a line in the log.
    out.push_str(&human::last_line(
        report,
        HumanOptions { color: false, width: Some(usize::MAX), verbose: true },
    ));
    out
}

pub(in crate::report) fn named(nodes: &[String]) -> String {
    let shown = nodes[..nodes.len().min(NAMED)].join(", ");
    match nodes.len() - nodes.len().min(NAMED) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

fn annotate(out: &mut String, level: &str, sources: &Sources, span: Span, title: &str, message: &str) {
    let place = sources.locate(span);
    let (line, column) = (Some(place.at.line), Some(place.at.column));
    let annotation = Annotation { level, file: place.file, line, column, title, message };
    out.push_str(&annotation.to_string());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_nodes_are_counted() {
        let nodes: Vec<String> = (0..7).map(|number| format!("n{number}")).collect();
        assert_eq!(named(&nodes), "n0, n1, n2, n3, n4 and 2 more");
        assert_eq!(named(&nodes[..2]), "n0, n1");
    }
}
