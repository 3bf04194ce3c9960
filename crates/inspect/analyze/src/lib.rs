//! Measures running servers and evaluates the results: metrics, problems, recommendations, memory by key
//! pattern, and the hit rate with more or less memory.
//!
//! The clients are in `cachewright-live`, the rules for configurations in `cachewright-lint`, and the
//! comparison with a spec in `cachewright-drift`. Reports are returned as text; only the binary prints.
//!
//! # From servers to a report
//!
//! 1. [`measure`] takes two readings of each server, and samples keys in between when [`sampling`] says so.
//!    All queries go through it. The result is a [`MeasuredNode`] for each server.
//! 2. [`analyze`] turns these into one [`Analysis`] for each deployment, with a [`NodeAnalysis`] for each node:
//!    - `set` works out the roles of the nodes and the links between them.
//!    - `rules` finds problems, and `configuration` runs the rules of `check` on the running settings.
//!    - `established` answers the questions that end a report, such as whether the set would fail over.
//!    - `metrics` computes rates, and `usage` and `patterns` sum up memory by key pattern.
//!    - `hit_rate` and `replay` predict the hit rate.
//!    - `suggestions` withholds suggested settings that `check` would reject.
//! 3. [`report`] formats the result.
//!
//! Without a spec, [`found`] takes the servers from a discovery.
//!
//! [`graph`] draws the topology. [`keyspaces`] proposes keyspaces from sampled keys, and [`design`] from a
//! use case in `schemas/designs.toml`.
//!
//! A new rule needs a page in `docs/rules/`, a file in `rules/`, and that file's `mod` line. Its `rule!`
//! macro registers it, so there is no list.
//!
//! # Example
//!
//! A keyspace for 100,000 sessions, which needs no server:
//!
//! ```
//! let release = "7.2".parse().unwrap();
//! let table = cachewright_analyze::design::proposal("session", ("main", release), 100_000, None).unwrap();
//!
//! assert!(table.contains("[keyspaces.session]"));
//! assert!(table.contains("entries = 100000"));
//! ```

#![allow(clippy::cast_precision_loss, reason = "counts of keys and nodes are far below 2^53")]

mod configuration;
pub mod design;
mod errors;
mod established;
pub mod found;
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
mod set;
mod suggestions;
mod usage;

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Level, Rule};
use cachewright_lint::lint_level;
use cachewright_live::{FleetAccess, Link, NodeState};
use cachewright_model::failover::{Condition, Doubt, ObstacleRule};
use cachewright_model::sizing::{Estimate, estimate};
use cachewright_model::spec::Date;
use cachewright_model::{AnyNode, Model};

use self::established::{Answer, Established, clients_find};
pub use self::hit_rate::PredictionError;
pub(crate) use self::hit_rate::{HitRateEstimate, Prediction};
pub(crate) use self::metrics::Metrics;
pub use self::node::MeasuredNode;
use self::rules::NodeCheck;
pub(crate) use self::rules::{category, is_problem};
pub(crate) use self::set::MeasuredSet;
pub(crate) use self::usage::{KeyCounter, KeyUsage, MIN_KEYS_OF_PATTERN, UsageRow};

/// The results for a deployment, a sentinel set, or a server without a spec.
#[derive(Debug)]
pub struct Analysis<'a> {
    pub name: &'a str,
    /// The heading in reports, such as `cluster of 10.0.0.1:6379`. Without a spec, `name` is only an address.
    label: String,
    established: Established,
    /// Totals over all nodes.
    pub metrics: Metrics,
    /// The hit rate with more or less memory, or why it cannot be predicted. `None` if it has no primary.
    pub prediction: Option<Result<Prediction, PredictionError>>,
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

/// The results for one node.
#[derive(Debug)]
pub struct NodeAnalysis<'a> {
    pub node: &'a MeasuredNode<'a>,
    /// The node from which it gets its writes, if it is a connected replica.
    primary: Option<&'a MeasuredNode<'a>>,
    /// The node that it is set to replicate from, connected or not.
    upstream: Option<&'a MeasuredNode<'a>>,
    /// The primaries that it monitors, if it is a sentinel.
    monitored: Vec<&'a MeasuredNode<'a>>,
    /// The state of its replication link, if it is a replica that answered.
    link: Option<Link>,
    pub metrics: Metrics,
    /// The rules that ran, with their levels after `[lints]`.
    pub rules: Vec<(&'static Rule, Level)>,
    /// Most severe first.
    pub diagnostics: Vec<Diagnostic>,
    /// Why the rules of `check` did not run, although the node answered.
    unchecked_settings: Option<String>,
    /// A question about it or its set that could not be answered, and why.
    unanswered: Option<String>,
}

impl<'a> NodeAnalysis<'a> {
    /// Applies the levels in `[lints]` to `findings`, and computes the metrics.
    fn new(
        node: &'a MeasuredNode<'a>,
        set: &MeasuredSet<'a>,
        findings: Vec<Diagnostic>,
        model: Option<&Model>,
        today: Date,
    ) -> Self {
        let level_of = |rule: &'static Rule| match model.zip(node.spec_node) {
            Some((model, declared)) => lint_level(model, today, rule, declared.owner()),
            None => Some(rule.level),
        };
        let mut diagnostics = Vec::new();
        for finding in findings {
            // A level from `[lints]` wins, and `None` means that the rule is allowed. Otherwise the finding keeps its
            // own level, which a rule may have lowered because it is not sure.
            match level_of(finding.rule) {
                Some(level) if level != finding.rule.level => {
                    diagnostics.push(Diagnostic { level, ..finding });
                }
                Some(_) => diagnostics.push(finding),
                None => {}
            }
        }

        let mut rules_run: BTreeSet<&Rule> = inventory::iter::<NodeCheck>().map(|check| check.rule).collect();
        rules_run.extend(inventory::iter::<ObstacleRule>().map(|entry| entry.rule));
        rules_run.extend(diagnostics.iter().map(|diagnostic| diagnostic.rule));
        let rules = rules_run.into_iter().filter_map(|rule| Some((rule, level_of(rule)?))).collect();

        diagnostics.sort_by_key(|diagnostic| (diagnostic.level, diagnostic.rule));
        NodeAnalysis {
            node,
            primary: set.primary_of(node),
            upstream: set.upstream_of(node),
            monitored: node
                .monitors()
                .filter_map(|(_, monitored)| set.known_as(node, &monitored.primary))
                .collect(),
            link: set.link(node),
            metrics: Metrics::new(node, set),
            rules,
            diagnostics,
            unchecked_settings: None,
            unanswered: match clients_find(set, node) {
                Err(Doubt::Unseen(reason)) if node.has_slots() => {
                    Some(format!("whether clients can reach the node: {reason}"))
                }
                _ => None,
            },
        }
    }

    /// Drops these rules and their findings, as if `[lints]` allowed them.
    pub fn allow(&mut self, rules: &[&Rule]) {
        self.rules.retain(|(rule, _)| !rules.contains(rule));
        self.diagnostics.retain(|diagnostic| !rules.contains(&diagnostic.rule));
    }

    /// Whether every check that detects problems could run on this node.
    pub fn is_fully_checked(&self) -> bool {
        self.node.is_fully_read() && self.unanswered.is_none()
    }

    pub fn worst_problem(&self) -> Option<&Diagnostic> {
        self.diagnostics.iter().find(|diagnostic| is_problem(diagnostic.rule, diagnostic.level))
    }
}

/// Returns one [`Analysis`] for each deployment. The nodes of a deployment must be consecutive.
///
/// The findings of a node come from the rules of this crate, from the failover check, and from the rules of `check`.
/// They get the levels that the model's `[lints]` sets.
pub fn analyze<'a>(
    nodes: &'a [MeasuredNode<'a>],
    model: Option<&'a Model>,
    today: Date,
) -> Vec<Analysis<'a>> {
    let declared = declared_sizes(nodes, model);
    // One result for each node, which the groups below take in order.
    let mut config_results = configuration::check(nodes, today).into_iter();
    let mut analyses = Vec::new();
    for group in nodes.chunk_by(|a, b| a.group_name == b.group_name) {
        let set = MeasuredSet::new(group, nodes);
        let mut findings: Vec<Vec<Diagnostic>> = group.iter().map(|node| run_rules(node, &set)).collect();
        let established = Established::new(&set, &findings);
        add_failover_findings(&mut findings, group, &established);

        // A rule of `check` can also be reported as an obstacle to a failover. That finding says more, so it wins.
        let reported_rules: BTreeSet<&Rule> = findings.iter().flatten().map(|finding| finding.rule).collect();
        let mut node_analyses = Vec::new();
        for ((node, mut findings), config_result) in group.iter().zip(findings).zip(&mut config_results) {
            let mut unchecked_settings = None;
            match config_result {
                Ok(config_findings) => findings.extend(
                    config_findings.into_iter().filter(|finding| !reported_rules.contains(finding.rule)),
                ),
                // The report already says why the node could not be read.
                Err(error) if error.is_unread() => {}
                Err(error) => unchecked_settings = Some(error.to_string()),
            }
            node_analyses.push(NodeAnalysis {
                unchecked_settings,
                ..NodeAnalysis::new(node, &set, findings, model, today)
            });
        }
        if let Some(model) = model {
            suggestions::withhold_conflicting(&mut node_analyses, model, today);
        }

        analyses.push(Analysis {
            name: &group[0].group_name,
            label: set.label(),
            established,
            metrics: Metrics::total(&node_analyses),
            prediction: hit_rate::predict(group),
            usage: KeyUsage::total(group.iter()),
            declared: declared.clone(),
            nodes: node_analyses,
        });
    }
    report_unknown_answers(&mut analyses);
    analyses
}

/// Whether each primary of one deployment would be replaced, for `drift`. `states` has the servers of that deployment,
/// followed by their sentinels.
pub fn failover_answers(
    model: &Model,
    states: &[(AnyNode<'_>, NodeState)],
    access: &FleetAccess<'_>,
) -> Vec<Condition> {
    let nodes = measure::from_states(model, states, access);
    let servers = nodes.chunk_by(|a, b| a.group_name == b.group_name).next();
    servers.map_or_default(|servers| established::failover_conditions(&MeasuredSet::new(servers, &nodes)))
}

/// Keeps a report with an unknown answer from being an all-clear. A problem or an unread node already does that, and
/// is mostly the cause. What a managed service hides is not the user's to check.
fn report_unknown_answers(analyses: &mut [Analysis<'_>]) {
    let mut nodes = analyses.iter().flat_map(|analysis| &analysis.nodes);
    if nodes.any(|node| !node.is_fully_checked() || node.worst_problem().is_some()) {
        return;
    }
    for analysis in analyses.iter_mut().filter(|analysis| !analysis.nodes[0].node.is_managed()) {
        analysis.nodes[0].unanswered = analysis.established.first_unknown();
    }
}

/// The estimated size of each keyspace, by name. Empty if no keys were read: it is only shown next to measured keys.
fn declared_sizes<'a>(nodes: &[MeasuredNode<'_>], model: Option<&'a Model>) -> Vec<(&'a str, Estimate)> {
    let Some(model) = model else { return Vec::new() };
    if nodes.iter().all(|node| node.key_usage.is_none()) {
        return Vec::new();
    }
    let sizings = estimate(model);
    let keyspaces = sizings.iter().flat_map(|sizing| &sizing.keyspaces);
    keyspaces.map(|size| (size.keyspace.name.as_str(), size.total())).collect()
}

fn run_rules(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Vec<Diagnostic> {
    inventory::iter::<NodeCheck>().filter_map(|check| (check.run)(node, set)).collect()
}

/// Adds the obstacles to a failover to the findings of each primary. `findings` has one list for each node in `group`.
fn add_failover_findings(
    findings: &mut [Vec<Diagnostic>],
    group: &[MeasuredNode<'_>],
    established: &Established,
) {
    let Some(data) = &established.data else { return };
    // During an outage, what the next failure would do only distracts.
    if data.takes_writes.answer == Answer::No {
        return;
    }
    for primary in &data.primaries {
        if let Some(index) = group.iter().position(|node| node.name == primary.name) {
            findings[index].extend(primary.findings.iter().cloned());
        }
    }
}
