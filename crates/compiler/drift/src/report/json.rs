//! Drift as JSON, for programs. `docs/json.md` describes the document. Raise [`VERSION`] with every change that could
//! break a reader.

use cachewright_change::Change;
use cachewright_change::report::json::{DifferenceJson, PlaceJson};
use cachewright_change::running::{AcceptedChange, NodeReport};
use cachewright_diagnostic::output::json;
use cachewright_live::advice::advice;
use serde::Serialize;

use super::DriftReport;
use super::fix::DriftFix;
use crate::DriftTotals;

const FORMAT: &str = "cachewright.drift";
const VERSION: u32 = 4;
const ENVIRONMENTS_FORMAT: &str = "cachewright.drift-environments";
const ENVIRONMENTS_VERSION: u32 = 1;

pub(super) fn render(reports: &[DriftReport<'_>]) -> String {
    match reports {
        [report] if report.environment.is_none() => json::to_pretty_json(&document(report)),
        _ => json::to_pretty_json(&EnvironmentsDocument {
            format: ENVIRONMENTS_FORMAT,
            version: ENVIRONMENTS_VERSION,
            environments: reports.iter().map(document).collect(),
            summary: summary(super::totals(reports)),
        }),
    }
}

fn summary(totals: DriftTotals) -> DriftSummaryJson {
    DriftSummaryJson {
        nodes: totals.nodes,
        unchecked: totals.unchecked_nodes,
        drifted: totals.drifted_nodes,
        drift: totals.differences,
        expected: totals.expected_changes,
        unreadable: totals.unreadable_items,
        skipped: totals.skipped_items,
        accepted: totals.accepted_differences,
        severities: totals
            .severities()
            .map(|(severity, count)| (severity.name().to_owned(), count.into()))
            .collect(),
    }
}

fn document<'a>(report: &DriftReport<'a>) -> DriftDocument<'a> {
    DriftDocument {
        format: FORMAT,
        version: VERSION,
        file: report.environment,
        spec: &report.model.name,
        asked_at: report.queried_at,
        nodes: (0..report.nodes.len()).map(|index| node(report, index)).collect(),
        steps: &report.steps.json,
        baseline: report.baseline.map(|baseline| BaselineJson {
            file: baseline.name,
            remarks: baseline
                .diagnostics
                .iter()
                .map(|diagnostic| BaselineWarningJson {
                    rule: diagnostic.rule.name,
                    message: &diagnostic.title,
                    place: diagnostic.span().map(|span| PlaceJson::new(baseline.sources, span)),
                })
                .collect(),
        }),
        summary: summary(report.totals()),
    }
}

fn node<'a>(report: &DriftReport<'a>, index: usize) -> DriftNodeJson<'a> {
    let NodeReport { node, outcome, accepted: accepted_changes, .. } = &report.nodes[index];
    let connection = report.connections.get(index);
    let error = outcome.as_ref().err().map(|error| ErrorJson {
        kind: error.kind().name(),
        message: error.to_string(),
        help: connection.map(|connection| advice(error, connection)),
    });
    DriftNodeJson {
        deployment: report.deployment_name(index),
        node: report.node_id(index),
        // Without a spec, hosts have no names.
        host: match connection {
            Some(connection) if !report.has_spec() => &connection.address.host,
            _ => &report.model.host(node.host()).name.value,
        },
        address: connection.map(|connection| connection.address.to_string()),
        via: connection.and_then(|connection| connection.address_override.as_ref()).map(ToString::to_string),
        observed: outcome.is_ok(),
        error,
        differences: report.nodes[index]
            .differences()
            .iter()
            .map(|change| difference(report, index, change))
            .collect(),
        accepted: accepted_changes.iter().map(|change| accepted(report, index, change)).collect(),
    }
}

fn difference<'a>(report: &DriftReport<'a>, index: usize, change: &'a Change) -> DriftJson<'a> {
    DriftJson {
        difference: DifferenceJson::new(change, report.sources),
        drift: report.is_drift(change),
        severity: change.severity.name(),
        fix: DriftFix::new(report, &[index], change).map(|fix| FixJson { kind: fix.kind, text: fix.text() }),
    }
}

fn accepted<'a>(report: &DriftReport<'a>, index: usize, change: &'a AcceptedChange) -> AcceptedJson<'a> {
    AcceptedJson {
        difference: DriftJson { drift: false, ..difference(report, index, &change.difference) },
        reason: &change.reason,
        until: change.until.to_string(),
    }
}

#[derive(Serialize)]
struct EnvironmentsDocument<'a> {
    format: &'static str,
    version: u32,
    environments: Vec<DriftDocument<'a>>,
    summary: DriftSummaryJson,
}

#[derive(Serialize)]
struct DriftDocument<'a> {
    format: &'static str,
    version: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<&'a str>,
    spec: &'a str,
    asked_at: u64,
    nodes: Vec<DriftNodeJson<'a>>,
    steps: &'a [serde_json::Value],
    baseline: Option<BaselineJson<'a>>,
    summary: DriftSummaryJson,
}

#[derive(Serialize)]
struct DriftNodeJson<'a> {
    deployment: String,
    node: String,
    host: &'a str,
    address: Option<String>,
    /// The address that was used in place of `address`, from `--via`.
    via: Option<String>,
    observed: bool,
    error: Option<ErrorJson>,
    differences: Vec<DriftJson<'a>>,
    accepted: Vec<AcceptedJson<'a>>,
}

#[derive(Serialize)]
struct ErrorJson {
    kind: &'static str,
    message: String,
    help: Option<String>,
}

#[derive(Serialize)]
struct DriftJson<'a> {
    #[serde(flatten)]
    difference: DifferenceJson<'a>,
    /// Whether the difference counts as drift.
    drift: bool,
    severity: &'static str,
    fix: Option<FixJson>,
}

#[derive(Serialize)]
struct AcceptedJson<'a> {
    difference: DriftJson<'a>,
    reason: &'a str,
    until: String,
}

#[derive(Serialize)]
struct FixJson {
    kind: &'static str,
    text: String,
}

#[derive(Serialize)]
struct BaselineJson<'a> {
    file: &'a str,
    remarks: Vec<BaselineWarningJson<'a>>,
}

#[derive(Serialize)]
struct BaselineWarningJson<'a> {
    rule: &'static str,
    message: &'a str,
    place: Option<PlaceJson<'a>>,
}

#[derive(Serialize)]
struct DriftSummaryJson {
    nodes: usize,
    unchecked: usize,
    drifted: usize,
    drift: usize,
    expected: usize,
    unreadable: usize,
    skipped: usize,
    accepted: usize,
    severities: serde_json::Map<String, serde_json::Value>,
}
