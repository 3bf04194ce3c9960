//! SARIF 2.1.0, for code scanning.

use std::fmt::Write as _;

use serde_json::{Value, json};

use crate::output::json::{DiagnosticJson, RangeJson, to_pretty_json};
use crate::output::messages::Message;
use crate::{Level, Rule};

pub(super) fn render(messages: &[Message]) -> String {
    let rules = Rule::all().filter(|rule| messages.iter().any(|message| message.rule == *rule)).map(|rule| {
        json!({
            "id": rule.name,
            "shortDescription": { "text": rule.summary() },
            "help": { "text": rule.page, "markdown": rule.page },
        })
    });
    to_pretty_json(&json!({
        "$schema": "https://json.schemastore.org/sarif-2.1.0.json",
        "version": "2.1.0",
        "runs": [{
            "tool": { "driver": {
                "name": "cachewright",
                "version": env!("CARGO_PKG_VERSION"),
                "rules": rules.collect::<Vec<_>>(),
            }},
            "columnKind": "unicodeCodePoints",
            "results": messages.iter().map(result).collect::<Vec<_>>(),
        }],
    }))
}

fn result(message: &Message) -> Value {
    let fields = &message.fields;
    let related = fields.related.iter().map(|related| {
        let mut location = location(&related.range.file, Some(region(&related.range)));
        location["message"] = json!({ "text": related.label });
        location
    });
    let level = match message.level {
        Level::Error => "error",
        Level::Warning => "warning",
        Level::Info | Level::Hint => "note",
    };
    let mut primary =
        if message.has_file { location(&fields.file, primary_region(fields)) } else { json!({}) };
    if !message.nodes.is_empty() {
        primary["logicalLocations"] =
            message.nodes.iter().map(|node| json!({ "name": node, "kind": "resource" })).collect();
    }
    let mut result = json!({
        "ruleId": message.rule.name,
        "level": level,
        "message": { "text": message.text_with_nodes() },
        "locations": [primary],
        "relatedLocations": related.collect::<Vec<_>>(),
    });
    if !fields.edits.is_empty() {
        let changes = fields.edits.iter().map(|edit| {
            json!({
                "artifactLocation": { "uri": uri(&edit.range.file) },
                "replacements": [{
                    "deletedRegion": region(&edit.range),
                    "insertedContent": { "text": edit.replacement },
                }],
            })
        });
        result["fixes"] = json!([{ "artifactChanges": changes.collect::<Vec<_>>() }]);
    }
    result
}

fn location(file: &str, region: Option<Value>) -> Value {
    let mut physical = json!({ "artifactLocation": { "uri": uri(file) } });
    if let Some(region) = region {
        physical["region"] = region;
    }
    json!({ "physicalLocation": physical })
}

/// `None` if the diagnostic is about a whole file.
fn primary_region(fields: &DiagnosticJson) -> Option<Value> {
    let mut region = json!({ "startLine": fields.line? });
    let optional =
        [("startColumn", fields.column), ("endLine", fields.end_line), ("endColumn", fields.end_column)];
    for (name, number) in optional {
        if let Some(number) = number {
            region[name] = number.into();
        }
    }
    Some(region)
}

fn region(range: &RangeJson) -> Value {
    json!({
        "startLine": range.line,
        "startColumn": range.column,
        "endLine": range.end_line,
        "endColumn": range.end_column,
    })
}

/// A path as a URI. Relative paths stay relative.
fn uri(path: &str) -> String {
    let mut uri = String::from(if path.starts_with('/') { "file://" } else { "" });
    for byte in path.bytes() {
        if byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte) {
            uri.push(char::from(byte));
        } else {
            let _ = write!(uri, "%{byte:02X}");
        }
    }
    uri
}
