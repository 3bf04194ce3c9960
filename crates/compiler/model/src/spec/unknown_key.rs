//! The diagnostics for keys that a record does not have, with their suggestions and fixes.

use cachewright_diagnostic::{Diagnostic, Span, Spanned, builtin, closest_match, quoted_list};
use cachewright_servers::catalog;
use cachewright_servers::catalog::Engine;

use super::misplaced;
use super::raw::RawTable;
use super::shape::Record;

/// If a record has more keys than this, the help does not list them when it can say where a key belongs.
pub(super) const MAX_LISTED_KEYS: usize = 12;

/// Like [`unknown_key`], but if the key belongs in another table of the spec, it also says which, and may move it
/// there.
pub(super) fn unknown_field(
    key: Spanned<&str>,
    table: &RawTable,
    record: &Record,
    keys: &[&'static str],
) -> Diagnostic {
    let Spanned { value: name, span } = key;
    if name == TO_DO {
        return Diagnostic::new(
            builtin::MISSING_KEY,
            span,
            "`import` could not read the values that `to-do` lists",
        )
        .help("look them up in the service, write them in this table, and then remove `to-do`")
        .note("a default in their place could change or replace the cache");
    }
    let mut diagnostic = unknown_key(name, span, record.expecting, keys);
    // It is a typo or an alias of a key of this table, and `unknown_key` has suggested that key.
    if intended_key(name, keys).is_some() {
        return diagnostic;
    }

    // For a server setting, `unknown_key` has already written the help.
    let belongs_in_config = keys.contains(&"config") && is_server_setting(name);
    if !belongs_in_config && let Some(help) = where_key_belongs(name, record) {
        // The user may also have meant one of this table's keys, so a short list of them stays.
        if keys.len() > MAX_LISTED_KEYS {
            diagnostic.help.clear();
        }
        diagnostic.help.insert(0, help.into());
    }

    // Offer a fix only where the destination is certain: `config` for a server setting, and
    // `sentinel` for `quorum`. Other keys are ambiguous: `memory` may be `maxmemory`, or a container's limit.
    let destination = if belongs_in_config {
        "config"
    } else if !belongs_in_config && name == "quorum" && keys.contains(&"sentinel") {
        "sentinel"
    } else {
        return diagnostic;
    };
    match misplaced::move_into(destination, key, table) {
        Some(edits) => diagnostic.fix_by_edits(edits),
        None => diagnostic,
    }
}

/// Help that names the table for `key`, or for the key that it is an alias of.
fn where_key_belongs(key: &str, record: &Record) -> Option<String> {
    misplaced::help(key, record).or_else(|| {
        let (_, intended) = KEY_ALIASES.iter().find(|(alias, _)| *alias == key)?;
        misplaced::help(intended, record)
    })
}

/// The diagnostic for a key that a table does not have.
pub(super) fn unknown_key(key: &str, span: Span, description: &str, keys: &[&'static str]) -> Diagnostic {
    let diagnostic = Diagnostic::new(
        builtin::UNKNOWN_KEY,
        span,
        format!("{description} has no key `{}`", key.escape_debug()),
    );
    match intended_key(key, keys) {
        Some(suggestion) => diagnostic.did_you_mean(Spanned::new(key, span), suggestion),
        None if keys.contains(&"config") && is_server_setting(key) => {
            diagnostic.help("it is one of the server's own settings: write it under `config`")
        }
        None => diagnostic.help(format!("its keys are {}", quoted_list(keys))),
    }
}

/// The key that the user probably meant.
pub(crate) fn intended_key(key: &str, keys: &[&'static str]) -> Option<&'static str> {
    let alias = KEY_ALIASES.iter().find(|(word, intended)| *word == key && keys.contains(intended));
    alias.map(|(_, intended)| *intended).or_else(|| closest_match(key, keys.iter().copied()))
}

/// Whether any server has a setting with this name.
fn is_server_setting(key: &str) -> bool {
    [Engine::Redis, Engine::Valkey].iter().any(|engine| {
        catalog::directive(*engine, key).is_some() || catalog::sentinel::directive(*engine, key).is_some()
    }) || catalog::memcached::option(key).is_some()
}

/// Names that other tools and older versions use, each with the key that a spec has for it.
const KEY_ALIASES: &[(&str, &str)] = &[
    ("ca", "ca-cert-file"),
    ("ca-file", "ca-cert-file"),
    ("cert", "cert-file"),
    ("dir", "data-dir"),
    ("dir", "to"),
    ("key", "key-file"),
    ("master", "initial-primary"),
    ("metrics", "exporter"),
    ("path", "to"),
    ("primary", "initial-primary"),
    ("replicas", "count"),
    ("resources", "container"),
    ("retention", "keep"),
    ("schedule", "every"),
    ("slaves", "replicas"),
    ("storage", "volume-size"),
    ("storage-size", "volume-size"),
    ("volume", "volume-size"),
];

/// The key under which `import` lists what the user must fill in. No record has it, so it is an error until it is removed.
pub const TO_DO: &str = "to-do";
