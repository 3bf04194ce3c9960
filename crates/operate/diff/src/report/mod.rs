//! Reports of `diff`: what an edit of the spec changes on the servers. One file per format.
//!
//! This file has what the formats share. A [`DiffReport`] is about one pair of inputs. The report about a repository
//! has an [`EnvironmentReport`] for each *environment*: a spec, or another input such as a Compose project.

mod diagnostics;
mod edit;
mod human;
mod json;
mod markdown;
mod markdown_table;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use cachewright_change::report::grouping::{node_indexes_by_deployment, shared_changes};
use cachewright_change::{Change, Subject};
use cachewright_diagnostic::output::ci::{CiFormat, RepositoryPath};
use cachewright_diagnostic::output::json::CheckReport;
use cachewright_diagnostic::output::messages::Message;
use cachewright_diagnostic::output::{HumanOptions, messages};
use cachewright_diagnostic::{Owner, Sources, Span, first_of, pluralize};
use cachewright_model::{AnyNode, Model, sentinels_dir};
use cachewright_plan::Step;

pub use self::edit::EditedLines;
use crate::repository::{Obstacle, Status};
use crate::summary::DiffSummary;
use crate::{Diff, FindingState, Findings, NewServers};

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum DiffFormat {
    /// For people
    Human,
    /// For a comment on a pull request
    Markdown,
    /// For programs: see `cachewright explain json`
    Json,
    /// JUnit XML, with one test case for each node
    Junit,
    /// Annotations for GitHub workflows, at the lines of the new spec
    Github,
    /// SARIF 2.1.0, for code scanning
    Sarif,
}

#[derive(Debug)]
pub struct DiffReport<'a> {
    pub diff: Diff<'a>,
    /// Whether two states of a spec are compared, and not of other files.
    pub is_spec: bool,
    /// Empty unless two specs are compared.
    pub steps: Vec<Step>,
    /// The new spec.
    pub model: &'a Model,
    pub sources: &'a Sources,
    /// The location of changes that have none of their own.
    pub default_span: Span,
    /// `None` for specs.
    pub edited_lines: Option<EditedLines<'a>>,
}

impl DiffReport<'_> {
    /// The edit that a change is from. `None` if that is not known, or if the input is a spec.
    fn edit_of(&self, change: &Change) -> Option<edit::Edit> {
        self.edited_lines.as_ref()?.of(change)
    }

    /// The files that declare a workload. Empty for a spec.
    fn declaring_files(&self, workload: &str) -> Vec<String> {
        self.diff.declaring_files.get(workload).into_iter().flatten().cloned().collect()
    }

    /// The files that declared a workload that is removed. Empty for a spec.
    fn former_files(&self, workload: &str) -> Vec<String> {
        self.diff.former_files.get(workload).into_iter().flatten().cloned().collect()
    }

    /// What changes with a group of changes of the deployment `name`: without a spec, the workloads of its nodes.
    fn subjects(&self, name: &str, group: &ChangeGroup<'_>) -> Vec<String> {
        let Some(workloads) = self.diff.workloads.get(name) else { return vec![name.to_owned()] };
        let names: BTreeSet<&String> = if group.nodes.is_empty() {
            workloads.values().collect()
        } else {
            group.nodes.iter().filter_map(|node| workloads.get(node.id())).collect()
        };
        names.into_iter().cloned().collect()
    }

    fn summary(&self) -> DiffSummary {
        DiffSummary::new(&self.diff, &self.steps, self.model)
    }

    /// How much there is to do, in one line. Only a spec says for certain how many nodes there are.
    fn work(&self) -> String {
        if self.is_spec { counted_work(self.summary()) } else { kinds_of_work(self.summary()) }
    }

    /// The last line of a report.
    fn totals(&self) -> String {
        with_worst_risk(self.work(), Some(self))
    }
}

/// One environment in the report of a repository.
#[derive(Debug)]
pub struct EnvironmentReport<'a> {
    /// The path of its main file.
    pub name: String,
    /// The files of the edit. Empty for a spec, whose environment is what an edit of a shared layer changes, and if the
    /// whole environment is new or gone.
    pub edited_files: Vec<String>,
    pub status: Status,
    /// `None` if nothing changes, or if there is an obstacle.
    pub changes: Option<DiffReport<'a>>,
    /// Why it could not be compared.
    pub obstacle: Option<Obstacle>,
}

impl EnvironmentReport<'_> {
    /// Whether a server changes, or may.
    pub fn needs_review(&self) -> bool {
        self.changes.is_some() || self.obstacle.is_some()
    }

    fn summary(&self) -> String {
        let work = match (&self.obstacle, &self.changes) {
            (Some(obstacle), _) => format!("not compared: {obstacle}"),
            (None, Some(report)) => report.work(),
            (None, None) => NO_CHANGES.to_owned(),
        };
        match self.fate() {
            Some(fate) => format!("{fate}; {work}"),
            None => work,
        }
    }

    /// What has happened to its main file. `None` if that is still in its place.
    fn fate(&self) -> Option<String> {
        Some(match &self.status {
            Status::Kept => return None,
            Status::New => "new".to_owned(),
            Status::Deleted if self.changes.as_ref().is_some_and(|report| report.is_spec) => {
                "deleted, which by itself stops no server".to_owned()
            }
            Status::Deleted => "no longer declared".to_owned(),
            Status::Moved(old) => format!("was {}", old.display()),
        })
    }
}

/// The report about two files.
pub fn emit(
    report: DiffReport<'_>,
    format: DiffFormat,
    options: HumanOptions,
    paths: RepositoryPath,
) -> String {
    match format {
        DiffFormat::Human => human::render(&report, options),
        DiffFormat::Markdown => {
            let name = report.sources.locate(report.default_span).file.to_owned();
            let changes = if report.diff.is_empty() { None } else { Some(report) };
            markdown::render(&[EnvironmentReport {
                name,
                edited_files: Vec::new(),
                status: Status::Kept,
                changes,
                obstacle: None,
            }])
        }
        DiffFormat::Json => json::render(&report),
        DiffFormat::Junit => diagnostics::render(&report, CiFormat::Junit, paths),
        DiffFormat::Sarif => diagnostics::render(&report, CiFormat::Sarif, paths),
        DiffFormat::Github => diagnostics::render(&report, CiFormat::Github, paths) + &report.totals() + "\n",
    }
}

/// The report about a repository.
pub fn emit_all(environments: &[EnvironmentReport<'_>], format: DiffFormat, options: HumanOptions) -> String {
    match format {
        DiffFormat::Human => human::render_all(environments, options),
        DiffFormat::Markdown => markdown::render(environments),
        DiffFormat::Json => json::render_all(environments),
        DiffFormat::Junit => diagnostics::render_all(environments, CiFormat::Junit),
        DiffFormat::Sarif => diagnostics::render_all(environments, CiFormat::Sarif),
        DiffFormat::Github => diagnostics::render_all(environments, CiFormat::Github),
    }
}

/// The summary of an environment in which nothing changes.
const NO_CHANGES: &str = "no server changes";

fn with_worst_risk(summary: String, report: Option<&DiffReport<'_>>) -> String {
    match report.and_then(|report| report.summary().worst_risk) {
        Some(risk) => format!("{summary}; worst risk: {risk}"),
        None => summary,
    }
}

/// Where new servers are reached and which login they need, such as `on 10.0.0.1 port 6379; needs no login`.
fn describe_access(servers: &NewServers) -> String {
    const MAX_ADDRESSES: usize = 6;
    let outline = servers.outline.as_ref().map_or_default(|outline| format!("; {outline}"));
    let login = format!("{}{outline}", servers.login.describe());
    if servers.addresses.is_empty() {
        return format!("its address is not known; {login}");
    }
    format!("on {}; {login}", first_of(&servers.addresses, MAX_ADDRESSES))
}

/// The changes that some nodes of a deployment have in common.
struct ChangeGroup<'a> {
    /// The nodes; empty for the deployment as a whole.
    nodes: Vec<AnyNode<'a>>,
    changes: Vec<&'a Change>,
}

/// A finding of `check` that matters for the edit. `state` says how: the edit adds, fixes or silences it, for
/// example.
struct FindingMessage {
    message: Message,
    state: FindingState,
}

impl FindingMessage {
    fn label(&self) -> &'static str {
        match self.state {
            FindingState::Reported | FindingState::Remaining | FindingState::Former => {
                self.message.level.name()
            }
            FindingState::Fixed => "fixed",
            FindingState::Silenced => "silenced",
        }
    }

    /// The title and the help on one line.
    fn text(&self) -> String {
        let fields = &self.message.fields;
        [std::slice::from_ref(&fields.message), &fields.help].concat().join("; ")
    }
}

/// Everything that is reported for one deployment.
#[derive(Default)]
struct DeploymentSection<'a> {
    /// Most severe first.
    messages: Vec<FindingMessage>,
    groups: Vec<ChangeGroup<'a>>,
}

/// Groups the diff by deployment, and within one by the nodes that have the same changes.
fn sections<'a>(report: &'a DiffReport<'_>) -> BTreeMap<String, DeploymentSection<'a>> {
    let diff = &report.diff;
    let mut sections: BTreeMap<String, DeploymentSection<'a>> = BTreeMap::new();
    for (name, message) in finding_messages(diff) {
        sections.entry(name).or_default().messages.push(message);
    }
    for (name, change) in &diff.deployments {
        let groups = &mut sections.entry(name.clone()).or_default().groups;
        // The changes of the deployment as a whole all go into its first group, which has no nodes.
        match groups.first_mut() {
            // A new or removed managed cache has the same change once for each of its nodes. Show only one.
            Some(group) if change.subject == Subject::Server && group.changes.contains(&change) => {}
            Some(group) => group.changes.push(change),
            None => groups.push(ChangeGroup { nodes: Vec::new(), changes: vec![change] }),
        }
    }
    for (name, indexes) in
        node_indexes_by_deployment(diff.nodes.iter().map(|changed| changed.node.group_dir()))
    {
        let shared_groups = shared_changes(|index| diff.nodes[index].changes.as_slice(), &indexes, |_| true);
        sections.entry(name).or_default().groups.extend(shared_groups.into_iter().map(|block| ChangeGroup {
            nodes: block.node_indexes.iter().map(|index| diff.nodes[*index].node).collect(),
            changes: block.differences,
        }));
    }
    sections
}

/// Each message with the name of its deployment, or else of its file.
fn finding_messages(diff: &Diff<'_>) -> Vec<(String, FindingMessage)> {
    let mut all = Vec::new();
    for Findings { diagnostics, sources, state } in &diff.diagnostics {
        let report = CheckReport { diagnostics, sources };
        for (diagnostic, mut message) in diagnostics.iter().zip(messages::resolve(&report)) {
            let name = match &diagnostic.owner {
                Some(Owner::Deployment(name)) => name.clone(),
                Some(Owner::Sentinels(name)) => sentinels_dir(name),
                None => message.fields.file.clone(),
            };
            if *state == FindingState::Former {
                message.fields.message.insert_str(0, "before the edit: ");
            }
            all.push((name, FindingMessage { message, state: *state }));
        }
    }
    all.sort_by_key(|(_, finding)| finding.message.level);
    all
}

fn kinds_of_work(summary: DiffSummary) -> String {
    let other_changes = summary.changed_otherwise.saturating_sub(summary.scaled)
        + summary.files_only
        + summary.changed_deployments
        + summary.other_edits;
    let parts = [
        (summary.errors, "errors to fix first"),
        (summary.replaced, "replacement"),
        (summary.needs_migration, "data migration"),
        (summary.restarted, "restart"),
        (summary.changed_at_runtime, "live changes"),
        (summary.scaled, "another number of replicas"),
        (summary.added, "new servers"),
        (summary.removed, "removed servers"),
        (other_changes, "other changes"),
        (summary.partly_compared, "only partly compared"),
    ];
    let parts: Vec<&str> = parts.into_iter().filter(|(count, _)| *count > 0).map(|(_, text)| text).collect();
    if parts.is_empty() { NO_CHANGES.to_owned() } else { parts.join(", ") }
}

fn counted_work(summary: DiffSummary) -> String {
    let DiffSummary {
        errors,
        manual_steps,
        with_two_runs,
        partly_compared,
        changed_at_runtime: live,
        changed_otherwise,
        scaled: _,
        files_only: files,
        is_rolling,
        restarted,
        needs_migration: migrated,
        added,
        removed,
        replaced,
        changed_deployments,
        other_edits,
        changes_backups,
        moved_slots: slots,
        changed_keyspaces,
        queues_to_drain,
        worst_risk: _,
    } = summary;
    let restart = if restarted > 1 && is_rolling { "rolling restart" } else { "restart" };
    let parts = [
        (errors, format!("{} to fix first", pluralize(errors, "error"))),
        (with_two_runs, format!("two runs needed for {}", pluralize(with_two_runs, "deployment"))),
        (manual_steps, format!("{} first", pluralize(manual_steps, "manual step"))),
        (queues_to_drain, format!("{} to drain first", pluralize(queues_to_drain, "queue"))),
        (replaced, format!("{} replaced", pluralize(replaced, "deployment"))),
        (changed_deployments, format!("{} changed", pluralize(changed_deployments, "deployment"))),
        (migrated, format!("the data of {} must be migrated", pluralize(migrated, "node"))),
        (restarted, format!("{restart} of {}", pluralize(restarted, "node"))),
        (changed_otherwise, format!("other changes for {}", pluralize(changed_otherwise, "node"))),
        (live, format!("live changes on {}", pluralize(live, "node"))),
        (files, format!("only new files for {}", pluralize(files, "node"))),
        (added, pluralize(added, "new node")),
        (removed, format!("{} removed", pluralize(removed, "node"))),
        (slots, if slots == 1 { "1 slot moves".to_owned() } else { format!("{slots} slots move") }),
        (changed_keyspaces, format!("{} changed", pluralize(changed_keyspaces, "keyspace"))),
        (other_edits, format!("{} changed", pluralize(other_edits, "value"))),
        (partly_compared, format!("{} only partly compared", pluralize(partly_compared, "server"))),
    ];
    let parts: Vec<String> =
        parts.into_iter().filter(|(count, _)| *count > 0).map(|(_, text)| text).collect();
    if !parts.is_empty() {
        parts.join(", ")
    } else if changes_backups {
        "only the backup settings change".to_owned()
    } else {
        NO_CHANGES.to_owned()
    }
}
