//! Builds the tables of a spec.

use crate::diagnostic::Span;
use crate::spec::raw::{Node, Raw, Table};

/// Sets an entry in nested tables, which are created if needed.
pub(crate) fn set_path(table: &mut Table, path: &[&str], value: Raw) {
    set_path_with_span(table, path, value, Span::default());
}

/// Like [`set_path`], for a value that comes from a file.
pub(crate) fn set_path_with_span(table: &mut Table, path: &[&str], value: Raw, span: Span) {
    match path {
        [] => {}
        [key] => table.set(key, value, span),
        [key, rest @ ..] => {
            if !matches!(table.get(key).map(|node| &node.value), Some(Raw::Table(_))) {
                table.set(key, Raw::Table(Table::default()), Span::default());
            }
            if let Some(Raw::Table(inner)) = table.entries.get_mut(*key).map(|entry| &mut entry.value.value) {
                set_path_with_span(inner, rest, value, span);
            }
        }
    }
}

pub(super) fn single_entry_table(key: &str, value: Raw) -> Raw {
    let mut table = Table::default();
    table.set(key, value, Span::default());
    Raw::Table(table)
}

/// A string that has no source location.
pub(super) fn text_node(text: &str) -> Node {
    Node { value: Raw::Text(text.to_owned()), span: Span::default() }
}

/// A single value, or the words of a list, as text.
pub(crate) fn as_text(value: &Raw) -> Option<String> {
    match value {
        Raw::Text(text) => Some(text.clone()),
        Raw::Integer(number) => Some(number.to_string()),
        Raw::Bool(flag) => Some(if *flag { "yes" } else { "no" }.to_owned()),
        Raw::List(items) => items
            .iter()
            .map(|item| as_text(&item.value))
            .collect::<Option<Vec<_>>>()
            .map(|items| items.join(" ")),
        _ => None,
    }
}
