//! Positions in a text, and words that know their position.

use std::borrow::Cow;
use std::fmt;

/// A half-open range of bytes in the text that was given to a reader.
///
/// Offsets have 32 bits and saturate: beyond 4 GiB, a range may be wrong, but slicing never panics.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ByteRange {
    pub start: u32,
    pub end: u32,
}

impl ByteRange {
    pub fn new(start: usize, end: usize) -> Self {
        let narrow = |offset: usize| u32::try_from(offset).unwrap_or(u32::MAX);
        Self { start: narrow(start), end: narrow(end) }
    }

    /// Adds `offset` to both ends.
    #[must_use]
    pub fn shifted(self, offset: u32) -> Self {
        Self { start: self.start.saturating_add(offset), end: self.end.saturating_add(offset) }
    }

    /// The smallest span that covers both.
    #[must_use]
    pub fn to(self, other: Self) -> Self {
        Self { start: self.start.min(other.start), end: self.end.max(other.end) }
    }

    pub fn is_empty(self) -> bool {
        self.end <= self.start
    }

    pub fn range(self) -> std::ops::Range<usize> {
        self.start as usize..self.end as usize
    }

    /// The spanned bytes of `text`; empty if the span is outside.
    pub fn slice(self, text: &[u8]) -> &[u8] {
        text.get(self.range()).unwrap_or_default()
    }
}

impl fmt::Debug for ByteRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}..{}", self.start, self.end)
    }
}

/// One word of a string: its bytes after unquoting, and its span.
#[derive(Clone, PartialEq, Eq)]
pub struct Word {
    /// The bytes that the program reads.
    pub value: Vec<u8>,
    /// The span of the word, including quotes.
    pub span: ByteRange,
}

impl Word {
    /// A word without quotes or escapes that starts at `offset` in its source.
    pub(super) fn at_offset(value: &[u8], offset: usize) -> Self {
        Word { value: value.to_vec(), span: ByteRange::new(offset, offset + value.len()) }
    }

    /// The value as text. Bytes that are not UTF-8 become U+FFFD.
    pub fn to_string_lossy(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.value)
    }
}

impl fmt::Debug for Word {
    // A word may be a password, so it must not appear in panics and logs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Word({} bytes at {:?})", self.value.len(), self.span)
    }
}
