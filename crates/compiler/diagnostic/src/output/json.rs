//! Diagnostics as JSON, for programs. `docs/json.md` describes the document. Raise `VERSION` with every change that could
//! break a reader.

use serde::Serialize;

use super::LevelCounts;
use crate::edits::TextEdit;
use crate::{Applicability, Diagnostic, Diagnostics, Fix, Location, Sources, Span, clamp_span, edits};

pub(crate) const FORMAT: &str = "cachewright.findings";
pub(crate) const VERSION: u32 = 1;

/// The diagnostics of one spec, with what is needed to print them.
#[derive(Debug, Clone, Copy)]
pub struct CheckReport<'a> {
    pub diagnostics: &'a Diagnostics,
    pub sources: &'a Sources,
}

/// Writes the document for one spec.
pub fn render(diagnostics: &Diagnostics, sources: &Sources) -> String {
    let fixed = [];
    let servers: [(); 0] = [];
    let silenced = 0;
    render_all(&[CheckReport { diagnostics, sources }], &fixed, &servers, silenced)
}

/// Writes one document for several specs, in their order, and for what `--fix` has fixed in them. A diagnostic in a layer
/// that several specs extend appears once for each.
pub fn render_all(
    reports: &[CheckReport<'_>],
    fixed: &[CheckReport<'_>],
    servers: &[impl Serialize],
    silenced: usize,
) -> String {
    let levels =
        reports.iter().flat_map(|report| report.diagnostics.iter()).map(|diagnostic| diagnostic.level);
    let LevelCounts { errors, warnings, .. } = LevelCounts::from_levels(levels);
    let document = CheckDocument {
        format: FORMAT,
        version: VERSION,
        findings: all_diagnostics(reports),
        fixed: all_diagnostics(fixed),
        servers,
        summary: CheckSummaryJson { errors, warnings, silenced },
    };
    to_pretty_json(&document)
}

/// Serializes a document, escaping the characters that [`sanitize_output`](crate::escape::sanitize_output) would
/// otherwise replace.
pub fn to_pretty_json(document: &impl Serialize) -> String {
    // Strings and numbers always serialize.
    let json = serde_json::to_string_pretty(document).unwrap_or_else(|error| error.to_string());
    crate::escape::json(&json) + "\n"
}

fn all_diagnostics(reports: &[CheckReport<'_>]) -> Vec<DiagnosticJson> {
    reports.iter().flat_map(diagnostics).collect()
}

pub(crate) fn diagnostics(report: &CheckReport<'_>) -> Vec<DiagnosticJson> {
    let resolver = SpanResolver { sources: report.sources };
    report.diagnostics.iter().map(|diagnostic| resolver.diagnostic(diagnostic)).collect()
}

#[derive(Serialize)]
struct CheckDocument<'a, Server> {
    format: &'static str,
    version: u32,
    findings: Vec<DiagnosticJson>,
    fixed: Vec<DiagnosticJson>,
    servers: &'a [Server],
    summary: CheckSummaryJson,
}

#[derive(Serialize)]
struct CheckSummaryJson {
    errors: usize,
    warnings: usize,
    silenced: usize,
}

#[derive(Serialize)]
pub struct DiagnosticJson {
    rule: &'static str,
    level: &'static str,
    pub message: String,
    place: LocationKind,
    pub file: String,
    pub line: Option<usize>,
    pub column: Option<usize>,
    pub end_line: Option<usize>,
    pub end_column: Option<usize>,
    label: Option<String>,
    pub related: Vec<RelatedJson>,
    pub help: Vec<String>,
    notes: Vec<String>,
    /// The only one of `edits`. `None` if there are none or several.
    fix: Option<EditJson>,
    /// `sure` for a safe fix, `guess` for any other.
    certainty: Option<&'static str>,
    pub edits: Vec<EditJson>,
    deployment: Option<String>,
    /// `deployment`, and all others that have this finding.
    deployments: Vec<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum LocationKind {
    Source,
    Output,
    Named,
}

#[derive(Serialize)]
pub struct RelatedJson {
    #[serde(flatten)]
    pub range: RangeJson,
    pub label: String,
}

#[derive(Serialize)]
pub struct EditJson {
    #[serde(flatten)]
    pub range: RangeJson,
    pub replacement: String,
}

/// The start and end of a span.
#[derive(Serialize)]
pub struct RangeJson {
    pub file: String,
    pub line: usize,
    pub column: usize,
    pub end_line: usize,
    pub end_column: usize,
}

/// Converts diagnostics to their JSON form, in which spans are files, lines and columns.
struct SpanResolver<'a> {
    sources: &'a Sources,
}

impl SpanResolver<'_> {
    fn diagnostic(&self, diagnostic: &Diagnostic) -> DiagnosticJson {
        let mut json = DiagnosticJson {
            rule: diagnostic.rule.name,
            level: diagnostic.level.name(),
            message: diagnostic.title.clone(),
            place: LocationKind::Named,
            file: String::new(),
            line: None,
            column: None,
            end_line: None,
            end_column: None,
            label: diagnostic.label.clone(),
            related: diagnostic
                .related
                .iter()
                .map(|related| self.related(related.span, &related.label))
                .collect(),
            help: diagnostic
                .help
                .iter()
                .map(|help| super::help::render_for(help, diagnostic, self.sources))
                .collect(),
            notes: diagnostic.notes.clone(),
            fix: None,
            certainty: None,
            edits: Vec::new(),
            deployment: diagnostic.owner.as_ref().map(|owner| owner.name().clone()),
            deployments: diagnostic.owners().map(|owner| owner.name().clone()).collect(),
        };
        if let Some(fix) = &diagnostic.fix {
            self.fix(fix, &mut json);
        }
        match &diagnostic.location {
            Location::Span(span) => {
                let range = self.range(*span);
                json.place = LocationKind::Source;
                json.file = range.file;
                json.line = Some(range.line);
                json.column = Some(range.column);
                json.end_line = Some(range.end_line);
                json.end_column = Some(range.end_column);
            }
            Location::Output { path, line } => {
                json.place = LocationKind::Output;
                json.file.clone_from(path);
                json.line = Some(*line);
            }
            Location::Named(name) | Location::Server { address: name, .. } => json.file.clone_from(name),
        }
        json
    }

    fn related(&self, span: Span, label: &str) -> RelatedJson {
        RelatedJson { range: self.range(span), label: label.to_owned() }
    }

    /// Adds a fix, unless one of its edits cannot be located in the text.
    fn fix(&self, fix: &Fix, json: &mut DiagnosticJson) {
        let changes: Option<Vec<_>> =
            fix.edits.iter().map(|edit| edits::resolve(edit, self.sources)).collect();
        let Some(changes) = changes else { return };
        json.certainty = Some(match fix.applicability {
            Applicability::Safe => "sure",
            Applicability::Unsafe => "guess",
        });
        json.edits = changes.iter().map(|change| self.edit(change)).collect();
        if let [change] = changes.as_slice() {
            json.fix = Some(self.edit(change));
        }
    }

    fn edit(&self, change: &TextEdit) -> EditJson {
        let span = Sources::span(change.source, change.range.clone());
        EditJson { range: self.range(span), replacement: change.text.clone() }
    }

    fn range(&self, span: Span) -> RangeJson {
        let source = self.sources.get(span.source);
        let range = clamp_span(source, span);
        let position = |byte: usize| source.line_column(u32::try_from(byte).unwrap_or(u32::MAX));
        let start = position(range.start);
        let end = position(range.end);
        RangeJson {
            file: source.name.clone(),
            line: start.line,
            column: start.column,
            end_line: end.line,
            end_column: end.column,
        }
    }
}
