//! Terminal output: one line if nothing differs. Otherwise the drift of each deployment, each difference once, then expected
//! changes, what could not be checked, and the totals.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_change::report::grouping::{SharedChanges, node_indexes_by_deployment, shared_changes};
use cachewright_change::report::human::{Block, Row, node_names, write_blocks};
use cachewright_change::running::NodeReport;
use cachewright_change::wording::{self, Values};
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Subject};
use cachewright_diagnostic::output::HumanOptions;
use cachewright_diagnostic::output::terminal::{BOLD, ERROR_STYLE, GREEN, TerminalText};
use cachewright_diagnostic::pluralize;
use cachewright_live::PasswordSource;
use cachewright_live::advice::advice;
use cachewright_model::AnyNode;

use super::fix::DriftFix;
use super::{DriftReport, format_wanted_value};
use crate::proxies;

pub(super) fn render(report: &DriftReport<'_>, options: HumanOptions) -> String {
    let mut page = TerminalText::new(options);
    write_difference_tables(report, &mut page, None, |change| {
        change.class.counts_as_drift(report.deny_expected)
    });
    // An expected change that needs no action is only listed with `--all`.
    let listed =
        |change: &Change| is_expected(report, change) && (options.verbose || change.action.is_some());
    write_difference_tables(report, &mut page, Some("expected changes, not counted as drift"), listed);
    write_unreadable_items(report, &mut page);
    write_unchecked_nodes(report, &mut page);
    page.blank_line();
    if options.verbose {
        write_skipped_items(report, &mut page);
    }
    if report.nodes.iter().flat_map(NodeReport::differences).any(is_lost_at_restart) {
        let has_apply =
            report.has_spec() && !report.nodes.iter().all(|report| report.node.platform().has_plain_files());
        let advice = if has_apply {
            "Commands change the running servers only, and a restart may undo them. For servers on hosts, \
             `apply` makes the same changes and also saves them."
        } else {
            "Commands change the running servers only. Make sure that their config files have the same values, or a restart will undo the commands."
        };
        page.paragraph("", advice, anstyle::Style::new());
        page.blank_line();
    }
    write_notes_on_commands(report, &mut page);
    if report.totals().differences > 0 && report.has_spec() {
        page.text += &report.steps.human;
    }
    write_totals(report, &mut page, options.verbose);
    page.text
}

/// What to know about the suggested commands of some nodes.
fn write_notes_on_commands(report: &DriftReport<'_>, page: &mut TerminalText) {
    let mut notes = BTreeSet::new();
    for (node_report, connection) in report.nodes.iter().zip(report.connections) {
        if !node_report.differences().iter().any(|change| matches!(change.action, Some(Action::Commands(_))))
        {
            continue;
        }
        if connection.login.as_ref().is_some_and(|login| login.password == PasswordSource::ConfigFile) {
            notes.insert("To run the commands, first put the file's `requirepass` into REDISCLI_AUTH.");
        }
        let node = node_report.node;
        if node.deployment.is_sentinel() && report.steps.restarted.contains(&node.group_dir()) {
            notes.insert("The commands change a sentinel live. `apply` restarts it instead, because a sentinel reports only some of its settings.");
        }
    }
    for note in notes {
        page.paragraph("", note, anstyle::Style::new());
        page.blank_line();
    }
}

/// Whether the next start might undo a suggested command: a server reads its settings and users from files again.
fn is_lost_at_restart(difference: &Change) -> bool {
    let Some(Action::Commands(commands)) = &difference.action else {
        return false;
    };
    commands.iter().any(|command| command.is(&["CONFIG", "SET"]) || command.is(&["ACL"]))
}

pub(super) fn unchecked_only(report: &DriftReport<'_>, options: HumanOptions) -> String {
    let mut page = TerminalText::new(options);
    write_unreadable_items(report, &mut page);
    write_unchecked_nodes(report, &mut page);
    page.text
}

/// Only the totals, unwrapped, for a CI log.
pub(super) fn totals_line(report: &DriftReport<'_>) -> String {
    let mut page = TerminalText::new(HumanOptions { width: Some(usize::MAX), ..HumanOptions::default() });
    write_totals(report, &mut page, true);
    page.text
}

/// Whether a difference is an expected change that does not count as drift.
fn is_expected(report: &DriftReport<'_>, difference: &Change) -> bool {
    difference.class == ChangeClass::Expected && !report.deny_expected
}

/// A table for each deployment, with the differences that `keep` selects. `heading` is only written if there is a table.
fn write_difference_tables(
    report: &DriftReport<'_>,
    page: &mut TerminalText,
    mut heading: Option<&str>,
    keep: impl Fn(&Change) -> bool,
) {
    for (name, indexes) in node_indexes_by_deployment(report.deployment_names()) {
        let groups = shared_changes(|index| report.nodes[index].differences(), &indexes, &keep);
        if groups.is_empty() {
            continue;
        }
        page.blank_line();
        if let Some(heading) = heading.take() {
            let heading = page.paint(BOLD, heading);
            page.line(&heading);
        }
        let reference = report.labels.get(indexes[0]).map_or("spec", |label| &label.reference);
        page.paragraph("", &format!("{name} (server → {reference})"), BOLD);
        let blocks: Vec<Block<'_>> = groups.iter().map(|group| block(report, group)).collect();
        write_blocks(page, &blocks);
    }
}

/// The rows for differences that a group of nodes shares, each with its fix.
fn block<'a>(report: &DriftReport<'_>, group: &SharedChanges<'a>) -> Block<'a> {
    let is_plain_restart = |change: &Change| change.needs_restart() && change.hazard.is_none();
    let mut rows = Vec::new();
    for (index, change) in group.differences.iter().copied().enumerate() {
        // One restart fixes them all, so mention it only after the last one.
        let next = group.differences.get(index + 1);
        let is_fixed_with_next = is_plain_restart(change) && next.is_some_and(|next| is_plain_restart(next));
        let fix = match DriftFix::new(report, &group.node_indexes, change) {
            Some(fix) if !is_fixed_with_next => fix.steps,
            _ => Vec::new(),
        };
        // Users copy the live value from here into a baseline, so both values are shown in full.
        let values = match &change.wanted {
            ComparedValue::Unknown => Values::Summary(change.live.to_string()),
            _ => Values::Pair { old: change.live.to_string(), new: format_wanted_value(change) },
        };
        rows.push(Row { change, values, cost: wording::short_cost(change), fix });
    }
    Block { nodes: Some(describe_nodes(report, group)), rows }
}

/// The names of the nodes in a group.
fn describe_nodes(report: &DriftReport<'_>, group: &SharedChanges<'_>) -> String {
    if !report.has_spec() {
        return group.node_indexes.iter().map(|index| report.node_id(*index)).collect::<Vec<_>>().join(", ");
    }
    if let [index] = group.node_indexes[..] {
        let platform = report.nodes[index].node.platform();
        if platform.is_managed() {
            return format!("on {}", platform.title());
        }
        return format!("{} ({})", report.nodes[index].node.id(), address(report, index));
    }
    let nodes: Vec<AnyNode<'_>> = group.node_indexes.iter().map(|index| report.nodes[*index].node).collect();
    node_names(&nodes)
}

fn address(report: &DriftReport<'_>, index: usize) -> String {
    let Some(connection) = report.connections.get(index) else { return String::new() };
    match &connection.address_override {
        Some(via) => format!("{} via {via}", connection.address),
        None => connection.address.to_string(),
    }
}

/// What could not be read on nodes that were reached.
fn write_unreadable_items(report: &DriftReport<'_>, page: &mut TerminalText) {
    let mut heading = Some("could not be read or compared");
    for (name, indexes) in node_indexes_by_deployment(report.deployment_names()) {
        for group in shared_changes(
            |index| report.nodes[index].differences(),
            &indexes,
            |change| change.class == ChangeClass::Unreadable,
        ) {
            if let Some(heading) = heading.take() {
                page.blank_line();
                let heading = page.paint(ERROR_STYLE, heading);
                page.line(&heading);
            }
            page.paragraph("  ", &format!("{name}: {}", describe_nodes(report, &group)), BOLD);
            for change in group.differences {
                let note = change.note.as_deref().unwrap_or("unknown");
                page.paragraph("    ", &format!("{}: {note}", change.subject), anstyle::Style::new());
            }
        }
    }
}

/// What is never compared, such as a password that no server shows, with a line for each reason.
fn write_skipped_items(report: &DriftReport<'_>, page: &mut TerminalText) {
    let mut by_reason: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for change in report.nodes.iter().flat_map(NodeReport::differences) {
        if change.class == ChangeClass::Skipped {
            let subject = match &change.subject {
                Subject::User(name) => format!("the password of `{name}`"),
                Subject::Watch { part: Some(name), .. } => name.clone(),
                Subject::AllSettings => "some settings".to_owned(),
                other => other.to_string(),
            };
            by_reason.entry(change.note.as_deref().unwrap_or_default()).or_default().insert(subject);
        }
    }
    for (reason, subjects) in by_reason {
        let text = format!("{} ({reason})", Vec::from_iter(subjects).join(", "));
        page.paragraph("not compared: ", &text, anstyle::Style::new());
    }
}

/// Nodes that could not be checked, a line each. Advice follows the last of the nodes that it applies to.
fn write_unchecked_nodes(report: &DriftReport<'_>, page: &mut TerminalText) {
    // Held back until a node needs other advice, so that a run of nodes with the same error gets it once.
    let mut last_advice: Option<String> = None;
    let mut needs_heading = true;
    for (index, NodeReport { node, outcome, .. }) in report.nodes.iter().enumerate() {
        let Err(error) = outcome else { continue };
        if std::mem::take(&mut needs_heading) {
            page.blank_line();
            let heading = page.paint(ERROR_STYLE, "could not be checked");
            page.line(&heading);
        }
        let advice = report.connections.get(index).map(|connection| advice(error, connection));
        if last_advice.is_some() && last_advice != advice {
            write_advice(page, last_advice.take());
        }
        last_advice = advice;
        let name = if !report.has_spec() {
            format!("  {}  ", report.node_id(index))
        } else if report.model.host(node.host()).has_address() {
            format!("  {} ({})  ", node.name(), address(report, index))
        } else {
            format!("  {}  ", node.group_dir())
        };
        page.labeled_paragraph(&name, &error.to_string());
    }
    write_advice(page, last_advice);
}

fn write_advice(page: &mut TerminalText, advice: Option<String>) {
    if let Some(advice) = advice {
        page.paragraph("    ", &advice, anstyle::Style::new());
    }
}

/// The last line of a report, such as `no drift: 6 nodes compared` or `6 nodes: 2 differences on 1 node`.
fn write_totals(report: &DriftReport<'_>, page: &mut TerminalText, verbose: bool) {
    let counts = report.totals();
    // What is worth a mention but is not drift. It goes at the end of either form of the line.
    let mut extras = new_primaries(report);
    let mut differences = report.nodes.iter().flat_map(NodeReport::differences);
    // Unlike what no server shows, these could be compared on another machine.
    let lacks_secret = |change: &Change| change.class == ChangeClass::Skipped && change.is_unchecked();
    if counts.expected_changes > 0 {
        extras.push(pluralize(counts.expected_changes, "expected change"));
    }
    if differences.clone().any(lacks_secret) {
        extras.push("some passwords not compared".to_owned());
    }
    if !verbose
        && differences
            .any(|change| lacks_secret(change) || (is_expected(report, change) && change.action.is_none()))
        && let Some(last) = extras.last_mut()
    {
        *last += " (`--all` lists them)";
    }
    if report.nodes.iter().flat_map(NodeReport::differences).any(|change| change.subject == proxies::SUBJECT)
    {
        extras.push("proxy not compared".to_owned());
    }
    if counts.accepted_differences > 0
        && let Some(baseline) = report.baseline
    {
        extras.push(format!(
            "{} accepted in {}",
            pluralize(counts.accepted_differences, "difference"),
            baseline.name
        ));
    }

    let compared = pluralize(counts.nodes - counts.unchecked_nodes, "node");
    if counts.differences + counts.unchecked_or_unreadable() == 0 {
        let line = std::iter::once(format!("no drift: {compared} compared")).chain(extras);
        // A clean run prints one line, however narrow the terminal is.
        let line = page.paint(GREEN, &line.collect::<Vec<_>>().join("; "));
        page.line(&line);
        return;
    }

    let mut parts = Vec::new();
    if counts.differences > 0 {
        let nodes = pluralize(counts.drifted_nodes, "node");
        parts.push(format!("{} on {nodes}", pluralize(counts.differences, "difference")));
    } else {
        // A node that was only read in part may have drifted.
        let is_unreadable = |change: &Change| change.class == ChangeClass::Unreadable;
        let outcomes = report.nodes.iter().filter_map(|node| node.outcome.as_ref().ok());
        let fully_read = outcomes.filter(|changes| !changes.iter().any(is_unreadable)).count();
        if fully_read > 0 {
            parts.push(format!("no drift on {}", pluralize(fully_read, "node")));
        }
    }
    if counts.unreadable_items > 0 {
        parts.push(format!("could not compare {}", pluralize(counts.unreadable_items, "item")));
    }
    let all = pluralize(counts.nodes, "node");
    if counts.unchecked_nodes > 0 {
        parts.push(format!("could not check {} of {all}", counts.unchecked_nodes));
    }
    let line = [parts, extras].concat().join(", ");
    // The part about unchecked nodes already has the total.
    let line = if counts.unchecked_nodes > 0 { line } else { format!("{all}: {line}") };
    page.paragraph("", &line, ERROR_STYLE);
}

/// Servers that became the primary of their deployment, through a failover or by hand.
fn new_primaries(report: &DriftReport<'_>) -> Vec<String> {
    let is_new_primary = |change: &Change| {
        is_expected(report, change)
            && change.subject == Subject::Role
            && change.live == ComparedValue::Primary
    };
    let nodes = report.nodes.iter().filter(|node| node.differences().iter().any(is_new_primary));
    // A cluster can have too many to name.
    let nodes = nodes.filter(|node| !node.node.deployment.in_cluster());
    nodes.map(|node| format!("{} is the primary now", node.node.name())).collect()
}
