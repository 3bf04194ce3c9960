//! Learned facts as a file that specs can name.

use std::fmt::Write as _;

use serde_json::Value;

use crate::servers::catalog::{Changes, Learned, minor};

/// How each of these files begins.
pub const FIRST_LINE: &str = "# Written by `cachewright learn`.";

/// The file: one line for each setting and command that differs.
pub fn facts_file(learned: &Learned) -> String {
    let Learned { engine, version, settings, commands } = learned;
    let near = minor(*engine, *version).map(|minor| minor.range.to_string()).unwrap_or_default();
    let title = engine.title();
    let mut text = format!(
        "{FIRST_LINE} A spec that names this file under `facts` knows {title} {version}.\n\
         # Only what differs from what is known of {title} {near}; `false` is what {version} lacks.\n\
         format = 1\nengine = \"{engine}\"\nversion = \"{version}\"\n"
    );
    table(&mut text, "settings", settings, &|fields| fields.clone());
    table(&mut text, "commands", commands, &|fields| fields["categories"].clone());
    text
}

fn table(text: &mut String, name: &str, changes: &Changes, shown: &dyn Fn(&Value) -> Value) {
    if changes.is_empty() {
        return;
    }
    // Writing to a String cannot fail.
    let _ = writeln!(text, "\n[{name}]");
    for (name, change) in changes {
        let value =
            change.as_ref().map_or(Value::Bool(false), |fields| shown(&Value::Object(fields.clone())));
        let _ = writeln!(text, "{} = {}", key(name), inline(&value));
    }
}

pub(super) fn key(name: &str) -> String {
    let is_bare = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    if !name.is_empty() && name.chars().all(is_bare) { name.to_owned() } else { quoted(name) }
}

pub(super) fn quoted(text: &str) -> String {
    crate::escape::string_literal(text)
}

/// A value on one line.
pub(super) fn inline(value: &Value) -> String {
    let list = |items: Vec<String>| items.join(", ");
    match value {
        Value::String(text) => quoted(text),
        Value::Array(items) => format!("[{}]", list(items.iter().map(inline).collect())),
        Value::Object(fields) if fields.is_empty() => "{}".to_owned(),
        Value::Object(fields) => {
            let field = |(name, value): (&String, &Value)| format!("{} = {}", key(name), inline(value));
            format!("{{ {} }}", list(fields.iter().map(field).collect()))
        }
        other => other.to_string(),
    }
}
