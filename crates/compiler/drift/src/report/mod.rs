//! Reports of `drift`: how running servers differ from the spec. One file per format.

mod diagnostics;
mod differences;
mod fix;
mod human;
mod json;
mod prometheus;
#[cfg(test)]
mod tests;
mod usage;

use std::collections::{BTreeMap, BTreeSet};

use cachewright_change::report::grouping::{SharedChanges, shared_changes};
use cachewright_change::running::NodeReport;
use cachewright_change::{Change, ChangeClass, ComparedValue, Severity, Subject};
use cachewright_diagnostic::output::ci::{CiFormat, RepositoryPath};
use cachewright_diagnostic::output::{HumanOptions, LiveFormat};
use cachewright_diagnostic::{Diagnostic, Sources};
use cachewright_live::ConnectionDetails;
use cachewright_model::Model;

use crate::DriftTotals;

/// Everything that a report of `drift` shows. The formats refer to a node by its index in `nodes`.
#[derive(Debug, Clone, Copy)]
pub struct DriftReport<'a> {
    pub model: &'a Model,
    /// The path of the spec, if the run has several.
    pub environment: Option<&'a str>,
    pub sources: &'a Sources,
    /// The outcome for each node.
    pub nodes: &'a [NodeReport<'a>],
    /// How each node was reached, in the same order.
    pub connections: &'a [ConnectionDetails],
    /// Empty if there is a spec. Otherwise one label for each node, and nodes are named by their addresses.
    pub labels: &'a [NodeLabel],
    /// Warnings about the running versions, which do not count as drift.
    pub version_warnings: &'a [Diagnostic],
    pub baseline: Option<AppliedBaseline<'a>>,
    pub steps: &'a ApplySteps,
    /// Whether expected changes count as drift.
    pub deny_expected: bool,
    /// The least severity that fails the run.
    pub fail_on: Severity,
    /// When the servers were queried, as a Unix timestamp.
    pub queried_at: u64,
}

/// What `apply` would do about the differences. The compiler does not know the planner, so the caller supplies this.
#[derive(Debug, Default)]
pub struct ApplySteps {
    /// The section for a terminal, with its heading.
    pub human: String,
    /// An object for each step.
    pub json: Vec<serde_json::Value>,
    /// The deployments in which a step restarts a node.
    pub restarted: BTreeSet<String>,
}

/// How a report without a spec refers to a node.
#[derive(Debug, Clone)]
pub struct NodeLabel {
    /// The heading that the node is listed under, in place of a deployment's name.
    pub set: String,
    /// What it was compared with: `file`, or the address of a peer.
    pub reference: String,
}

#[derive(Debug, Clone, Copy)]
pub struct AppliedBaseline<'a> {
    /// The name of its file.
    pub name: &'a str,
    pub sources: &'a Sources,
    /// Problems with its entries.
    pub diagnostics: &'a [Diagnostic],
}

/// One document for the reports of all specs of a run.
pub fn emit(
    reports: &[DriftReport<'_>],
    format: LiveFormat,
    options: HumanOptions,
    paths: RepositoryPath,
) -> String {
    let render_ci = |format| diagnostics::render(reports, format, options.verbose, paths);
    match format {
        LiveFormat::Human => human::render(reports, options),
        LiveFormat::Json => json::render(reports),
        LiveFormat::Junit => render_ci(CiFormat::Junit),
        LiveFormat::Sarif => render_ci(CiFormat::Sarif),
        LiveFormat::Github => render_ci(CiFormat::Github) + &human::totals_line(reports),
        LiveFormat::Prometheus => prometheus::render(reports),
    }
}

/// The counts of all specs of a run.
pub fn totals(reports: &[DriftReport<'_>]) -> DriftTotals {
    let deny_expected = reports.iter().any(|report| report.deny_expected);
    DriftTotals::new(reports.iter().flat_map(|report| report.nodes), deny_expected)
}

/// Lists only what could not be checked; empty if everything could.
pub fn render_unchecked(report: &DriftReport<'_>, options: HumanOptions) -> String {
    human::unchecked_only(report, options)
}

impl DriftReport<'_> {
    /// The deployment of each node.
    fn deployment_names(&self) -> impl Iterator<Item = String> {
        (0..self.nodes.len()).map(|index| self.deployment_name(index))
    }

    fn has_spec(&self) -> bool {
        self.labels.is_empty()
    }

    fn deployment_name(&self, index: usize) -> String {
        self.labels.get(index).map_or_else(|| self.nodes[index].node.group_dir(), |label| label.set.clone())
    }

    /// A name that is unique in the node's deployment, such as `cache-a`.
    fn node_id(&self, index: usize) -> String {
        if self.has_spec() {
            self.nodes[index].node.id().to_string()
        } else {
            self.connections[index].address.to_string()
        }
    }

    /// A name that is unique in the report, such as `sessions/cache-a`.
    fn node_name(&self, index: usize) -> String {
        if self.has_spec() { self.nodes[index].node.name() } else { self.node_id(index) }
    }

    /// Puts the path of the spec before a name, if the run has several.
    fn qualified(&self, name: &str) -> String {
        self.environment.map_or_else(|| name.to_owned(), |path| format!("{path}: {name}"))
    }

    fn is_drift(&self, change: &Change) -> bool {
        change.class.counts_as_drift(self.deny_expected)
    }

    /// Each change that `keep` selects, once for all nodes that have it and get the same kind of fix. In the order of
    /// their first nodes.
    fn shared_changes(&self, keep: impl Fn(&Change) -> bool) -> Vec<SharedChanges<'_>> {
        let mut by_kind: BTreeMap<_, Vec<usize>> = BTreeMap::new();
        for (index, NodeReport { node, .. }) in self.nodes.iter().enumerate() {
            let set = self.labels.get(index).map(|label| &label.set);
            by_kind.entry((node.platform(), node.kind(), set)).or_default().push(index);
        }
        let shared =
            |indexes: Vec<usize>| shared_changes(|index| self.nodes[index].differences(), &indexes, &keep);
        let mut groups: Vec<_> = by_kind.into_values().flat_map(shared).collect();
        groups.sort_by_key(|group| group.node_indexes[0]);
        groups
    }

    fn totals(&self) -> DriftTotals {
        DriftTotals::new(self.nodes, self.deny_expected)
    }
}

/// The wanted value, marked if it is a default.
fn format_wanted_value(difference: &Change) -> String {
    let is_setting = matches!(difference.subject, Subject::Setting(_));
    match &difference.wanted {
        value @ ComparedValue::Setting { .. } if is_setting && difference.class == ChangeClass::NotInSpec => {
            format!("{value} (default)")
        }
        value => value.to_string(),
    }
}

/// A line for each warning about the baseline or a server version. With `verbose`, a version also gets its details.
///
/// Metrics are written from cron, which mails whatever is printed. So they come without the warning about vulnerabilities,
/// which would be the same at each run.
pub fn warnings(report: &DriftReport<'_>, format: LiveFormat, verbose: bool) -> String {
    let baseline = report.baseline.iter().flat_map(|baseline| {
        baseline.diagnostics.iter().filter_map(|diagnostic| {
            let location = baseline.sources.locate(diagnostic.span()?);
            Some(format!("warning: {}:{}: {}\n", location.file, location.start.line, diagnostic.title))
        })
    });
    let mut text: String = baseline.collect();
    for warning in report.version_warnings {
        if format == LiveFormat::Prometheus && warning.rule.is_lint() {
            continue;
        }
        text.extend(["warning: ", &warning.title, "\n"]);
        if verbose {
            for detail in warning.notes.iter().chain(warning.help.iter().map(|help| &help.text)) {
                text.extend(["  ", detail, "\n"]);
            }
        }
    }
    text
}
