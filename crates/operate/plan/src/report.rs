//! Plans as text and as JSON, for `apply`, `diff`, `drift` and `upgrade`.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::ops::Range;

use anstyle::Style;
use cachewright_change::report::grouping::{node_indexes_by_deployment, shared_changes};
use cachewright_change::report::human::{Block, Row, node_names, write_blocks, write_warning};
use cachewright_change::report::json::{DifferenceJson, RiskJson};
use cachewright_change::tls_move::Direction;
use cachewright_change::{Risk, Subject};
use cachewright_diagnostic::escape::{escape_controls_inline, markdown};
use cachewright_diagnostic::output::HumanOptions;
use cachewright_diagnostic::output::terminal::{BOLD, ERROR_STYLE, TerminalText};
use cachewright_diagnostic::{Sources, first_of, pluralize};
use cachewright_live::TrustedServers;
use cachewright_servers::value::format_bytes;
use serde::Serialize;

use crate::lines::{Line, fold};
use crate::step::Blocker;
use crate::{Goal, Group, Operation, Remaining, RestoreStep, Step, Transfer, Update, Warning};

/// How many nodes a line of a plan names. JSON has all of them.
const MAX_NAMES: usize = 50;

/// Describes a step in one line, without the name of its group: `restart a for databases`.
pub fn describe(step: &Step) -> String {
    describe_operation(&step.operation, &step.nodes.join(", "))
}

fn describe_operation(operation: &Operation, nodes: &str) -> String {
    match operation {
        // There is nothing to do on the nodes.
        Operation::Manual(Blocker::TwoRuns(pair)) => format!("refused, because {pair}"),
        Operation::Manual(blocker) => format!("by hand, on {nodes}: {blocker}"),
        Operation::Wait => format!("wait for {nodes}; the next steps depend on the result"),
        Operation::Install => format!("install files for {nodes}"),
        Operation::SetAside => format!("move the outdated data files of {nodes} into a directory `old.*`"),
        Operation::Retire(unit) => format!("disable {unit}, which wants the port of {nodes}"),
        Operation::Configure(updates) => format!("{} on {nodes}", list(updates.iter().map(describe_update))),
        Operation::SetPriority { priority, ends_temporary_role: true } => {
            format!(
                "reset replica-priority to {priority} on {nodes}, to clear the mark of a temporary primary"
            )
        }
        Operation::SetPriority { priority, .. } => format!("set replica-priority to {priority} on {nodes}"),
        Operation::StopSentinels => format!("stop the sentinels on {nodes}"),
        Operation::SwitchTls(Direction::ToTls) => format!("switch {nodes} to TLS"),
        Operation::SwitchTls(Direction::ToPlain) => format!("switch {nodes} from TLS to plain connections"),
        Operation::SwitchTls(Direction::ToOtherTlsPort) => format!("switch {nodes} to their new TLS port"),
        Operation::Start => format!("start {nodes}"),
        Operation::Snapshot => format!("keep a snapshot of {nodes}, so that the upgrade can be undone"),
        Operation::Restart(reasons) => format!("restart {nodes} for {}", list(reasons.iter())),
        Operation::Verify { primary, .. } => {
            format!("compare the keys of {nodes} with {primary}, and watch for dropped writes")
        }
        Operation::EndMigration => {
            format!("save the data of {nodes} in the new format, and end the migration")
        }
        Operation::Remove => format!("stop and uninstall {nodes}; the data files stay"),
        Operation::SwitchOver { from, .. } => format!("switch the primary from {from} to {nodes}"),
        Operation::CutOver { from } => {
            format!("make {nodes} the primary, once no more writes arrive from {from}")
        }
        Operation::Announce => format!("tell the sentinels that {nodes} is the primary"),
        Operation::Promote => format!("make {nodes} the primary"),
        Operation::PromoteWithoutVote => {
            format!("make {nodes} the primary, without a vote of the other primaries")
        }
        Operation::Replicate { primary } => format!("make {nodes} replicate from {primary}"),
        Operation::SettleOldPrimary { primary } => {
            format!("end the failed logins of the old primary {nodes} to {primary}")
        }
        Operation::SaveRole => format!("save the current role of {nodes} in its config file"),
        Operation::Monitor { primary } => {
            format!("tell the sentinels on {nodes} to monitor the primary {primary}")
        }
        Operation::ResetSentinel => format!("make the sentinel on {nodes} forget removed servers"),
        Operation::ResetNode => format!("reset {nodes}, because the cluster has forgotten its ID"),
        Operation::Meet => format!("add {nodes} to the cluster"),
        Operation::AssignSlots(slots) => format!("assign the slots {slots} to {nodes}"),
        Operation::MoveSlots { from, slots } => {
            format!("move {} from {from} to {nodes}", pluralize(slots.iter().count(), "slot"))
        }
        Operation::ReturnSlots { from, slots } => {
            format!(
                "move the keys of {} back from {from} to {nodes}",
                pluralize(slots.iter().count(), "open slot")
            )
        }
        Operation::CloseSlots(slots) => {
            format!("close {} on {nodes}", pluralize(slots.iter().count(), "open slot"))
        }
        Operation::CancelSlotMigration => format!("cancel the unfinished slot migration on {nodes}"),
        Operation::Detach => format!("turn the replica {nodes} into an empty primary"),
        Operation::Forget => format!("remove {nodes} from the cluster"),
        Operation::ScheduleBackups { starts_one: true } => {
            format!("schedule backups on {nodes}, and start the first one")
        }
        Operation::ScheduleBackups { starts_one: false } => format!("schedule backups on {nodes}"),
        Operation::Restore(step) => describe_restore(step, nodes),
        Operation::StopBackups => format!("remove the backup timer of {nodes}"),
    }
}

fn describe_restore(step: &RestoreStep, nodes: &str) -> String {
    match step {
        RestoreStep::RaiseMemoryLimit(bytes) => {
            format!("raise maxmemory to {}, as in the spec, on {nodes}, until the next `up`", size(*bytes))
        }
        RestoreStep::DeleteKeys(count) => format!("delete {} on {nodes}", key_count(*count)),
        RestoreStep::CopyKeys { count, bytes } => {
            format!("copy {} (about {}) to {nodes}", key_count(*count), size(*bytes))
        }
        RestoreStep::LoadFunctions(names) => {
            format!("load the function libraries {} on {nodes}", names.join(", "))
        }
        RestoreStep::Persist => format!("wait until the keys are on {nodes}, and in any data files"),
    }
}

/// Such as `3 keys`.
pub fn key_count(count: u64) -> String {
    pluralize(usize::try_from(count).unwrap_or(usize::MAX), "key")
}

/// The commands or lines of the spec that resolve a manual step, below a line with their purpose. They must not be
/// wrapped: half of a command may do something else.
pub fn command_lines(step: &Step) -> Vec<String> {
    let Operation::Manual(blocker) = &step.operation else { return Vec::new() };
    let mut lines = Vec::new();
    if let Blocker::NewDataDir(dirs) = blocker {
        lines.push(format!("  To keep the directories, set this in the table of `{}`:", step.group));
        for (node, dir) in step.nodes.iter().zip(dirs) {
            // A node is named after its host, which may be an address.
            let key = if node.contains(['.', ':']) { format!("{node:?}") } else { node.clone() };
            lines.push(format!("    nodes.{key}.data-dir = {dir:?}"));
        }
    }
    for (purpose, command) in blocker.commands() {
        lines.push(format!("  {purpose}, run on the server's host:"));
        lines.push(format!("    {command}"));
    }
    lines
}

/// Joins the items with commas, and drops consecutive duplicates.
fn list(items: impl Iterator<Item = impl ToString>) -> String {
    let mut texts: Vec<String> = items.map(|item| item.to_string()).collect();
    texts.dedup();
    texts.join(", ")
}

/// The text of a line in a plan, without its number and its risks.
fn describe_line(line: &Line, plan: &[Step]) -> String {
    let steps = &plan[line.steps()];
    // A person has to act on each node of a manual step.
    let limit = if matches!(steps[0].operation, Operation::Manual(_)) { usize::MAX } else { MAX_NAMES };
    let text = match line {
        Line::Steps(_) => {
            let nodes: Vec<&str> = steps.iter().flat_map(|step| &step.nodes).map(String::as_str).collect();
            let pace = if steps.len() > 1 { " (one at a time)" } else { "" };
            describe_operation(&steps[0].operation, &(first_of(&nodes, limit) + pace))
        }
        Line::Repetitions { pattern, .. } => {
            let repetitions = steps.chunks(pattern.len());
            let unnamed = repetitions.len().saturating_sub(limit);
            let mut named: Vec<String> =
                repetitions.take(limit).map(|steps| involved_nodes(steps).join(" and ")).collect();
            if unnamed > 0 {
                named.push(format!("and {unnamed} more"));
            }
            let noun = if pattern.len() == 1 { "step" } else { "steps" };
            format!("repeat {noun} {} for each of: {}", step_numbers(pattern), named.join("; "))
        }
    };
    format!("{}: {text}{}", steps[0].group, describe_transfers(steps))
}

/// The nodes and peers of some steps, each once.
pub(crate) fn involved_nodes(steps: &[Step]) -> Vec<&str> {
    let mut seen = BTreeSet::new();
    // The peer comes first, because it is mostly the source: "from a to b".
    let names = steps
        .iter()
        .flat_map(|step| peer(&step.operation).into_iter().chain(step.nodes.iter().map(String::as_str)));
    names.filter(|name| seen.insert(*name)).collect()
}

/// The other server of a switchover, of replication, or of moving slots.
fn peer(operation: &Operation) -> Option<&str> {
    match operation {
        Operation::SwitchOver { from: peer, .. }
        | Operation::CutOver { from: peer }
        | Operation::MoveSlots { from: peer, .. }
        | Operation::ReturnSlots { from: peer, .. }
        | Operation::Replicate { primary: peer }
        | Operation::Verify { primary: peer, .. }
        | Operation::Monitor { primary: peer } => Some(peer),
        _ => None,
    }
}

/// `3` or `3-7`. Steps count from 1.
fn step_numbers(indexes: &Range<usize>) -> String {
    if indexes.len() == 1 {
        indexes.end.to_string()
    } else {
        format!("{}-{}", indexes.start + 1, indexes.end)
    }
}

/// How much data some steps copy, for the end of their line.
fn describe_transfers(steps: &[Step]) -> String {
    let transfers: Vec<Transfer> = steps.iter().filter_map(|step| step.transfer).collect();
    let bytes: u64 = transfers.iter().map(|transfer| transfer.bytes()).sum();
    if transfers.iter().any(|transfer| matches!(transfer, Transfer::FullSync { .. })) {
        format!(" (full sync, about {})", size(bytes))
    } else if bytes > 0 {
        format!(" (about {})", size(bytes))
    } else {
        String::new()
    }
}

#[expect(clippy::cast_precision_loss, reason = "it is an estimate")]
pub fn size(bytes: u64) -> String {
    format_bytes(bytes as f64)
}

fn describe_update(update: &Update) -> String {
    match (&update.subject, &update.value) {
        (Subject::Setting(name), Some(value)) => format!("set {name} to {value}"),
        // With "set", the value of the next update in the list would seem to be this password's too.
        (Subject::Setting(name), None) => format!("change {name}"),
        (subject @ Subject::Watch { .. }, Some(value)) => format!("set {subject} to {value}"),
        (subject @ Subject::Watch { .. }, None) => format!("change {subject}"),
        (Subject::Certificate, Some(files)) => format!("load {files}"),
        (Subject::Password(name), _) => format!("add a password for {name}"),
        (subject, _) if update.is_revocation() => format!("revoke old access of {subject}"),
        (subject, _) => format!("grant new access to {subject}"),
    }
}

fn risks(steps: &[Step]) -> BTreeSet<Risk> {
    steps.iter().flat_map(|step| &step.risks).map(|warning| warning.risk).collect()
}

/// The option that accepts all risks of these steps, such as `--accept data-loss,downtime`. `None` if they have none.
pub fn accept_flag(steps: &[Step]) -> Option<String> {
    let risks: Vec<String> = risks(steps).iter().map(Risk::to_string).collect();
    (!risks.is_empty()).then(|| format!("--accept {}", risks.join(",")))
}

/// The numbered steps with their risks. Empty if there are none.
pub fn human(title: &str, steps: &[Step], options: HumanOptions) -> String {
    let flag = accept_flag(steps).map_or_default(|flag| format!(" (needs {flag})"));
    numbered(&format!("{title}{flag}:"), steps, options)
}

fn numbered(heading: &str, steps: &[Step], options: HumanOptions) -> String {
    let mut page = TerminalText::new(options);
    if steps.is_empty() {
        return page.text;
    }
    page.line(&page.paint(BOLD, heading));
    let lines = fold(steps);
    let width = lines.iter().map(|line| step_numbers(&line.steps()).len()).max().unwrap_or(0);
    let indent = " ".repeat(width + 4);
    for line in &lines {
        let indexes = line.steps();
        let first = &steps[indexes.start];
        let style = if matches!(first.operation, Operation::Manual(_)) { ERROR_STYLE } else { Style::new() };
        page.paragraph(
            &format!("  {:>width$}. ", step_numbers(&indexes)),
            &describe_line(line, steps),
            style,
        );
        for command in command_lines(first) {
            page.line(&format!("{}{}", " ".repeat(width + 2), escape_controls_inline(&command)));
        }
        let earlier = &steps[..indexes.start];
        write_risks(&mut page, &indent, &steps[indexes], earlier);
        for remark in &first.remarks {
            if !earlier.iter().any(|step| step.group == first.group && step.remarks.contains(remark)) {
                page.paragraph(&format!("{indent}note: "), &remark.to_string(), Style::new());
            }
        }
        if let Some(note) = first.note
            && earlier.iter().all(|step| step.note != Some(note))
        {
            page.paragraph(&format!("{indent}note: "), note, Style::new());
        }
    }
    let sizes: Vec<u64> = steps.iter().filter_map(|step| Some(step.transfer?.bytes())).collect();
    let total: u64 = sizes.iter().sum();
    if sizes.len() > 1 && total > 0 {
        page.line(&format!("  In all, about {} of data is copied between servers.", size(total)));
    }
    page.text + "\n"
}

/// Writes the risks of some steps. A risk that an earlier step has already explained is only named.
fn write_risks(page: &mut TerminalText, indent: &str, steps: &[Step], earlier: &[Step]) {
    let mut warnings: Vec<&Warning> = Vec::new();
    for warning in steps.iter().flat_map(|step| &step.risks) {
        if !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }
    let (repeated, new): (Vec<_>, Vec<_>) =
        warnings.into_iter().partition(|warning| earlier.iter().any(|step| step.risks.contains(warning)));
    for warning in new {
        write_warning(page, indent, &format!("{}: {}", warning.risk, warning.reason));
    }
    if !repeated.is_empty() {
        write_warning(page, indent, &(list(repeated.iter().map(|warning| warning.risk)) + ", as above"));
    }
}

/// The steps as a section of a pull request comment. Empty if there are none.
pub fn markdown(steps: &[Step]) -> String {
    if steps.is_empty() {
        return String::new();
    }
    let mut text = "\n#### Steps of `apply`\n\n".to_owned();
    for line in fold(steps) {
        // Markdown would renumber an ordered list, which cannot have ranges.
        let _ = write!(
            text,
            "- ({}) {}",
            step_numbers(&line.steps()),
            markdown::text(&describe_line(&line, steps))
        );
        for risk in risks(&steps[line.steps()]) {
            let _ = write!(text, " **{risk}**");
        }
        text.push('\n');
    }
    text
}

/// docs/json.md describes the fields.
#[derive(Serialize)]
pub struct StepJson<'a> {
    deployment: &'a str,
    nodes: &'a [String],
    operation: &'static str,
    description: String,
    /// The other server of a switchover, of replication, or of moving slots.
    peer: Option<&'a str>,
    slots: Option<String>,
    requires: Vec<&'static str>,
    until: Vec<&'static str>,
    risks: Vec<RiskJson<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    transfer: Option<TransferJson>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    remarks: Vec<RemarkJson>,
}

#[derive(Serialize)]
struct RemarkJson {
    kind: &'static str,
    text: String,
}

#[derive(Serialize)]
struct TransferJson {
    kind: &'static str,
    bytes: u64,
}

/// The output of `plan --format json`, and with the steps that it has taken, that of `apply`.
pub fn document(steps: &[Step], remaining: &Remaining<'_>, sources: &Sources) -> String {
    let mut differences = Vec::new();
    for (node, changes) in &remaining.differences {
        differences.extend(changes.iter().map(|change| RemainingJson {
            deployment: node.group_dir(),
            node: &node.id().0,
            difference: DifferenceJson::new(change, sources),
        }));
    }
    let unchecked = remaining.unchecked.iter().map(|(node, reason)| {
        serde_json::json!({ "deployment": node.group_dir(), "node": node.id().0, "reason": reason.to_string() })
    });
    cachewright_diagnostic::output::json::to_pretty_json(&serde_json::json!({
        "format": "cachewright.plan",
        "version": 1,
        "steps": json(steps),
        "restarts": json(&remaining.restarts),
        "differences": differences,
        "unchecked": unchecked.collect::<Vec<_>>(),
    }))
}

#[derive(Serialize)]
struct RemainingJson<'a> {
    deployment: String,
    node: &'a str,
    #[serde(flatten)]
    difference: DifferenceJson<'a>,
}

/// Lists the differences that no step fixes, and what could not be checked. Empty if there is neither.
pub fn remaining(remaining: &Remaining<'_>, goal: &Goal, options: HumanOptions) -> String {
    let mut page = TerminalText::new(options);
    if !remaining.differences.is_empty() {
        let title = match goal {
            Goal::WithoutHosts => {
                "`--no-ssh` leaves these differences, because it installs no file and restarts no server:"
            }
            _ => "`apply` has no step for these differences:",
        };
        page.paragraph("", title, BOLD);
    }
    let groups = remaining.differences.iter().map(|(node, _)| node.group_dir());
    for (group, indexes) in node_indexes_by_deployment(groups) {
        let mut blocks = Vec::new();
        for shared in shared_changes(|index| &remaining.differences[index].1[..], &indexes, |_| true) {
            let nodes: Vec<_> =
                shared.node_indexes.iter().map(|index| remaining.differences[*index].0).collect();
            let rows = shared.differences.into_iter().map(Row::new).collect();
            blocks.push(Block { nodes: Some(node_names(&nodes)), rows });
        }
        page.paragraph("", &format!("{group} (server → spec)"), BOLD);
        write_blocks(&mut page, &blocks);
    }
    if !remaining.unchecked.is_empty() {
        page.blank_line();
        page.paragraph("", "Not checked:", BOLD);
    }
    for (node, reason) in &remaining.unchecked {
        page.paragraph("  ", &format!("{}: {reason}", node.name()), Style::new());
    }
    if !remaining.unselected.is_empty() {
        let names = list(remaining.unselected.iter().map(|node| node.name()));
        page.blank_line();
        page.paragraph(
            "note: ",
            &format!("these nodes are not selected, and differ from the spec: {names}"),
            Style::new(),
        );
    }
    page.blank_line();
    page.text + &numbered("Left to you, with the new files:", &remaining.restarts, options)
}

/// What keeps a run from being a plain success, such as `1 difference is left`.
pub fn caveats(remaining: &Remaining<'_>) -> Vec<String> {
    let mut caveats = Vec::new();
    let differences = remaining.differences.iter().map(|(_, changes)| changes.len()).sum();
    if differences > 0 {
        caveats.push(format!("{} {} left", pluralize(differences, "difference"), is_or_are(differences)));
    }
    let restarts =
        remaining.restarts.iter().filter(|step| matches!(step.operation, Operation::Restart(_))).count();
    if restarts > 0 {
        caveats.push(format!("{} must restart", pluralize(restarts, "node")));
    }
    let nodes: BTreeSet<String> = remaining.unchecked.iter().map(|(node, _)| node.name()).collect();
    if !nodes.is_empty() {
        caveats.push(format!(
            "{} {} not fully checked",
            pluralize(nodes.len(), "node"),
            is_or_are(nodes.len())
        ));
    }
    caveats
}

fn is_or_are(count: usize) -> &'static str {
    if count == 1 { "is" } else { "are" }
}

/// The last line of a plan or a run that has no steps.
pub fn no_steps(remaining: &Remaining<'_>) -> String {
    let caveats = caveats(remaining);
    if !caveats.is_empty() {
        format!("no steps, but {}\n", caveats.join(", and "))
    } else if remaining.is_partial {
        "nothing to do for the selected nodes\n".to_owned()
    } else {
        "nothing to do\n".to_owned()
    }
}

pub fn json(steps: &[Step]) -> Vec<StepJson<'_>> {
    steps.iter().map(step_json).collect()
}

fn step_json(step: &Step) -> StepJson<'_> {
    let slots = match &step.operation {
        Operation::MoveSlots { slots, .. }
        | Operation::ReturnSlots { slots, .. }
        | Operation::AssignSlots(slots)
        | Operation::CloseSlots(slots) => Some(slots),
        _ => None,
    };
    StepJson {
        deployment: &step.group,
        nodes: &step.nodes,
        operation: step.operation.name(),
        description: describe(step),
        peer: peer(&step.operation),
        slots: slots.map(ToString::to_string),
        requires: step.requires.iter().map(Into::into).collect(),
        until: step.until.iter().map(Into::into).collect(),
        risks: step.risks.iter().map(|warning| RiskJson::new(Some(warning.risk), &warning.reason)).collect(),
        note: step.note,
        remarks: step
            .remarks
            .iter()
            .map(|remark| RemarkJson { kind: remark.into(), text: remark.to_string() })
            .collect(),
        transfer: step
            .transfer
            .map(|transfer| TransferJson { kind: transfer.into(), bytes: transfer.bytes() }),
    }
}

/// A warning for each server that others report, but that no step will touch.
pub fn unknown_servers(groups: &[Group], trusted: &TrustedServers) -> String {
    let mut text = String::new();
    for group in groups {
        for address in &group.unknown {
            let word = address.shell_word();
            let name = &group.name;
            let advice = if trusted.contains(&address.host, address.port) {
                "No unit of this spec was found for it, so it keeps running".to_owned()
            } else {
                format!("It was not contacted. If it is yours, add `--trust {word}`")
            };
            let line =
                format!("warning: `{name}` reports the server {word}, which is not in the spec. {advice}\n");
            text.push_str(&line);
        }
    }
    text
}
