//! `client-output-buffer-limit`: limits per class of clients (config.c: updateClientOutputBufferLimit;
//! Redis 6 in loadServerConfigFromString).
//!
//! A line has the form `CLASS HARD SOFT SECONDS`, such as `replica 256mb 64mb 60`. A `Misread` says how the server
//! silently changes a value that it accepts.

use std::fmt;

use super::cnum::{strtoll, until_nul};
use super::context::{ParseContext, ParseOutcome, arity_error};
use super::error::{Misread, ValueError};
use super::memory::{ParsedSize, SizeParser, parse_memory_value};
use super::resplit::{effective_args, split};
use super::units::format_size;
use super::value::Value;

/// How large the output buffer of a client can get before the client is disconnected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BufferLimit {
    /// The hard limit in bytes; 0 means no limit.
    pub hard: u64,
    /// The soft limit in bytes, which applies after [`BufferLimit::soft_seconds`]; 0 means no limit.
    pub soft: u64,
    pub soft_seconds: i32,
}

/// The limits per class. A class without one keeps its default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OutputLimits {
    pub normal: Option<BufferLimit>,
    /// `CONFIG GET` prints this class as `slave`.
    pub replica: Option<BufferLimit>,
    pub pubsub: Option<BufferLimit>,
}

/// The two spellings of a class of clients.
#[derive(Clone, Copy)]
struct ClassNames {
    in_file: &'static str,
    in_config_get: &'static str,
}

/// The classes in the servers' order.
const CLASSES: [ClassNames; 3] = [
    ClassNames { in_file: "normal", in_config_get: "normal" },
    ClassNames { in_file: "replica", in_config_get: "slave" },
    ClassNames { in_file: "pubsub", in_config_get: "pubsub" },
];

/// The name of the class, the hard limit, the soft limit and the seconds.
const WORDS_PER_CLASS: usize = 4;

impl OutputLimits {
    /// Fills in missing classes from `other`.
    #[must_use]
    pub fn or(self, other: OutputLimits) -> OutputLimits {
        OutputLimits {
            normal: self.normal.or(other.normal),
            replica: self.replica.or(other.replica),
            pubsub: self.pubsub.or(other.pubsub),
        }
    }

    /// Fills in missing classes from a default in `CONFIG GET` format.
    pub(super) fn with_defaults(self, default: &[u8]) -> OutputLimits {
        let words = split(default).unwrap_or_default();
        let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
        strict_limits(&words, |text| parse_memory_value(text, SizeParser::Unsigned))
            .map_or(self, |(defaults, _)| self.or(defaults))
    }

    /// The arguments of one line per class.
    pub(super) fn lines(&self) -> Vec<Vec<Vec<u8>>> {
        self.classes()
            .map(|(class, limit)| {
                let words = [
                    class.in_file.to_owned(),
                    format_size(limit.hard),
                    format_size(limit.soft),
                    limit.soft_seconds.to_string(),
                ];
                words.map(String::into_bytes).to_vec()
            })
            .collect()
    }

    /// The classes that have limits.
    fn classes(&self) -> impl Iterator<Item = (ClassNames, BufferLimit)> {
        CLASSES
            .into_iter()
            .zip([self.normal, self.replica, self.pubsub])
            .filter_map(|(class, limit)| Some((class, limit?)))
    }

    /// The limit for a class name; `None` for clients without limits (`master`) and unknown classes.
    fn class_mut(&mut self, name: &[u8]) -> Option<&mut Option<BufferLimit>> {
        let name = until_nul(name).to_ascii_lowercase();
        match name.as_slice() {
            b"normal" => Some(&mut self.normal),
            b"replica" | b"slave" => Some(&mut self.replica),
            b"pubsub" => Some(&mut self.pubsub),
            _ => None,
        }
    }
}

impl fmt::Display for OutputLimits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let classes: Vec<String> = self
            .classes()
            .map(|(class, limit)| {
                format!("{} {} {} {}", class.in_config_get, limit.hard, limit.soft, limit.soft_seconds)
            })
            .collect();
        f.write_str(&classes.join(" "))
    }
}

/// Parses one line. Client classes that it does not mention get their default limits.
pub(super) fn read_output_limits(
    context: ParseContext<'_>,
    strict: bool,
    args: &[&[u8]],
) -> Result<ParseOutcome, ValueError> {
    let (limits, misread) = parse_limits_line(context, strict, args)?;
    let default = context.facts.default.unwrap_or_default().as_bytes();
    Ok(ParseOutcome::new(Value::OutputLimits(Box::new(limits.with_defaults(default))), misread))
}

/// The limits that one line sets. `strict` selects the parser of 7.0 and later.
pub(super) fn parse_limits_line(
    context: ParseContext<'_>,
    strict: bool,
    args: &[&[u8]],
) -> Result<(OutputLimits, Option<Misread>), ValueError> {
    if !strict {
        return lenient_limits(context, args);
    }
    let args = effective_args(context.server, args);
    let args: Vec<&[u8]> = args.iter().map(Vec::as_slice).collect();
    if args.len().is_multiple_of(WORDS_PER_CLASS) {
        strict_limits(&args, |text| context.parse_size(text))
    } else {
        arity_error("a client class, a hard limit, a soft limit and seconds", &args)
    }
}

/// Parses the `CONFIG GET` format, which has every class.
pub(super) fn parse_config_get_limits(words: &[&[u8]]) -> Option<Value> {
    let (limits, _) = strict_limits(words, |text| parse_memory_value(text, SizeParser::Unsigned)).ok()?;
    let complete = words.len() == WORDS_PER_CLASS * CLASSES.len();
    complete.then_some(Value::OutputLimits(Box::new(limits)))
}

/// Redis 7.0 and later: any number of classes, and invalid numbers are errors.
fn strict_limits(
    args: &[&[u8]],
    parse_size: impl Fn(&[u8]) -> Option<ParsedSize>,
) -> Result<(OutputLimits, Option<Misread>), ValueError> {
    let mut limits = OutputLimits::default();
    // A line without arguments is accepted, and sets nothing.
    let mut misread = args.is_empty().then_some(Misread::LineIgnored);
    for &[class, hard, soft, seconds] in args.as_chunks::<WORDS_PER_CLASS>().0 {
        let slot = limits.class_mut(class).ok_or(ValueError::UnknownClientClass)?;
        let (Some(hard), Some(soft)) = (parse_size(hard), parse_size(soft)) else {
            return Err(ValueError::BadOutputBufferLimit);
        };
        let number = strtoll(seconds, 10);
        if !number.rest.is_empty() || number.truncate_to_i32() < 0 {
            return Err(ValueError::BadOutputBufferLimit);
        }

        *slot =
            Some(BufferLimit { hard: hard.bits, soft: soft.bits, soft_seconds: number.truncate_to_i32() });
        let wraps = (!number.fits_in_i32()).then_some(Misread::Wraps);
        let empty = seconds.is_empty().then_some(Misread::EmptyIsZero);
        misread = misread.or(hard.misread).or(soft.misread).or(wraps).or(empty);
    }
    Ok((limits, misread))
}

/// Redis 6: one class, and invalid sizes and numbers are read as 0.
fn lenient_limits(
    context: ParseContext<'_>,
    args: &[&[u8]],
) -> Result<(OutputLimits, Option<Misread>), ValueError> {
    let &[class, hard, soft, seconds] = args else {
        return context.bad_directive_error("a client class, a hard limit, a soft limit and seconds", args);
    };
    let mut limits = OutputLimits::default();
    let slot = limits.class_mut(class).ok_or(ValueError::UnknownClientClass)?;
    let hard = parse_memory_value(hard, SizeParser::Signed);
    let soft = parse_memory_value(soft, SizeParser::Signed);
    let number = strtoll(seconds, 10);
    if number.truncate_to_i32() < 0 {
        return Err(ValueError::BadOutputBufferLimit);
    }
    *slot = Some(BufferLimit {
        hard: hard.map_or(0, |size| size.bits),
        soft: soft.map_or(0, |size| size.bits),
        soft_seconds: number.truncate_to_i32(),
    });

    let is_well_formed = hard.is_some() && soft.is_some() && number.is_only_a_number();
    let negative = [hard, soft].into_iter().flatten().any(|size| size.signed() < 0);
    let misread = if !is_well_formed {
        Some(Misread::NotNumeric)
    } else if negative || !number.fits_in_i32() {
        Some(Misread::Wraps)
    } else {
        hard.and_then(|size| size.misread).or(soft.and_then(|size| size.misread))
    };
    Ok((limits, misread))
}
