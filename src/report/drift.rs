//! Reports of `drift`: how running servers differ from the spec. One file per format.

pub(super) mod advice;
mod fix;
pub(super) mod github;
mod human;
mod json;
mod junit;
pub(super) mod prometheus;
pub(super) mod rows;
pub(super) mod same;
#[cfg(test)]
mod tests;

use crate::change::{Change, Class, NodeReport, Remark, Side, Standing, Subject, Tally};
use crate::diagnostic::Sources;
use crate::live::Route;
use crate::model::Model;
use crate::report::visible::{visible, visible_line};

use fix::Fix;

/// The formats of a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// For people
    Human,
    /// For programs: see docs/drift.md and docs/analyze.md
    Json,
    /// JUnit XML: a node is a case
    Junit,
    /// Annotations for GitHub workflows, at the lines of the spec
    Github,
    /// Metrics for the textfile collector of the Prometheus node exporter
    Prometheus,
}

/// What a report is about.
#[derive(Debug, Clone, Copy)]
pub struct Report<'a> {
    /// The resolved spec.
    pub model: &'a Model,
    /// Its texts.
    pub sources: &'a Sources,
    /// The outcome for each node.
    pub nodes: &'a [NodeReport<'a>],
    /// How each node was reached, in the same order.
    pub routes: &'a [Route],
    /// The baseline that was applied.
    pub baseline: Option<AppliedBaseline<'a>>,
    /// Whether expected changes count as drift.
    pub deny_moved: bool,
    /// When the servers were asked, in seconds of the Unix epoch.
    pub asked_at: u64,
}

/// A baseline that was applied.
#[derive(Debug, Clone, Copy)]
pub struct AppliedBaseline<'a> {
    /// The name of its file.
    pub name: &'a str,
    /// Its text.
    pub sources: &'a Sources,
    /// Problems with its entries.
    pub remarks: &'a [Remark],
}

/// How to print a report for people.
#[derive(Debug, Clone, Copy, Default)]
pub struct HumanOptions {
    /// Whether to use colours.
    pub color: bool,
    /// The width of the terminal, if there is one.
    pub width: Option<usize>,
    /// Whether to list expected changes that need no action.
    pub verbose: bool,
}

/// Writes a report.
pub fn emit(report: &Report<'_>, format: Format, options: HumanOptions) -> String {
    match format {
        Format::Human => human::render(report, options),
        Format::Json => json::render(report),
        Format::Junit => junit::render(report),
        Format::Github => github::render(report),
        Format::Prometheus => prometheus::render(report),
    }
}

/// Only what could not be checked, for people; empty if everything could.
pub fn unobserved(report: &Report<'_>, options: HumanOptions) -> String {
    human::unobserved_only(report, options)
}

impl Report<'_> {
    /// The deployment of each node.
    fn names(&self) -> impl Iterator<Item = String> {
        self.nodes.iter().map(|node| node.node.group())
    }

    fn tally(&self) -> Tally {
        Tally::of(self.nodes, self.deny_moved)
    }
}

/// The wanted value, marked if it is a default.
fn wanted(difference: &Change) -> String {
    let is_setting = matches!(difference.subject, Subject::Setting(_));
    match &difference.wanted {
        side @ Side::Text(_) if is_setting && difference.class == Class::NotInSpec => {
            format!("{side} (default)")
        }
        side => side.to_string(),
    }
}

/// The live value, marked if it is the one after the next start.
fn live(difference: &Change) -> String {
    let next = difference.class == Class::AtRestart
        || (difference.class == Class::Moved && difference.standing == Some(Standing::Pending));
    if next { format!("{} (at the next start)", difference.live) } else { difference.live.to_string() }
}

/// A difference in one line, and below it the fix for the nodes that have it.
fn line_and_fix(report: &Report<'_>, nodes: &[usize], difference: &Change) -> String {
    let line = line(difference);
    match Fix::of(report, nodes, difference) {
        Some(fix) => format!("{line}\nfix: {}", visible(&fix.text())),
        None => line,
    }
}

/// A difference in one line.
fn line(difference: &Change) -> String {
    let subject = &difference.subject;
    let what = match difference.class {
        Class::Unreadable => None,
        _ => Some(format!("wanted {}, live {}", wanted(difference), live(difference))),
    };
    let standing = difference.standing.map(|standing| standing.to_string());
    let parts: Vec<String> = what.into_iter().chain(difference.note.clone()).chain(standing).collect();
    visible_line(&format!("{subject}: {}", parts.join("; "))).into_owned()
}
