//! Remembers where each byte came from while text is unquoted or joined, so that errors can point into the source.

use super::ByteRange;

/// Unquoted or joined bytes, each mapped to its range in the source.
#[derive(Clone, Default)]
pub(super) struct MappedBytes {
    bytes: Vec<u8>,
    origins: Vec<ByteRange>,
}

impl MappedBytes {
    /// Maps `bytes` one-to-one to the source, starting at `offset`.
    #[cfg(test)]
    pub(super) fn verbatim(bytes: &[u8], offset: u32) -> Self {
        let mut mapped = Self::default();
        for (index, &byte) in bytes.iter().enumerate() {
            mapped.push(byte, ByteRange::new(index, index + 1).shifted(offset));
        }
        mapped
    }

    pub(super) fn push(&mut self, byte: u8, origin: ByteRange) {
        self.bytes.push(byte);
        self.origins.push(origin);
    }

    /// Adds a word: byte by byte if it was written without quotes, otherwise with its whole span.
    pub(super) fn push_word(&mut self, value: &[u8], span: ByteRange) {
        let verbatim = span.range().len() == value.len();
        for (index, &byte) in value.iter().enumerate() {
            let origin = if verbatim { ByteRange::new(index, index + 1).shifted(span.start) } else { span };
            self.push(byte, origin);
        }
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn truncate(&mut self, len: usize) {
        self.bytes.truncate(len);
        self.origins.truncate(len);
    }

    /// Where byte `index` came from.
    pub(super) fn origin(&self, index: usize) -> ByteRange {
        self.origins.get(index).or(self.origins.last()).copied().unwrap_or_default()
    }

    /// Maps a range of these bytes back to the source.
    pub(super) fn source_range(&self, span: ByteRange) -> ByteRange {
        let first = self.origin(span.start as usize);
        if span.is_empty() {
            return ByteRange { start: first.start, end: first.start };
        }
        first.to(self.origin(span.end as usize - 1))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (u8, ByteRange)> + '_ {
        self.bytes.iter().copied().zip(self.origins.iter().copied())
    }
}
