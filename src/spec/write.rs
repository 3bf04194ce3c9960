//! Writes a spec as a person would: keys in the order of the reference, short tables on one line, long ones in sections.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::raw::{Node, Raw, Table};
use super::{MemcachedSpec, RedisSpec, SentinelsSpec, Spec, WatchSpec};

/// The longest line with a table.
const WIDTH: usize = 100;

/// The text of a spec. Comments are for entries, by their path: `redis.sessions.shards`.
pub fn write(root: &Table, comments: &BTreeMap<String, String>) -> String {
    let mut writer = Writer { text: String::new(), comments };
    writer.section(&mut Vec::new(), root);
    writer.text
}

struct Writer<'c> {
    text: String,
    comments: &'c BTreeMap<String, String>,
}

impl Writer<'_> {
    /// The entries of a table, first those on one line, then its sections.
    fn section<'t>(&mut self, path: &mut Vec<&'t str>, table: &'t Table) {
        let mut entries: Vec<(&str, &Node)> =
            table.entries.iter().map(|(key, entry)| (key.as_str(), &entry.value)).collect();
        entries.sort_by_key(|(key, _)| (order(path.first().copied(), path.len(), key), *key));
        let (lines, sections): (Vec<_>, Vec<_>) =
            entries.into_iter().partition(|(key, value)| is_line(path, key, value));
        // A table that only has sections needs no header.
        if !path.is_empty() && (!lines.is_empty() || sections.is_empty()) {
            let header: Vec<String> = path.iter().map(|key| key_text(key)).collect();
            self.text.push('\n');
            self.comment(path);
            let _ = writeln!(self.text, "[{}]", header.join("."));
        }
        for (key, value) in lines {
            path.push(key);
            self.comment(path);
            path.pop();
            let _ = writeln!(self.text, "{} = {}", key_text(key), value_text(key, &value.value));
        }
        for (key, value) in sections {
            if let Raw::Table(inner) = &value.value {
                path.push(key);
                self.section(path, inner);
                path.pop();
            }
        }
    }

    fn comment(&mut self, path: &[&str]) {
        for line in self.comments.get(&path.join(".")).iter().flat_map(|text| text.lines()) {
            let _ = writeln!(self.text, "# {line}");
        }
    }
}

/// Whether an entry is one line. Deployments are always sections.
fn is_line(path: &[&str], key: &str, value: &Node) -> bool {
    let Raw::Table(table) = &value.value else { return true };
    let is_deployment = matches!(path, ["redis" | "valkey" | "memcached" | "sentinels"]);
    let is_long = || key.len() + 3 + value_text(key, &value.value).chars().count() > WIDTH;
    let has_tables = || table.entries.values().any(|entry| has_table(&entry.value));
    path == ["hosts"] || !path.is_empty() && !is_deployment && !has_tables() && !is_long()
}

/// Whether a value is a table, except a reference to a secret.
fn has_table(value: &Node) -> bool {
    matches!(&value.value, Raw::Table(table) if table.get("env").is_none() && table.get("override").is_none())
}

/// The place of a key in the reference. Settings are sorted by name.
fn order(family: Option<&str>, depth: usize, key: &str) -> usize {
    let record = match (family, depth) {
        (None, _) => Spec::RECORD,
        (Some("redis" | "valkey"), 2) => RedisSpec::RECORD,
        (Some("sentinels"), 2) => SentinelsSpec::RECORD,
        (Some("memcached"), 2) => MemcachedSpec::RECORD,
        (Some("sentinel table"), _) => WatchSpec::RECORD,
        _ => return 0,
    };
    record.fields.iter().position(|field| field.key == key).unwrap_or(usize::MAX)
}

fn key_text(key: &str) -> String {
    let is_bare = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    if !key.is_empty() && key.chars().all(is_bare) {
        key.to_owned()
    } else {
        value_text("", &Raw::Text(key.to_owned()))
    }
}

fn value_text(key: &str, value: &Raw) -> String {
    match value {
        Raw::Null => "\"\"".to_owned(),
        Raw::Bool(flag) => flag.to_string(),
        Raw::Integer(number) => number.to_string(),
        Raw::Float(number) => toml::Value::Float(*number).to_string(),
        Raw::Text(text) => toml::Value::String(text.clone()).to_string(),
        Raw::Datetime(text) => text.clone(),
        Raw::List(items) => {
            let items: Vec<String> = items.iter().map(|item| value_text("", &item.value)).collect();
            format!("[{}]", items.join(", "))
        }
        Raw::Table(table) => {
            let mut entries: Vec<_> = table.entries.iter().collect();
            if key == "sentinel" {
                entries.sort_by_key(|(key, _)| order(Some("sentinel table"), 0, key));
            }
            let entries = entries
                .into_iter()
                .map(|(key, entry)| format!("{} = {}", key_text(key), value_text(key, &entry.value.value)));
            let entries: Vec<String> = entries.collect();
            if entries.is_empty() { "{}".to_owned() } else { format!("{{ {} }}", entries.join(", ")) }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnostic::{Diagnostics, SourceId};
    use crate::spec::toml_layer;

    fn read(text: &str) -> Table {
        toml_layer::read(SourceId::default(), text, &mut Diagnostics::default())
    }

    #[test]
    fn short_tables_are_lines_and_deployments_are_sections() {
        let text = "format = 1\nname = \"x\"\n\n[hosts]\na = { address = \"10.0.0.1\" }\n\n\
                    [redis.s]\nversion = \"7.2\"\n# two of them\nhosts = [\"a\", \"a\"]\n\
                    config = { \"a b\" = \"c\", hz = 20 }\n";
        let comments = BTreeMap::from([("redis.s.hosts".to_owned(), "two of them".to_owned())]);
        assert_eq!(write(&read(text), &comments), text);
    }

    #[test]
    fn long_tables_are_sections() {
        let config = (10..20).fold(String::new(), |text, at| text + &format!("setting-{at} = {at}\n"));
        let text = format!("\n[redis.s]\nversion = \"7.2\"\n\n[redis.s.config]\n{config}");
        assert_eq!(write(&read(&text), &BTreeMap::new()), text);
    }
}
