//! Fingerprints of the parts of a container or unit that no reader interprets, so that `diff` still sees an edit.

use std::hash::{DefaultHasher, Hash, Hasher};

use cachewright_diagnostic::{Span, Spanned};
use cachewright_model::runtime::Runtime;

use crate::yaml::Yaml;

/// Far more than any real container has. Aliases let a small file repeat a huge tree for each of many containers.
const MAX_VALUES: usize = 2000;

/// Records every scalar of a mapping. `interpreted` has the dotted paths of those that are compared in another way.
pub(super) fn add_mapping(runtime: &mut Runtime, mapping: &Yaml, interpreted: &[&str]) {
    let mut budget = MAX_VALUES;
    for (key, value) in mapping.entries().iter().take(MAX_VALUES).filter(|(key, _)| !key.starts_with("x-")) {
        let mut pending = vec![(key.to_string(), value)];
        while budget > 0
            && let Some((path, value)) = pending.pop()
        {
            budget -= 1;
            if interpreted.contains(&path.as_str()) {
                continue;
            }
            // An entry without a value counts too: `networks` has one for each name.
            if value.as_str().is_some() || value.is_null() && path.contains('.') {
                add(runtime, key, (&path, value.as_str()), key.span());
            }
            let fields =
                value.entries().iter().map(|(name, field)| (format!("{path}.{}", name.as_str()), field));
            let items =
                value.items().iter().enumerate().map(|(index, item)| (format!("{path}.{index}"), item));
            pending.extend(fields.chain(items).take(budget));
        }
    }
}

/// Like [`add_mapping`], for only these keys of a mapping.
pub(super) fn add_keys(runtime: &mut Runtime, mapping: &Yaml, keys: &[&str]) {
    let all = mapping.entries().iter().map(|(key, _)| key.as_str());
    let ignored: Vec<&str> = all.filter(|key| !keys.contains(key)).collect();
    add_mapping(runtime, mapping, &ignored);
}

/// Adds a value to the fingerprint of a key. The order of the values does not matter.
pub(crate) fn add(runtime: &mut Runtime, key: &str, value: impl Hash, span: Span) {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    let fingerprint = runtime.other_keys.entry(key.to_owned()).or_insert(Spanned::new(0, span));
    fingerprint.value = fingerprint.value.wrapping_add(hasher.finish());
}
