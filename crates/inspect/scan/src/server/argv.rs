//! Turns a server's arguments into lines of its configuration format.
//!
//! That way, options and configuration files go through the same parser. An argument can be *unknown*: a placeholder such as
//! `${ARGS}`, whose value is only known at run time.

use cachewright_diagnostic::{MappedText, Provenance, Span};
use cachewright_servers::catalog::{Engine, Release, memcached};
use cachewright_servers::names::{
    BIND, CLIENT_OUTPUT_BUFFER_LIMIT, LOADMODULE, RENAME_COMMAND, REPLICAOF, SAVE, SLAVEOF, USER,
};
use cachewright_servers::text::conf::{force_quote, quote_conf};

use crate::ConfigKind;

/// Debian's scripts that start memcached with the options in a file.
const MEMCACHED_WRAPPERS: [&str; 2] = ["systemd-memcached-wrapper", "start-memcached"];

/// The engine and the kind of server that the program at `path` is. `None` for any other program.
pub(crate) fn server_binary(path: &str) -> Option<(Engine, ConfigKind)> {
    // An init script has the name of the server, but takes other arguments.
    if path.contains("/init.d/") {
        return None;
    }
    let name = path.rsplit('/').next()?;
    if name == "memcached" || MEMCACHED_WRAPPERS.contains(&name) {
        return Some((Engine::Memcached, ConfigKind::Memcached));
    }
    let (engine, mode) = name.split_once('-')?;
    // Amazon Linux has `redis6-server`.
    let engine: Engine = engine.trim_end_matches(char::is_numeric).parse().ok()?;
    if engine == Engine::Memcached {
        return None;
    }
    match mode {
        "server" => Some((engine, ConfigKind::Server)),
        "sentinel" => Some((engine, ConfigKind::Sentinel)),
        _ => None,
    }
}

/// Whether a call of a server only prints something, such as its version.
pub(crate) fn exits_immediately(args: &[MappedText]) -> bool {
    let [program, first, ..] = args else { return false };
    let version_flag = if program.ends_with("memcached") { "-V" } else { "-v" };
    [version_flag, "--version", "-h", "--help", "--test-memory", "--check-system"].contains(&first.as_str())
}

/// The arguments of a server, sorted by what they mean.
#[derive(Default)]
pub(super) struct CommandLine {
    /// The configuration file.
    pub file: Option<MappedText>,
    /// The argument `-`, which makes the server read settings from standard input.
    pub stdin: Option<Span>,
    /// One line for each option.
    pub options: MappedText,
    /// Words that are only known at run time, and may be any options.
    pub unknown_words: Vec<MappedText>,
}

impl CommandLine {
    /// Parses arguments like `main` in server.c. tests/it/argv.rs compares this with real servers.
    pub(super) fn redis(mut args: &[MappedText], release: Option<Release>) -> Self {
        let mut parsed = CommandLine::default();
        if let [file, rest @ ..] = args
            && !file.starts_with('-')
        {
            if !file.is_empty() {
                parsed.file = Some(file.clone());
            }
            args = rest;
        }
        // `-` only means standard input as the first or the last of the remaining arguments.
        match args {
            [dash, rest @ ..] | [rest @ .., dash] if dash.as_str() == "-" => {
                parsed.stdin = Some(dash.span());
                args = rest;
            }
            _ => {}
        }
        let is_7_or_later = release.is_none_or(|release| release.versions.first.major >= 7);
        while let [option, rest @ ..] = args {
            let count = count_values(option, rest, is_7_or_later);
            parsed.push_directive(option, &rest[..count], is_7_or_later);
            args = &rest[count..];
        }
        parsed
    }

    /// Appends the line for one option, such as `hz 20` for `--hz 20`. Unknown words that may be further options go to
    /// `unknown_words` instead.
    fn push_directive(&mut self, option: &MappedText, mut values: &[MappedText], is_7_or_later: bool) {
        // The server does not quote this argument, so it may include values.
        let mut line =
            option.strip_prefix("--").map_or_else(|| quote_value(option), |rest| option.slice_ref(rest));
        let name = line.slice_ref(line.split_whitespace().next().unwrap_or_default());
        let Some(name) = name.known().map(str::to_ascii_lowercase) else {
            return self.unknown_words.push(option.clone());
        };
        // The values inside the option's own argument, as in `"--hz 20"`.
        let inline_values = line.split_whitespace().skip(1).count();
        // A surplus word that is only known at run time may be more options, and not a value.
        let expected = expected_values(&name, values).saturating_sub(inline_values);
        if let Some(index) = (expected..values.len()).find(|index| starts_unknown(&values[*index])) {
            self.unknown_words.push(values[index].clone());
            values = &values[..index];
        }
        match (name.as_str(), inline_values + values.len()) {
            // `--sentinel` alone selects the mode, and is not a directive.
            ("sentinel", 0) => return,
            // Since 7.0, `--save` without a value means `save ""`.
            (SAVE, 0) if is_7_or_later => line.push_str(" \"\""),
            _ => {}
        }
        for value in values {
            line.push_str(" ");
            line.push(&quote_value(value));
        }
        self.options.push(&line);
        self.options.push_str("\n");
    }

    /// Writes the arguments in the format of Debian's memcached.conf.
    pub(super) fn memcached(program: &MappedText, args: &[MappedText]) -> Self {
        let mut parsed = CommandLine::default();
        if MEMCACHED_WRAPPERS.iter().any(|name| program.ends_with(name)) {
            parsed.file =
                Some(args.first().cloned().unwrap_or_else(|| program.with_text("/etc/memcached.conf")));
            return parsed;
        }
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            // memcached ignores operands.
            let Some(option) = arg.strip_prefix('-') else {
                if starts_unknown(arg) {
                    parsed.unknown_words.push(arg.clone());
                }
                continue;
            };
            // The dash stays outside any quotes.
            parsed.options.push(&arg.slice(0..1));
            // That format drops lines that start with `-d` or `-h`, so such an option is always quoted: `-'d'`.
            let name = arg.slice_ref(option);
            parsed.options.push(&if option.starts_with(['d', 'h']) {
                force_quote_memcached(&name)
            } else {
                quote_memcached(&name)
            });
            if takes_next_argument(option)
                && let Some(value) = args.next()
            {
                parsed.options.push_str(" ");
                parsed.options.push(&if value.is_empty() {
                    force_quote_memcached(value)
                } else {
                    quote_memcached(value)
                });
            }
            parsed.options.push_str("\n");
        }
        parsed
    }
}

/// How many of the arguments that follow `option` are its values.
fn count_values(option: &MappedText, following: &[MappedText], is_7_or_later: bool) -> usize {
    let needs_value = option.starts_with("--")
        && option.known().is_some_and(|option| option.split_whitespace().count() == 1)
        && !["--save", "--sentinel"].iter().any(|name| option.eq_ignore_ascii_case(name));
    // Since 7.0, the word after such an option is its value even if it starts with `--`.
    let first_candidate = usize::from(is_7_or_later && needs_value);
    let next_option = (first_candidate..following.len()).find(|index| following[*index].starts_with("--"));
    next_option.unwrap_or(following.len())
}

/// How many values a directive usually takes. An unknown word after that many is not counted as a value.
fn expected_values(directive: &str, values: &[MappedText]) -> usize {
    match (directive, values.first().map(MappedText::as_str)) {
        // `save ""` turns snapshots off.
        (SAVE, Some("")) => 1,
        (SAVE | REPLICAOF | SLAVEOF | RENAME_COMMAND, _) => 2,
        // In `--sentinel ${ARGS}`, the option may only select the mode.
        ("sentinel", Some(first)) if first.starts_with('$') => 0,
        ("sentinel" | BIND | USER | LOADMODULE | CLIENT_OUTPUT_BUFFER_LIMIT, _) => usize::MAX,
        _ => 1,
    }
}

/// Whether the value of a memcached option, given without its first dash, is in the next argument.
fn takes_next_argument(option: &str) -> bool {
    match option.strip_prefix('-') {
        Some(long) => !long.contains('=') && memcached::option(long).is_none_or(requires_value),
        // In a group of short flags, the letters after one that requires a value are that value.
        None => option
            .find(|letter| memcached::option_by_short_flag(letter).is_some_and(requires_value))
            .is_some_and(|index| index + 1 == option.len()),
    }
}

/// Whether the option cannot be given without a value, in the newest version that has it.
fn requires_value(option: &memcached::MemcachedOption) -> bool {
    option.revisions.last().is_some_and(|facts| facts.takes_value() && facts.without_value.is_none())
}

fn starts_unknown(word: &MappedText) -> bool {
    word.slice(0..1).has(Provenance::Unknown)
}

/// Quotes a word for redis.conf, if it needs quotes.
fn quote_value(value: &MappedText) -> MappedText {
    if quote_conf(value.as_bytes()).is_ok_and(|quoted| quoted == value.as_str()) {
        return value.clone();
    }
    enclose(value, "\"", |part| {
        // Only the escapes are needed, so drop the quotes that `force_quote` adds.
        force_quote(part.as_bytes())
            .map_or_else(|_| part.to_owned(), |quoted| quoted[1..quoted.len() - 1].to_owned())
    })
}

fn quote_memcached(word: &MappedText) -> MappedText {
    let is_plain = word.chars().all(|c| c.is_ascii_alphanumeric() || "_-./:,=".contains(c));
    if is_plain { word.clone() } else { force_quote_memcached(word) }
}

/// Puts a word in single quotes. `#` would start a comment in memcached.conf, so it is escaped outside them.
fn force_quote_memcached(word: &MappedText) -> MappedText {
    enclose(word, "'", |part| part.replace('\'', r"'\''").replace('#', r"'\#'").replace('\n', " "))
}

/// Puts a word in quotes. Each part is escaped separately, so that it keeps its origin.
fn enclose(word: &MappedText, quote: &str, escape: impl Fn(&str) -> String) -> MappedText {
    let mut quoted = MappedText::derived(quote, word.span());
    for part in word.parts() {
        let escaped = escape(&part);
        quoted.push(&if escaped == part.as_str() { part } else { part.with_text(escaped) });
    }
    quoted.push_str(quote);
    quoted
}
