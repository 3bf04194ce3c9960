//! The diff as Markdown, for a pull request comment.

use std::fmt::Write as _;

use cachewright_diagnostic::escape::markdown::{code, text};

use super::{DiffReport, sections, summary};
use crate::change::wording;
use crate::report::human::node_names;

pub(super) fn render(report: &DiffReport<'_>) -> String {
    let mut out = format!("**{}**\n", summary(report.summary()));
    // Writing to a String cannot fail.
    for (name, section) in sections(report) {
        let _ = write!(out, "\n### {}\n", text(&name));
        for upgrade in &section.messages {
            let (label, rule) = (upgrade.label(), upgrade.message.rule.name);
            let _ = write!(out, "\n> **{label}** `{rule}`: {}\n", text(&upgrade.text()));
        }
        for group in section.groups {
            let nodes =
                if group.nodes.is_empty() { "The deployment".to_owned() } else { node_names(&group.nodes) };
            let _ = write!(out, "\n{}\n\n| | change | takes |\n|---|---|---|\n", text(&nodes));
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
    out + &crate::plan::report::markdown(report.steps)
}
