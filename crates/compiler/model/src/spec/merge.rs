//! Merges layers: tables merge recursively, other values are replaced, and `unset` removes entries.
//!
//! A *layer* is one file of a spec. The *base* is what the earlier layers have set, and the *overlay* is the next
//! layer.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, Spanned, builtin};

use super::raw::{RawEntry, RawNode, RawTable, RawValue, Unset};
use super::secrets::literal_secrets;
use super::shape::{DescribeSyntax, Field, Presence};

/// The key that removes what earlier layers set. Every table outside of lists may have it.
pub const UNSET: Field = Field {
    key: "unset",
    doc: "Keys to remove from this table: what layers below set and, under `config`, what profiles set. A dotted \
          path reaches into the tables below.",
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

/// Merges `overlay` into `base`. Nothing checks a value after it has been replaced or removed, so the spans of literal
/// secrets in such values are added to `secrets`.
pub(super) fn merge_into(base: &mut RawTable, overlay: RawTable, secrets: &mut Vec<Span>) {
    for unset in overlay.unset {
        apply_unset(base, unset, secrets);
    }
    for (key, entry) in overlay.entries {
        // Setting a key again cancels an earlier `unset` of it.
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

/// Removes the entry that `unset` names, and records the name in the table that had the entry.
///
/// The name can be a dotted path into nested tables. Keys can contain dots too (`vm.swappiness`), so the whole name is
/// tried as a key first, and then ever shorter prefixes of it as a table.
fn apply_unset(table: &mut RawTable, mut unset: Unset, secrets: &mut Vec<Span>) {
    let name = unset.name.value.clone();
    if table.get(&name).is_none() {
        // `config.NAME` may refer to a setting of a profile, even if no layer has a `config` table. The name needs a
        // table to be recorded in, because profiles are merged later.
        if name.starts_with("config.") && table.get("profiles").is_some() && table.get("config").is_none() {
            table.set("config", RawValue::Table(RawTable::default()), unset.name.span);
        }
        for (dot, _) in name.rmatch_indices('.') {
            if let Some(inner) = table.table_mut(&name[..dot]) {
                name[dot + 1..].clone_into(&mut unset.name.value);
                return apply_unset(inner, unset, secrets);
            }
        }
    }

    let removed = table.entries.remove(&name);
    secrets.extend(removed.iter().flat_map(|entry| literal_secrets(&name, &entry.value)));
    unset.removed_entry |= removed.is_some();
    // The name is kept for later: `config` applies it to profiles, and decoding reports it if it removed nothing.
    table.unset.retain(|earlier| earlier.name.value != name);
    table.unset.push(unset);
}

/// Whether `overlay` turns `{ env = … }` into `{ file = … }` or the reverse. It then replaces `base` instead of being
/// merged into it, because a secret has only one source.
fn changes_secret_source(base: &RawTable, overlay: &RawTable) -> bool {
    let env_to_file = has_only_string(base, "env") && has_only_string(overlay, "file");
    let file_to_env = has_only_string(base, "file") && has_only_string(overlay, "env");
    overlay.unset.is_empty() && (env_to_file || file_to_env)
}

/// Whether the table is exactly `{ key = "…" }`.
fn has_only_string(table: &RawTable, key: &str) -> bool {
    table.entries.len() == 1 && matches!(table.get(key), Some(RawNode { value: RawValue::Text(_), .. }))
}

/// Merges two entries with the key `name`. Two tables are merged. Otherwise the overlay replaces the base, and
/// remembers where the base was written.
fn merge_entry(name: &str, base_entry: RawEntry, overlay: RawEntry, secrets: &mut Vec<Span>) -> RawEntry {
    let RawEntry { key_span: base_key_span, value: mut base_value, mut overridden_spans } = base_entry;
    match (&mut base_value.value, overlay.value.value) {
        (RawValue::Table(base), RawValue::Table(table)) if !changes_secret_source(base, &table) => {
            // If the overlay sets all that the table had, as with `password.env`, the base has no part in the value.
            if base.entries.keys().all(|key| table.entries.contains_key(key)) {
                base_value.span = overlay.value.span;
            }
            merge_into(base, table, secrets);
            RawEntry { key_span: overlay.key_span, value: base_value, overridden_spans }
        }
        (_, replacement) => {
            secrets.extend(literal_secrets(name, &base_value));
            overridden_spans.push(base_key_span);
            overridden_spans.extend(overlay.overridden_spans);
            let value = RawNode { value: replacement, span: overlay.value.span };
            RawEntry { key_span: overlay.key_span, value, overridden_spans }
        }
    }
}
