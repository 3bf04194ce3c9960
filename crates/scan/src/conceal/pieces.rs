//! Splits a server's configuration into the pieces that are either shown or hidden as a whole.
//!
//! The syntax between them is never hidden, so that a line with stand-ins parses as the real one does.

use std::ops::Range;

use cachewright_diagnostic::{MappedText, Provenance};
use cachewright_model::spec::secrets::{is_secret_directive, may_hold_secret};
use cachewright_servers::catalog::memcached::OptionFacts;
use cachewright_servers::catalog::{Engine, SpecialSyntax, ValueKind, directive, memcached, sentinel};
use cachewright_servers::names::{KNOWN_SENTINEL, MASTERUSER, MYID, PRIMARYUSER, RENAME_COMMAND, USER};
use cachewright_servers::text::conf::{ConfDirective, ConfDoc, ConfLineKind};

use super::passwords::{is_acl_password, is_password};
use crate::ConfigKind;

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
    Text,
}

/// The punctuation that means something in a line.
#[derive(Clone, Copy)]
struct Punctuation {
    /// Besides whitespace, quotes and slashes. There are few, because a hidden password would show where it has them.
    separators: &'static str,
    prefixes: &'static str,
}

const CONF: Punctuation = Punctuation { separators: "", prefixes: "-#" };
const ACL: Punctuation = Punctuation { separators: "()|~.", prefixes: "+-@&%><#!" };
const MEMCACHED: Punctuation = Punctuation { separators: ",=:", prefixes: "-" };

/// The pieces in order. Placeholders for unknown values are not among them.
pub(super) fn pieces(text: &MappedText, kind: ConfigKind) -> Vec<Piece> {
    let blank = |part: MappedText| {
        if part.has(Provenance::Unknown) { " ".repeat(part.len()) } else { part.as_str().to_owned() }
    };
    let known: String = text.parts().map(blank).collect();
    let mut pieces = Vec::new();
    let mut add = |range: Range<usize>, context, punctuation| {
        if context == Context::Kept {
            pieces.push(Piece { range, context });
        } else {
            pieces.extend(split(&known, range, punctuation).map(|range| Piece { range, context }));
        }
    };
    for line in ConfDoc::parse(text.as_str()).lines() {
        let content = line.content.range();
        match &line.kind {
            ConfLineKind::Blank => {}
            ConfLineKind::Comment => add(content, Context::Kept, CONF),
            _ if kind == ConfigKind::Memcached => {
                for word in words(&known, content) {
                    let flags = short_flags_length(&known[word.clone()]);
                    add(word.start + flags..word.end, Context::Scalar, MEMCACHED);
                }
            }
            // An ACL file has no quoting, so its passwords can have quotes that do not pair up.
            ConfLineKind::Invalid(_) if text[content.clone()].starts_with("user ") => {
                for word in words(&known, content) {
                    let is_password = is_acl_password(known[word.clone()].as_bytes());
                    add(word, if is_password { Context::Kept } else { Context::Text }, ACL);
                }
            }
            ConfLineKind::Invalid(_) => add(content, Context::Text, CONF),
            ConfLineKind::Directive(line) => {
                let (setting, punctuation) =
                    (line.setting_name(), if line.has_name(USER) { ACL } else { CONF });
                // `name=value` is a common mistake, with a message of its own.
                let word = line.name.span.range();
                let end = known[word.clone()].find('=').map_or(word.end, |length| word.start + length);
                add(word.start..end, Context::Name, CONF);
                if end < word.end {
                    let is_sensitive = may_hold_secret(&setting);
                    add(
                        end + 1..word.end,
                        if is_sensitive { Context::Sensitive } else { Context::Text },
                        CONF,
                    );
                }
                for (index, arg) in line.args.iter().enumerate() {
                    add(arg.span.range(), argument_context(line, &setting, index), punctuation);
                }
            }
        }
    }
    pieces
}

/// The pieces of a path or a host name, as they would be in a line.
pub(super) fn pieces_of_text(text: &str) -> impl Iterator<Item = Range<usize>> {
    split(text, 0..text.len(), CONF)
}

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
        return match index {
            0 => Context::Name,
            // The name of the primary is missing.
            1 if line.args.len() == 2 && may_hold_secret(name) => Context::Sensitive,
            3 if name == RENAME_COMMAND => Context::NewCommandName,
            _ if matches!((name, index), (MYID, 1) | (KNOWN_SENTINEL, 4)) => Context::RunId,
            // The name of the primary, which other lines have too.
            1 => Context::Text,
            _ if may_hold_secret(name) => Context::Sensitive,
            _ if sentinel::directive(Engine::Redis, name).is_some() => Context::Scalar,
            _ => Context::Text,
        };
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
        "sentinel auth-user" => index > 2,
        "sentinel sentinel-user" => index > 1,
        // A selector cannot have a password.
        USER => previous == ">" || line.args[index].value.strip_prefix(b"(").is_some_and(is_acl_password),
        // Its first argument is the name of the directive.
        _ if setting.starts_with("sentinel ") => false,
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
    let start = part.as_ptr().addr() - text.as_ptr().addr();
    start..start + part.len()
}
