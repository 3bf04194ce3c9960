//! Measures running servers and evaluates the results: metrics, problems, recommendations, memory by key
//! pattern, and the hit rate with more or less memory.
//!
//! The clients are in `cachewright-live`, the rules for configurations in `cachewright-lint`, and the
//! comparison with a spec in `cachewright-drift`. Reports are returned as text; only the binary prints.
//!
//! # From servers to a report
//!
//! 1. [`measure`] takes two readings of each server, and samples keys in between, when [`sampling`] says so.
//!    All queries go through it. The result is a [`MeasuredNode`] for each server.
//! 2. [`analyze`] turns these into one [`Analysis`] for each deployment, with a [`NodeAnalysis`] for each
//!    node. It finds their roles and links (`set`), runs the `rules` and those of `check` (`configuration`), says
//!    what all that has `established`, such as whether the set would fail over, computes `metrics`, sums up memory
//!    (`usage`, `patterns`), and predicts the hit rate (`hit_rate`, `replay`). `suggestions` withholds advice
//!    that `check` would report.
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
mod place;
mod replay;
pub mod report;
mod rules;
pub mod sampling;
mod set;
mod suggestions;
mod usage;

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Level, Rule};
use cachewright_lint::failover::{Doubt, ObstacleRule};
use cachewright_lint::lint_level;
use cachewright_live::Link;
use cachewright_model::Model;
use cachewright_model::sizing::{Estimate, estimate};
use cachewright_model::spec::Date;

use self::established::{Answer, Established, clients_find};
pub use self::hit_rate::PredictionError;
pub(crate) use self::hit_rate::{HitRateEstimate, Prediction};
pub(crate) use self::metrics::Metrics;
pub use self::node::MeasuredNode;
pub use self::place::Place;
use self::rules::NodeCheck;
pub(crate) use self::rules::{category, is_problem};
pub(crate) use self::set::MeasuredSet;
pub(crate) use self::usage::{KeyCounter, KeyUsage, MIN_KEYS_OF_PATTERN, UsageRow};

/// The results for a deployment, a sentinel set, or a server without a spec.
#[derive(Debug)]
pub struct Analysis<'a> {
    pub name: &'a str,
    /// What a person would call it. Without a spec, `name` is only the address at which it was found.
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

#[derive(Debug)]
pub struct NodeAnalysis<'a> {
    pub node: &'a MeasuredNode<'a>,
    /// The node from which it gets its writes, if it is a connected replica.
    primary: Option<&'a MeasuredNode<'a>>,
    /// The node that it is set to replicate from, connected or not.
    upstream: Option<&'a MeasuredNode<'a>>,
    /// The primaries that it monitors, if it is a sentinel.
    monitored: Vec<&'a MeasuredNode<'a>>,
    link: Option<Link>,
    pub metrics: Metrics,
    /// The rules that ran, with their levels after `[lints]`.
    pub rules: Vec<(&'static Rule, Level)>,
    /// Most severe first.
    pub diagnostics: Vec<Diagnostic>,
    /// Why the rules of `check` did not run, although it has answered.
    unchecked_settings: Option<String>,
    /// Why it is not known whether clients reach it, if it has slots.
    unchecked_address: Option<String>,
}

impl<'a> NodeAnalysis<'a> {
    /// `findings` have the levels of their rules, and get those of `[lints]`.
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
            // A rule may lower the level of a finding that it is not sure about.
            match level_of(finding.rule) {
                Some(level) if level != finding.rule.level => {
                    diagnostics.push(Diagnostic { level, ..finding });
                }
                Some(_) => diagnostics.push(finding),
                None => {}
            }
        }
        let about_failover = inventory::iter::<ObstacleRule>().map(|entry| entry.rule);
        let own = inventory::iter::<NodeCheck>().map(|check| check.rule).chain(about_failover);
        let all: BTreeSet<&Rule> = own.chain(diagnostics.iter().map(|diagnostic| diagnostic.rule)).collect();
        let rules = all.into_iter().filter_map(|rule| Some((rule, level_of(rule)?))).collect();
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
            unchecked_address: match clients_find(set, node) {
                Err(Doubt::Unseen(reason)) if node.has_slots() => Some(reason),
                _ => None,
            },
        }
    }

    /// Drops these rules and their findings, as if `[lints]` allowed them.
    pub fn allow(&mut self, rules: &[&Rule]) {
        self.rules.retain(|(rule, _)| !rules.contains(rule));
        self.diagnostics.retain(|diagnostic| !rules.contains(&diagnostic.rule));
    }

    /// Whether all that is needed to detect problems could be read and tried.
    pub fn is_fully_checked(&self) -> bool {
        self.node.is_fully_read() && self.unchecked_address.is_none()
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
    // The estimates are only shown next to measured keys.
    let has_key_usage = nodes.iter().any(|node| node.key_usage.is_some());
    let sizings = if has_key_usage { model.map(estimate) } else { None };
    let keyspaces = sizings.iter().flatten().flat_map(|sizing| &sizing.keyspaces);
    let declared: Vec<_> = keyspaces.map(|size| (size.keyspace.name.as_str(), size.total())).collect();
    let mut checked = configuration::check(nodes, today).into_iter();
    let analysis = |group: &'a [MeasuredNode<'a>]| {
        let set = MeasuredSet::new(group, nodes);
        let checked: Vec<_> = checked.by_ref().take(group.len()).collect();
        let run_rules =
            |node| inventory::iter::<NodeCheck>().filter_map(|check| (check.run)(node, &set)).collect();
        let mut findings: Vec<Vec<Diagnostic>> = group.iter().map(run_rules).collect();
        let established = Established::new(&set, &findings);
        add_failover_findings(&mut findings, group, &established);
        // Where a rule of `check` is a reason against a failover, that finding says more.
        let reasons: BTreeSet<&Rule> = findings.iter().flatten().map(|finding| finding.rule).collect();
        let mut nodes = Vec::new();
        for ((node, mut findings), checked) in group.iter().zip(findings).zip(checked) {
            let unchecked_settings =
                checked.as_ref().err().filter(|error| !error.is_unread()).map(ToString::to_string);
            findings.extend(checked.into_iter().flatten().filter(|finding| !reasons.contains(finding.rule)));
            nodes.push(NodeAnalysis {
                unchecked_settings,
                ..NodeAnalysis::new(node, &set, findings, model, today)
            });
        }
        if let Some(model) = model {
            suggestions::withhold_conflicting(&mut nodes, model, today);
        }
        Analysis {
            name: &group[0].group_name,
            label: set.label(),
            established,
            metrics: Metrics::total(&nodes),
            prediction: hit_rate::predict(group),
            usage: KeyUsage::total(group.iter()),
            declared: declared.clone(),
            nodes,
        }
    };
    nodes.chunk_by(|a, b| a.group_name == b.group_name).map(analysis).collect()
}

/// `findings` has those of each node in `group`.
fn add_failover_findings(
    findings: &mut [Vec<Diagnostic>],
    group: &[MeasuredNode<'_>],
    established: &Established,
) {
    // During an outage, what the next failure would do only distracts.
    let Some(data) = established.data.as_ref().filter(|data| data.takes_writes.answer != Answer::No) else {
        return;
    };
    for primary in &data.primaries {
        if let Some(index) = group.iter().position(|node| node.name == primary.name) {
            findings[index].extend(primary.findings.iter().cloned());
        }
    }
}
