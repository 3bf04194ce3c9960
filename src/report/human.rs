//! Findings as messages that show the source, for people.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;

use annotate_snippets::{AnnotationKind, Group, Level as Severity, Origin, Renderer, Snippet};

use super::excerpt::Excerpt;
use super::json::Report;
use super::{Counts, Options, messages};
use crate::diagnostic::{
    Diagnostic, Diagnostics, Edit, Level, Place, Redaction, SourceId, Sources, Span, clamp, counted,
};
use crate::escape::{visible, visible_line};
use crate::spec::edits::{self, Change};

/// Wider than any line of an [`Excerpt`]. Excerpts cut lines themselves: the renderer knows nothing about secrets, and
/// shows cuts in another way.
const RENDERER_WIDTH: usize = 10_000;

/// The longest text, in characters, that the description of a fix quotes.
const LONGEST_QUOTE: usize = 60;

/// Writes each finding as a message, with an empty line after it, and then [`summary`]. Empty without findings.
pub fn render(findings: &Diagnostics, sources: &Sources, options: &Options) -> String {
    if findings.is_empty() {
        return String::new();
    }
    let writer = Writer::new(sources, options);
    let mut out = String::new();
    for finding in findings.iter() {
        out.push_str(&writer.message(finding));
        out.push_str("\n\n");
    }
    out.push_str(&summary(findings, sources));
    out
}

/// The text of each finding without the source: the title, then a line for each help and each note.
pub(super) fn plain(findings: &Diagnostics, sources: &Sources, options: &Options) -> Vec<String> {
    let writer = Writer::new(sources, options);
    let text = |finding: &Diagnostic| {
        let help = writer.help(finding).into_iter().map(|help| format!("help: {help}"));
        let notes = finding.notes.iter().map(|note| format!("note: {}", writer.safe(note)));
        let lines = std::iter::once(writer.safe_line(&finding.title)).chain(help).chain(notes);
        lines.collect::<Vec<_>>().join("\n")
    };
    findings.iter().map(text).collect()
}

/// Two lines: how many findings in how many files, and where to read more.
pub fn summary(findings: &Diagnostics, sources: &Sources) -> String {
    let files: BTreeSet<&str> = findings
        .iter()
        .map(|finding| match &finding.place {
            Place::Span(span) => sources.get(span.source).name.as_str(),
            Place::Output { path, .. } => path,
            Place::Named(name) | Place::Server { address: name, .. } => name,
        })
        .collect();
    let rules: BTreeSet<&str> = findings.iter().map(|finding| finding.rule.name).collect();
    let rule = match rules.first() {
        Some(rule) if rules.len() == 1 => rule,
        _ => "RULE",
    };
    format!(
        "{} in {}\nrun `cachewright explain {rule}` for more\n",
        Counts::of(findings).text(),
        counted(files.len(), "file"),
    )
}

/// A line for each finding that was fixed.
pub fn fixed_lines(findings: &Diagnostics, sources: &Sources, options: &Options) -> String {
    let redaction = Redaction::new(sources, options.redact);
    let line = |finding: &Diagnostic| {
        let place = finding.span().map_or_else(String::new, |span| {
            let place = sources.locate(span);
            format!("{}:{}: ", visible_line(place.file), place.at.line)
        });
        let title = redaction.message(&finding.title);
        format!("fixed {place}{} ({})\n", visible_line(&title), finding.rule.name)
    };
    findings.iter().map(line).collect()
}

/// The line for a spec without findings. It says how much was checked, to show that the spec was not empty.
pub fn clean_line(name: &str, deployments: usize, nodes: usize) -> String {
    format!(
        "{}: {}, {}: no findings\n",
        visible_line(name),
        counted(deployments, "deployment"),
        counted(nodes, "node")
    )
}

/// The line for a file that is checked as a part of the specs that extend it.
pub fn layer_line(name: &str, specs: &[Cow<'_, str>]) -> String {
    let specs = specs.join(", ");
    format!("{}: only a layer, checked as part of {}\n", visible_line(name), visible_line(&specs))
}

/// The line below the reports of several specs. A finding in a layer that they share counts once.
pub fn total_line(reports: &[Report<'_>]) -> String {
    let messages = messages::unique(reports.iter().flat_map(messages::resolve));
    let errors = messages.iter().filter(|message| message.level == Level::Error).count();
    let counts = Counts { errors, warnings: messages.len() - errors };
    let bad = reports.iter().filter(|report| !report.findings.is_empty()).count();
    let place = if bad == 0 { String::new() } else { format!(" in {bad} of them") };
    format!("{} checked: {}{place}\n", counted(reports.len(), "spec"), counts.text())
}

/// A marked place of a finding.
struct Mark<'a> {
    span: Span,
    kind: AnnotationKind,
    label: Option<&'a str>,
}

/// What all messages of a report need.
struct Writer<'a> {
    sources: &'a Sources,
    redaction: Redaction,
    renderer: Renderer,
}

impl<'a> Writer<'a> {
    fn new(sources: &'a Sources, options: &Options) -> Self {
        let renderer = if options.color { Renderer::styled() } else { Renderer::plain() };
        let redaction = Redaction::new(sources, options.redact);
        Writer { sources, redaction, renderer: renderer.term_width(RENDERER_WIDTH) }
    }

    /// What to do about a finding. Each entry is an alternative.
    fn help(&self, finding: &Diagnostic) -> Vec<String> {
        let edits = finding.fix.iter().flat_map(|fix| &fix.edits).filter(|edit| !is_in_help(edit, finding));
        let fix = edits.filter_map(|edit| Some(self.edit(&edits::resolve(edit, self.sources)?, finding)));
        finding
            .help
            .iter()
            .map(|help| self.safe(&super::help::render(help, finding.syntax(self.sources))))
            .chain(fix)
            .collect()
    }

    fn message(&self, finding: &Diagnostic) -> String {
        let severity = match finding.level {
            Level::Error => Severity::ERROR,
            Level::Warning => Severity::WARNING,
            Level::Info | Level::Hint => Severity::INFO,
        };
        let title = self.safe_line(&finding.title);
        let mut group = Group::with_title(severity.primary_title(title).id(finding.rule.name));
        let mut headers = Headers::default();
        match &finding.place {
            Place::Span(_) => {}
            Place::Output { path, line } => {
                group = group.element(Origin::path(headers.add(format!("{}:{line}", self.safe_line(path)))));
            }
            Place::Named(name) | Place::Server { address: name, .. } => {
                group = group.element(Origin::path(headers.add(self.safe_line(name))));
            }
        }
        for (id, marks) in by_source(finding) {
            group = if self.redaction.hides_file(self.sources, id) {
                let location = self.sources.locate(marks[0].span).to_string();
                group.element(Origin::path(headers.add(self.safe_line(&location))))
            } else {
                group.element(self.snippet(id, &marks, &mut headers))
            };
        }
        for help in self.help(finding) {
            group = group.element(Severity::HELP.message(help));
        }
        for note in &finding.notes {
            group = group.element(Severity::NOTE.message(self.safe(note)));
        }
        headers.fill_in(self.renderer.render(&[group]))
    }

    fn snippet<'m>(
        &self,
        id: SourceId,
        marks: &[Mark<'m>],
        headers: &mut Headers,
    ) -> Snippet<'m, annotate_snippets::Annotation<'m>> {
        let source = self.sources.get(id);
        let ranges: Vec<Range<usize>> = marks.iter().map(|mark| clamp(source, mark.span)).collect();
        let excerpt = Excerpt::new(source, &ranges, self.redaction.places(id));
        let place = marks.first().map_or_else(
            || source.name.clone(),
            |mark| self.sources.locate(clamped(mark.span, &clamp(source, mark.span))).to_string(),
        );
        let annotations = marks
            .iter()
            .zip(excerpt.marks)
            .map(|(mark, range)| mark.kind.span(range).label(mark.label.map(|label| self.safe_line(label))));
        Snippet::source(excerpt.text)
            .line_start(excerpt.first_line)
            .path(headers.add(visible_line(&place).into_owned()))
            .annotations(annotations)
    }

    /// Describes an edit, without what the message shows already.
    fn edit(&self, change: &Change, finding: &Diagnostic) -> String {
        let source = self.sources.get(change.source);
        let span = Sources::span(change.source, change.range.clone());
        let range = clamp(source, span);
        let new = self.safe(change.text.trim_end_matches('\n'));
        let old = self.redaction.slice(self.sources, span);
        let old = old.trim_end_matches(['\n', '\r']);
        let here = finding.span() == Some(span);
        let place = self.sources.locate(clamped(span, &range)).to_string();
        let place = if here { String::new() } else { format!(" at {}", visible_line(&place)) };
        let quotable = !old.contains('\n') && old.chars().count() <= LONGEST_QUOTE;
        let old = if quotable && !here { format!(" `{}`", visible(old)) } else { " this".to_owned() };
        match (range.is_empty(), change.text.is_empty()) {
            (_, true) => format!("remove{old}{place}"),
            (true, false) if new.contains('\n') => format!("insert{place}{}", quoted(&new)),
            (true, false) => format!("insert{}{place}", quoted(&new)),
            (false, false) if here => format!("replace with{}", quoted(&new)),
            (false, false) => format!("replace{old}{place} with{}", quoted(&new)),
        }
    }

    fn safe(&self, text: &str) -> String {
        visible(&self.redaction.message(text)).into_owned()
    }

    fn safe_line(&self, text: &str) -> String {
        visible_line(&self.redaction.message(text)).into_owned()
    }
}

/// Whether the help describes an edit already: it names the new text ("did you mean `x`?", "write `key = x`"). If the
/// edit only removes something or adds brackets, any help is enough.
fn is_in_help(edit: &Edit, finding: &Diagnostic) -> bool {
    match edit {
        _ if finding.help.iter().any(|help| !help.suggestions.is_empty()) => true,
        Edit::Replace { text, .. } => {
            let around = matches!(text.as_str(), "[" | "]") && !finding.help.is_empty();
            let word = format!("`{}`", text.trim().trim_matches('"'));
            let value = format!("`{text}`");
            let entry = format!(" = {text}`");
            let names_it =
                |help: &String| [&word, &value, &entry].into_iter().any(|text| help.contains(text));
            around || finding.help.iter().map(|help| &help.text).any(names_it)
        }
        Edit::Remove { .. } => !finding.help.is_empty(),
        Edit::Insert { key, value, .. } => {
            let entry = format!("`{key} = {value}`");
            finding.help.iter().any(|help| help.text.contains(&entry))
        }
    }
}

/// A text in backticks after a space, or on separate lines if it has several.
fn quoted(text: &str) -> String {
    if text.contains('\n') { format!(":\n{text}") } else { format!(" `{text}`") }
}

fn clamped(span: Span, range: &Range<usize>) -> Span {
    Sources::span(span.source, range.clone())
}

/// The marks in each text: first the text with the finding, then those with related places, in their order.
fn by_source(finding: &Diagnostic) -> Vec<(SourceId, Vec<Mark<'_>>)> {
    let primary = finding.span().map(|span| Mark {
        span,
        kind: AnnotationKind::Primary,
        label: finding.label.as_deref(),
    });
    let related = finding.related.iter().map(|related| Mark {
        span: related.span,
        kind: AnnotationKind::Context,
        label: Some(related.label.as_str()),
    });
    let mut groups: Vec<(SourceId, Vec<Mark<'_>>)> = Vec::new();
    for mark in primary.into_iter().chain(related) {
        match groups.iter_mut().find(|(id, _)| *id == mark.span.source) {
            Some((_, marks)) => marks.push(mark),
            None => groups.push((mark.span.source, vec![mark])),
        }
    }
    groups
}

/// The places in the headers of snippets (`file:line:column`). The renderer would count columns in the excerpt, where
/// secrets are hidden and long lines cut. So it gets placeholders, which are replaced by the real places afterwards.
#[derive(Default)]
struct Headers {
    places: Vec<String>,
}

impl Headers {
    /// Stores a place and returns its placeholder, which has control characters because nothing else in a message does.
    fn add(&mut self, place: String) -> String {
        self.places.push(place);
        Headers::placeholder(self.places.len() - 1)
    }

    fn placeholder(index: usize) -> String {
        format!("\u{1}{index}\u{2}")
    }

    /// Replaces each placeholder, and the line and column that the renderer added to it.
    fn fill_in(&self, mut message: String) -> String {
        for (index, place) in self.places.iter().enumerate() {
            let placeholder = Headers::placeholder(index);
            if let Some(start) = message.find(&placeholder) {
                let rest = &message[start + placeholder.len()..];
                let counted =
                    rest.len() - rest.trim_start_matches(|c: char| c == ':' || c.is_ascii_digit()).len();
                message.replace_range(start..start + placeholder.len() + counted, place);
            }
        }
        message
    }
}
