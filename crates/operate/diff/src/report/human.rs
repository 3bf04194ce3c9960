//! For a terminal: the findings and differences of each deployment, then the steps and the totals.

use anstyle::Style;
use cachewright_change::report::human::{Block, Row, node_names, write_blocks, write_warning};
use cachewright_diagnostic::escape::escape_controls_inline;
use cachewright_diagnostic::output::HumanOptions;
use cachewright_diagnostic::output::terminal::{BOLD, GREEN, RED, TerminalText};

use super::{ChangeGroup, DiffReport, EnvironmentReport, describe_access, sections, with_worst_risk};

pub(super) fn render(report: &DiffReport<'_>, options: HumanOptions) -> String {
    let mut page = details(report, "", options);
    let style = if report.diff.is_empty() { GREEN } else { RED };
    let totals = page.paint(style, &report.totals());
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
    for environment in environments {
        let name = page.paint(BOLD, &escape_controls_inline(&environment.name));
        let totals = with_worst_risk(environment.summary(), environment.changes.as_ref());
        page.line(&format!("{name}: {}", escape_controls_inline(&totals)));
    }
    page.text
}

/// Everything but the totals. `prefix` goes before each heading.
fn details(report: &DiffReport<'_>, prefix: &str, options: HumanOptions) -> TerminalText {
    let mut page = TerminalText::new(options);
    for (name, section) in sections(report) {
        page.paragraph("", &format!("{prefix}{name}"), BOLD);
        for finding in &section.messages {
            let text = format!("{}[{}]: {}", finding.label(), finding.message.rule.name, finding.text());
            write_warning(&mut page, "    ", &text);
        }
        let blocks: Vec<Block<'_>> = section.groups.iter().map(block).collect();
        write_blocks(&mut page, &blocks);
        for servers in report.diff.new_servers.iter().filter(|servers| servers.deployment == name) {
            page.paragraph("    new: ", &escape_controls_inline(&describe_access(servers)), Style::new());
        }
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
