//! Arguments of memcached, parsed like `getopt_long` of glibc and musl.
//!
//! Splits arguments into options, values, operands and `-o` sub-options. Callers pass in the options from the
//! catalog.

use std::fmt;

use super::{ByteRange, SyntaxErrorKind, TextFormat, Unrepresentable, Word};

/// Whether an option has a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum TakesValue {
    No,
    /// Always: `-m 64`, `-m64`, `--memory-limit 64`, `--memory-limit=64`.
    Required,
    /// Only as `--verbose=2`, not after the short form or a space.
    OptionalLong,
}

/// An option that the parser should recognize.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct OptionSpec<'a> {
    /// The long name without `--`.
    pub name: &'a str,
    /// The short form without `-`. For memcached, long names with the same short form are the same option.
    pub short: Option<char>,
    pub takes_value: TakesValue,
}

/// A byte range within one argument.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ArgLocation {
    /// Index of the argument.
    pub arg_index: usize,
    pub span: ByteRange,
}

/// One parsed part of a command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ArgvItem<'a> {
    Option {
        spec: OptionSpec<'a>,
        /// The option as written: `-v` of `-vvv` is one byte, `--memory-limit` is all of it.
        location: ArgLocation,
        value: Option<ArgValue>,
    },
    /// An argument that is not an option. memcached silently ignores it.
    Operand(ArgLocation),
    /// `--`: no options after it.
    Terminator(ArgLocation),
    /// An argument that makes memcached exit with an error.
    Invalid { location: ArgLocation, problem: SyntaxErrorKind },
}

/// The value of an option. It may be a secret, so `Debug` only shows its length.
#[derive(Clone, PartialEq, Eq)]
pub struct ArgValue {
    pub bytes: Vec<u8>,
    /// Either in the option's argument, or in the next one.
    pub location: ArgLocation,
}

impl fmt::Debug for ArgValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Value({} bytes at {:?})", self.bytes.len(), self.location)
    }
}

/// Parses arguments, without the name of the program. The items cover every byte. Errors are items too, and parsing
/// continues after them.
///
/// Options can follow operands. Long names can be abbreviated if only one option matches.
pub fn read_argv<'a, A: AsRef<[u8]>>(args: &[A], specs: &[OptionSpec<'a>]) -> Vec<ArgvItem<'a>> {
    let mut parser =
        ArgvParser { args: args.iter().map(AsRef::as_ref).collect(), specs, next: 0, items: vec![] };
    while parser.next < parser.args.len() {
        parser.parse_argument();
    }
    parser.items
}

struct ArgvParser<'s, 'a, 'b> {
    args: Vec<&'b [u8]>,
    specs: &'s [OptionSpec<'a>],
    /// The index of the next argument to read.
    next: usize,
    items: Vec<ArgvItem<'a>>,
}

impl<'b> ArgvParser<'_, '_, 'b> {
    fn parse_argument(&mut self) {
        let arg = self.next;
        let bytes = self.args[arg];
        let whole = ArgLocation { arg_index: arg, span: ByteRange::new(0, bytes.len()) };
        self.next += 1;
        match bytes {
            b"--" => {
                self.items.push(ArgvItem::Terminator(whole));
                while self.next < self.args.len() {
                    let span = ByteRange::new(0, self.args[self.next].len());
                    self.items.push(ArgvItem::Operand(ArgLocation { arg_index: self.next, span }));
                    self.next += 1;
                }
            }
            [b'-', b'-', ..] => self.parse_long_option(arg, bytes),
            [b'-', _, ..] => self.parse_short_options(arg, bytes),
            // A single `-` is an operand.
            _ => self.items.push(ArgvItem::Operand(whole)),
        }
    }

    /// Adds an `Invalid` item for the bytes `start..end` of the argument with the index `arg`.
    fn push_error(&mut self, arg: usize, start: usize, end: usize, problem: SyntaxErrorKind) {
        self.items.push(ArgvItem::Invalid {
            location: ArgLocation { arg_index: arg, span: ByteRange::new(start, end) },
            problem,
        });
    }

    /// Parses `--name`, `--name=value` or `--name value`.
    fn parse_long_option(&mut self, arg: usize, bytes: &'b [u8]) {
        let equals = bytes.iter().position(|&byte| byte == b'=');
        let name_end = equals.unwrap_or(bytes.len());
        let name = &bytes["--".len()..name_end];
        let spec = match self.find_long(name) {
            Ok(spec) => spec,
            Err(problem) => return self.push_error(arg, 0, name_end, problem),
        };
        let inline = equals.map(|offset| ArgValue {
            bytes: bytes[offset + 1..].to_vec(),
            location: ArgLocation { arg_index: arg, span: ByteRange::new(offset + 1, bytes.len()) },
        });
        let value = match (spec.takes_value, inline) {
            (TakesValue::No, Some(_)) => {
                return self.push_error(arg, name_end, bytes.len(), SyntaxErrorKind::UnexpectedValue);
            }
            (TakesValue::Required, None) => match self.take_next() {
                None => return self.push_error(arg, 0, name_end, SyntaxErrorKind::MissingValue),
                next => next,
            },
            (_, inline) => inline,
        };
        self.items.push(ArgvItem::Option {
            spec,
            location: ArgLocation { arg_index: arg, span: ByteRange::new(0, name_end) },
            value,
        });
    }

    /// `-vvm64`: short options, until one uses the rest as its value.
    fn parse_short_options(&mut self, arg: usize, bytes: &[u8]) {
        for (offset, &byte) in bytes.iter().enumerate().skip(1) {
            let location = ArgLocation { arg_index: arg, span: ByteRange::new(offset, offset + 1) };
            let Some(spec) = self.find_short(byte) else {
                self.push_error(arg, offset, offset + 1, SyntaxErrorKind::UnknownOption);
                continue;
            };
            if spec.takes_value != TakesValue::Required {
                self.items.push(ArgvItem::Option { spec, location, value: None });
                continue;
            }
            let rest = &bytes[offset + 1..];
            let value = if rest.is_empty() {
                self.take_next()
            } else {
                let location = ArgLocation { arg_index: arg, span: ByteRange::new(offset + 1, bytes.len()) };
                Some(ArgValue { bytes: rest.to_vec(), location })
            };
            match value {
                None => self.push_error(arg, offset, offset + 1, SyntaxErrorKind::MissingValue),
                value => self.items.push(ArgvItem::Option { spec, location, value }),
            }
            return;
        }
    }

    /// The next argument as a value, even if it looks like an option.
    fn take_next(&mut self) -> Option<ArgValue> {
        let bytes = self.args.get(self.next)?;
        let location = ArgLocation { arg_index: self.next, span: ByteRange::new(0, bytes.len()) };
        self.next += 1;
        Some(ArgValue { bytes: bytes.to_vec(), location })
    }
}

impl<'a> ArgvParser<'_, 'a, '_> {
    fn find_short(&self, byte: u8) -> Option<OptionSpec<'a>> {
        self.specs.iter().find(|spec| spec.short == Some(char::from(byte))).copied()
    }

    /// Finds an option by its long name, or by an unambiguous prefix of it.
    fn find_long(&self, name: &[u8]) -> Result<OptionSpec<'a>, SyntaxErrorKind> {
        if let Some(exact) = self.specs.iter().find(|spec| spec.name.as_bytes() == name) {
            return Ok(*exact);
        }
        let mut candidates = self.specs.iter().filter(|spec| spec.name.as_bytes().starts_with(name));
        let first = candidates.next().ok_or(SyntaxErrorKind::UnknownOption)?;
        // Two names of the same option are not ambiguous.
        let is_one_option = candidates.all(|other| {
            first.short.is_some() && other.short == first.short && other.takes_value == first.takes_value
        });
        if is_one_option { Ok(*first) } else { Err(SyntaxErrorKind::AmbiguousOption) }
    }
}

/// One entry of the value of `-o`, parsed like `getsubopt`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubOption {
    /// The text before the first `=`. Empty in `a,,b` and `=x`, which memcached rejects.
    pub name: Word,
    /// The text after it.
    pub value: Option<Word>,
}

impl SubOption {
    pub fn error(&self) -> Option<SyntaxErrorKind> {
        self.name.value.is_empty().then_some(SyntaxErrorKind::EmptySubOption)
    }
}

/// Splits the value of `-o` at its commas. Spans are relative to `value`. A trailing comma is ignored.
pub fn read_sub_options(value: &[u8]) -> Vec<SubOption> {
    let mut start = 0;
    let mut options = Vec::new();
    if value.is_empty() {
        return options;
    }
    let value = value.trim_suffix(b",");
    for part in value.split(|&byte| byte == b',') {
        let equals = part.iter().position(|&byte| byte == b'=');
        let name = Word::at_offset(&part[..equals.unwrap_or(part.len())], start);
        let value = equals.map(|equals| Word::at_offset(&part[equals + 1..], start + equals + 1));
        options.push(SubOption { name, value });
        start += part.len() + 1;
    }
    options
}

/// Formats `--name` or `--name=value`. As a single argument, the value cannot be mistaken for an option.
///
/// # Errors
/// A NUL byte, which no argument can contain.
pub fn write_option(name: &str, value: Option<&str>) -> Result<String, Unrepresentable> {
    let text = value.map_or_else(|| format!("--{name}"), |value| format!("--{name}={value}"));
    match text.find('\0') {
        Some(_) => Err(Unrepresentable::new(TextFormat::Argv, "a value", "contains a NUL byte")),
        None => Ok(text),
    }
}

/// A file with one argument per line.
///
/// # Errors
/// A line break or NUL byte in an argument.
pub fn write_lines<A: AsRef<str>>(args: &[A]) -> Result<String, Unrepresentable> {
    let mut text = String::new();
    for arg in args {
        let arg = arg.as_ref();
        if let Some(offset) = arg.find(['\n', '\0']) {
            let reason = "contains a line break or a NUL byte";
            return Err(
                Unrepresentable::new(TextFormat::Argv, "a line of the arguments file", reason).at(offset)
            );
        }
        text.push_str(arg);
        text.push('\n');
    }
    Ok(text)
}

/// The value of `-o` for several sub-options.
///
/// # Errors
/// A comma in a value, or a NUL byte; a name that is empty or contains a comma or `=`.
pub fn write_sub_options(options: &[(&str, Option<&str>)]) -> Result<String, Unrepresentable> {
    let unrepresentable = |what, reason| Unrepresentable::new(TextFormat::Argv, what, reason);
    let mut parts = Vec::new();
    for (name, value) in options {
        if name.is_empty() || name.contains([',', '=', '\0']) {
            return Err(unrepresentable(
                "the name of an `-o` option",
                "is empty, or contains a comma, `=` or a NUL byte",
            ));
        }
        if let Some(offset) = value.and_then(|value| value.find([',', '\0'])) {
            let reason = "contains a NUL byte, or a comma, which memcached reads as the end of the value";
            return Err(unrepresentable("the value of an `-o` option", reason).at(offset));
        }
        parts.push(value.map_or_else(|| (*name).to_owned(), |value| format!("{name}={value}")));
    }
    Ok(parts.join(","))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const fn spec(name: &'static str, short: char, takes: TakesValue) -> OptionSpec<'static> {
        OptionSpec { name, short: Some(short), takes_value: takes }
    }

    const SPECS: &[OptionSpec<'static>] = &[
        spec("memory-limit", 'm', TakesValue::Required),
        spec("memory-file", 'e', TakesValue::Required),
        spec("verbose", 'v', TakesValue::OptionalLong),
        spec("extended", 'o', TakesValue::Required),
        spec("enable-sasl", 'S', TakesValue::No),
        spec("enable-sasl-too", 'S', TakesValue::No),
    ];

    /// Summarizes each item as `m=64`, `v`, `(operand)`, `--` or `!Error text`.
    fn read(line: &str) -> Vec<String> {
        let args: Vec<&str> = line.split(' ').collect();
        let show = |location: ArgLocation| {
            String::from_utf8_lossy(location.span.slice(args[location.arg_index].as_bytes())).into_owned()
        };
        read_argv(&args, SPECS)
            .into_iter()
            .map(|item| match item {
                ArgvItem::Option { spec, value, .. } => {
                    let value = value.map(|value| {
                        assert_eq!(show(value.location).as_bytes(), value.bytes);
                        format!("={}", show(value.location))
                    });
                    format!("{}{}", spec.short.unwrap_or('?'), value.unwrap_or_default())
                }
                ArgvItem::Operand(location) => format!("({})", show(location)),
                ArgvItem::Terminator(_) => "--".into(),
                ArgvItem::Invalid { location, problem } => format!("!{problem:?} {}", show(location)),
            })
            .collect()
    }

    #[test]
    fn every_way_to_give_a_value() {
        assert_eq!(read("-m 64 -m64 --memory-limit 64 --memory-limit=64"), ["m=64"; 4]);
        assert_eq!(read("-m -v --memory-limit --"), ["m=-v", "m=--"]);
        assert_eq!(read("--memory-limit="), ["m="]);
        assert_eq!(read("-m=64"), ["m==64"]);
    }

    #[test]
    fn bundled_short_options() {
        assert_eq!(read("-vvSm64 -vm 32"), ["v", "v", "S", "m=64", "v", "m=32"]);
        assert_eq!(read("-vxm"), ["v", "!UnknownOption x", "!MissingValue m"]);
    }

    #[test]
    fn abbreviations() {
        assert_eq!(read("--memory-l=1 --verb --enable"), ["m=1", "v", "S"]);
        assert_eq!(read("--mem 1"), ["!AmbiguousOption --mem", "(1)"]);
        assert_eq!(read("--nope=1"), ["!UnknownOption --nope"]);
    }

    #[test]
    fn optional_and_unexpected_values() {
        assert_eq!(read("--verbose=2 --verbose 2"), ["v=2", "v", "(2)"]);
        assert_eq!(read("--enable-sasl=yes"), ["!UnexpectedValue =yes"]);
        assert_eq!(read("--memory-limit"), ["!MissingValue --memory-limit"]);
    }

    #[test]
    fn operands_and_the_terminator() {
        assert_eq!(read("a -v - -- -v"), ["(a)", "v", "(-)", "--", "(-v)"]);
    }

    #[test]
    fn sub_options() {
        let options = read_sub_options(b"a,b=c=d,,ext_path=/d:5G,");
        let names: Vec<_> = options.iter().map(|option| option.name.to_string_lossy()).collect();
        assert_eq!(names, ["a", "b", "", "ext_path"]);
        assert_eq!(options[1].value.as_ref().unwrap().value, b"c=d");
        assert_eq!(options[3].value.as_ref().unwrap().span, ByteRange::new(18, 23));
        assert_eq!(options[2].error(), Some(SyntaxErrorKind::EmptySubOption));
        assert_eq!(read_sub_options(b""), []);
        assert_eq!(read_sub_options(b",")[0].error(), Some(SyntaxErrorKind::EmptySubOption));
    }

    #[test]
    fn writes_valid_values_and_rejects_others() {
        assert_eq!(write_option("memory-limit", Some("-1")).unwrap(), "--memory-limit=-1");
        assert!(write_option("user", Some("a\0")).is_err());
        assert_eq!(write_lines(&["-v", "--port=1"]).unwrap(), "-v\n--port=1\n");
        assert_eq!(write_lines(&["-v", "a\nb"]).unwrap_err().at, Some(1));
        let options = [("modern", None), ("ext_path", Some("/d:5G"))];
        assert_eq!(write_sub_options(&options).unwrap(), "modern,ext_path=/d:5G");
        assert_eq!(write_sub_options(&[("ext_path", Some("/a,b"))]).unwrap_err().at, Some(2));
        assert!(write_sub_options(&[("", None)]).is_err());
    }

    proptest! {
        #[test]
        fn items_cover_every_byte(args in proptest::collection::vec("[-mvoSex=a]{0,6}", 0..5)) {
            // Items are in order and cover every argument, except the dash of short options such as `-vv`.
            let items = read_argv(&args, SPECS);
            let mut seen = vec![false; args.len()];
            for item in &items {
                let locations = match item {
                    ArgvItem::Option { location, value, .. } => vec![Some(*location), value.as_ref().map(|v| v.location)],
                    ArgvItem::Operand(location) | ArgvItem::Terminator(location) | ArgvItem::Invalid { location, .. } => vec![Some(*location)],
                };
                for location in locations.into_iter().flatten() {
                    prop_assert!(location.span.end as usize <= args[location.arg_index].len());
                    seen[location.arg_index] = true;
                }
            }
            prop_assert!(seen.into_iter().all(|seen| seen));
        }

        #[test]
        fn written_options_are_read(value in "[ -~]{0,8}") {
            let arg = write_option("memory-limit", Some(&value)).unwrap();
            match read_argv(&[arg], SPECS).as_slice() {
                [ArgvItem::Option { value: Some(read), .. }] => prop_assert_eq!(&read.bytes, value.as_bytes()),
                other => prop_assert!(false, "{:?}", other),
            }
        }

        #[test]
        fn written_sub_options_are_read(value in "[ -+.-~]{0,8}") {
            let text = write_sub_options(&[("a", Some(&value)), ("b", None)]).unwrap();
            let read = read_sub_options(text.as_bytes());
            prop_assert_eq!(&read[0].value.as_ref().unwrap().value, value.as_bytes());
            prop_assert_eq!(read.len(), 2);
        }
    }
}
