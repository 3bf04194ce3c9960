//! The tables of changes in the comment for a pull request.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use cachewright_change::report::human::node_names;
use cachewright_change::{Action, Change, ComparedValue, Risk, Subject, wording};
use cachewright_diagnostic::escape::markdown::{code, text};
use cachewright_diagnostic::first_of;

use super::edit::Edit;
use super::markdown::MAX_NAMES;
use super::{ChangeGroup, DiffReport, EnvironmentReport, sections};
use crate::existing::REPLICAS;
use crate::keys;

/// A row of the table of changes. The cells are Markdown.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Row {
    server: String,
    change: String,
    cost: String,
}

/// The edits that a row is from.
pub(super) type Edits = BTreeSet<Edit>;

/// Each row once, by the indexes of the environments that have it. So an edit of a shared layer is in one table.
pub(super) fn rows_by_environments(
    environments: &[EnvironmentReport<'_>],
) -> BTreeMap<Vec<usize>, Vec<(Row, Edits)>> {
    let mut in_order = Vec::new();
    let mut owners: BTreeMap<Row, (Vec<usize>, Edits)> = BTreeMap::new();
    let mut tables: BTreeMap<Vec<usize>, Vec<(Row, Edits)>> = BTreeMap::new();
    for (index, environment) in environments.iter().enumerate() {
        let Some(report) = &environment.changes else { continue };
        let rows = rows(report);
        // New servers have steps, but no rows.
        if rows.is_empty() && !report.steps.is_empty() {
            tables.insert(vec![index], Vec::new());
        }
        for (row, edits) in rows {
            let (indexes, all_edits) = owners.entry(row.clone()).or_default();
            indexes.push(index);
            all_edits.extend(edits);
            in_order.push(row);
        }
    }
    for row in in_order {
        if let Some((mut indexes, edits)) = owners.remove(&row) {
            indexes.dedup();
            tables.entry(indexes).or_default().push((row, edits));
        }
    }
    tables
}

/// The changes of an environment, without those that the top of the comment has: new servers, and what is not compared.
pub(super) fn rows(report: &DiffReport<'_>) -> Vec<(Row, Edits)> {
    let mut rows = Vec::new();
    let mut other_keys = Vec::new();
    let mut workloads = Vec::new();

    for (name, section) in sections(report) {
        let has_only_files = section
            .groups
            .iter()
            .flat_map(|group| &group.changes)
            .all(|change| change.subject == Subject::Files);
        for group in section.groups {
            let server = server_cell(report, &name, &group);
            workloads.extend(report.subjects(&name, &group));
            for &change in &group.changes {
                let is_new_server = change.subject == Subject::Server && change.live == ComparedValue::Absent;
                // The list of changed files only matters if nothing else explains it.
                let is_explained = change.subject == Subject::Files && !has_only_files;
                if is_new_server || is_explained || !change.class.is_compared() {
                    continue;
                }
                if !report.is_spec && keys::is_only_named(change) {
                    // An edit that Kubernetes refuses is at the top.
                    if !matches!(change.action, Some(Action::Manual(_))) {
                        other_keys.push((server.clone(), change));
                    }
                    continue;
                }
                let mut cell = format!("{} {}", code(&change.subject.to_string()), values(change));
                if let Some(note) = &change.note {
                    let _ = write!(cell, " ({})", text(note));
                }
                let edits = match change.subject {
                    Subject::Server => whole_files(
                        report.subjects(&name, &group).iter().flat_map(|name| report.former_files(name)),
                    ),
                    _ => report.edit_of(change).into_iter().collect(),
                };
                rows.push((Row { server: server.clone(), change: cell, cost: cost(change) }, edits));
            }
        }
    }
    // The row for other edits has many lines, so it only counts for their files.
    let files = other_keys.iter().filter_map(|(_, change)| Some((report.edit_of(change)?.0, None)));
    rows.extend(other_keys_row(&other_keys).map(|row| (row, files.collect())));
    // If no row knows its edit, the files of the servers that change stand in for them.
    if rows.iter().all(|(_, edits)| edits.is_empty())
        && let Some((_, edits)) = rows.first_mut()
    {
        *edits = whole_files(workloads.iter().flat_map(|name| report.declaring_files(name)));
    }
    rows
}

fn whole_files(files: impl Iterator<Item = String>) -> Edits {
    files.map(|file| (file, None)).collect()
}

/// What a group of changes of the deployment `name` applies to. Its nodes are named if the others stay as they are.
fn server_cell(report: &DiffReport<'_>, name: &str, group: &ChangeGroup<'_>) -> String {
    let subjects = report.subjects(name, group);
    let all_nodes = match report.diff.workloads.get(name) {
        Some(workloads) => workloads.values().filter(|workload| subjects.contains(workload)).count(),
        None => group.nodes.first().map_or(0, |node| node.deployment.nodes.len()),
    };
    let cell = first_of(&subjects.iter().map(|subject| code(subject)).collect::<Vec<_>>(), MAX_NAMES);
    // After a change of `replicas`, the copies that are compared stand for all.
    let is_scaled = group.changes.iter().any(|change| change.subject == REPLICAS);
    if group.nodes.is_empty() || group.nodes.len() == all_nodes || is_scaled {
        cell
    } else {
        format!("{cell} ({})", text(&node_names(&group.nodes)))
    }
}

/// One row for the keys that are only named, each with the cell of its server. Git shows their values.
fn other_keys_row(edits: &[(String, &Change)]) -> Option<Row> {
    // The row has the cost of the first edit that restarts a server, and the servers with that cost.
    let (_, costliest) = edits.iter().find(|(_, change)| change.needs_restart()).or(edits.first())?;
    let affected = edits.iter().filter(|(_, change)| change.needs_restart() == costliest.needs_restart());
    let servers: BTreeSet<String> = affected.map(|(server, _)| server.clone()).collect();
    let names: BTreeSet<String> = edits.iter().map(|(_, change)| code(&change.subject.to_string())).collect();
    Some(Row {
        server: first_of(&Vec::from_iter(servers), MAX_NAMES),
        change: format!("other edits: {}", first_of(&Vec::from_iter(names), MAX_KEYS)),
        cost: cost(costliest),
    })
}

fn values(change: &Change) -> String {
    match wording::values(change) {
        pair @ wording::Values::Pair { .. } => code(&pair.to_string()),
        wording::Values::Summary(summary) => text(&summary),
    }
}

/// The cost as in the terminal. But "check first" refers to a warning at the top, and there may be none for a change that
/// is not assessed.
fn cost(change: &Change) -> String {
    if !is_not_assessed(change) {
        return text(&wording::cost(change));
    }
    let cost = wording::cost(&Change { hazard: None, ..change.clone() });
    if cost.is_empty() { "not assessed".to_owned() } else { text(&format!("{cost}, not assessed")) }
}

pub(super) fn table(rows: &[(Row, Edits)]) -> String {
    let has_edits = rows.iter().flat_map(|(_, edits)| edits).any(|(_, line)| line.is_some());
    let mut out = match (rows, has_edits) {
        ([], _) => "",
        (_, true) => "\n| server | change | cost | edit |\n|---|---|---|---|\n",
        (_, false) => "\n| server | change | cost |\n|---|---|---|\n",
    }
    .to_owned();
    for SharedRow { servers, change, cost, edits } in share_rows(rows) {
        let mut server = first_of(&servers, MAX_NAMES);
        if servers.len() > MAX_NAMES {
            let _ = write!(server, " ({} in all)", servers.len());
        }
        let place = |(file, line): &Edit| Some(code(&format!("{file}:{}", (*line)?)));
        let places: Vec<String> = edits.iter().filter_map(place).collect();
        let edit = if has_edits { format!(" {} |", first_of(&places, 1)) } else { String::new() };
        let _ = writeln!(out, "| {server} | {change} | {cost} |{edit}");
    }
    out
}

/// One change with one cost, for all servers that have it.
struct SharedRow<'r> {
    servers: Vec<String>,
    change: &'r str,
    cost: &'r str,
    edits: &'r Edits,
}

/// Joins the rows that differ only in their server, at the place of the first.
fn share_rows(rows: &[(Row, Edits)]) -> Vec<SharedRow<'_>> {
    let mut shared: Vec<SharedRow<'_>> = Vec::new();
    let mut indexes = BTreeMap::new();
    for (Row { server, change, cost }, edits) in rows {
        let index = *indexes.entry((change, cost, edits)).or_insert_with(|| {
            shared.push(SharedRow { servers: Vec::new(), change, cost, edits });
            shared.len() - 1
        });
        shared[index].servers.push(server.clone());
    }
    shared
}

fn is_not_assessed(change: &Change) -> bool {
    change.risk() == Some(Risk::Unchecked)
}

/// How many keys the row for other edits names.
const MAX_KEYS: usize = 20;
