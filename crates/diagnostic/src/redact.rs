//! Hides secrets: by span in source excerpts, and by value in messages.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::{Source, SourceId, Sources, Span, Syntax};

/// Replaces every secret, whatever its length.
pub const MASK: &str = "•••";

/// The shortest secret, in bytes, that is also hidden in messages. Shorter ones would match ordinary words, and rules
/// should not quote secrets anyway.
const MIN_SECRET_BYTES: usize = 6;

/// Words of our own messages that people also use as passwords.
const COMMON_WORDS: &str = "passwords requirepass secrets default redis valkey memcached sentinel server master primary \
                            replication cluster docker example";

/// The secrets of one report.
#[derive(Debug, Default)]
pub struct Redaction {
    ranges: BTreeMap<SourceId, Vec<Range<usize>>>,
    secrets: Vec<String>,
    /// Too short to search for, so they are only masked as whole words between backticks.
    short_secrets: BTreeSet<String>,
}

impl Redaction {
    /// Reads the secrets at these spans.
    pub fn new(sources: &Sources, secret_spans: &[Span]) -> Self {
        let mut redaction = Redaction::default();
        let mut plain_words = BTreeSet::new();
        for span in secret_spans {
            let source = sources.get(span.source);
            let range = clamp_span(source, *span);
            if range == (0..source.text.len()) {
                redaction.ranges.entry(span.source).or_default().push(range);
                continue;
            }
            let literal = &source.text[range.clone()];
            let word = literal.trim_matches(['"', '\'']);
            let is_plain = word.len() < MIN_SECRET_BYTES
                || word.chars().all(|c| c.is_ascii_alphabetic() || "-_".contains(c));
            if source.syntax != Syntax::Spec && is_plain {
                plain_words.insert(word);
            } else {
                redaction.add_secret(literal);
            }
            let inner = without_quotes(&source.text, range);
            if !inner.is_empty() {
                redaction.ranges.entry(span.source).or_default().push(inner);
            }
        }
        for ranges in redaction.ranges.values_mut() {
            *ranges = merge(std::mem::take(ranges));
        }
        redaction.add_plain_words(plain_words, sources);
        // The longest first: a secret may begin with another one.
        redaction.secrets.sort_unstable_by(|a, b| b.len().cmp(&a.len()).then_with(|| a.cmp(b)));
        redaction.secrets.dedup();
        redaction
    }

    /// The secret ranges of one file, sorted, without empty or overlapping ones.
    pub fn ranges(&self, id: SourceId) -> &[Range<usize>] {
        self.ranges.get(&id).map_or(&[], Vec::as_slice)
    }

    /// Whether the whole file is redacted. Diagnostics then show a location without an excerpt.
    pub(crate) fn hides_file(&self, sources: &Sources, id: SourceId) -> bool {
        self.ranges(id).contains(&(0..sources.get(id).text.len()))
    }

    /// A message with all secrets hidden.
    pub fn redact_message<'a>(&self, text: &'a str) -> Cow<'a, str> {
        let mut text = Cow::Borrowed(text);
        for secret in &self.secrets {
            if text.contains(secret.as_str()) {
                text = Cow::Owned(text.replace(secret.as_str(), MASK));
            }
        }
        if self.short_secrets.is_empty() {
            return text;
        }
        let parts = text.split('`').zip([false, true].into_iter().cycle()).map(|(part, is_quoted)| {
            let is_secret =
                |word: &str| is_quoted && self.short_secrets.contains(word.trim_matches(['"', '\'', '>']));
            part.split(' ')
                .map(|word| if is_secret(word) { MASK } else { word })
                .collect::<Vec<_>>()
                .join(" ")
        });
        Cow::Owned(parts.collect::<Vec<_>>().join("`"))
    }

    /// The text of a span, with all secrets hidden.
    pub fn redact_span(&self, sources: &Sources, span: Span) -> String {
        let source = sources.get(span.source);
        let range = clamp_span(source, span);
        let mut out = String::new();
        let mut from = range.start;
        for secret in self.ranges(span.source) {
            if secret.end <= from || secret.start >= range.end {
                continue;
            }
            out.push_str(&source.text[from..secret.start.max(from)]);
            out.push_str(MASK);
            from = secret.end.min(range.end);
        }
        out.push_str(&source.text[from..range.end]);
        out
    }

    /// Sample passwords are often `password` or the name of the service. Masking a word that messages or the rest of the
    /// file use anyway would garble the message and give the password away.
    fn add_plain_words(&mut self, mut words: BTreeSet<&str>, sources: &Sources) {
        words.retain(|word| !COMMON_WORDS.contains(&word.to_ascii_lowercase()));
        for (id, source) in sources.with_ids().filter(|(_, source)| !source.is_mapped()) {
            if words.is_empty() {
                return;
            }
            let visible = self.redact_span(sources, Sources::span(id, 0..source.text.len()));
            for name in visible.split(|c: char| !c.is_alphanumeric() && !"-_".contains(c)) {
                for word in name.split(['-', '_']).chain([name]) {
                    words.remove(word);
                }
            }
        }
        let (short, long) =
            words.into_iter().map(str::to_owned).partition(|word| word.len() < MIN_SECRET_BYTES);
        self.short_secrets = short;
        self.secrets.extend(long);
    }

    /// Stores every form in which a message could quote a secret: as written, unescaped, and each line separately.
    fn add_secret(&mut self, literal: &str) {
        let inner = &literal[without_quotes(literal, 0..literal.len())];
        let decoded = decode_string_literal(literal);
        for text in [Some(inner), decoded.as_deref()].into_iter().flatten() {
            let secrets = text.lines().map(str::trim).chain([text]);
            self.secrets.extend(secrets.filter(|secret| secret.len() >= MIN_SECRET_BYTES).map(str::to_owned));
        }
    }
}

/// A span as a range, limited to its text and moved to character boundaries.
pub(crate) fn clamp_span(source: &Source, span: Span) -> Range<usize> {
    let start = source.text.floor_char_boundary(span.start as usize);
    let end = source.text.ceil_char_boundary(span.end as usize).max(start);
    start..end
}

/// The value of a string literal in TOML or JSON.
fn decode_string_literal(literal: &str) -> Option<String> {
    let json = || serde_json::from_str(literal).ok();
    let toml = || {
        let mut table: toml::Table = toml::from_str(&format!("v = {literal}")).ok()?;
        table.remove("v")?.as_str().map(str::to_owned)
    };
    json().or_else(toml)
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

fn merge(mut ranges: Vec<Range<usize>>) -> Vec<Range<usize>> {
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

    fn redaction(text: &str, literals: &[&str]) -> (Sources, SourceId, Redaction) {
        let mut sources = Sources::default();
        let id = sources.add("a.toml", text);
        let spans: Vec<_> = literals
            .iter()
            .map(|literal| {
                let start = text.find(literal).unwrap();
                Sources::span(id, start..start + literal.len())
            })
            .collect();
        let redaction = Redaction::new(&sources, &spans);
        (sources, id, redaction)
    }

    #[test]
    fn secrets_are_hidden_and_quotes_kept() {
        let (sources, id, redaction) = redaction("p = \"hunter2\" # x", &["\"hunter2\""]);
        assert_eq!(redaction.ranges(id).first(), Some(&(5..12)));
        assert_eq!(redaction.redact_span(&sources, Sources::span(id, 0..99)), "p = \"•••\" # x");
        assert_eq!(redaction.redact_span(&sources, Sources::span(id, 7..9)), "•••");
    }

    #[test]
    fn messages_hide_a_secret_as_written_and_decoded() {
        let (_, _, redaction) = redaction(r#"p = "hun\"ter\u0032""#, &[r#""hun\"ter\u0032""#]);
        assert_eq!(redaction.redact_message(r#"`hun"ter2` is short"#), "`•••` is short");
        assert_eq!(redaction.redact_message(r"hun\u0022 and hun\"), r"hun\u0022 and hun\");
        assert_eq!(redaction.redact_message(r#"<hun\"ter\u0032>"#), "<•••>");
    }

    #[test]
    fn every_line_of_a_secret_is_hidden() {
        let (_, _, redaction) =
            redaction("p = '''\n  line-one\nline-two'''", &["'''\n  line-one\nline-two'''"]);
        assert_eq!(redaction.redact_message("line-one, line-two, line-six"), "•••, •••, line-six");
    }

    #[test]
    fn overlapping_ranges_are_merged() {
        assert_eq!(merge(vec![5..9, 1..3, 2..6, 12..13]), [1..9, 12..13]);
    }

    #[test]
    fn a_single_quote_is_not_a_pair() {
        assert_eq!(without_quotes("\"", 0..1), 0..1);
        assert_eq!(without_quotes("\"\"\"", 0..3), 1..2);
    }
}
