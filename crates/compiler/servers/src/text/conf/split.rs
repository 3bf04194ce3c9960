//! Splits one line of redis.conf into arguments, with the servers' rules for quotes and escapes.

use std::borrow::Cow;
use std::fmt;

use crate::text::lines::is_space;
use crate::text::{ByteRange, SyntaxError, SyntaxErrorKind};

/// How an argument was quoted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quote {
    /// Without quotes: no escapes either, a backslash is a backslash.
    Bare,
    /// In double quotes, with escapes.
    Double,
    /// In single quotes, where only `\'` is an escape.
    Single,
    /// Begins without a quote and has one later: `foo"bar baz"` is one argument.
    Mixed,
}

/// One argument of a line.
#[derive(Clone, PartialEq, Eq)]
pub struct Arg {
    /// The bytes that the server reads.
    pub value: Vec<u8>,
    /// Its span, including quotes.
    pub span: ByteRange,
    pub quote: Quote,
}

impl Arg {
    /// The value as text. Bytes that are not UTF-8 become U+FFFD.
    pub fn to_string_lossy(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.value)
    }
}

impl fmt::Debug for Arg {
    // An argument may be a password, so it must not appear in panics and logs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Arg({} bytes at {:?}, {:?})", self.value.len(), self.span, self.quote)
    }
}

/// Splits a line like `sdssplitargs`. Spans are relative to `line`, shifted by `offset`.
///
/// All characters of `isspace` are skipped before an argument, but only space, tab, CR and LF end a bare one:
/// `a\x0bb` is one argument, and a form feed before an argument is skipped.
///
/// # Errors
/// An unclosed quote, a closing quote without whitespace after it, or a NUL byte, where C strings end.
pub fn split_args(line: &[u8], offset: u32) -> Result<Vec<Arg>, SyntaxError> {
    if let Some(nul) = line.iter().position(|&byte| byte == 0) {
        return Err(SyntaxError::new(ByteRange::new(nul, nul + 1).shifted(offset), SyntaxErrorKind::Nul));
    }
    let mut splitter = Splitter { line, pos: 0, offset };
    let mut args = Vec::new();
    loop {
        splitter.skip_whitespace();
        if splitter.pos >= line.len() {
            return Ok(args);
        }
        args.push(splitter.read_argument()?);
    }
}

struct Splitter<'a> {
    line: &'a [u8],
    pos: usize,
    /// Where `line` starts in its file. It is added to every span.
    offset: u32,
}

impl Splitter<'_> {
    fn peek(&self, ahead: usize) -> Option<u8> {
        self.line.get(self.pos + ahead).copied()
    }

    fn skip_whitespace(&mut self) {
        while self.peek(0).is_some_and(is_space) {
            self.pos += 1;
        }
    }

    fn error(&self, start: usize, end: usize, kind: SyntaxErrorKind) -> SyntaxError {
        SyntaxError::new(ByteRange::new(start, end).shifted(self.offset), kind)
    }

    fn read_argument(&mut self) -> Result<Arg, SyntaxError> {
        let start = self.pos;
        let mut value = Vec::new();
        let mut quote = Quote::Bare;
        while let Some(byte) = self.peek(0) {
            match byte {
                b' ' | b'\t' | b'\r' | b'\n' => break,
                b'"' | b'\'' => {
                    quote = match (start == self.pos, byte) {
                        (false, _) => Quote::Mixed,
                        (true, b'"') => Quote::Double,
                        (true, _) => Quote::Single,
                    };
                    self.read_quoted(byte, &mut value)?;
                    break;
                }
                _ => {
                    value.push(byte);
                    self.pos += 1;
                }
            }
        }
        Ok(Arg { value, span: ByteRange::new(start, self.pos).shifted(self.offset), quote })
    }

    /// Reads from an opening to its closing quote, which ends the argument.
    fn read_quoted(&mut self, quote: u8, value: &mut Vec<u8>) -> Result<(), SyntaxError> {
        let open = self.pos;
        self.pos += 1;
        while let Some(byte) = self.peek(0) {
            if byte == quote {
                self.pos += 1;
                return match self.peek(0) {
                    Some(next) if !is_space(next) => {
                        Err(self.error(self.pos - 1, self.pos + 1, SyntaxErrorKind::TextAfterQuote))
                    }
                    _ => Ok(()),
                };
            }
            let (decoded, consumed) = if quote == b'"' { self.double_quoted() } else { self.single_quoted() };
            value.push(decoded);
            self.pos += consumed;
        }
        Err(self.error(open, self.line.len(), SyntaxErrorKind::UnclosedQuote))
    }

    /// Decodes the next byte inside double quotes. Returns it and the number of input bytes consumed.
    fn double_quoted(&self) -> (u8, usize) {
        let byte = self.peek(0).unwrap_or_default();
        let escaped = match self.peek(1) {
            Some(next) if byte == b'\\' => next,
            _ => return (byte, 1),
        };
        match escaped {
            b'n' => (b'\n', 2),
            b'r' => (b'\r', 2),
            b't' => (b'\t', 2),
            b'b' => (0x08, 2),
            b'a' => (0x07, 2),
            b'x' => match (self.peek_hex_digit(2), self.peek_hex_digit(3)) {
                (Some(high), Some(low)) => (high * 16 + low, 4),
                _ => (b'x', 2),
            },
            other => (other, 2),
        }
    }

    /// Like [`Self::double_quoted`], inside single quotes.
    fn single_quoted(&self) -> (u8, usize) {
        match (self.peek(0), self.peek(1)) {
            (Some(b'\\'), Some(b'\'')) => (b'\'', 2),
            (byte, _) => (byte.unwrap_or_default(), 1),
        }
    }

    fn peek_hex_digit(&self, ahead: usize) -> Option<u8> {
        let digit = char::from(self.peek(ahead)?).to_digit(16)?;
        u8::try_from(digit).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(line: &[u8]) -> Vec<Vec<u8>> {
        split_args(line, 0).unwrap().into_iter().map(|arg| arg.value).collect()
    }

    fn split_error(line: &[u8]) -> (SyntaxErrorKind, ByteRange) {
        let error = split_args(line, 0).unwrap_err();
        (error.kind, error.span)
    }

    #[test]
    fn escapes_of_double_quotes() {
        assert_eq!(values(br#""\n\r\t\b\a\x41\xfF\"\\\q""#), [b"\n\r\t\x08\x07A\xff\"\\q"]);
        assert_eq!(values(br#""\xg1" "\x4""#), [&b"xg1"[..], b"x4"]);
        assert_eq!(values(br#""\x00""#), [b"\0"]);
    }

    #[test]
    fn single_quotes_have_one_escape() {
        assert_eq!(values(br"'it\'s \n \\ '"), [br"it's \n \\ "]);
        // A backslash does not escape another one.
        assert_eq!(split_error(br"'a\\'").0, SyntaxErrorKind::UnclosedQuote);
    }

    #[test]
    fn quotes_can_begin_inside_an_argument_but_must_end_it() {
        assert_eq!(values(br#"foo"bar baz" x"#), [&b"foobar baz"[..], b"x"]);
        assert_eq!(split_error(br#"a "b"c"#), (SyntaxErrorKind::TextAfterQuote, ByteRange::new(4, 6)));
        assert_eq!(split_error(b"'a''b'").0, SyntaxErrorKind::TextAfterQuote);
    }

    #[test]
    fn unclosed_quotes_point_at_the_quote() {
        assert_eq!(
            split_error(br#"requirepass "abc"#),
            (SyntaxErrorKind::UnclosedQuote, ByteRange::new(12, 16))
        );
        assert_eq!(split_error(br#"a "b\"#).0, SyntaxErrorKind::UnclosedQuote);
        assert_eq!(split_error(b"a it's").1, ByteRange::new(4, 6));
    }

    #[test]
    fn vertical_tab_and_form_feed_are_whitespace_only_before_arguments() {
        assert_eq!(values(b"a\x0bb \x0cc"), [&b"a\x0bb"[..], b"c"]);
        assert_eq!(values(b"\"a\"\x0bb"), [b"a", b"b"]);
        assert_eq!(values(b" \x0b\x0c"), [b""; 0]);
    }

    #[test]
    fn bare_backslashes_and_hashes_have_no_meaning() {
        assert_eq!(values(br"dir C:\new #x"), [&b"dir"[..], br"C:\new", b"#x"]);
    }

    #[test]
    fn spans_and_quoting_are_kept() {
        let args = split_args(br#"a  "b c" 'd' e"f""#, 100).unwrap();
        let seen: Vec<_> = args.iter().map(|arg| (arg.span, arg.quote)).collect();
        assert_eq!(
            seen,
            [
                (ByteRange::new(100, 101), Quote::Bare),
                (ByteRange::new(103, 108), Quote::Double),
                (ByteRange::new(109, 112), Quote::Single),
                (ByteRange::new(113, 117), Quote::Mixed),
            ]
        );
        assert_eq!(values(br#""""#), [b""]);
    }

    #[test]
    fn nul_is_rejected() {
        assert_eq!(split_error(b"a b\0c"), (SyntaxErrorKind::Nul, ByteRange::new(3, 4)));
    }
}
