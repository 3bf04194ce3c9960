//! Converts a value from a spec into lines of a configuration file.
//!
//! `save = ["900 1", "300 10"]` becomes two lines, while `bind = ["a", "b"]` becomes one line with two arguments. A
//! `Vec<Vec<Vec<u8>>>` is a list of lines, each with its arguments as bytes, without the directive's name.

use super::resplit::split;
use crate::catalog::{Directive, DirectiveFacts, RepeatBehavior, SpecialSyntax, ValueKind, Version};
use crate::text::conf::quote_conf;

/// A value with its TOML or JSON type.
#[derive(Debug, Clone, PartialEq)]
pub enum SpecValue<'a> {
    /// `true` and `false` mean `yes` and `no`.
    Bool(bool),
    Integer(i64),
    Float(f64),
    /// A string in the server's syntax.
    Text(&'a str),
    /// A list: of words, addresses or lines.
    List(Vec<SpecValue<'a>>),
}

/// A value whose shape does not fit the directive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ShapeError {
    #[error("it must be one value, not a list")]
    UnexpectedList,
    #[error("a list must not contain other lists")]
    NestedList,
    /// Octal numbers must be strings: TOML would read them as decimal numbers.
    #[error("write the octal number as a string, such as \"770\"")]
    OctalMustBeString,
    #[error("a quote is not closed")]
    UnbalancedQuotes,
    #[error("this server version does not have the setting")]
    NotInThisVersion,
}

/// How a value becomes the arguments of a directive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ArgLayout {
    /// One value, one argument.
    Single,
    /// A list of arguments on one line.
    Arguments,
    /// A list of lines, each of several arguments.
    Lines,
    /// A list of lines with one argument each.
    SingleArgLines,
}

/// The arguments of every line for a value, as input for [`combine_lines`](super::combine_lines).
///
/// `true` is `yes`; a list is several arguments (`bind`) or several lines (`save`, `user`); an empty list is
/// one empty argument, which is how servers write "none" (`save ""`).
pub fn to_conf_lines(
    directive: &Directive,
    value: &SpecValue<'_>,
    version: Version,
) -> Result<Vec<Vec<Vec<u8>>>, ShapeError> {
    let facts = directive.at(version).ok_or(ShapeError::NotInThisVersion)?;
    let octal = matches!(facts.kind, ValueKind::Octal(_) | ValueKind::Special(SpecialSyntax::UncheckedOctal));
    if octal && matches!(value, SpecValue::Integer(_)) {
        return Err(ShapeError::OctalMustBeString);
    }
    match (layout(facts), value) {
        (ArgLayout::SingleArgLines, SpecValue::List(items)) => {
            items.iter().map(|item| Ok(vec![scalar_to_arg(item)?])).collect()
        }
        (ArgLayout::Single | ArgLayout::SingleArgLines, value) => Ok(vec![vec![scalar_to_arg(value)?]]),
        // The remaining layouts take several arguments on a line.
        (_, SpecValue::List(items)) if items.is_empty() => Ok(empty_list_lines(facts)),
        (ArgLayout::Arguments, SpecValue::List(items)) => {
            Ok(vec![items.iter().map(list_item).collect::<Result<_, ShapeError>>()?])
        }
        (ArgLayout::Lines, SpecValue::List(items)) => items.iter().map(split_line).collect(),
        (_, value) => Ok(vec![split_line(value)?]),
    }
}

/// Whether a value may be a list.
pub fn takes_list(facts: &DirectiveFacts) -> bool {
    layout(facts) != ArgLayout::Single
}

/// The arguments of a line as one string, which [`to_conf_lines`] splits into them again. Bytes that are not UTF-8 are
/// escaped if the directive splits its value, else replaced.
pub fn args_to_spec_string(facts: &DirectiveFacts, args: &[&[u8]]) -> String {
    match (layout(facts), args) {
        (ArgLayout::Single | ArgLayout::SingleArgLines, [only]) => String::from_utf8_lossy(only).into_owned(),
        // One empty argument, as in `save ""`.
        (_, [[]]) => String::new(),
        _ => {
            let quoted = args.iter().map(|arg| quote_conf(arg).unwrap_or_default());
            quoted.collect::<Vec<_>>().join(" ")
        }
    }
}

fn layout(facts: &DirectiveFacts) -> ArgLayout {
    match facts.kind {
        ValueKind::Flags(_)
        | ValueKind::Special(
            SpecialSyntax::Bind { .. }
            | SpecialSyntax::LatencyTrackingInfoPercentiles
            | SpecialSyntax::OomScoreAdjValues { .. }
            | SpecialSyntax::Replicaof { .. },
        ) => ArgLayout::Arguments,
        ValueKind::Special(
            SpecialSyntax::Save { .. }
            | SpecialSyntax::ClientOutputBufferLimit { .. }
            | SpecialSyntax::User
            | SpecialSyntax::Loadmodule
            | SpecialSyntax::RenameCommand
            | SpecialSyntax::Sentinel,
        ) => ArgLayout::Lines,
        ValueKind::Special(SpecialSyntax::Include { .. }) => ArgLayout::SingleArgLines,
        _ if facts.repeat == RepeatBehavior::Accumulate => ArgLayout::SingleArgLines,
        _ => ArgLayout::Single,
    }
}

/// The meaning of an empty list: "none" if the directive supports that, otherwise no line.
fn empty_list_lines(facts: &DirectiveFacts) -> Vec<Vec<Vec<u8>>> {
    match facts.kind {
        ValueKind::Special(
            SpecialSyntax::User
            | SpecialSyntax::Loadmodule
            | SpecialSyntax::RenameCommand
            | SpecialSyntax::Sentinel
            | SpecialSyntax::ClientOutputBufferLimit { .. },
        ) => Vec::new(),
        ValueKind::Special(SpecialSyntax::Replicaof { .. }) => vec![vec![b"no".to_vec(), b"one".to_vec()]],
        _ => vec![vec![Vec::new()]],
    }
}

/// The arguments of a line, split as the servers split it; an empty string is one empty argument.
fn split_line(value: &SpecValue<'_>) -> Result<Vec<Vec<u8>>, ShapeError> {
    let text = list_item(value)?;
    let args = split(&text).ok_or(ShapeError::UnbalancedQuotes)?;
    Ok(if args.is_empty() { vec![text] } else { args })
}

/// Like [`scalar_to_arg`], but for an item of a list, where another list is a nested one.
fn list_item(value: &SpecValue<'_>) -> Result<Vec<u8>, ShapeError> {
    scalar_to_arg(value).map_err(|_| ShapeError::NestedList)
}

/// Converts a value that is not a list into one argument.
pub(super) fn scalar_to_arg(value: &SpecValue<'_>) -> Result<Vec<u8>, ShapeError> {
    Ok(match value {
        SpecValue::Bool(true) => b"yes".to_vec(),
        SpecValue::Bool(false) => b"no".to_vec(),
        SpecValue::Integer(number) => number.to_string().into_bytes(),
        SpecValue::Float(number) => format!("{number:?}").into_bytes(),
        SpecValue::Text(text) => text.as_bytes().to_vec(),
        SpecValue::List(_) => return Err(ShapeError::UnexpectedList),
    })
}
