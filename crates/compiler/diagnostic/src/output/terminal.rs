//! Builds reports for a terminal: wrapped to its width, and in colour if that is on.

use anstyle::{AnsiColor, Style};
use unicode_width::UnicodeWidthStr;

use super::HumanOptions;
use super::table::wrap;
use crate::escape::escape_controls_inline;

/// The width if there is no terminal.
const DEFAULT_WIDTH: usize = 100;

/// In narrower terminals, lines overflow.
const MIN_WIDTH: usize = 40;

const INDENT: usize = 4;

pub const BOLD: Style = Style::new().bold();
pub const RED: Style = AnsiColor::Red.on_default();
pub const GREEN: Style = AnsiColor::Green.on_default();
pub const ERROR_STYLE: Style = AnsiColor::BrightRed.on_default().bold();

/// Builds a report line by line, wrapped to the terminal's width.
#[derive(Debug)]
pub struct TerminalText {
    pub text: String,
    options: HumanOptions,
}

impl TerminalText {
    pub fn new(options: HumanOptions) -> Self {
        TerminalText { text: String::new(), options }
    }

    /// The width to wrap at, in columns.
    pub fn width(&self) -> usize {
        self.options.width.unwrap_or(DEFAULT_WIDTH).max(MIN_WIDTH)
    }

    /// Applies the style if color is on.
    pub fn paint(&self, style: Style, text: &str) -> String {
        if self.options.color { format!("{style}{text}{style:#}") } else { text.to_owned() }
    }

    /// A line without trailing spaces.
    pub fn line(&mut self, text: &str) {
        self.text.push_str(text.trim_end_matches(' '));
        self.text.push('\n');
    }

    /// An empty line, except at the top.
    pub fn blank_line(&mut self) {
        if !self.text.is_empty() {
            self.text.push('\n');
        }
    }

    /// Wrapped text after `label`, with further lines aligned to the first.
    pub fn paragraph(&mut self, label: &str, text: &str, style: Style) {
        let indent = label.width();
        let available = self.width().saturating_sub(indent).max(MIN_WIDTH / 2);
        for (index, part) in wrap(&escape_controls_inline(text), available).iter().enumerate() {
            let label = if index == 0 { label.to_owned() } else { " ".repeat(indent) };
            let part = self.paint(style, part);
            self.line(&format!("{label}{part}"));
        }
    }

    /// Wrapped text after `label`, or below it if `label` is too long.
    pub fn labeled_paragraph(&mut self, label: &str, text: &str) {
        if label.width() + text.width() <= self.width() || label.width() * 2 <= self.width() {
            return self.paragraph(label, text, Style::new());
        }
        self.line(label);
        self.paragraph(&" ".repeat(INDENT), text, Style::new());
    }
}
