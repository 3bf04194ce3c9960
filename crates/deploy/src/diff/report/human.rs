//! For a terminal: for each deployment the risks, then a row for each change; the totals at the end.

use std::fmt::Write as _;

use cachewright_diagnostic::escape::escape_controls_inline;
use cachewright_diagnostic::output::HumanOptions;
use cachewright_diagnostic::output::table::TextTable;
use cachewright_diagnostic::output::terminal::{BOLD, ERROR_STYLE, GREEN, RED};

use super::{DiffReport, sections, summary};
use crate::change::{Change, Subject, wording};

pub(super) fn render(report: &DiffReport<'_>, color: bool) -> String {
    let paint = |style: anstyle::Style, text: &str| {
        if color { format!("{style}{text}{style:#}") } else { text.to_owned() }
    };
    let mut out = String::new();
    for (name, section) in sections(report) {
        out.push_str(&paint(BOLD, &escape_controls_inline(&name)));
        out.push('\n');
        for upgrade in &section.messages {
            let line =
                format!("    ! {}[{}]: {}\n", upgrade.label(), upgrade.message.rule.name, upgrade.text());
            out.push_str(&paint(ERROR_STYLE, &line));
        }
        for group in section.groups {
            if !group.nodes.is_empty() {
                // Writing to a String cannot fail.
                let _ = writeln!(out, "  {}", group.nodes.join(", "));
            }
            for change in &group.changes {
                for warning in wording::warnings(change) {
                    let line = format!("    ! {}\n", escape_controls_inline(&warning));
                    out.push_str(&paint(ERROR_STYLE, &line));
                }
            }
            let mut table = TextTable::new();
            let (files, changes): (Vec<&Change>, Vec<&Change>) =
                group.changes.iter().partition(|change| change.subject == Subject::Files);
            for change in changes {
                let values = escape_controls_inline(&wording::describe(change)).into_owned();
                table.row([format!("    {}", change.subject), values, wording::cost(change)]);
            }
            out.push_str(&table.render(None));
            for change in files {
                let _ = writeln!(out, "    files: {}", escape_controls_inline(&wording::describe(change)));
            }
        }
        out.push('\n');
    }
    out += &crate::plan::report::human(
        "Steps of `cachewright apply`",
        report.steps,
        HumanOptions { color, ..HumanOptions::default() },
    );
    let style = if report.diff.is_empty() { GREEN } else { RED };
    out + &paint(style, &summary(report.summary())) + "\n"
}
