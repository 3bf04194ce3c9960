//! Converts the `toml` crate's spanned values into the untyped tree.

use std::ops::Range;

use cachewright_diagnostic::{SourceId, Sources, Span};
use toml::Spanned;
use toml::de::{DeTable, DeValue};
use toml_parser::parser::{EventKind, parse_document};

use super::{ParseResult, syntax_error};
use crate::spec::raw::{RawNode, RawTable, RawValue};

const RANGE_HELP: &str = "write a name with a range in quotes, such as `\"mc[1-3]\"`";

/// Parses a TOML text. The error is the first syntax error in the file.
pub fn parse(id: SourceId, text: &str) -> ParseResult<RawTable> {
    // The parser has several passes, so the error that it finds first may not be the first in the file.
    let (table, errors) = DeTable::parse_recoverable(text);
    let errors = errors.iter().map(|error| (error.span().unwrap_or(text.len()..text.len()), error.message()));
    let Some((range, message)) = errors.min_by_key(|(range, _)| range.start) else {
        return Ok(convert_table(id, table.get_ref()));
    };
    // Make it one line, without the parser's hint at literal strings.
    let message = message.replace('\n', ", ").replace(", expected literal string", "");
    let help = if starts_range(text, range.start) { Some(RANGE_HELP) } else { help_for(&message) };
    let mut error = syntax_error(id, range, format!("not valid TOML: {message}"));
    error.help.extend(help.map(Into::into));
    Err(error.into())
}

/// Whether the `[` of a name such as `mc[1-3]` is at this offset.
fn starts_range(text: &str, offset: usize) -> bool {
    let Some((before, [b'[', first, ..])) = text.as_bytes().split_at_checked(offset) else { return false };
    first.is_ascii_digit() && before.last().is_some_and(|last| last.is_ascii_alphanumeric() || *last == b'-')
}

/// Help for common mistakes, recognized by the wording of the `toml` crate's message.
fn help_for(message: &str) -> Option<&'static str> {
    if message.contains("duplicate key") {
        Some("keep one of them: a key can appear only once in a table")
    } else if message.contains("must be quoted") {
        Some("write text in quotes; booleans are `true` and `false`")
    } else if message.contains("invalid boolean") {
        Some("write `true` or `false`, or the word in quotes")
    } else if message.contains("missing comma") {
        Some("add the comma, or close a `[` or `{` that an earlier line left open")
    } else if message.contains("string") && message.contains("expected `") {
        Some("end the string with the same quote that it begins with")
    } else {
        None
    }
}

fn convert_table(id: SourceId, parsed: &DeTable<'_>) -> RawTable {
    let mut table = RawTable::default();
    for (key, value) in parsed {
        let node = convert_value(id, value);
        table.set_with_key_span(key.get_ref(), Sources::span(id, key.span()), node.value, node.span);
    }
    table
}

fn convert_value(id: SourceId, parsed: &Spanned<DeValue<'_>>) -> RawNode {
    let value = match parsed.get_ref() {
        DeValue::String(text) => RawValue::Text(text.to_string()),
        DeValue::Boolean(flag) => RawValue::Bool(*flag),
        DeValue::Datetime(date) => RawValue::Datetime(date.to_string()),
        DeValue::Array(items) => RawValue::List(items.iter().map(|item| convert_value(id, item)).collect()),
        DeValue::Table(table) => RawValue::Table(convert_table(id, table)),
        // Memory settings go up to 2^64 - 1, so an integer that overflows is kept as a string.
        DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix())
            .map_or_else(|_| RawValue::Text(number.to_string()), RawValue::Integer),
        DeValue::Float(number) => {
            number.as_str().parse().map_or_else(|_| RawValue::Text(number.to_string()), RawValue::Float)
        }
    };
    RawNode { value, span: Sources::span(id, parsed.span()) }
}

/// The TOML half of [`super::root_key_occurrences`]. It reads the parser's events, because the tree merges repeated
/// keys.
pub(super) fn root_key_occurrences(id: SourceId, text: &str, root_key: &str) -> Vec<(Span, Option<String>)> {
    let tokens = toml_parser::Source::new(text).lex().into_vec();
    let mut events = Vec::new();
    parse_document(&tokens, &mut events, &mut ());

    let mut found = Vec::new();
    // The parts of the dotted key that is being read.
    let mut path: Vec<Range<usize>> = Vec::new();
    // Whether that key starts at the root: it is in a header, or above the first header.
    let mut in_root = true;
    // How many inline tables and arrays are open. Their keys are ignored.
    let mut depth = 0_usize;
    for event in events {
        let range = event.span().start()..event.span().end();
        match event.kind() {
            EventKind::InlineTableOpen | EventKind::ArrayOpen => depth += 1,
            EventKind::InlineTableClose | EventKind::ArrayClose => depth = depth.saturating_sub(1),
            _ if depth > 0 => {}
            EventKind::StdTableOpen | EventKind::ArrayTableOpen => {
                in_root = true;
                path.clear();
            }
            EventKind::SimpleKey => path.push(range),
            EventKind::StdTableClose | EventKind::ArrayTableClose | EventKind::KeyValSep => {
                if in_root
                    && let Some(first) = path.first()
                    && unquoted_key(text, first) == root_key
                {
                    let second = path.get(1).map(|range| unquoted_key(text, range).to_owned());
                    found.push((Sources::span(id, first.clone()), second));
                }
                // A header has ended, so the keys that follow are inside its table.
                if event.kind() != EventKind::KeyValSep {
                    in_root = false;
                }
                path.clear();
            }
            _ => {}
        }
    }
    found
}

fn unquoted_key<'t>(text: &'t str, range: &Range<usize>) -> &'t str {
    text[range.clone()].trim_matches(['"', '\''])
}
