//! Writes a baseline of the current drift.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use cachewright_change::running::NodeReport;
use cachewright_diagnostic::Span;
use cachewright_model::spec::Date;
use cachewright_model::{AnyNode, Model};

use super::{Baseline, BaselineEntry};

/// The start of every baseline that we write. Other files are not overwritten.
const HEADER_PREFIX: &str = "# Known drift, for `cachewright drift --baseline`";
/// The rest of the text above the entries.
const HEADER_REST: &str = "; written by `--write-baseline`, which keeps the\n\
# reasons of entries that still apply. Each entry needs a reason and is valid until its date.\n\
                    format = 1\n";

/// A baseline that accepts all current drift.
#[derive(Debug, PartialEq, Eq)]
pub struct GeneratedBaseline {
    pub text: String,
    /// The number of accepted differences. One that several nodes have counts once for each.
    pub differences: usize,
    /// The number of entries whose `reason` is still empty. `drift` rejects the file until they are filled in.
    pub entries_without_reason: usize,
}

impl Baseline {
    /// Whether `drift --write-baseline` generated `text`.
    pub fn is_generated(text: &[u8]) -> bool {
        text.starts_with(HEADER_PREFIX.as_bytes())
    }

    /// Writes a baseline that accepts all current drift.
    ///
    /// Differences that `previous` accepted keep their reasons and dates. The others get an empty reason and the date
    /// `until`. Entries in `previous` for nodes that could not be checked are kept. With `deny_expected`, expected
    /// changes such as a failover count as drift, and get entries too.
    pub fn generate(
        previous: Option<&Baseline>,
        model: &Model,
        reports: &[NodeReport<'_>],
        deny_expected: bool,
        until: Date,
    ) -> GeneratedBaseline {
        let mut entries: Vec<BaselineEntry> = Vec::new();
        for report in reports {
            let node = report.node.name();
            let accepted =
                report.accepted.iter().map(|entry| (&entry.difference, entry.reason.as_str(), entry.until));
            let drift =
                report.differences().iter().filter(|change| change.class.counts_as_drift(deny_expected));
            for (difference, reason, until) in accepted.chain(drift.map(|change| (change, "", until))) {
                let entry = BaselineEntry {
                    nodes: Vec::new(),
                    subject: difference.subject.to_string(),
                    live: difference.live.to_string(),
                    reason: reason.to_owned(),
                    until,
                    span: Span::default(),
                };
                add_node(&mut entries, node.clone(), entry);
            }
        }

        // Nothing is known about the nodes that were not checked, so their old entries are carried over.
        let checked_nodes: BTreeSet<String> =
            reports.iter().filter(|report| report.outcome.is_ok()).map(|report| report.node.name()).collect();
        let unchecked_nodes: BTreeSet<String> = AnyNode::all(model)
            .map(|node| node.name())
            .filter(|name| !checked_nodes.contains(name))
            .collect();
        for entry in previous.iter().flat_map(|previous| &previous.entries) {
            for (node, span) in entry.nodes.iter().filter(|(node, _)| unchecked_nodes.contains(node)) {
                add_node(
                    &mut entries,
                    node.clone(),
                    BaselineEntry { nodes: Vec::new(), span: *span, ..entry.clone() },
                );
            }
        }
        GeneratedBaseline {
            text: to_toml(&entries),
            differences: entries.iter().map(|entry| entry.nodes.len()).sum(),
            entries_without_reason: entries.iter().filter(|entry| entry.reason.is_empty()).count(),
        }
    }
}

/// Adds `node` to the entry that equals `entry` apart from its nodes, or else to a new entry.
fn add_node(entries: &mut Vec<BaselineEntry>, node: String, entry: BaselineEntry) {
    let existing = entries.iter_mut().find(|other| {
        other.subject == entry.subject
            && other.live == entry.live
            && other.reason == entry.reason
            && other.until == entry.until
    });
    match existing {
        Some(existing) => existing.nodes.push((node, entry.span)),
        None => entries.push(BaselineEntry { nodes: vec![(node, entry.span)], ..entry }),
    }
}

fn toml_string(text: &str) -> String {
    toml::Value::String(text.to_owned()).to_string()
}

fn to_toml(entries: &[BaselineEntry]) -> String {
    let mut out = format!("{HEADER_PREFIX}{HEADER_REST}");
    for entry in entries {
        let nodes: Vec<String> = entry.nodes.iter().map(|(node, _)| toml_string(node)).collect();
        let nodes = match nodes.as_slice() {
            [node] => format!("[{node}]"),
            many => format!("[\n    {},\n]", many.join(",\n    ")),
        };
        let _ = write!(
            out,
            "\n[[accept]]\nnodes = {nodes}\nsubject = {}\nlive = {}\nreason = {}\nuntil = {}\n",
            toml_string(&entry.subject),
            toml_string(&entry.live),
            toml_string(&entry.reason),
            entry.until
        );
    }
    out
}
