//! Values that no reader interprets, reduced to what `diff` needs to see and to show an edit.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::IpAddr;

use cachewright_diagnostic::Span;

use crate::spec::secrets::mentions_secret;

/// The ends of keys whose values are words from a short list, or names of other objects.
const PLAIN_KEYS: [&str; 32] = [
    "arch",
    "architecture",
    "chart",
    "class",
    "classname",
    "condition",
    "driver",
    "engine",
    "family",
    "group",
    "image",
    "kind",
    "level",
    "location",
    "mode",
    "name",
    "namespace",
    "platform",
    "policy",
    "preset",
    "region",
    "registry",
    "repository",
    "resources",
    "roles",
    "restart",
    "sku",
    "tag",
    "tier",
    "type",
    "user",
    "version",
];
/// A longer number may be a password under an innocent key.
const MAX_QUANTITY_BYTES: usize = 8;
const MAX_TEXT_BYTES: usize = 120;

#[derive(Debug, Clone)]
pub struct Fingerprint {
    /// Only comparable within one run.
    hash: u64,
    /// The value, if it is certain to be no secret.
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
    /// Adds a value that is never shown. A key can have several, and their order does not matter.
    pub fn add_hidden(&mut self, path: &str, value: impl Hash, span: Span) {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        let entry = self.0.entry(path.to_owned()).or_insert(Fingerprint { hash: 0, text: None, span });
        (entry.hash, entry.text) = (entry.hash.wrapping_add(hasher.finish()), None);
    }

    /// Adds a value that is written in the open. It is shown if it is the only one of its key, and cannot be a password.
    pub fn add(&mut self, path: &str, value: &str, span: Span) {
        let is_first = !self.0.contains_key(path);
        self.add_hidden(path, value, span);
        if is_first
            && is_plain(path, value)
            && let Some(entry) = self.0.get_mut(path)
        {
            entry.text = Some(value.to_owned());
        }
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

/// Whether a value is a switch, a few short quantities such as `512Mi`, an address, the name of a variable, or one word under
/// a key that takes no secrets.
fn is_plain(path: &str, value: &str) -> bool {
    let key = path.trim_end_matches(".default").to_ascii_lowercase();
    if ["", "true", "false", "yes", "no", "on", "off", "null"].contains(&value.to_ascii_lowercase().as_str())
    {
        return true;
    }
    let is_quantity = |word: &str| {
        let unit = word.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
        let is_address = word.split('/').next().is_some_and(|address| address.parse::<IpAddr>().is_ok());
        word.len() <= MAX_QUANTITY_BYTES && unit.len() < word.len() && unit.len() <= 2 || is_address
    };
    let mut words = value.split([' ', ',', '"', '[', ']']).filter(|word| !word.is_empty());
    let is_word =
        |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_./:+~^".contains(&byte));
    let in_braces = value.strip_prefix("{{").and_then(|rest| rest.strip_suffix("}}")).map(str::trim);
    let is_variable =
        in_braces.or(value.strip_prefix("var.")).or(value.strip_prefix("local.")).is_some_and(is_word);
    let is_plain_word = is_word(value) && PLAIN_KEYS.iter().any(|end| key.ends_with(end));
    let is_harmless = words.all(is_quantity) || is_variable || is_plain_word;
    is_harmless
        && value.len() <= MAX_TEXT_BYTES
        && !key.is_empty()
        && !mentions_secret(path)
        && !key.ends_with("key")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_that_cannot_be_passwords_are_shown() {
        for (path, value) in
            [("resources.requests.cpu", "100m"), ("auth.enabled", "false"), ("restart", "unless-stopped")]
        {
            assert!(is_plain(path, value), "{path}");
        }
        for (path, value) in
            [("auth.password", "1234"), ("seed", "hunter2"), ("pin", "123456789"), ("user", "a:b@c")]
        {
            assert!(!is_plain(path, value), "{path}");
        }
    }
}
