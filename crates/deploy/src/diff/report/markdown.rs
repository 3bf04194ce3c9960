//! The diff as Markdown, for a pull request comment.

use std::fmt::Write as _;

use cachewright_diagnostic::escape::markdown::{code, text};

use super::{DiffReport, action_label, describe_value_change, risk, sections, summary};

pub(super) fn render(report: &DiffReport<'_>) -> String {
    let mut out = format!("**{}**\n", summary(report.diff.summary()));
    // Writing to a String cannot fail.
    for (name, section) in sections(report) {
        let _ = write!(out, "\n### {}\n", text(&name));
        for upgrade in &section.messages {
            let (label, rule) = (upgrade.label(), upgrade.message.rule.name);
            let _ = write!(out, "\n> **{label}** `{rule}`: {}\n", text(&upgrade.text()));
        }
        for group in section.groups {
            let nodes =
                if group.nodes.is_empty() { "The deployment".to_owned() } else { group.nodes.join(", ") };
            let _ = write!(out, "\n{}\n\n| | change | takes |\n|---|---|---|\n", text(&nodes));
            for change in &group.changes {
                let cells = [
                    code(&change.subject.to_string()),
                    code(&describe_value_change(change)),
                    text(&action_label(change)),
                ];
                let _ = writeln!(out, "| {} |", cells.join(" | "));
            }
            for change in &group.changes {
                for warning in risk(change).into_iter().chain(change.note.as_deref()) {
                    let _ = write!(out, "\n> **{}**: {}\n", text(&change.subject.to_string()), text(warning));
                }
            }
        }
    }
    out + &crate::plan::report::markdown(report.steps)
}
