//! Formats an imported spec: keys in the order of the language reference, short tables inline, long ones as sections.

use cachewright_model::spec::raw::{RawTable, RawValue};
use cachewright_model::spec::{DeploymentSpec, MemcachedSpec, MonitorSpec, SentinelsSpec, Spec};
use toml_edit::{DocumentMut, InlineTable, Item, Value};

/// A table that would make a longer line becomes a section.
const MAX_INLINE_WIDTH: usize = 100;

pub(super) fn to_toml(root: &RawTable) -> String {
    DocumentMut::from(to_section(&[], root)).to_string()
}

fn to_section(path: &[&str], table: &RawTable) -> toml_edit::Table {
    let mut section = toml_edit::Table::new();
    section.set_implicit(!table.entries.is_empty());
    for (name, raw) in sorted_entries(path, table) {
        let path = [path, &[name]].concat();
        let item = match raw {
            RawValue::Table(table) if !is_inline(&path, table) => Item::Table(to_section(&path, table)),
            _ => Item::Value(to_value(&path, raw)),
        };
        section.insert(name, item);
    }
    section
}

/// Whether the table at `path` is written as `key = { … }` rather than as a `[section]`.
fn is_inline(path: &[&str], table: &RawTable) -> bool {
    match path {
        ["hosts", _] => true,
        // Top-level tables, deployments and sentinel sets are always sections.
        [] | [_] | ["redis" | "valkey" | "memcached" | "sentinels", _] => false,
        [.., key] => {
            !table.entries.values().any(|entry| is_nested_table(&entry.value.value))
                && format!("{key} = {}", to_inline_table(path, table)).chars().count() <= MAX_INLINE_WIDTH
        }
    }
}

/// `{ env = … }` and `{ override = … }` do not count as tables, because they read as single values.
fn is_nested_table(raw: &RawValue) -> bool {
    let RawValue::Table(table) = raw else { return false };
    table.get("env").is_none() && table.get("override").is_none()
}

fn to_value(path: &[&str], raw: &RawValue) -> Value {
    match raw {
        RawValue::Null => "".into(),
        RawValue::Bool(flag) => (*flag).into(),
        RawValue::Integer(number) => (*number).into(),
        RawValue::Float(number) => (*number).into(),
        RawValue::Text(text) | RawValue::Datetime(text) => text.into(),
        RawValue::List(items) => items.iter().map(|item| to_value(path, &item.value)).collect(),
        RawValue::Table(table) => to_inline_table(path, table),
    }
}

fn to_inline_table(path: &[&str], table: &RawTable) -> Value {
    let entries = sorted_entries(path, table).into_iter();
    let mut inline: InlineTable =
        entries.map(|(key, raw)| (key, to_value(&[path, &[key]].concat(), raw))).collect();
    // As in the README: `password.env = "NAME"`.
    inline.set_dotted(inline.len() == 1 && inline.contains_key("env"));
    inline.into()
}

/// Record fields in declaration order, then all other keys by name.
fn sorted_entries<'t>(path: &[&str], table: &'t RawTable) -> Vec<(&'t str, &'t RawValue)> {
    let fields = match path {
        [] => Spec::RECORD.fields,
        ["redis" | "valkey", _] => DeploymentSpec::RECORD.fields,
        ["redis" | "valkey", _, "sentinel"] => MonitorSpec::RECORD.fields,
        ["sentinels", _] => SentinelsSpec::RECORD.fields,
        ["memcached", _] => MemcachedSpec::RECORD.fields,
        _ => &[],
    };
    let mut entries: Vec<_> =
        table.entries.iter().map(|(key, entry)| (key.as_str(), &entry.value.value)).collect();
    entries.sort_by_key(|(key, _)| fields.iter().position(|field| field.key == *key).unwrap_or(usize::MAX));
    entries
}

#[cfg(test)]
mod tests {
    use cachewright_diagnostic::SourceId;
    use cachewright_model::spec::parse::parse_toml;

    use super::*;

    fn read(text: &str) -> RawTable {
        parse_toml(SourceId::default(), text).unwrap()
    }

    #[test]
    fn short_tables_are_lines_and_deployments_are_sections() {
        let text = "format = 1\nname = \"x\"\n\n[hosts]\na = { address = \"10.0.0.1\" }\n\n\
                    [redis.s]\nversion = \"7.2\"\nhosts = [\"a\", \"a\"]\n\
                    config = { \"a b\" = \"c\", hz = 20 }\n";
        assert_eq!(to_toml(&read(text)), text);
    }

    #[test]
    fn long_tables_are_sections() {
        let config = (10..20).fold(String::new(), |text, n| text + &format!("setting-{n} = {n}\n"));
        let text = format!("[redis.s]\nversion = \"7.2\"\n\n[redis.s.config]\n{config}");
        assert_eq!(to_toml(&read(&text)), text);
    }
}
