//! Hashes of the values in an input file that cachewright does not interpret, such as `user` in a Compose service. With
//! them, `diff` can report that such a value was edited without showing a secret.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use cachewright_diagnostic::Span;

/// The hash of the value of one key.
#[derive(Debug, Clone)]
pub struct Fingerprint {
    /// Only comparable within one run.
    hash: u64,
    /// The value, if it is known to be no secret, as the version of a chart is.
    pub text: Option<String>,
    pub span: Span,
}

/// Fingerprints by the dotted paths of their keys.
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
    /// Adds a value that is never printed. A key can have several values, and their order does not affect its hash.
    pub fn add(&mut self, path: &str, value: impl Hash, span: Span) {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        let entry = self.0.entry(path.to_owned()).or_insert(Fingerprint { hash: 0, text: None, span });
        // A sum does not depend on the order of the values.
        entry.hash = entry.hash.wrapping_add(hasher.finish());
    }

    /// Sets the only value of a key. Reports may print it.
    pub fn add_public(&mut self, path: &str, text: &str, span: Span) {
        self.add(path, text, span);
        if let Some(entry) = self.0.get_mut(path) {
            entry.text = Some(text.to_owned());
        }
    }

    /// The first key at or below a top-level key.
    pub fn find(&self, key: &str) -> Option<&Fingerprint> {
        let below = self.0.iter().filter(|(path, _)| top_key(path) == key);
        below.map(|(_, fingerprint)| fingerprint).min_by_key(|fingerprint| fingerprint.span.start)
    }

    /// The dotted paths, with where each is written.
    pub fn paths(&self) -> impl Iterator<Item = (&str, Span)> {
        self.0.iter().map(|(path, fingerprint)| (path.as_str(), fingerprint.span))
    }

    /// The keys that were added, removed or changed in `new`, sorted by path.
    pub fn edits(&self, new: &Fingerprints) -> Vec<KeyEdit> {
        let paths: BTreeSet<&String> = self.0.keys().chain(new.0.keys()).collect();
        paths
            .into_iter()
            .map(|path| KeyEdit {
                path: path.clone(),
                old: self.0.get(path).cloned(),
                new: new.0.get(path).cloned(),
            })
            .filter(KeyEdit::differs)
            .collect()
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
