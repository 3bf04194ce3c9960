//! Diagnostics with their spans resolved, for formats that show no source excerpt.

use std::collections::BTreeSet;

use super::ci::RepositoryPath;
use super::human;
use super::json::{self, CheckReport, DiagnosticJson};
use crate::{Level, Location, Rule};

const MAX_LISTED_NODES: usize = 5;

/// A diagnostic that can be printed without its source files.
pub struct Message {
    pub rule: &'static Rule,
    pub level: Level,
    pub nodes: Vec<String>,
    /// False for a server that was analyzed without a spec.
    pub has_file: bool,
    pub fields: DiagnosticJson,
    /// The title, then a line for each help and note.
    pub text: String,
}

impl Message {
    pub(crate) fn with_paths(mut self, repository_path: RepositoryPath) -> Self {
        let DiagnosticJson { file, related, edits, .. } = &mut self.fields;
        let related = related.iter_mut().map(|related| &mut related.range.file);
        for file in related.chain(edits.iter_mut().map(|edit| &mut edit.range.file)).chain([file]) {
            if let Some(path) = repository_path(file) {
                *file = path;
            }
        }
        self
    }

    /// `FILE:LINE:COLUMN`, as far as it has them.
    pub(crate) fn position(&self) -> String {
        let numbers = self.fields.line.into_iter().chain(self.fields.column);
        numbers.fold(self.fields.file.clone(), |position, number| format!("{position}:{number}"))
    }

    pub(crate) fn text_with_nodes(&self) -> String {
        if self.nodes.is_empty() {
            self.text.clone()
        } else {
            format!("{}: {}", list_nodes(&self.nodes), self.text)
        }
    }
}

/// One message for each diagnostic, in the same order.
pub fn resolve(report: &CheckReport<'_>) -> Vec<Message> {
    let texts = human::texts_without_excerpts(report.diagnostics, report.sources);
    let parts = report.diagnostics.iter().zip(json::diagnostics(report)).zip(texts);
    let messages = parts.map(|((diagnostic, fields), text)| Message {
        rule: diagnostic.rule,
        level: diagnostic.level,
        nodes: diagnostic.nodes.clone(),
        has_file: !matches!(diagnostic.location, Location::Server { .. }),
        fields,
        text,
    });
    messages.collect()
}

/// Removes duplicates, which occur when several specs extend the same layer.
pub(crate) fn unique(messages: impl Iterator<Item = Message>) -> Vec<Message> {
    let mut seen = BTreeSet::new();
    let mut unique = Vec::new();
    for message in messages {
        let fields = &message.fields;
        let location = (fields.file.clone(), fields.line, fields.column);
        if seen.insert((message.rule, message.level, message.nodes.clone(), location, message.text.clone())) {
            unique.push(message);
        }
    }
    unique
}

/// Joins node names with commas. A long list ends with a count, such as `and 2 more`.
pub fn list_nodes(nodes: &[String]) -> String {
    crate::first_of(nodes, MAX_LISTED_NODES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_node_lists_are_abbreviated() {
        let nodes: Vec<String> = (0..7).map(|number| format!("n{number}")).collect();
        assert_eq!(list_nodes(&nodes), "n0, n1, n2, n3, n4 and 2 more");
        assert_eq!(list_nodes(&nodes[..2]), "n0, n1");
    }
}
