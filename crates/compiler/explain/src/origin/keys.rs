//! Where the value of a key of the spec comes from, such as `version` or `sentinel.quorum`.

use cachewright_diagnostic::{MASK, Span};
use cachewright_model::NodeKind;
use cachewright_model::spec::raw::{RawEntry, RawNode, RawTable, RawValue};
use cachewright_model::spec::shape::{Field, Record, Shape, join_doc_lines};
use cachewright_model::spec::variables::NodeVariables;
use cachewright_model::spec::{DeploymentSpec, HostSpec, MemcachedSpec, MonitorSpec, SentinelsSpec, Spec};

use super::{Answer, NodeOrigins};

impl<'a> NodeOrigins<'a> {
    /// The tables whose keys apply to the node, nearest first, each with its name in answers.
    fn tables(&self) -> Vec<(&'a RawTable, &'static str)> {
        let host = &self.model.host(self.node.host()).name;
        let deployment =
            self.root.table(self.node.deployment.section()).and_then(|all| all.table(self.node.group_name()));
        let node = deployment.and_then(|table| table.table("nodes")?.table(&self.node.id().0));
        let tables = [
            (node, "the node"),
            (deployment, "the deployment"),
            (deployment.and_then(|table| table.table("sentinel")), "the deployment"),
            (self.root.table("hosts").and_then(|all| all.table(host)), "the host"),
        ];
        tables.into_iter().filter_map(|(table, name)| Some((table?, name))).collect()
    }

    /// The entry for a dotted key, and the name of its table.
    fn entry(&self, key: &str) -> Option<(&'a RawEntry, &'static str)> {
        let nearest = self.tables().into_iter().find_map(|(table, name)| Some((find(table, key)?, name)));
        // The tables at the top belong to all deployments.
        nearest.or_else(|| {
            let entry = self.root.entries.get(key)?;
            entry.value.value.as_table().is_none().then_some((&**entry, "the spec"))
        })
    }

    /// One answer for a key that is written, or one for each key below it. Empty if it is not written.
    pub(super) fn key_answers(&self, key: &str) -> Vec<Answer> {
        let mut answers = Vec::new();
        if let Some((entry, table)) = self.entry(key) {
            self.add_answers(key.to_owned(), entry, table, &mut answers);
        }
        answers
    }

    fn add_answers(&self, name: String, entry: &RawEntry, table: &str, answers: &mut Vec<Answer>) {
        if let RawValue::Table(inner) = &entry.value.value {
            for (key, entry) in &inner.entries {
                // A key in the wrong place may be a password.
                let key = if self.sources.mapped(entry.key_span).is_secret() { MASK } else { key };
                self.add_answers(format!("{name}.{key}"), entry, table, answers);
            }
            return;
        }
        let mut steps = vec![format!("set by     {}", self.key_place(entry.key_span, table))];
        steps.extend(self.overrides(entry, table));
        let spans =
            [entry.key_span].into_iter().chain(entry.overridden_spans.iter().rev().copied()).collect();
        answers.push(Answer { name, value: Some(self.value(&entry.value)), default: None, steps, spans });
    }

    /// The steps before the key `name`, if a setting is derived from its value at `span`.
    pub(super) fn overridden_by_key(&self, name: &str, span: Span) -> Vec<String> {
        match self.entry(name) {
            Some((entry, table)) if entry.value.span == span => self.overrides(entry, table),
            _ => Vec::new(),
        }
    }

    fn overrides(&self, entry: &RawEntry, table: &str) -> Vec<String> {
        let spans = entry.overridden_spans.iter().rev();
        spans.map(|span| format!("overrides  {}", self.key_place(*span, table))).collect()
    }

    fn key_place(&self, span: Span, table: &str) -> String {
        let shorthands = &self.model.shorthands;
        match shorthands.profile_at(span) {
            Some(profile) => self.place(span, &format!("the profile `{profile}`")),
            None if shorthands.is_for_hosts(span) => self.place(span, "a range"),
            None => self.place(span, table),
        }
    }

    fn value(&self, node: &RawNode) -> String {
        match &node.value {
            RawValue::List(items) => items.iter().map(|item| self.value(item)).collect::<Vec<_>>().join(", "),
            // Expansion may have changed a string, so it is not taken from the file.
            RawValue::Text(text) if !self.sources.mapped(node.span).is_secret() => {
                let host = self.model.host(self.node.host());
                NodeVariables { host: &host.name, address: &host.address, port: self.node.node.port }
                    .fill(text)
            }
            _ => self.sources.quote(node.span),
        }
    }

    /// The answer for a key that the language has, but the spec does not write.
    pub(super) fn unwritten_key_answer(&self, key: &str) -> Option<Answer> {
        let own: &[&'static Record] = match self.node.kind() {
            NodeKind::Server => &[DeploymentSpec::RECORD, MonitorSpec::RECORD],
            NodeKind::Sentinel => &[SentinelsSpec::RECORD],
            NodeKind::Memcached => &[MemcachedSpec::RECORD],
        };
        let field =
            own.iter().chain(&[HostSpec::RECORD, Spec::RECORD]).find_map(|record| field(record, key))?;
        if self.root.get(key).is_some() && !own.iter().any(|record| field_named(record, key).is_some()) {
            return None;
        }
        let steps = vec!["not set".to_owned(), join_doc_lines(field.doc)];
        Some(Answer { name: key.to_owned(), value: None, default: None, steps, spans: Vec::new() })
    }
}

/// Follows a dotted key. A name can have dots too, so each dot is tried.
fn find<'t>(table: &'t RawTable, key: &str) -> Option<&'t RawEntry> {
    if let Some(entry) = table.entries.get(key) {
        return Some(entry);
    }
    key.match_indices('.').find_map(|(dot, _)| find(table.table(&key[..dot])?, &key[dot + 1..]))
}

fn field_named(record: &'static Record, key: &str) -> Option<&'static Field> {
    record.fields.iter().find(|field| field.key == key)
}

/// The description of a dotted key.
fn field(record: &'static Record, key: &str) -> Option<&'static Field> {
    let Some((table, rest)) = key.split_once('.') else { return field_named(record, key) };
    match (field_named(record, table)?.shape)() {
        Shape::Record(inner) | Shape::WithSentinelSettings(inner) => field(inner, rest),
        _ => None,
    }
}
