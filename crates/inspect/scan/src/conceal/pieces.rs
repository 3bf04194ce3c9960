//! Splits a server's configuration into the pieces that are either shown or hidden as a whole.
//!
//! For example, `dir /data/shop` has the pieces `dir`, `data` and `shop`. Later steps replace each secret piece by a
//! *stand-in* such as `HIDDEN1`. The syntax between pieces is never hidden, so that a line with stand-ins parses as the
//! real one does.
//!
//! A *placeholder* is the `${NAME}` that a reader puts where a value is only known at run time.

use std::ops::Range;

use cachewright_diagnostic::{MappedText, Provenance};
use cachewright_model::spec::secrets::{is_secret_directive, may_hold_secret};
use cachewright_servers::catalog::memcached::OptionFacts;
use cachewright_servers::catalog::{Engine, SpecialSyntax, ValueKind, directive, memcached, sentinel};
use cachewright_servers::names::{KNOWN_SENTINEL, MASTERUSER, MYID, PRIMARYUSER, RENAME_COMMAND, USER};
use cachewright_servers::text::conf::{ConfDirective, ConfDoc, ConfLineKind};

use super::passwords::{is_acl_password, is_password};
use crate::ConfigKind;

/// A byte range of the configuration, and what the server expects there.
pub(super) struct Piece {
    pub range: Range<usize>,
    pub context: Context,
}

/// What the server expects where a piece is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Context {
    /// A password or a comment. It keeps its text and its mark, and no rule sees it.
    Kept,
    /// Probably a password, such as the argument of a misspelled `requirepass`.
    Sensitive,
    /// The name of a directive.
    Name,
    /// A number, a size or a keyword.
    Scalar,
    /// The letters of `notify-keyspace-events`.
    Events,
    /// The second argument of `rename-command`. It is a secret, unless it is a word such as the name of another command.
    NewCommandName,
    /// The ID of a sentinel.
    RunId,
    /// Free text, such as a path, a host name or an ACL rule.
    Text,
}

/// The punctuation that means something in a line.
#[derive(Clone, Copy)]
struct Punctuation {
    /// What separates pieces, besides whitespace, quotes and slashes. These stay visible inside a hidden password, so
    /// there are few.
    separators: &'static str,
    /// What stays visible at the start of a piece.
    prefixes: &'static str,
}

const CONF: Punctuation = Punctuation { separators: "", prefixes: "-#" };
const ACL: Punctuation = Punctuation { separators: "()|~.>", prefixes: "+-@&%><#!" };
const MEMCACHED: Punctuation = Punctuation { separators: ",=:", prefixes: "-" };

/// The pieces in order. Placeholders for unknown values are not among them.
pub(super) fn pieces(text: &MappedText, kind: ConfigKind) -> Vec<Piece> {
    let known = blank_placeholders(text);
    let mut splitter = Splitter { text: &known, pieces: Vec::new() };
    for line in ConfDoc::parse(text.as_str()).lines() {
        let content = line.content.range();
        match &line.kind {
            ConfLineKind::Blank => {}
            ConfLineKind::Comment => splitter.add(content, Context::Kept, CONF),
            _ if kind == ConfigKind::Memcached => splitter.add_memcached_options(content),
            // An ACL file has no quoting, so its passwords can have quotes that do not pair up.
            ConfLineKind::Invalid(_) if text[content.clone()].starts_with("user ") => {
                splitter.add_acl_words(content);
            }
            ConfLineKind::Invalid(_) => splitter.add(content, Context::Text, CONF),
            ConfLineKind::Directive(line) => splitter.add_directive(line),
        }
    }
    splitter.pieces
}

/// Replaces each placeholder by as many spaces, so that all offsets stay the same.
fn blank_placeholders(text: &MappedText) -> String {
    text.parts()
        .map(
            |part| {
                if part.has(Provenance::Unknown) { " ".repeat(part.len()) } else { part.as_str().to_owned() }
            },
        )
        .collect()
}

/// Collects the pieces of a text.
struct Splitter<'t> {
    text: &'t str,
    pieces: Vec<Piece>,
}

impl Splitter<'_> {
    /// Splits `range` at `punctuation`, and adds the pieces. A password or a comment stays in one piece.
    fn add(&mut self, range: Range<usize>, context: Context, punctuation: Punctuation) {
        if context == Context::Kept {
            self.pieces.push(Piece { range, context });
        } else {
            self.pieces.extend(split(self.text, range, punctuation).map(|range| Piece { range, context }));
        }
    }

    fn add_memcached_options(&mut self, line: Range<usize>) {
        for word in words(self.text, line) {
            // The letters of short options are syntax, so only what follows them is a piece.
            let flags = short_flags_length(&self.text[word.clone()]);
            self.add(word.start + flags..word.end, Context::Scalar, MEMCACHED);
        }
    }

    fn add_acl_words(&mut self, line: Range<usize>) {
        for word in words(self.text, line) {
            let is_password = is_acl_password(self.text[word.clone()].as_bytes());
            self.add(word, if is_password { Context::Kept } else { Context::Text }, ACL);
        }
    }

    fn add_directive(&mut self, line: &ConfDirective) {
        let setting = line.setting_name();

        // `name=value` is a common mistake, with a message of its own.
        let word = line.name.span.range();
        let name_end = self.text[word.clone()].find('=').map_or(word.end, |length| word.start + length);
        self.add(word.start..name_end, Context::Name, CONF);
        if name_end < word.end {
            let context = if may_hold_secret(&setting) { Context::Sensitive } else { Context::Text };
            self.add(name_end + 1..word.end, context, CONF);
        }

        let punctuation = if line.has_name(USER) { ACL } else { CONF };
        for (index, arg) in line.args.iter().enumerate() {
            self.add(arg.span.range(), argument_context(line, &setting, index), punctuation);
        }
    }
}

/// The pieces of a path or a host name, as they would be in a line.
pub(super) fn pieces_of_text(text: &str) -> impl Iterator<Item = Range<usize>> {
    split(text, 0..text.len(), CONF)
}

/// The context of the argument at `index`, where 0 is the second word of the line.
fn argument_context(line: &ConfDirective, setting: &str, index: usize) -> Context {
    if is_password(setting, index, &line.args[index]) {
        return Context::Kept;
    }
    if is_misplaced_password(line, setting, index) {
        return Context::Sensitive;
    }
    if (setting, index) == (RENAME_COMMAND, 1) {
        return Context::NewCommandName;
    }
    if let Some(name) = setting.strip_prefix("sentinel ") {
        return sentinel_argument_context(line, name, index);
    }
    if may_hold_secret(setting) {
        return Context::Sensitive;
    }
    let known = directive(Engine::Redis, setting).or_else(|| directive(Engine::Valkey, setting));
    match known.and_then(|known| known.revisions.last()).map(|facts| facts.kind) {
        Some(ValueKind::Special(SpecialSyntax::NotifyKeyspaceEvents { .. })) => Context::Events,
        Some(
            ValueKind::Text { .. }
            | ValueKind::Special(
                SpecialSyntax::Bind { .. }
                | SpecialSyntax::Dir
                | SpecialSyntax::Include { .. }
                | SpecialSyntax::Loadmodule
                | SpecialSyntax::RenameCommand
                | SpecialSyntax::Replicaof { .. }
                | SpecialSyntax::User,
            ),
        )
        | None => Context::Text,
        Some(_) => Context::Scalar,
    }
}

/// The context of an argument of `sentinel NAME …`. The argument at index 0 is `name` itself.
fn sentinel_argument_context(line: &ConfDirective, name: &str, index: usize) -> Context {
    match (name, index) {
        (_, 0) => Context::Name,
        // The name of the primary is missing, so this may be the password.
        (_, 1) if line.args.len() == 2 && may_hold_secret(name) => Context::Sensitive,
        // `sentinel rename-command PRIMARY OLD NEW`
        (RENAME_COMMAND, 3) => Context::NewCommandName,
        // `sentinel myid ID` and `sentinel known-sentinel PRIMARY IP PORT ID`
        (MYID, 1) | (KNOWN_SENTINEL, 4) => Context::RunId,
        // The name of the primary, which other lines have too.
        (_, 1) => Context::Text,
        _ if may_hold_secret(name) => Context::Sensitive,
        _ if sentinel::directive(Engine::Redis, name).is_some() => Context::Scalar,
        _ => Context::Text,
    }
}

/// Whether an argument is meant as a password, although the server expects none there.
fn is_misplaced_password(line: &ConfDirective, setting: &str, index: usize) -> bool {
    let Some(previous) = line.args[..index].last() else {
        // The name is missing, as in `user >password`.
        return setting == USER && is_acl_password(&line.args[index].value);
    };
    let previous = previous.to_string_lossy().to_ascii_lowercase();
    match setting {
        // As in `AUTH USER PASSWORD`.
        MASTERUSER | PRIMARYUSER => true,
        // The same mistake: a word after `auth-user PRIMARY USER` or `sentinel-user USER`.
        "sentinel auth-user" => index > 2,
        "sentinel sentinel-user" => index > 1,
        // `> password` with a space, or `(>password`: a selector cannot have a password.
        USER => previous == ">" || line.args[index].value.strip_prefix(b"(").is_some_and(is_acl_password),
        // Its first argument is the name of the directive.
        _ if setting.starts_with("sentinel ") => false,
        // Two settings on one line, as in `hz 10 requirepass PASSWORD`.
        _ => is_secret_directive(&previous) || previous.ends_with("password"),
    }
}

/// The length of `-dm` in `-dm64`.
fn short_flags_length(word: &str) -> usize {
    let Some(letters) = word.strip_prefix('-') else { return 0 };
    let mut length = 1;
    for option in letters.chars().map_while(memcached::option_by_short_flag) {
        length += 1;
        if option.revisions.last().is_some_and(OptionFacts::takes_value) {
            break;
        }
    }
    length
}

fn words(text: &str, range: Range<usize>) -> impl Iterator<Item = Range<usize>> {
    text[range].split_whitespace().map(move |word| range_in(text, word))
}

fn split(text: &str, range: Range<usize>, punctuation: Punctuation) -> impl Iterator<Item = Range<usize>> {
    let is_separator =
        move |c: char| c.is_whitespace() || "\"'\\/".contains(c) || punctuation.separators.contains(c);
    text[range]
        .split(is_separator)
        .map(move |piece| piece.trim_start_matches(|c| punctuation.prefixes.contains(c)))
        .filter(|piece| !piece.is_empty())
        .map(move |piece| range_in(text, piece))
}

/// Where `part`, which borrows from `text`, is in it.
pub(super) fn range_in(text: &str, part: &str) -> Range<usize> {
    text.substr_range(part).expect("the part borrows from the text").into()
}
