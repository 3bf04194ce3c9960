//! For people: one line if nothing differs. Otherwise the drift of each deployment, each difference once, then expected
//! changes, what could not be checked, and the totals.

use crate::change::{Action, Change, Class, NodeReport, Side, Subject};
use crate::diagnostic::counted;
use crate::model::{AnyNode, Model};

use super::advice::advice;
use super::fix::Fix;
use super::rows::{ALARM, BOLD, Below, GREEN, Page, Row};
use super::same::{Block, blocks, groups};
use super::{HumanOptions, Report, live, wanted};

/// Above this, "all 12 nodes" is enough if a difference concerns all nodes of a deployment.
const NAMED: usize = 8;

pub(super) fn render(report: &Report<'_>, options: HumanOptions) -> String {
    let mut page = Page::new(options);
    tables(report, &mut page, None, |one| one.class.counts(report.deny_moved));
    let listed = |one: &Change| is_expected(report, one) && (options.verbose || one.action.is_some());
    tables(report, &mut page, Some("expected changes, not counted as drift"), listed);
    unreadable(report, &mut page);
    unobserved(report, &mut page);
    page.space();
    if report.nodes.iter().flat_map(NodeReport::differences).any(is_lost_at_restart) {
        let advice = "Commands change the running servers only. Run `start.sh --renew` on their hosts as well, so that the \
                      next start uses the rendered files.";
        page.words("", advice, anstyle::Style::new());
        page.space();
    }
    totals(report, &mut page, options.verbose);
    page.text
}

/// Whether the next start might undo a suggested command, because it reads the value from a file.
fn is_lost_at_restart(difference: &Change) -> bool {
    let Some(Action::Commands(commands) | Action::AfterCheck { commands, .. }) = &difference.action else {
        return false;
    };
    commands.iter().any(|command| matches!(command.words.first().map(String::as_str), Some("CONFIG" | "ACL")))
}

pub(super) fn unobserved_only(report: &Report<'_>, options: HumanOptions) -> String {
    let mut page = Page::new(options);
    unreadable(report, &mut page);
    unobserved(report, &mut page);
    page.text
}

/// Only the totals, unwrapped, for a CI log.
pub(super) fn last_line(report: &Report<'_>) -> String {
    let mut page = Page::new(HumanOptions { width: Some(usize::MAX), ..HumanOptions::default() });
    totals(report, &mut page, true);
    page.text
}

/// Whether a difference is an expected change that does not count as drift.
fn is_expected(report: &Report<'_>, difference: &Change) -> bool {
    difference.class == Class::Moved && !report.deny_moved
}

/// A table for each deployment, with the differences that `keep` selects.
fn tables(report: &Report<'_>, page: &mut Page, heading: Option<&str>, keep: impl Fn(&Change) -> bool) {
    let mut heading = heading;
    for (name, places) in groups(report.names()) {
        let blocks = blocks(|at| report.nodes[at].differences(), &places, &keep);
        if blocks.is_empty() {
            continue;
        }
        page.space();
        if let Some(heading) = heading.take() {
            let heading = page.paint(BOLD, heading);
            page.line(&heading);
        }
        let rows: Vec<Vec<Row>> = blocks.iter().map(|block| rows_of(report, block)).collect();
        let columns = page.columns(rows.iter().flatten());
        page.title(&name, columns);
        for (block, rows) in blocks.iter().zip(&rows) {
            page.words("  ", &nodes(report, block), BOLD);
            for row in rows {
                page.row(row, columns);
            }
        }
    }
}

fn rows_of(report: &Report<'_>, block: &Block<'_>) -> Vec<Row> {
    let fix = |one: &Change| Fix::of(report, &block.nodes, one);
    let mut rows: Vec<Row> = block.differences.iter().map(|one| row(one, fix(one))).collect();
    // One restart fixes them all, so mention it only after the last one.
    for at in 1..rows.len() {
        let restart = |at: usize| matches!(block.differences[at].action, Some(Action::Restart));
        if restart(at - 1) && restart(at) && rows[at - 1].below.len() == 1 {
            rows[at - 1].below.clear();
        }
    }
    rows
}

fn row(difference: &Change, fix: Option<Fix>) -> Row {
    let note = difference.note.clone().map(Below::Words);
    let standing = difference.standing.map(|standing| Below::Words(standing.to_string()));
    let fix = fix.map(|fix| Below::Fix(fix.steps));
    Row {
        subject: difference.subject.to_string(),
        wanted: wanted(difference),
        live: live(difference),
        below: note.into_iter().chain(standing).chain(fix).collect(),
    }
}

/// The names of a block's nodes.
fn nodes(report: &Report<'_>, block: &Block<'_>) -> String {
    if let [one] = block.nodes.as_slice() {
        let id = report.nodes[*one].node.id();
        return format!("{id} ({})", address(report, *one));
    }
    let ids: Vec<String> = block.nodes.iter().map(|at| report.nodes[*at].node.id().to_string()).collect();
    let count = ids.len();
    let all = block.nodes.first().is_some_and(|at| siblings(report.model, &report.nodes[*at].node) == count);
    match all {
        true if count > NAMED => format!("all {count} nodes"),
        true => format!("all {count} nodes: {}", ids.join(", ")),
        false => ids.join(", "),
    }
}

/// The number of nodes in the deployment or set of a node.
fn siblings(model: &Model, node: &AnyNode<'_>) -> usize {
    AnyNode::all(model).filter(|other| other.declared().span == node.declared().span).count()
}

fn address(report: &Report<'_>, at: usize) -> String {
    let Some(route) = report.routes.get(at) else { return String::new() };
    match &route.via {
        Some(via) => format!("{} via {via}", route.address),
        None => route.address.to_string(),
    }
}

/// What could not be read on nodes that were reached.
fn unreadable(report: &Report<'_>, page: &mut Page) {
    let mut heading = Some("could not be read or compared");
    for (name, places) in groups(report.names()) {
        for block in
            blocks(|at| report.nodes[at].differences(), &places, |one| one.class == Class::Unreadable)
        {
            if let Some(heading) = heading.take() {
                page.space();
                let heading = page.paint(ALARM, heading);
                page.line(&heading);
            }
            page.words("  ", &format!("{name}: {}", nodes(report, &block)), BOLD);
            for one in block.differences {
                let note = one.note.as_deref().unwrap_or("unknown");
                page.words("    ", &format!("{}: {note}", one.subject), anstyle::Style::new());
            }
        }
    }
}

/// Nodes that could not be checked, a line each. Advice follows the last of the nodes that it applies to.
fn unobserved(report: &Report<'_>, page: &mut Page) {
    let mut last_advice: Option<String> = None;
    let mut first = true;
    let print = |page: &mut Page, advice: Option<String>| {
        if let Some(advice) = advice {
            page.words("    ", &advice, anstyle::Style::new());
        }
    };
    for (at, NodeReport { node, outcome, .. }) in report.nodes.iter().enumerate() {
        let Err(error) = outcome else { continue };
        if std::mem::take(&mut first) {
            page.space();
            let heading = page.paint(ALARM, "could not be checked");
            page.line(&heading);
        }
        let advice = report.routes.get(at).map(|route| advice(error, route));
        if last_advice.is_some() && last_advice != advice {
            print(page, last_advice.take());
        }
        last_advice = advice;
        let name = format!("  {} ({})  ", node.name(), address(report, at));
        page.beside(&name, &error.to_string());
    }
    print(page, last_advice);
}

/// The last line of a report.
fn totals(report: &Report<'_>, page: &mut Page, verbose: bool) {
    let tally = report.tally();
    let mut more = new_primaries(report);
    if tally.moved > 0 {
        let differences = report.nodes.iter().flat_map(NodeReport::differences);
        let mut unlisted = differences.filter(|one| is_expected(report, one) && one.action.is_none());
        let hint = if !verbose && unlisted.next().is_some() { " (`--verbose` lists all)" } else { "" };
        more.push(format!("{}{hint}", counted(tally.moved, "expected change")));
    }
    if let Some(baseline) = report.baseline.filter(|_| tally.accepted > 0) {
        more.push(format!("{} accepted in {}", counted(tally.accepted, "difference"), baseline.name));
    }
    let compared = counted(tally.nodes - tally.unobserved, "node");
    if tally.drift + tally.unknown() == 0 {
        let line = std::iter::once(format!("no drift: {compared} compared")).chain(more);
        page.words("", &line.collect::<Vec<_>>().join("; "), GREEN);
        return;
    }
    let mut parts = Vec::new();
    if tally.drift > 0 {
        let nodes = counted(tally.drifted, "node");
        parts.push(format!("{} on {nodes}", counted(tally.drift, "difference")));
    } else if tally.unobserved < tally.nodes {
        parts.push(format!("no drift on {compared}"));
    }
    if tally.unreadable > 0 {
        parts.push(format!("could not compare {}", counted(tally.unreadable, "item")));
    }
    let all = counted(tally.nodes, "node");
    if tally.unobserved > 0 {
        parts.push(format!("could not check {} of {all}", tally.unobserved));
    }
    let line = [parts, more].concat().join(", ");
    let line = if tally.unobserved > 0 { line } else { format!("{all}: {line}") };
    page.words("", &line, ALARM);
}

/// Servers that became the primary of their deployment, through a failover or by hand.
fn new_primaries(report: &Report<'_>) -> Vec<String> {
    let is_new_primary = |one: &Change| {
        let is_primary = matches!(&one.live, Side::Text(role) if role == "primary");
        is_expected(report, one) && one.subject == Subject::Role && is_primary
    };
    let nodes = report.nodes.iter().filter(|node| node.differences().iter().any(is_new_primary));
    nodes.map(|node| format!("{} is the primary now", node.node.name())).collect()
}
