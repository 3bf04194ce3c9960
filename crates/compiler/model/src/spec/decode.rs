//! Turns the untyped tree into plain records. Every mistake in a table is reported at its span, and everything that
//! can be decoded is kept.
//!
//! Records are declared with the macros of [`super::declare`], which generate the decoding from the types here.
//!
//! A *record* is a table of the spec with a fixed set of keys, such as a host. A *layer* is one of the files that a
//! spec is merged from. The first half of this file decodes maps, lists and records. The second half builds the
//! diagnostics for unknown keys, with their suggestions and fixes.

use std::borrow::Cow;
use std::collections::BTreeMap;

use cachewright_diagnostic::{
    Diagnostic, Diagnostics, Edit, Span, Spanned, builtin, closest_match, quoted_list,
};
use cachewright_servers::catalog;
use cachewright_servers::catalog::Engine;

use super::merge::merge_into;
use super::misplaced;
use super::names::Name;
use super::raw::{RawNode, RawTable, RawValue};
use super::shape::{DescribeSyntax, Field, Presence, Record, Shape};

/// The state shared by all decoding functions.
#[derive(Debug)]
pub(crate) struct Decoder<'a> {
    pub diagnostics: &'a mut Diagnostics,
    /// A layer could not be read, so missing keys are not reported.
    pub has_missing_layer: bool,
}

/// A type that can be decoded from a value of the tree.
pub(crate) trait Decode: Sized {
    /// Completes "expected …" in messages: `a string`, `a port`.
    const EXPECTED: &'static str;

    /// Decodes a value. `None` means that a diagnostic was reported.
    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self>;
}

/// Reports a value of the wrong type.
pub(super) fn report_wrong_type<T>(node: &RawNode, expected: &str, decoder: &mut Decoder<'_>) -> Option<T> {
    let title = format!("expected {expected}, found {}", node.value.type_name());
    decoder
        .diagnostics
        .push(Diagnostic::new(builtin::WRONG_TYPE, node.span, title).help(format!("write {expected}")));
    None
}

/// Reports a value that has the right type but is invalid.
pub(super) fn report_invalid<T>(
    span: Span,
    title: impl Into<String>,
    help: &str,
    decoder: &mut Decoder<'_>,
) -> Option<T> {
    decoder.diagnostics.push(Diagnostic::new(builtin::INVALID_FIELD, span, title).help(help));
    None
}

/// A table whose keys are names that the user chose, sorted by name.
#[derive(Debug, Clone, PartialEq)]
pub struct NameMap<T> {
    entries: BTreeMap<String, NamedEntry<T>>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct NamedEntry<T> {
    pub name: Spanned<String>,
    /// The record; `None` if it could not be decoded at all.
    pub value: Option<Spanned<T>>,
}

impl<T> Default for NameMap<T> {
    fn default() -> Self {
        NameMap { entries: BTreeMap::new() }
    }
}

impl<T> NameMap<T> {
    /// Whether the name was declared, even if its record could not be decoded.
    pub fn declares(&self, name: &str) -> bool {
        self.entries.contains_key(name)
    }

    pub fn get(&self, name: &str) -> Option<&Spanned<T>> {
        self.entries.get(name)?.value.as_ref()
    }

    /// Every declared name, with its record if it could be decoded.
    pub fn entries(&self) -> impl Iterator<Item = &NamedEntry<T>> {
        self.entries.values()
    }

    /// Every record with its name.
    pub fn iter(&self) -> impl Iterator<Item = (&Spanned<String>, &Spanned<T>)> {
        self.entries.values().filter_map(|entry| Some((&entry.name, entry.value.as_ref()?)))
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Spanned<T>> {
        self.entries.values_mut().filter_map(|entry| entry.value.as_mut())
    }

    pub(crate) fn named_mut(&mut self) -> impl Iterator<Item = (&Spanned<String>, &mut T)> {
        self.entries.values_mut().filter_map(|entry| Some((&entry.name, &mut entry.value.as_mut()?.value)))
    }

    pub fn insert(&mut self, name: Spanned<String>, record: T) {
        let value = Some(Spanned::new(record, name.span));
        self.entries.insert(name.value.clone(), NamedEntry { name, value });
    }

    /// Removes the records for which `keep` returns false.
    pub fn retain(&mut self, keep: impl Fn(&T) -> bool) {
        self.entries.retain(|_, entry| entry.value.as_ref().is_none_or(|record| keep(&record.value)));
    }

    pub fn names(&self) -> impl Iterator<Item = &str> + Clone {
        self.entries.keys().map(String::as_str)
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

impl<T: Decode> Decode for NameMap<T> {
    const EXPECTED: &'static str = "a table of names";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let RawValue::Table(table) = &node.value else {
            return report_wrong_type(node, Self::EXPECTED, decoder);
        };
        let mut named = NameMap::default();
        for (key, entry) in &table.entries {
            let Some(Name(name)) = Name::new(key, entry.key_span, decoder) else { continue };
            let value = T::decode(&entry.value, decoder).map(|value| Spanned::new(value, entry.value.span));
            named.entries.insert(key.clone(), NamedEntry { name: Spanned::new(name, entry.key_span), value });
        }
        report_unused_unsets(table, decoder);
        Some(named)
    }
}

impl<T: DescribeSyntax> DescribeSyntax for NameMap<T> {
    fn shape() -> Shape {
        T::map_shape()
    }
}

impl<T: Decode> Decode for Vec<Spanned<T>> {
    const EXPECTED: &'static str = "a list";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let RawValue::List(items) = &node.value else {
            let title = format!("expected a list, found {}", node.value.type_name());
            let help = format!("put it in brackets: each item is {}", T::EXPECTED);
            let mut diagnostic = Diagnostic::new(builtin::WRONG_TYPE, node.span, title).help(help);
            // Only offer the fix if the brackets are all that is missing.
            if is_valid::<T>(node, decoder) {
                diagnostic = diagnostic.fix_by_edits(wrap_in_list(node.span));
            }
            decoder.diagnostics.push(diagnostic);
            return None;
        };
        // Decode every item before the list fails, to report every mistake.
        let values: Vec<_> = items
            .iter()
            .map(|item| T::decode(item, decoder).map(|value| Spanned::new(value, item.span)))
            .collect();
        values.into_iter().collect()
    }
}

/// Whether `node` decodes as a `T` without any diagnostic. Nothing is reported.
fn is_valid<T: Decode>(node: &RawNode, decoder: &Decoder<'_>) -> bool {
    let mut errors = Diagnostics::default();
    let mut trial = Decoder { diagnostics: &mut errors, has_missing_layer: decoder.has_missing_layer };
    T::decode(node, &mut trial).is_some() && errors.is_empty()
}

/// The edits that put brackets around a value.
fn wrap_in_list(value: Span) -> Vec<Edit> {
    vec![
        Edit::Replace { span: value.shrink_to_start(), text: "[".to_owned() },
        Edit::Replace { span: Span { start: value.end, ..value }, text: "]".to_owned() },
    ]
}

impl<T: DescribeSyntax> DescribeSyntax for Vec<Spanned<T>> {
    fn shape() -> Shape {
        Shape::List(Box::new(T::shape()))
    }
}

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

/// Reports the names in `unset` that removed nothing.
fn report_unused_unsets(table: &RawTable, decoder: &mut Decoder<'_>) {
    // The layer that could not be read may set them.
    if decoder.has_missing_layer {
        return;
    }
    for unset in table.unset.iter().filter(|unset| !unset.removed_entry) {
        let title =
            format!("`unset` removes `{}`, but no earlier layer of the spec sets it", unset.name.value);
        let mut diagnostic = Diagnostic::new(builtin::UNSET_WITHOUT_EFFECT, unset.name.span, title)
            .help("remove the name, or correct its spelling");
        // Removing a misspelled name would hide the mistake.
        let is_typo = closest_match(&unset.name.value, table.entries.keys().map(String::as_str)).is_some();
        if !is_typo {
            diagnostic = diagnostic.fix_by_removing(unset.name.span);
        }
        decoder.diagnostics.push(diagnostic);
    }
}

/// The key under which `import` lists what the user must fill in. No record has it, so it is an error until it is removed.
pub const TO_DO: &str = "to-do";

/// If a record has more keys than this, the help does not list them when it can say where a key belongs.
const MAX_LISTED_KEYS: usize = 12;

/// Like [`unknown_key`], but if the key belongs in another table of the spec, it also says which, and may move it
/// there.
fn unknown_field(key: Spanned<&str>, table: &RawTable, record: &Record, keys: &[&'static str]) -> Diagnostic {
    let Spanned { value: name, span } = key;
    if name == TO_DO {
        return Diagnostic::new(
            builtin::MISSING_KEY,
            span,
            "`import` could not read the values that `to-do` lists",
        )
        .help("look them up in the service, write them in this table, and then remove `to-do`")
        .note("a default in their place could change or replace the cache");
    }
    let mut diagnostic = unknown_key(name, span, record.expecting, keys);
    // It is a typo or an alias of a key of this table, and `unknown_key` has suggested that key.
    if intended_key(name, keys).is_some() {
        return diagnostic;
    }

    // For a server setting, `unknown_key` has already written the help.
    let belongs_in_config = keys.contains(&"config") && is_server_setting(name);
    if !belongs_in_config && let Some(help) = where_key_belongs(name, record) {
        // The user may also have meant one of this table's keys, so a short list of them stays.
        if keys.len() > MAX_LISTED_KEYS {
            diagnostic.help.clear();
        }
        diagnostic.help.insert(0, help.into());
    }

    // Offer a fix only where the destination is certain: `config` for a server setting, and
    // `sentinel` for `quorum`. Other keys are ambiguous: `memory` may be `maxmemory`, or a container's limit.
    let destination = if belongs_in_config {
        "config"
    } else if !belongs_in_config && name == "quorum" && keys.contains(&"sentinel") {
        "sentinel"
    } else {
        return diagnostic;
    };
    match misplaced::move_into(destination, key, table) {
        Some(edits) => diagnostic.fix_by_edits(edits),
        None => diagnostic,
    }
}

/// Help that names the table for `key`, or for the key that it is an alias of.
fn where_key_belongs(key: &str, record: &Record) -> Option<String> {
    misplaced::help(key, record).or_else(|| {
        let (_, intended) = KEY_ALIASES.iter().find(|(alias, _)| *alias == key)?;
        misplaced::help(intended, record)
    })
}

/// The diagnostic for a key that a table does not have.
pub(super) fn unknown_key(key: &str, span: Span, description: &str, keys: &[&'static str]) -> Diagnostic {
    let diagnostic = Diagnostic::new(
        builtin::UNKNOWN_KEY,
        span,
        format!("{description} has no key `{}`", key.escape_debug()),
    );
    match intended_key(key, keys) {
        Some(suggestion) => diagnostic.did_you_mean(Spanned::new(key, span), suggestion),
        None if keys.contains(&"config") && is_server_setting(key) => {
            diagnostic.help("it is one of the server's own settings: write it under `config`")
        }
        None => diagnostic.help(format!("its keys are {}", quoted_list(keys))),
    }
}

/// Names that other tools and older versions use, each with the key that a spec has for it.
const KEY_ALIASES: &[(&str, &str)] = &[
    ("ca", "ca-cert-file"),
    ("ca-file", "ca-cert-file"),
    ("cert", "cert-file"),
    ("dir", "data-dir"),
    ("dir", "to"),
    ("key", "key-file"),
    ("master", "initial-primary"),
    ("metrics", "exporter"),
    ("path", "to"),
    ("primary", "initial-primary"),
    ("replicas", "count"),
    ("resources", "container"),
    ("retention", "keep"),
    ("schedule", "every"),
    ("slaves", "replicas"),
    ("storage", "volume-size"),
    ("storage-size", "volume-size"),
    ("volume", "volume-size"),
];

/// The key that the user probably meant.
pub(crate) fn intended_key(key: &str, keys: &[&'static str]) -> Option<&'static str> {
    let alias = KEY_ALIASES.iter().find(|(word, intended)| *word == key && keys.contains(intended));
    alias.map(|(_, intended)| *intended).or_else(|| closest_match(key, keys.iter().copied()))
}

/// Whether any server has a setting with this name.
fn is_server_setting(key: &str) -> bool {
    [Engine::Redis, Engine::Valkey].iter().any(|engine| {
        catalog::directive(*engine, key).is_some() || catalog::sentinel::directive(*engine, key).is_some()
    }) || catalog::memcached::option(key).is_some()
}

/// Decodes one of the keywords in `words`. For any other value, suggests the closest keyword or lists them all.
pub(super) fn decode_choice(
    node: &RawNode,
    description: &str,
    words: &'static [&'static str],
    decoder: &mut Decoder<'_>,
) -> Option<&'static str> {
    let list_keywords = || format!("write one of {}", quoted_list(words));
    let RawValue::Text(text) = &node.value else {
        let title = format!("expected {description}, found {}", node.value.type_name());
        decoder
            .diagnostics
            .push(Diagnostic::new(builtin::WRONG_TYPE, node.span, title).help(list_keywords()));
        return None;
    };
    if let Some(word) = words.iter().find(|word| *word == text) {
        return Some(word);
    }

    let title = format!("`{}` is not {description}", text.escape_debug());
    let diagnostic = Diagnostic::new(builtin::INVALID_FIELD, node.span, title);
    decoder.diagnostics.push(match closest_match(text, words.iter().copied()) {
        Some(suggestion) => diagnostic
            .help(format!("did you mean `{suggestion}`?"))
            .unsafe_fix(node.span, format!("\"{suggestion}\"")),
        None => diagnostic.help(list_keywords()),
    });
    None
}

pub(super) use super::declare::{choice, record};
