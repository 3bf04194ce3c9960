//! Baselines: known drift that is accepted for a reason and until a date. If a value changes again, it is drift again.

mod matching;
mod write;

use std::collections::{BTreeMap, BTreeSet};

use cachewright_change::running::{AcceptedChange, NodeReport};
use cachewright_diagnostic::{Diagnostic, Diagnostics, Sources, Span, closest_match};
use cachewright_model::spec::{AcceptSpec, BaselineSpec, Date, read_baseline};
use cachewright_model::{AnyNode, Model};

pub use self::write::GeneratedBaseline;
use crate::rules::{BASELINE_EXPIRED, BASELINE_STALE, BASELINE_UNKNOWN_NODE};

#[derive(Debug)]
pub struct Baseline {
    pub sources: Sources,
    entries: Vec<BaselineEntry>,
}

/// A difference that is accepted on one or more nodes.
#[derive(Debug, Clone)]
struct BaselineEntry {
    nodes: Vec<(String, Span)>,
    /// What differs, as reports name it: `maxmemory` or `user app`.
    subject: String,
    /// The value on the server that is accepted.
    live: String,
    reason: String,
    until: Date,
    /// The span of `until`, for the warning about an expired entry.
    span: Span,
}

impl Baseline {
    /// Parses a baseline, or returns all errors in it.
    pub fn read(name: &str, text: &str) -> Result<Self, (Sources, Diagnostics)> {
        let mut sources = Sources::default();
        let mut diagnostics = Diagnostics::default();
        let id = sources.add(name, text);
        let spec = read_baseline(id, &mut sources, &mut diagnostics);
        match spec {
            Some(spec) if diagnostics.is_empty() => Ok(Baseline { sources, entries: entries(&spec) }),
            _ => {
                diagnostics.sort();
                Err((sources, diagnostics))
            }
        }
    }

    /// Moves each difference that the baseline accepts into its report's `accepted` list. Returns warnings about
    /// entries that are expired, stale or name an unknown node. An entry is never stale for a node that could not be
    /// checked.
    pub fn apply(&self, model: &Model, reports: &mut [NodeReport<'_>], today: Date) -> Vec<Diagnostic> {
        let mut entries_by_node: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (index, entry) in self.entries.iter().enumerate() {
            for (node, _) in &entry.nodes {
                entries_by_node.entry(node).or_default().push(index);
            }
        }

        // Each entry that matches a difference, by its index and with the node. Expired entries count too.
        let mut used: BTreeSet<(usize, String)> = BTreeSet::new();
        for report in reports.iter_mut() {
            let name = report.node.name();
            let target = report.node.target();
            let Ok(differences) = &mut report.outcome else { continue };
            let Some(indexes) = entries_by_node.get(name.as_str()) else { continue };
            // A difference stays drift, unless a matching entry that has not expired moves it to `accepted`.
            differences.retain(|change| {
                let matching: Vec<usize> = indexes
                    .iter()
                    .copied()
                    .filter(|index| self.entries[*index].accepts(change, target))
                    .collect();
                used.extend(matching.iter().map(|index| (*index, name.clone())));
                let mut entries = matching.iter().map(|index| &self.entries[*index]);
                let Some(entry) = entries.find(|entry| entry.until >= today) else { return true };
                report.accepted.push(AcceptedChange {
                    difference: change.clone(),
                    reason: entry.reason.clone(),
                    until: entry.until,
                });
                false
            });
        }
        self.warnings(model, reports, today, &used)
    }

    /// `used` has the entry index and the node of each match. An entry is stale for a checked node that it did not match.
    fn warnings(
        &self,
        model: &Model,
        reports: &[NodeReport<'_>],
        today: Date,
        used: &BTreeSet<(usize, String)>,
    ) -> Vec<Diagnostic> {
        let declared: BTreeSet<String> = AnyNode::all(model).map(|node| node.name()).collect();
        let checked_nodes: BTreeSet<String> =
            reports.iter().filter(|report| report.outcome.is_ok()).map(|report| report.node.name()).collect();
        let mut warnings = Vec::new();
        for (index, entry) in self.entries.iter().enumerate() {
            if entry.until < today {
                let text = format!(
                    "the drift of `{}` was accepted until {}: fix the server, or set a later `until`",
                    entry.subject, entry.until
                );
                warnings.push(Diagnostic::new(BASELINE_EXPIRED, entry.span, text));
            }
            for (node, span) in &entry.nodes {
                let (rule, text) = if !declared.contains(node) {
                    let similar = closest_match(node, declared.iter().map(String::as_str));
                    let hint = similar.map_or_default(|similar| format!("; did you mean `{similar}`?"));
                    (BASELINE_UNKNOWN_NODE, format!("the spec has no node `{node}`{hint}"))
                } else if checked_nodes.contains(node) && !used.contains(&(index, node.clone())) {
                    let BaselineEntry { subject, live, .. } = entry;
                    let text = format!(
                        "`{subject}` is no longer `{live}` on {node}, or that value is no longer drift: remove the node from this baseline entry"
                    );
                    (BASELINE_STALE, text)
                } else {
                    continue;
                };
                warnings.push(Diagnostic::new(rule, *span, text));
            }
        }
        warnings
    }
}

fn entries(spec: &BaselineSpec) -> Vec<BaselineEntry> {
    let list = spec.accept.iter().flat_map(|list| &list.value);
    // Incomplete entries have been reported already.
    list.filter_map(|entry| {
        let AcceptSpec { nodes, subject, live, reason, until } = &entry.value;
        let nodes = nodes.as_ref()?.value.iter().map(|node| (node.value.clone(), node.span)).collect();
        Some(BaselineEntry {
            nodes,
            subject: subject.as_ref()?.value.clone(),
            live: live.as_ref()?.value.clone(),
            reason: reason.as_ref()?.value.0.clone(),
            until: until.as_ref()?.value,
            span: until.as_ref()?.span,
        })
    })
    .collect()
}

#[cfg(test)]
mod tests;
