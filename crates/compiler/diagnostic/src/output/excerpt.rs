//! Extracts the source lines that a diagnostic shows, with secrets masked and long lines truncated. The marked
//! (underlined) ranges are mapped so that they still point at the same characters.
//!
//! Offsets are bytes, either in the source file or in the excerpt. Each shown line is built from `Segment`s, which
//! record which bytes of the source became which bytes of the excerpt.

use std::collections::BTreeMap;
use std::ops::Range;

use unicode_width::UnicodeWidthChar;

use crate::{MASK, Source, Syntax};

const MAX_LINE_WIDTH: usize = 200;
/// How much of a wider line is shown before the mark.
const CONTEXT_COLUMNS: usize = 60;
const ELLIPSIS: &str = "…";
/// How wide the renderer draws a tab.
const TAB_WIDTH: usize = 4;
/// How many lines are kept at the start and end of a longer mark: more than the renderer shows.
const CONTEXT_LINES: usize = 6;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Excerpt {
    /// The lines; those that are not shown are empty. Each ends with a line feed.
    pub text: String,
    /// The number of the first line, counted from 1.
    pub first_line: usize,
    /// Where each mark is in `text`, in the order given.
    pub marks: Vec<Range<usize>>,
}

impl Excerpt {
    /// Extracts the marked lines. Marks and hidden ranges must be within the text and on character boundaries, and hidden
    /// ranges sorted without overlap. Long lines are cut around the first mark.
    pub(crate) fn new(source: &Source, marks: &[Range<usize>], hidden: &[Range<usize>]) -> Self {
        let marks: Vec<MarkedRange> = marks.iter().map(|mark| MarkedRange::new(source, mark)).collect();
        let first_line = marks.iter().map(|mark| mark.lines.start).min().unwrap_or(1);
        let last_line = marks.iter().map(|mark| mark.lines.end).max().unwrap_or(first_line);

        let mut text = String::new();
        let mut lines = BTreeMap::new();
        for number in first_line..=last_line {
            let is_marked = marks.iter().any(|mark| mark.covers_line(number));
            if source.syntax != Syntax::Spec && !is_marked {
                // In other formats, a line between two marks can hold a secret that we do not recognize.
                text.push_str(ELLIPSIS);
            } else if marks.iter().any(|mark| mark.needs_line(number)) {
                let content = source.line_range(number);
                let focus = focus(&marks, number, &content);
                let line = SourceLine { text: &source.text, content, hidden };
                lines.insert(number, line.segments(focus, &mut text));
            }
            text.push('\n');
        }
        let marks = marks.iter().map(|mark| mark.map_to_excerpt(&lines)).collect();
        Excerpt { text, first_line, marks }
    }
}

/// A marked range and the numbers of its first and last line.
struct MarkedRange {
    range: Range<usize>,
    /// Unlike in other ranges, `end` is included.
    lines: Range<usize>,
}

impl MarkedRange {
    fn new(source: &Source, range: &Range<usize>) -> Self {
        // With the line break, the mark would be drawn over two lines.
        let trimmed_len = source.text[range.clone()].trim_end_matches(['\n', '\r']).len();
        let range = range.start..range.start + trimmed_len;
        let line_of = |byte: usize| source.line_column(u32::try_from(byte).unwrap_or(u32::MAX)).line;
        MarkedRange { lines: line_of(range.start)..line_of(range.end), range }
    }

    fn covers_line(&self, line: usize) -> bool {
        (self.lines.start..=self.lines.end).contains(&line)
    }

    /// Whether the renderer may show a line because of this mark: the line is directly before or after the mark, or
    /// among its first or last lines.
    fn needs_line(&self, line: usize) -> bool {
        let Range { start, end } = self.lines;
        let is_in_or_beside_mark = line + 1 >= start && line <= end + 1;
        let is_near_an_end = line <= start + CONTEXT_LINES || line + CONTEXT_LINES >= end;
        is_in_or_beside_mark && is_near_an_end
    }

    fn map_to_excerpt(&self, lines: &BTreeMap<usize, Vec<Segment>>) -> Range<usize> {
        let segments = |line| lines.get(&line).map_or(&[][..], Vec::as_slice);
        let start = map_start(segments(self.lines.start), self.range.start);
        let end = map_end(segments(self.lines.end), self.range.end);
        start..end.max(start)
    }
}

/// The byte around which line `number` is cut if it is too wide. That is the start of its first mark in the order
/// given, which matters most, or of its leftmost mark if the first one stays well in view.
fn focus(marks: &[MarkedRange], number: usize, content: &Range<usize>) -> usize {
    let starts: Vec<usize> = marks
        .iter()
        .filter(|mark| mark.covers_line(number))
        .map(|mark| mark.range.start.clamp(content.start, content.end))
        .collect();
    let first = starts.first().copied().unwrap_or(content.start);
    let leftmost = starts.iter().copied().min().unwrap_or(first);
    if first - leftmost + CONTEXT_COLUMNS <= MAX_LINE_WIDTH / 2 { leftmost } else { first }
}

/// Maps a byte range of the source to one of the excerpt.
#[derive(Debug)]
struct Segment {
    source_range: Range<usize>,
    excerpt_range: Range<usize>,
    /// False if the source text was replaced with a mask or an ellipsis.
    is_verbatim: bool,
}

/// Maps the start of a mark from the source to the excerpt. Inside replaced text, it moves to the start of the replacement.
fn map_start(segments: &[Segment], byte: usize) -> usize {
    match segments.iter().find(|segment| byte < segment.source_range.end) {
        Some(segment) if segment.is_verbatim => {
            segment.excerpt_range.start + byte.saturating_sub(segment.source_range.start)
        }
        Some(segment) => segment.excerpt_range.start,
        None => segments.last().map_or(0, |segment| segment.excerpt_range.end),
    }
}

/// Maps the end of a mark from the source to the excerpt. Inside replaced text, it moves to the end of the replacement.
fn map_end(segments: &[Segment], byte: usize) -> usize {
    match segments.iter().find(|segment| byte <= segment.source_range.end) {
        Some(segment) if segment.is_verbatim => {
            segment.excerpt_range.start + byte.saturating_sub(segment.source_range.start)
        }
        Some(segment) if byte <= segment.source_range.start => segment.excerpt_range.start,
        Some(segment) => segment.excerpt_range.end,
        None => segments.last().map_or(0, |segment| segment.excerpt_range.end),
    }
}

/// `content` is the line's byte range in `text`; `hidden` are the ranges to mask.
struct SourceLine<'a> {
    text: &'a str,
    content: Range<usize>,
    hidden: &'a [Range<usize>],
}

impl SourceLine<'_> {
    /// Appends the line to `out`, with hidden ranges masked, and cut around `focus` if it is too wide. Returns where
    /// each part went.
    fn segments(&self, focus: usize, out: &mut String) -> Vec<Segment> {
        let window = self.window(focus);
        // An empty first segment gives marks a position even on an empty line.
        let mut segments = vec![Segment {
            source_range: self.content.start..self.content.start,
            excerpt_range: out.len()..out.len(),
            is_verbatim: true,
        }];
        if self.content.start < window.start {
            push_replacement(&mut segments, self.content.start..window.start, ELLIPSIS, out);
        }
        let mut offset = window.start;
        while offset < window.end {
            let glyph = self.glyph_after(offset);
            let range = offset..glyph.end.min(window.end);
            offset = range.end;
            if glyph.hidden {
                push_replacement(&mut segments, range, MASK, out);
            } else {
                push_verbatim(&mut segments, range, self.text, out);
            }
        }
        if window.end < self.content.end {
            push_replacement(&mut segments, window.end..self.content.end, ELLIPSIS, out);
        }
        segments
    }

    /// The part of the line that is shown.
    fn window(&self, focus: usize) -> Range<usize> {
        if self.walk_forward(self.content.start, MAX_LINE_WIDTH) == self.content.end {
            return self.content.clone();
        }
        let start = self.walk_back(focus, CONTEXT_COLUMNS);
        let end = self.walk_forward(start, MAX_LINE_WIDTH);
        // At the end of a line, there is room for more of the text before it.
        if end == self.content.end { self.walk_back(end, MAX_LINE_WIDTH)..end } else { start..end }
    }

    /// The last byte that is at most `columns` after `from`.
    fn walk_forward(&self, from: usize, columns: usize) -> usize {
        let mut offset = from;
        let mut width = 0;
        while offset < self.content.end {
            let glyph = self.glyph_after(offset);
            width += glyph.width;
            if width > columns {
                break;
            }
            offset = glyph.end;
        }
        offset
    }

    /// The first byte that is at most `columns` before `from`.
    fn walk_back(&self, from: usize, columns: usize) -> usize {
        let mut offset = from;
        let mut width = 0;
        while offset > self.content.start {
            let glyph = self.glyph_before(offset);
            width += glyph.width;
            if width > columns {
                break;
            }
            offset = glyph.start;
        }
        offset
    }

    fn glyph_after(&self, offset: usize) -> Glyph {
        let next = self.hidden.partition_point(|hidden| hidden.end <= offset);
        match self.hidden.get(next) {
            Some(hidden) if hidden.start <= offset => self.mask_glyph(hidden),
            _ => {
                let c = self.text[offset..].chars().next().unwrap_or(' ');
                Glyph {
                    start: offset,
                    end: (offset + c.len_utf8()).min(self.content.end),
                    width: width(c),
                    hidden: false,
                }
            }
        }
    }

    fn glyph_before(&self, offset: usize) -> Glyph {
        let next = self.hidden.partition_point(|hidden| hidden.end < offset);
        match self.hidden.get(next) {
            Some(hidden) if hidden.start < offset => self.mask_glyph(hidden),
            _ => {
                let c = self.text[..offset].chars().next_back().unwrap_or(' ');
                Glyph {
                    start: offset - c.len_utf8().min(offset),
                    end: offset,
                    width: width(c),
                    hidden: false,
                }
            }
        }
    }

    fn mask_glyph(&self, hidden: &Range<usize>) -> Glyph {
        Glyph {
            start: hidden.start.max(self.content.start),
            end: hidden.end.min(self.content.end),
            width: MASK.chars().count(),
            hidden: true,
        }
    }
}

/// The smallest unit that truncation keeps or drops: a character, or a whole masked range.
struct Glyph {
    start: usize,
    end: usize,
    width: usize,
    hidden: bool,
}

fn width(c: char) -> usize {
    match c {
        '\t' => TAB_WIDTH,
        // Control characters are shown as symbols of one column.
        c => c.width().unwrap_or(1),
    }
}

fn push_replacement(segments: &mut Vec<Segment>, from: Range<usize>, replacement: &str, out: &mut String) {
    let start = out.len();
    out.push_str(replacement);
    segments.push(Segment { source_range: from, excerpt_range: start..out.len(), is_verbatim: false });
}

fn push_verbatim(segments: &mut Vec<Segment>, from: Range<usize>, text: &str, out: &mut String) {
    out.push_str(&text[from.clone()]);
    match segments.last_mut() {
        Some(last) if last.is_verbatim && last.source_range.end == from.start => {
            last.source_range.end = from.end;
            last.excerpt_range.end = out.len();
        }
        _ => segments.push(Segment {
            excerpt_range: out.len() - from.len()..out.len(),
            source_range: from,
            is_verbatim: true,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Sources;

    fn excerpt(text: &str, marks: &[Range<usize>], hidden: &[Range<usize>]) -> Excerpt {
        let mut sources = Sources::default();
        let id = sources.add("a.toml", text);
        Excerpt::new(sources.get(id), marks, hidden)
    }

    #[test]
    fn marks_move_with_the_text_around_a_hidden_range() {
        // a = "secret" b
        let before = 0..1;
        let secret = 5..11;
        let after = 13..14;
        let within = 7..8;
        let marks = [before, secret.clone(), after, within];
        let shown = excerpt("a = \"secret\" b\r\n", &marks, &[secret]);
        assert_eq!(shown.text, "a = \"•••\" b\n");
        let marked: Vec<&str> = shown.marks.iter().map(|mark| &shown.text[mark.clone()]).collect();
        assert_eq!(marked, ["a", "•••", "b", "•••"]);
    }

    #[test]
    fn lines_that_are_not_shown_are_empty() {
        let text = (1..=40).map(|n| format!("line {n}")).collect::<Vec<_>>().join("\n");
        let offset = |needle: &str| text.find(needle).map_or(0..0, |start| start..start + needle.len());
        let shown = excerpt(&text, &[offset("line 30"), offset("line 10")], &[]);
        assert_eq!(shown.first_line, 10);
        let lines: Vec<&str> = shown.text.lines().collect();
        assert_eq!((lines[0], lines[1], lines[2], lines[20]), ("line 10", "line 11", "", "line 30"));
        assert_eq!(&shown.text[shown.marks[0].clone()], "line 30");
    }

    #[test]
    fn a_line_is_cut_only_when_it_is_too_wide() {
        let whole = "x".repeat(MAX_LINE_WIDTH);
        assert_eq!(excerpt(&whole, &[0..1, 9..10], &[]).text, format!("{whole}\n"));
        let wide = "漢".repeat(MAX_LINE_WIDTH / 2 + 1);
        assert_eq!(
            excerpt(&wide, &[0..3, 3..6], &[]).text,
            format!("{}…\n", "漢".repeat(MAX_LINE_WIDTH / 2))
        );
    }
}
