//! Parses a whole redis.conf into lines, and keeps every byte of it.

use std::borrow::Cow;

use super::{Arg, split_args};
use crate::text::lines::{find_nul, lines, trim};
use crate::text::{ByteRange, SyntaxError, SyntaxErrorKind};

/// Characters that servers trim from both ends of a line first.
const TRIMMED: &[u8] = b" \t\r\n";

/// A losslessly parsed configuration file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfDoc {
    text: Vec<u8>,
    lines: Vec<ConfLine>,
}

/// One line, including its line break.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfLine {
    pub span: ByteRange,
    /// The line without its line break and surrounding whitespace.
    pub content: ByteRange,
    pub kind: ConfLineKind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfLineKind {
    Blank,
    /// A comment: its first character after whitespace is `#`.
    Comment,
    Directive(ConfDirective),
    /// A line that servers reject.
    Invalid(SyntaxError),
}

/// A directive as written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfDirective {
    pub name: Arg,
    pub args: Vec<Arg>,
}

impl ConfDirective {
    /// The name in lower case: servers ignore the case.
    pub fn lowercase_name(&self) -> Cow<'_, str> {
        match self.name.to_string_lossy() {
            Cow::Borrowed(name) if !name.bytes().any(|byte| byte.is_ascii_uppercase()) => Cow::Borrowed(name),
            name => Cow::Owned(name.to_ascii_lowercase()),
        }
    }

    /// The name in lower case, with the second word of a Sentinel directive: `sentinel monitor`.
    pub fn setting_name(&self) -> String {
        match self.args.first() {
            Some(word) if self.has_name("sentinel") => {
                format!("sentinel {}", word.to_string_lossy().to_ascii_lowercase())
            }
            _ => self.lowercase_name().into_owned(),
        }
    }

    /// Whether this is the directive `name` (case-insensitive).
    pub fn has_name(&self, name: &str) -> bool {
        self.name.value.eq_ignore_ascii_case(name.as_bytes())
    }

    /// From the name to the last argument.
    pub fn span(&self) -> ByteRange {
        self.args.last().map_or(self.name.span, |last| self.name.span.to(last.span))
    }
}

impl ConfDoc {
    /// Reads a file. This never fails: lines that servers reject are [`ConfLineKind::Invalid`].
    ///
    /// Lines can have any length: servers read them in pieces of 1024 bytes, but join them.
    pub fn parse(text: impl Into<Vec<u8>>) -> Self {
        let text = text.into();
        let lines = lines(&text).into_iter().map(|span| read_line(&text, span)).collect();
        Self { text, lines }
    }

    pub fn lines(&self) -> &[ConfLine] {
        &self.lines
    }

    /// The file, byte for byte.
    pub fn to_bytes(&self) -> &[u8] {
        &self.text
    }

    pub fn bytes(&self, span: ByteRange) -> &[u8] {
        span.slice(&self.text)
    }

    /// The directives, each with the index of its line.
    pub fn directives(&self) -> impl Iterator<Item = (usize, &ConfDirective)> {
        self.lines.iter().enumerate().filter_map(|(index, line)| match &line.kind {
            ConfLineKind::Directive(directive) => Some((index, directive)),
            _ => None,
        })
    }

    /// The directive on line `index`.
    pub fn directive(&self, index: usize) -> Option<&ConfDirective> {
        match &self.lines.get(index)?.kind {
            ConfLineKind::Directive(directive) => Some(directive),
            _ => None,
        }
    }

    /// All lines that servers reject. A server itself only reports the first.
    pub fn errors(&self) -> impl Iterator<Item = &SyntaxError> {
        self.lines.iter().filter_map(|line| match &line.kind {
            ConfLineKind::Invalid(error) => Some(error),
            _ => None,
        })
    }
}

fn read_line(text: &[u8], span: ByteRange) -> ConfLine {
    let content = trim(text, span, TRIMMED);
    ConfLine { span, content, kind: read_kind(text, span, content) }
}

fn read_kind(text: &[u8], span: ByteRange, content: ByteRange) -> ConfLineKind {
    // A NUL byte matters anywhere in the line, even in a comment: servers lose the text after it, including the line
    // break, so the next line continues this one.
    if let Some(nul_range) = find_nul(text, span) {
        return ConfLineKind::Invalid(SyntaxError::new(nul_range, SyntaxErrorKind::Nul));
    }
    let bytes = content.slice(text);
    if bytes.starts_with(b"#") {
        return ConfLineKind::Comment;
    }
    match split_args(bytes, content.start) {
        Err(error) => ConfLineKind::Invalid(error),
        Ok(args) => {
            let mut args = args.into_iter();
            match args.next() {
                None => ConfLineKind::Blank,
                Some(name) => ConfLineKind::Directive(ConfDirective { name, args: args.collect() }),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const MIXED: &[u8] = b"# note\r\n\r\n\tPort  6379 \r\nsave \"900 1\"\x0c\r\nbad \"x\r\n  # c\r\nlast 1";

    fn keys(doc: &ConfDoc) -> Vec<String> {
        doc.directives().map(|(_, directive)| directive.lowercase_name().into_owned()).collect()
    }

    #[test]
    fn every_kind_of_line_is_kept() {
        let doc = ConfDoc::parse(MIXED);
        assert_eq!(doc.to_bytes(), MIXED);
        let kinds: String = doc
            .lines()
            .iter()
            .map(|line| match line.kind {
                ConfLineKind::Blank => 'b',
                ConfLineKind::Comment => 'c',
                ConfLineKind::Directive(_) => 'd',
                ConfLineKind::Invalid(_) => '!',
            })
            .collect();
        assert_eq!(kinds, "cbdd!cd");
        assert_eq!(keys(&doc), ["port", "save", "last"]);
        let (_, port) = doc.directives().next().unwrap();
        assert_eq!(port.name.value, b"Port");
        assert!(port.has_name("pORT"));
        assert_eq!(doc.bytes(port.span()), b"Port  6379");
    }

    #[test]
    fn errors_are_collected_from_all_lines() {
        let doc = ConfDoc::parse("a \"\nb 1\nc 'x'y\nd \0\n");
        let syntax_errors: Vec<_> = doc.errors().map(|error| error.kind).collect();
        assert_eq!(
            syntax_errors,
            [SyntaxErrorKind::UnclosedQuote, SyntaxErrorKind::TextAfterQuote, SyntaxErrorKind::Nul]
        );
        assert_eq!(doc.errors().next().unwrap().span, ByteRange::new(2, 3));
    }

    #[test]
    fn a_hash_is_a_comment_only_at_the_start() {
        let doc = ConfDoc::parse("port 1 # no\n");
        assert_eq!(doc.directives().next().unwrap().1.args.len(), 3);
    }

    #[test]
    fn nul_in_a_comment_is_an_error_too() {
        assert_eq!(ConfDoc::parse("# a\0b\nport 1\n").errors().count(), 1);
    }

    #[test]
    fn long_lines_are_one_line() {
        let long = format!("requirepass {}\nport 1\n", "x".repeat(5000));
        let doc = ConfDoc::parse(long.as_str());
        assert_eq!(doc.directives().next().unwrap().1.args[0].value.len(), 5000);
        assert_eq!(doc.lines().len(), 2);
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_round_trip(text in proptest::collection::vec(any::<u8>(), 0..200)) {
            let doc = ConfDoc::parse(text.clone());
            prop_assert_eq!(doc.to_bytes(), &text[..]);
            let joined: Vec<u8> = doc.lines().iter().flat_map(|line| doc.bytes(line.span).to_vec()).collect();
            prop_assert_eq!(joined, text);
        }

    }
}
