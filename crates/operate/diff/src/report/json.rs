//! The diff as JSON. `docs/json.md` describes the document. Raise [`VERSION`] with every change that could break a reader.

use cachewright_change::Change;
use cachewright_change::report::json::DifferenceJson;
use cachewright_diagnostic::output::json;
use serde::Serialize;

use super::{DiffReport, EnvironmentReport, FindingMessage, finding_messages};

const FORMAT: &str = "cachewright.diff";
const VERSION: u32 = 2;
const REPOSITORY_FORMAT: &str = "cachewright.repository-diff";
const REPOSITORY_VERSION: u32 = 1;

pub(super) fn render(report: &DiffReport<'_>) -> String {
    json::to_pretty_json(&document(report))
}

pub(super) fn render_all(environments: &[EnvironmentReport<'_>]) -> String {
    let environments = environments.iter().map(|environment| EnvironmentJson {
        path: &environment.name,
        status: (&environment.status).into(),
        error: environment.obstacle.as_ref().map(ToString::to_string),
        diff: environment.changes.as_ref().map(document),
    });
    json::to_pretty_json(&RepositoryDocument {
        format: REPOSITORY_FORMAT,
        version: REPOSITORY_VERSION,
        environments: environments.collect(),
    })
}

fn document<'a>(report: &'a DiffReport<'_>) -> DiffDocument<'a> {
    let summary = report.summary();
    let messages = finding_messages(&report.diff);
    let difference = |change| DifferenceJson::new(change, report.sources);
    let of_deployments = report.diff.deployments.iter();
    DiffDocument {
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
                downtime: changed.has_downtime(),
                changes: changed.changes.iter().map(difference).collect(),
            })
            .collect(),
        deployments: of_deployments
            .map(|(name, change)| DeploymentJson { deployment: name, change: difference(change) })
            .collect(),
        findings: messages.into_iter().map(|(name, finding)| finding_json(name, &finding)).collect(),
        servers: report
            .diff
            .new_servers
            .iter()
            .map(|servers| NewServersJson {
                deployment: &servers.deployment,
                addresses: &servers.addresses,
                login: servers.login.into(),
            })
            .collect(),
        secrets: report.diff.new_secrets.iter().map(ToString::to_string).collect(),
        steps: cachewright_plan::report::json(&report.steps),
        summary: DiffSummaryJson {
            errors: summary.errors,
            restarted: summary.restarted,
            migrated: summary.needs_migration,
            live: summary.changed_at_runtime,
            other: summary.changed_otherwise,
            files: summary.files_only,
            added: summary.added,
            removed: summary.removed,
            slots: summary.moved_slots,
            replaced: summary.replaced,
            deployments: summary.changed_deployments,
            keyspaces: summary.changed_keyspaces,
            queues: summary.queues_to_drain,
            manual: summary.manual_steps + summary.with_two_runs,
            risk: summary.worst_risk.map(|risk| risk.to_string()),
        },
    }
}

fn finding_json(deployment: String, finding: &FindingMessage) -> FindingJson {
    let message = &finding.message;
    FindingJson {
        deployment,
        rule: message.rule.name,
        level: finding.label(),
        message: finding.text(),
        file: message.fields.file.clone(),
        line: message.fields.line,
    }
}

#[derive(Serialize)]
struct RepositoryDocument<'a> {
    format: &'static str,
    version: u32,
    environments: Vec<EnvironmentJson<'a>>,
}

#[derive(Serialize)]
struct EnvironmentJson<'a> {
    path: &'a str,
    status: &'static str,
    error: Option<String>,
    diff: Option<DiffDocument<'a>>,
}

#[derive(Serialize)]
struct DiffDocument<'a> {
    format: &'static str,
    version: u32,
    nodes: Vec<DiffNodeJson<'a>>,
    deployments: Vec<DeploymentJson<'a>>,
    findings: Vec<FindingJson>,
    servers: Vec<NewServersJson<'a>>,
    secrets: Vec<String>,
    steps: Vec<cachewright_plan::report::StepJson<'a>>,
    summary: DiffSummaryJson,
}

#[derive(Serialize)]
struct DiffNodeJson<'a> {
    deployment: String,
    node: String,
    restart: bool,
    downtime: bool,
    changes: Vec<DifferenceJson<'a>>,
}

#[derive(Serialize)]
struct DeploymentJson<'a> {
    deployment: &'a str,
    #[serde(flatten)]
    change: DifferenceJson<'a>,
}

#[derive(Serialize)]
struct NewServersJson<'a> {
    deployment: &'a str,
    addresses: &'a [String],
    login: &'static str,
}

#[derive(Serialize)]
struct FindingJson {
    deployment: String,
    rule: &'static str,
    level: &'static str,
    message: String,
    file: String,
    line: Option<usize>,
}

#[derive(Serialize)]
struct DiffSummaryJson {
    errors: usize,
    restarted: usize,
    migrated: usize,
    live: usize,
    other: usize,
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
