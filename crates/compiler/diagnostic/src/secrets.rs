//! The marks on the secrets in source files.
//!
//! The code that reads a file marks its secrets. Excerpts leave them out, and text that is taken from the file keeps the mark.

use std::ops::Range;

pub use cachewright_servers::secret::MASK;

use crate::{Source, Sources, Span, clamp_span};

impl Source {
    /// The byte ranges of its secrets: sorted, and neither empty nor adjacent.
    pub fn secrets(&self) -> &[Range<usize>] {
        &self.secrets
    }

    /// Whether the whole file is marked as secret. Diagnostics about such a file have a location, but no excerpt.
    pub(crate) fn is_all_secret(&self) -> bool {
        self.secrets.first() == Some(&(0..self.text.len()))
    }

    /// The secrets that overlap a range.
    pub(crate) fn secrets_in(&self, range: Range<usize>) -> impl Iterator<Item = &Range<usize>> {
        let first = self.secrets.partition_point(|secret| secret.end <= range.start);
        self.secrets[first..].iter().take_while(move |secret| secret.start < range.end)
    }
}

impl Sources {
    /// Marks text in real files as secret. Quotes around it stay visible, unless the span is a whole file.
    pub fn mark_secrets(&mut self, spans: impl IntoIterator<Item = Span>) {
        let mut spans: Vec<Span> = spans.into_iter().collect();
        spans.sort_unstable();
        for file_spans in spans.chunk_by(|a, b| a.source == b.source) {
            let source = self.get_mut(file_spans[0].source);
            let mut ranges = std::mem::take(&mut source.secrets);
            for span in file_spans {
                let range = clamp_span(source, *span);
                let is_whole_file = range == (0..source.text.len());
                ranges.push(if is_whole_file { range } else { without_quotes(&source.text, range) });
            }
            source.secrets = merge(ranges);
        }
    }

    /// The text at a span, for a message: each secret in it is [`MASK`].
    pub fn quote(&self, span: Span) -> String {
        let span = Sources::span(span.source, clamp_span(self.get(span.source), span));
        self.mapped(span).masked()
    }
}

fn without_quotes(text: &str, range: Range<usize>) -> Range<usize> {
    let literal = &text[range.clone()];
    for quote in ["\"\"\"", "'''", "\"", "'"] {
        let enclosed = literal.len() >= 2 * quote.len();
        if enclosed && literal.starts_with(quote) && literal.ends_with(quote) {
            return range.start + quote.len()..range.end - quote.len();
        }
    }
    range
}

/// Sorts the ranges, joins those that touch, and drops empty ones.
pub(crate) fn merge(mut ranges: Vec<Range<usize>>) -> Vec<Range<usize>> {
    ranges.retain(|range| !range.is_empty());
    ranges.sort_unstable_by_key(|range| (range.start, range.end));
    let mut merged: Vec<Range<usize>> = Vec::with_capacity(ranges.len());
    for range in ranges {
        match merged.last_mut() {
            Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
            _ => merged.push(range),
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{SourceId, Syntax};

    fn marked(text: &str, secret: &str) -> (Sources, SourceId) {
        let mut sources = Sources::default();
        let id = sources.add("a", text);
        let start = text.find(secret).unwrap();
        sources.mark_secrets([Sources::span(id, start..start + secret.len())]);
        (sources, id)
    }

    #[test]
    fn secrets_are_hidden_and_quotes_kept() {
        let (sources, id) = marked("p = \"hunter2\" # x", "\"hunter2\"");
        assert_eq!(sources.quote(Sources::span(id, 0..99)), "p = \"•••\" # x");
        assert_eq!(sources.quote(Sources::span(id, 7..9)), "•••");
    }

    #[test]
    fn the_mark_travels_with_the_text() {
        let (mut sources, id) = marked("PW=hunter2 hz $PW", "hunter2");
        let file = sources.mapped_source(id);
        let mut line = file.slice(11..14);
        line.push(&file.slice(3..10).located_at(file.slice(14..17).span()).with_text("HUNTER2"));
        let config = sources.add_mapped(&line, Syntax::RedisConf);
        assert_eq!(sources.quote(Sources::span(config, 0..99)), "hz •••");
    }

    #[test]
    fn overlapping_ranges_are_merged() {
        assert_eq!(merge(vec![5..9, 1..3, 2..6, 10..10, 12..13]), [1..9, 12..13]);
    }

    #[test]
    fn a_single_quote_is_not_a_pair() {
        assert_eq!(without_quotes("\"", 0..1), 0..1);
        assert_eq!(without_quotes("\"\"\"", 0..3), 1..2);
    }
}
