//! Source files, and spans in them.
//!
//! Besides real files, [`Sources`] holds *mapped* sources: text that was assembled from parts of files, such as a
//! server's command line after its variables were expanded. [`Sources::resolve`] leads from there to the real file. A
//! *running* source is a server that has no file: it has no text, and each of its spans names one thing that it reports.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use super::{MappedText, Provenance, Syntax};

/// The index of a file in [`Sources`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct SourceId(u32);

/// A range of bytes in one file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Span {
    pub source: SourceId,
    pub start: u32,
    /// One past the last byte.
    pub end: u32,
}

impl Span {
    /// The range as `usize`, for slicing.
    pub fn range(self) -> Range<usize> {
        self.start as usize..self.end as usize
    }

    /// The empty span at its beginning.
    #[must_use]
    pub fn shrink_to_start(self) -> Span {
        Span { end: self.start, ..self }
    }
}

/// A value with the span where it was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Spanned<T> {
    pub value: T,
    pub span: Span,
}

impl<T> Spanned<T> {
    pub const fn new(value: T, span: Span) -> Self {
        Spanned { value, span }
    }

    pub fn map<U>(self, f: impl FnOnce(T) -> U) -> Spanned<U> {
        Spanned { value: f(self.value), span: self.span }
    }

    pub const fn as_ref(&self) -> Spanned<&T> {
        Spanned { value: &self.value, span: self.span }
    }
}

impl<T> std::ops::Deref for Spanned<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

/// Lets `#[validate(range(…))]` see the inner value.
impl<T: validator::ValidateRange<T>> validator::ValidateRange<T> for Spanned<T> {
    fn greater_than(&self, max: T) -> Option<bool> {
        self.value.greater_than(max)
    }

    fn less_than(&self, min: T) -> Option<bool> {
        self.value.less_than(min)
    }
}

impl<T: serde::Serialize> serde::Serialize for Spanned<T> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.value.serialize(serializer)
    }
}

/// A line and a column, both counted from 1; columns count characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LineColumn {
    pub line: usize,
    pub column: usize,
}

/// An input file in memory.
#[derive(Clone)]
pub struct Source {
    /// The path as given, or as resolved from `extends`; `<stdin>` for standard input.
    pub name: String,
    pub text: String,
    /// The syntax for suggestions about this file.
    pub syntax: Syntax,
    /// Set if this is not a file, but text that was assembled from files.
    map: Option<MappedText>,
    line_starts: Vec<u32>,
    /// Empty for assembled text, whose map has the marks.
    pub(crate) secrets: Vec<Range<usize>>,
    /// For a running server: the name of what each span is about, by the span's start. `None` for a file.
    reported: Option<Vec<String>>,
}

impl fmt::Debug for Source {
    /// Omits the file's text, because it may contain a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Source({:?}, {} bytes)", self.name, self.text.len())
    }
}

impl Source {
    fn new(name: String, text: String) -> Self {
        let line_starts = std::iter::once(0)
            .chain(text.bytes().enumerate().filter(|(_, b)| *b == b'\n').map(|(i, _)| offset(i + 1)))
            .collect();
        Source {
            name,
            text,
            syntax: Syntax::Spec,
            map: None,
            line_starts,
            secrets: Vec::new(),
            reported: None,
        }
    }

    /// Whether it is a running server, and so has no lines.
    pub fn is_running(&self) -> bool {
        self.reported.is_some()
    }

    /// Whether it is text that was assembled from files.
    pub fn is_mapped(&self) -> bool {
        self.map.is_some()
    }

    /// Line and column of a byte.
    pub fn line_column(&self, byte: u32) -> LineColumn {
        let line = self.line_starts.partition_point(|start| *start <= byte).max(1);
        let start = self.line_starts.get(line - 1).map_or(0, |start| *start as usize);
        let end = (byte as usize).min(self.text.len());
        let column = self.text.get(start..end).map_or(1, |before| before.chars().count() + 1);
        LineColumn { line, column }
    }

    /// The byte range of a 1-based line, without its line break. Empty, at the end of the text, if the line does not
    /// exist.
    pub fn line_range(&self, line: usize) -> Range<usize> {
        // `line_starts` counts from 0, so `line - 1` is this line, and `line` the next one.
        let start_of = |index: usize| self.line_starts.get(index).map(|start| *start as usize);
        let Some(start) = line.checked_sub(1).and_then(start_of) else {
            return self.text.len()..self.text.len();
        };
        let with_break = self.text.get(start..start_of(line).unwrap_or(self.text.len())).unwrap_or("");
        let content = with_break.strip_suffix('\n').map_or(with_break, |content| content.trim_suffix('\r'));
        start..start + content.len()
    }
}

/// The files of one compilation: up to 4 GiB each. A clone shares their text.
#[derive(Debug, Clone, Default)]
pub struct Sources {
    files: Vec<Arc<Source>>,
}

impl Sources {
    pub fn add(&mut self, name: impl Into<String>, text: impl Into<String>) -> SourceId {
        self.add_with_syntax(name, text, Syntax::Spec)
    }

    pub fn add_with_syntax(
        &mut self,
        name: impl Into<String>,
        text: impl Into<String>,
        syntax: Syntax,
    ) -> SourceId {
        let id = SourceId(offset(self.files.len()));
        self.files.push(Arc::new(Source { syntax, ..Source::new(name.into(), text.into()) }));
        id
    }

    /// Adds a running server. The empty span at its start is the server as a whole.
    pub fn add_running(&mut self, address: String) -> SourceId {
        let source = Source::new(address, String::new());
        self.files.push(Arc::new(Source { syntax: Syntax::RedisConf, reported: Some(Vec::new()), ..source }));
        SourceId(offset(self.files.len() - 1))
    }

    /// A new span for something that a running server reports, such as a setting. [`Self::slice`] gives its `name`.
    pub fn add_reported(&mut self, server: SourceId, name: String) -> Span {
        let names = self.get_mut(server).reported.get_or_insert_default();
        names.push(name);
        Self::span(server, names.len() - 1..names.len())
    }

    /// Adds text that was assembled from files, so that it can be parsed like one. Spans in it must be
    /// [resolved](Self::resolve) before they are printed.
    pub fn add_mapped(&mut self, text: &MappedText, syntax: Syntax) -> SourceId {
        let source = Source::new(self.get(text.span().source).name.clone(), text.to_string());
        self.files.push(Arc::new(Source { syntax, map: Some(text.clone()), ..source }));
        SourceId(offset(self.files.len() - 1))
    }

    /// Replaces the text of a source from [`Self::add_mapped`]. Spans in it stay valid if only its marks change.
    pub fn replace_mapped(&mut self, id: SourceId, text: &MappedText) {
        let old = self.get(id);
        let source = Source::new(old.name.clone(), text.to_string());
        self.files[id.0 as usize] =
            Arc::new(Source { syntax: old.syntax, map: Some(text.clone()), ..source });
    }

    /// The text at a span, with its origins and the marks on its secrets.
    pub fn mapped(&self, span: Span) -> MappedText {
        let source = self.get(span.source);
        if let Some(map) = &source.map {
            return map.slice(span.range());
        }
        let start = span.range().start;
        let secrets = source.secrets_in(span.range());
        MappedText::new(self.slice(span), span, Provenance::Verbatim)
            .with_secrets(secrets.map(|secret| secret.start.saturating_sub(start)..secret.end - start))
    }

    /// The whole text of a source.
    pub fn mapped_source(&self, id: SourceId) -> MappedText {
        self.mapped(Self::span(id, 0..self.get(id).text.len()))
    }

    /// Where the text at a span was written. A span in a real file stays as it is.
    pub fn resolve(&self, span: Span) -> Span {
        self.get(span.source).map.as_ref().map_or(span, |map| map.slice(span.range()).span())
    }

    /// Panics if `id` is from another `Sources`.
    pub fn get(&self, id: SourceId) -> &Source {
        &self.files[id.0 as usize]
    }

    pub(crate) fn get_mut(&mut self, id: SourceId) -> &mut Source {
        Arc::make_mut(&mut self.files[id.0 as usize])
    }

    /// The syntax of the file that contains `span`, or else of the first file.
    pub fn syntax(&self, span: Option<Span>) -> Syntax {
        self.files
            .get(span.unwrap_or_default().source.0 as usize)
            .map_or(Syntax::Spec, |source| source.syntax)
    }

    pub fn span(id: SourceId, range: Range<usize>) -> Span {
        Span { source: id, start: offset(range.start), end: offset(range.end) }
    }

    /// Empty if the span is out of range. It may be a secret: for a message, use [`Self::quote`].
    pub fn slice(&self, span: Span) -> &str {
        let source = self.get(span.source);
        match &source.reported {
            Some(names) if span.start < span.end => names.get(span.start as usize).map_or("", String::as_str),
            _ => source.text.get(span.range()).unwrap_or(""),
        }
    }

    /// The line on which a span begins.
    pub fn line(&self, span: Span) -> &str {
        if self.get(span.source).is_running() {
            return self.slice(span);
        }
        self.slice(self.line_span(span.shrink_to_start()))
    }

    /// The whole lines that a span touches, without the last line break.
    pub fn line_span(&self, span: Span) -> Span {
        let source = self.get(span.source);
        if source.is_running() {
            return span;
        }
        let line = |byte: u32| source.line_range(source.line_column(byte).line);
        Self::span(span.source, line(span.start).start..line(span.end).end)
    }

    /// Where a span begins.
    pub fn locate(&self, span: Span) -> FilePosition<'_> {
        let span = self.resolve(span);
        let source = self.get(span.source);
        FilePosition {
            file: &source.name,
            start: source.line_column(span.start),
            is_running: source.is_running(),
        }
    }

    /// Every file in the order it was added.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Source> {
        self.files.iter().map(Arc::as_ref)
    }

    pub fn with_ids(&self) -> impl Iterator<Item = (SourceId, &Source)> {
        (0..).map(SourceId).zip(self.iter())
    }
}

/// Displays as `file:line:column`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FilePosition<'a> {
    pub file: &'a str,
    pub start: LineColumn,
    /// Whether `file` is the address of a running server, so that `start` means nothing.
    pub is_running: bool,
}

impl fmt::Display for FilePosition<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_running {
            return f.write_str(self.file);
        }
        write!(f, "{}:{}:{}", self.file, self.start.line, self.start.column)
    }
}

/// A span as a range, limited to its text and moved to character boundaries.
pub(crate) fn clamp_span(source: &Source, span: Span) -> Range<usize> {
    let start = source.text.floor_char_boundary(span.start as usize);
    let end = source.text.ceil_char_boundary(span.end as usize).max(start);
    start..end
}

fn offset(byte: usize) -> u32 {
    u32::try_from(byte).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_count_lines_and_characters_from_one() {
        let mut sources = Sources::default();
        let id = sources.add("a.toml", "x = 1\nä = \"ö\"\n");
        let position = |needle: &str| {
            let start = sources.get(id).text.find(needle).unwrap();
            sources.locate(Sources::span(id, start..start + needle.len())).to_string()
        };
        assert_eq!(position("x"), "a.toml:1:1");
        assert_eq!(position("\"ö"), "a.toml:2:5");
    }

    #[test]
    fn line_ranges_exclude_the_line_break() {
        let mut sources = Sources::default();
        let id = sources.add("a.toml", "x\r\n\ny");
        let source = sources.get(id);
        let lines: Vec<_> = (0..5).map(|line| source.line_range(line)).collect();
        assert_eq!(lines, [5..5, 0..1, 3..3, 4..5, 5..5]);
    }

    #[test]
    fn the_end_of_a_file_has_a_position() {
        let mut sources = Sources::default();
        let id = sources.add("a.toml", "");
        assert_eq!(sources.locate(Sources::span(id, 0..0)).to_string(), "a.toml:1:1");
        assert_eq!(sources.slice(Sources::span(id, 3..9)), "");
    }
}
