//! `save`: when the data set is saved (config.c: setConfigSaveOption; Redis 6 in loadServerConfigFromString).
//!
//! A line has pairs of seconds and changes, such as `save 900 1`. A `Misread` says how the server silently changes a
//! value that it accepts.

use std::fmt;

use super::cnum::{StrtollResult, string2ll, strtoll, until_nul};
use super::context::{ParseContext, ParseOutcome};
use super::error::{Misread, ValueError};
use super::resplit::effective_args;
use super::value::Value;

/// Save after a number of seconds if there were enough changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SavePoint {
    /// Seconds, 1 or more.
    pub seconds: i64,
    /// Changes, 0 or more; a server keeps only 32 bits, which may be negative.
    pub changes: i32,
}

impl SavePoint {
    /// The arguments of the line for this save point.
    pub(super) fn arguments(&self) -> Vec<Vec<u8>> {
        vec![self.seconds.to_string().into_bytes(), self.changes.to_string().into_bytes()]
    }
}

impl fmt::Display for SavePoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.seconds, self.changes)
    }
}

/// How a line changes the save points so far.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum SaveLine {
    /// `save ""`: removes all of them, including the default ones.
    Clear,
    /// Adds save points. Empty for a line that Redis 6 ignores, but which still removes the default ones.
    Add(Vec<SavePoint>),
}

/// The value of one `save` line by itself. `strict` selects the parser of 7.0 and later.
pub(super) fn read_save(
    context: ParseContext<'_>,
    strict: bool,
    args: &[&[u8]],
) -> Result<ParseOutcome, ValueError> {
    let (line, misread) = parse_save_line(context, strict, args)?;
    let points = match line {
        SaveLine::Clear => Vec::new(),
        SaveLine::Add(points) => points,
    };
    Ok(ParseOutcome::new(Value::Save(points), misread))
}

/// Reads a `save` line, `strict` for 7.0 and later.
pub(super) fn parse_save_line(
    context: ParseContext<'_>,
    strict: bool,
    args: &[&[u8]],
) -> Result<(SaveLine, Option<Misread>), ValueError> {
    if strict { strict_line(context, args) } else { lenient_line(args) }
}

/// Redis 7.0 and later: any number of pairs per line, and invalid numbers are errors.
fn strict_line(context: ParseContext<'_>, args: &[&[u8]]) -> Result<(SaveLine, Option<Misread>), ValueError> {
    let args = effective_args(context.server, args);
    if let [arg] = args.as_slice()
        && until_nul(arg).is_empty()
    {
        return Ok((SaveLine::Clear, None));
    }
    let numbers: Vec<StrtollResult<'_>> = args.iter().map(|arg| strtoll(arg, 10)).collect();
    if !numbers.len().is_multiple_of(2) || numbers.iter().any(|number| !number.rest.is_empty()) {
        return Err(ValueError::BadSavePoints);
    }
    let mut points = Vec::new();
    // A line without arguments is accepted, and adds nothing.
    let mut misread = numbers.is_empty().then_some(Misread::LineIgnored);
    for [seconds, changes] in numbers.as_chunks::<2>().0 {
        if seconds.value < 1 || changes.value < 0 {
            return Err(ValueError::BadSavePoints);
        }
        points.push(SavePoint { seconds: seconds.value, changes: changes.truncate_to_i32() });
        misread = misread.or(misread_as_i64(*seconds)).or(misread_as_i32(*changes));
    }
    Ok((SaveLine::Add(points), misread))
}

/// Redis 6: one pair per line; any other number of arguments is silently ignored.
fn lenient_line(args: &[&[u8]]) -> Result<(SaveLine, Option<Misread>), ValueError> {
    match args {
        [seconds, changes] => {
            let seconds = strtoll(seconds, 10);
            let changes = strtoll(changes, 10);
            let point =
                SavePoint { seconds: seconds.truncate_to_i32().into(), changes: changes.truncate_to_i32() };
            if point.seconds < 1 || point.changes < 0 {
                return Err(ValueError::BadSavePoints);
            }
            let garbage =
                (!seconds.rest.is_empty() || !changes.rest.is_empty()).then_some(Misread::NotNumeric);
            let misread = garbage.or(misread_as_i32(seconds)).or(misread_as_i32(changes));
            Ok((SaveLine::Add(vec![point]), misread))
        }
        [arg] if until_nul(arg).is_empty() => Ok((SaveLine::Clear, None)),
        _ => Ok((SaveLine::Add(Vec::new()), Some(Misread::LineIgnored))),
    }
}

/// Parses the `CONFIG GET` format.
pub(super) fn parse_config_get_save(words: &[&[u8]]) -> Option<Value> {
    if matches!(words, [word] if word.is_empty()) {
        return Some(Value::Save(Vec::new()));
    }
    let pairs = words.chunks(2).map(|pair| {
        let [seconds, changes] = pair else { return None };
        Some(SavePoint { seconds: string2ll(seconds)?, changes: i32::try_from(string2ll(changes)?).ok()? })
    });
    pairs.collect::<Option<Vec<_>>>().map(Value::Save)
}

/// How a number is silently changed when the server stores it in a `long long`.
fn misread_as_i64(number: StrtollResult<'_>) -> Option<Misread> {
    if !number.has_digits && number.rest.is_empty() {
        Some(Misread::EmptyIsZero)
    } else {
        number.overflow.then_some(Misread::Saturates)
    }
}

/// How a number is silently changed when the server stores it in an `int`.
fn misread_as_i32(number: StrtollResult<'_>) -> Option<Misread> {
    if number.fits_in_i32() { misread_as_i64(number) } else { Some(Misread::Wraps) }
}
