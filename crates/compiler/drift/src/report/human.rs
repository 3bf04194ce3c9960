//! Terminal output: one line if nothing differs. Otherwise the drift (`differences.rs`), then expected changes, what could not be
//! checked, and the totals.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_change::report::grouping::{node_indexes_by_deployment, shared_changes};
use cachewright_change::running::NodeReport;
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Severity, Subject};
use cachewright_diagnostic::output::HumanOptions;
use cachewright_diagnostic::output::terminal::{BOLD, ERROR_STYLE, GREEN, TerminalText};
use cachewright_diagnostic::pluralize;
use cachewright_live::PasswordSource;
use cachewright_live::advice::advice;
use cachewright_servers::names::RENAME_COMMAND;

use super::DriftReport;
use super::differences::{self, address, describe_nodes, write_tables};
use crate::clients;

/// Differences that take more lines with their fixes are listed without those, unless the user asks for `--all`.
const MAX_LINES_IN_FULL: usize = 60;

pub(super) fn render(reports: &[DriftReport<'_>], options: HumanOptions) -> String {
    let mut page = TerminalText::new(options);
    differences::write_in_full(reports, &mut page);
    let is_brief = !options.verbose && page.text.lines().count() > MAX_LINES_IN_FULL;
    if is_brief {
        page = TerminalText::new(options);
        differences::write_briefly(reports, &mut page);
    }
    let mut heading = Some(page.paint(BOLD, "expected changes, not counted as drift"));
    for report in reports {
        // An expected change that needs no action is only listed with `--all`.
        let is_listed =
            |change: &Change| is_expected(report, change) && (options.verbose || change.action.is_some());
        write_tables(report, &mut page, &mut heading, is_listed);
    }
    write_unchecked(reports, &mut page);
    page.blank_line();
    if options.verbose {
        write_skipped_items(reports, &mut page);
    }
    if is_brief {
        page.paragraph(
            "",
            "`--all`, or the name of a deployment, shows the nodes and the fix of each difference.",
            anstyle::Style::new(),
        );
    } else {
        write_advice_on_commands(reports, &mut page);
        for report in reports.iter().filter(|report| report.totals().differences > 0 && report.has_spec()) {
            page.text += &report.steps.human;
        }
    }
    write_totals(reports, &mut page, options.verbose);
    page.text
}

fn all_changes<'r>(reports: &'r [DriftReport<'_>]) -> impl Iterator<Item = &'r Change> + Clone {
    reports.iter().flat_map(|report| report.nodes).flat_map(NodeReport::differences)
}

fn write_advice_on_commands(reports: &[DriftReport<'_>], page: &mut TerminalText) {
    if all_changes(reports).any(is_lost_at_restart) {
        let mut nodes = reports.iter().flat_map(|report| report.nodes);
        let advice = if !reports.iter().all(DriftReport::has_spec) {
            "Commands change the running servers only. Make sure that their config files have the same values, or a \
             restart will undo the commands."
        } else if nodes.all(|report| report.node.platform().has_plain_files()) {
            "Commands change the running servers only, and so does `apply --no-ssh`, which runs them all in a safe order. \
             Make sure that the config files have the same values, or a restart will undo the commands."
        } else {
            "Commands change the running servers only, and a restart may undo them. For servers on hosts, \
             `apply` makes the same changes and also saves them."
        };
        page.paragraph("", advice, anstyle::Style::new());
        page.blank_line();
    }
    for report in reports {
        write_notes_on_commands(report, page);
    }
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
    write_unchecked(std::slice::from_ref(report), &mut page);
    page.text
}

fn write_unchecked(reports: &[DriftReport<'_>], page: &mut TerminalText) {
    let mut heading = Some("could not be read or compared");
    for report in reports {
        write_unreadable_items(report, page, &mut heading);
    }
    let mut heading = Some("could not be checked");
    for report in reports {
        write_unchecked_nodes(report, page, &mut heading);
    }
}

/// Starts a section, unless an earlier call has taken its heading.
fn write_heading(page: &mut TerminalText, heading: &mut Option<&str>) {
    if let Some(heading) = heading.take() {
        page.blank_line();
        let heading = page.paint(ERROR_STYLE, heading);
        page.line(&heading);
    }
}

/// Only the totals, unwrapped, for a CI log.
pub(super) fn totals_line(reports: &[DriftReport<'_>]) -> String {
    let mut page = TerminalText::new(HumanOptions { width: Some(usize::MAX), ..HumanOptions::default() });
    write_totals(reports, &mut page, true);
    page.text
}

/// Whether a difference is an expected change that does not count as drift.
fn is_expected(report: &DriftReport<'_>, difference: &Change) -> bool {
    difference.class == ChangeClass::Expected && !report.deny_expected
}

/// What could not be read on nodes that were reached.
fn write_unreadable_items(report: &DriftReport<'_>, page: &mut TerminalText, heading: &mut Option<&str>) {
    for (name, indexes) in node_indexes_by_deployment(report.deployment_names()) {
        for group in shared_changes(
            |index| report.nodes[index].differences(),
            &indexes,
            |change| change.class == ChangeClass::Unreadable,
        ) {
            write_heading(page, heading);
            let name = report.qualified(&name);
            page.paragraph("  ", &format!("{name}: {}", describe_nodes(report, &group)), BOLD);
            for change in group.differences {
                let note = change.note.as_deref().unwrap_or("unknown");
                page.paragraph("    ", &format!("{}: {note}", change.subject), anstyle::Style::new());
            }
        }
    }
}

/// What is never compared, such as a password that no server shows, with a line for each reason.
fn write_skipped_items(reports: &[DriftReport<'_>], page: &mut TerminalText) {
    let mut by_reason: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for change in all_changes(reports) {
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
fn write_unchecked_nodes(report: &DriftReport<'_>, page: &mut TerminalText, heading: &mut Option<&str>) {
    // Held back until a node needs other advice, so that a run of nodes with the same error gets it once.
    let mut last_advice: Option<String> = None;
    for (index, NodeReport { node, outcome, .. }) in report.nodes.iter().enumerate() {
        let Err(error) = outcome else { continue };
        write_heading(page, heading);
        let advice = report.connections.get(index).map(|connection| advice(error, connection));
        if last_advice.is_some() && last_advice != advice {
            write_advice(page, last_advice.take());
        }
        last_advice = advice;
        let name = if !report.has_spec() {
            report.node_id(index)
        } else if report.model.host(node.host()).has_address() {
            format!("{} ({})", node.name(), address(report, index))
        } else {
            node.group_dir()
        };
        page.labeled_paragraph(&format!("  {}  ", report.qualified(&name)), &error.to_string());
    }
    write_advice(page, last_advice);
}

fn write_advice(page: &mut TerminalText, advice: Option<String>) {
    if let Some(advice) = advice {
        page.paragraph("    ", &advice, anstyle::Style::new());
    }
}

/// What is worth a mention in the last line, but is not drift.
fn remarks(reports: &[DriftReport<'_>], verbose: bool) -> Vec<String> {
    let counts = super::totals(reports);
    let mut remarks: Vec<String> = reports.iter().flat_map(new_primaries).collect();
    let mut skipped = all_changes(reports).filter(|change| change.class == ChangeClass::Skipped);
    if counts.expected_changes > 0 {
        remarks.push(pluralize(counts.expected_changes, "expected change"));
    }
    // Unlike what no server shows, these could be compared on another machine.
    let lacks_secrets = skipped.clone().any(Change::is_unchecked);
    if lacks_secrets {
        remarks.push("some passwords not compared".to_owned());
    }
    let has_unlisted_change = counts.expected_changes > 0
        && all_changes(reports)
            .any(|change| change.class == ChangeClass::Expected && change.action.is_none());
    if !verbose
        && (lacks_secrets || has_unlisted_change)
        && let Some(last) = remarks.last_mut()
    {
        *last += " (`--all` lists them)";
    }
    // These gaps can hide a way in, or an outage.
    let gaps = [(clients::PROXY, "proxy"), (Subject::AllUsers, "users of sentinels")];
    for (subject, name) in gaps {
        if skipped.clone().any(|change| change.subject == subject) {
            remarks.push(format!("{name} not compared"));
        }
    }
    if skipped.any(|change| change.is_setting(RENAME_COMMAND)) {
        remarks.push("renamed commands not compared".to_owned());
    }
    if counts.accepted_differences > 0
        && let Some(baseline) = reports.iter().find_map(|report| report.baseline)
    {
        remarks.push(format!(
            "{} accepted in {}",
            pluralize(counts.accepted_differences, "difference"),
            baseline.name
        ));
    }
    remarks
}

/// The last line of a report, such as `no drift: 6 nodes compared` or `6 nodes: 2 differences on 1 node (1 open, 1 other)`.
fn write_totals(reports: &[DriftReport<'_>], page: &mut TerminalText, verbose: bool) {
    let counts = super::totals(reports);
    let extras = remarks(reports, verbose);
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
        let mut part = format!("{} on {nodes}", pluralize(counts.differences, "difference"));
        if counts.reaches(Severity::DataAtRisk) {
            let found = counts.severities().filter(|(_, count)| *count > 0);
            let found: Vec<String> =
                found.map(|(severity, count)| format!("{count} {}", severity.name())).collect();
            part = format!("{part} ({})", found.join(", "));
        }
        parts.push(part);
    } else {
        // A node that was only read in part may have drifted.
        let is_unreadable = |change: &Change| change.class == ChangeClass::Unreadable;
        let outcomes =
            reports.iter().flat_map(|report| report.nodes).filter_map(|node| node.outcome.as_ref().ok());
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
    nodes.map(|node| format!("{} is the primary now", report.qualified(&node.node.name()))).collect()
}
