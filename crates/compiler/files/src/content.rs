//! Checks that a file which a spec names is a part of a spec.
//!
//! A checkout also holds files that its authors must not see, such as a `secrets.env` or credentials written by a CI
//! step. Many of them parse as TOML or JSON, and diagnostics would then quote every line as unknown.

use std::ffi::OsStr;
use std::path::Path;

use cachewright_diagnostic::{Sources, closest_match};
use cachewright_model::spec::parse::parse;
use cachewright_model::spec::{EXTENDS, FactsSpec, MAX_SPEC_BYTES, Spec, UNSET, is_inventory};

use super::FileError;

/// Accepts layers, inventories, facts files and templates. `real_path` is `path` with its symlinks resolved.
///
/// A TOML or JSON file passes if most of its top-level keys are those of a spec.
pub(super) fn expect_spec_file(path: &Path, real_path: &Path, text: &str) -> Result<(), FileError> {
    let extension = |path: &Path| path.extension().and_then(OsStr::to_str).map(str::to_ascii_lowercase);
    // Both names must have the extension, or a symlink `a.j2` could lead to any file.
    let has_spec_keys = match (extension(path).as_deref(), extension(real_path).as_deref()) {
        (Some("j2"), Some("j2")) => return Ok(()),
        (Some("j2"), _) => return Err(FileError::UnexpectedContent("a template (.j2)")),
        // Loading refuses it without quoting it, and parsing it here would take long.
        (Some("toml" | "json"), _) if text.len() > MAX_SPEC_BYTES => return Ok(()),
        (Some("toml"), Some("toml")) => {
            let (table, _) = toml::de::DeTable::parse_recoverable(text);
            is_majority(table.get_ref().keys().map(|key| is_spec_key(key.get_ref())))
        }
        (Some("json"), Some("json")) => {
            let mut sources = Sources::default();
            let id = sources.add("layer.json", text);
            match parse(id, sources.get(id)) {
                // Loading hides all its variables.
                Ok(table) if is_inventory(&table) => true,
                Ok(table) => is_majority(table.entries.keys().map(|key| is_spec_key(key))),
                // A broken layer may pass, because JSON syntax errors are reported without quoting the file.
                // So may an empty one, which a failed export of an inventory leaves behind.
                Err(_) => text.trim_start().starts_with('{') || text.trim().is_empty(),
            }
        }
        _ => return Err(FileError::UnexpectedContent("part of a spec (.toml or .json)")),
    };
    if !has_spec_keys {
        return Err(FileError::UnexpectedContent("part of a spec (too many unknown top-level keys)"));
    }
    Ok(())
}

/// Whether `key` is a top-level key of a spec or facts file. Typos match too, so that they can be reported later.
fn is_spec_key(key: &str) -> bool {
    let fields = Spec::RECORD.fields.iter().chain(FactsSpec::RECORD.fields).map(|field| field.key);
    closest_match(key, fields.chain([EXTENDS.key, UNSET.key, "$schema"])).is_some()
}

/// Whether more than half of the items are true. Also true without any items, so that an empty file passes.
pub fn is_majority(recognized: impl Iterator<Item = bool>) -> bool {
    let mut total = 0_usize;
    let mut known = 0_usize;
    for is_known in recognized {
        total += 1;
        known += usize::from(is_known);
    }
    total == 0 || 2 * known > total
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layers_are_recognized_by_their_top_level_keys() {
        for (name, text, is_layer) in [
            ("a.toml", "", true),
            ("a.toml", "[redsi.main]\n", true),
            ("a.json", r#"{"hosts": {}}"#, true),
            ("a.toml", "TOKEN='hunter2'\n", false),
            ("a.json", r#"{"name": "ci", "token": "hunter2"}"#, false),
            ("a.json", r#""hunter2""#, false),
            // A syntax error, whose message does not quote the file.
            ("a.json", "{\"token\": \"hunter2\t\"}", true),
            ("a.json", r#"{"token": "hunter2", "n": 1e999}"#, false),
            ("a.env", "name='hunter2'\n", false),
        ] {
            assert_eq!(expect_spec_file(Path::new(name), Path::new(name), text).is_ok(), is_layer, "{text}");
        }
    }
}
