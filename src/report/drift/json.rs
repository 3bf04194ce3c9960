//! Drift as JSON, for programs. `docs/drift.md` describes the document. Raise [`VERSION`] with every change that could
//! break a reader.

use serde::Serialize;

use super::Report;
use super::advice::advice;
use super::fix::Fix;
use crate::change::{Accepted, Change, NodeReport, Side, Standing};
use crate::diagnostic::{Sources, Span};
use crate::report::json;

/// The name of the format, in the field `format`.
const FORMAT: &str = "cachewright.drift";
/// The version of the format, in the field `version`.
const VERSION: u32 = 2;

pub(super) fn render(report: &Report<'_>) -> String {
    let tally = report.tally();
    let document = Document {
        format: FORMAT,
        version: VERSION,
        spec: &report.model.name,
        asked_at: report.asked_at,
        nodes: (0..report.nodes.len()).map(|at| node(report, at)).collect(),
        baseline: report.baseline.map(|baseline| BaselineJson {
            file: baseline.name,
            remarks: baseline
                .diagnostics
                .iter()
                .map(|diagnostic| RemarkJson {
                    problem: diagnostic.rule.name.trim_start_matches("baseline-"),
                    message: &diagnostic.title,
                    place: diagnostic.span().map(|span| place(baseline.sources, span)),
                })
                .collect(),
        }),
        summary: SummaryJson {
            nodes: tally.nodes,
            unobserved: tally.unobserved,
            drifted: tally.drifted,
            drift: tally.drift,
            moved: tally.moved,
            unreadable: tally.unreadable,
            accepted: tally.accepted,
        },
    };
    json::text(&document)
}

fn node<'a>(report: &Report<'a>, at: usize) -> NodeJson<'a> {
    let NodeReport { node, outcome, accepted: known } = &report.nodes[at];
    let route = report.routes.get(at);
    let error = outcome.as_ref().err().map(|error| ErrorJson {
        kind: error.kind().name(),
        message: error.to_string(),
        help: route.map(|route| advice(error, route)),
    });
    NodeJson {
        deployment: node.group(),
        node: node.id().to_string(),
        host: &report.model.host(node.host()).name.value,
        address: route.map(|route| route.address.to_string()),
        via: route.and_then(|route| route.via.as_ref()).map(ToString::to_string),
        observed: outcome.is_ok(),
        error,
        differences: report.nodes[at].differences().iter().map(|one| difference(report, at, one)).collect(),
        accepted: known.iter().map(|one| accepted(report, at, one)).collect(),
    }
}

fn difference<'a>(report: &Report<'a>, at: usize, one: &'a Change) -> DifferenceJson<'a> {
    DifferenceJson {
        subject: SubjectJson { kind: one.subject.kind(), name: one.subject.name() },
        class: one.class.name(),
        drift: one.class.counts(report.deny_moved),
        wanted: side(&one.wanted),
        live: side(&one.live),
        fix: Fix::of(report, &[at], one).map(|fix| FixJson { kind: fix.kind, text: fix.text() }),
        note: one.note.as_deref(),
        standing: one.standing.map(Standing::name),
        place: one.span.map(|span| place(report.sources, span)),
    }
}

fn accepted<'a>(report: &Report<'a>, at: usize, one: &'a Accepted) -> AcceptedJson<'a> {
    AcceptedJson {
        difference: DifferenceJson { drift: false, ..difference(report, at, &one.difference) },
        reason: &one.reason,
        until: one.until.to_string(),
    }
}

fn side(side: &Side) -> SideJson<'_> {
    match side {
        Side::Text(text) => SideJson { kind: "text", text: Some(text) },
        Side::Secret => SideJson { kind: "secret", text: None },
        Side::Absent => SideJson { kind: "absent", text: None },
        Side::Unknown => SideJson { kind: "unknown", text: None },
    }
}

fn place(sources: &Sources, span: Span) -> PlaceJson<'_> {
    let place = sources.locate(span);
    PlaceJson { file: place.file, line: place.at.line, column: place.at.column }
}

#[derive(Serialize)]
struct Document<'a> {
    format: &'static str,
    version: u32,
    spec: &'a str,
    asked_at: u64,
    nodes: Vec<NodeJson<'a>>,
    baseline: Option<BaselineJson<'a>>,
    summary: SummaryJson,
}

#[derive(Serialize)]
struct NodeJson<'a> {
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
    wanted: SideJson<'a>,
    live: SideJson<'a>,
    fix: Option<FixJson>,
    note: Option<&'a str>,
    standing: Option<&'static str>,
    place: Option<PlaceJson<'a>>,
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
struct SideJson<'a> {
    kind: &'static str,
    text: Option<&'a str>,
}

#[derive(Serialize)]
struct FixJson {
    kind: &'static str,
    text: String,
}

#[derive(Serialize)]
struct PlaceJson<'a> {
    file: &'a str,
    line: usize,
    column: usize,
}

#[derive(Serialize)]
struct BaselineJson<'a> {
    file: &'a str,
    remarks: Vec<RemarkJson<'a>>,
}

#[derive(Serialize)]
struct RemarkJson<'a> {
    problem: &'static str,
    message: &'a str,
    place: Option<PlaceJson<'a>>,
}

#[derive(Serialize)]
struct SummaryJson {
    nodes: usize,
    unobserved: usize,
    drifted: usize,
    drift: usize,
    moved: usize,
    unreadable: usize,
    accepted: usize,
}
