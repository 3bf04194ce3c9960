//! Reports of `diff`: what an edit of the spec changes on the servers. One file per format.

mod diagnostics;
mod human;
mod json;
mod markdown;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use cachewright_diagnostic::output::ci::CiFormat;
use cachewright_diagnostic::output::json::CheckReport;
use cachewright_diagnostic::output::messages::Message;
use cachewright_diagnostic::output::{HumanOptions, messages};
use cachewright_diagnostic::{Owner, Sources, Span, pluralize};
use cachewright_model::{AnyNode, Model, sentinels_dir};

use crate::change::Change;
use crate::diff::summary::DiffSummary;
use crate::diff::{Diff, UpgradeDiagnostics};
use crate::plan::Step;
use crate::report::grouping::{node_indexes_by_deployment, shared_changes};

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum DiffFormat {
    /// For people
    Human,
    /// For a comment on a pull request
    Markdown,
    /// For programs: see docs/diff.md
    Json,
    /// JUnit XML: a node is a case
    Junit,
    /// Annotations for GitHub workflows, at the lines of the new spec
    Github,
    /// SARIF 2.1.0, for code scanning
    Sarif,
}

#[derive(Debug, Clone, Copy)]
pub struct DiffReport<'a> {
    pub diff: &'a Diff<'a>,
    /// Empty unless two specs are compared.
    pub steps: &'a [Step],
    /// The new spec.
    pub model: &'a Model,
    pub sources: &'a Sources,
    /// The location of changes that have none of their own.
    pub default_span: Span,
}

impl DiffReport<'_> {
    fn summary(&self) -> DiffSummary {
        DiffSummary::new(self.diff, self.steps, self.model)
    }
}

pub fn emit(report: &DiffReport<'_>, format: DiffFormat, options: HumanOptions) -> String {
    match format {
        DiffFormat::Human => human::render(report, options),
        DiffFormat::Markdown => markdown::render(report),
        DiffFormat::Json => json::render(report),
        DiffFormat::Junit => diagnostics::render(report, CiFormat::Junit),
        DiffFormat::Sarif => diagnostics::render(report, CiFormat::Sarif),
        DiffFormat::Github => {
            diagnostics::render(report, CiFormat::Github) + &summary(report.summary()) + "\n"
        }
    }
}

/// The changes that some nodes of a deployment have in common.
struct ChangeGroup<'a> {
    /// The nodes; empty for the deployment as a whole.
    nodes: Vec<AnyNode<'a>>,
    changes: Vec<&'a Change>,
}

/// A diagnostic that `check` reports only after the change.
struct UpgradeMessage {
    message: Message,
    is_fixed: bool,
}

impl UpgradeMessage {
    fn label(&self) -> &'static str {
        if self.is_fixed { "fixed" } else { self.message.level.name() }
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
    messages: Vec<UpgradeMessage>,
    groups: Vec<ChangeGroup<'a>>,
}

/// Groups the diff by deployment, and within one by the nodes that have the same changes.
fn sections<'a>(report: &DiffReport<'a>) -> BTreeMap<String, DeploymentSection<'a>> {
    let diff = report.diff;
    let mut sections: BTreeMap<String, DeploymentSection<'a>> = BTreeMap::new();
    for (name, message) in upgrade_messages(diff) {
        sections.entry(name).or_default().messages.push(message);
    }
    for (name, change) in &diff.deployments {
        let groups = &mut sections.entry(name.clone()).or_default().groups;
        match groups.first_mut() {
            // Nodes without names have the same change once each.
            Some(group) if group.changes.contains(&change) => {}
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
fn upgrade_messages(diff: &Diff<'_>) -> Vec<(String, UpgradeMessage)> {
    let mut all = Vec::new();
    for UpgradeDiagnostics { diagnostics, sources, is_auto_fixable: is_fixed } in &diff.diagnostics {
        let report = CheckReport { diagnostics, sources };
        for (diagnostic, message) in diagnostics.iter().zip(messages::resolve(&report)) {
            let name = match &diagnostic.owner {
                Some(Owner::Deployment(name)) => name.clone(),
                Some(Owner::Sentinels(name)) => sentinels_dir(name),
                None => message.fields.file.clone(),
            };
            all.push((name, UpgradeMessage { message, is_fixed: *is_fixed }));
        }
    }
    all.sort_by_key(|(_, upgrade)| upgrade.message.level);
    all
}

/// How much there is to do, in one line.
fn summary(summary: DiffSummary) -> String {
    let DiffSummary {
        errors,
        manual_steps,
        partly_compared,
        changed_at_runtime: live,
        files_only: files,
        restarted,
        needs_migration: migrated,
        added,
        removed,
        replaced,
        changed_deployments,
        moved_slots: slots,
        changed_keyspaces,
        queues_to_drain,
        worst_risk,
    } = summary;
    let parts = [
        (errors, format!("{} to fix first", pluralize(errors, "error"))),
        (manual_steps, format!("{} first", pluralize(manual_steps, "manual step"))),
        (queues_to_drain, format!("{} to drain first", pluralize(queues_to_drain, "queue"))),
        (replaced, format!("{} replaced, which loses data", pluralize(replaced, "deployment"))),
        (changed_deployments, format!("{} changed", pluralize(changed_deployments, "deployment"))),
        (migrated, format!("the data of {} must be migrated", pluralize(migrated, "node"))),
        (restarted, format!("rolling restart of {}", pluralize(restarted, "node"))),
        (live, format!("live changes on {}", pluralize(live, "node"))),
        (files, format!("only new files for {}", pluralize(files, "node"))),
        (added, pluralize(added, "new node")),
        (removed, format!("{} removed", pluralize(removed, "node"))),
        (slots, if slots == 1 { "1 slot moves".to_owned() } else { format!("{slots} slots move") }),
        (changed_keyspaces, format!("{} changed", pluralize(changed_keyspaces, "keyspace"))),
        (partly_compared, format!("{} only partly compared", pluralize(partly_compared, "server"))),
    ];
    let parts: Vec<String> =
        parts.into_iter().filter(|(count, _)| *count > 0).map(|(_, text)| text).collect();
    let work = if parts.is_empty() { "no server changes".to_owned() } else { parts.join(", ") };
    match worst_risk {
        Some(risk) => format!("{work}; worst risk: {risk}"),
        None => work,
    }
}
