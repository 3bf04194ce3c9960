//! Lays one layer over another: tables merge deeply, everything else replaces, `unset` removes.

use super::raw::{Entry, Node, Raw, Table, Unset};
use super::secrets::holds_secret;
use super::shape::{Describe, Field, Presence};
use crate::diagnostic::{At, Diagnostic, Diagnostics, Span, builtin};

/// The key that removes what earlier layers set. Every table outside of lists may have it.
pub const UNSET: Field = Field {
    key: "unset",
    doc: "Keys to remove from this table: what layers below set and, under `config`, what profiles set.",
    presence: Presence::Optional,
    bounds: None,
    shape: Vec::<At<String>>::shape,
};

/// Moves the `unset` lists of a new layer from the entries to [`Table::unset`].
pub(super) fn extract_unset(table: &mut Table, findings: &mut Diagnostics) {
    if let Some(entry) = table.entries.remove(UNSET.key) {
        take_list(table, *entry, findings);
    }
    for entry in table.entries.values_mut() {
        if let Raw::Table(inner) = &mut entry.value.value {
            extract_unset(inner, findings);
        }
    }
}

fn take_list(table: &mut Table, entry: Entry, findings: &mut Diagnostics) {
    let Raw::List(items) = entry.value.value else {
        let title = format!("`unset` is a list of names, not {}", entry.value.value.what());
        let finding = Diagnostic::new(builtin::WRONG_TYPE, entry.value.span, title);
        findings.push(finding.help("write `unset = [\"maxmemory-clients\"]`"));
        return;
    };
    for item in items {
        let Raw::Text(name) = item.value else {
            let title = format!("`unset` lists names, but {} is not a name", item.value.what());
            findings.push(Diagnostic::new(builtin::WRONG_TYPE, item.span, title));
            continue;
        };
        if let Some(set) = table.entries.get(&name) {
            let title = format!("`{name}` is set and unset in the same table");
            let finding =
                Diagnostic::new(builtin::INVALID_FIELD, item.span, title).related(set.key, "set here");
            findings.push(finding.help("keep one of the two"));
            continue;
        }
        table.unset.push(Unset { name: At::new(name, item.span), used: false });
    }
}

/// Merges `over` into `base`. Replaced values are not checked later, so their literal secrets are collected here.
pub(super) fn lay_over(base: &mut Table, over: Table, secrets: &mut Vec<Span>) {
    for mut unset in over.unset {
        let taken = base.entries.remove(&unset.name.value);
        secrets.extend(taken.iter().flat_map(|entry| literal_secrets(&unset.name.value, &entry.value)));
        unset.used |= taken.is_some();
        base.unset.retain(|earlier| earlier.name.value != unset.name.value);
        base.unset.push(unset);
    }
    for (key, entry) in over.entries {
        base.unset.retain(|earlier| earlier.name.value != key);
        match base.entries.remove(&key) {
            None => {
                base.entries.insert(key, entry);
            }
            Some(below) => {
                let entry = merged(&key, *below, *entry, secrets);
                base.entries.insert(key, Box::new(entry));
            }
        }
    }
}

fn merged(name: &str, below: Entry, over: Entry, secrets: &mut Vec<Span>) -> Entry {
    let Entry { key: below_key, value: mut below_value, mut overrode } = below;
    match (&mut below_value.value, over.value.value) {
        (Raw::Table(base), Raw::Table(table)) => {
            lay_over(base, table, secrets);
            Entry { key: over.key, value: below_value, overrode }
        }
        (_, replacement) => {
            secrets.extend(literal_secrets(name, &below_value));
            overrode.push(below_key);
            let value = Node { value: replacement, span: over.value.span };
            Entry { key: over.key, value, overrode }
        }
    }
}

/// The places of literal secrets in a value and everything below it, each with its key.
pub(crate) fn literal_secrets(name: &str, value: &Node) -> Vec<Span> {
    match &value.value {
        Raw::Table(table) => {
            let entries = table.entries.iter();
            entries.flat_map(|(name, entry)| literal_secrets(name, &entry.value)).collect()
        }
        Raw::List(items) => items.iter().flat_map(|item| literal_secrets(name, item)).collect(),
        Raw::Text(text) if is_literal_secret(name, text) => vec![value.span],
        _ => Vec::new(),
    }
}

fn is_literal_secret(name: &str, text: &str) -> bool {
    match name {
        // ACL rules: `>password` adds a password, `<password` removes one.
        "user" | "rules" => {
            text.split_whitespace().any(|rule| rule.trim_start_matches('(').starts_with(['>', '<']))
        }
        _ => !text.is_empty() && holds_secret(name),
    }
}
