//! Plain tables: columns aligned with spaces and without borders, so that other programs can read them.

use std::borrow::Cow;

use textwrap::WordSplitter;
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

use crate::escape::{escape_controls, escape_controls_inline};

/// The space between columns.
const GAP: usize = 2;
/// The smallest width of the last column, even if this makes the table too wide.
const MIN_LAST_COLUMN_WIDTH: usize = 20;

/// What to do with a last cell that is too wide.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Overflow {
    /// Continue it on the next line, in the same column.
    #[default]
    Wrap,
    /// Cut it, and end it with `…`.
    Truncate,
}

/// A table of text. Only the last column adapts to the width; the others are as wide as their widest cell.
#[derive(Debug, Clone, Default)]
pub struct TextTable {
    rows: Vec<Vec<String>>,
    /// The headings, each with the index of the row that it comes before.
    headings: Vec<(usize, String)>,
    overflow: Overflow,
}

impl TextTable {
    pub fn new() -> Self {
        TextTable::default()
    }

    pub fn with_header<S: AsRef<str>>(names: impl IntoIterator<Item = S>) -> Self {
        let mut table = TextTable::new();
        table.row(names);
        table
    }

    #[must_use]
    pub fn overflow(mut self, overflow: Overflow) -> Self {
        self.overflow = overflow;
        self
    }

    /// Adds a row, which may have fewer cells than others. Only the last column keeps line breaks.
    pub fn row<S: AsRef<str>>(&mut self, cells: impl IntoIterator<Item = S>) {
        self.rows.push(cells.into_iter().map(|cell| cell.as_ref().to_owned()).collect());
    }

    /// Adds a line above the next row. It spans all columns.
    pub fn heading(&mut self, text: String) {
        self.headings.push((self.rows.len(), text));
    }

    /// Writes the table for a terminal of `width` columns, or without a limit.
    pub fn render(&self, width: Option<usize>) -> String {
        let columns = self.rows.iter().map(Vec::len).max().unwrap_or(0);
        let Some(last) = columns.checked_sub(1) else {
            return String::new();
        };
        // All columns but the last have a fixed width. The last one starts at `indent`, and gets what is left.
        let widths: Vec<usize> = (0..last).map(|column| self.column_width(column)).collect();
        let indent: usize = widths.iter().map(|width| width + GAP).sum();
        let available =
            width.map_or(usize::MAX, |width| width.saturating_sub(indent).max(MIN_LAST_COLUMN_WIDTH));

        let mut out = String::new();
        for (index, row) in self.rows.iter().enumerate() {
            for (_, heading) in self.headings.iter().filter(|(before, _)| *before == index) {
                out.push_str(&escape_controls_inline(heading));
                out.push('\n');
            }
            let mut line = String::new();
            for (cell, width) in row.iter().zip(&widths) {
                let cell = escape_controls_inline(cell);
                line.push_str(&cell);
                line.push_str(&" ".repeat((width + GAP).saturating_sub(cell.width())));
            }
            let cell = row.get(last).map_or("".into(), |cell| escape_controls(cell));
            for (index, part) in self.fit(&cell, available).iter().enumerate() {
                if index > 0 {
                    line = " ".repeat(indent);
                }
                line.push_str(part);
                out.push_str(line.trim_end_matches(' '));
                out.push('\n');
            }
        }
        out
    }

    fn column_width(&self, column: usize) -> usize {
        let cells = self.rows.iter().filter_map(|row| row.get(column));
        cells.map(|cell| escape_controls_inline(cell).width()).max().unwrap_or(0)
    }

    fn fit(&self, cell: &str, available: usize) -> Vec<String> {
        let lines = cell.split('\n');
        match self.overflow {
            Overflow::Wrap => lines.flat_map(|line| wrap(line, available)).collect(),
            Overflow::Truncate => lines.map(|line| truncate(line, available)).collect(),
        }
    }
}

/// Truncates `text` to `width` columns, including a trailing `…`.
pub fn truncate(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_owned();
    }
    let kept = prefix_within_width(text, width.saturating_sub(1));
    format!("{}…", kept.trim_end())
}

/// Like [`truncate`], but keeps both ends. Names often differ only in a number at the end.
pub fn truncate_middle(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_owned();
    }
    let start = prefix_within_width(text, width / 2);
    let mut ends = text.char_indices().map(|(index, _)| &text[index..]);
    let end = ends.find(|end| start.width() + 1 + end.width() <= width);
    format!("{start}…{}", end.unwrap_or_default())
}

/// Wraps `text` at spaces into lines of at most `width` columns. Longer words are broken.
pub fn wrap(text: &str, width: usize) -> Vec<String> {
    // A name such as `maxmemory-policy` is not split at its hyphens, so that it can be searched for and copied.
    let options = textwrap::Options::new(width).word_splitter(WordSplitter::NoHyphenation);
    textwrap::wrap(text, options).into_iter().map(Cow::into_owned).collect()
}

/// The longest prefix of `text` that is at most `width` columns wide.
fn prefix_within_width(text: &str, width: usize) -> &str {
    let mut used = 0;
    for (index, c) in text.char_indices() {
        used += c.width().unwrap_or(0);
        if used > width {
            return &text[..index];
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table() -> TextTable {
        let mut table = TextTable::with_header(["NAME", "SINCE", "MEANING"]);
        table.row(["maxmemory", "2.0", "The limit of memory for data"]);
        table.row(["größe-漢字", "", "ends\nhere"]);
        table.row(["save", "1.0"]);
        table
    }

    #[test]
    fn columns_are_aligned_and_lines_have_no_trailing_spaces() {
        let expected = "NAME        SINCE  MEANING\n\
                        maxmemory   2.0    The limit of memory for data\n\
                        größe-漢字         ends\n                   here\n\
                        save        1.0\n";
        assert_eq!(table().render(None), expected);
    }

    #[test]
    fn the_last_column_wraps_into_the_width() {
        let text = table().render(Some(41));
        assert!(
            text.contains("maxmemory   2.0    The limit of memory\n                   for data\n"),
            "{text}"
        );
        assert!(text.lines().all(|line| line.width() <= 41), "{text}");
    }

    #[test]
    fn the_last_column_can_be_cut() {
        let text = table().overflow(Overflow::Truncate).render(Some(40));
        assert!(text.contains("maxmemory   2.0    The limit of memory…\n"), "{text}");
    }

    #[test]
    fn the_last_column_stays_readable_if_the_width_is_too_small() {
        let text = table().render(Some(3));
        assert!(text.contains("2.0    The limit of memory\n"), "{text}");
    }

    #[test]
    fn a_word_wider_than_the_column_is_broken() {
        assert_eq!(wrap("a abcdefgh b", 3), ["a", "abc", "def", "gh", "b"]);
        assert_eq!(wrap("漢字", 1), ["漢", "字"]);
        assert_eq!(wrap("", 5), [""]);
    }

    #[test]
    fn names_are_not_split_at_hyphens() {
        assert_eq!(wrap("set maxmemory-policy", 16), ["set", "maxmemory-policy"]);
    }

    #[test]
    fn an_empty_table_has_no_text() {
        assert_eq!(TextTable::new().render(Some(80)), "");
    }

    proptest::proptest! {
        #[test]
        fn any_text_fits_and_nothing_is_lost(cell in r"[a-z漢é ]{0,120}", width in 2usize..40) {
            let lines = wrap(&cell, width);
            for line in &lines {
                proptest::prop_assert!(line.width() <= width, "{line:?}");
            }
            let letters = |text: &str| text.chars().filter(|c| *c != ' ').collect::<String>();
            proptest::prop_assert_eq!(letters(&lines.concat()), letters(&cell));
        }
    }

    #[test]
    fn long_names_keep_both_ends() {
        assert_eq!(truncate_middle("production-cache-eu-west-07", 12), "produc…st-07");
        assert_eq!(truncate_middle("cache-1", 12), "cache-1");
    }
}
