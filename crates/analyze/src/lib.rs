//! Evaluates measurements of running servers: metrics, problems, recommendations and hit rate predictions. It does not
//! query servers (`pipeline::measure` does) or print.

#![allow(clippy::cast_precision_loss, reason = "counts of keys and nodes are far below 2^53")]

pub mod design;
pub mod graph;
mod hit_rate;
pub mod keyspaces;
pub mod measure;
mod metrics;
mod node;
mod patterns;
mod replay;
pub mod report;
mod rules;
pub mod sampling;
mod suggestions;
mod usage;

use cachewright_diagnostic::{Diagnostic, Level, Rule};
use cachewright_lint::lint_level;
use cachewright_model::Model;
use cachewright_model::sizing::{Estimate, estimate};
use cachewright_model::spec::Date;

pub(crate) use self::hit_rate::{HitRateEstimate, Prediction};
pub(crate) use self::metrics::Metrics;
pub(crate) use self::node::LiveRole;
pub use self::node::MeasuredNode;
use self::rules::NodeCheck;
pub(crate) use self::rules::{category, is_problem};
pub(crate) use self::usage::{KeyCounter, KeyUsage, MIN_KEYS_OF_PATTERN, UsageRow};

/// The results for a deployment, a sentinel set, or a server without a spec.
#[derive(Debug)]
pub struct Analysis<'a> {
    pub name: &'a str,
    /// Totals over all nodes.
    pub metrics: Metrics,
    /// The hit rate with more or less memory, or why it cannot be predicted. `None` if it has no primary.
    pub prediction: Option<Result<Prediction, String>>,
    /// What fills the memory of its primaries. `None` if no keys were read.
    pub usage: Option<KeyUsage<'a>>,
    /// The estimated bytes of each keyspace that declares its size, by name.
    declared: Vec<(&'a str, Estimate)>,
    pub nodes: Vec<NodeAnalysis<'a>>,
}

impl Analysis<'_> {
    pub(crate) fn declared_bytes(&self, row: &UsageRow<'_>) -> Option<Estimate> {
        let name = &row.keyspace?.name.value;
        self.declared.iter().find(|(other, _)| other == name).map(|(_, bytes)| *bytes)
    }
}

#[derive(Debug)]
pub struct NodeAnalysis<'a> {
    pub node: &'a MeasuredNode<'a>,
    pub metrics: Metrics,
    /// The rules that ran, with their levels after `[lints]`.
    pub rules: Vec<(&'static Rule, Level)>,
    /// Most severe first.
    pub diagnostics: Vec<Diagnostic>,
}

impl<'a> NodeAnalysis<'a> {
    fn new(
        node: &'a MeasuredNode<'a>,
        peers: &[MeasuredNode<'_>],
        model: Option<&Model>,
        today: Date,
    ) -> Self {
        let (mut rules, mut diagnostics) = (Vec::new(), node.config_findings.clone());
        for check in inventory::iter::<NodeCheck> {
            let level = match model.zip(node.spec_node) {
                Some((model, declared)) => lint_level(model, today, check.rule, declared.owner()),
                None => Some(check.rule.level),
            };
            let Some(level) = level else { continue };
            rules.push((check.rule, level));
            diagnostics.extend((check.run)(node, peers).map(|diagnostic| Diagnostic { level, ..diagnostic }));
        }
        rules.sort_unstable();
        diagnostics.sort_by_key(|diagnostic| (diagnostic.level, diagnostic.rule));
        NodeAnalysis { node, metrics: Metrics::new(node, peers), rules, diagnostics }
    }

    pub fn worst_problem(&self) -> Option<&Diagnostic> {
        self.diagnostics.iter().find(|diagnostic| is_problem(diagnostic.rule, diagnostic.level))
    }
}

/// Runs the rules at the levels that the model's `[lints]` sets. The nodes of a deployment must be consecutive.
pub fn analyze<'a>(
    nodes: &'a [MeasuredNode<'a>],
    model: Option<&'a Model>,
    today: Date,
) -> Vec<Analysis<'a>> {
    let sizings = model.filter(|_| nodes.iter().any(|node| node.key_usage.is_some())).map(estimate);
    let keyspaces = sizings.iter().flatten().flat_map(|sizing| &sizing.keyspaces);
    let declared: Vec<_> = keyspaces.map(|size| (size.keyspace.name.as_str(), size.total())).collect();
    let analysis = |group: &'a [MeasuredNode<'a>]| {
        let mut nodes: Vec<_> =
            group.iter().map(|node| NodeAnalysis::new(node, group, model, today)).collect();
        if let Some(model) = model {
            suggestions::withhold_conflicting(&mut nodes, model, today);
        }
        Analysis {
            name: &group[0].group_name,
            metrics: Metrics::total(&nodes),
            prediction: hit_rate::predict(group),
            usage: KeyUsage::total(group.iter()),
            declared: declared.clone(),
            nodes,
        }
    };
    nodes.chunk_by(|a, b| a.group_name == b.group_name).map(analysis).collect()
}
