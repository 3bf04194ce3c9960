//! Resolves an [`Edit`] to a byte range of a TOML layer and its replacement.
//!
//! `toml_edit` locates the entries, but the text is spliced instead of printed from its document: printing would drop
//! CRLF line endings and regroup dotted keys, and reports need the ranges anyway.

use std::ops::Range;
use std::path::Path;

use toml_edit::visit::{self, Visit};
use toml_edit::{Array, Document, InlineTable, Key, RawString, Table, Value};

use crate::{Edit, Source, SourceId, Sources};

/// Replacement text for a byte range of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TextEdit {
    pub source: SourceId,
    pub range: Range<usize>,
    pub text: String,
}

/// Returns `None` if an insertion or removal points at neither a key-value pair nor an array item. In a JSON layer, the
/// only possible edit is to replace one JSON value with another.
pub fn resolve(edit: &Edit, sources: &Sources) -> Option<TextEdit> {
    let span = edit.span();
    let source = sources.get(span.source);
    if is_json(source) && !replaces_with_json_value(edit) {
        return None;
    }
    let locate = || Element::find(&source.text, span.range());
    let (range, text) = match edit {
        Edit::Replace { text, .. } => (span.range(), text.clone()),
        Edit::Remove { .. } => (locate()?.removal(&source.text), String::new()),
        Edit::Insert { key, value, .. } => {
            locate()?.insertion(&source.text, span.range().start, &format!("{key} = {value}"))
        }
    };
    Some(TextEdit { source: span.source, range, text })
}

fn replaces_with_json_value(edit: &Edit) -> bool {
    let Edit::Replace { text, .. } = edit else { return false };
    serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok()
}

/// A key-value pair or an array item.
struct Element {
    range: Range<usize>,
    /// In an array or inline table: `range` extended over one adjacent comma.
    with_separator: Option<Range<usize>>,
}

impl Element {
    /// The element whose key or item is at `target`. The only item of an array selects the array's key-value pair.
    fn find(text: &str, target: Range<usize>) -> Option<Self> {
        let document = Document::parse(text).ok()?;
        let mut finder = ElementFinder { text, target, found: None };
        finder.visit_table(document.as_table());
        finder.found
    }

    /// An element on lines of its own is removed with those lines, including its trailing comment.
    fn removal(self, text: &str) -> Range<usize> {
        let range = self.with_separator.unwrap_or(self.range);
        let lines = enclosing_lines(text, &range);
        let before = text[lines.start..range.start].trim();
        let after = text[range.end..lines.end].trim();
        if before.is_empty() && (after.is_empty() || after.starts_with('#')) { lines } else { range }
    }

    /// Where to insert which text to add `pair` after this element. `key_start` is where the last part of the
    /// element's key begins: what comes before it (indentation, or the `a.b.` of a dotted key) is repeated.
    fn insertion(self, text: &str, key_start: usize, pair: &str) -> (Range<usize>, String) {
        let prefix = &text[self.range.start..key_start];
        if self.with_separator.is_some() {
            return (self.range.end..self.range.end, format!(", {prefix}{pair}"));
        }
        let end = text[self.range.end..].find(['\r', '\n']).map_or(text.len(), |n| self.range.end + n);
        let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
        (end..end, format!("{newline}{prefix}{pair}"))
    }
}

struct ElementFinder<'a> {
    text: &'a str,
    target: Range<usize>,
    found: Option<Element>,
}

impl ElementFinder<'_> {
    /// Whether the target is this key or its array's only item. An array item has no key, and must be the target itself.
    fn is_target(&self, key: Option<&Key>, value: &Value) -> bool {
        let target = Some(self.target.clone());
        let Some(key) = key else { return value.span() == target };
        let only_item = value.as_array().filter(|array| array.len() == 1).and_then(|array| array.get(0));
        key.span() == target || only_item.and_then(Value::span) == target
    }

    /// The position of the comma that follows a value. `None` if it has none.
    fn comma_after(&self, value: &Value) -> Option<usize> {
        let end = value.decor().suffix().and_then(RawString::span).or(value.span())?.end;
        self.text[end..].starts_with(',').then_some(end)
    }

    fn find_in_table(&self, table: &Table) -> Option<Element> {
        let mut pairs = table.get_values().into_iter();
        let (path, value) = pairs.find(|(path, value)| self.is_target(path.last().copied(), value))?;
        let start = enclosing_lines(self.text, &path.last()?.span()?).start;
        Some(Element { range: start..value.span()?.end, with_separator: None })
    }

    /// Searches the comma-separated elements of an array or inline table.
    fn find_in_brackets(
        &self,
        brackets: Option<Range<usize>>,
        mut elements: Vec<(Option<&Key>, &Value)>,
    ) -> Option<Element> {
        let brackets = brackets?;
        elements.sort_by_key(|(_, value)| value.span().map(|span| span.start));
        let index = elements.iter().position(|(key, value)| self.is_target(*key, value))?;
        let (key, value) = elements[index];

        // The element starts after the previous comma or the opening bracket, and after any whitespace and comments.
        let previous_comma = elements[..index].last().and_then(|(_, value)| self.comma_after(value));
        let delimiter = previous_comma.unwrap_or(brackets.start);
        let padding = key.map_or(value.decor(), Key::leaf_decor).prefix().and_then(RawString::span);
        let range = padding.map_or(delimiter + 1, |padding| padding.end)..value.span()?.end;

        // Take the comma after the element, with its spaces. The last element may have none, and takes the one before
        // it.
        let with_separator = if let Some(comma) = self.comma_after(value) {
            let after_spaces = self.text[comma + 1..].trim_start_matches([' ', '\t']);
            range.start..self.text.len() - after_spaces.len()
        } else if self.text[delimiter..range.start].contains('#')
            || self.text[range.end..brackets.end].contains('\n')
        {
            // Leave the previous comma as a trailing comma, to keep comments and one-per-line layouts intact.
            range.clone()
        } else if let Some(comma) = previous_comma {
            comma..range.end
        } else {
            // It is the only element, so the spaces inside the brackets go too.
            brackets.start + 1..brackets.end - 1
        };
        Some(Element { range, with_separator: Some(with_separator) })
    }
}

/// The outermost match wins: `get_values` already includes the pairs under dotted keys.
impl<'doc> Visit<'doc> for ElementFinder<'_> {
    fn visit_table(&mut self, table: &'doc Table) {
        self.found = self.found.take().or_else(|| self.find_in_table(table));
        visit::visit_table(self, table);
    }

    fn visit_inline_table(&mut self, table: &'doc InlineTable) {
        let pairs = table.get_values().into_iter().map(|(path, value)| (path.last().copied(), value));
        self.found = self.found.take().or_else(|| self.find_in_brackets(table.span(), pairs.collect()));
        visit::visit_inline_table(self, table);
    }

    fn visit_array(&mut self, array: &'doc Array) {
        let items = array.iter().map(|item| (None, item));
        self.found = self.found.take().or_else(|| self.find_in_brackets(array.span(), items.collect()));
        visit::visit_array(self, array);
    }
}

/// Extends `range` to whole lines, including the final line break.
fn enclosing_lines(text: &str, range: &Range<usize>) -> Range<usize> {
    let start = text[..range.start].rfind('\n').map_or(0, |newline| newline + 1);
    start..text[range.end..].find('\n').map_or(text.len(), |newline| range.end + newline + 1)
}

pub fn is_json(source: &Source) -> bool {
    Path::new(&source.name).extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Span;

    fn span_of(sources: &Sources, id: SourceId, needle: &str) -> Span {
        let start = sources.get(id).text.find(needle).unwrap();
        Sources::span(id, start..start + needle.len())
    }

    fn edited(name: &str, text: &str, edit: impl Fn(&Sources, SourceId) -> Edit) -> Option<String> {
        let mut sources = Sources::default();
        let id = sources.add(name, text);
        let change = resolve(&edit(&sources, id), &sources)?;
        let mut new = text.to_owned();
        new.replace_range(change.range, &change.text);
        Some(new)
    }

    /// `text` without the element whose key or value is the first `needle`.
    fn removed(text: &str, needle: &str) -> Option<String> {
        edited("a.toml", text, |sources, id| Edit::Remove { span: span_of(sources, id, needle) })
    }

    fn inserted(name: &str, text: &str, beside: &str) -> Option<String> {
        edited(name, text, |sources, id| Edit::Insert {
            beside: span_of(sources, id, beside),
            key: "new".to_owned(),
            value: "\"x\"".to_owned(),
        })
    }

    #[track_caller]
    fn assert_removal(text: &str, needle: &str, expected: &str) {
        assert_eq!(removed(text, needle).as_deref(), Some(expected), "{text}");
    }

    #[track_caller]
    fn assert_insertion(text: &str, beside: &str, expected: &str) {
        assert_eq!(inserted("a.toml", text, beside).as_deref(), Some(expected), "{text}");
    }

    #[test]
    fn removing_an_entry_removes_its_lines_only() {
        assert_removal("# c\na = 1 # gone\n\nb = 2\n", "a", "# c\n\nb = 2\n");
        assert_removal("\tb.c . \"d.e\".x = [ # open\n  1,\n] # shut\r\ny = 1\r\n", "x", "y = 1\r\n");
        assert_removal("[t]\nx = \"\"\"\n a = 1\n\"\"\"\n[u]\n", "x", "[t]\n[u]\n");
        assert_removal("x = 1", "x", "");
        assert_removal("x = { a = 1 }\ny = 2\n", "x", "y = 2\n");
    }

    #[test]
    fn removing_from_an_inline_table_removes_one_comma() {
        assert_removal("t = { a = 1, b.c = 2, d = 3 } # c\n", "c", "t = { a = 1, d = 3 } # c\n");
        assert_removal("t = { a = 1, d = 3 }\n", "d", "t = { a = 1 }\n");
        assert_removal("t = { a = 1, d = 3 }\n", "a", "t = { d = 3 }\n");
        assert_removal("t={b.x=1,a=2,b.y=3}", "y", "t={b.x=1,a=2}");
        assert_removal("t = { b.x = 1 , a = 2, b.y = 3 }", "x", "t = { a = 2, b.y = 3 }");
        assert_removal("t = {\n  a = 1, # 1\n  b.x = 2, # 2\n}", "x", "t = {\n  a = 1, # 1\n}");
        assert_removal("t = { d = 3 }\n", "d", "t = {}\n");
    }

    #[test]
    fn removing_the_last_item_removes_the_list() {
        assert_removal("unset = [\"a\", \"b\"] # c\n", "\"a\"", "unset = [\"b\"] # c\n");
        assert_removal("unset = [\"a\", \"b\"] # c\n", "\"b\"", "unset = [\"a\"] # c\n");
        assert_removal("unset = [\"a\"] # c\nx = 1\n", "\"a\"", "x = 1\n");
        assert_removal("t = { unset = [\"a\"], x = 1 }\n", "\"a\"", "t = { x = 1 }\n");
        let lines = "l = [\n  \"a\", # one\n  # two, or so:\n  \"b\" # b\n]\n";
        assert_removal(lines, "\"a\"", "l = [\n  # two, or so:\n  \"b\" # b\n]\n");
        assert_removal("l = [\n  \"a\",\n  \"b\",\n]\n", "\"b\"", "l = [\n  \"a\",\n]\n");
        assert_removal("l = [\n  \"a\", # one,\n  \"b\"\n]\n", "\"b\"", "l = [\n  \"a\", # one,\n]\n");
        assert_removal(lines, "\"b\"", "l = [\n  \"a\", # one\n  # two, or so:\n]\n");
    }

    #[test]
    fn tables_with_headers_are_not_removed() {
        assert_eq!(removed("[a.b]\nx = 1\n", "b"), None);
        assert_eq!(removed("a.b.c = 1\n", "b"), None);
    }

    #[test]
    fn toml_syntax_is_not_written_to_json() {
        let replace = |text: &str| {
            edited("a.json", r#"{"a": 1}"#, |sources, id| Edit::Replace {
                span: span_of(sources, id, "\"a\""),
                text: text.to_owned(),
            })
        };
        assert_eq!(replace("b"), None);
        assert_eq!(replace("\"b\"").as_deref(), Some(r#"{"b": 1}"#));
        assert_eq!(inserted("a.json", r#"{"a": 1}"#, "\"a\""), None);
    }

    #[test]
    fn a_new_entry_follows_the_layout_of_the_previous_one() {
        assert_insertion("[t]\n  x = 1 # c\r\ny = 2\n", "x", "[t]\n  x = 1 # c\r\n  new = \"x\"\r\ny = 2\n");
        assert_insertion("c.d.x = 1", "x", "c.d.x = 1\nc.d.new = \"x\"");
        assert_insertion("t = { x = 1 }\n", "x", "t = { x = 1, new = \"x\" }\n");
        assert_eq!(inserted("a.toml", "[t]\nx = 1\n", "t"), None);
    }
}
