//! Replaces settings with keys of a deployment: as lines to paste, and as edits for `check --fix`.

use std::fmt::Display;

use cachewright_diagnostic::{
    Applicability, Diagnostic, Edit, Fix, Help, SourceId, Sources, Span, edits, quoted_list,
};

use crate::spec::raw::{RawEntry, RawTable, RawValue};
use crate::spec::secrets::may_hold_secret;
use crate::spec::{Layers, Shorthands};

/// If the spec contradicts itself on one of these, the wrong choice could open the server. So `--fix` does not choose.
const TLS_SWITCHES: [&str; 4] = ["tls.auth-clients", "tls.cluster-bus", "tls.plain-port", "tls.replication"];

/// The table `[section.name]` of the merged layers.
#[derive(Clone, Copy)]
pub(super) struct Table<'a> {
    pub section: &'a str,
    name: &'a str,
    name_span: Span,
    pub raw: &'a RawTable,
    shorthands: &'a Shorthands,
}

impl<'a> Table<'a> {
    pub(super) fn find(layers: &'a Layers, section: &'a str, name: &'a str) -> Option<Self> {
        let entry = layers.root.table(section)?.entries.get(name)?;
        let raw = entry.value.value.as_table()?;
        Some(Table { section, name, name_span: entry.key_span, raw, shorthands: &layers.shorthands })
    }

    fn header(&self) -> String {
        format!("[{}]", dotted(&[self.section, self.name]))
    }
}

/// Settings to remove, and the keys to write in their place.
pub(super) struct Rewrite<'a> {
    table: Table<'a>,
    sources: &'a Sources,
    removed: Vec<(String, &'a RawEntry)>,
    /// The path of each key below `table`, and its value in TOML.
    added: Vec<(Vec<&'a str>, String)>,
}

impl<'a> Rewrite<'a> {
    pub(super) fn new(table: Table<'a>, sources: &'a Sources) -> Self {
        Rewrite { table, sources, removed: Vec::new(), added: Vec::new() }
    }

    pub(super) fn remove(&mut self, name: &str, entry: &'a RawEntry) {
        self.removed.push((name.to_owned(), entry));
    }

    pub(super) fn set(&mut self, dotted_key: &'a str, toml: impl Display) {
        self.added.push((dotted_key.split('.').collect(), toml.to_string()));
    }

    /// Moves the value of a setting to the key at `path`. `None` if the value must not be repeated in a message.
    pub(super) fn move_value(
        &mut self,
        name: &str,
        entry: &'a RawEntry,
        mut path: Vec<&'a str>,
    ) -> Option<()> {
        let mut leaf = entry;
        if let Some((source, reference)) = secret_reference(entry) {
            path.push(source);
            leaf = reference;
        } else if may_hold_secret(name) {
            return None;
        }
        if !is_public(leaf, self.sources) {
            return None;
        }
        self.added.push((path, self.sources.slice(leaf.value.span).to_owned()));
        self.remove(name, entry);
        Some(())
    }

    /// Replaces the help and the fix of an error.
    pub(super) fn add_to(&self, diagnostic: &mut Diagnostic) {
        let names: Vec<&str> = self.removed.iter().map(|(name, _)| name.as_str()).collect();
        let text =
            format!("in place of {}, write this under `{}`:", quoted_list(&names), self.table.header());
        let lines = self.added.iter().map(|(path, value)| format!("{} = {value}", dotted(path)));
        diagnostic.help = vec![Help::with_commands(text, lines)];

        let mut applicability = Applicability::Safe;
        for (path, value) in &self.added {
            if self.current_value(path).is_some_and(|current| current != value) {
                let key = dotted(path);
                diagnostic.notes.push(format!("that replaces the value that `{key}` has now"));
                if TLS_SWITCHES.contains(&key.as_str()) {
                    applicability = Applicability::Unsafe;
                }
            }
        }
        diagnostic.fix = self.edits().map(|edits| Fix { edits, applicability });
    }

    /// The value of a key as it is written, in any layer.
    fn current_value(&self, path: &[&str]) -> Option<&str> {
        let (key, tables) = path.split_last()?;
        let table = tables.iter().try_fold(self.table.raw, |table, key| table.table(key))?;
        Some(self.sources.slice(table.get(key)?.span))
    }

    /// `None` if the file with the settings has no place for a key.
    fn edits(&self) -> Option<Vec<Edit>> {
        let file = self.removed.first()?.1.key_span.source;
        let mut all = Vec::new();
        for (_, entry) in &self.removed {
            // In `masterauth.env = …`, the last part of the key stands for the line.
            let mut keys =
                [Some(*entry), secret_reference(entry).map(|(_, inner)| inner)].into_iter().flatten();
            all.push(Edit::Remove { span: keys.find(|key| self.is_pair(key))?.key_span });
        }
        let mut without_neighbor = Vec::new();
        for (path, value) in &self.added {
            match self.write(self.table.raw, path, value, file) {
                Some(edit) => all.push(edit),
                None => without_neighbor.push(format!("{} = {value}", dotted(path))),
            }
        }
        if !without_neighbor.is_empty() {
            all.push(self.write_below_header(&without_neighbor, file)?);
        }
        Some(all)
    }

    /// Sets a key in the innermost table of its path that has a line in `file`. A dotted key could not add to that table
    /// from outside.
    fn write(&self, table: &RawTable, path: &[&str], value: &str, file: SourceId) -> Option<Edit> {
        let stays_in_file = |entry: &RawEntry| {
            entry.key_span.source == file
                // Other deployments use a profile too.
                && self.table.shorthands.profile_at(entry.key_span).is_none()
                && self.removed.iter().all(|(_, removed)| removed.key_span != entry.key_span)
        };
        let (key, rest) = path.split_first()?;
        if let Some(entry) = table.entries.get(*key).filter(|entry| stays_in_file(entry)) {
            if rest.is_empty() {
                return Some(Edit::Replace { span: entry.value.span, text: value.to_owned() });
            }
            if let Some(edit) = self.write(table.table(key)?, rest, value, file) {
                return Some(edit);
            }
        }
        let neighbors = table.entries.values().filter(|entry| stays_in_file(entry) && self.is_pair(entry));
        let beside = neighbors.map(|entry| entry.key_span).max()?;
        Some(Edit::Insert { beside, key: dotted(path), value: value.to_owned() })
    }

    /// Adds lines below `[redis.cache]`. If the file only has `[redis.cache.config]`, this adds the header too.
    fn write_below_header(&self, lines: &[String], file: SourceId) -> Option<Edit> {
        let Table { name_span, .. } = self.table;
        let line = self.sources.line_span(name_span);
        if name_span.source != file || !self.sources.slice(line).trim_start().starts_with('[') {
            return None;
        }
        let newline = if self.sources.get(file).text.contains("\r\n") { "\r\n" } else { "\n" };
        let lines = lines.join(newline);
        let after_name = self.sources.slice(Span { start: name_span.end, ..line });
        Some(if after_name.trim_start().starts_with(']') {
            Edit::Replace { span: Span { start: line.end, ..line }, text: format!("{newline}{lines}") }
        } else {
            let text = format!("{}{newline}{lines}{newline}{newline}", self.table.header());
            Edit::Replace { span: line.shrink_to_start(), text }
        })
    }

    /// Whether an entry is written as `key = value`, and not as a header or as the start of a dotted key.
    fn is_pair(&self, entry: &RawEntry) -> bool {
        edits::resolve(&Edit::Remove { span: entry.key_span }, self.sources).is_some()
    }
}

/// Makes the help and the fix of an error force the value that the user wrote.
pub(super) fn add_override(name: &str, entry: &RawEntry, sources: &Sources, diagnostic: &mut Diagnostic) {
    if may_hold_secret(name) || !is_public(entry, sources) {
        return;
    }
    let span = entry.value.span;
    let text = format!("{{ override = {} }}", sources.slice(span));
    diagnostic.help = vec![format!("to use your value, write `{name} = {text}`").into()];
    diagnostic.fix =
        Some(Fix { edits: vec![Edit::Replace { span, text }], applicability: Applicability::Safe });
}

/// Whether the value is a scalar or a list without any part that may be a secret.
pub(super) fn is_public(entry: &RawEntry, sources: &Sources) -> bool {
    let span = entry.value.span;
    !matches!(entry.value.value, RawValue::Table(_)) && sources.quote(span) == sources.slice(span)
}

/// The key and the entry in `{ env = … }` or `{ file = … }`.
fn secret_reference(entry: &RawEntry) -> Option<(&'static str, &RawEntry)> {
    let table = entry.value.value.as_table()?;
    ["env", "file"].into_iter().find_map(|key| Some((key, &**table.entries.get(key)?)))
}

fn dotted(path: &[&str]) -> String {
    path.iter().map(|key| toml_edit::Key::new(*key).to_string()).collect::<Vec<_>>().join(".")
}
