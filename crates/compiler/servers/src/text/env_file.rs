//! Files of `NAME="value"` lines: /etc/sysconfig/memcached, /etc/default/*, read by systemd's
//! `EnvironmentFile=` or sourced by sh.
//!
//! Read as systemd reads them (`parse_env_file_internal` in env-file.c); written so that systemd and sh read the
//! same.

use std::fmt;

use super::mapped::MappedBytes;
use super::systemd::split_variable_value;
use super::{ByteRange, SyntaxError, SyntaxErrorKind, TextFormat, Unrepresentable, Word};

/// A losslessly parsed environment file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EnvFile {
    text: Vec<u8>,
    entries: Vec<EnvEntry>,
    errors: Vec<SyntaxError>,
}

/// One variable. If a name is repeated, the last one wins.
#[derive(Clone, PartialEq, Eq)]
pub struct EnvEntry {
    pub name: Word,
    /// The value without its quotes; the span includes them. It can have several lines.
    pub value: Word,
    /// The arguments that systemd splits the value into when `ExecStart=` uses it as `$NAME`, with their spans.
    pub words: Vec<Word>,
}

impl fmt::Debug for EnvEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={:?}", self.name.to_string_lossy(), self.value)
    }
}

impl EnvFile {
    /// Reads a file. This never fails; [`EnvFile::errors`] has ignored lines and unclosed quotes.
    pub fn parse(text: impl Into<Vec<u8>>) -> Self {
        let text = text.into();
        let mut parser = EnvParser { text: &text, pos: 0, entries: Vec::new(), errors: Vec::new() };
        while parser.pos < text.len() {
            parser.read_next();
        }
        let EnvParser { entries, errors, .. } = parser;
        Self { text, entries, errors }
    }

    pub fn entries(&self) -> &[EnvEntry] {
        &self.entries
    }

    /// The last assignment to `name`.
    pub fn get(&self, name: &str) -> Option<&EnvEntry> {
        self.entries.iter().rev().find(|entry| entry.name.value == name.as_bytes())
    }

    /// The file, byte for byte.
    pub fn to_bytes(&self) -> &[u8] {
        &self.text
    }

    pub fn errors(&self) -> &[SyntaxError] {
        &self.errors
    }
}

struct EnvParser<'a> {
    text: &'a [u8],
    pos: usize,
    entries: Vec<EnvEntry>,
    errors: Vec<SyntaxError>,
}

/// Where the parser is within a value.
#[derive(Clone, Copy, PartialEq)]
enum ValueState {
    /// Before a value, or after a closing quote: whitespace is skipped.
    Before,
    /// In unquoted text, where quotes have no special meaning.
    Plain,
    /// After this opening quote.
    Quoted(u8),
}

impl EnvParser<'_> {
    fn peek(&self) -> Option<u8> {
        self.text.get(self.pos).copied()
    }

    /// The position of the next byte that is one of `stops`, or the end of the text.
    fn find_any(&self, stops: &[u8]) -> usize {
        let rest = &self.text[self.pos..];
        self.pos + rest.iter().position(|byte| stops.contains(byte)).unwrap_or(rest.len())
    }

    /// Skips one byte of whitespace or a comment, or reads an assignment.
    fn read_next(&mut self) {
        match self.peek() {
            Some(b' ' | b'\t' | b'\r' | b'\n') => self.pos += 1,
            Some(b'#' | b';') => self.pos = self.find_any(b"\n\r"),
            _ => self.read_assignment(),
        }
    }

    fn read_assignment(&mut self) {
        let start = self.pos;
        self.pos = self.find_any(b"=\n\r");
        let name = self.text[start..self.pos].trim_ascii_end();
        let name = Word::at_offset(name, start);
        if self.peek() != Some(b'=') {
            self.errors.push(SyntaxError::new(name.span, SyntaxErrorKind::NotAnAssignment));
            return;
        }
        self.pos += 1;
        // Read the value even if the name is invalid, so that all of its lines are skipped.
        let (value, span) = self.read_value();
        if !is_name(&name.value) {
            self.errors.push(SyntaxError::new(name.span, SyntaxErrorKind::NotAnAssignment));
            return;
        }
        let words = split_variable_value(&value);
        let value = Word { value: value.bytes().to_vec(), span };
        self.entries.push(EnvEntry { name, value, words });
    }

    /// Reads up to the line break that ends the value. Returns the unquoted value, in which each byte knows its place
    /// in the file, and the span of the whole value.
    ///
    /// Quoted parts and a final unquoted part are joined, without the whitespace around them: `'a' "b" c` is `abc`.
    fn read_value(&mut self) -> (MappedBytes, ByteRange) {
        let mut value = MappedBytes::default();
        let mut state = ValueState::Before;
        // Whitespace after this many bytes is trailing and is removed.
        let mut trimmed_len = 0;
        // The span of the value in the file, without the whitespace around it.
        let mut start = None;
        let mut end = self.pos;
        while let Some(byte) = self.peek() {
            let byte_pos = self.pos;
            let source = ByteRange::new(byte_pos, byte_pos + 1);
            self.pos += 1;
            match (state, byte) {
                (ValueState::Before | ValueState::Plain, b'\n' | b'\r') => break,
                (ValueState::Before, b' ' | b'\t') => continue,
                (ValueState::Before, b'\'' | b'"') => state = ValueState::Quoted(byte),
                (ValueState::Quoted(quote), byte) if byte == quote => state = ValueState::Before,
                (ValueState::Quoted(b'"'), b'\\') => self.read_escape(state, &mut value),
                (ValueState::Before | ValueState::Plain, b'\\') => {
                    self.read_escape(state, &mut value);
                    state = ValueState::Plain;
                }
                (ValueState::Before, _) => {
                    value.push(byte, source);
                    state = ValueState::Plain;
                }
                (ValueState::Plain | ValueState::Quoted(_), _) => value.push(byte, source),
            }

            start = start.or(Some(byte_pos));
            let may_be_trailing_space = state == ValueState::Plain && matches!(byte, b' ' | b'\t');
            if !may_be_trailing_space {
                trimmed_len = value.bytes().len();
                end = self.pos.min(self.text.len());
            }
        }

        value.truncate(trimmed_len);
        let span = ByteRange::new(start.unwrap_or(end), end);
        if let ValueState::Quoted(_) = state {
            self.errors.push(SyntaxError::new(span, SyntaxErrorKind::UnclosedQuote));
        }
        (value, span)
    }

    /// Reads the byte after a backslash, and appends what the two bytes mean to `value`.
    fn read_escape(&mut self, state: ValueState, value: &mut MappedBytes) {
        let source = ByteRange::new(self.pos - 1, self.pos + 1);
        let escaped = self.peek();
        self.pos += 1;
        match escaped {
            // The value continues on the next line.
            Some(b'\n' | b'\r') | None => {}
            // As in sh, only four characters can be escaped in double quotes. Before others, the backslash stays.
            Some(byte) if state == ValueState::Quoted(b'"') && !b"\"\\`$".contains(&byte) => {
                value.push(b'\\', source);
                value.push(byte, source);
            }
            Some(byte) => value.push(byte, source),
        }
    }
}

/// Whether a variable can have this name: letters, digits and `_`, but no digit first.
fn is_name(name: &[u8]) -> bool {
    name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
        && name.first().is_some_and(|first| !first.is_ascii_digit())
}

/// A line `NAME="value"` without a line break, which systemd and sh read in the same way.
///
/// # Errors
/// A name with characters other than letters, digits and `_`, or a value with control characters other than tabs.
/// Line breaks would be possible, but line-based tools would cut the value.
pub fn write_variable(name: &str, value: &str) -> Result<String, Unrepresentable> {
    let unrepresentable = |what, reason| Unrepresentable::new(TextFormat::EnvironmentFile, what, reason);
    if !is_name(name.as_bytes()) {
        return Err(unrepresentable(
            "a variable's name",
            "has characters other than letters, digits and `_`",
        ));
    }
    if let Some(pos) = value.find(|c: char| c.is_control() && c != '\t') {
        return Err(
            unrepresentable("a variable", "contains a line break or another control character").at(pos)
        );
    }
    let mut line = format!("{name}=\"");
    for c in value.chars() {
        if matches!(c, '"' | '\\' | '`' | '$') {
            line.push('\\');
        }
        line.push(c);
    }
    line.push('"');
    Ok(line)
}

/// Formats `NAME="args…"` for use as an unquoted `$NAME` in `ExecStart=`. Unlike sh, systemd honors quotes inside the
/// value, so any argument can be represented.
///
/// # Errors
/// Anything that [`write_variable`] rejects.
pub fn write_args_variable<A: AsRef<str>>(name: &str, args: &[A]) -> Result<String, Unrepresentable> {
    let words: Vec<String> = args.iter().map(|arg| quote_word(arg.as_ref())).collect();
    write_variable(name, &words.join(" "))
}

/// Quotes `arg` if needed, so that systemd reads it as one argument when it expands the variable.
fn quote_word(arg: &str) -> String {
    let special = |c: char| c.is_ascii_whitespace() || matches!(c, '"' | '\'' | '\\');
    if !arg.is_empty() && !arg.contains(special) {
        return arg.to_owned();
    }
    let mut word = String::from("\"");
    for c in arg.chars() {
        if matches!(c, '"' | '\\') {
            word.push('\\');
        }
        word.push(c);
    }
    word.push('"');
    word
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn get(text: &str, name: &str) -> String {
        EnvFile::parse(text).get(name).unwrap().value.to_string_lossy().into_owned()
    }

    #[test]
    fn typical_file() {
        let text =
            "# c\r\nPORT=\"11211\"\r\n; c\nUSER = memcached \n\nOPTIONS=\"-l 127.0.0.1 -o 'a b'\"\nPORT=1";
        let file = EnvFile::parse(text);
        assert_eq!(file.errors(), []);
        assert_eq!(get(text, "PORT"), "1");
        assert_eq!(get(text, "USER"), "memcached");
        let options = file.get("OPTIONS").unwrap();
        let words: Vec<_> = options.words.iter().map(|word| word.to_string_lossy()).collect();
        assert_eq!(words, ["-l", "127.0.0.1", "-o", "a b"]);
        assert_eq!(options.words[1].span.slice(text.as_bytes()), b"127.0.0.1");
        assert_eq!(options.value.span.slice(text.as_bytes()), b"\"-l 127.0.0.1 -o 'a b'\"");
    }

    #[test]
    fn quotes_are_read_like_in_systemd() {
        assert_eq!(get("A='it\\s' \"b\\$\\q\" c \n", "A"), "it\\sb$\\qc");
        assert_eq!(get("A=b\"c\" d\\ \n", "A"), "b\"c\" d ");
        assert_eq!(get("A=a\\\nb\n", "A"), "ab");
        assert_eq!(get("A=\"x\ny\"\n", "A"), "x\ny");
        assert_eq!(get("A=\nB=1", "A"), "");
    }

    #[test]
    fn ignored_lines() {
        let file = EnvFile::parse("-m 64\n1A=2\nB='x\n");
        let syntax_errors: Vec<_> = file.errors().iter().map(|error| error.kind).collect();
        assert_eq!(
            syntax_errors,
            [
                SyntaxErrorKind::NotAnAssignment,
                SyntaxErrorKind::NotAnAssignment,
                SyntaxErrorKind::UnclosedQuote
            ]
        );
    }

    #[test]
    fn writes_valid_values_and_rejects_others() {
        assert_eq!(write_variable("A", "a \"b\" $c `d` \\").unwrap(), r#"A="a \"b\" \$c \`d\` \\""#);
        assert!(write_variable("A B", "").is_err());
        assert!(write_variable("A", "a\nb").is_err());
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_round_trip(text in proptest::collection::vec(any::<u8>(), 0..120)) {
            let file = EnvFile::parse(text.clone());
            prop_assert_eq!(file.to_bytes(), &text[..]);
        }

        #[test]
        fn spans_stay_in_bounds(text in "[AB=\"'\\\\ #;$\n]{0,24}") {
            for entry in EnvFile::parse(text.as_str()).entries() {
                prop_assert!(entry.value.span.end as usize <= text.len());
            }
        }

        #[test]
        fn split_variables_round_trip(args in proptest::collection::vec("[ -~\tä]{0,6}", 0..4)) {
            let file = EnvFile::parse(write_args_variable("O", &args).unwrap());
            let words: Vec<String> =
                file.get("O").unwrap().words.iter().map(|word| word.to_string_lossy().into_owned()).collect();
            prop_assert_eq!(words, args);
        }

        #[test]
        fn written_values_are_read_back(value in "[ -~\tä]{0,12}") {
            prop_assert_eq!(get(&format!("X=1\n{}\nY=2", write_variable("A", &value).unwrap()), "A"), value);
        }
    }
}
