//! Prints diagnostics with source excerpts, in the style of rustc, and the status lines that go around them.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;

use annotate_snippets::{AnnotationKind, Group, Level as Severity, Origin, Renderer, Snippet};

use super::excerpt::Excerpt;
use super::json::CheckReport;
use super::{HumanOptions, LevelCounts, messages};
use crate::edits::TextEdit;
use crate::escape::{escape_controls, escape_controls_inline};
use crate::{
    Diagnostic, Diagnostics, Edit, Level, Location, SourceId, Sources, Span, clamp_span, edits, pluralize,
};

/// Wider than any line of an [`Excerpt`]. Excerpts cut lines themselves: the renderer knows nothing about secrets, and
/// shows cuts in another way.
const RENDERER_WIDTH: usize = 10_000;

/// The columns before the text of a help or a note, beside line numbers of up to four digits.
const HELP_INDENT: usize = "1234 = help: ".len();
/// Narrower lines are harder to read than those that the terminal breaks.
const MIN_TEXT_WIDTH: usize = 30;

/// The longest text, in characters, that the description of a fix quotes.
const MAX_QUOTED_CHARS: usize = 60;

/// The [`messages()`], and then the [`summary`]. Empty without diagnostics.
pub fn render(diagnostics: &Diagnostics, sources: &Sources, options: &HumanOptions) -> String {
    if diagnostics.is_empty() {
        return String::new();
    }
    messages(diagnostics, sources, options) + &summary(diagnostics, sources)
}

/// Each diagnostic as a message, with an empty line after it.
pub fn messages(diagnostics: &Diagnostics, sources: &Sources, options: &HumanOptions) -> String {
    let printer = DiagnosticPrinter::new(sources, options);
    let mut out = String::new();
    for diagnostic in diagnostics.iter() {
        out.push_str(&printer.message(diagnostic));
        out.push_str("\n\n");
    }
    out
}

/// The text of each diagnostic without the source: the title, then a line for each help and each note.
pub(crate) fn texts_without_excerpts(diagnostics: &Diagnostics, sources: &Sources) -> Vec<String> {
    let printer = DiagnosticPrinter::new(sources, &HumanOptions::default());
    diagnostics.iter().map(|diagnostic| printer.text_without_excerpt(diagnostic)).collect()
}

/// Two lines: how many diagnostics in how many files, and where to read more.
pub fn summary(diagnostics: &Diagnostics, sources: &Sources) -> String {
    let files: BTreeSet<&str> = diagnostics
        .iter()
        .map(|diagnostic| match &diagnostic.location {
            Location::Span(span) => sources.get(span.source).name.as_str(),
            Location::Output { path, .. } => path,
            Location::Named(name) | Location::Server { address: name, .. } => name,
        })
        .collect();
    let rules: BTreeSet<&str> = diagnostics.iter().map(|diagnostic| diagnostic.rule.name).collect();
    let rule = match rules.first() {
        Some(rule) if rules.len() == 1 => rule,
        _ => "RULE",
    };
    format!(
        "{} in {}\nrun `cachewright explain {rule}` for more\n",
        LevelCounts::new(diagnostics).text(),
        pluralize(files.len(), "file"),
    )
}

/// A line for each diagnostic that was fixed.
pub fn fixed_lines(diagnostics: &Diagnostics, sources: &Sources) -> String {
    diagnostics.iter().map(|diagnostic| fixed_line(diagnostic, sources)).collect()
}

fn fixed_line(diagnostic: &Diagnostic, sources: &Sources) -> String {
    let location = diagnostic.span().map_or_default(|span| {
        let location = sources.locate(span);
        format!("{}:{}: ", escape_controls_inline(location.file), location.start.line)
    });
    format!("fixed {location}{} ({})\n", escape_controls_inline(&diagnostic.title), diagnostic.rule.name)
}

/// The line for a spec without diagnostics. It says how much was checked, to show that the spec was not empty.
pub fn no_findings_line(name: &str, deployments: usize, nodes: usize) -> String {
    format!(
        "{}: {}, {}: no findings\n",
        escape_controls_inline(name),
        pluralize(deployments, "deployment"),
        pluralize(nodes, "node")
    )
}

/// The line for a file that is checked as a part of the specs that extend it.
pub fn checked_as_layer_line(name: &str, specs: &[Cow<'_, str>]) -> String {
    let specs = specs.join(", ");
    format!(
        "{}: only a layer, checked as part of {}\n",
        escape_controls_inline(name),
        escape_controls_inline(&specs)
    )
}

pub fn skipped_line(name: &str) -> String {
    format!("{}: skipped, no Redis, Valkey or memcached server found in it\n", escape_controls_inline(name))
}

/// The line below the reports of several specs. A diagnostic in a layer that they share counts once.
pub fn total_line(reports: &[CheckReport<'_>]) -> String {
    let messages = messages::unique(reports.iter().flat_map(messages::resolve));
    let counts = LevelCounts::from_levels(messages.iter().map(|message| message.level));
    format!("{} checked: {}\n", pluralize(reports.len(), "spec"), counts.text())
}

struct LabeledSpan<'a> {
    span: Span,
    kind: AnnotationKind,
    label: Option<&'a str>,
}

pub(crate) struct DiagnosticPrinter<'a> {
    sources: &'a Sources,
    renderer: Renderer,
    /// The width of the terminal, if the output is one.
    width: Option<usize>,
}

impl<'a> DiagnosticPrinter<'a> {
    pub(crate) fn new(sources: &'a Sources, options: &HumanOptions) -> Self {
        let renderer = if options.color { Renderer::styled() } else { Renderer::plain() };
        DiagnosticPrinter { sources, renderer: renderer.term_width(RENDERER_WIDTH), width: options.width }
    }

    /// Breaks the first line of `text` between words, to fit after a prefix of `indent` columns. Further lines are for
    /// pasting, and stay as they are.
    fn wrapped(&self, text: String, indent: usize) -> String {
        let Some(width) = self.width else { return text };
        let mut lines = text.lines();
        let mut wrapped = super::table::wrap(
            lines.next().unwrap_or_default(),
            width.saturating_sub(indent).max(MIN_TEXT_WIDTH),
        );
        wrapped.extend(lines.map(str::to_owned));
        wrapped.join("\n")
    }

    /// What to do about a diagnostic. Each entry is an alternative.
    fn help(&self, diagnostic: &Diagnostic) -> Vec<String> {
        let mut lines = Vec::new();
        for help in &diagnostic.help {
            lines.push(sanitize(&super::help::render_for(help, diagnostic, self.sources)));
        }
        for edit in diagnostic.fix.iter().flat_map(|fix| &fix.edits) {
            if !is_in_help(edit, diagnostic)
                && let Some(change) = edits::resolve(edit, self.sources)
            {
                lines.push(self.describe_edit(&change, diagnostic));
            }
        }
        lines
    }

    fn text_without_excerpt(&self, diagnostic: &Diagnostic) -> String {
        let mut lines = vec![sanitize_line(&diagnostic.title)];
        lines.extend(self.help(diagnostic).iter().map(|help| format!("help: {help}")));
        lines.extend(diagnostic.notes.iter().map(|note| format!("note: {}", sanitize(note))));
        lines.join("\n")
    }

    /// The whole message: the title, the source excerpts, help and notes.
    pub(crate) fn message(&self, diagnostic: &Diagnostic) -> String {
        let severity = match diagnostic.level {
            Level::Error => Severity::ERROR,
            Level::Warning => Severity::WARNING,
            Level::Info | Level::Hint => Severity::INFO.with_name(diagnostic.level.name()),
        };
        let prefix = format!("{}[{}]: ", diagnostic.level.name(), diagnostic.rule.name);
        let title = self.wrapped(sanitize_line(&diagnostic.title), prefix.len());
        let mut group = Group::with_title(severity.primary_title(title).id(diagnostic.rule.name));
        let mut headers = HeaderLocations::default();
        match &diagnostic.location {
            Location::Span(_) => {}
            Location::Output { path, line } => {
                group = group.element(Origin::path(headers.add(format!("{}:{line}", sanitize_line(path)))));
            }
            Location::Named(name) | Location::Server { address: name, .. } => {
                group = group.element(Origin::path(headers.add(sanitize_line(name))));
            }
        }
        for (id, marks) in by_source(diagnostic) {
            // An excerpt would be all masks, so only the location is shown.
            group = if self.sources.get(id).is_all_secret() {
                let location = self.sources.locate(marks[0].span).to_string();
                group.element(Origin::path(headers.add(sanitize_line(&location))))
            } else {
                group.element(self.snippet(id, &marks, &mut headers))
            };
        }
        for help in self.help(diagnostic) {
            group = group.element(Severity::HELP.message(self.wrapped(help, HELP_INDENT)));
        }
        for note in &diagnostic.notes {
            group = group.element(Severity::NOTE.message(self.wrapped(sanitize(note), HELP_INDENT)));
        }
        headers.fill_in(self.renderer.render(&[group]))
    }

    fn snippet<'m>(
        &self,
        id: SourceId,
        marks: &[LabeledSpan<'m>],
        headers: &mut HeaderLocations,
    ) -> Snippet<'m, annotate_snippets::Annotation<'m>> {
        let source = self.sources.get(id);
        let ranges: Vec<Range<usize>> = marks.iter().map(|mark| clamp_span(source, mark.span)).collect();
        let excerpt = Excerpt::new(source, &ranges, source.secrets());
        let location = marks.first().map_or_else(
            || source.name.clone(),
            |mark| self.sources.locate(clamped(mark.span, &clamp_span(source, mark.span))).to_string(),
        );
        let annotations = marks
            .iter()
            .zip(excerpt.marks)
            .map(|(mark, range)| mark.kind.span(range).label(mark.label.map(sanitize_line)));
        Snippet::source(excerpt.text)
            .line_start(excerpt.first_line)
            .path(headers.add(escape_controls_inline(&location).into_owned()))
            .annotations(annotations)
    }

    /// Describes an edit as a line of help, such as "replace with `x`". If it edits the primary span, the old text
    /// and the location are left out, because the excerpt shows them.
    fn describe_edit(&self, change: &TextEdit, diagnostic: &Diagnostic) -> String {
        let source = self.sources.get(change.source);
        let span = Sources::span(change.source, change.range.clone());
        let range = clamp_span(source, span);
        let new = sanitize(change.text.trim_end_matches('\n'));
        let old = self.sources.quote(span);
        let old = old.trim_end_matches(['\n', '\r']);
        let is_primary_span = diagnostic.span() == Some(span);
        let location = self.sources.locate(clamped(span, &range)).to_string();
        let location = if is_primary_span {
            String::new()
        } else {
            format!(" at {}", escape_controls_inline(&location))
        };
        let quotable = !old.contains('\n') && old.chars().count() <= MAX_QUOTED_CHARS;
        // Like `location` and the result of `quoted`, this brings its own leading space.
        let old = if quotable && !is_primary_span {
            format!(" `{}`", escape_controls(old))
        } else {
            " this".to_owned()
        };

        if change.text.is_empty() {
            format!("remove{old}{location}")
        } else if range.is_empty() && new.contains('\n') {
            format!("insert{location}{}", quoted(&new))
        } else if range.is_empty() {
            format!("insert{}{location}", quoted(&new))
        } else if is_primary_span {
            format!("replace with{}", quoted(&new))
        } else {
            format!("replace{old}{location} with{}", quoted(&new))
        }
    }
}

fn sanitize(text: &str) -> String {
    escape_controls(text).into_owned()
}

fn sanitize_line(text: &str) -> String {
    escape_controls_inline(text).into_owned()
}

/// Whether the help describes an edit already: it names the new text ("did you mean `x`?", "write `key = x`"). If the
/// edit only removes something or adds brackets, any help is enough.
fn is_in_help(edit: &Edit, diagnostic: &Diagnostic) -> bool {
    // A suggested setting already shows the new value, and so do lines to paste.
    if diagnostic.help.iter().any(|help| help.suggestion.is_some() || !help.commands.is_empty()) {
        return true;
    }
    let has_help = !diagnostic.help.is_empty();
    match edit {
        Edit::Remove { .. } => has_help,
        // Outside a spec, a removal is a replacement with no text.
        Edit::Replace { text, .. } if text.is_empty() && diagnostic.server.is_some() => has_help,
        Edit::Replace { text, .. } if matches!(text.as_str(), "[" | "]") => has_help,
        Edit::Replace { text, .. } => {
            let spellings =
                [format!("`{}`", text.trim().trim_matches('"')), format!("`{text}`"), format!(" = {text}`")];
            diagnostic.help.iter().any(|help| spellings.iter().any(|spelling| help.text.contains(spelling)))
        }
        Edit::Insert { key, value, .. } => {
            let entry = format!("`{key} = {value}`");
            diagnostic.help.iter().any(|help| help.text.contains(&entry))
        }
    }
}

/// Formats `text` for the end of a message: in backticks, or as a block if it has several lines.
fn quoted(text: &str) -> String {
    if text.contains('\n') { format!(":\n{text}") } else { format!(" `{text}`") }
}

fn clamped(span: Span, range: &Range<usize>) -> Span {
    Sources::span(span.source, range.clone())
}

/// Groups the spans by file, starting with the file of the primary span.
fn by_source(diagnostic: &Diagnostic) -> Vec<(SourceId, Vec<LabeledSpan<'_>>)> {
    let primary = diagnostic.span().map(|span| LabeledSpan {
        span,
        kind: AnnotationKind::Primary,
        label: diagnostic.label.as_deref(),
    });
    let related = diagnostic.related.iter().map(|related| LabeledSpan {
        span: related.span,
        kind: AnnotationKind::Context,
        label: Some(related.label.as_str()),
    });
    let mut groups: Vec<(SourceId, Vec<LabeledSpan<'_>>)> = Vec::new();
    for mark in primary.into_iter().chain(related) {
        match groups.iter_mut().find(|(id, _)| *id == mark.span.source) {
            Some((_, marks)) => marks.push(mark),
            None => groups.push((mark.span.source, vec![mark])),
        }
    }
    groups
}

/// The `file:line:column` of each snippet. The renderer would count columns in the masked and truncated excerpt, so
/// it gets placeholders that are replaced afterwards.
#[derive(Default)]
struct HeaderLocations {
    locations: Vec<String>,
}

impl HeaderLocations {
    /// Returns a placeholder. It is unique because sanitized text contains no control characters.
    fn add(&mut self, location: String) -> String {
        self.locations.push(location);
        HeaderLocations::placeholder(self.locations.len() - 1)
    }

    fn placeholder(index: usize) -> String {
        format!("\u{1}{index}\u{2}")
    }

    /// Replaces each placeholder, and the line and column that the renderer added to it.
    fn fill_in(&self, mut message: String) -> String {
        for (index, location) in self.locations.iter().enumerate() {
            let placeholder = HeaderLocations::placeholder(index);
            if let Some(start) = message.find(&placeholder) {
                let rest = &message[start + placeholder.len()..];
                let position_len =
                    rest.len() - rest.trim_start_matches(|c: char| c == ':' || c.is_ascii_digit()).len();
                message.replace_range(start..start + placeholder.len() + position_len, location);
            }
        }
        message
    }
}
