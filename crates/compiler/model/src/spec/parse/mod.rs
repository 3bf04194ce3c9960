//! Parses TOML and JSON files into the untyped tree. Only the first syntax error is reported, and its message never
//! quotes the file: without a tree, there is no telling which parts are secret.

mod json;
mod toml;

use std::ops::Range;

use cachewright_diagnostic::edits::is_json;
use cachewright_diagnostic::{Diagnostic, Source, SourceId, Sources, Span, builtin};

pub use self::toml::parse as parse_toml;
use super::raw::RawTable;

type ParseResult<T> = Result<T, Box<Diagnostic>>;

/// Parses a file as JSON if its name ends in `.json`, and as TOML otherwise.
pub fn parse(id: SourceId, source: &Source) -> ParseResult<RawTable> {
    if is_json(source) { json::parse(id, &source.text) } else { parse_toml(id, &source.text) }
}

/// Every occurrence of the top-level key `name`, with the key that follows it, if any: `redis` and `sessions` in
/// `[redis.sessions.config]`. The tree only has the first occurrence.
pub fn root_key_occurrences(id: SourceId, source: &Source, name: &str) -> Vec<(Span, Option<String>)> {
    if is_json(source) {
        let root = json::parse(id, &source.text).unwrap_or_default();
        return root.entries.get(name).map(|entry| (entry.key_span, None)).into_iter().collect();
    }
    toml::root_key_occurrences(id, &source.text, name)
}

fn syntax_error(id: SourceId, range: Range<usize>, title: impl Into<String>) -> Diagnostic {
    Diagnostic::new(builtin::SYNTAX, Sources::span(id, range), title)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_syntax_error_has_a_location_and_quotes_nothing() {
        for (name, text, location) in [
            ("a.toml", "a = 1\nb = hunter2\nc = [", "a.toml:2:5"),
            ("a.toml", "hunter2 = 1\nhunter2 = 2", "a.toml:2:1"),
            ("a.json", "{\n\"a\": hunter2}", "a.json:2:6"),
            ("a.json", "{\"hunter2\": 1,\n\"hunter2\": 2}", "a.json:2:1"),
            ("a.json", "\"hunter2\"", "a.json:1:1"),
            ("a.json", "{\"a\": \"hunter2\t\"}", "a.json:1:15"),
        ] {
            let mut sources = Sources::default();
            let id = sources.add(name, text);
            let error = parse(id, sources.get(id)).unwrap_err();
            assert_eq!(sources.locate(error.span().unwrap()).to_string(), location);
            assert!(!format!("{error:?}").contains("hunter2"), "{error:?}");
        }
    }

    #[test]
    fn root_keys_are_found_in_headers_and_dotted_keys() {
        let found = |name: &str, text: &str| -> Vec<(usize, Option<String>)> {
            let mut sources = Sources::default();
            let id = sources.add(name, text);
            let found = root_key_occurrences(id, sources.get(id), "redis").into_iter();
            found.map(|(span, entry)| (span.range().start, entry)).collect()
        };
        let entry = |offset: usize, name: &str| (offset, Some(name.to_owned()));
        assert_eq!(
            found("a.toml", "redis.a.x = 1\n[ \"redis\" . 'b'.config]\n"),
            [entry(0, "a"), entry(16, "b")]
        );
        assert_eq!(found("a.toml", "[redis]\na.redis.x = 1\n"), [(1, None)]);
        assert_eq!(found("a.toml", "x = { redis.a = 1 }\n[y]\nredis.a = \"\"\"\n[redis.c]\n\"\"\"\n"), []);
        assert_eq!(found("a.json", "{\"redis\": {\"a\": {}}}"), [(1, None)]);
    }
}
