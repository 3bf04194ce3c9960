//! Builds the tables of a spec.

use cachewright_diagnostic::Span;
use cachewright_model::spec::raw::{RawNode, RawTable, RawValue};

/// Sets an entry in nested tables, which are created if needed.
pub(crate) fn set_path(table: &mut RawTable, path: &[&str], value: RawValue) {
    set_path_with_span(table, path, value, Span::default());
}

/// Like [`set_path`], for a value that comes from a file.
pub(crate) fn set_path_with_span(table: &mut RawTable, path: &[&str], value: RawValue, span: Span) {
    match path {
        [] => {}
        [key] => table.set(key, value, span),
        [key, rest @ ..] => {
            if !matches!(table.get(key).map(|node| &node.value), Some(RawValue::Table(_))) {
                table.set(key, RawValue::Table(RawTable::default()), Span::default());
            }
            if let Some(RawValue::Table(inner)) =
                table.entries.get_mut(*key).map(|entry| &mut entry.value.value)
            {
                set_path_with_span(inner, rest, value, span);
            }
        }
    }
}

/// A string that has no source location.
pub(super) fn text_node(text: &str) -> RawNode {
    RawNode { value: RawValue::Text(text.to_owned()), span: Span::default() }
}

/// Equality without regard to spans.
pub(crate) fn same_value(a: &RawValue, b: &RawValue) -> bool {
    match (a, b) {
        (RawValue::List(a), RawValue::List(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same_value(&a.value, &b.value))
        }
        (RawValue::Table(a), RawValue::Table(b)) => {
            a.entries.len() == b.entries.len()
                && a.entries
                    .iter()
                    .zip(&b.entries)
                    .all(|((key, a), (other, b))| key == other && same_value(&a.value.value, &b.value.value))
        }
        (a, b) => a == b,
    }
}
