//! Evaluates measurements of running servers: metrics, problems, recommendations and hit rate predictions. It does not
//! query servers (`pipeline::measure` does) or print.

#![allow(clippy::cast_precision_loss, reason = "counts of keys and nodes are far below 2^53")]

mod hit_rate;
mod metrics;
mod node;
mod replay;
mod rules;
pub(crate) mod sampling;

pub(crate) use hit_rate::{HitRateEstimate, Prediction};
pub(crate) use metrics::{Metrics, format_bytes};
pub(crate) use node::LiveRole;
pub use node::MeasuredNode;
pub(crate) use rules::{category, is_problem};

use crate::check::lint_level;
use crate::diagnostic::{Diagnostic, Level, Rule};
use crate::model::Model;
use crate::spec::Date;
use rules::NodeCheck;

/// The results for a deployment, a sentinel set, or a server without a spec.
#[derive(Debug)]
pub struct Analysis<'a> {
    pub name: &'a str,
    /// Totals over all nodes.
    pub metrics: Metrics,
    /// The hit rate with more or less memory, or why it cannot be predicted. `None` if it has no primary.
    pub prediction: Option<Result<Prediction, String>>,
    pub nodes: Vec<NodeAnalysis<'a>>,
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
        let (mut rules, mut diagnostics) = (Vec::new(), Vec::new());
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

    pub(crate) fn worst_problem(&self) -> Option<&Diagnostic> {
        self.diagnostics.iter().find(|diagnostic| is_problem(diagnostic.rule, diagnostic.level))
    }
}

/// Runs the rules at the levels that the model's `[lints]` sets. The nodes of a deployment must be consecutive.
pub fn analyze<'a>(nodes: &'a [MeasuredNode<'a>], model: Option<&Model>, today: Date) -> Vec<Analysis<'a>> {
    let analysis = |group: &'a [MeasuredNode<'a>]| {
        let nodes: Vec<_> = group.iter().map(|node| NodeAnalysis::new(node, group, model, today)).collect();
        Analysis {
            name: &group[0].group_name,
            metrics: Metrics::total(&nodes),
            prediction: hit_rate::predict(group),
            nodes,
        }
    };
    nodes.chunk_by(|a, b| a.group_name == b.group_name).map(analysis).collect()
}
