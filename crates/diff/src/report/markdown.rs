//! The diff as Markdown, for a pull request comment.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use cachewright_change::report::human::node_names;
use cachewright_change::risks::ONLY_SERVER_RESTARTS;
use cachewright_change::{Action, Change, Risk, wording};
use cachewright_diagnostic::escape::markdown::{code, html_text, text};
use cachewright_model::Topology;
use cachewright_plan::Operation;
use cachewright_plan::report::describe;

use super::{DiffReport, EnvironmentReport, overview, sections};
use crate::NodeDiff;

/// GitHub refuses a comment of more than 65,536 characters. This leaves room for a workflow's own lines.
const MAX_BYTES: usize = 60_000;
const TOO_LONG: &str = "\nThe rest is too long for a comment. Run `cachewright diff` to see it.\n";

/// The risks, the new secrets and the overview, and then the details, folded.
pub(super) fn render(environments: &[EnvironmentReport<'_>]) -> String {
    let changed: Vec<(&str, &DiffReport<'_>)> =
        environments.iter().filter_map(|one| Some((one.name.as_str(), one.changes.as_ref()?))).collect();
    let mut risks = risk_list(&changed);
    // Writing to a String cannot fail.
    for (name, report) in &changed {
        for (label, deployment, reason) in other_concerns(report) {
            let _ = writeln!(
                risks,
                "- **{label}** in {} of {}: {}",
                code(&deployment),
                code(name),
                text(&reason)
            );
        }
    }
    for one in environments {
        if one.obstacle.is_some() || one.changes.as_ref().is_some_and(|report| report.diff.is_partial()) {
            let _ = writeln!(risks, "- **unknown** in {}: it could not be compared in full", code(&one.name));
        }
    }
    let mut out =
        if risks.is_empty() { "### No risks found\n".to_owned() } else { format!("### Risks\n\n{risks}") };
    out += &secret_list(&changed);
    out += "\n| environment | changes |\n|---|---|\n";
    for [name, summary] in overview(environments) {
        let _ = writeln!(out, "| {} | {} |", code(&name), text(&summary));
    }
    if out.len() > MAX_BYTES {
        out.truncate(out[..out.floor_char_boundary(MAX_BYTES)].rfind('\n').map_or(0, |end| end + 1));
        return out + TOO_LONG;
    }
    for (name, report) in changed {
        // Markdown does not apply in the summary, and in `<code>` GitHub links no mention.
        let (title, details) = (html_text(name), details(name, report));
        if out.len() + details.len() > MAX_BYTES {
            return out + TOO_LONG;
        }
        let _ = write!(
            out,
            "\n<details><summary>Details of <code>{title}</code></summary>\n{details}\n</details>\n"
        );
    }
    out
}

/// The worst first. A risk that several environments share is listed once.
fn risk_list(changed: &[(&str, &DiffReport<'_>)]) -> String {
    let mut environments: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for (name, report) in changed {
        for (risk, deployment, reason) in risks(report) {
            environments.entry((risk.rank(), risk, deployment, reason)).or_default().push(code(name));
        }
    }
    let mut out = String::new();
    for ((_, risk, deployment, reason), names) in environments {
        let _ =
            writeln!(out, "- **{risk}** in {} of {}: {}", code(&deployment), names.join(", "), text(&reason));
    }
    out
}

/// Each risk with its deployment and its reason.
fn risks(report: &DiffReport<'_>) -> BTreeSet<(Risk, String, String)> {
    let mut risks = BTreeSet::new();
    for (deployment, section) in sections(report) {
        for change in section.groups.iter().flat_map(|group| &group.changes) {
            if let Some((risk, hazard)) = change.risk().zip(change.hazard.as_ref()) {
                risks.insert((risk, deployment.clone(), format!("{}: {}", change.subject, hazard.warning)));
            }
        }
    }
    // Containers and existing files have no steps that would say so.
    for NodeDiff { node, changes, .. } in &report.diff.nodes {
        let is_alone =
            node.deployment.is_server() && matches!(node.deployment.topology, Topology::Standalone);
        if is_alone && changes.iter().any(Change::needs_restart) {
            risks.insert((Risk::Downtime, node.group_dir(), ONLY_SERVER_RESTARTS.to_owned()));
        }
    }
    // Steps repeat the risks of their changes, and add their own.
    for step in &report.steps {
        for warning in &step.risks {
            if !risks.iter().any(|(risk, deployment, _)| *risk == warning.risk && *deployment == step.group) {
                risks.insert((warning.risk, step.group.clone(), warning.reason.clone()));
            }
        }
    }
    risks
}

/// What else a reviewer must not miss: new findings of `check`, and work for a person. Each has a label and a deployment.
fn other_concerns(report: &DiffReport<'_>) -> BTreeSet<(&'static str, String, String)> {
    let mut all = BTreeSet::new();
    for (deployment, section) in sections(report) {
        for finding in section.messages.iter().filter(|finding| !finding.is_fixed) {
            all.insert((finding.label(), deployment.clone(), finding.message.fields.message.clone()));
        }
        for change in section.groups.iter().flat_map(|group| &group.changes) {
            if let Some(Action::Manual(instructions)) = &change.action {
                let note = change.note.as_ref().map_or(String::new(), |note| format!("; {note}"));
                all.insert((
                    "manual",
                    deployment.clone(),
                    format!("{}: {instructions}{note}", change.subject),
                ));
            }
        }
    }
    for step in report.steps.iter().filter(|step| matches!(step.operation, Operation::Manual(_))) {
        all.insert(("manual", step.group.clone(), describe(step)));
    }
    all
}

fn secret_list(changed: &[(&str, &DiffReport<'_>)]) -> String {
    let mut items = String::new();
    for (name, report) in changed.iter().filter(|(_, report)| !report.diff.new_secrets.is_empty()) {
        let secrets: Vec<String> =
            report.diff.new_secrets.iter().map(|secret| code(&secret.to_string())).collect();
        let _ = writeln!(items, "- {}: {}", code(name), secrets.join(", "));
    }
    if items.is_empty() { items } else { format!("\n### Secrets to create first\n\n{items}") }
}

fn details(environment: &str, report: &DiffReport<'_>) -> String {
    let mut out = String::new();
    for (name, section) in sections(report) {
        let _ = write!(out, "\n#### {} of {}\n", code(&name), code(environment));
        for upgrade in &section.messages {
            let (label, rule) = (upgrade.label(), upgrade.message.rule.name);
            let _ = write!(out, "\n> **{label}** `{rule}`: {}\n", text(&upgrade.text()));
        }
        for group in section.groups {
            if !group.nodes.is_empty() {
                let _ = write!(out, "\nOn {}\n", text(&node_names(&group.nodes)));
            }
            out += "\n| | change | cost |\n|---|---|---|\n";
            for change in &group.changes {
                let cells = [
                    code(&change.subject.to_string()),
                    code(&wording::values(change).to_string()),
                    text(&wording::cost(change)),
                ];
                let _ = writeln!(out, "| {} |", cells.join(" | "));
            }
            for change in &group.changes {
                for warning in wording::warnings(change) {
                    let _ = write!(out, "\n> {}\n", text(&warning));
                }
            }
        }
    }
    out + &cachewright_plan::report::markdown(&report.steps)
}
