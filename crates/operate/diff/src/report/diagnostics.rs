//! Converts a diff to diagnostics for the CI formats.

use cachewright_change::{Change, Subject, wording};
use cachewright_diagnostic::output::ci;
use cachewright_diagnostic::output::ci::{CiFormat, RepositoryPath, Suite};
use cachewright_diagnostic::{Diagnostic, Level, Location, Rule, Sources, Tag, builtin};

use super::{DeploymentSection, DiffReport, EnvironmentReport, sections};
use crate::rules::{NEEDS_RESTART, PLANNED_CHANGE, RISKY_CHANGE};

pub(super) fn render(report: &DiffReport<'_>, format: CiFormat, paths: RepositoryPath) -> String {
    let mut suites: Vec<Suite> =
        sections(report).into_iter().map(|(name, section)| suite(report, &name, section)).collect();
    if suites.is_empty() {
        suites.push(Suite::new(&report.model.name, [], report.sources));
    }
    ci::render(format, "diff", Some(&report.model.name), suites, fails, paths)
}

pub(super) fn render_all(environments: &[EnvironmentReport<'_>], format: CiFormat) -> String {
    let mut suites = Vec::new();
    for EnvironmentReport { name: environment, changes, obstacle, .. } in environments {
        // Without changes, the suite is empty, or has one error that says why the environment could not be compared.
        let Some(report) = changes else {
            let error = obstacle.as_ref().map(|obstacle| {
                let title = format!("{environment} is not compared: {obstacle}");
                let location = Location::Named(environment.clone());
                Diagnostic { level: Level::Error, ..Diagnostic::at(builtin::PARTLY_CHECKED, location, title) }
            });
            suites.push(Suite::new(environment, error, &Sources::default()));
            continue;
        };
        for (name, section) in sections(report) {
            let mut suite = Suite { name: format!("{environment}: {name}"), ..suite(report, &name, section) };
            // An annotation may be on a line of a layer that several environments share, so it names its environment.
            for message in &mut suite.messages {
                message.text.insert_str(0, &format!("{environment}: "));
            }
            suites.push(suite);
        }
    }
    // The paths of environments already start at the top of the repository.
    ci::render(format, "diff", None, suites, fails, |_| None)
}

/// Whether a diagnostic counts as a failure in the CI formats.
fn fails(rule: &Rule, level: Level) -> bool {
    level == Level::Error || rule.has_tag(Tag::Disruptive)
}

/// The findings and changes of the deployment `name`, as one test suite.
fn suite(report: &DiffReport<'_>, name: &str, section: DeploymentSection<'_>) -> Suite {
    let mut diagnostics = Vec::new();
    let mut all_nodes = Vec::new();
    for group in section.groups {
        let nodes: Vec<String> = group.nodes.iter().map(|node| node.name()).collect();
        // The list of changed files only matters if nothing else explains it.
        let changes = group
            .changes
            .iter()
            .filter(|change| change.subject != Subject::Files || group.changes.len() == 1);
        diagnostics.extend(changes.map(|change| describe(report, name, &nodes, change)));
        all_nodes.extend(nodes);
    }
    let mut suite = Suite { nodes: all_nodes, ..Suite::new(name, diagnostics, report.sources) };
    // The findings of `check` go before the changes.
    suite.messages.splice(0..0, section.messages.into_iter().map(|finding| finding.message));
    suite
}

fn describe(report: &DiffReport<'_>, deployment: &str, nodes: &[String], change: &Change) -> Diagnostic {
    let rule = match change.hazard {
        _ if change.needs_restart() => NEEDS_RESTART,
        Some(_) => RISKY_CHANGE,
        None => PLANNED_CHANGE,
    };
    let details: Vec<String> = [wording::values(change).to_string(), wording::cost(change)]
        .into_iter()
        .filter(|text| !text.is_empty())
        .collect();
    let title = format!("{}: {}", change.subject, details.join("; "));
    let title = if nodes.is_empty() { format!("{deployment}: {title}") } else { title };
    let diagnostic =
        Diagnostic::new(rule, change.span.unwrap_or(report.default_span), title).on_nodes(nodes.to_vec());
    wording::warnings(change).fold(diagnostic, Diagnostic::note)
}
