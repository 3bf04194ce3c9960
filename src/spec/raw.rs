//! The untyped tree of a layer, or of merged layers. Every value has a span, and every entry remembers the entries that
//! it overrode.

use std::collections::BTreeMap;
use std::fmt;

use crate::diagnostic::{At, Span};

#[derive(Debug, Clone, PartialEq)]
pub struct Node {
    pub value: Raw,
    pub span: Span,
}

/// A value of TOML or JSON.
#[derive(Clone, PartialEq)]
pub enum Raw {
    /// JSON's `null`; no field accepts it.
    Null,
    Bool(bool),
    Integer(i64),
    Float(f64),
    Text(String),
    /// A TOML date or time, as written.
    Datetime(String),
    List(Vec<Node>),
    Table(Table),
}

impl fmt::Debug for Raw {
    /// Shows no values: any of them may be a secret written into the spec.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Raw::List(items) => f.debug_list().entries(items).finish(),
            Raw::Table(table) => table.fmt(f),
            Raw::Text(text) => write!(f, "a string of {} bytes", text.len()),
            other => f.write_str(other.what()),
        }
    }
}

impl Raw {
    /// Its type with an article, for messages.
    pub fn what(&self) -> &'static str {
        match self {
            Raw::Null => "null",
            Raw::Bool(_) => "a boolean",
            Raw::Integer(_) => "an integer",
            Raw::Float(_) => "a float",
            Raw::Text(_) => "a string",
            Raw::Datetime(_) => "a date",
            Raw::List(_) => "a list",
            Raw::Table(_) => "a table",
        }
    }
}

/// A table: entries by key, and the names that `unset` removes.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Table {
    /// The entries. They are boxed because a map reserves room for eleven, and most tables have two or three.
    pub entries: BTreeMap<String, Box<Entry>>,
    /// The names in `unset` that no later layer sets again.
    pub unset: Vec<Unset>,
}

impl Table {
    pub fn get(&self, key: &str) -> Option<&Node> {
        self.entries.get(key).map(|entry| &entry.value)
    }

    /// Uses `span` for both the key and the value.
    pub fn set(&mut self, key: &str, value: Raw, span: Span) {
        self.set_at(key, span, value, span);
    }

    pub fn set_at(&mut self, key: &str, key_span: Span, value: Raw, span: Span) {
        let entry = Entry { key: key_span, value: Node { value, span }, overrode: Vec::new() };
        self.entries.insert(key.to_owned(), Box::new(entry));
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct Entry {
    pub key: Span,
    pub value: Node,
    /// Where earlier layers set the same key, oldest first.
    pub overrode: Vec<Span>,
}

/// One name of an `unset` list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unset {
    pub name: At<String>,
    /// Whether it removed an entry of an earlier layer.
    pub used: bool,
}
