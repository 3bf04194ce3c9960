//! Formats the results: a line for each scenario, and a summary table.

use std::collections::BTreeMap;
use std::time::Duration;

use super::scenario::{Fault, Scenario};
use super::trial::Verdict;

pub(super) fn line(scenario: &Scenario, verdict: &Verdict) -> String {
    let mut parts = Vec::new();
    if let Some(reason) = verdict.skipped {
        parts.push(format!("no fault, {reason}"));
    }
    if let Some(outcome) = &verdict.outcome {
        let lost = outcome.lost.len();
        let stall = outcome.longest_stall.as_secs_f32();
        parts.push(format!("{} acknowledged, {lost} lost, stall {stall:.1} s", outcome.acknowledged));
    }
    parts.push(format!("first run: {}", verdict.ending));
    parts.extend(verdict.ways_out.iter().map(|way_out| format!("then {way_out}")));
    parts.extend(verdict.failures.iter().map(|failure| (*failure).to_owned()));
    format!("{} {scenario} | {}", if verdict.failures.is_empty() { "ok" } else { "FAILED" }, parts.join("; "))
}

#[derive(Default)]
struct Row {
    scenarios: usize,
    acknowledged: usize,
    avoidable_losses: usize,
    lost: usize,
    longest_stall: Duration,
}

/// In Markdown, with a row for each kind of deployment and fault.
pub(super) fn table(results: &[(Scenario, Verdict)]) -> String {
    let mut rows = BTreeMap::<(String, Fault), Row>::new();
    for (scenario, verdict) in results {
        if verdict.skipped.is_some() {
            continue;
        }
        let Some(outcome) = &verdict.outcome else { continue };
        let row = rows.entry((scenario.setup.kind(), scenario.fault)).or_default();
        row.scenarios += 1;
        row.acknowledged += outcome.acknowledged;
        row.avoidable_losses += verdict.avoidable_losses;
        row.lost += outcome.lost.len();
        row.longest_stall = row.longest_stall.max(outcome.longest_stall);
    }
    let mut text = "| deployment | fault | scenarios | acknowledged writes | lost | of these, avoidable | longest stall |\n\
                    |---|---|---|---|---|---|---|\n"
        .to_owned();
    for ((kind, fault), Row { scenarios, acknowledged, avoidable_losses, lost, longest_stall }) in rows {
        let stall = longest_stall.as_secs_f32();
        text += &format!(
            "| {kind} | {fault} | {scenarios} | {acknowledged} | {lost} | {avoidable_losses} | {stall:.1} s |\n"
        );
    }
    text
}
