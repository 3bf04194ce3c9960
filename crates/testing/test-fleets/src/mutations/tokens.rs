//! Finds the places in a spec file that can be mutated: keys and values with their paths, table headers, and punctuation.

use std::ops::Range;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ValueType {
    Text,
    Integer,
    Bool,
    List,
    Table,
    Other,
}

/// A key with its value, or an item of a list (whose path ends in `[]`).
#[derive(Debug, Clone)]
pub(crate) struct TomlEntry {
    pub(crate) path: Vec<String>,
    /// `None` for an item of a list.
    pub(crate) key: Option<Range<usize>>,
    pub(crate) value: Range<usize>,
    pub(crate) value_type: ValueType,
    /// Whether it is inside braces or brackets.
    pub(crate) inline: bool,
}

impl TomlEntry {
    pub(crate) fn path(&self) -> Vec<&str> {
        self.path.iter().map(String::as_str).collect()
    }
}

/// One dot-separated segment of a table header, such as `sessions` in `[redis.sessions]`.
#[derive(Debug, Clone)]
pub(crate) struct HeaderPart {
    pub(crate) path: Vec<String>,
    pub(crate) span: Range<usize>,
    /// Whether it is the last part of its header.
    pub(crate) is_last: bool,
}

impl HeaderPart {
    pub(crate) fn path(&self) -> Vec<&str> {
        self.path.iter().map(String::as_str).collect()
    }
}

/// All key-value pairs and array items of a TOML document.
pub(crate) fn entries(text: &str) -> Vec<TomlEntry> {
    let table = DeTable::parse(text).unwrap();
    let mut entries = Vec::new();
    let inline = false;
    walk(table.get_ref(), &mut Vec::new(), inline, text, &mut entries);
    entries
}

/// Adds the entries of `table`, which is at `path`, to `out`. `inline` is whether it is inside braces or brackets.
fn walk(table: &DeTable<'_>, path: &mut Vec<String>, inline: bool, text: &str, out: &mut Vec<TomlEntry>) {
    for (key, value) in table {
        path.push(key.get_ref().to_string());
        let is_inline_table = text[value.span()].starts_with('{');
        if let DeValue::Table(table) = value.get_ref()
            && !is_inline_table
        {
            // A table that a header or dotted key defines is not an entry itself, but its contents are.
            walk(table, path, false, text, out);
        } else {
            collect_value(Some(key.span()), value, path, inline, text, out);
        }
        path.pop();
    }
}

/// Adds the entry for `value` to `out`, then those of everything inside it, which are all inline. `key` is the span of
/// its key, or `None` for an item of a list.
fn collect_value(
    key: Option<Range<usize>>,
    value: &Spanned<DeValue<'_>>,
    path: &mut Vec<String>,
    inline: bool,
    text: &str,
    out: &mut Vec<TomlEntry>,
) {
    let value_type = match value.get_ref() {
        DeValue::String(_) => ValueType::Text,
        DeValue::Integer(_) => ValueType::Integer,
        DeValue::Boolean(_) => ValueType::Bool,
        DeValue::Array(_) => ValueType::List,
        DeValue::Table(_) => ValueType::Table,
        _ => ValueType::Other,
    };
    out.push(TomlEntry { path: path.clone(), key, value: value.span(), value_type, inline });
    match value.get_ref() {
        DeValue::Array(items) => {
            path.push("[]".to_owned());
            for item in items {
                collect_value(None, item, path, true, text, out);
            }
            path.pop();
        }
        DeValue::Table(table) => walk(table, path, true, text, out),
        _ => {}
    }
}

/// The parts of all table headers: `[redis.sessions]` gives one with the path `redis`, and one with `redis.sessions`.
pub(crate) fn headers(text: &str) -> Vec<HeaderPart> {
    let mut parts = Vec::new();
    let mut start = 0;
    for line in text.split_inclusive('\n') {
        if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.split(']').next()) {
            let mut path = Vec::new();
            let mut at = start + 1;
            let count = name.split('.').count();
            for (nth, part) in name.split('.').enumerate() {
                path.push(part.to_owned());
                parts.push(HeaderPart {
                    path: path.clone(),
                    span: at..at + part.len(),
                    is_last: nth + 1 == count,
                });
                at += part.len() + 1;
            }
        }
        start += line.len();
    }
    parts
}

/// The byte offsets of punctuation and word boundaries, outside comments and strings.
#[derive(Debug, Default)]
pub(crate) struct TokenOffsets {
    /// Quotes, brackets, braces, `=` and commas.
    pub(crate) punctuation: Vec<usize>,
    /// Offsets where a token begins or ends.
    pub(crate) boundaries: Vec<usize>,
}

/// Scans a TOML or JSON file.
pub(crate) fn token_offsets(text: &str) -> TokenOffsets {
    let mut token_offsets = TokenOffsets::default();
    let mut in_string = false;
    let mut in_comment = false;
    let mut was_in_word = false;
    // These specs only use double quotes, without escapes.
    for (offset, c) in text.char_indices() {
        if in_comment {
            in_comment = c != '\n';
            continue;
        }
        match c {
            '"' => {
                token_offsets.punctuation.push(offset);
                // The boundary is outside of the string: before the opening quote, or after the closing one.
                token_offsets.boundaries.push(if in_string { offset + 1 } else { offset });
                in_string = !in_string;
            }
            _ if in_string => {}
            '#' => in_comment = true,
            '[' | ']' | '{' | '}' | '=' | ',' | ':' => token_offsets.punctuation.push(offset),
            _ => {}
        }
        // A bare word, such as a key or a number, has a boundary at each end.
        let in_word = !in_string && (c.is_ascii_alphanumeric() || matches!(c, '-' | '_'));
        if in_word != was_in_word && c != '"' && !in_string && !in_comment {
            token_offsets.boundaries.push(offset);
        }
        was_in_word = in_word;
    }
    token_offsets.boundaries.sort_unstable();
    token_offsets.boundaries.dedup();
    token_offsets
}
