//! Turns the untyped tree into plain records. Every mistake in a table is reported at its span, and everything that
//! can be decoded is kept.
//!
//! Records are declared with the macros of [`super::declare`], which generate the decoding from the types here.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::merge::lay_over;
use super::raw::{Entry, Node, Raw, Table};
use super::shape::{Describe, Field, Presence, Record, Shape};
use crate::diagnostic::{At, Diagnostic, Diagnostics, Edit, Span, builtin, listed, nearest};
use crate::servers::catalog::{self, Engine, Owner};

/// The state shared by all decoding functions.
#[derive(Debug)]
pub struct Decoder<'a> {
    /// Where findings go.
    pub findings: &'a mut Diagnostics,
    /// Parts of the spec were lost to syntax errors, so missing keys are not reported.
    pub lossy: bool,
}

/// A type that can be decoded from a value of the tree.
pub trait Decode: Sized {
    /// What it expects, with an article: `a string`, `a port`.
    const WANTS: &'static str;

    /// The only valid value, if there is just one. It can then be filled in when it is missing.
    const ONLY: Option<&'static str> = None;

    /// Decodes a value. `None` means that a finding was reported.
    fn decode(node: &Node, decoder: &mut Decoder<'_>) -> Option<Self>;
}

/// Reports a value of the wrong type.
pub(super) fn wrong_type<T>(node: &Node, wants: &str, decoder: &mut Decoder<'_>) -> Option<T> {
    let title = format!("expected {wants}, found {}", node.value.what());
    decoder
        .findings
        .push(Diagnostic::new(builtin::WRONG_TYPE, node.span, title).help(format!("write {wants}")));
    None
}

/// Reports a value that has the right type but makes no sense.
pub(super) fn invalid<T>(
    span: Span,
    title: impl Into<String>,
    help: &str,
    decoder: &mut Decoder<'_>,
) -> Option<T> {
    decoder.findings.push(Diagnostic::new(builtin::INVALID_FIELD, span, title).help(help));
    None
}

/// A table whose keys are names that the user chose, in the order of the names.
#[derive(Debug, Clone, PartialEq)]
pub struct Named<T> {
    entries: BTreeMap<String, NamedEntry<T>>,
}

/// An entry of [`Named`].
#[derive(Debug, Clone, PartialEq)]
pub struct NamedEntry<T> {
    /// The name, with its place.
    pub name: At<String>,
    /// The record; `None` if it could not be decoded at all.
    pub value: Option<At<T>>,
}

impl<T> Default for Named<T> {
    fn default() -> Self {
        Named { entries: BTreeMap::new() }
    }
}

impl<T> Named<T> {
    /// Whether the name was declared, even if its record could not be decoded.
    pub fn declares(&self, name: &str) -> bool {
        self.entries.contains_key(name)
    }

    /// The record of a name.
    pub fn get(&self, name: &str) -> Option<&At<T>> {
        self.entries.get(name)?.value.as_ref()
    }

    /// Every declared name, with its record if it could be decoded.
    pub fn entries(&self) -> impl Iterator<Item = &NamedEntry<T>> {
        self.entries.values()
    }

    /// Every record with its name.
    pub fn iter(&self) -> impl Iterator<Item = (&At<String>, &At<T>)> {
        self.entries.values().filter_map(|entry| Some((&entry.name, entry.value.as_ref()?)))
    }

    /// Every record, mutable.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut At<T>> {
        self.entries.values_mut().filter_map(|entry| entry.value.as_mut())
    }

    /// Removes the records for which `keep` returns false.
    pub fn retain(&mut self, keep: impl Fn(&T) -> bool) {
        self.entries.retain(|_, entry| entry.value.as_ref().is_none_or(|record| keep(&record.value)));
    }

    /// The declared names.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.entries.keys().map(String::as_str)
    }

    /// Whether nothing was declared.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

impl<T: Decode> Decode for Named<T> {
    const WANTS: &'static str = "a table of names";

    fn decode(node: &Node, decoder: &mut Decoder<'_>) -> Option<Self> {
        let Raw::Table(table) = &node.value else { return wrong_type(node, Self::WANTS, decoder) };
        let mut named = Named::default();
        for (key, entry) in &table.entries {
            if !is_name(key) {
                let title = format!("`{}` cannot be a name", key.escape_debug());
                let help = "names hold letters, digits, `-`, `_` and `.`, and begin with a letter or digit";
                invalid::<()>(entry.key, title, help, decoder);
                continue;
            }
            let value = T::decode(&entry.value, decoder).map(|value| At::new(value, entry.value.span));
            named.entries.insert(key.clone(), NamedEntry { name: At::new(key.clone(), entry.key), value });
        }
        report_unused_unsets(table, decoder);
        Some(named)
    }
}

impl<T: Describe> Describe for Named<T> {
    fn shape() -> Shape {
        T::named()
    }
}

/// The syntax of names.
pub const NAME_PATTERN: &str = "^[A-Za-z0-9][A-Za-z0-9_.-]{0,127}$";

/// Names become folder names, unit names and Sentinel master names, which cannot be quoted everywhere.
fn is_name(text: &str) -> bool {
    text.len() <= 128
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.'))
}

impl<T: Decode> Decode for Vec<At<T>> {
    const WANTS: &'static str = "a list";

    fn decode(node: &Node, decoder: &mut Decoder<'_>) -> Option<Self> {
        let Raw::List(items) = &node.value else {
            let title = format!("expected a list, found {}", node.value.what());
            let help = format!("put it in brackets: each item is {}", T::WANTS);
            let finding = Diagnostic::new(builtin::WRONG_TYPE, node.span, title).help(help);
            let mut faults = Diagnostics::default();
            let is_item =
                T::decode(node, &mut Decoder { findings: &mut faults, lossy: decoder.lossy }).is_some();
            decoder.findings.push(if is_item && faults.is_empty() {
                finding.fix_by_edits(in_brackets(node.span))
            } else {
                finding
            });
            return None;
        };
        // Decode every item before the list fails, to report every mistake.
        let values: Vec<_> = items
            .iter()
            .map(|item| T::decode(item, decoder).map(|value| At::new(value, item.span)))
            .collect();
        values.into_iter().collect()
    }
}

fn in_brackets(value: Span) -> Vec<Edit> {
    let end = Span { start: value.end, ..value };
    let put = |span, text: &str| Edit::Replace { span, text: text.to_owned() };
    vec![put(value.start_only(), "["), put(end, "]")]
}

impl<T: Describe> Describe for Vec<At<T>> {
    fn shape() -> Shape {
        Shape::List(Box::new(T::shape()))
    }
}

/// A required field that is missing.
struct Missing {
    key: &'static str,
    /// What it expects.
    wants: &'static str,
    /// Its only valid value, if there is just one.
    only: Option<&'static str>,
}

/// The table of a record while its fields are decoded, and what to report at the end.
pub(super) struct Fields<'t> {
    table: Cow<'t, Table>,
    span: Span,
    keys: &'static [&'static str],
    what: &'static str,
    /// Required fields that are missing.
    missing: Vec<Missing>,
}

impl<'t> Fields<'t> {
    /// Opens a table and reports keys that the record does not have.
    pub(super) fn open(
        node: &'t Node,
        record: &'static Record,
        keys: &'static [&'static str],
        decoder: &mut Decoder<'_>,
    ) -> Option<Self> {
        let what = record.what;
        let Raw::Table(table) = &node.value else { return not_a_table(node, record, decoder) };
        for (key, entry) in &table.entries {
            if !keys.contains(&key.as_str()) {
                decoder.findings.push(unknown_key(key, entry.key, what, keys));
            }
        }
        report_unused_unsets(table, decoder);
        Some(Fields {
            table: with_corrected_keys(table, keys),
            span: node.span,
            keys,
            what,
            missing: Vec::new(),
        })
    }

    /// Decodes an optional field.
    pub(super) fn optional<T: Decode>(&self, key: &str, decoder: &mut Decoder<'_>) -> Option<At<T>> {
        let node = self.table.get(key)?;
        T::decode(node, decoder).map(|value| At::new(value, node.span))
    }

    /// Decodes a required field.
    pub(super) fn required<T: Decode>(
        &mut self,
        key: &'static str,
        decoder: &mut Decoder<'_>,
    ) -> Option<At<T>> {
        if self.table.get(key).is_none() && !decoder.lossy {
            self.missing.push(Missing { key, wants: T::WANTS, only: T::ONLY });
        }
        self.optional(key, decoder)
    }

    /// Decodes a table of names; empty if it is missing.
    pub(super) fn map<T: Decode>(&self, key: &str, decoder: &mut Decoder<'_>) -> Named<T> {
        self.table.get(key).and_then(|node| Named::decode(node, decoder)).unwrap_or_default()
    }

    /// Reports all missing fields in one finding: a misspelled key may be one of them.
    pub(super) fn report_missing(&self, decoder: &mut Decoder<'_>) {
        let keys: Vec<&str> = self.missing.iter().map(|missing| missing.key).collect();
        if keys.is_empty() {
            return;
        }
        let title = format!("{} needs {}", self.what, listed(&keys));
        let mut finding = Diagnostic::new(builtin::MISSING_KEY, self.span, title);
        for Missing { key, wants, only } in &self.missing {
            finding = finding.help(match only {
                Some(only) => format!("add `{key} = {only}`: {wants}"),
                None => format!("add `{key} = ` with {wants}"),
            });
        }
        if let Some(edits) = self.additions() {
            finding = finding.fix_by_edits(edits);
        }
        decoder.findings.push(finding);
    }

    /// The lines to add if every missing key has only one valid value. They go after the first key of the record that
    /// is not a table.
    fn additions(&self) -> Option<Vec<Edit>> {
        let here = |entry: &&Entry| {
            entry.key.source == self.span.source && !matches!(entry.value.value, Raw::Table(_))
        };
        let entries = self.table.entries.values().map(AsRef::as_ref).filter(here);
        let beside = entries.map(|entry| entry.key).min_by_key(|key| key.start)?;
        let add = |missing: &Missing| {
            let value = missing.only?.to_owned();
            Some(Edit::Insert { beside, key: missing.key.to_owned(), value })
        };
        self.missing.iter().map(add).collect()
    }

    /// Reports what `validator` found, each at the span of its field.
    pub(super) fn bounds(&self, checked: Result<(), validator::ValidationErrors>, decoder: &mut Decoder<'_>) {
        let Err(errors) = checked else { return };
        let errors = errors.field_errors();
        for key in self.keys {
            // The errors contain the input value, so show only our own message.
            let Some(found) = errors.get(key.replace('-', "_").as_str()) else { continue };
            let Some(node) = self.table.get(key) else { continue };
            for error in *found {
                let wants = error.message.as_deref().unwrap_or("a value within its bounds");
                let title = format!("`{key}` must be {wants}");
                decoder.findings.push(Diagnostic::new(builtin::INVALID_FIELD, node.span, title));
            }
        }
    }
}

/// Reports a value in place of a record. If the record has exactly one required field, a string is probably its
/// value.
fn not_a_table<T>(node: &Node, record: &Record, decoder: &mut Decoder<'_>) -> Option<T> {
    let needed: Vec<&Field> =
        record.fields.iter().filter(|field| field.presence == Presence::Required).collect();
    let (Raw::Text(text), [field]) = (&node.value, &needed[..]) else {
        return wrong_type(node, record.what, decoder);
    };
    // Secrets must not be shown.
    let Shape::Scalar(_) = (field.shape)() else { return wrong_type(node, record.what, decoder) };
    let title = format!("expected {}, found {}", record.what, node.value.what());
    decoder.findings.push(Diagnostic::new(builtin::WRONG_TYPE, node.span, title).help(format!(
        "write `{{ {} = \"{}\" }}`",
        field.key,
        text.escape_debug()
    )));
    None
}

/// The table with misspelled keys corrected, so that a typo causes no further findings, and mistakes in its value are
/// reported too.
fn with_corrected_keys<'t>(table: &'t Table, keys: &[&'static str]) -> Cow<'t, Table> {
    let mut meant = Cow::Borrowed(table);
    for (key, entry) in table.entries.iter().filter(|(key, _)| !keys.contains(&key.as_str())) {
        let Some(near) = intended_key(key, keys) else { continue };
        match (meant.get(near).map(|node| &node.value), &entry.value.value) {
            (None, _) => {
                meant.to_mut().entries.insert(near.to_owned(), entry.clone());
            }
            (Some(Raw::Table(_)), Raw::Table(more)) => {
                let entry = meant.to_mut().entries.get_mut(near).map(AsMut::as_mut);
                if let Some(Entry { value: Node { value: Raw::Table(base), .. }, .. }) = entry {
                    lay_over(base, more.clone(), &mut Vec::new());
                }
            }
            _ => {}
        }
    }
    meant
}

fn report_unused_unsets(table: &Table, decoder: &mut Decoder<'_>) {
    for unset in table.unset.iter().filter(|unset| !unset.used && !decoder.lossy) {
        let title = format!("`unset` removes `{}`, but no layer below sets it", unset.name.value);
        let finding = Diagnostic::new(builtin::UNSET_WITHOUT_EFFECT, unset.name.span, title)
            .help("remove the name, or correct its spelling");
        let misspelled = nearest(&unset.name.value, table.entries.keys().map(String::as_str)).is_some();
        decoder.findings.push(if misspelled { finding } else { finding.fix_by_removing(unset.name.span) });
    }
}

/// The finding for a key that a table does not have.
pub(super) fn unknown_key(key: &str, span: Span, what: &str, keys: &[&'static str]) -> Diagnostic {
    let finding =
        Diagnostic::new(builtin::UNKNOWN_KEY, span, format!("{what} has no key `{}`", key.escape_debug()));
    let derived_from =
        || catalog::directive(Engine::Redis, key).filter(|it| it.owner == Owner::Ours)?.from_spec;
    match intended_key(key, keys) {
        Some(near) => finding.meant(At::new(key, span), near),
        None if keys.contains(&"config") && is_servers_own(key) => finding.help(match derived_from() {
            Some(source) => format!("remove it: it follows from {source}"),
            None => "it is one of the server's own settings: write it under `config`".to_owned(),
        }),
        None => finding.help(format!("its keys are {}", listed(keys))),
    }
}

/// Names that other tools and older versions use for keys of the language.
const OTHER_WORDS: [(&str, &str); 4] = [
    ("dir", "data-dir"),
    ("master", "initial-primary"),
    ("primary", "initial-primary"),
    ("slaves", "replicas"),
];

/// The key that an unknown key probably stands for.
fn intended_key(key: &str, keys: &[&'static str]) -> Option<&'static str> {
    let other = OTHER_WORDS.iter().find(|(word, meant)| *word == key && keys.contains(meant));
    other.map(|(_, meant)| *meant).or_else(|| nearest(key, keys.iter().copied()))
}

/// Whether any server has a setting with this name.
fn is_servers_own(key: &str) -> bool {
    [Engine::Redis, Engine::Valkey].iter().any(|engine| {
        catalog::directive(*engine, key).is_some() || catalog::sentinel::directive(*engine, key).is_some()
    }) || catalog::memcached::option(key).is_some()
}

/// Decodes one of a list of words, or reports the list.
pub(super) fn word(
    node: &Node,
    what: &str,
    words: &'static [&'static str],
    decoder: &mut Decoder<'_>,
) -> Option<&'static str> {
    let choose = || format!("write one of {}", listed(words));
    let Raw::Text(text) = &node.value else {
        let title = format!("expected {what}, found {}", node.value.what());
        decoder.findings.push(Diagnostic::new(builtin::WRONG_TYPE, node.span, title).help(choose()));
        return None;
    };
    let found = words.iter().find(|word| *word == text);
    if found.is_none() {
        let title = format!("`{}` is not {what}", text.escape_debug());
        let finding = Diagnostic::new(builtin::INVALID_FIELD, node.span, title);
        let finding = match nearest(text, words.iter().copied()) {
            Some(near) => {
                finding.help(format!("did you mean `{near}`?")).guess(node.span, format!("\"{near}\""))
            }
            None => finding.help(choose()),
        };
        decoder.findings.push(finding);
    }
    found.copied()
}

pub(super) use super::declare::{choice, record};
