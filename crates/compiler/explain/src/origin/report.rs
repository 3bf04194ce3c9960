//! Prints the answers about nodes. What several nodes share is printed once.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use cachewright_diagnostic::Sources;
use cachewright_diagnostic::output::json::to_pretty_json;
use cachewright_model::AnyNode;
use serde_json::{Value, json};

use super::{Answer, quote_empty};

/// Beyond this, nodes are counted, not named.
const MAX_NAMED_NODES: usize = 3;
/// How many of the values that one line of the spec gives its nodes are shown.
const MAX_VALUES: usize = 5;

/// A node with the answers about it.
pub type NodeAnswers<'m> = (AnyNode<'m>, Vec<Answer>);

/// Items in groups with equal keys, in the order in which each key first occurs.
fn grouped<K: Ord + Clone, V>(items: impl Iterator<Item = (K, V)>) -> Vec<(K, Vec<V>)> {
    let mut groups: Vec<(K, Vec<V>)> = Vec::new();
    let mut indexes = BTreeMap::new();
    for (key, value) in items {
        let index = *indexes.entry(key.clone()).or_insert(groups.len());
        if index == groups.len() {
            groups.push((key, Vec::new()));
        }
        groups[index].1.push(value);
    }
    groups
}

/// One paragraph for each key and way to its value.
pub fn human(nodes: &[NodeAnswers<'_>]) -> String {
    let answers = nodes.iter().flat_map(|(node, answers)| {
        answers.iter().map(move |answer| ((&answer.name, &answer.steps), (answer.value.as_deref(), node)))
    });
    let paragraphs: Vec<String> =
        grouped(answers).into_iter().map(|((name, steps), values)| paragraph(name, steps, values)).collect();
    paragraphs.join("\n")
}

fn paragraph(name: &str, steps: &[String], values: Vec<(Option<&str>, &AnyNode<'_>)>) -> String {
    let mut text = String::new();
    let values = grouped(values.into_iter());
    // Writing to a String cannot fail.
    for (value, nodes) in values.iter().take(MAX_VALUES) {
        let value = value.map_or_default(|value| format!(" = {}", quote_empty(value)));
        let _ = writeln!(text, "{name}{value}  ({})", node_names(nodes));
    }
    if values.len() > MAX_VALUES {
        let _ = writeln!(text, "and {} more values: name a node to see its own", values.len() - MAX_VALUES);
    }
    for step in steps {
        let _ = writeln!(text, "  {step}");
    }
    text
}

fn node_names(nodes: &[&AnyNode<'_>]) -> String {
    if nodes.len() <= MAX_NAMED_NODES {
        return nodes.iter().map(|node| node.name()).collect::<Vec<_>>().join(", ");
    }
    let mut deployments: Vec<String> = nodes.iter().map(|node| node.group_dir()).collect();
    deployments.dedup();
    if deployments.len() > MAX_NAMED_NODES {
        format!("{} nodes of {} deployments", nodes.len(), deployments.len())
    } else {
        format!("{} nodes of {}", nodes.len(), deployments.join(", "))
    }
}

/// For a node that was named. docs/json.md describes the fields.
pub fn node_json((node, answers): &NodeAnswers<'_>, sources: &Sources) -> String {
    let settings = settings_json(answers, sources);
    to_pretty_json(
        &json!({ "format": "cachewright.settings", "version": 1, "node": node.name(), "settings": settings }),
    )
}

/// For the nodes of a deployment or a host.
pub fn selection_json(nodes: &[NodeAnswers<'_>], sources: &Sources) -> String {
    let nodes: Vec<Value> = nodes
        .iter()
        .map(|(node, answers)| json!({ "node": node.name(), "settings": settings_json(answers, sources) }))
        .collect();
    to_pretty_json(&json!({ "format": "cachewright.settings", "version": 1, "nodes": nodes }))
}

fn settings_json(answers: &[Answer], sources: &Sources) -> Vec<Value> {
    let setting = |Answer { name, value, default, spans, .. }: &Answer| {
        let locations: Vec<String> = spans.iter().map(|span| sources.locate(*span).to_string()).collect();
        json!({ "name": name, "value": value, "default": default, "locations": locations })
    };
    answers.iter().map(setting).collect()
}
