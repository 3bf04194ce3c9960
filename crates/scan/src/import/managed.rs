//! Generates a spec from the caches of managed services. Their readers have already made the tables.

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_lint::compile;
use cachewright_model::spec::raw::{RawTable, RawValue};
use cachewright_model::spec::{Date, MemoryFiles, SecretRef, is_name};
use cachewright_model::{Deployment, Model, Property, UnknownScope};

use super::{Note, Severity, format, notes};
use crate::{Stack, set_path};

/// Not a key of the language.
const TO_DO: &str = "to-do";

pub struct ImportedCaches {
    pub text: String,
    /// The most severe last. The spec begins with the same notes.
    pub notes: Vec<Note>,
    /// Those that the spec expects its passwords in.
    pub variables: BTreeSet<String>,
}

pub fn import_caches(name: &str, stack: &Stack, today: Date) -> ImportedCaches {
    let (mut root, mut names, mut notes) = (RawTable::default(), BTreeSet::new(), notes::from_readers(stack));
    set_path(&mut root, &["format"], RawValue::Integer(1));
    set_path(&mut root, &["name"], RawValue::Text(if is_name(name) { name } else { "imported" }.to_owned()));
    let mut to_do = Vec::new();
    for cache in stack.caches.iter().filter(|cache| cache.is_server) {
        let name = &cache.name.value;
        let mut note =
            |severity, message: &str| notes.push(Note { severity, message: format!("`{name}`: {message}") });
        if !names.insert(name) {
            note(Severity::Error, "another cache has the same name, and only the first is in the spec");
            continue;
        }
        for unknown in cache.unknowns.iter().filter(|unknown| !unknown.reason.is_empty()) {
            note(Severity::Unknown, &unknown.reason);
        }
        // A default in its place would change the cache, so the spec must not pass `check` as it is.
        let missing: BTreeSet<&str> = cache
            .unknowns
            .iter()
            .filter_map(|unknown| match &unknown.scope {
                UnknownScope::Setting(name) => Some(name.as_str()),
                UnknownScope::AnySetting => Some("parameters"),
                _ => None,
            })
            .collect();
        if !missing.is_empty() {
            note(Severity::Unknown, &format!("fill in what `{TO_DO}` lists, and then remove that key"));
            let missing = RawValue::Text(missing.into_iter().collect::<Vec<_>>().join(", "));
            to_do.push(([cache.release.engine.name(), name, TO_DO], missing));
        }
        if !cache.platform.capabilities().reports_parameters {
            note(Severity::Warning, "the API does not show what was set with CONFIG SET");
        }
        let mut table = cache.table.clone();
        // With a guess, the spec would upgrade the cache.
        if cache.is_unknown(Property::Version.name()) {
            table.entries.remove("version");
        }
        set_path(&mut root, &[cache.release.engine.name(), name], RawValue::Table(table));
    }
    let body = format::to_toml(&root);
    let compiled = compile(Path::new("spec.toml"), &MemoryFiles::new(&[("spec.toml", &body)]), today);
    notes.extend(notes::from_check(&compiled));
    notes.sort();
    notes.dedup();
    let passwords = compiled.model.iter().flat_map(Model::servers).flat_map(Deployment::passwords);
    let variables = passwords.map(|(SecretRef::Env(name) | SecretRef::File(name))| name.clone()).collect();
    let comments: String =
        notes.iter().flat_map(|note| ["# ".to_owned(), note.to_string(), "\n".to_owned()]).collect();
    for (path, missing) in to_do {
        set_path(&mut root, &path, missing);
    }
    ImportedCaches { text: comments + &format::to_toml(&root), notes, variables }
}
