//! Converts drift to diagnostics for the CI formats.

use cachewright_change::report::grouping::{SharedChanges, node_indexes_by_deployment, shared_changes};
use cachewright_change::running::NodeReport;
use cachewright_change::{Change, ChangeClass, Severity, wording};
use cachewright_diagnostic::builtin::NOT_CHECKED;
use cachewright_diagnostic::output::ci;
use cachewright_diagnostic::output::ci::{CiFormat, RepositoryPath, Suite};
use cachewright_diagnostic::{Diagnostic, Help, Level, Rule};
use cachewright_live::advice::advice;

use super::fix::DriftFix;
use super::{DriftReport, format_wanted_value};
use crate::rules::{ACCEPTED_DRIFT, DRIFTED, EXPECTED_CHANGE};

pub(super) fn render(
    reports: &[DriftReport<'_>],
    format: CiFormat,
    verbose: bool,
    paths: RepositoryPath,
) -> String {
    let is_listed = |change: &Change| verbose || change.class != ChangeClass::Skipped;
    let mut suites = Vec::new();
    // GitHub shows only ten errors per step, so the worst come first, and nodes share a diagnostic.
    if format != CiFormat::Junit {
        for severity in Severity::ALL {
            suites.extend(reports.iter().map(|report| {
                let groups =
                    report.shared_changes(|change| change.severity == *severity && is_listed(change));
                Suite::new(severity.name(), differences(report, groups), report.sources)
            }));
        }
    }
    for report in reports {
        for (name, indexes) in node_indexes_by_deployment(report.deployment_names()) {
            // A JUnit case needs its own node's fix. The other formats have their differences already.
            let mut groups = Vec::new();
            if format == CiFormat::Junit {
                for index in &indexes {
                    groups.extend(shared_changes(
                        |index| report.nodes[index].differences(),
                        &[*index],
                        is_listed,
                    ));
                }
            }
            let others = indexes.iter().flat_map(|index| {
                unchecked(report, *index).into_iter().chain(accepted(&report.nodes[*index]))
            });
            let diagnostics = differences(report, groups).into_iter().chain(others);
            let nodes = indexes.iter().map(|index| report.node_name(*index)).collect();
            suites.push(Suite { nodes, ..Suite::new(&report.qualified(&name), diagnostics, report.sources) });
        }
        if !report.version_warnings.is_empty() {
            let name = report.qualified("server versions");
            suites.push(Suite::new(&name, report.version_warnings.to_vec(), report.sources));
        }
        if let Some(baseline) = report.baseline {
            suites.push(Suite::new(baseline.name, baseline.diagnostics.to_vec(), baseline.sources));
        }
    }
    let spec = reports
        .first()
        .filter(|report| report.environment.is_none())
        .map(|report| report.model.name.as_str());
    // Only errors fail a JUnit test case.
    ci::render(format, "drift", spec, suites, |_, level| level == Level::Error, paths)
}

/// One diagnostic for each difference, with the nodes that share it. The worst come first.
fn differences<'a>(
    report: &DriftReport<'_>,
    groups: impl IntoIterator<Item = SharedChanges<'a>>,
) -> Vec<Diagnostic> {
    let mut diagnostics = Vec::new();
    for mut group in groups {
        group.differences.sort_by_key(|change| change.severity);
        for change in group.differences {
            let rule = match change.class {
                ChangeClass::Changed | ChangeClass::NotInSpec => DRIFTED,
                ChangeClass::Expected => EXPECTED_CHANGE,
                ChangeClass::Unreadable | ChangeClass::Skipped => NOT_CHECKED,
            };
            let mut diagnostic = describe(rule, &report.nodes[group.node_indexes[0]], change);
            if report.is_drift(change) {
                diagnostic.level =
                    if change.severity <= report.fail_on { Level::Error } else { Level::Warning };
            } else if change.class == ChangeClass::Skipped {
                diagnostic.level = Level::Hint;
            }
            diagnostic
                .help
                .extend(DriftFix::new(report, &group.node_indexes, change).map(|fix| Help::from(fix.text())));
            diagnostics
                .push(diagnostic.on_nodes(group.node_indexes.iter().map(|index| report.node_name(*index))));
        }
    }
    diagnostics
}

/// The error for a node that could not be checked.
fn unchecked(report: &DriftReport<'_>, index: usize) -> Option<Diagnostic> {
    let NodeReport { node, outcome: Err(error), .. } = &report.nodes[index] else { return None };
    let mut diagnostic = Diagnostic::new(NOT_CHECKED, node.group_name().span, error.to_string());
    diagnostic
        .help
        .extend(report.connections.get(index).map(|connection| Help::from(advice(error, connection))));
    Some(diagnostic.on_nodes([report.node_name(index)]))
}

fn accepted(report: &NodeReport<'_>) -> impl Iterator<Item = Diagnostic> {
    report.accepted.iter().map(|accepted| {
        describe(ACCEPTED_DRIFT, report, &accepted.difference)
            .note(format!("accepted until {}: {}", accepted.until, accepted.reason))
            .on_nodes([report.node.name()])
    })
}

/// A diagnostic such as `maxmemory: wanted 4gb, live 2gb`. It points at the setting in the spec, or else at the deployment.
fn describe(rule: &'static Rule, report: &NodeReport<'_>, change: &Change) -> Diagnostic {
    let mut details = Vec::new();
    if change.class.is_compared() {
        details.push(format!("wanted {}, live {}", format_wanted_value(change), change.live));
    }
    details.extend(change.note.clone());
    let span = change.span.unwrap_or(report.node.group_name().span);
    let tag = if change.severity == Severity::Other {
        String::new()
    } else {
        format!("[{}] ", change.severity.name())
    };
    let diagnostic = Diagnostic::new(rule, span, format!("{tag}{}: {}", change.subject, details.join("; ")));
    wording::warning(change).into_iter().fold(diagnostic, Diagnostic::note)
}
