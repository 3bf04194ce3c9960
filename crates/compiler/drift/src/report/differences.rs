//! The differences in the terminal output: the worst first, and each once for all nodes and deployments that have it.

use cachewright_change::report::grouping::SharedChanges;
use cachewright_change::report::human::{Block, Row, node_names, write_blocks};
use cachewright_change::wording::{self, Values};
use cachewright_change::{Change, ComparedValue, Severity};
use cachewright_diagnostic::output::messages::list_nodes;
use cachewright_diagnostic::output::terminal::{BOLD, ERROR_STYLE, TerminalText};
use cachewright_diagnostic::pluralize;
use cachewright_model::AnyNode;

use super::fix::DriftFix;
use super::{DriftReport, format_wanted_value};

/// Writes the drift with its nodes, risks and fixes. If all of it is of the least severity, it has no headings.
pub(super) fn write_in_full(reports: &[DriftReport<'_>], page: &mut TerminalText) {
    let totals = super::totals(reports);
    for (severity, _) in totals.severities().filter(|(_, count)| *count > 0) {
        let mut heading = totals.reaches(Severity::DataAtRisk).then(|| heading(page, severity));
        for report in reports {
            write_tables(report, page, &mut heading, |change| {
                report.is_drift(change) && change.severity == severity
            });
        }
    }
}

/// Writes a row for each difference, with its consequence and where it is.
pub(super) fn write_briefly(reports: &[DriftReport<'_>], page: &mut TerminalText) {
    for (severity, _) in super::totals(reports).severities().filter(|(_, count)| *count > 0) {
        let mut rows = Vec::new();
        for report in reports {
            for group in
                report.shared_changes(|change| report.is_drift(change) && change.severity == severity)
            {
                let place = report.qualified(&count_nodes(report, &group));
                rows.extend(group.differences.iter().map(|change| Row {
                    change,
                    values: values(change),
                    cost: place.clone(),
                    fix: Vec::new(),
                    is_brief: true,
                }));
            }
        }
        page.blank_line();
        let heading = heading(page, severity);
        page.line(&format!("{heading} (server → spec)"));
        write_blocks(page, &[Block { nodes: None, rows }]);
    }
}

fn heading(page: &TerminalText, severity: Severity) -> String {
    match severity {
        Severity::Other => page.paint(BOLD, severity.title()),
        _ => page.paint(ERROR_STYLE, &severity.title().to_ascii_uppercase()),
    }
}

/// Writes the differences that `keep` selects, in a table for each deployment, or for several that share them. The first
/// table takes the `heading`.
pub(super) fn write_tables(
    report: &DriftReport<'_>,
    page: &mut TerminalText,
    heading: &mut Option<String>,
    keep: impl Fn(&Change) -> bool,
) {
    let mut tables: Vec<(Vec<String>, Vec<SharedChanges<'_>>)> = Vec::new();
    for group in report.shared_changes(keep) {
        let names = deployments(report, &group);
        // The groups of one deployment are close together.
        match tables.iter_mut().rfind(|(others, _)| *others == names) {
            Some((_, groups)) => groups.push(group),
            None => tables.push((names, vec![group])),
        }
    }
    for (names, groups) in tables {
        page.blank_line();
        if let Some(heading) = heading.take() {
            page.line(&heading);
        }
        let reference = report.labels.get(groups[0].node_indexes[0]).map_or("spec", |label| &label.reference);
        page.paragraph(
            "",
            &format!("{} (server → {reference})", report.qualified(&list_nodes(&names))),
            BOLD,
        );
        let blocks: Vec<Block<'_>> = groups.iter().map(|group| block(report, group)).collect();
        write_blocks(page, &blocks);
    }
}

fn deployments(report: &DriftReport<'_>, group: &SharedChanges<'_>) -> Vec<String> {
    let mut names: Vec<String> =
        group.node_indexes.iter().map(|index| report.deployment_name(*index)).collect();
    names.dedup();
    names
}

/// The rows for differences that a group of nodes shares, each with its fix.
fn block<'a>(report: &DriftReport<'_>, group: &SharedChanges<'a>) -> Block<'a> {
    let is_plain_restart = |change: &Change| change.needs_restart() && change.hazard.is_none();
    let mut rows = Vec::new();
    for (index, change) in group.differences.iter().copied().enumerate() {
        // One restart fixes them all, so mention it only after the last one.
        let next = group.differences.get(index + 1);
        let is_fixed_with_next = is_plain_restart(change) && next.is_some_and(|next| is_plain_restart(next));
        let fix = match DriftFix::new(report, &group.node_indexes, change) {
            Some(fix) if !is_fixed_with_next => fix.steps,
            _ => Vec::new(),
        };
        rows.push(Row {
            change,
            values: values(change),
            cost: wording::short_cost(change),
            fix,
            is_brief: false,
        });
    }
    Block { nodes: Some(describe_nodes(report, group)), rows }
}

/// Users copy the live value from here into a baseline, so both values are shown in full.
fn values(change: &Change) -> Values {
    match &change.wanted {
        ComparedValue::Unknown => Values::Summary(change.live.to_string()),
        _ => Values::Pair { old: change.live.to_string(), new: format_wanted_value(change) },
    }
}

/// Such as `sessions/cache-a1`, `3 nodes of sessions` or `60 nodes of 10 deployments`.
fn count_nodes(report: &DriftReport<'_>, group: &SharedChanges<'_>) -> String {
    match (&group.node_indexes[..], &deployments(report, group)[..]) {
        ([index], _) => report.node_name(*index),
        (nodes, [name]) => format!("{} nodes of {name}", nodes.len()),
        (nodes, names) => format!("{} nodes of {}", nodes.len(), pluralize(names.len(), "deployment")),
    }
}

/// The names of the nodes in a group.
pub(super) fn describe_nodes(report: &DriftReport<'_>, group: &SharedChanges<'_>) -> String {
    let indexes = group.node_indexes.iter().copied();
    if !report.has_spec() || deployments(report, group).len() > 1 {
        return indexes.map(|index| report.node_name(index)).collect::<Vec<_>>().join(", ");
    }
    if let [index] = group.node_indexes[..] {
        let platform = report.nodes[index].node.platform();
        if platform.is_managed() {
            return format!("on {}", platform.title());
        }
        return format!("{} ({})", report.nodes[index].node.id(), address(report, index));
    }
    let nodes: Vec<AnyNode<'_>> = indexes.map(|index| report.nodes[index].node).collect();
    node_names(&nodes)
}

pub(super) fn address(report: &DriftReport<'_>, index: usize) -> String {
    let Some(connection) = report.connections.get(index) else { return String::new() };
    match &connection.address_override {
        Some(via) => format!("{} via {via}", connection.address),
        None => connection.address.to_string(),
    }
}
