//! For a terminal: the findings and differences of each deployment, then the steps and the totals.

use anstyle::Style;
use cachewright_change::report::human::{Block, Row, node_names, write_blocks, write_warning};
use cachewright_diagnostic::escape::escape_controls_inline;
use cachewright_diagnostic::output::HumanOptions;
use cachewright_diagnostic::output::terminal::{BOLD, GREEN, RED, TerminalText};

use super::{ChangeGroup, DiffReport, EnvironmentReport, overview, sections, summary};

pub(super) fn render(report: &DiffReport<'_>, options: HumanOptions) -> String {
    let mut page = details(report, "", options);
    let style = if report.diff.is_empty() { GREEN } else { RED };
    let totals = page.paint(style, &summary(report.summary()));
    // It is never wrapped, so that scripts can take the last line.
    page.line(&totals);
    page.text
}

pub(super) fn render_all(environments: &[EnvironmentReport<'_>], options: HumanOptions) -> String {
    let mut page = TerminalText::new(options);
    for environment in environments {
        if let Some(report) = &environment.changes {
            page.text +=
                &details(report, &format!("{}: ", escape_controls_inline(&environment.name)), options).text;
        }
    }
    for [name, summary] in overview(environments) {
        page.line(&format!(
            "{}: {}",
            page.paint(BOLD, &escape_controls_inline(&name)),
            escape_controls_inline(&summary)
        ));
    }
    page.text
}

/// `prefix` goes before each heading.
fn details(report: &DiffReport<'_>, prefix: &str, options: HumanOptions) -> TerminalText {
    let mut page = TerminalText::new(options);
    for (name, section) in sections(report) {
        page.paragraph("", &format!("{prefix}{name}"), BOLD);
        for upgrade in &section.messages {
            let text = format!("{}[{}]: {}", upgrade.label(), upgrade.message.rule.name, upgrade.text());
            write_warning(&mut page, "    ", &text);
        }
        let blocks: Vec<Block<'_>> = section.groups.iter().map(block).collect();
        write_blocks(&mut page, &blocks);
        page.blank_line();
    }
    if !report.diff.new_secrets.is_empty() {
        let secrets: Vec<String> = report.diff.new_secrets.iter().map(ToString::to_string).collect();
        page.paragraph("", &format!("{prefix}New secrets:"), BOLD);
        page.paragraph("  ", &secrets.join(", "), Style::new());
        page.blank_line();
    }
    page.text +=
        &cachewright_plan::report::human(&format!("{prefix}Steps of `apply`"), &report.steps, options);
    page
}

fn block<'a>(group: &ChangeGroup<'a>) -> Block<'a> {
    let nodes = if group.nodes.is_empty() { None } else { Some(node_names(&group.nodes)) };
    Block { nodes, rows: group.changes.iter().copied().map(Row::new).collect() }
}
