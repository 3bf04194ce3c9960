//! Drift as JSON, for programs. `docs/drift.md` describes the document. Raise [`VERSION`] with every change that could
//! break a reader.

use cachewright_diagnostic::output::json;
use cachewright_diagnostic::{Sources, Span};
use cachewright_live::advice::advice;
use serde::Serialize;

use super::DriftReport;
use super::fix::DriftFix;
use crate::change::{Change, ComparedValue, NodeReport};
use crate::drift::baseline::AcceptedChange;

const FORMAT: &str = "cachewright.drift";
const VERSION: u32 = 3;

pub(super) fn render(report: &DriftReport<'_>) -> String {
    let totals = report.totals();
    let document = DriftDocument {
        format: FORMAT,
        version: VERSION,
        spec: &report.model.name,
        asked_at: report.queried_at,
        nodes: (0..report.nodes.len()).map(|index| node(report, index)).collect(),
        steps: crate::plan::report::json(report.steps),
        baseline: report.baseline.map(|baseline| BaselineJson {
            file: baseline.name,
            remarks: baseline
                .diagnostics
                .iter()
                .map(|diagnostic| BaselineWarningJson {
                    problem: diagnostic.rule.name.trim_start_matches("baseline-"),
                    message: &diagnostic.title,
                    place: diagnostic.span().map(|span| location(baseline.sources, span)),
                })
                .collect(),
        }),
        summary: DriftSummaryJson {
            nodes: totals.nodes,
            unobserved: totals.unchecked_nodes,
            drifted: totals.drifted_nodes,
            drift: totals.differences,
            moved: totals.expected_changes,
            unreadable: totals.unreadable_items,
            accepted: totals.accepted_differences,
        },
    };
    json::to_pretty_json(&document)
}

fn node<'a>(report: &DriftReport<'a>, index: usize) -> DriftNodeJson<'a> {
    let NodeReport { node, outcome, accepted: accepted_changes } = &report.nodes[index];
    let connection = report.connections.get(index);
    let error = outcome.as_ref().err().map(|error| ErrorJson {
        kind: error.kind().name(),
        message: error.to_string(),
        help: connection.map(|connection| advice(error, connection)),
    });
    DriftNodeJson {
        deployment: node.group_dir(),
        node: node.id().to_string(),
        host: &report.model.host(node.host()).name.value,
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

fn difference<'a>(report: &DriftReport<'a>, index: usize, change: &'a Change) -> DifferenceJson<'a> {
    DifferenceJson {
        subject: SubjectJson { kind: change.subject.kind(), name: change.subject.name() },
        class: change.class.name(),
        drift: change.class.counts_as_drift(report.deny_expected),
        wanted: value(&change.wanted),
        live: value(&change.live),
        fix: DriftFix::new(report, &[index], change).map(|fix| FixJson { kind: fix.kind, text: fix.text() }),
        note: change.note.as_deref(),
        place: change.span.map(|span| location(report.sources, span)),
    }
}

fn accepted<'a>(report: &DriftReport<'a>, index: usize, change: &'a AcceptedChange) -> AcceptedJson<'a> {
    AcceptedJson {
        difference: DifferenceJson { drift: false, ..difference(report, index, &change.difference) },
        reason: &change.reason,
        until: change.until.to_string(),
    }
}

fn value(value: &ComparedValue) -> ValueJson<'_> {
    match value {
        ComparedValue::Text(text) => ValueJson { kind: "text", text: Some(text) },
        ComparedValue::Secret | ComparedValue::Reference(_) => ValueJson { kind: "secret", text: None },
        ComparedValue::Primary => ValueJson { kind: "text", text: Some("primary") },
        ComparedValue::Absent => ValueJson { kind: "absent", text: None },
        ComparedValue::Unknown => ValueJson { kind: "unknown", text: None },
    }
}

fn location(sources: &Sources, span: Span) -> LocationJson<'_> {
    let location = sources.locate(span);
    LocationJson { file: location.file, line: location.start.line, column: location.start.column }
}

#[derive(Serialize)]
struct DriftDocument<'a> {
    format: &'static str,
    version: u32,
    spec: &'a str,
    asked_at: u64,
    nodes: Vec<DriftNodeJson<'a>>,
    steps: Vec<crate::plan::report::StepJson<'a>>,
    baseline: Option<BaselineJson<'a>>,
    summary: DriftSummaryJson,
}

#[derive(Serialize)]
struct DriftNodeJson<'a> {
    deployment: String,
    node: String,
    host: &'a str,
    address: Option<String>,
    via: Option<String>,
    observed: bool,
    error: Option<ErrorJson>,
    differences: Vec<DifferenceJson<'a>>,
    accepted: Vec<AcceptedJson<'a>>,
}

#[derive(Serialize)]
struct ErrorJson {
    kind: &'static str,
    message: String,
    help: Option<String>,
}

#[derive(Serialize)]
struct DifferenceJson<'a> {
    subject: SubjectJson<'a>,
    class: &'static str,
    drift: bool,
    wanted: ValueJson<'a>,
    live: ValueJson<'a>,
    fix: Option<FixJson>,
    note: Option<&'a str>,
    place: Option<LocationJson<'a>>,
}

#[derive(Serialize)]
struct AcceptedJson<'a> {
    difference: DifferenceJson<'a>,
    reason: &'a str,
    until: String,
}

#[derive(Serialize)]
struct SubjectJson<'a> {
    kind: &'static str,
    name: Option<&'a str>,
}

#[derive(Serialize)]
struct ValueJson<'a> {
    kind: &'static str,
    text: Option<&'a str>,
}

#[derive(Serialize)]
struct FixJson {
    kind: &'static str,
    text: String,
}

#[derive(Serialize)]
struct LocationJson<'a> {
    file: &'a str,
    line: usize,
    column: usize,
}

#[derive(Serialize)]
struct BaselineJson<'a> {
    file: &'a str,
    remarks: Vec<BaselineWarningJson<'a>>,
}

#[derive(Serialize)]
struct BaselineWarningJson<'a> {
    problem: &'static str,
    message: &'a str,
    place: Option<LocationJson<'a>>,
}

#[derive(Serialize)]
struct DriftSummaryJson {
    nodes: usize,
    unobserved: usize,
    drifted: usize,
    drift: usize,
    moved: usize,
    unreadable: usize,
    accepted: usize,
}
