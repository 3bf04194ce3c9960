//! Writes learned facts as a TOML file for the `facts` key of a spec.

use std::fmt::Write as _;

use cachewright_diagnostic::escape::string_literal;
use cachewright_model::spec::Platform;
use cachewright_servers::catalog::managed::{Parameter, ServiceVersion};
use cachewright_servers::catalog::{FactChanges, LearnedFacts, minor};
use serde_json::Value;

/// Identifies a generated file, which is safe to overwrite.
pub const FACTS_FILE_HEADER: &str = "# Written by `cachewright learn`.";

/// Renders the facts file, with one line for each setting and command that differs from the built-in catalog.
pub fn facts_file(learned: &LearnedFacts) -> String {
    let LearnedFacts { engine, version, settings, commands } = learned;
    let baseline = minor(*engine, *version).map(|minor| minor.range.to_string()).unwrap_or_default();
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
    let entry = |parameter: &Parameter| {
        let mut fields = serde_json::to_value(parameter)
            .ok()
            .and_then(|value| value.as_object().cloned())
            .unwrap_or_default();
        fields.retain(|name, value| name != "name" && !value.is_null());
        (parameter.name.clone(), Some(fields))
    };
    write_table(&mut text, "parameters", &parameters.iter().map(entry).collect(), &|fields| fields.clone());
    text
}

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

fn key(name: &str) -> String {
    let is_bare = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    if !name.is_empty() && name.chars().all(is_bare) { name.to_owned() } else { string_literal(name) }
}

/// Formats a TOML value on one line. TOML libraries would use multi-line strings, letting a server inject whole lines.
fn inline(value: &Value) -> String {
    let list = |items: Vec<String>| items.join(", ");
    match value {
        Value::String(text) => string_literal(text),
        Value::Array(items) => format!("[{}]", list(items.iter().map(inline).collect())),
        Value::Object(fields) if fields.is_empty() => "{}".to_owned(),
        Value::Object(fields) => {
            let field = |(name, value): (&String, &Value)| format!("{} = {}", key(name), inline(value));
            format!("{{ {} }}", list(fields.iter().map(field).collect()))
        }
        other => other.to_string(),
    }
}
