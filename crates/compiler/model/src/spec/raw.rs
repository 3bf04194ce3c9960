//! The untyped tree of a layer, or of merged layers. Every value has a span, and every entry remembers the entries that
//! it overrode.

use std::collections::BTreeMap;
use std::fmt;

use cachewright_diagnostic::{Span, Spanned};

/// A value, and where it is written.
#[derive(Debug, Clone, PartialEq)]
pub struct RawNode {
    pub value: RawValue,
    pub span: Span,
}

impl RawNode {
    /// Calls `visit` for this value, and for every value in it.
    pub(crate) fn walk(&self, visit: &mut impl FnMut(&RawNode)) {
        visit(self);
        match &self.value {
            RawValue::List(items) => items.iter().for_each(|item| item.walk(visit)),
            RawValue::Table(table) => table.entries.values().for_each(|entry| entry.value.walk(visit)),
            _ => {}
        }
    }

    /// Whether `test` holds for a string in it, at any depth.
    pub(crate) fn has_text(&self, test: impl Fn(&str) -> bool) -> bool {
        let mut found = false;
        self.walk(&mut |node| found |= node.value.as_text().is_some_and(&test));
        found
    }

    /// Calls `change` for every string in it, at any depth.
    pub(crate) fn change_texts(&mut self, change: &mut impl FnMut(&mut String)) {
        match &mut self.value {
            RawValue::Text(text) => change(text),
            RawValue::List(items) => items.iter_mut().for_each(|item| item.change_texts(change)),
            RawValue::Table(table) => {
                table.entries.values_mut().for_each(|entry| entry.value.change_texts(change));
            }
            _ => {}
        }
    }

    /// The items of a list. Empty for any other value.
    pub(super) fn items(&self) -> &[RawNode] {
        if let RawValue::List(items) = &self.value { items } else { &[] }
    }
}

/// A value of TOML or JSON.
#[derive(Clone, PartialEq)]
pub enum RawValue {
    /// JSON's `null`; no field accepts it.
    Null,
    Bool(bool),
    Integer(i64),
    Float(f64),
    Text(String),
    /// A TOML date or time, as written.
    Datetime(String),
    List(Vec<RawNode>),
    Table(RawTable),
}

impl fmt::Debug for RawValue {
    /// Shows no values: any of them may be a secret written into the spec.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RawValue::List(items) => f.debug_list().entries(items).finish(),
            RawValue::Table(table) => table.fmt(f),
            RawValue::Text(text) => write!(f, "a string of {} bytes", text.len()),
            other => f.write_str(other.type_name()),
        }
    }
}

impl RawValue {
    pub fn as_text(&self) -> Option<&str> {
        if let RawValue::Text(text) = self { Some(text) } else { None }
    }

    pub fn as_table(&self) -> Option<&RawTable> {
        if let RawValue::Table(table) = self { Some(table) } else { None }
    }

    pub(super) fn as_table_mut(&mut self) -> Option<&mut RawTable> {
        if let RawValue::Table(table) = self { Some(table) } else { None }
    }

    /// The name of the type with an article, for messages: `a string`.
    pub(crate) fn type_name(&self) -> &'static str {
        match self {
            RawValue::Null => "null",
            RawValue::Bool(_) => "a boolean",
            RawValue::Integer(_) => "an integer",
            RawValue::Float(_) => "a float",
            RawValue::Text(_) => "a string",
            RawValue::Datetime(_) => "a date",
            RawValue::List(_) => "a list",
            RawValue::Table(_) => "a table",
        }
    }
}

/// A table: entries by key, and the names that `unset` removes.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct RawTable {
    /// The entries. They are boxed because a B-tree node reserves room for eleven, and most tables have two or three.
    pub entries: BTreeMap<String, Box<RawEntry>>,
    /// The names in `unset` that no later layer sets again.
    pub unset: Vec<Unset>,
}

impl RawTable {
    pub fn get(&self, key: &str) -> Option<&RawNode> {
        self.entries.get(key).map(|entry| &entry.value)
    }

    /// The table under `key`. `None` if the key is missing, or is not a table.
    pub fn table(&self, key: &str) -> Option<&RawTable> {
        self.get(key)?.value.as_table()
    }

    /// The table under `key`. `None` if the key is missing, or is not a table.
    pub fn table_mut(&mut self, key: &str) -> Option<&mut RawTable> {
        self.entries.get_mut(key)?.value.value.as_table_mut()
    }

    pub(super) fn tables_mut(&mut self) -> impl Iterator<Item = &mut RawTable> {
        self.entries.values_mut().filter_map(|entry| entry.value.value.as_table_mut())
    }

    /// Uses `span` for both the key and the value.
    pub fn set(&mut self, key: &str, value: RawValue, span: Span) {
        self.set_with_key_span(key, span, value, span);
    }

    pub fn set_with_key_span(&mut self, key: &str, key_span: Span, value: RawValue, span: Span) {
        let entry = RawEntry { key_span, value: RawNode { value, span }, overridden_spans: Vec::new() };
        self.entries.insert(key.to_owned(), Box::new(entry));
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct RawEntry {
    pub key_span: Span,
    pub value: RawNode,
    /// Where earlier layers set the same key, oldest first.
    pub overridden_spans: Vec<Span>,
}

impl RawEntry {
    pub(super) fn is_table(&self) -> bool {
        matches!(self.value.value, RawValue::Table(_))
    }

    /// Where it is written, and where each key and value in it is.
    pub(super) fn spans(&self) -> Vec<Span> {
        let mut spans = vec![self.key_span];
        self.value.walk(&mut |node| {
            spans.push(node.span);
            if let RawValue::Table(table) = &node.value {
                for entry in table.entries.values() {
                    spans.push(entry.key_span);
                    spans.extend(&entry.overridden_spans);
                }
            }
        });
        spans.extend(&self.overridden_spans);
        spans
    }
}

/// One name of an `unset` list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unset {
    pub name: Spanned<String>,
    /// Whether it removed an entry of an earlier layer.
    pub removed_entry: bool,
}
