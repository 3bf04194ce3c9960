//! [`Value`], the canonical form of a setting's value, and how it is written in a file and printed by `CONFIG GET`.

use std::fmt;

use super::cnum::until_nul;
use super::notify::KeyspaceEvents;
use super::output_limits::OutputLimits;
use super::percentiles::Percentile;
use super::save::SavePoint;
use super::units::format_size;
use crate::catalog::{Directive, SpecialSyntax, ValueKind, Version};

/// A directive's value in canonical form: strings that mean the same to a server give the same value. What a value
/// means depends on its directive.
///
/// A string may be a secret: check `Directive::secret` before printing a value.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Value {
    /// `yes` or `no`.
    Bool(bool),
    /// An enum value, as printed by the server.
    Enum(&'static str),
    /// Distinct flag names in the server's order. Never empty, because "no flags" is a keyword too, such as `default`.
    Flags(Vec<&'static str>),
    /// A number in the directive's unit.
    Integer(i128),
    /// A number of bytes.
    Bytes(u64),
    /// A percentage of `maxmemory`, 1 to 100.
    Percent(u8),
    /// Permissions, as a number.
    Octal(u32),
    /// Any text; empty if it is not set.
    Text(Vec<u8>),
    /// Save points, in order; empty if the data is never saved.
    Save(Vec<SavePoint>),
    /// Addresses, in order.
    Addresses(Vec<Vec<u8>>),
    /// Limits per class of clients. Boxed, because they are twice as large as any other value.
    OutputLimits(Box<OutputLimits>),
    /// Classes of keyspace events.
    Events(KeyspaceEvents),
    /// Percentiles, in order.
    Percentiles(Vec<Percentile>),
    /// Scores of a primary, a replica and a background child process.
    OomScores([i16; 3]),
    /// The primary of a replica; `None` for `no one`.
    ReplicaOf(Option<PrimaryAddress>),
    /// The arguments of a directive that is a command (`user`, `loadmodule`, `rename-command`, `include`).
    Args(Vec<Vec<u8>>),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PrimaryAddress {
    /// Host name or address, as written.
    pub host: Vec<u8>,
    pub port: u16,
}

impl Value {
    /// A number, or a number of bytes.
    pub fn as_number(&self) -> Option<i128> {
        match self {
            Value::Integer(number) => Some(*number),
            Value::Bytes(bytes) => Some((*bytes).into()),
            _ => None,
        }
    }

    pub fn as_byte_count(&self) -> Option<u64> {
        match self {
            Value::Bytes(bytes) => Some(*bytes),
            _ => None,
        }
    }

    /// The value of a string setting. `None` if it is not UTF-8, or if it is empty, which servers treat as "not set".
    pub fn as_text(&self) -> Option<&str> {
        match self {
            Value::Text(text) if !text.is_empty() => std::str::from_utf8(text).ok(),
            _ => None,
        }
    }

    pub fn as_enum(&self) -> Option<&'static str> {
        match self {
            Value::Enum(word) => Some(word),
            _ => None,
        }
    }

    pub fn as_bool(&self) -> Option<bool> {
        match self {
            Value::Bool(on) => Some(*on),
            _ => None,
        }
    }

    /// What `CONFIG GET` prints for the value, byte for byte.
    pub fn to_config_get(&self, directive: &Directive, version: Version) -> Vec<u8> {
        match self {
            Value::Bool(yes) => yes_or_no(*yes).to_vec(),
            Value::Enum(word) => word.as_bytes().to_vec(),
            Value::Flags(words) => words.join(" ").into_bytes(),
            Value::Integer(number) => number.to_string().into_bytes(),
            Value::Bytes(bytes) => bytes.to_string().into_bytes(),
            Value::Percent(percent) => format!("{percent}%").into_bytes(),
            Value::Octal(bits) => format!("{bits:o}").into_bytes(),
            Value::Text(text) => text.clone(),
            Value::Save(points) => join_with_spaces(points),
            Value::Addresses(addresses) => {
                addresses.iter().map(|a| until_nul(a)).collect::<Vec<_>>().join(&b' ')
            }
            Value::OutputLimits(limits) => {
                limits.with_defaults(default_of(directive, version)).to_string().into_bytes()
            }
            Value::Events(events) => events.to_config_get(all_events(directive, version)).into_bytes(),
            Value::Percentiles(percentiles) => join_with_spaces(percentiles),
            Value::OomScores(scores) => join_with_spaces(scores),
            Value::ReplicaOf(None) => Vec::new(),
            Value::ReplicaOf(Some(primary)) => primary.to_config_get(),
            Value::Args(args) => args.join(&b' '),
        }
    }

    /// The arguments of every line that sets the value, on any version: several lines for save points,
    /// limits per class and lists of commands.
    pub fn to_lines(&self) -> Vec<Vec<Vec<u8>>> {
        match self {
            Value::Bool(yes) => one_argument(yes_or_no(*yes).to_vec()),
            Value::Enum(word) => one_argument(word.as_bytes().to_vec()),
            Value::Flags(words) => vec![words.iter().map(|word| word.as_bytes().to_vec()).collect()],
            Value::Integer(number) => one_argument(number.to_string().into_bytes()),
            Value::Bytes(bytes) => one_argument(format_size(*bytes).into_bytes()),
            Value::Percent(percent) => one_argument(format!("{percent}%").into_bytes()),
            Value::Octal(bits) => one_argument(format!("{bits:o}").into_bytes()),
            Value::Text(text) => one_argument(text.clone()),
            Value::Save(points) if points.is_empty() => one_argument(Vec::new()),
            Value::Save(points) => points.iter().map(SavePoint::arguments).collect(),
            Value::Addresses(addresses) => vec![or_empty(addresses.clone())],
            Value::OutputLimits(limits) => limits.lines(),
            Value::Events(events) => one_argument(events.letters().into_bytes()),
            Value::Percentiles(percentiles) => vec![or_empty(to_arguments(percentiles))],
            Value::OomScores(scores) => vec![to_arguments(scores)],
            Value::ReplicaOf(None) => vec![vec![b"no".to_vec(), b"one".to_vec()]],
            Value::ReplicaOf(Some(primary)) => {
                vec![vec![primary.host.clone(), primary.port.to_string().into_bytes()]]
            }
            Value::Args(args) => vec![args.clone()],
        }
    }

    /// The arguments of [`Value::to_lines`], for values that need one line; otherwise, of the first line.
    pub fn to_args(&self) -> Vec<Vec<u8>> {
        self.to_lines().into_iter().next().unwrap_or_default()
    }
}

impl PrimaryAddress {
    /// Host and port as `CONFIG GET` prints them: config.c has 256 bytes for them, including the final NUL.
    fn to_config_get(&self) -> Vec<u8> {
        let mut text = until_nul(&self.host).to_vec();
        text.extend_from_slice(format!(" {}", self.port).as_bytes());
        text.truncate(255);
        text
    }
}

impl fmt::Debug for Value {
    // A string may be a password, so it must not appear in panics and logs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Text(text) => write!(f, "Text({} bytes)", text.len()),
            Value::Args(args) => write!(f, "Args({} arguments)", args.len()),
            other => write!(f, "{other}"),
        }
    }
}

impl fmt::Display for Value {
    /// The value in configuration file syntax, on one line. For the output of servers, see [`Value::to_config_get`].
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines = self.to_lines();
        let words: Vec<_> = lines.iter().flatten().map(|arg| String::from_utf8_lossy(arg)).collect();
        f.write_str(&words.join(" "))
    }
}

/// The default of a directive, as the server prints it.
fn default_of(directive: &Directive, version: Version) -> &'static [u8] {
    directive.at(version).and_then(|facts| facts.default).unwrap_or_default().as_bytes()
}

/// The classes of events that `A` expands to.
fn all_events(directive: &Directive, version: Version) -> &'static str {
    match directive.at(version).map(|facts| facts.kind) {
        Some(ValueKind::Special(SpecialSyntax::NotifyKeyspaceEvents { all, .. })) => all,
        _ => "A",
    }
}

fn yes_or_no(yes: bool) -> &'static [u8] {
    if yes { b"yes" } else { b"no" }
}

fn one_argument(argument: Vec<u8>) -> Vec<Vec<Vec<u8>>> {
    vec![vec![argument]]
}

/// An empty list is written as one empty argument.
fn or_empty(args: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    if args.is_empty() { vec![Vec::new()] } else { args }
}

fn to_arguments<T: fmt::Display>(items: &[T]) -> Vec<Vec<u8>> {
    items.iter().map(|item| item.to_string().into_bytes()).collect()
}

fn join_with_spaces<T: fmt::Display>(items: &[T]) -> Vec<u8> {
    to_arguments(items).join(&b' ')
}
