//! Formats Markdown for a terminal. The pages are wrapped for an editor and have wide tables, which a terminal would
//! break in the middle of words.

use anstyle::{AnsiColor, Style};
use cachewright_diagnostic::output::table::{TextTable, wrap};
use cachewright_diagnostic::output::terminal::BOLD;
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};
use unicode_width::UnicodeWidthStr;

/// Longer lines are hard to read, however wide the terminal is.
const MAX_WIDTH: usize = 100;
/// Deep lists in a narrow terminal overflow rather than show one word in each line.
const MIN_TEXT_WIDTH: usize = 20;
const CODE_STYLE: Style = AnsiColor::Cyan.on_default();
const BLOCK_INDENT: &str = "    ";

/// Wraps paragraphs and lists to `width` columns, lays out tables, and drops the markup. Code blocks are indented but
/// never wrapped, so that they can be pasted.
pub fn for_terminal(markdown: &str, width: usize, color: bool) -> String {
    let mut writer = Writer { width: width.min(MAX_WIDTH), color, ..Writer::default() };
    for event in Parser::new_ext(markdown, Options::ENABLE_TABLES) {
        writer.event(event);
    }
    format!("{}\n", writer.out.trim_end())
}

#[derive(Default)]
struct Writer {
    width: usize,
    color: bool,
    out: String,
    /// The text of the open paragraph, heading, code block or cell.
    text: String,
    /// The open lists, outermost first.
    lists: Vec<List>,
    /// The bullet or number of the open item, until its first line is written.
    marker: Option<String>,
    /// The target of the open link.
    link: String,
    /// The rows of the open table, starting with its header.
    rows: Vec<Vec<String>>,
}

struct List {
    /// `None` for a list with bullets.
    next_number: Option<u64>,
    /// The width of the current item's marker.
    indent: usize,
}

impl Writer {
    fn event(&mut self, event: Event<'_>) {
        match event {
            Event::Start(tag) => self.start(tag),
            Event::End(tag) => self.end(tag),
            Event::Text(text) => self.text.push_str(&text),
            Event::Code(code) => self.text.extend(["`", &code, "`"]),
            Event::SoftBreak => self.text.push(' '),
            Event::HardBreak => self.text.push('\n'),
            Event::InlineHtml(html) if &*html == "<br>" => self.text.push('\n'),
            // What remains are the markers of generated parts, and syntax that the pages do not use.
            _ => {}
        }
    }

    fn start(&mut self, tag: Tag<'_>) {
        match tag {
            Tag::List(next_number) => {
                // An item has no paragraph around its text unless the list has empty lines.
                self.write_text(Style::new());
                self.lists.push(List { next_number, indent: 0 });
            }
            Tag::CodeBlock(_) => {
                self.write_text(Style::new());
                self.blank_line();
            }
            Tag::Item => {
                let Some(list) = self.lists.last_mut() else { return };
                let marker = list.next_number.map_or("- ".to_owned(), |number| format!("{number}. "));
                list.next_number = list.next_number.map(|number| number + 1);
                list.indent = marker.len();
                self.marker = Some(marker);
            }
            Tag::TableHead | Tag::TableRow => self.rows.push(Vec::new()),
            Tag::Link { dest_url, .. } => self.link = dest_url.into_string(),
            _ => {}
        }
    }

    fn end(&mut self, tag: TagEnd) {
        match tag {
            TagEnd::Heading(_) => {
                self.write_text(BOLD);
                self.blank_line();
            }
            TagEnd::Paragraph => {
                self.write_text(Style::new());
                self.blank_line();
            }
            TagEnd::Item => self.write_text(Style::new()),
            TagEnd::List(_) => {
                self.lists.pop();
                if self.lists.is_empty() {
                    self.blank_line();
                }
            }
            TagEnd::CodeBlock => {
                for line in std::mem::take(&mut self.text).lines() {
                    self.write_line(&format!("{BLOCK_INDENT}{line}"), CODE_STYLE);
                }
                self.blank_line();
            }
            TagEnd::TableCell => {
                if let Some(row) = self.rows.last_mut() {
                    row.push(std::mem::take(&mut self.text));
                }
            }
            TagEnd::Table => self.write_table(),
            // Links to other pages have already become commands. An autolink is its own text.
            TagEnd::Link if self.link.starts_with("http") && !self.text.ends_with(&self.link) => {
                self.text.extend([" (", &self.link, ")"]);
            }
            _ => {}
        }
    }

    /// Writes the open table in columns if it fits, and otherwise as one record for each row.
    fn write_table(&mut self) {
        let rows = std::mem::take(&mut self.rows);
        let Some((header, body)) = rows.split_first() else { return };
        let mut table = TextTable::new();
        for row in &rows {
            table.row(row);
        }
        // Only the last column wraps, so it needs a fair share of the line.
        let column_width = |column: usize| rows.iter().map(|row| row[column].width() + 2).max().unwrap_or(0);
        let fixed_width: usize = (0..header.len() - 1).map(column_width).sum();
        let available = self.available_width();
        let fits_unwrapped = table.render(None).lines().all(|line| line.width() <= available);
        if fits_unwrapped || fixed_width <= available / 2 {
            for (index, line) in table.render(Some(available)).lines().enumerate() {
                self.write_line(line, if index == 0 { BOLD } else { Style::new() });
            }
        } else {
            for row in body {
                self.write_record(header, row);
            }
        }
        self.blank_line();
    }

    /// Writes a row of a table that is too wide: its first cell, and below it each other cell with its column's name.
    fn write_record(&mut self, header: &[String], row: &[String]) {
        self.write_wrapped("", &row[0], BOLD);
        for (name, cell) in header.iter().zip(row).skip(1) {
            if name.is_empty() {
                self.write_wrapped(BLOCK_INDENT, cell, Style::new());
            } else if !cell.is_empty() {
                self.write_wrapped(BLOCK_INDENT, &format!("{name}: {cell}"), Style::new());
            }
        }
    }

    fn write_text(&mut self, style: Style) {
        let text = std::mem::take(&mut self.text);
        self.write_wrapped("", &text, style);
    }

    fn write_wrapped(&mut self, indent: &str, text: &str, style: Style) {
        let width = self.available_width() - indent.len();
        for line in text.lines().flat_map(|line| wrap(line, width)) {
            self.write_line(&format!("{indent}{line}"), style);
        }
    }

    fn write_line(&mut self, text: &str, style: Style) {
        let marker = self.marker.take().unwrap_or_default();
        let indent = self.list_indent();
        let style = if self.color { style } else { Style::new() };
        // The marker is right-aligned in the indentation. `{style:#}` resets the style.
        let line = format!("{marker:>indent$}{style}{text}{style:#}");
        self.out.extend([line.trim_end(), "\n"]);
    }

    fn blank_line(&mut self) {
        if !self.out.is_empty() && !self.out.ends_with("\n\n") {
            self.out.push('\n');
        }
    }

    fn list_indent(&self) -> usize {
        self.lists.iter().map(|list| list.indent).sum()
    }

    fn available_width(&self) -> usize {
        self.width.saturating_sub(self.list_indent()).max(MIN_TEXT_WIDTH)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pages;

    #[test]
    fn each_kind_of_block_is_laid_out() {
        let markdown = "# Title\n\n<!-- generated -->\nA **paragraph** with `code` that was\nwrapped elsewhere.\n\n\
            1. First, with [a link](https://example.org).\n   - Nested\n2. Second:\n   ```sh\n   run it\n   ```\n\n\
            | Code | Meaning |\n|---|---|\n| 0 | nothing was found, and nothing is left to do |\n\n\
            | Key | Type | About |\n|---|---|---|\n| `replica-priority` | whole number | One<br>Two, in more words |\n";
        insta::assert_snapshot!(for_terminal(markdown, 40, false), @r"
        Title

        A paragraph with `code` that was wrapped
        elsewhere.

        1. First, with a link
           (https://example.org).
           - Nested
        2. Second:

               run it

        Code  Meaning
        0     nothing was found, and nothing is
              left to do

        `replica-priority`
            Type: whole number
            About: One
            Two, in more words
        ");
    }

    #[test]
    fn every_page_fits_80_columns_except_for_its_code() {
        for name in pages::names() {
            let markdown = pages::by_name(name).unwrap().unwrap();
            for line in for_terminal(&markdown, 80, false).lines() {
                let is_code = line.starts_with(BLOCK_INDENT) && markdown.contains(line.trim_start());
                assert!(line.width() <= 80 || is_code, "{name}: {line}");
            }
        }
    }
}
