//! Merges layers: tables merge recursively, other values are replaced, and `unset` removes entries.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, Spanned, builtin};

use super::raw::{RawEntry, RawNode, RawTable, RawValue, Unset};
use super::secrets::literal_secrets;
use super::shape::{DescribeSyntax, Field, Presence};

/// The key that removes what earlier layers set. Every table outside of lists may have it.
pub const UNSET: Field = Field {
    key: "unset",
    doc: "Keys to remove from this table: what layers below set and, under `config`, what profiles set.",
    presence: Presence::Optional,
    bounds: None,
    shape: Vec::<Spanned<String>>::shape,
};

/// Moves the `unset` lists of a new layer from the entries to [`RawTable::unset`].
pub(super) fn extract_unset(table: &mut RawTable, diagnostics: &mut Diagnostics) {
    if let Some(entry) = table.entries.remove(UNSET.key) {
        read_unset_list(table, *entry, diagnostics);
    }
    for entry in table.entries.values_mut() {
        if let RawValue::Table(inner) = &mut entry.value.value {
            extract_unset(inner, diagnostics);
        }
    }
}

fn read_unset_list(table: &mut RawTable, entry: RawEntry, diagnostics: &mut Diagnostics) {
    let RawValue::List(items) = entry.value.value else {
        let title = format!("`unset` is a list of names, not {}", entry.value.value.type_name());
        let diagnostic = Diagnostic::new(builtin::WRONG_TYPE, entry.value.span, title);
        diagnostics.push(diagnostic.help("write `unset = [\"maxmemory-clients\"]`"));
        return;
    };
    for item in items {
        let RawValue::Text(name) = item.value else {
            let title = format!("`unset` lists names, but {} is not a name", item.value.type_name());
            diagnostics.push(Diagnostic::new(builtin::WRONG_TYPE, item.span, title));
            continue;
        };
        if let Some(set) = table.entries.get(&name) {
            let title = format!("`{name}` is set and unset in the same table");
            let diagnostic =
                Diagnostic::new(builtin::INVALID_FIELD, item.span, title).related(set.key_span, "set here");
            diagnostics.push(diagnostic.help("keep one of the two"));
            continue;
        }
        table.unset.push(Unset { name: Spanned::new(name, item.span), removed_entry: false });
    }
}

/// Merges `overlay` into `base`. Replaced values are not checked later, so their literal secrets are collected here.
pub(super) fn merge_into(base: &mut RawTable, overlay: RawTable, secrets: &mut Vec<Span>) {
    for mut unset in overlay.unset {
        let removed = base.entries.remove(&unset.name.value);
        secrets.extend(removed.iter().flat_map(|entry| literal_secrets(&unset.name.value, &entry.value)));
        unset.removed_entry |= removed.is_some();
        base.unset.retain(|earlier| earlier.name.value != unset.name.value);
        base.unset.push(unset);
    }
    for (key, entry) in overlay.entries {
        base.unset.retain(|earlier| earlier.name.value != key);
        match base.entries.remove(&key) {
            None => {
                base.entries.insert(key, entry);
            }
            Some(base_entry) => {
                let entry = merge_entry(&key, *base_entry, *entry, secrets);
                base.entries.insert(key, Box::new(entry));
            }
        }
    }
}

fn merge_entry(name: &str, base_entry: RawEntry, overlay: RawEntry, secrets: &mut Vec<Span>) -> RawEntry {
    let RawEntry { key_span: base_key_span, value: mut base_value, overridden_spans: mut overrode } =
        base_entry;
    match (&mut base_value.value, overlay.value.value) {
        (RawValue::Table(base), RawValue::Table(table)) => {
            merge_into(base, table, secrets);
            RawEntry { key_span: overlay.key_span, value: base_value, overridden_spans: overrode }
        }
        (_, replacement) => {
            secrets.extend(literal_secrets(name, &base_value));
            overrode.push(base_key_span);
            let value = RawNode { value: replacement, span: overlay.value.span };
            RawEntry { key_span: overlay.key_span, value, overridden_spans: overrode }
        }
    }
}
