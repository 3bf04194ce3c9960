//! Lays out the differences of a deployment for a terminal. A row has a subject, the old and the new value, and the
//! cost: in columns if they fit, below each other if not. Its risk, note and fix follow. Only very long values are cut.

use anstyle::Style;
use cachewright_diagnostic::escape::escape_controls_inline;
use cachewright_diagnostic::output::table::truncate_middle;
use cachewright_diagnostic::output::terminal::{BOLD, ERROR_STYLE, GREEN, RED, TerminalText};
use cachewright_model::AnyNode;
use unicode_width::UnicodeWidthStr;

use crate::wording::{self, Values};
use crate::{Change, Severity, Subject};

/// The space between columns.
const GAP: usize = 2;
const ROW_INDENT: &str = "    ";
const DETAIL_INDENT: &str = "      ";
const MAX_VALUE_WIDTH: usize = 600;
/// The width of `restart, check first`. Longer costs are instructions, which move to the next line if they must.
const MAX_RESERVED_COST_WIDTH: usize = 20;
/// If all nodes of a larger deployment have a difference, their names are left out.
const MAX_LISTED_NODES: usize = 8;

const FIX_LABEL: &str = "fix: ";
const FIX_CONTINUATION: &str = "     ";

/// The differences that some nodes have in common.
pub struct Block<'a> {
    /// `None` for the deployment as a whole.
    pub nodes: Option<String>,
    pub rows: Vec<Row<'a>>,
}

/// One difference.
pub struct Row<'a> {
    pub change: &'a Change,
    pub values: Values,
    pub cost: String,
    pub fix: Vec<FixStep>,
    /// Whether to leave out the risk of the fix, and the note of a difference without a severity.
    pub is_brief: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FixStep {
    Text(String),
    /// Lines for a shell, which must not be wrapped.
    Commands(Vec<String>),
}

impl<'a> Row<'a> {
    pub fn new(change: &'a Change) -> Self {
        Row {
            change,
            values: wording::values(change),
            cost: wording::cost(change),
            fix: Vec::new(),
            is_brief: false,
        }
    }
}

/// The names of some nodes of one deployment.
pub fn node_names(nodes: &[AnyNode<'_>]) -> String {
    let names: Vec<&str> = nodes.iter().map(|node| node.id().0.as_str()).collect();
    let count = nodes.len();
    let is_all = count > 1 && nodes.iter().all(|node| node.deployment.nodes.len() == count);
    match is_all {
        true if count > MAX_LISTED_NODES => format!("all {count} nodes"),
        true => format!("all {count} nodes: {}", names.join(", ")),
        false => names.join(", "),
    }
}

/// A line that must be read before anything is changed.
pub fn write_warning(page: &mut TerminalText, indent: &str, text: &str) {
    page.paragraph(&format!("{indent}! "), text, ERROR_STYLE);
}

/// Writes the blocks of one deployment, with the same columns for all.
pub fn write_blocks(page: &mut TerminalText, blocks: &[Block<'_>]) {
    let rows = blocks.iter().flat_map(|block| &block.rows);
    let cells: Vec<Cells> = rows.filter(|row| row.change.subject != Subject::Files).map(Cells::new).collect();
    let columns = Columns::new(page, &cells);
    for block in blocks {
        if let Some(nodes) = &block.nodes {
            page.paragraph("  ", nodes, BOLD);
        }
        // The files follow from the other rows, and their list is often long.
        let (files, rows): (Vec<&Row<'_>>, Vec<&Row<'_>>) =
            block.rows.iter().partition(|row| row.change.subject == Subject::Files);
        for row in rows {
            write_cells(page, &Cells::new(row), columns);
            write_details(page, row);
        }
        for row in files {
            page.paragraph(&format!("{ROW_INDENT}files: "), &row.values.to_string(), Style::new());
        }
    }
}

/// The texts of a row, as they are printed.
struct Cells {
    subject: String,
    values: Values,
    cost: String,
}

impl Cells {
    fn new(row: &Row<'_>) -> Self {
        let printable = |text: &str| truncate_middle(&escape_controls_inline(text), MAX_VALUE_WIDTH);
        let values = match &row.values {
            Values::Pair { old, new } => Values::Pair { old: printable(old), new: printable(new) },
            Values::Summary(text) => Values::Summary(printable(text)),
        };
        Cells { subject: printable(&row.change.subject.to_string()), values, cost: printable(&row.cost) }
    }

    fn values_width(&self) -> usize {
        self.values.to_string().width()
    }
}

/// The widths of the first two columns, without the gaps.
#[derive(Clone, Copy)]
struct Columns {
    subject: usize,
    values: usize,
}

impl Columns {
    /// Only rows that fit on a line count, so that one long value does not push all others apart.
    fn new(page: &TerminalText, rows: &[Cells]) -> Self {
        let available = page.width() - ROW_INDENT.len();
        let subjects = rows.iter().map(|row| row.subject.width());
        let subject = subjects.filter(|width| *width <= available / 2).max().unwrap_or(0);
        let cost = rows.iter().map(|row| row.cost.width()).max().unwrap_or(0).min(MAX_RESERVED_COST_WIDTH);
        let rest = available.saturating_sub(subject + cost + 2 * GAP);
        let values = rows.iter().map(Cells::values_width).filter(|width| *width <= rest).max().unwrap_or(0);
        Columns { subject, values }
    }
}

fn write_cells(page: &mut TerminalText, cells: &Cells, columns: Columns) {
    let Cells { subject, values, cost } = cells;
    let padding = |width: usize, column: usize| " ".repeat(column.saturating_sub(width) + GAP);
    let start = format!("{ROW_INDENT}{subject}{}", padding(subject.width(), columns.subject));
    let values_end = start.width() + cells.values_width();
    if values_end > page.width() {
        return write_stacked(page, cells);
    }

    let painted = match values {
        Values::Pair { old, new } => format!("{} → {}", page.paint(RED, old), page.paint(GREEN, new)),
        Values::Summary(text) => text.clone(),
    };
    let gap = padding(cells.values_width(), columns.values);
    if cost.is_empty() || values_end + gap.len() + cost.width() <= page.width() {
        page.line(&format!("{start}{painted}{gap}{cost}"));
    } else {
        page.line(&format!("{start}{painted}"));
        page.paragraph(DETAIL_INDENT, cost, Style::new());
    }
}

/// The old and the new value start in the same column, so that they are easy to compare.
fn write_stacked(page: &mut TerminalText, Cells { subject, values, cost }: &Cells) {
    page.paragraph(ROW_INDENT, subject, Style::new());
    match values {
        Values::Pair { old, new } => {
            page.paragraph(&format!("{DETAIL_INDENT}  "), old, RED);
            page.paragraph(&format!("{DETAIL_INDENT}→ "), new, GREEN);
        }
        Values::Summary(text) => page.paragraph(DETAIL_INDENT, text, Style::new()),
    }
    if !cost.is_empty() {
        page.paragraph(DETAIL_INDENT, cost, Style::new());
    }
}

fn write_details(page: &mut TerminalText, row: &Row<'_>) {
    // The note of a severe difference says what it does now, so it comes before the risk of the fix.
    let is_severe = row.change.severity != Severity::Other;
    let note = row.change.note.as_deref();
    if is_severe && let Some(note) = note {
        page.paragraph(DETAIL_INDENT, note, Style::new());
    }
    if row.is_brief {
        return;
    }
    if let Some(warning) = wording::warning(row.change) {
        write_warning(page, DETAIL_INDENT, &warning);
    }
    if !is_severe && let Some(note) = note {
        page.paragraph(DETAIL_INDENT, note, Style::new());
    }
    let mut label = FIX_LABEL;
    let command_indent = if row.fix.len() > 1 { "  " } else { "" };
    for step in &row.fix {
        match step {
            FixStep::Text(text) => page.paragraph(&format!("{DETAIL_INDENT}{label}"), text, Style::new()),
            // Never wrap commands: they would break when pasted.
            FixStep::Commands(lines) => {
                for line in lines {
                    page.line(&format!("{DETAIL_INDENT}{label}{command_indent}{line}"));
                    label = FIX_CONTINUATION;
                }
            }
        }
        label = FIX_CONTINUATION;
    }
}

#[cfg(test)]
mod tests {
    use cachewright_diagnostic::output::HumanOptions;

    use super::*;
    use crate::{Action, ChangeClass, ComparedValue, Hazard, Risk};

    /// Prints two rows on a terminal of this width: a fixed one with a long cost, and a change of the setting `name`
    /// with a long warning.
    fn layout(name: &str, old: &str, new: &str, width: usize) -> String {
        let change = |name: &str, old: &str, new: &str| {
            let [old, new] = [old, new].map(|text| ComparedValue::Text(text.to_owned()));
            Change::new(Subject::Setting(name.to_owned()), ChangeClass::Changed, new, old)
        };
        let changes = [
            change("hz", "10", "20").action(Action::Manual("in place, with a failover of each shard".into())),
            change(name, old, new)
                .action(Action::Restart)
                .risky(Hazard::new([Risk::DataLoss], "check first ".repeat(9))),
        ];
        let mut page = TerminalText::new(HumanOptions { width: Some(width), ..HumanOptions::default() });
        write_blocks(&mut page, &[Block { nodes: None, rows: changes.iter().map(Row::new).collect() }]);
        page.text
    }

    #[test]
    fn no_line_is_wider_than_the_terminal() {
        for width in [40, 80, 100] {
            for name_length in [1, 30, 90] {
                for value_length in 1..100 {
                    let text = layout(&"n".repeat(name_length), &"o".repeat(value_length), "new", width);
                    assert!(text.lines().all(|line| line.width() <= width), "{width}:\n{text}");
                }
            }
        }
    }

    #[test]
    fn long_values_keep_their_start_and_end() {
        let text = layout("logfile", &format!("begin{}end", "x".repeat(2 * MAX_VALUE_WIDTH)), "new", 2000);
        assert!(text.contains("beginx") && text.contains("x…x") && text.contains("xend → new"), "{text}");
        assert!(text.lines().all(|line| line.width() < MAX_VALUE_WIDTH + 100), "{text}");
    }
}
