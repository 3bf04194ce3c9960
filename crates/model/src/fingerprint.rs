//! Values that no reader interprets, reduced to what `diff` needs to see and to show an edit.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use cachewright_diagnostic::Span;

const MAX_TEXT_BYTES: usize = 600;

#[derive(Debug, Clone)]
pub struct Fingerprint {
    /// Only comparable within one run.
    hash: u64,
    /// The value, with `…` for what may be a secret. `None` if that is all of it.
    pub text: Option<String>,
    pub span: Span,
}

/// By the dotted paths of their keys.
#[derive(Debug, Clone, Default)]
pub struct Fingerprints(BTreeMap<String, Fingerprint>);

/// A key that is new, removed, or has another value.
#[derive(Debug, Clone)]
pub struct KeyEdit {
    pub path: String,
    pub old: Option<Fingerprint>,
    pub new: Option<Fingerprint>,
}

impl Fingerprints {
    /// Adds a value, with what may be shown of it. A key can have several, and their order does not matter.
    pub fn add(&mut self, path: &str, value: impl Hash, shown: Option<String>, span: Span) {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        let is_first = !self.0.contains_key(path);
        let entry = self.0.entry(path.to_owned()).or_insert(Fingerprint { hash: 0, text: None, span });
        entry.hash = entry.hash.wrapping_add(hasher.finish());
        entry.text = match (entry.text.take(), shown) {
            (None, shown) if is_first || shown.is_none() => shown,
            (earlier, shown) => {
                Some([earlier.as_deref(), shown.as_deref()].map(|text| text.unwrap_or("…")).join("; "))
            }
        };
        if let Some(text) = entry.text.as_mut().filter(|text| text.len() > MAX_TEXT_BYTES) {
            text.truncate(text.floor_char_boundary(MAX_TEXT_BYTES));
            text.push('…');
        }
    }

    /// Adds a value that is never shown.
    pub fn add_hidden(&mut self, path: &str, value: impl Hash, span: Span) {
        self.add(path, value, None, span);
    }

    /// The first key at or below a top-level key.
    pub fn find(&self, key: &str) -> Option<&Fingerprint> {
        let below = self.0.iter().filter(|(path, _)| top_key(path) == key);
        below.map(|(_, fingerprint)| fingerprint).min_by_key(|fingerprint| fingerprint.span.start)
    }

    /// Whether it has this path, or one below it.
    pub fn contains(&self, path: &str) -> bool {
        self.0
            .keys()
            .any(|own| own.strip_prefix(path).is_some_and(|rest| rest.is_empty() || rest.starts_with('.')))
    }

    /// The dotted paths, with where each is written.
    pub fn paths(&self) -> impl Iterator<Item = (&str, Span)> {
        self.0.iter().map(|(path, fingerprint)| (path.as_str(), fingerprint.span))
    }

    pub fn spans(&self) -> impl Iterator<Item = Span> {
        self.0.values().map(|fingerprint| fingerprint.span)
    }

    /// In the order of their paths.
    pub fn edits(&self, new: &Fingerprints) -> Vec<KeyEdit> {
        let paths: BTreeSet<&String> = self.0.keys().chain(new.0.keys()).collect();
        let edit = |path: &String| KeyEdit {
            path: path.clone(),
            old: self.0.get(path).cloned(),
            new: new.0.get(path).cloned(),
        };
        paths.into_iter().map(edit).filter(KeyEdit::differs).collect()
    }
}

impl KeyEdit {
    pub fn differs(&self) -> bool {
        self.old.as_ref().map(|old| old.hash) != self.new.as_ref().map(|new| new.hash)
    }

    pub fn top_key(&self) -> &str {
        top_key(&self.path)
    }
}

fn top_key(path: &str) -> &str {
    path.split('.').next().unwrap_or(path)
}
