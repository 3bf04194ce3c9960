//! For a terminal: the findings and differences of each deployment, then the steps and the totals.

use cachewright_diagnostic::output::HumanOptions;
use cachewright_diagnostic::output::terminal::{BOLD, GREEN, RED, TerminalText};

use super::{ChangeGroup, DiffReport, sections, summary};
use crate::report::human::{Block, Row, node_names, write_blocks, write_warning};

pub(super) fn render(report: &DiffReport<'_>, options: HumanOptions) -> String {
    let mut page = TerminalText::new(options);
    for (name, section) in sections(report) {
        page.paragraph("", &name, BOLD);
        for upgrade in &section.messages {
            let text = format!("{}[{}]: {}", upgrade.label(), upgrade.message.rule.name, upgrade.text());
            write_warning(&mut page, "    ", &text);
        }
        let blocks: Vec<Block<'_>> = section.groups.iter().map(block).collect();
        write_blocks(&mut page, &blocks);
        page.blank_line();
    }
    page.text += &crate::plan::report::human("Steps of `apply`", report.steps, options);
    let style = if report.diff.is_empty() { GREEN } else { RED };
    let totals = page.paint(style, &summary(report.summary()));
    // It is never wrapped, so that scripts can take the last line.
    page.line(&totals);
    page.text
}

fn block<'a>(group: &ChangeGroup<'a>) -> Block<'a> {
    let nodes = if group.nodes.is_empty() { None } else { Some(node_names(&group.nodes)) };
    Block { nodes, rows: group.changes.iter().copied().map(Row::new).collect() }
}
