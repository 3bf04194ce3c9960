//! Rows with a subject, the wanted value and the live one: in columns if they fit, below each other if not. Only very
//! long values are cut.

use anstyle::{AnsiColor, Style};
use unicode_width::UnicodeWidthStr;

use crate::escape::visible_line;
use crate::report::table::{prefix, wrap};

use super::HumanOptions;
use super::fix::Step;

/// The width if there is no terminal.
const DEFAULT_WIDTH: usize = 100;
/// The smallest width that is laid out for; in a narrower terminal, lines are too long.
const NARROWEST: usize = 40;
/// The space between columns.
const GAP: usize = 2;
/// The indent of rows.
const INDENT: usize = 4;
/// The indent of notes and fixes below a row.
const BELOW: usize = 6;
/// The names of the columns.
const WANTED: &str = "WANTED";
const LIVE: &str = "LIVE";
/// The width of the longest value that is not cut.
const LONGEST: usize = 600;

/// Precedes a fix, and its further lines.
const FIX: &str = "fix: ";
const CONTINUED: &str = "     ";

pub(in crate::report) const BOLD: Style = Style::new().bold();
pub(in crate::report) const RED: Style = AnsiColor::Red.on_default();
pub(in crate::report) const GREEN: Style = AnsiColor::Green.on_default();
pub(in crate::report) const ALARM: Style = AnsiColor::BrightRed.on_default().bold();

/// One difference.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) subject: String,
    pub(super) wanted: String,
    pub(super) live: String,
    pub(super) below: Vec<Below>,
}

/// What is below a row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Below {
    /// Text, which may be wrapped.
    Words(String),
    /// The steps that fix it.
    Fix(Vec<Step>),
}

/// Text that grows line by line.
#[derive(Debug)]
pub(in crate::report) struct Page {
    pub(in crate::report) text: String,
    options: HumanOptions,
}

/// Where the columns of a group of rows begin.
#[derive(Debug, Clone, Copy)]
pub(super) struct Columns {
    subject: usize,
    wanted: usize,
}

impl Page {
    pub(in crate::report) fn new(options: HumanOptions) -> Self {
        Page { text: String::new(), options }
    }

    fn width(&self) -> usize {
        self.options.width.unwrap_or(DEFAULT_WIDTH).max(NARROWEST)
    }

    /// A text in a style, if there are colours.
    pub(in crate::report) fn paint(&self, style: Style, text: &str) -> String {
        if self.options.color { format!("{style}{text}{style:#}") } else { text.to_owned() }
    }

    /// A line without trailing spaces.
    pub(in crate::report) fn line(&mut self, text: &str) {
        self.text.push_str(text.trim_end_matches(' '));
        self.text.push('\n');
    }

    /// An empty line, except at the top.
    pub(in crate::report) fn space(&mut self) {
        if !self.text.is_empty() {
            self.text.push('\n');
        }
    }

    /// Wrapped text after `begin`, with further lines aligned to the first.
    pub(in crate::report) fn words(&mut self, begin: &str, text: &str, style: Style) {
        let indent = begin.width();
        let room = self.width().saturating_sub(indent).max(NARROWEST / 2);
        for (at, part) in wrap(&visible_line(text), room).iter().enumerate() {
            let begin = if at == 0 { begin.to_owned() } else { " ".repeat(indent) };
            let part = self.paint(style, part);
            self.line(&format!("{begin}{part}"));
        }
    }

    /// Wrapped text after `begin`, or below it if `begin` is too long.
    pub(super) fn beside(&mut self, begin: &str, text: &str) {
        if begin.width() + text.width() <= self.width() || begin.width() * 2 <= self.width() {
            return self.words(begin, text, Style::new());
        }
        self.line(begin);
        self.words(&" ".repeat(INDENT), text, Style::new());
    }

    /// Columns for the rows that fit. The others do not use columns, and do not make them wider.
    pub(super) fn columns<'r>(&self, rows: impl Iterator<Item = &'r Row> + Clone) -> Columns {
        let all = self.columns_of(rows.clone());
        self.columns_of(rows.filter(|row| self.fits(row, all)))
    }

    fn columns_of<'r>(&self, rows: impl Iterator<Item = &'r Row> + Clone) -> Columns {
        let room = self.width() - INDENT;
        let widest = |most: usize, widths: &mut dyn Iterator<Item = usize>| {
            widths.filter(|width| *width <= most).max().unwrap_or(0)
        };
        let subject = widest(room / 2, &mut rows.clone().map(|row| width_of(&row.subject)));
        let rest = room.saturating_sub(subject + 2 * GAP);
        let wanted = widest(rest / 2, &mut rows.map(|row| width_of(&row.wanted)));
        Columns { subject, wanted: wanted.max(WANTED.len()) }
    }

    /// Whether a row fits into the columns.
    fn fits(&self, row: &Row, columns: Columns) -> bool {
        let room = self.width().saturating_sub(INDENT + columns.subject + columns.wanted + 2 * GAP);
        width_of(&row.subject) <= columns.subject
            && width_of(&row.wanted) <= columns.wanted
            && width_of(&row.live) <= room
    }

    /// A title, followed by the names of the columns.
    pub(super) fn title(&mut self, title: &str, columns: Columns) {
        let at = INDENT + columns.subject + GAP;
        let fill = " ".repeat((at).saturating_sub(title.width()).max(GAP));
        let title = self.paint(BOLD, title);
        self.line(&format!("{title}{fill}{WANTED:<width$}{LIVE}", width = columns.wanted + GAP));
    }

    /// A row, and what is below it.
    pub(super) fn row(&mut self, row: &Row, columns: Columns) {
        let [subject, wanted, live] =
            [&row.subject, &row.wanted, &row.live].map(|text| middle(&visible_line(text)));
        let indent = " ".repeat(INDENT);
        if self.fits(row, columns) {
            let pad = |text: &str, width: usize| " ".repeat(width + GAP - text.width());
            let (gap_1, gap_2) = (pad(&subject, columns.subject), pad(&wanted, columns.wanted));
            let (wanted, live) = (self.paint(GREEN, &wanted), self.paint(RED, &live));
            self.line(&format!("{indent}{subject}{gap_1}{wanted}{gap_2}{live}"));
        } else {
            self.words(&indent, &subject, Style::new());
            let below = " ".repeat(BELOW);
            self.words(&format!("{below}wanted  "), &wanted, GREEN);
            self.words(&format!("{below}live    "), &live, RED);
        }
        for below in &row.below {
            let indent = " ".repeat(BELOW);
            match below {
                Below::Words(text) => self.words(&indent, text, Style::new()),
                Below::Fix(steps) => self.fix(&indent, steps),
            }
        }
    }

    fn fix(&mut self, indent: &str, steps: &[Step]) {
        let mut begin = FIX;
        let below = if steps.len() > 1 { "  " } else { "" };
        for step in steps {
            match step {
                Step::Words(text) => self.words(&format!("{indent}{begin}"), text, Style::new()),
                // Wrapped, it would be another command when pasted.
                Step::Commands(lines) => {
                    for line in lines {
                        self.line(&format!("{indent}{begin}{below}{line}"));
                        begin = CONTINUED;
                    }
                }
            }
            begin = CONTINUED;
        }
    }
}

/// The width of a text on the screen.
fn width_of(text: &str) -> usize {
    visible_line(text).width()
}

/// A text, or the start and end of a very long one.
fn middle(text: &str) -> String {
    let width = text.width();
    if width <= LONGEST {
        return text.to_owned();
    }
    let half = LONGEST / 2;
    let head = prefix(text, half);
    let tail: Vec<char> = text.chars().rev().take(half).collect();
    format!("{head} … {}", tail.into_iter().rev().collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_values_keep_their_start_and_end() {
        let long = format!("begin{}end", "-".repeat(2 * LONGEST));
        let cut = middle(&long);
        assert!(cut.starts_with("begin-") && cut.contains("- … -") && cut.ends_with("-end"), "{cut}");
        assert!(cut.width() <= LONGEST + 3);
        assert_eq!(middle("short"), "short");
    }
}
