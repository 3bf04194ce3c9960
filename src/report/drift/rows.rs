//! Rows with a subject, the wanted value and the live one: in columns if they fit, below each other if not. Only very
//! long values are cut.

use anstyle::{AnsiColor, Style};
use unicode_width::UnicodeWidthStr;

use crate::escape::escape_controls_inline;
use crate::report::table::{prefix_within_width, wrap};

use super::HumanOptions;
use super::fix::FixStep;

/// The width if there is no terminal.
const DEFAULT_WIDTH: usize = 100;
/// In narrower terminals, lines overflow.
const MIN_WIDTH: usize = 40;
/// The space between columns.
const GAP: usize = 2;
const INDENT: usize = 4;
const DETAIL_INDENT: usize = 6;
const WANTED: &str = "WANTED";
const LIVE: &str = "LIVE";
const MAX_VALUE_WIDTH: usize = 600;

const FIX_LABEL: &str = "fix: ";
const FIX_CONTINUATION: &str = "     ";

pub(in crate::report) const BOLD: Style = Style::new().bold();
pub(in crate::report) const RED: Style = AnsiColor::Red.on_default();
pub(in crate::report) const GREEN: Style = AnsiColor::Green.on_default();
pub(in crate::report) const ERROR_STYLE: Style = AnsiColor::BrightRed.on_default().bold();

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

/// Builds a report line by line, wrapped to the terminal's width.
#[derive(Debug)]
pub(in crate::report) struct TerminalText {
    pub(in crate::report) text: String,
    options: HumanOptions,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct ColumnWidths {
    subject: usize,
    wanted: usize,
}

impl TerminalText {
    pub(in crate::report) fn new(options: HumanOptions) -> Self {
        TerminalText { text: String::new(), options }
    }

    fn width(&self) -> usize {
        self.options.width.unwrap_or(DEFAULT_WIDTH).max(MIN_WIDTH)
    }

    /// Applies the style if color is on.
    pub(in crate::report) fn paint(&self, style: Style, text: &str) -> String {
        if self.options.color { format!("{style}{text}{style:#}") } else { text.to_owned() }
    }

    /// A line without trailing spaces.
    pub(in crate::report) fn line(&mut self, text: &str) {
        self.text.push_str(text.trim_end_matches(' '));
        self.text.push('\n');
    }

    /// An empty line, except at the top.
    pub(in crate::report) fn blank_line(&mut self) {
        if !self.text.is_empty() {
            self.text.push('\n');
        }
    }

    /// Wrapped text after `label`, with further lines aligned to the first.
    pub(in crate::report) fn paragraph(&mut self, label: &str, text: &str, style: Style) {
        let indent = label.width();
        let available = self.width().saturating_sub(indent).max(MIN_WIDTH / 2);
        for (index, part) in wrap(&escape_controls_inline(text), available).iter().enumerate() {
            let label = if index == 0 { label.to_owned() } else { " ".repeat(indent) };
            let part = self.paint(style, part);
            self.line(&format!("{label}{part}"));
        }
    }

    /// Wrapped text after `label`, or below it if `label` is too long.
    pub(super) fn labeled_paragraph(&mut self, label: &str, text: &str) {
        if label.width() + text.width() <= self.width() || label.width() * 2 <= self.width() {
            return self.paragraph(label, text, Style::new());
        }
        self.line(label);
        self.paragraph(&" ".repeat(INDENT), text, Style::new());
    }

    /// Computes the column widths from the rows that fit on one line. Wider rows are printed on several lines instead.
    pub(super) fn column_widths<'r>(&self, rows: impl Iterator<Item = &'r DriftRow> + Clone) -> ColumnWidths {
        let all = self.measure_columns(rows.clone());
        self.measure_columns(rows.filter(|row| self.fits(row, all)))
    }

    fn measure_columns<'r>(&self, rows: impl Iterator<Item = &'r DriftRow> + Clone) -> ColumnWidths {
        let available = self.width() - INDENT;
        let widest = |limit: usize, widths: &mut dyn Iterator<Item = usize>| {
            widths.filter(|width| *width <= limit).max().unwrap_or(0)
        };
        let subject = widest(available / 2, &mut rows.clone().map(|row| display_width(&row.subject)));
        let rest = available.saturating_sub(subject + 2 * GAP);
        let wanted = widest(rest / 2, &mut rows.map(|row| display_width(&row.wanted)));
        ColumnWidths { subject, wanted: wanted.max(WANTED.len()) }
    }

    fn fits(&self, row: &DriftRow, columns: ColumnWidths) -> bool {
        let available = self.width().saturating_sub(INDENT + columns.subject + columns.wanted + 2 * GAP);
        display_width(&row.subject) <= columns.subject
            && display_width(&row.wanted) <= columns.wanted
            && display_width(&row.live) <= available
    }

    /// A title, followed by the names of the columns.
    pub(super) fn title(&mut self, title: &str, columns: ColumnWidths) {
        let offset = INDENT + columns.subject + GAP;
        let fill = " ".repeat(offset.saturating_sub(title.width()).max(GAP));
        let title = self.paint(BOLD, title);
        self.line(&format!("{title}{fill}{WANTED:<width$}{LIVE}", width = columns.wanted + GAP));
    }

    /// Writes a row and its details.
    pub(super) fn row(&mut self, row: &DriftRow, columns: ColumnWidths) {
        let [subject, wanted, live] =
            [&row.subject, &row.wanted, &row.live].map(|text| elide_middle(&escape_controls_inline(text)));
        let indent = " ".repeat(INDENT);
        if self.fits(row, columns) {
            let pad = |text: &str, width: usize| " ".repeat(width + GAP - text.width());
            let (gap_1, gap_2) = (pad(&subject, columns.subject), pad(&wanted, columns.wanted));
            let (wanted, live) = (self.paint(GREEN, &wanted), self.paint(RED, &live));
            self.line(&format!("{indent}{subject}{gap_1}{wanted}{gap_2}{live}"));
        } else {
            self.paragraph(&indent, &subject, Style::new());
            let detail_indent = " ".repeat(DETAIL_INDENT);
            self.paragraph(&format!("{detail_indent}wanted  "), &wanted, GREEN);
            self.paragraph(&format!("{detail_indent}live    "), &live, RED);
        }
        for detail in &row.details {
            let indent = " ".repeat(DETAIL_INDENT);
            match detail {
                RowDetail::Text(text) => self.paragraph(&indent, text, Style::new()),
                RowDetail::Fix(steps) => self.fix(&indent, steps),
            }
        }
    }

    fn fix(&mut self, indent: &str, steps: &[FixStep]) {
        let mut label = FIX_LABEL;
        let command_indent = if steps.len() > 1 { "  " } else { "" };
        for step in steps {
            match step {
                FixStep::Text(text) => self.paragraph(&format!("{indent}{label}"), text, Style::new()),
                // Never wrap commands: they would break when pasted.
                FixStep::Commands(lines) => {
                    for line in lines {
                        self.line(&format!("{indent}{label}{command_indent}{line}"));
                        label = FIX_CONTINUATION;
                    }
                }
            }
            label = FIX_CONTINUATION;
        }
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
