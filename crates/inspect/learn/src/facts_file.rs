//! Writes learned facts as a TOML file for the `facts` key of a spec.

use std::fmt::Write as _;

use cachewright_diagnostic::escape::string_literal;
use cachewright_model::spec::Platform;
use cachewright_servers::catalog::managed::{Parameter, ServiceVersion};
use cachewright_servers::catalog::{FactChanges, FactTable, LearnedFacts, minor};
use serde_json::Value;

/// Identifies a generated file, which is safe to overwrite.
pub const FACTS_FILE_HEADER: &str = "# Written by `cachewright learn`.";

/// Renders the facts file, with one line for each setting and command that differs from the built-in catalog.
pub fn facts_file(learned: &LearnedFacts) -> String {
    let LearnedFacts { engine, version, settings, commands } = learned;
    let baseline = minor(*engine, *version).map_or_default(|minor| minor.range.to_string());
    let title = engine.title();
    let mut text = format!(
        "{FACTS_FILE_HEADER} List this file under `facts` in a spec to support {title} {version}.\n\
         # It only has the differences from {title} {baseline}; `false` marks what {version} does not have.\n\
         format = 1\nengine = \"{engine}\"\nversion = \"{version}\"\n"
    );
    write_table(&mut text, "settings", settings, &|fields| fields.clone());
    write_table(&mut text, "commands", commands, &|fields| fields["categories"].clone());
    text
}

/// Renders the parameters of a family of a managed service. `version` is one of that family.
pub fn parameters_file(platform: Platform, version: &ServiceVersion, parameters: &[Parameter]) -> String {
    let ServiceVersion { engine, version, family, .. } = version;
    let mut text = format!(
        "{FACTS_FILE_HEADER} List this file under `facts` in a spec to use these parameters for the family {family}.\n\
         format = 1\nengine = \"{engine}\"\nversion = \"{version}\"\nplatform = \"{}\"\n",
        platform.name()
    );
    let changes =
        parameters.iter().map(|parameter| (parameter.name.clone(), Some(parameter_fields(parameter))));
    write_table(&mut text, "parameters", &changes.collect(), &|fields| fields.clone());
    text
}

/// The fields of a parameter that are set, without its name.
fn parameter_fields(parameter: &Parameter) -> FactTable {
    let Ok(Value::Object(mut fields)) = serde_json::to_value(parameter) else { return FactTable::new() };
    fields.retain(|name, value| name != "name" && !value.is_null());
    fields
}

/// Appends the TOML table `name`, with a line for each change. `select` picks what to write from the fields of a change.
/// A removal is written as `false`.
fn write_table(text: &mut String, name: &str, changes: &FactChanges, select: &dyn Fn(&Value) -> Value) {
    if changes.is_empty() {
        return;
    }
    // Writing to a String cannot fail.
    let _ = writeln!(text, "\n[{name}]");
    for (name, change) in changes {
        let value =
            change.as_ref().map_or(Value::Bool(false), |fields| select(&Value::Object(fields.clone())));
        let _ = writeln!(text, "{} = {}", key(name), inline(&value));
    }
}

/// Formats a TOML key, with quotes if it needs them.
fn key(name: &str) -> String {
    let is_bare = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    if !name.is_empty() && name.chars().all(is_bare) { name.to_owned() } else { string_literal(name) }
}

/// Formats a TOML value on one line. TOML libraries would use multi-line strings, letting a server inject whole lines.
fn inline(value: &Value) -> String {
    match value {
        Value::String(text) => string_literal(text),
        Value::Array(items) => format!("[{}]", items.iter().map(inline).collect::<Vec<_>>().join(", ")),
        Value::Object(fields) if fields.is_empty() => "{}".to_owned(),
        Value::Object(fields) => {
            let pairs: Vec<String> =
                fields.iter().map(|(name, value)| format!("{} = {}", key(name), inline(value))).collect();
            format!("{{ {} }}", pairs.join(", "))
        }
        other => other.to_string(),
    }
}
