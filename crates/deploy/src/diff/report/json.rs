//! The diff as JSON. `docs/diff.md` describes the document. Raise [`VERSION`] with every change that could break a reader.

use cachewright_diagnostic::output::json;
use serde::Serialize;

use super::{DiffReport, UpgradeMessage, upgrade_messages};
use crate::change::Change;
use crate::report::json::DifferenceJson;

const FORMAT: &str = "cachewright.diff";
const VERSION: u32 = 2;

pub(super) fn render(report: &DiffReport<'_>) -> String {
    let summary = report.summary();
    let messages = upgrade_messages(report.diff);
    let difference = |change| DifferenceJson::new(change, report.sources);
    let of_deployments = report.diff.deployments.iter();
    json::to_pretty_json(&DiffDocument {
        format: FORMAT,
        version: VERSION,
        nodes: report
            .diff
            .nodes
            .iter()
            .map(|changed| DiffNodeJson {
                deployment: changed.node.group_dir(),
                node: changed.node.id().to_string(),
                restart: changed.changes.iter().any(Change::needs_restart),
                changes: changed.changes.iter().map(difference).collect(),
            })
            .collect(),
        deployments: of_deployments
            .map(|(name, change)| DeploymentJson { deployment: name, change: difference(change) })
            .collect(),
        findings: messages.iter().map(|(name, upgrade)| finding(name, upgrade)).collect(),
        steps: crate::plan::report::json(report.steps),
        summary: DiffSummaryJson {
            errors: summary.errors,
            restarted: summary.restarted,
            migrated: summary.needs_migration,
            live: summary.changed_at_runtime,
            files: summary.files_only,
            added: summary.added,
            removed: summary.removed,
            slots: summary.moved_slots,
            replaced: summary.replaced,
            deployments: summary.changed_deployments,
            keyspaces: summary.changed_keyspaces,
            queues: summary.queues_to_drain,
            manual: summary.manual_steps,
            risk: summary.worst_risk.map(|risk| risk.to_string()),
        },
    })
}

fn finding<'a>(deployment: &'a str, upgrade: &'a UpgradeMessage) -> FindingJson<'a> {
    let message = &upgrade.message;
    FindingJson {
        deployment,
        rule: message.rule.name,
        level: upgrade.label(),
        message: upgrade.text(),
        file: &message.fields.file,
        line: message.fields.line,
    }
}

#[derive(Serialize)]
struct DiffDocument<'a> {
    format: &'static str,
    version: u32,
    nodes: Vec<DiffNodeJson<'a>>,
    deployments: Vec<DeploymentJson<'a>>,
    findings: Vec<FindingJson<'a>>,
    steps: Vec<crate::plan::report::StepJson<'a>>,
    summary: DiffSummaryJson,
}

#[derive(Serialize)]
struct DiffNodeJson<'a> {
    deployment: String,
    node: String,
    restart: bool,
    changes: Vec<DifferenceJson<'a>>,
}

#[derive(Serialize)]
struct DeploymentJson<'a> {
    deployment: &'a str,
    #[serde(flatten)]
    change: DifferenceJson<'a>,
}

#[derive(Serialize)]
struct FindingJson<'a> {
    deployment: &'a str,
    rule: &'static str,
    level: &'static str,
    message: String,
    file: &'a str,
    line: Option<usize>,
}

#[derive(Serialize)]
struct DiffSummaryJson {
    errors: usize,
    restarted: usize,
    migrated: usize,
    live: usize,
    files: usize,
    added: usize,
    removed: usize,
    slots: usize,
    replaced: usize,
    deployments: usize,
    keyspaces: usize,
    queues: usize,
    manual: usize,
    risk: Option<String>,
}
