//! Findings as SARIF 2.1.0, which code scanning of GitHub, GitLab and Azure reads.

use std::fmt::Write as _;

use serde_json::{Value, json};

use super::json::{Extent, FindingJson, Report, text};
use super::messages::{self, Message};
use crate::diagnostic::Rule;

/// Writes the log of one run.
pub fn render(reports: &[Report<'_>]) -> String {
    let messages = messages::of_all(reports);
    let used = |name: &str| messages.iter().any(|message| message.finding.rule == name);
    let rules = Rule::all().filter(|rule| used(rule.name)).map(|rule| {
        json!({
            "id": rule.name,
            "shortDescription": { "text": rule.summary() },
            "help": { "text": rule.page, "markdown": rule.page },
        })
    });
    text(&json!({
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
    let finding = &message.finding;
    let related = finding.related.iter().map(|related| {
        let mut location = location(&related.place.file, Some(region(&related.place)));
        location["message"] = json!({ "text": related.label });
        location
    });
    let mut result = json!({
        "ruleId": finding.rule,
        "level": finding.level,
        "message": { "text": message.text },
        "locations": [location(&finding.file, place(finding))],
        "relatedLocations": related.collect::<Vec<_>>(),
    });
    if !finding.edits.is_empty() {
        let changes = finding.edits.iter().map(|edit| {
            json!({
                "artifactLocation": { "uri": uri(&edit.place.file) },
                "replacements": [{
                    "deletedRegion": region(&edit.place),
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

/// The region of a finding, if it has a line.
fn place(finding: &FindingJson) -> Option<Value> {
    let mut region = json!({ "startLine": finding.line? });
    let more =
        [("startColumn", finding.column), ("endLine", finding.end_line), ("endColumn", finding.end_column)];
    for (name, number) in more {
        if let Some(number) = number {
            region[name] = number.into();
        }
    }
    Some(region)
}

fn region(place: &Extent) -> Value {
    json!({
        "startLine": place.line,
        "startColumn": place.column,
        "endLine": place.end_line,
        "endColumn": place.end_column,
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
