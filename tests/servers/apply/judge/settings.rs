//! Edits of any setting that the catalog has for the version in the spec.
//!
//! Numbers stay near their default. `databases = 2000000000` or a timeout of one millisecond would only test the machine.
//!
//! Each function that draws a setting returns `None` if the draw does not fit, and `edit` then draws again.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use cachewright_servers::catalog::memcached::{self, OptionValue};
use cachewright_servers::catalog::sentinel::{self, SentinelArgKind, SentinelScope};
use cachewright_servers::catalog::{self, NumericRange, SettingOwner, Target, ValueKind};
use cachewright_test_fleets::random_spec::values;
use cachewright_test_servers::random::Random;
use cachewright_test_servers::target::target;
use serde_json::{Value, json};

use super::draft::{Draft, remove};
use super::{remote, servers};

/// How each server was built, by its name. This is cached, because finding it out takes a few starts of the server.
static TARGETS: LazyLock<BTreeMap<String, Target>> = LazyLock::new(|| {
    servers()
        .into_iter()
        .chain([remote::stand_in()])
        .map(|server| (server.to_string(), target(server)))
        .collect()
});

/// The settings, or single values of them, that are never used, and why. `values` leaves out more, also with reasons.
const EXCLUDED: [(&str, &str); 7] = [
    ("cluster-node-timeout = 0", "the nodes would take each other for dead at once"),
    ("protocol = \"binary\"", "the client for memcached only speaks the text protocol"),
    ("key-load-delay", "exists to make a server slow in tests"),
    ("rdb-key-save-delay", "exists to make a server slow in tests"),
    (
        "drop_privileges",
        "Debian builds memcached without it, so `apply` rightly reports that it could not check it",
    ),
    ("no_drop_privileges", "the same"),
    ("enable-ssl", "the client for memcached has no TLS"),
];

/// These settings are edited more often than others, because they decide where the data is and who can reach it.
const FAVORED: [&str; 8] = [
    "appendonly",
    "save",
    "maxmemory",
    "maxmemory-policy",
    "dbfilename",
    "databases",
    "replica-priority",
    "tcp-backlog",
];

fn near(default: Option<&str>, range: NumericRange, random: &mut Random) -> Option<Value> {
    values::near(default, range, random).map(|number| json!(number))
}

/// The name of a random setting of Redis or Valkey, and a value for it.
fn server_setting(draft: &Draft, random: &mut Random) -> Option<(String, Value)> {
    let engine = draft.server.catalog_engine();
    let directive = if random.one_in(3) {
        catalog::directive(engine, random.pick::<&str>(&FAVORED))?
    } else {
        *random.pick(catalog::directives(engine))
    };
    let facts = directive.at(draft.server.catalog_version())?;
    // `values::line` skips a setting that an operator cannot set, and picks one of the setting's names.
    let line = values::line(directive, &TARGETS[&draft.server.to_string()], random)?;
    let (name, value) =
        toml::from_str::<serde_json::Map<String, Value>>(&line).unwrap().into_iter().next()?;
    match facts.kind {
        ValueKind::Integer(range) | ValueKind::Memory(range) => {
            Some((name, near(facts.default, range, random)?))
        }
        _ => Some((name, value)),
    }
}

fn memcached_setting(draft: &Draft, random: &mut Random) -> Option<(String, Value)> {
    let option = random.pick(memcached::options());
    let facts = option.at(draft.server.catalog_version())?;
    let value = match facts.value {
        _ if option.owner != SettingOwner::Operator => return None,
        OptionValue::Switch => json!(random.one_in(2)),
        OptionValue::Counter => json!(random.below(2)),
        OptionValue::Atoi(range) | OptionValue::Strtol(range) | OptionValue::Strtoul(range) => {
            near(facts.default, range, random)?
        }
        OptionValue::Size(_) => json!(random.pick(&["512k", "1m", "2m"])),
        OptionValue::Atof { .. } | OptionValue::Strtod { .. } => json!(random.pick(&["0.5", "1.5"])),
        OptionValue::Word(words) => json!(random.pick(words)),
        OptionValue::Char => json!("/"),
        // These need a file or an address of the host, or are no settings.
        OptionValue::Action { .. }
        | OptionValue::Ignored { .. }
        | OptionValue::Octal
        | OptionValue::List { .. }
        | OptionValue::Path
        | OptionValue::PathAndSize
        | OptionValue::Text => return None,
    };
    Some((facts.name.to_owned(), value))
}

/// Sets a random `sentinel …` directive that takes one number or boolean.
fn edit_sentinels(draft: &mut Draft, random: &mut Random) -> Option<()> {
    let directive = random.pick(sentinel::directives(draft.server.catalog_engine()));
    let facts = directive.at(draft.server.catalog_version())?;
    let [argument] = facts.args else { return None };
    let value = match argument.kind {
        _ if directive.owner != SettingOwner::Operator => return None,
        SentinelArgKind::Atoi(range) => near(facts.default, range, random)?,
        SentinelArgKind::Bool => json!(random.one_in(2)),
        // These need a file or an address of the host.
        _ => return None,
    };
    let table = match directive.scope {
        SentinelScope::Primary => &mut draft.cache_mut()["sentinel"],
        SentinelScope::Global => &mut draft.sentinels_mut()?["config"],
    };
    table[facts.name] = value;
    Some(())
}

/// `None` if the random choices do not fit the spec or the version.
fn try_edit(draft: &mut Draft, node: &str, random: &mut Random) -> Option<()> {
    // Sometimes remove a setting instead.
    if random.one_in(8) {
        let config = &mut draft.cache_mut()["config"];
        let names: Vec<String> = config.as_object()?.keys().cloned().collect();
        // An empty table has no name at index 0, which gives `None`.
        return remove(config, names.get(random.below(names.len().max(1)))?).map(drop);
    }
    if draft.sentinels().is_some() && random.one_in(3) {
        return edit_sentinels(draft, random);
    }

    let (name, value) =
        if draft.is_memcached() { memcached_setting(draft, random)? } else { server_setting(draft, random)? };
    let line = format!("{name} = {value}");
    if EXCLUDED.iter().any(|(excluded, _)| name == *excluded || line == *excluded) {
        return None;
    }

    // Most settings go to the deployment, and a few to one node, to the sentinels or to a profile.
    let owner = match random.below(12) {
        0 => &mut draft.cache_mut()["nodes"][node],
        1 => draft.sentinels_mut()?,
        2 => {
            draft.cache_mut()["profiles"] = json!(["shared"]);
            &mut draft.root["profiles"]["shared"]
        }
        _ => draft.cache_mut(),
    };
    owner["config"][name] = value;
    Some(())
}

/// Sets or removes one setting: of the deployment, of its server `node`, of a profile or of the sentinels.
pub(super) fn edit(draft: &mut Draft, node: &str, random: &mut Random) {
    while try_edit(draft, node, random).is_none() {}
}
