//! A YAML tree whose scalars know where they were written. Aliases and merge keys are resolved.
//!
//! The goal is to see what Docker, kubectl and Helm see, so this follows their Go parsers where those differ from the
//! YAML standard.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use cachewright_diagnostic::{Diagnostic, Diagnostics, MappedText, Span, builtin};
use granit_parser::{Event, Options, Parser, ScalarStyle, Tag};

/// Limits a document with its aliases expanded, so that readers can walk it. A value takes about 300 bytes.
const MAX_NODES: usize = 400_000;
const MAX_DEPTH: usize = 100;
/// Limits the calls of [`repair`], because the file is parsed again after each one.
const MAX_REPAIRS: usize = 32;
/// The Go parsers follow YAML 1.1, where these end a line, and so a comment.
const UNICODE_LINE_BREAKS: [char; 3] = ['\u{85}', '\u{2028}', '\u{2029}'];

/// Cheap to clone. Indexing with a missing key gives null.
#[derive(Debug, Clone, Default)]
pub struct Yaml {
    pub value: YamlValue,
    /// A scalar with its quotes, or the first token of a collection.
    pub span: Span,
    /// A local tag without its `!`, such as Compose's `reset`.
    pub tag: Option<Arc<str>>,
}

#[derive(Debug, Clone, Default)]
pub enum YamlValue {
    #[default]
    Null,
    /// Numbers and booleans stay text.
    Scalar(MappedText),
    Sequence(Arc<[Yaml]>),
    /// Keys are unique, and in the order of the file.
    Mapping(Arc<[(MappedText, Yaml)]>),
}

/// The parser's own messages are not used, because they quote text that may be a password.
#[derive(Debug, Clone, Copy, thiserror::Error)]
pub enum YamlError {
    #[error("it is not valid YAML")]
    Syntax(Span),
    #[error("with its aliases expanded, it exceeds the limit of {MAX_NODES} values or {MAX_DEPTH} levels")]
    TooLarge(Span),
}

impl Yaml {
    /// Parses every document of a stream. After a syntax error that the Go parsers tolerate, it repairs the text and
    /// tries again.
    pub fn parse(text: &MappedText) -> Result<Vec<Yaml>, YamlError> {
        let mut text = with_plain_line_breaks(text);
        let mut repairs = 0;
        loop {
            match Self::parse_strictly(&text)? {
                Ok(documents) => return Ok(documents),
                Err(offset) => {
                    let error = YamlError::Syntax(text.slice(offset..offset + 1).span());
                    if repairs == MAX_REPAIRS {
                        return Err(error);
                    }
                    repairs += 1;
                    text = repair(&text, offset).ok_or(error)?;
                }
            }
        }
    }

    /// The inner error is the offset of a syntax error, which may be repairable. The outer one is final.
    fn parse_strictly(text: &MappedText) -> Result<Result<Vec<Yaml>, usize>, YamlError> {
        let mut options = Options::default();
        // As in the Go parser that Docker and Kubernetes use.
        options.block_scalar_eof_without_line_feed = true;
        // Compose resolves `<<` differently, and only these top-level keys tell that a file is for Compose.
        let is_compose =
            text.lines().any(|line| line.starts_with("services:") || line.starts_with("include:"));
        let mut builder = TreeBuilder { merges_in_order: !is_compose, ..TreeBuilder::default() };
        for event in Parser::new_from_str_with_options(text, options) {
            let (event, position) = match event {
                Ok(event) => event,
                Err(error) => return Ok(Err(error.marker().byte_offset().unwrap_or_default())),
            };
            builder.handle(&event, &text.slice(position.byte_range().unwrap_or_default()))?;
        }
        Ok(Ok(builder.documents))
    }

    /// Like [`Self::parse`], but an error becomes a diagnostic.
    pub fn parse_or_report(text: &MappedText, diagnostics: &mut Diagnostics) -> Vec<Yaml> {
        Self::parse(text).unwrap_or_else(|error| {
            let (rule, span) = match error {
                YamlError::Syntax(span) => (builtin::SYNTAX, span),
                YamlError::TooLarge(span) => (builtin::PARTLY_CHECKED, span),
            };
            diagnostics.push(Diagnostic::new(rule, span, format!("cannot check this file: {error}")));
            Vec::new()
        })
    }

    /// Another value with the same span and tag.
    #[must_use]
    pub fn with_value(&self, value: YamlValue) -> Yaml {
        Yaml { value, span: self.span, tag: self.tag.clone() }
    }

    /// Replaces every scalar except the keys.
    pub fn try_map_scalars<E>(&self, map: &impl Fn(&MappedText) -> Result<MappedText, E>) -> Result<Yaml, E> {
        let map_entry = |(key, value): &(MappedText, Yaml)| Ok((key.clone(), value.try_map_scalars(map)?));
        Ok(self.with_value(match &self.value {
            YamlValue::Null => YamlValue::Null,
            YamlValue::Scalar(text) => YamlValue::Scalar(map(text)?),
            YamlValue::Sequence(items) => YamlValue::Sequence(
                items.iter().map(|item| item.try_map_scalars(map)).collect::<Result<_, E>>()?,
            ),
            YamlValue::Mapping(entries) => {
                YamlValue::Mapping(entries.iter().map(map_entry).collect::<Result<_, E>>()?)
            }
        }))
    }

    /// The number of values in this tree, with aliases expanded.
    pub fn node_count(&self) -> usize {
        let children = self.items().iter().chain(self.entries().iter().map(|(_, value)| value));
        1 + children.map(Yaml::node_count).sum::<usize>()
    }

    /// The value of `key`, where a scalar is short for a mapping with only this key.
    pub fn shorthand_for(&self, key: &str) -> &Yaml {
        if self.text().is_some() { self } else { &self[key] }
    }

    /// The items of a sequence, or a scalar alone.
    pub fn one_or_many(&self) -> &[Yaml] {
        if self.text().is_some() { std::slice::from_ref(self) } else { self.items() }
    }

    pub fn is_null(&self) -> bool {
        matches!(self.value, YamlValue::Null)
    }

    pub fn text(&self) -> Option<&MappedText> {
        if let YamlValue::Scalar(text) = &self.value { Some(text) } else { None }
    }

    pub fn as_str(&self) -> Option<&str> {
        self.text().map(MappedText::as_str)
    }

    /// Accepts the spellings of YAML 1.1.
    pub fn is_true(&self) -> bool {
        self.as_str()
            .is_some_and(|text| ["true", "yes", "on"].iter().any(|word| text.eq_ignore_ascii_case(word)))
    }

    /// Empty unless it is a sequence.
    pub fn items(&self) -> &[Yaml] {
        if let YamlValue::Sequence(items) = &self.value { items } else { &[] }
    }

    /// Empty unless it is a mapping.
    pub fn entries(&self) -> &[(MappedText, Yaml)] {
        if let YamlValue::Mapping(entries) = &self.value { entries } else { &[] }
    }
}

impl std::ops::Index<&str> for Yaml {
    type Output = Yaml;

    fn index(&self, key: &str) -> &Yaml {
        static NULL: LazyLock<Yaml> = LazyLock::new(Yaml::default);
        self.entries().iter().find(|(name, _)| name.as_str() == key).map_or(&NULL, |(_, value)| value)
    }
}

/// Replaces [`UNICODE_LINE_BREAKS`] with `\n`.
fn with_plain_line_breaks(text: &MappedText) -> MappedText {
    if !text.contains(UNICODE_LINE_BREAKS) {
        return text.clone();
    }
    let mut plain = text.slice(0..0);
    for piece in text.split_inclusive(UNICODE_LINE_BREAKS) {
        let (line, line_break) = piece.split_at(piece.trim_end_matches(UNICODE_LINE_BREAKS).len());
        plain.push(&text.slice_ref(line));
        if !line_break.is_empty() {
            plain.push(&text.slice_ref(line_break).with_text("\n"));
        }
    }
    plain
}

/// Rewrites what is not YAML but is accepted by the Go parser: a comment without a space before it, and `[a, -]`.
fn repair(text: &MappedText, offset: usize) -> Option<MappedText> {
    let replacement = match text.as_bytes().get(offset..)? {
        [b'#', ..] => " #",
        [b'-', b',' | b']', ..] => "'-'",
        _ => return None,
    };
    let replacement = text.slice(offset..offset + 1).with_text(replacement);
    Some([text.slice(0..offset), replacement, text.slice(offset + 1..text.len())].into_iter().collect())
}

/// A node with its size and depth once aliases are expanded.
#[derive(Clone, Default)]
struct Subtree {
    root: Yaml,
    nodes: usize,
    depth: usize,
}

/// A sequence or a mapping whose end has not been parsed yet.
#[derive(Default)]
struct OpenCollection {
    tree: Subtree,
    /// 0 if it has no anchor.
    anchor: usize,
    /// In a mapping, keys and values alternate.
    children: Vec<Yaml>,
}

/// Builds trees from the events of the parser.
#[derive(Default)]
struct TreeBuilder {
    /// Whether `<<` replaces the keys before it, as in kubectl and Helm. In Compose, it only adds missing ones.
    merges_in_order: bool,
    documents: Vec<Yaml>,
    anchors: BTreeMap<usize, Subtree>,
    /// The innermost collection is last.
    open: Vec<OpenCollection>,
}

impl TreeBuilder {
    /// Handles one event, whose source text is `written`. The start of a collection only opens it. A scalar, an alias
    /// or the end of a collection completes a node, which is added to the open collection around it.
    fn handle(&mut self, event: &Event<'_>, written: &MappedText) -> Result<(), YamlError> {
        let tag = event.tag().filter(|tag| tag.is_custom()).map(Tag::suffix).map(Arc::from);
        let mut tree =
            Subtree { root: Yaml { value: YamlValue::Null, span: written.span(), tag }, nodes: 1, depth: 1 };
        let mut anchor = event.anchor_id().unwrap_or_default();
        match event {
            Event::Scalar { value, style: ScalarStyle::Plain { .. }, .. }
                if matches!(&**value, "" | "~" | "null" | "Null" | "NULL") => {}
            Event::Scalar { value, .. } => tree.root.value = YamlValue::Scalar(written.align(value)),
            Event::Alias { anchor_id, .. } => tree = self.anchors.get(anchor_id).cloned().unwrap_or(tree),
            Event::SequenceStart { .. } | Event::MappingStart { .. } => {
                self.open.push(OpenCollection { tree, anchor, children: Vec::new() });
                return Ok(());
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => {
                let closed = self.open.pop().unwrap_or_default();
                let children = closed.children;
                tree = closed.tree;
                anchor = closed.anchor;
                tree.root.span = children.first().map_or(tree.root.span, |first| first.span);
                tree.root.value = match event {
                    Event::SequenceEnd { .. } => YamlValue::Sequence(children.into()),
                    _ => mapping(&children, self.merges_in_order),
                };
            }
            _ => return Ok(()),
        }

        self.add_node(tree, anchor, written)
    }

    /// Adds a complete node to the innermost open collection, or as a document if there is none.
    fn add_node(&mut self, tree: Subtree, anchor: usize, written: &MappedText) -> Result<(), YamlError> {
        // The parser numbers anchors from 1.
        if anchor != 0 {
            self.anchors.insert(anchor, tree.clone());
        }
        let Some(OpenCollection { tree: parent, children: siblings, .. }) = self.open.last_mut() else {
            self.documents.push(tree.root);
            return Ok(());
        };
        // An alias shares its subtree and costs nothing here, but readers walk every copy.
        parent.nodes += tree.nodes;
        parent.depth = parent.depth.max(tree.depth + 1);
        siblings.push(tree.root);
        if parent.nodes > MAX_NODES || parent.depth > MAX_DEPTH {
            Err(YamlError::TooLarge(written.span()))
        } else {
            Ok(())
        }
    }
}

/// Pairs alternating keys and values. Of duplicate keys, the last wins. Among the mappings that one `<<`
/// merges, the first wins.
fn mapping(children: &[Yaml], merges_in_order: bool) -> YamlValue {
    let pairs = children.as_chunks::<2>().0.iter().filter_map(|pair| Some((pair[0].text()?, &pair[1])));
    // The first occurrence of a key in this list wins, so it is in reverse order.
    let mut by_priority: Vec<_> = pairs.rev().collect();
    if !merges_in_order {
        // Moves `<<` to the end, where it only adds missing keys.
        by_priority.sort_by_key(|(key, _)| key.as_str() == "<<");
    }
    let mut seen = BTreeSet::new();
    let mut entries = Vec::new();
    let mut merged = Vec::new();
    for (key, value) in by_priority {
        if key.as_str() == "<<" {
            // The value is a list of mappings, or a single mapping.
            let all = value.items().iter().chain([value]).flat_map(Yaml::entries);
            merged.extend(all.filter(|(key, _)| seen.insert(key.as_str())).cloned());
        } else if seen.insert(key.as_str()) {
            entries.push((key.clone(), value.clone()));
        }
    }
    YamlValue::Mapping(entries.into_iter().rev().chain(merged).collect())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use cachewright_diagnostic::Sources;

    use super::*;

    fn parse(text: &str) -> (Result<Vec<Yaml>, YamlError>, Sources) {
        let mut sources = Sources::default();
        let id = sources.add("a.yaml", text);
        (Yaml::parse(&sources.mapped_source(id)), sources)
    }

    #[test]
    fn merged_block_scalars_keep_their_location() {
        let (documents, sources) =
            parse("ä: &base\n  n: 1\n  conf: | # hz\n    hz 10\n\n      port 1\nb: {<<: *base, n: '2'}\n");
        let merged = &documents.unwrap()[0]["b"];
        assert_eq!(merged["n"].as_str(), Some("2"));
        let conf = merged["conf"].text().unwrap();
        let words =
            conf.split_whitespace().map(|word| sources.locate(conf.slice_ref(word).span()).to_string());
        assert_eq!(words.collect::<Vec<_>>(), ["a.yaml:4:5", "a.yaml:4:8", "a.yaml:6:7", "a.yaml:6:12"]);
    }

    #[test]
    fn keys_are_those_that_the_go_parsers_see() {
        for (text, expected) in [
            ("a: 1\n# why\u{85}a: 2\n", "2"),
            ("a: 1\n# why\u{2028}a: 2\n", "2"),
            ("a: 1\n<<: {a: 2}\n", "2"),
            ("a: 1\n<<: {a: 2}\nservices: {}\n", "1"),
        ] {
            assert_eq!(parse(text).0.unwrap()[0]["a"].as_str(), Some(expected), "{text}");
        }
    }

    #[test]
    fn an_alias_bomb_reaches_a_named_limit() {
        let levels: Vec<_> = (0..30).map(|n| format!("- &a{} [*a{n}, *a{n}]\n", n + 1)).collect();
        assert_matches!(parse(&format!("- &a0 x\n{}", levels.concat())).0, Err(YamlError::TooLarge(_)));
    }
}
