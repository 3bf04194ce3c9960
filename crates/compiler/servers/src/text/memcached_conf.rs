//! Debian's /etc/memcached.conf, as the package's systemd-memcached-wrapper (1.6.18-1) reads it.
//!
//! The script strips comments, drops some lines, joins the others with spaces and passes the result to Perl's `exec`.
//! That splits it at whitespace, or passes it to sh if it contains any character with a special meaning there. So
//! quotes work after all, and can even close on a later line.
//!
//! The older start-memcached only differs for lines that do not start with `-`: it supports `logfile` and exits at
//! any other, while the wrapper ignores all of them.

use super::lines::{find_nul, is_space, lines};
use super::mapped::MappedBytes;
use super::{ByteRange, SyntaxError, SyntaxErrorKind, TextFormat, Unrepresentable, Word};

/// A losslessly parsed memcached.conf, with the arguments that memcached receives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemcachedConfFile {
    text: Vec<u8>,
    lines: Vec<MemcachedLine>,
    words: Vec<Word>,
    errors: Vec<SyntaxError>,
}

/// One line, including its line break.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemcachedLine {
    pub span: ByteRange,
    pub kind: MemcachedLineKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemcachedLineKind {
    /// Ignored: it is blank, a comment, or just `0`.
    Blank,
    /// Ignored as a whole: it starts with `-d` or `-h`.
    Dropped,
    /// Ignored: it starts with a word and whitespace, such as `logfile /var/log/memcached.log`.
    Directive,
    /// Its text becomes arguments. So does a single word without `-`.
    Arguments,
}

impl MemcachedConfFile {
    /// Reads a file. This never fails; errors are in [`MemcachedConfFile::errors`].
    pub fn parse(text: impl Into<Vec<u8>>) -> Self {
        let text = text.into();
        let mut errors = Vec::new();
        // The command line that the script builds. Each of its bytes knows its place in the file.
        let mut joined = MappedBytes::default();
        let mut parsed_lines = Vec::new();
        for span in lines(&text) {
            if let Some(nul_range) = find_nul(&text, span) {
                errors.push(SyntaxError::new(nul_range, SyntaxErrorKind::Nul));
            }
            let kept = strip_comments(&text, span);
            let kind = classify_line(kept.bytes());
            if kind == MemcachedLineKind::Arguments {
                if !joined.bytes().is_empty() {
                    // This space is not in the file, so its range is empty.
                    joined.push(b' ', ByteRange { start: span.start, end: span.start });
                }
                kept.iter().for_each(|(byte, source)| joined.push(byte, source));
            }
            parsed_lines.push(MemcachedLine { span, kind });
        }
        let words = split_like_perl_exec(&joined, &mut errors);
        Self { text, lines: parsed_lines, words, errors }
    }

    pub fn lines(&self) -> &[MemcachedLine] {
        &self.lines
    }

    /// The file, byte for byte.
    pub fn to_bytes(&self) -> &[u8] {
        &self.text
    }

    /// The arguments from the file. The script only adds `-u root` if there are none.
    pub fn words(&self) -> &[Word] {
        &self.words
    }

    /// The errors: unclosed quotes, NUL bytes, and text that sh would expand or run. Such text is returned as
    /// written.
    pub fn errors(&self) -> &[SyntaxError] {
        &self.errors
    }
}

/// The line without comments and surrounding whitespace. A comment begins at a `#` without a backslash before it and
/// ends before the next `#`, which is then checked in the same way.
fn strip_comments(text: &[u8], span: ByteRange) -> MappedBytes {
    let line = span.slice(text);
    let mut kept = MappedBytes::default();
    let mut in_comment = false;
    for (index, &byte) in line.iter().enumerate() {
        if byte == b'#' {
            in_comment = index == 0 || line[index - 1] != b'\\';
        }
        let is_leading_space = is_space(byte) && kept.bytes().is_empty();
        if !in_comment && !is_leading_space {
            kept.push(byte, ByteRange::new(index, index + 1).shifted(span.start));
        }
    }
    let trailing_spaces = kept.bytes().iter().rev().take_while(|&&byte| is_space(byte)).count();
    kept.truncate(kept.bytes().len() - trailing_spaces);
    kept
}

fn classify_line(line: &[u8]) -> MemcachedLineKind {
    match line {
        // The script skips lines that are false in Perl, which includes "0".
        b"" | b"0" => MemcachedLineKind::Blank,
        [b'-', b'd' | b'h', ..] => MemcachedLineKind::Dropped,
        [b'-', ..] => MemcachedLineKind::Arguments,
        // The script only treats a line as a directive if its first word is truthy, and "0" is false in Perl.
        [b'0', next, ..] if is_space(*next) => MemcachedLineKind::Arguments,
        _ if line.iter().any(|&byte| is_space(byte)) => MemcachedLineKind::Directive,
        _ => MemcachedLineKind::Arguments,
    }
}

/// The characters that make Perl's `exec` start a shell (`do_exec3` in doio.c).
const SHELL_METACHARACTERS: &[u8] = b"$&*(){}[]'\";\\|?<>~`\n";

/// Splits the joined lines into arguments: like sh if they contain a shell metacharacter, and otherwise at whitespace.
fn split_like_perl_exec(joined: &MappedBytes, errors: &mut Vec<SyntaxError>) -> Vec<Word> {
    if joined.bytes().iter().any(|byte| SHELL_METACHARACTERS.contains(byte)) {
        return ShellWords { text: joined, pos: 0, errors }.split();
    }
    let mut words: Vec<Word> = Vec::new();
    let mut in_word = false;
    for (byte, source) in joined.iter() {
        if is_space(byte) {
            in_word = false;
        } else if in_word && let Some(word) = words.last_mut() {
            word.value.push(byte);
            word.span = word.span.to(source);
        } else {
            words.push(Word { value: vec![byte], span: source });
            in_word = true;
        }
    }
    words
}

/// Splits a command like sh, removing quotes and backslashes. Nothing is expanded: globs stay literal, as they do in sh
/// when no file matches.
struct ShellWords<'a> {
    text: &'a MappedBytes,
    pos: usize,
    errors: &'a mut Vec<SyntaxError>,
}

impl ShellWords<'_> {
    fn split(mut self) -> Vec<Word> {
        let mut words = Vec::new();
        while let Some(byte) = self.peek(0) {
            match byte {
                b' ' | b'\t' => self.pos += 1,
                // For sh, a `#` at the start of a word begins a comment.
                b'#' => break,
                _ => words.push(self.read_word()),
            }
        }
        words
    }

    fn peek(&self, ahead: usize) -> Option<u8> {
        self.text.bytes().get(self.pos + ahead).copied()
    }

    fn read_word(&mut self) -> Word {
        let start = self.pos;
        let mut value = Vec::new();
        if self.peek(0) == Some(b'~') {
            self.report(start, start + 1, SyntaxErrorKind::ShellExpansion);
        }
        while let Some(byte) = self.peek(0) {
            match byte {
                b' ' | b'\t' => break,
                b'\'' | b'"' => self.read_quoted(byte, &mut value),
                b'\\' => {
                    value.push(self.peek(1).unwrap_or(b'\\'));
                    self.pos += 2;
                }
                _ => self.take_byte(byte, b"$`;&|<>()", &mut value),
            }
        }
        let end = self.pos.min(self.text.bytes().len());
        Word { value, span: self.text.source_range(ByteRange::new(start, end)) }
    }

    /// Reads from an opening quote to its closing quote, and appends the text between them to `value`.
    fn read_quoted(&mut self, quote: u8, value: &mut Vec<u8>) {
        let open = self.pos;
        self.pos += 1;
        while let Some(byte) = self.peek(0) {
            match (byte, self.peek(1)) {
                (byte, _) if byte == quote => {
                    self.pos += 1;
                    return;
                }
                (b'\\', Some(next)) if quote == b'"' && b"$`\"\\".contains(&next) => {
                    value.push(next);
                    self.pos += 2;
                }
                _ => self.take_byte(byte, if quote == b'"' { b"$`" } else { b"" }, value),
            }
        }
        self.report(open, open + 1, SyntaxErrorKind::UnclosedQuote);
    }

    /// Appends the current byte to `value`. Reports it if it is in `special`, the bytes that sh would act on here.
    fn take_byte(&mut self, byte: u8, special: &[u8], value: &mut Vec<u8>) {
        if special.contains(&byte) {
            self.report(self.pos, self.pos + 1, SyntaxErrorKind::ShellExpansion);
        }
        value.push(byte);
        self.pos += 1;
    }

    fn report(&mut self, start: usize, end: usize, kind: SyntaxErrorKind) {
        self.errors.push(SyntaxError::new(self.text.source_range(ByteRange::new(start, end)), kind));
    }
}

/// One line for one option: its arguments, quoted where needed, without a line break.
///
/// # Errors
/// A first argument that does not start with `-`, or with `-d` or `-h`, because the script drops such lines; a line
/// break or a NUL byte.
pub fn write_line<A: AsRef<str>>(args: &[A]) -> Result<String, Unrepresentable> {
    let unrepresentable = |what, reason| Unrepresentable::new(TextFormat::MemcachedConf, what, reason);
    match args.first().map(AsRef::as_ref) {
        Some(first) if first.starts_with("-d") || first.starts_with("-h") => {
            return Err(unrepresentable(
                "an option",
                "starts with `-d` or `-h`, and the start script drops such lines",
            ));
        }
        Some(first) if first.starts_with('-') => {}
        _ => return Err(unrepresentable("an option", "does not start with `-`")),
    }
    let mut words = Vec::new();
    for arg in args {
        let arg = arg.as_ref();
        if let Some(pos) = arg.find(['\0', '\n']) {
            return Err(unrepresentable("an argument", "contains a line break or a NUL byte").at(pos));
        }
        words.push(quote(arg));
    }
    Ok(words.join(" "))
}

/// Puts text with a special meaning for sh or Perl in single quotes. A `#` is outside of them, because only a
/// backslash prevents it from starting a comment.
fn quote(arg: &str) -> String {
    if arg.is_empty() {
        return "''".into();
    }
    let mut quoted = String::with_capacity(arg.len());
    let mut in_quotes = false;
    for c in arg.chars() {
        let needs_backslash = matches!(c, '#' | '\'');
        let is_plain = c.is_ascii_alphanumeric() || "_-./:,@%+=".contains(c);
        let needs_quotes = !needs_backslash && !is_plain;
        if in_quotes != needs_quotes {
            // Open or close the quotes.
            quoted.push('\'');
            in_quotes = needs_quotes;
        }
        if needs_backslash {
            quoted.push('\\');
        }
        quoted.push(c);
    }
    if in_quotes {
        quoted.push('\'');
    }
    quoted
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::MemcachedLineKind::{Arguments, Blank, Directive, Dropped};
    use super::*;

    fn words(text: &str) -> Vec<String> {
        MemcachedConfFile::parse(text)
            .words()
            .iter()
            .map(|word| word.to_string_lossy().into_owned())
            .collect()
    }

    fn syntax_errors(text: &str) -> Vec<(SyntaxErrorKind, ByteRange)> {
        let conf = MemcachedConfFile::parse(text);
        conf.errors().iter().map(|error| (error.kind, error.span)).collect()
    }

    #[test]
    fn typical_file() {
        let text =
            "# memcached\n-d\nlogfile /var/log/memcached.log\n\n-m 64 # megabytes\r\n-l 127.0.0.1\n-vv";
        assert_eq!(words(text), ["-m", "64", "-l", "127.0.0.1", "-vv"]);
        let conf = MemcachedConfFile::parse(text);
        let kinds: Vec<_> = conf.lines().iter().map(|line| line.kind).collect();
        assert_eq!(kinds, [Blank, Dropped, Directive, Blank, Arguments, Arguments, Arguments]);
        let limit = &conf.words()[1];
        assert_eq!(limit.span.slice(conf.to_bytes()), b"64");
        assert_eq!(conf.errors(), []);
    }

    #[test]
    fn ignored_lines() {
        assert_eq!(words("-daemon -m 64\n-h\n0\nport 1\n--daemon\n"), ["--daemon"]);
        assert_eq!(words("PORT=\"11211\"\n0 x\n"), ["PORT=11211", "0", "x"]);
    }

    #[test]
    fn comments_end_at_the_next_hash() {
        assert_eq!(words("-m 64 # a # b\n"), ["-m", "64"]);
        assert_eq!(words("-S a\\#b#c\n"), ["-S", "a#b"]);
        // The second hash has a backslash before it, so it is kept without the backslash.
        assert_eq!(words("-S x#a\\#b\n"), ["-S", "x#b"]);
    }

    #[test]
    fn quotes_work_because_a_shell_is_started() {
        assert_eq!(
            words("-s '/run/a b'\n-u \"x\\\"y\"\n-l [::1]"),
            ["-s", "/run/a b", "-u", "x\"y", "-l", "[::1]"]
        );
        // Across lines, joined by one space.
        assert_eq!(words("-s 'a\n-b'"), ["-s", "a -b"]);
    }

    #[test]
    fn shell_expansions_are_errors() {
        assert_eq!(syntax_errors("-m $X"), [(SyntaxErrorKind::ShellExpansion, ByteRange::new(3, 4))]);
        assert_eq!(
            syntax_errors("-m 1\n-s ~/x; \"`\""),
            [
                (SyntaxErrorKind::ShellExpansion, ByteRange::new(8, 9)),
                (SyntaxErrorKind::ShellExpansion, ByteRange::new(11, 12)),
                (SyntaxErrorKind::ShellExpansion, ByteRange::new(14, 15)),
            ]
        );
        assert_eq!(syntax_errors("-s 'a"), [(SyntaxErrorKind::UnclosedQuote, ByteRange::new(3, 4))]);
        assert_eq!(syntax_errors("-m 1\0")[0].0, SyntaxErrorKind::Nul);
    }

    #[test]
    fn writes_valid_values_and_rejects_others() {
        assert_eq!(write_line(&["-m", "64"]).unwrap(), "-m 64");
        assert_eq!(write_line(&["-s", "/run/a b#c'd"]).unwrap(), r"-s /run/a' 'b\#c\'d");
        assert_eq!(write_line(&["--user=", ""]).unwrap(), "--user= ''");
        for bad in [&["-d"][..], &["-h"], &["m"], &[""], &[], &["-m", "a\nb"], &["-m", "\0"]] {
            assert!(write_line(bad).is_err(), "{bad:?}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_round_trip(text in proptest::collection::vec(any::<u8>(), 0..120)) {
            let conf = MemcachedConfFile::parse(text.clone());
            prop_assert_eq!(conf.to_bytes(), &text[..]);
        }

        #[test]
        fn spans_stay_in_bounds(text in "[-dh0ax#'\"\\\\$~ \n]{0,24}") {
            let conf = MemcachedConfFile::parse(text.as_str());
            for word in conf.words() {
                prop_assert!(word.span.end as usize <= text.len() && !word.span.is_empty());
            }
        }

        #[test]
        fn written_lines_are_read_back(first in "-[a-cA-Z][ -~\t]{0,4}", rest in "[ -~\tä\r]{0,8}") {
            let args = [first, rest];
            let line = write_line(&args).unwrap();
            prop_assert_eq!(words(&format!("-v\n{line}\n-v"))[1..3].to_vec(), args.to_vec());
            prop_assert_eq!(syntax_errors(&line), vec![]);
        }
    }
}
