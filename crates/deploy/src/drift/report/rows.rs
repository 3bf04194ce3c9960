//! Rows with a subject, the wanted value and the live one: in columns if they fit, below each other if not. Only very
//! long values are cut.

use anstyle::Style;
use cachewright_diagnostic::escape::escape_controls_inline;
use cachewright_diagnostic::output::table::prefix_within_width;
use cachewright_diagnostic::output::terminal::{BOLD, GREEN, RED, TerminalText};
use unicode_width::UnicodeWidthStr;

use super::fix::FixStep;

/// The space between columns.
const GAP: usize = 2;
const INDENT: usize = 4;
const DETAIL_INDENT: usize = 6;
const WANTED: &str = "WANTED";
const LIVE: &str = "LIVE";
const MAX_VALUE_WIDTH: usize = 600;

const FIX_LABEL: &str = "fix: ";
const FIX_CONTINUATION: &str = "     ";

/// One difference.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct DriftRow {
    pub(super) subject: String,
    pub(super) wanted: String,
    pub(super) live: String,
    pub(super) details: Vec<RowDetail>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum RowDetail {
    /// Text, which may be wrapped.
    Text(String),
    /// The steps that fix it.
    Fix(Vec<FixStep>),
}

#[derive(Debug, Clone, Copy)]
pub(super) struct ColumnWidths {
    subject: usize,
    wanted: usize,
}

/// Computes the column widths from the rows that fit on one line. Wider rows are printed on several lines instead.
pub(super) fn column_widths<'r>(
    page: &TerminalText,
    rows: impl Iterator<Item = &'r DriftRow> + Clone,
) -> ColumnWidths {
    let all = measure_columns(page, rows.clone());
    measure_columns(page, rows.filter(|row| fits(page, row, all)))
}

fn measure_columns<'r>(
    page: &TerminalText,
    rows: impl Iterator<Item = &'r DriftRow> + Clone,
) -> ColumnWidths {
    let available = page.width() - INDENT;
    let widest = |limit: usize, widths: &mut dyn Iterator<Item = usize>| {
        widths.filter(|width| *width <= limit).max().unwrap_or(0)
    };
    let subject = widest(available / 2, &mut rows.clone().map(|row| display_width(&row.subject)));
    let rest = available.saturating_sub(subject + 2 * GAP);
    let wanted = widest(rest / 2, &mut rows.map(|row| display_width(&row.wanted)));
    ColumnWidths { subject, wanted: wanted.max(WANTED.len()) }
}

fn fits(page: &TerminalText, row: &DriftRow, columns: ColumnWidths) -> bool {
    let available = page.width().saturating_sub(INDENT + columns.subject + columns.wanted + 2 * GAP);
    display_width(&row.subject) <= columns.subject
        && display_width(&row.wanted) <= columns.wanted
        && display_width(&row.live) <= available
}

/// A title, followed by the names of the columns.
pub(super) fn write_title(page: &mut TerminalText, title: &str, columns: ColumnWidths) {
    let offset = INDENT + columns.subject + GAP;
    let fill = " ".repeat(offset.saturating_sub(title.width()).max(GAP));
    let title = page.paint(BOLD, title);
    page.line(&format!("{title}{fill}{WANTED:<width$}{LIVE}", width = columns.wanted + GAP));
}

/// Writes a row and its details.
pub(super) fn write_row(page: &mut TerminalText, row: &DriftRow, columns: ColumnWidths) {
    let [subject, wanted, live] =
        [&row.subject, &row.wanted, &row.live].map(|text| elide_middle(&escape_controls_inline(text)));
    let indent = " ".repeat(INDENT);
    if fits(page, row, columns) {
        let pad = |text: &str, width: usize| " ".repeat(width + GAP - text.width());
        let (gap_1, gap_2) = (pad(&subject, columns.subject), pad(&wanted, columns.wanted));
        let (wanted, live) = (page.paint(GREEN, &wanted), page.paint(RED, &live));
        page.line(&format!("{indent}{subject}{gap_1}{wanted}{gap_2}{live}"));
    } else {
        page.paragraph(&indent, &subject, Style::new());
        let detail_indent = " ".repeat(DETAIL_INDENT);
        page.paragraph(&format!("{detail_indent}wanted  "), &wanted, GREEN);
        page.paragraph(&format!("{detail_indent}live    "), &live, RED);
    }
    for detail in &row.details {
        let indent = " ".repeat(DETAIL_INDENT);
        match detail {
            RowDetail::Text(text) => page.paragraph(&indent, text, Style::new()),
            RowDetail::Fix(steps) => write_fix(page, &indent, steps),
        }
    }
}

fn write_fix(page: &mut TerminalText, indent: &str, steps: &[FixStep]) {
    let mut label = FIX_LABEL;
    let command_indent = if steps.len() > 1 { "  " } else { "" };
    for step in steps {
        match step {
            FixStep::Text(text) => page.paragraph(&format!("{indent}{label}"), text, Style::new()),
            // Never wrap commands: they would break when pasted.
            FixStep::Commands(lines) => {
                for line in lines {
                    page.line(&format!("{indent}{label}{command_indent}{line}"));
                    label = FIX_CONTINUATION;
                }
            }
        }
        label = FIX_CONTINUATION;
    }
}

fn display_width(text: &str) -> usize {
    escape_controls_inline(text).width()
}

fn elide_middle(text: &str) -> String {
    let width = text.width();
    if width <= MAX_VALUE_WIDTH {
        return text.to_owned();
    }
    let half = MAX_VALUE_WIDTH / 2;
    let head = prefix_within_width(text, half);
    let tail: Vec<char> = text.chars().rev().take(half).collect();
    format!("{head} … {}", tail.into_iter().rev().collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_values_keep_their_start_and_end() {
        let long = format!("begin{}end", "-".repeat(2 * MAX_VALUE_WIDTH));
        let cut = elide_middle(&long);
        assert!(cut.starts_with("begin-") && cut.contains("- … -") && cut.ends_with("-end"), "{cut}");
        assert!(cut.width() <= MAX_VALUE_WIDTH + 3);
        assert_eq!(elide_middle("short"), "short");
    }
}
