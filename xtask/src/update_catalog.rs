//! `cargo xtask update-catalog`: merges what `cachewright learn` finds into `schemas/`, keeping comments and layout so
//! that the diff is easy to review.
//!
//! The catalog in `schemas/` has an entry for each setting and command. Its `since` and `until` are the releases that
//! added and removed it, and `from."VERSION"` has the fields that changed in a release. [`LearnedFacts`] has only
//! what differs between a server binary and that catalog.

use std::path::Path;

use anyhow::{Context, Result};
use cachewright_learn::{facts_file, learn_from_binary};
use cachewright_servers::catalog::{LearnedFacts, Version, acl, directive, minor};
use toml_edit::{Array, DocumentMut, InlineTable, Item, Table, Value, value};

use crate::{read, write};

const PATHS: [&str; 3] = ["schemas/directives.toml", "schemas/commands.toml", "schemas/versions.toml"];

pub(crate) fn run(binary: &Path) -> Result<()> {
    let (learned, _) = learn_from_binary(binary, &[], None).with_context(|| binary.display().to_string())?;
    for (path, text) in PATHS.into_iter().zip(updated_files(&learned)?) {
        if text == read(path)? {
            eprintln!("{path} is up to date");
        } else {
            write(path, &text)?;
        }
    }
    Ok(())
}

/// The new contents of [`PATHS`].
fn updated_files(learned: &LearnedFacts) -> Result<[String; 3]> {
    let [directives_path, commands_path, versions_path] = PATHS;
    let mut directives = read_document(directives_path)?;
    let mut commands = read_document(commands_path)?;
    let mut versions = read_document(versions_path)?;

    let LearnedFacts { engine, version, .. } = *learned;
    // The release's own minor version if the catalog has it, or else the newest one before it.
    let previous = minor(engine, version).context("the release is older than all supported versions")?.range;
    // The changes of a new minor version are dated to its first patch release.
    let since = if previous.contains(version) {
        format!("{engine} {version}")
    } else {
        add_minor_version(&mut versions[engine.name()], &previous.to_string(), version);
        format!("{engine} {}", Version { patch: 0, ..version })
    };
    // The learned facts as TOML, from which the changed fields are copied.
    let facts: DocumentMut = facts_file(learned).parse()?;
    for name in learned.settings.keys() {
        let fields = facts["settings"][name].clone().into_table().ok();
        update_setting(&mut directives, learned, name, fields, &since);
    }
    for name in learned.commands.keys() {
        update_command(&mut commands, learned, name, facts["commands"][name].as_str(), &since);
    }
    // Moves new entries from the end to their alphabetical position.
    directives.sort_values();
    commands.sort_values();
    Ok([directives, commands, versions].map(|document| document.to_string()))
}

fn read_document(path: &'static str) -> Result<DocumentMut> {
    read(path)?.parse::<DocumentMut>().context(path)
}

/// Records that a setting was added, changed or removed in the release `since`, such as `redis 8.12.0`. `fields` is
/// `None` if the release removed the setting.
fn update_setting(
    directives: &mut Table,
    learned: &LearnedFacts,
    name: &str,
    fields: Option<Table>,
    since: &str,
) {
    let known = directive(learned.engine, name);
    // Tables are named after the newest Redis. Valkey may have renamed the setting since.
    let key =
        known.and_then(|known| known.names().find(|name| directives.contains_key(name))).unwrap_or(name);
    match (directives.get_mut(key), fields) {
        // The catalog has the setting: the changed fields go into its table `from."VERSION"`.
        (Some(entry), Some(mut fields)) => {
            // The entry may only be for the other engine or for other versions so far.
            if known.is_none_or(|known| known.at(learned.version).is_none()) {
                add_version(&mut entry["since"], since);
            }
            // Write only the heading `[NAME.from."VERSION"]`: no `[NAME.from]`, and no blank line before it.
            let mut from = Table::new();
            from.set_implicit(true);
            fields.decor_mut().set_prefix("");
            let revision = &mut entry["from"].or_insert(from.into())[since];
            match revision.as_table_mut() {
                Some(revision) => revision.extend(fields),
                None => *revision = fields.into(),
            }
        }
        // The release has removed the setting.
        (Some(entry), None) => add_version(&mut entry["until"], since),
        // A new setting.
        (None, Some(fields)) => {
            // The maintainer fills in `about` and `group`.
            let mut entry = Table::from_iter([("about", ""), ("group", ""), ("since", since)]);
            entry.extend(fields);
            directives.insert(key, entry.into());
        }
        (None, None) => {}
    }
}

/// Like [`update_setting`], for a command. `categories` is `None` if the release removed the command.
fn update_command(
    commands: &mut Table,
    learned: &LearnedFacts,
    name: &str,
    categories: Option<&str>,
    since: &str,
) {
    let entry = &mut commands[name];
    // An entry that is only a string of categories must become a table before it can get more keys.
    if let Some(shorthand) = entry.as_str() {
        *entry = value(InlineTable::from_iter([("categories", shorthand)]));
    }
    match categories {
        None => add_version(&mut entry["until"], since),
        // A new command.
        Some(categories) if entry.is_none() => {
            *entry = value(InlineTable::from_iter([("since", since), ("categories", categories)]));
        }
        // The catalog has the command, but with other categories or not for this release.
        Some(categories) => {
            let known = acl::commands(learned.engine).iter().find(|command| command.name == name);
            if known.is_none_or(|known| known.at(learned.version).is_none()) {
                add_version(&mut entry["since"], since);
            }
            // Dotted keys keep the entry on one line: `from."VERSION".categories = "…"`.
            let mut dotted = InlineTable::new();
            dotted.set_dotted(true);
            let from = entry["from"].or_insert(value(dotted.clone()));
            from[since].or_insert(value(dotted))["categories"] = value(categories);
        }
    }
    reset_spacing(entry);
}

/// Removes the space that the formerly last value of an inline table has before the closing brace.
fn reset_spacing(item: &mut Item) {
    if let Some(table) = item.as_table_like_mut() {
        table.fmt();
        table.iter_mut().for_each(|(_, item)| reset_spacing(item));
    }
}

/// Adds a table for the release's minor version. What cannot be probed is copied from the previous one.
fn add_minor_version(minors: &mut Item, previous: &str, release: Version) {
    let mut table = Table::from_iter([("last-known", release.to_string())]);
    for key in ["measured", "verified"] {
        table[key] = value(Array::from_iter([release.to_string()]));
    }
    for key in ["unknown-directives", "rdb"] {
        table[key] = minors[previous][key].clone();
    }
    minors[format!("{}.{}", release.major, release.minor)] = table.into();
}

/// Adds a version to `since` or `until`, which may be missing, a string or a list.
fn add_version(field: &mut Item, version: &str) {
    match field.as_value_mut() {
        Some(Value::Array(versions)) => versions.push(version),
        Some(Value::String(other)) => *field = value(Array::from_iter([other.value().as_str(), version])),
        _ => *field = value(version),
    }
}

#[cfg(test)]
mod tests {
    use cachewright_servers::catalog::{Engine, FactChanges};
    use serde_json::json;
    use similar::{ChangeTag, TextDiff};

    use super::*;

    #[test]
    fn a_new_release_produces_a_minimal_diff() {
        let changes = |value| serde_json::from_value::<FactChanges>(value).unwrap();
        // A made-up release. `frob-level` and `frob` are new, and `null` removes an entry. The others change entries
        // of the catalog.
        let learned = LearnedFacts {
            engine: Engine::Redis,
            version: "99.2.5".parse().unwrap(),
            settings: changes(json!({
                "hz": { "default": "20" },
                "frob-level": { "kind": { "enum": ["low", "high"] }, "default": "low" },
                "busy-reply-threshold": null,
                "activerehashing": null,
                "events-per-io-thread": { "kind": { "integer": "0..i32" }, "default": "2" },
            })),
            commands: changes(json!({
                "frob": { "categories": "fast read" },
                "append": { "categories": "slow string write" },
                "acl": { "categories": "fast" },
                "bitcount": null,
            })),
        };
        let mut changed_lines = Vec::new();
        for (path, new) in PATHS.into_iter().zip(updated_files(&learned).unwrap()) {
            new.parse::<DocumentMut>().unwrap();
            let old = read(path).unwrap();
            let diff = TextDiff::from_lines(&old, &new);
            let changes = diff.iter_all_changes().filter(|change| change.tag() != ChangeTag::Equal);
            changed_lines.extend(changes.map(|change| format!("{}{change}", change.tag())));
        }
        insta::assert_snapshot!(changed_lines.concat());
    }
}
