//! The untyped tree of a layer or of merged layers: every value has its place, and every entry the places of the
//! values that it overrode.

use std::collections::BTreeMap;
use std::fmt;

use crate::diagnostic::{At, Span};

/// A value as it was written, with its place.
#[derive(Debug, Clone, PartialEq)]
pub struct Node {
    /// The value.
    pub value: Raw,
    /// Its place in the spec.
    pub span: Span,
}

/// A value of TOML or JSON.
#[derive(Clone, PartialEq)]
pub enum Raw {
    /// JSON's `null`; no field accepts it.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A whole number.
    Integer(i64),
    /// A number with a fraction or an exponent.
    Float(f64),
    /// A text.
    Text(String),
    /// A TOML date or time, as written.
    Datetime(String),
    /// A list.
    List(Vec<Node>),
    /// A table.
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
    /// The value of a key.
    pub fn get(&self, key: &str) -> Option<&Node> {
        self.entries.get(key).map(|entry| &entry.value)
    }

    /// Sets a key at the place of its value.
    pub fn set(&mut self, key: &str, value: Raw, span: Span) {
        self.set_at(key, span, value, span);
    }

    /// Sets a key that has its own place.
    pub fn set_at(&mut self, key: &str, key_span: Span, value: Raw, span: Span) {
        let entry = Entry { key: key_span, value: Node { value, span }, overrode: Vec::new() };
        self.entries.insert(key.to_owned(), Box::new(entry));
    }
}

/// A key with its value.
#[derive(Debug, Clone, PartialEq)]
pub struct Entry {
    /// The place of the key.
    pub key: Span,
    /// The value.
    pub value: Node,
    /// Where earlier layers set the same key, oldest first.
    pub overrode: Vec<Span>,
}

/// One name of an `unset` list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unset {
    /// The name.
    pub name: At<String>,
    /// An earlier layer had set it.
    pub used: bool,
}
