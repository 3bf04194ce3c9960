//! The diff as JSON. `docs/diff.md` describes the document. Raise [`VERSION`] with every change that could break a reader.

use cachewright_diagnostic::output::{help, json};
use cachewright_diagnostic::{Level, Sources};
use serde::Serialize;

use super::{DiffReport, UpgradeMessage, upgrade_messages};
use crate::change::users::describe_edit;
use crate::change::{Action, Change, ComparedValue, Subject};

const FORMAT: &str = "cachewright.diff";
const VERSION: u32 = 1;

pub(super) fn render(report: &DiffReport<'_>) -> String {
    let summary = report.summary();
    let messages = upgrade_messages(report.diff);
    let diagnostics = messages
        .iter()
        .map(|(name, upgrade)| DeploymentJson { deployment: name, change: diagnostic(upgrade) });
    let changes = report
        .diff
        .deployments
        .iter()
        .map(|(name, shared)| DeploymentJson { deployment: name, change: change(shared, report.sources) });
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
                changes: changed.changes.iter().map(|item| change(item, report.sources)).collect(),
            })
            .collect(),
        deployments: diagnostics.chain(changes).collect(),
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

fn diagnostic(upgrade: &UpgradeMessage) -> ChangeJson<'_> {
    let message = &upgrade.message;
    let is_error = message.level == Level::Error;
    ChangeJson {
        kind: "rule",
        name: Some(message.rule.name),
        old: None,
        new: Some(upgrade.label().to_owned()),
        effect: None,
        cost: is_error.then_some("restart"),
        risk: is_error.then(|| upgrade.text()),
        risk_kind: None,
        note: (!is_error).then(|| upgrade.text()),
        file: Some(&message.fields.file),
        line: message.fields.line,
    }
}

fn change<'a>(change: &'a Change, sources: &'a Sources) -> ChangeJson<'a> {
    let text = |value: &ComparedValue| match value {
        ComparedValue::Text(text) => Some(text.clone()),
        ComparedValue::Secret | ComparedValue::Reference(_) | ComparedValue::Primary => {
            Some(value.to_string())
        }
        ComparedValue::Absent | ComparedValue::Unknown => None,
    };
    let location = change.span.map(|span| sources.locate(span));
    ChangeJson {
        kind: change.subject.kind(),
        name: change.subject.name(),
        old: text(&change.live),
        new: text(&change.wanted),
        effect: change.access.as_deref().map(describe_edit),
        cost: match &change.action {
            _ if change.subject == Subject::Server => None,
            _ if matches!(change.subject, Subject::Keyspace(_)) && change.hazard.is_some() => Some("by-hand"),
            Some(Action::Commands(_)) => Some("live"),
            Some(Action::Restart) => Some("restart"),
            Some(Action::Manual(_) | Action::Edit(..)) => Some("by-hand"),
            None => None,
        },
        risk: change.hazard.as_ref().map(|hazard| hazard.warning.clone()),
        risk_kind: change.risk().map(|kind| kind.to_string()),
        note: change.note.clone().or_else(|| match &change.action {
            Some(Action::Edit(help, syntax)) => Some(help::render(help, *syntax)),
            Some(Action::Manual(text)) => Some(text.clone()),
            _ => None,
        }),
        file: location.as_ref().map(|location| location.file),
        line: location.as_ref().map(|location| location.start.line),
    }
}

#[derive(Serialize)]
struct DiffDocument<'a> {
    format: &'static str,
    version: u32,
    nodes: Vec<DiffNodeJson<'a>>,
    deployments: Vec<DeploymentJson<'a>>,
    steps: Vec<crate::plan::report::StepJson<'a>>,
    summary: DiffSummaryJson,
}

#[derive(Serialize)]
struct DiffNodeJson<'a> {
    deployment: String,
    node: String,
    restart: bool,
    changes: Vec<ChangeJson<'a>>,
}

#[derive(Serialize)]
struct DeploymentJson<'a> {
    deployment: &'a str,
    #[serde(flatten)]
    change: ChangeJson<'a>,
}

#[derive(Serialize)]
struct ChangeJson<'a> {
    kind: &'static str,
    name: Option<&'a str>,
    old: Option<String>,
    new: Option<String>,
    effect: Option<String>,
    cost: Option<&'static str>,
    risk: Option<String>,
    risk_kind: Option<String>,
    note: Option<String>,
    file: Option<&'a str>,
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
