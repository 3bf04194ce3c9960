//! Text that remembers where each part of it was written.
//!
//! A setting can pass through a YAML scalar, a variable and a shell script before a server reads it. Readers slice and
//! concatenate [`MappedText`] along the way, so that a diagnostic still points at the user's line.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use super::secrets::{MASK, merge};
use super::{Sources, Span};

/// What may be done with a piece of text, from least to most restricted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Provenance {
    /// Exactly the bytes at its span, so a fix can edit them.
    Verbatim,
    /// Follows from what is at its span: an escape sequence, or a default of the image named there.
    Derived,
    /// From an env file or a Secret. It is checked, but never printed or copied.
    Confidential,
    /// Only known at run time. The text is a placeholder, `${NAME}`.
    Unknown,
}

/// Whether text was written where a password goes. Marked text is never printed, but a fix or `import` may still use it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Mark {
    None,
    /// It may still turn out to be a size or a keyword.
    MaybePassword,
    /// It stays secret, whatever it looks like.
    Password,
}

/// A part of the text that has one origin.
#[derive(Debug, Clone)]
struct Segment {
    /// Its bytes in the `MappedText`.
    range: Range<usize>,
    /// Where it was written. Always in a real file.
    origin: Span,
    provenance: Provenance,
    mark: Mark,
}

/// A string with a source map. Cheap to clone, and dereferences to `str`.
#[derive(Clone, Default)]
pub struct MappedText {
    text: Arc<String>,
    /// The segments cover the text in order. Empty text has at most one, which gives it a location.
    segments: Arc<Vec<Segment>>,
}

impl MappedText {
    pub fn new(text: impl Into<String>, origin: Span, provenance: Provenance) -> Self {
        let text = text.into();
        let segment = Segment { range: 0..text.len(), origin, provenance, mark: Mark::None };
        MappedText { text: Arc::new(text), segments: Arc::new(vec![segment]) }
    }

    pub fn derived(text: impl Into<String>, origin: Span) -> Self {
        Self::new(text, origin, Provenance::Derived)
    }

    /// A placeholder for the value of `name`. It is one word in every syntax.
    pub fn unknown(name: &str, origin: Span) -> Self {
        let name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        Self::new(format!("${{{name}}}"), origin, Provenance::Unknown)
    }

    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The bytes of the text and its source map.
    pub fn heap_size(&self) -> usize {
        self.len() + size_of_val(self.segments.as_slice())
    }

    /// The most restricted provenance of its parts.
    pub fn provenance(&self) -> Provenance {
        self.segments.iter().map(|segment| segment.provenance).max().unwrap_or(Provenance::Derived)
    }

    pub fn has(&self, provenance: Provenance) -> bool {
        self.segments.iter().any(|segment| segment.provenance == provenance)
    }

    /// The text, unless a part of it is unknown.
    pub fn known(&self) -> Option<&str> {
        (!self.has(Provenance::Unknown)).then_some(self.as_str())
    }

    /// What to compare to find an edit. Unlike the text, it tells a placeholder from the literal characters `${NAME}`.
    pub fn identity(&self) -> (&str, bool) {
        (self.as_str(), self.has(Provenance::Unknown))
    }

    /// Each part with its own origin and provenance.
    pub fn parts(&self) -> impl Iterator<Item = MappedText> {
        self.segments.iter().map(|part| MappedText {
            text: Arc::new(self.text[part.range.clone()].to_owned()),
            segments: Arc::new(vec![Segment { range: 0..part.range.len(), ..*part }]),
        })
    }

    /// Whether a part of it must not be printed: it is confidential, or marked as a password.
    pub fn is_secret(&self) -> bool {
        self.segments.iter().any(Segment::is_secret)
    }

    /// The text for a message: each secret in it is [`MASK`].
    pub fn masked(&self) -> String {
        let mut masked = String::new();
        for run in self.segments.chunk_by(|a, b| a.is_secret() && b.is_secret()) {
            masked.push_str(if run[0].is_secret() { MASK } else { &self.text[run[0].range.clone()] });
        }
        masked
    }

    /// Marks these byte ranges as possible passwords.
    #[must_use]
    pub fn with_secrets(&self, ranges: impl IntoIterator<Item = Range<usize>>) -> Self {
        self.with_mark(ranges, Mark::MaybePassword)
    }

    /// Marks these byte ranges as passwords, which [`Self::with_public`] cannot undo.
    #[must_use]
    pub fn with_passwords(&self, ranges: impl IntoIterator<Item = Range<usize>>) -> Self {
        self.with_mark(ranges, Mark::Password)
    }

    fn with_mark(&self, ranges: impl IntoIterator<Item = Range<usize>>, mark: Mark) -> Self {
        self.with_changed_segments(ranges, |segment| {
            // A placeholder only names a password.
            if segment.provenance != Provenance::Unknown {
                segment.mark = segment.mark.max(mark);
            }
        })
    }

    /// Declares that these byte ranges are no secrets, wherever they come from, unless they are known to be passwords.
    #[must_use]
    pub fn with_public(&self, ranges: impl IntoIterator<Item = Range<usize>>) -> Self {
        self.with_changed_segments(ranges, |segment| {
            if segment.mark == Mark::Password {
                return;
            }
            segment.mark = Mark::None;
            if segment.provenance == Provenance::Confidential {
                segment.provenance = Provenance::Derived;
            }
        })
    }

    /// A copy in which `change` is applied to these byte ranges. Segments are split at the ends of the ranges.
    fn with_changed_segments(
        &self,
        ranges: impl IntoIterator<Item = Range<usize>>,
        change: impl Fn(&mut Segment),
    ) -> Self {
        let widened = ranges
            .into_iter()
            .map(|range| self.text.floor_char_boundary(range.start)..self.text.ceil_char_boundary(range.end));
        let ranges = merge(widened.collect());
        if ranges.is_empty() {
            return self.clone();
        }
        let mut changed = MappedText::default();
        let mut position = 0;
        for range in ranges {
            changed.push(&self.slice(position..range.start));
            position = range.end;
            let mut part = self.slice(range);
            for segment in Arc::make_mut(&mut part.segments) {
                change(segment);
            }
            changed.push(&part);
        }
        changed.push(&self.slice(position..self.len()));
        changed
    }

    /// Where it was written: the first part, and those that follow it closely in the same file.
    pub fn span(&self) -> Span {
        self.segments.iter().map(|segment| segment.origin).reduce(extend_if_close).unwrap_or_default()
    }

    /// Appends `other` with its source map.
    pub fn push(&mut self, other: &MappedText) {
        if self.is_empty() && !other.segments.is_empty() {
            *self = other.clone();
            return;
        }
        if other.is_empty() {
            return;
        }

        let offset = self.text.len();
        let segments = Arc::make_mut(&mut self.segments);
        for next in other.segments.iter() {
            let range = next.range.start + offset..next.range.end + offset;
            match segments.last_mut() {
                Some(last) if last.is_continued_by(next) => {
                    last.range.end = range.end;
                    last.origin.end = next.origin.end;
                }
                _ => segments.push(Segment { range, ..*next }),
            }
        }
        Arc::make_mut(&mut self.text).push_str(other);
    }

    /// Appends generated punctuation, such as a separator. It is located at the end of the previous part.
    pub fn push_str(&mut self, text: &str) {
        let last = self.segments.last().map_or_default(|segment| segment.origin);
        self.push(&Self::derived(text, Span { start: last.end, ..last }));
    }

    /// A byte range, limited to the text and widened to character boundaries.
    #[must_use]
    pub fn slice(&self, range: Range<usize>) -> Self {
        let start = self.text.floor_char_boundary(range.start);
        let end = self.text.ceil_char_boundary(range.end).max(start);
        // An empty slice also gets a segment, so that it has a location.
        let first = self.segments.partition_point(|segment| segment.range.end <= start);
        let first = first.min(self.segments.len().saturating_sub(1));
        let overlapping =
            self.segments[first..].iter().take_while(|segment| segment.range.start < end.max(start + 1));
        let segments = overlapping.map(|segment| segment.clip(start..end)).collect();
        MappedText { text: Arc::new(self.text[start..end].to_owned()), segments: Arc::new(segments) }
    }

    /// Maps a `&str` that borrows from this text, such as a result of `trim` or `split`.
    #[must_use]
    pub fn slice_ref(&self, part: &str) -> Self {
        match self.text.substr_range(part) {
            Some(range) => self.slice(range.into()),
            None => self.with_text(part),
        }
    }

    /// Like [`str::split_once`].
    pub fn split_pair(&self, separator: char) -> Option<(Self, Self)> {
        self.split_once(separator).map(|(before, after)| (self.slice_ref(before), self.slice_ref(after)))
    }

    /// Text that was computed from this one. It stays secret or unknown.
    #[must_use]
    pub fn with_text(&self, text: impl Into<String>) -> Self {
        let text = text.into();
        let strongest_mark = self.segments.iter().map(|segment| segment.mark).max().unwrap_or(Mark::None);
        let segment = Segment {
            range: 0..text.len(),
            origin: self.span(),
            provenance: self.provenance().max(Provenance::Derived),
            // The new text may not be the password at all, such as the name of the setting that a password is for.
            mark: strongest_mark.min(Mark::MaybePassword),
        };
        MappedText { text: Arc::new(text), segments: Arc::new(vec![segment]) }
    }

    /// The same text, located at `origin`: a variable's value where it is used.
    #[must_use]
    pub fn located_at(&self, origin: Span) -> Self {
        let segments = self.segments.iter().map(|segment| Segment {
            range: segment.range.clone(),
            origin,
            provenance: segment.provenance.max(Provenance::Derived),
            mark: segment.mark,
        });
        MappedText { text: self.text.clone(), segments: Arc::new(segments.collect()) }
    }

    /// Gives `decoded` a source map. A parser got it from this text by removing quotes, escapes, indentation or line
    /// breaks, without saying where. So the two are walked side by side, and equal runs are matched up.
    #[must_use]
    pub fn align(&self, decoded: &str) -> Self {
        /// Longer than any escape sequence.
        const MAX_SKIPPED_BYTES: usize = 16;
        let mut aligned = self.with_text("");
        // How far `self.text` has been consumed, and the part of `decoded` that is left.
        let mut position = 0;
        let mut remaining = decoded;
        while let Some(next) = remaining.chars().next() {
            // Text that is the same in both keeps its origin.
            let written = &self.text[position..];
            let equal = written.chars().zip(remaining.chars()).take_while(|(a, b)| a == b);
            let length: usize = equal.map(|(c, _)| c.len_utf8()).sum();
            if length > 0 {
                aligned.push(&self.slice(position..position + length));
                position += length;
                remaining = &remaining[length..];
                continue;
            }

            // Skip what the parser has dropped, if the next character follows soon. That does not work for whitespace: it
            // was folded or escaped, so the next occurrence would be an unrelated one.
            let indent = written.len() - written.trim_start().len();
            let nearby = &written[..written.floor_char_boundary(indent + MAX_SKIPPED_BYTES)];
            if !next.is_whitespace()
                && let Some(skipped) = nearby.find(next)
            {
                position += skipped;
                continue;
            }

            // An escape takes two bytes of the written text, and folded whitespace takes all of its run.
            let consumed = if written.starts_with('\\') { written.ceil_char_boundary(2) } else { indent };
            // Even if nothing is consumed, the origin covers one byte: an empty slice would lose the mark of a
            // secret.
            aligned.push(&self.slice(position..position + consumed.max(1)).with_text(next));
            position += consumed;
            remaining = &remaining[next.len_utf8()..];
        }
        aligned
    }
}

/// Extends `span` over `next`, if that starts inside it or shortly after it in the same file.
fn extend_if_close(span: Span, next: Span) -> Span {
    /// Enough for quotes, a line break and indentation between two parts.
    const MAX_GAP_BYTES: u32 = 40;
    let is_close =
        next.source == span.source && (span.start..=span.end + MAX_GAP_BYTES).contains(&next.start);
    if is_close { Span { end: next.end.max(span.end), ..span } } else { span }
}

impl Segment {
    fn is_secret(&self) -> bool {
        self.mark != Mark::None || self.provenance == Provenance::Confidential
    }

    /// Whether this segment and `next` can be merged into one.
    fn is_continued_by(&self, next: &Segment) -> bool {
        if self.provenance != next.provenance || self.mark != next.mark {
            return false;
        }
        if self.provenance == Provenance::Verbatim {
            self.origin.source == next.origin.source && self.origin.end == next.origin.start
        } else {
            self.origin == next.origin
        }
    }

    /// The part within `window`, relative to the window's start.
    fn clip(&self, window: Range<usize>) -> Segment {
        let start = self.range.start.max(window.start);
        let end = self.range.end.min(window.end);
        let in_file = |index: usize| self.origin.start as usize + index - self.range.start;
        // Only verbatim text maps byte for byte, so only its origin can be narrowed.
        let origin = match self.provenance {
            Provenance::Verbatim => Sources::span(self.origin.source, in_file(start)..in_file(end)),
            _ => self.origin,
        };
        // An empty part has nothing secret or unknown in it.
        let provenance =
            if start == end { self.provenance.min(Provenance::Derived) } else { self.provenance };
        let mark = if start < end { self.mark } else { Mark::None };
        Segment { range: start - window.start..end - window.start, origin, provenance, mark }
    }
}

impl std::ops::Deref for MappedText {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl FromIterator<MappedText> for MappedText {
    fn from_iter<I: IntoIterator<Item = MappedText>>(parts: I) -> Self {
        let mut joined = MappedText::default();
        parts.into_iter().for_each(|part| joined.push(&part));
        joined
    }
}

impl fmt::Debug for MappedText {
    /// Omits the text, because it may contain a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MappedText({} bytes, {:?})", self.len(), self.provenance())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(text: &str) -> (Sources, MappedText) {
        let mut sources = Sources::default();
        let id = sources.add("a", text);
        let mapped = sources.mapped_source(id);
        (sources, mapped)
    }

    #[test]
    fn decoded_words_point_at_what_was_written() {
        for (written, decoded) in [
            ("hz 10\n    notify ä\n", "hz 10\nnotify ä\n"),
            ("hz 10\n    notify ä", "hz 10 notify ä"),
            (r#""hz \"10\"\nnotify ä""#, "hz \"10\"\nnotify ä"),
        ] {
            let (sources, text) = file(written);
            let aligned = text.align(decoded);
            assert_eq!(aligned.as_str(), decoded);
            for word in aligned.split([' ', '\n', '"']) {
                assert!(
                    word.is_empty() || sources.slice(aligned.slice_ref(word).span()) == word,
                    "{written}"
                );
            }
        }
    }

    #[test]
    fn only_the_placeholder_is_unknown() {
        let (_, mut text) = file("hz ");
        text.push(&MappedText::unknown("rate", text.span()));
        assert_eq!((text.known(), text.slice(0..2).known()), (None, Some("hz")));
        assert_eq!(text.slice(3..99).with_text("x").known(), None);
    }
}
