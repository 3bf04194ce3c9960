//! Help and automatic fixes for a key of the spec that is written in the wrong table.

use cachewright_diagnostic::{Edit, Spanned, quoted_list};

use super::raw::{RawTable, RawValue};
use super::secrets::may_hold_secret;
use super::shape::{Record, Shape};
use super::{DeploymentSpec, EXTENDS, ManagedSpec, MemcachedSpec, Spec, is_name};

/// The placeholder for a name that the user chooses, as in `redis.NAME.tls`.
const NAME: &str = "NAME";
/// How many possible places the help lists. A longer list would not help to choose.
const MAX_PLACES: usize = 4;

/// Says where `key` belongs, given that `record` does not have it. `None` if no table of a spec has such a key.
pub(super) fn help(key: &str, record: &Record) -> Option<String> {
    if let Some(help) = other_way(key, record) {
        return Some(help.to_owned());
    }
    let below = paths_to(key, record);
    if !below.is_empty() {
        return Some(format!("it belongs in a table below this one: {}", list_paths(&below)));
    }
    let elsewhere = paths_to(key, Spec::RECORD);
    // `extends` is not a field of any record. `[[key]]` means that the key only exists at the top level.
    if key == EXTENDS.key || elsewhere == [[key]] {
        return Some("it belongs at the top of the file, above the first `[table]`".to_owned());
    }
    if elsewhere.is_empty() {
        return None;
    }
    Some(format!("it belongs in another table: {}", list_paths(&elsewhere)))
}

/// Help for what people look for under `key`, where a spec says it in another way.
fn other_way(key: &str, record: &Record) -> Option<&'static str> {
    // Records are identified by their name in messages.
    let is = |other: &Record| record.expecting == other.expecting;
    Some(match key {
        "password" if is(DeploymentSpec::RECORD) => {
            "for clients, write `config.requirepass.env = \"PASSWORD\"`, or give each a user: \
             `users.app = { password.env = \"APP_PASSWORD\", library = \"client\", rules = \"~*\" }`. Replicas log in with \
             `replication.password`"
        }
        "tls" if is(MemcachedSpec::RECORD) => {
            "write memcached's own options under `config`: `enable-ssl = true`, `ssl_chain_cert` and `ssl_key`"
        }
        "allow" | "ignore" if record.has_key("lints") => {
            "to accept a finding, write `lints.RULE = \"allow\"`"
        }
        "multi-az" => "write `survives = \"zone\"` in the deployment",
        _ if is(ManagedSpec::RECORD)
            && ["subnet", "security", "vpc"].iter().any(|word| key.starts_with(word)) =>
        {
            "remove it: on ElastiCache, the network is a variable of the rendered Terraform module"
        }
        _ => return None,
    })
}

fn list_paths(paths: &[Vec<&str>]) -> String {
    let dotted: Vec<String> = paths.iter().take(MAX_PLACES).map(|path| path.join(".")).collect();
    quoted_list(&dotted.iter().map(String::as_str).collect::<Vec<_>>())
}

/// The edits that move `key` from `table` into the nested table `destination`. `None` if the destination already has
/// the key, or if the move cannot be written safely.
pub(super) fn move_into(destination: &str, key: Spanned<&str>, table: &RawTable) -> Option<Vec<Edit>> {
    let Spanned { value: name, span } = key;

    // If this file does not have the destination yet, `key = …` simply becomes `destination.key = …`.
    let dotted = vec![Edit::Replace { span, text: format!("{destination}.{name}") }];
    let Some(entry) = table.entries.get(destination) else { return Some(dotted) };
    let RawValue::Table(target) = &entry.value.value else { return None };
    if target.get(name).is_some() {
        return None;
    }
    if entry.key_span.source != span.source {
        return Some(dotted);
    }

    // A dotted key cannot add to an inline table, or to one with a header, so the value is written again there. Reports
    // show the new line, so it must not contain a secret.
    if may_hold_secret(name) {
        return None;
    }
    let value = match &table.get(name)?.value {
        RawValue::Bool(flag) => flag.to_string(),
        RawValue::Integer(number) => number.to_string(),
        RawValue::Text(text) if is_name(text) => format!("\"{text}\""),
        _ => return None,
    };
    // Insert it after the last plain key that the destination has in this file.
    let siblings = target.entries.values().filter(|entry| !entry.is_table());
    let beside = siblings.map(|entry| entry.key_span).filter(|key| key.source == span.source).max()?;
    Some(vec![Edit::Remove { span }, Edit::Insert { beside, key: name.to_owned(), value }])
}

/// Every path from `record` to a field named `key`, such as `["redis", "NAME", "port"]`. The shortest comes first.
fn paths_to(key: &str, record: &Record) -> Vec<Vec<&'static str>> {
    let mut paths = Vec::new();
    // `valkey` has the same keys as `redis`.
    for field in record.fields.iter().filter(|field| field.key != "valkey") {
        if field.key == key {
            paths.push(vec![field.key]);
        }
        let (prefix, shape) = match (field.shape)() {
            Shape::NameMap(shape) => (vec![field.key, NAME], *shape),
            shape => (vec![field.key], shape),
        };
        if let Shape::Record(inner) | Shape::WithSentinelSettings(inner) = shape {
            paths.extend(paths_to(key, inner).into_iter().map(|rest| [prefix.clone(), rest].concat()));
        }
    }
    paths.sort_by_key(Vec::len);
    paths
}
