//! [`NameMap`]: a table whose keys are names that the user chose.

use std::collections::BTreeMap;

use cachewright_diagnostic::Spanned;

use super::decode::{Decode, Decoder, report_unused_unsets, report_wrong_type};
use super::names::Name;
use super::raw::{RawNode, RawValue};
use super::shape::{DescribeSyntax, Shape};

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
