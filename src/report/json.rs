//! Findings as JSON, for programs. `docs/json.md` describes the document. Raise [`VERSION`] with every change that could
//! break a reader.

use serde::Serialize;

use super::{Counts, Options};
use crate::diagnostic::{Certainty, Diagnostic, Diagnostics, Fix, Place, Redaction, Sources, Span, clamp};
use crate::spec::edits::{self, Change};

/// The name of the format, in the field `format`.
pub const FORMAT: &str = "cachewright.findings";
/// The version of the format, in the field `version`.
pub const VERSION: u32 = 1;

/// The findings in one spec.
#[derive(Debug, Clone, Copy)]
pub struct Report<'a> {
    /// The findings.
    pub findings: &'a Diagnostics,
    /// The texts of the spec.
    pub sources: &'a Sources,
    /// As [`Options::redact`].
    pub redact: &'a [Span],
}

/// Writes the document for one spec. Ignores [`Options::color`].
pub fn render(findings: &Diagnostics, sources: &Sources, options: &Options) -> String {
    render_all(&[Report { findings, sources, redact: options.redact }], &[])
}

/// Writes one document for several specs, in their order, and for what `--fix` has fixed in them. A finding in a layer
/// that several specs extend appears once for each.
pub fn render_all(reports: &[Report<'_>], fixed: &[Report<'_>]) -> String {
    let counts = reports.iter().map(|report| Counts::of(report.findings));
    let (errors, warnings) = counts
        .fold((0, 0), |(errors, warnings), counts| (errors + counts.errors, warnings + counts.warnings));
    let document = Document {
        format: FORMAT,
        version: VERSION,
        findings: listed(reports),
        fixed: listed(fixed),
        summary: SummaryJson { errors, warnings },
    };
    text(&document)
}

/// Writes a document. Characters that [`printable`](crate::escape::printable) would replace are escaped, so that readers get
/// them.
pub(super) fn text(document: &impl Serialize) -> String {
    // Strings and numbers always serialize.
    let json = serde_json::to_string_pretty(document).unwrap_or_else(|error| error.to_string());
    crate::escape::json(&json) + "\n"
}

fn listed(reports: &[Report<'_>]) -> Vec<FindingJson> {
    reports.iter().flat_map(findings).collect()
}

/// The findings of one spec as their fields.
pub(super) fn findings(report: &Report<'_>) -> Vec<FindingJson> {
    let reader = Reader { sources: report.sources, redaction: Redaction::new(report.sources, report.redact) };
    report.findings.iter().map(|finding| reader.finding(finding)).collect()
}

#[derive(Serialize)]
struct Document {
    format: &'static str,
    version: u32,
    findings: Vec<FindingJson>,
    fixed: Vec<FindingJson>,
    summary: SummaryJson,
}

#[derive(Serialize)]
struct SummaryJson {
    errors: usize,
    warnings: usize,
}

#[derive(Serialize)]
pub(super) struct FindingJson {
    rule: &'static str,
    level: &'static str,
    pub(super) message: String,
    place: PlaceKind,
    pub(super) file: String,
    pub(super) line: Option<usize>,
    pub(super) column: Option<usize>,
    pub(super) end_line: Option<usize>,
    pub(super) end_column: Option<usize>,
    label: Option<String>,
    pub(super) related: Vec<RelatedJson>,
    pub(super) help: Vec<String>,
    notes: Vec<String>,
    fix: Option<FixJson>,
    certainty: Option<&'static str>,
    pub(super) edits: Vec<FixJson>,
    deployment: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum PlaceKind {
    Source,
    Output,
    Named,
}

#[derive(Serialize)]
pub(super) struct RelatedJson {
    #[serde(flatten)]
    pub(super) place: Extent,
    pub(super) label: String,
}

#[derive(Serialize)]
pub(super) struct FixJson {
    #[serde(flatten)]
    pub(super) place: Extent,
    pub(super) replacement: String,
}

/// The start and end of a span.
#[derive(Serialize)]
pub(super) struct Extent {
    pub(super) file: String,
    pub(super) line: usize,
    pub(super) column: usize,
    pub(super) end_line: usize,
    pub(super) end_column: usize,
}

struct Reader<'a> {
    sources: &'a Sources,
    redaction: Redaction,
}

impl Reader<'_> {
    fn finding(&self, finding: &Diagnostic) -> FindingJson {
        let mut json = FindingJson {
            rule: finding.rule.name,
            level: finding.level.name(),
            message: self.text(&finding.title),
            place: PlaceKind::Named,
            file: String::new(),
            line: None,
            column: None,
            end_line: None,
            end_column: None,
            label: finding.label.as_deref().map(|label| self.text(label)),
            related: finding
                .related
                .iter()
                .map(|related| self.related(related.span, &related.label))
                .collect(),
            help: finding
                .help
                .iter()
                .map(|help| self.text(&super::help::render(help, finding.syntax(self.sources))))
                .collect(),
            notes: finding.notes.iter().map(|note| self.text(note)).collect(),
            fix: None,
            certainty: None,
            edits: Vec::new(),
            deployment: finding.owner.as_ref().map(|owner| owner.name().clone()),
        };
        if let Some(fix) = &finding.fix {
            self.fix(fix, &mut json);
        }
        match &finding.place {
            Place::Span(span) => {
                let extent = self.extent(*span);
                json.place = PlaceKind::Source;
                json.file = extent.file;
                json.line = Some(extent.line);
                json.column = Some(extent.column);
                json.end_line = Some(extent.end_line);
                json.end_column = Some(extent.end_column);
            }
            Place::Output { path, line } => {
                json.place = PlaceKind::Output;
                json.file = self.text(path);
                json.line = Some(*line);
            }
            Place::Named(name) | Place::Server { address: name, .. } => json.file = self.text(name),
        }
        json
    }

    fn related(&self, span: Span, label: &str) -> RelatedJson {
        RelatedJson { place: self.extent(span), label: self.text(label) }
    }

    /// Adds a fix, unless one of its edits cannot be located in the text.
    fn fix(&self, fix: &Fix, json: &mut FindingJson) {
        let changes: Option<Vec<_>> =
            fix.edits.iter().map(|edit| edits::resolve(edit, self.sources)).collect();
        let Some(changes) = changes else { return };
        json.certainty = Some(match fix.certainty {
            Certainty::Sure => "sure",
            Certainty::Guess => "guess",
        });
        json.edits = changes.iter().map(|change| self.edit(change)).collect();
        if let [change] = changes.as_slice() {
            json.fix = Some(self.edit(change));
        }
    }

    fn edit(&self, change: &Change) -> FixJson {
        let span = Sources::span(change.source, change.range.clone());
        FixJson { place: self.extent(span), replacement: self.text(&change.text) }
    }

    fn extent(&self, span: Span) -> Extent {
        let source = self.sources.get(span.source);
        let range = clamp(source, span);
        let place = |byte: usize| source.line_column(u32::try_from(byte).unwrap_or(u32::MAX));
        let (start, end) = (place(range.start), place(range.end));
        Extent {
            file: source.name.clone(),
            line: start.line,
            column: start.column,
            end_line: end.line,
            end_column: end.column,
        }
    }

    fn text(&self, text: &str) -> String {
        self.redaction.message(text).into_owned()
    }
}
