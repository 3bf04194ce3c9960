//! Decodes a *record*: a table of the spec with a fixed set of keys, such as a host. The macros of [`super::declare`]
//! generate the calls.

use std::borrow::Cow;

use cachewright_diagnostic::{Diagnostic, Span, Spanned, builtin, quoted_list};

use super::decode::{Decode, Decoder, report_unused_unsets};
use super::merge::merge_into;
use super::name_map::NameMap;
use super::raw::{RawNode, RawTable, RawValue};
use super::shape::{Field, Presence, Record, Shape};
use super::unknown_key::{MAX_LISTED_KEYS, intended_key, unknown_field};

/// A required key that a record lacks.
struct MissingField {
    key: &'static str,
    expected: &'static str,
}

/// Decodes the fields of one record, and collects the missing ones. The code that `record!` generates calls `open`,
/// then `required`, `optional` or `map` for each field, and then the two `report_` methods.
pub(super) struct RecordDecoder<'t> {
    table: Cow<'t, RawTable>,
    span: Span,
    keys: &'static [&'static str],
    description: &'static str,
    missing: Vec<MissingField>,
}

impl<'t> RecordDecoder<'t> {
    /// Opens a table and reports keys that the record does not have.
    pub(super) fn open(
        node: &'t RawNode,
        record: &'static Record,
        keys: &'static [&'static str],
        decoder: &mut Decoder<'_>,
    ) -> Option<Self> {
        let description = record.expecting;
        let RawValue::Table(table) = &node.value else { return not_a_table(node, record, decoder) };
        for (key, entry) in &table.entries {
            if !keys.contains(&key.as_str()) {
                decoder.diagnostics.push(unknown_field(
                    Spanned::new(key, entry.key_span),
                    table,
                    record,
                    keys,
                ));
            }
        }
        report_unused_unsets(table, decoder);
        Some(RecordDecoder {
            table: with_corrected_keys(table, keys),
            span: node.span,
            keys,
            description,
            missing: Vec::new(),
        })
    }

    pub(super) fn optional<T: Decode>(&self, key: &str, decoder: &mut Decoder<'_>) -> Option<Spanned<T>> {
        let node = self.table.get(key)?;
        T::decode(node, decoder).map(|value| Spanned::new(value, node.span))
    }

    pub(super) fn required<T: Decode>(
        &mut self,
        key: &'static str,
        decoder: &mut Decoder<'_>,
    ) -> Option<Spanned<T>> {
        if self.table.get(key).is_none() && !decoder.has_missing_layer {
            self.missing.push(MissingField { key, expected: T::EXPECTED });
        }
        self.optional(key, decoder)
    }

    /// Decodes a table of names; empty if it is missing.
    pub(super) fn map<T: Decode>(&self, key: &str, decoder: &mut Decoder<'_>) -> NameMap<T> {
        self.table.get(key).and_then(|node| NameMap::decode(node, decoder)).unwrap_or_default()
    }

    /// Reports all missing fields in one diagnostic.
    pub(super) fn report_missing(&self, decoder: &mut Decoder<'_>) {
        let keys: Vec<&str> = self.missing.iter().map(|missing| missing.key).collect();
        if keys.is_empty() {
            return;
        }
        let title = format!("{} needs {}", self.description, quoted_list(&keys));
        let mut diagnostic = Diagnostic::new(builtin::MISSING_KEY, self.span, title);
        for MissingField { key, expected } in &self.missing {
            diagnostic = diagnostic.help(format!("add `{key} = ` with {expected}"));
        }
        decoder.diagnostics.push(diagnostic);
    }

    /// Reports what `validator` found, each at the span of its field.
    pub(super) fn report_validation_errors(
        &self,
        checked: Result<(), validator::ValidationErrors>,
        decoder: &mut Decoder<'_>,
    ) {
        let Err(errors) = checked else { return };
        let errors = errors.field_errors();
        for key in self.keys {
            // `validator` uses the Rust name of the field.
            let Some(found) = errors.get(key.replace('-', "_").as_str()) else { continue };
            let Some(node) = self.table.get(key) else { continue };
            for error in *found {
                // The errors contain the input value, so show only our own message.
                let expected = error.message.as_deref().unwrap_or("a value within its bounds");
                let title = format!("`{key}` must be {expected}");
                decoder.diagnostics.push(Diagnostic::new(builtin::INVALID_FIELD, node.span, title));
            }
        }
    }
}

/// Reports a record that is not a table. If the record has exactly one required field, a string is probably its
/// value.
fn not_a_table<T>(node: &RawNode, record: &Record, decoder: &mut Decoder<'_>) -> Option<T> {
    let required: Vec<&Field> =
        record.fields.iter().filter(|field| field.presence == Presence::Required).collect();
    let help = match (&node.value, &required[..]) {
        // The help quotes the string, so it is only offered for scalar fields: any other field may be a secret.
        (RawValue::Text(text), [field]) if matches!((field.shape)(), Shape::Scalar(_)) => {
            format!("write `{{ {} = \"{}\" }}`", field.key, text.escape_debug())
        }
        _ if record.fields.len() > MAX_LISTED_KEYS => format!("write {}", record.expecting),
        _ => format!("write a table; its keys are {}", quoted_list(&record.keys().collect::<Vec<_>>())),
    };
    let title = format!("expected {}, found {}", record.expecting, node.value.type_name());
    decoder.diagnostics.push(Diagnostic::new(builtin::WRONG_TYPE, node.span, title).help(help));
    None
}

/// The table with misspelled keys corrected, so that a typo causes no further errors, and mistakes in its value are
/// reported too.
fn with_corrected_keys<'t>(table: &'t RawTable, keys: &[&'static str]) -> Cow<'t, RawTable> {
    let mut corrected = Cow::Borrowed(table);
    for (key, entry) in table.entries.iter().filter(|(key, _)| !keys.contains(&key.as_str())) {
        let Some(intended) = intended_key(key, keys) else { continue };
        if corrected.get(intended).is_none() {
            corrected.to_mut().entries.insert(intended.to_owned(), entry.clone());
        } else if let Some(overlay) = entry.value.value.as_table()
            && let Some(base) = corrected.to_mut().table_mut(intended)
        {
            // Both spellings are tables, such as `config` and `confg`.
            merge_into(base, overlay.clone(), &mut Vec::new());
        }
    }
    corrected
}
