//! Sizes with the servers' units: `memtoll` (util.c of Redis 6), `memtoull` (7.0 and later).
//!
//! Servers compute a size in 64 bits, and most do not check for overflow. This module does the same, to predict the
//! value that they really use, and reports such a silent change as a `Misread`.

use super::cnum::{count_digits, string2ll, strtoll, until_nul};
use super::context::{ParseContext, ParseOutcome};
use super::error::{Misread, ValueError};
use super::value::Value;
use crate::catalog::NumericRange;

/// The units and their factors. `1k` is 1000 and `1kb` is 1024.
pub(super) const UNITS: [(&str, u64); 8] = [
    ("", 1),
    ("b", 1),
    ("k", 1000),
    ("kb", 1 << 10),
    ("m", 1_000_000),
    ("mb", 1 << 20),
    ("g", 1_000_000_000),
    ("gb", 1 << 30),
];

/// The maximum number of digits in the servers' buffer.
const MAX_DIGITS: usize = 127;

/// The C function with which a server parses sizes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SizeParser {
    /// `memtoll` of Redis 6, which accepts a minus sign.
    Signed,
    /// `memtoull` of 7.0 and later.
    Unsigned,
}

/// A size as a server reads it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ParsedSize {
    /// The 64 bits of the result.
    pub(super) bits: u64,
    pub(super) misread: Option<Misread>,
    /// Whether the number overflows even before it is multiplied by its unit.
    digits_overflow: bool,
}

impl ParsedSize {
    /// The result on Redis 6, which uses signed numbers.
    #[expect(clippy::cast_possible_wrap, reason = "the servers reinterpret the bits, and so do we")]
    pub(super) const fn signed(self) -> i64 {
        self.bits as i64
    }
}

/// Parses a number with an optional unit, such as `64mb`. Returns `None` if the server reports an error.
pub(super) fn parse_memory_value(text: &[u8], parser: SizeParser) -> Option<ParsedSize> {
    let text = until_nul(text);
    let is_negative = text.starts_with(b"-");
    if is_negative && parser == SizeParser::Unsigned {
        return None;
    }

    let sign_length = usize::from(is_negative);
    let (number, unit) = text.split_at(sign_length + count_digits(&text[sign_length..]));
    let (_, factor) = UNITS.iter().find(|(name, _)| name.as_bytes().eq_ignore_ascii_case(unit))?;
    if number.len() > MAX_DIGITS || number == b"-" {
        return None;
    }
    Some(match parser {
        SizeParser::Signed => signed_size(number, *factor),
        SizeParser::Unsigned => unsigned_size(number, *factor),
    })
}

impl ParseContext<'_> {
    /// A size as read by this server. Valkey 9.1 rejects numbers that do not fit, but accepts overflowing products.
    /// Redis 8.10 uses the highest number in both cases.
    pub(super) fn parse_size(self, text: &[u8]) -> Option<ParsedSize> {
        let parser = if self.server.is_before_7() { SizeParser::Signed } else { SizeParser::Unsigned };
        let size = parse_memory_value(text, parser)?;
        if self.server.is_redis_at_least(8, 10, 0) && size.misread == Some(Misread::Wraps) {
            return Some(ParsedSize {
                bits: u64::MAX,
                misread: Some(Misread::Saturates),
                digits_overflow: true,
            });
        }
        if self.server.is_valkey_at_least(9, 1) && size.digits_overflow {
            return None;
        }
        Some(size)
    }
}

/// Digits times factor, as `long long`.
#[expect(clippy::cast_sign_loss, reason = "the servers reinterpret the bits, and so do we")]
fn signed_size(number: &[u8], factor: u64) -> ParsedSize {
    let read = strtoll(number, 10);
    let (product, wraps) = match i64::try_from(factor) {
        Ok(factor) => read.value.overflowing_mul(factor),
        Err(_) => (0, true),
    };
    ParsedSize {
        bits: product as u64,
        misread: detect_misread(number, read.overflow, wraps),
        digits_overflow: read.overflow,
    }
}

/// Digits times factor, as `unsigned long long`.
fn unsigned_size(number: &[u8], factor: u64) -> ParsedSize {
    let read = number.iter().try_fold(0_u64, |sum, &b| sum.checked_mul(10)?.checked_add(u64::from(b - b'0')));
    let (product, wraps) = read.unwrap_or(u64::MAX).overflowing_mul(factor);
    ParsedSize {
        bits: product,
        misread: detect_misread(number, read.is_none(), wraps),
        digits_overflow: read.is_none(),
    }
}

/// How a server silently changes a number that is missing or too large.
fn detect_misread(number: &[u8], saturates: bool, wraps: bool) -> Option<Misread> {
    if number.is_empty() {
        Some(Misread::EmptyIsZero)
    } else if wraps {
        Some(Misread::Wraps)
    } else {
        saturates.then_some(Misread::Saturates)
    }
}

/// Parses a directive whose value is a size, such as `maxmemory`. `numeric` has its bounds.
///
/// Negative numbers are the special cases. They come from a minus sign, or from a size of 2^63 or more that the server
/// reads as signed.
pub(super) fn read_memory(
    context: ParseContext<'_>,
    numeric: NumericRange,
    arg: &[u8],
) -> Result<ParseOutcome, ValueError> {
    // Valkey 9.0 has a size whose minimum is -1, but cannot read or print the sign (valkey-io/valkey#3443).
    let allows_negative = numeric.min < 0 && context.server.is_valkey_at_least(9, 1);
    if let Some(size) = context.parse_size(arg) {
        // Redis 6 rejects a negative result. With a misread, it comes from an overflow; otherwise from a minus sign.
        if context.server.is_before_7() && size.signed() < 0 {
            return Err(if size.misread.is_some() {
                ValueError::MemoryTooLarge
            } else {
                ValueError::NotASize
            });
        }
        // A signed field that allows negative numbers reads sizes of 2^63 and above as negative.
        if numeric.min < 0 && size.signed() < 0 {
            let number = i128::from(size.signed());
            check_range(number, numeric)?;
            // Keep the form in which this version prints the value: with a sign, or as the unsigned bits.
            let value = if allows_negative { Value::Integer(number) } else { Value::Bytes(size.bits) };
            return Ok(ParseOutcome::new(value, Some(Misread::Wraps)));
        }
        return size_in_range(size, numeric);
    }

    // The text is not a size, but it may be a plain negative number.
    match string2ll(arg) {
        Some(number) if allows_negative && number < 0 => {
            let number = i128::from(number);
            check_range(number, numeric).map(|()| ParseOutcome::exact(Value::Integer(number)))
        }
        // An overflow that only this version rejects; see `ParseContext::parse_size`.
        _ if parse_memory_value(arg, SizeParser::Unsigned).is_some() => Err(ValueError::MemoryTooLarge),
        _ => Err(ValueError::NotASize),
    }
}

/// A size that Redis 6 does not check (`client-query-buffer-limit` before 6.2.1): garbage is read as 0, and negative
/// numbers stay negative.
pub(super) fn read_unchecked_memory(
    context: ParseContext<'_>,
    args: &[&[u8]],
) -> Result<ParseOutcome, ValueError> {
    let [arg] = args else { return context.bad_directive_error("one size", args) };
    let Some(size) = parse_memory_value(arg, SizeParser::Signed) else {
        return Ok(ParseOutcome::new(Value::Bytes(0), Some(Misread::NotNumeric)));
    };
    if size.signed() < 0 {
        let number = Value::Integer(size.signed().into());
        return Ok(ParseOutcome::new(number, size.misread.or(Some(Misread::Wraps))));
    }
    Ok(ParseOutcome::new(Value::Bytes(size.bits), size.misread))
}

/// Parses a size or a percentage, as in `maxmemory-clients 10%`.
pub(super) fn read_memory_or_percent(
    context: ParseContext<'_>,
    numeric: NumericRange,
    max_percent: u8,
    arg: &[u8],
) -> Result<ParseOutcome, ValueError> {
    if let Some(size) = context.parse_size(arg) {
        // The server stores percentages as negative numbers, so a size of 2^64-5 bytes means 5%.
        return if size.signed() < 0 {
            percent(size.signed().unsigned_abs(), max_percent, Some(Misread::Wraps))
        } else {
            size_in_range(size, numeric)
        };
    }
    let number = arg.strip_suffix(b"%").and_then(string2ll).ok_or(ValueError::NotASizeOrPercent)?;
    match u64::try_from(number) {
        Ok(0) => Ok(ParseOutcome::exact(Value::Bytes(0))),
        Ok(number) => percent(number, max_percent, None),
        Err(_) => Err(ValueError::NotASizeOrPercent),
    }
}

fn percent(number: u64, max: u8, misread: Option<Misread>) -> Result<ParseOutcome, ValueError> {
    match u8::try_from(number) {
        Ok(number) if number <= max => Ok(ParseOutcome::new(Value::Percent(number), misread)),
        _ => Err(ValueError::PercentTooHigh { max }),
    }
}

/// Checks that a size is within its bounds. The bits are compared as unsigned even if the server's field is signed: a
/// size of 2^63 or more is then above the maximum here, and negative there, so both reject it.
fn size_in_range(size: ParsedSize, numeric: NumericRange) -> Result<ParseOutcome, ValueError> {
    check_range(i128::from(size.bits), numeric)?;
    Ok(ParseOutcome::new(Value::Bytes(size.bits), size.misread))
}

pub(super) fn check_range(number: i128, numeric: NumericRange) -> Result<(), ValueError> {
    if numeric.min <= number && number <= numeric.max {
        Ok(())
    } else {
        Err(ValueError::OutOfRange { min: numeric.min, max: numeric.max, octal: false })
    }
}

#[cfg(test)]
mod tests {
    use super::SizeParser::{Signed, Unsigned};
    use super::*;

    fn bits(text: &str, parser: SizeParser) -> Option<u64> {
        parse_memory_value(text.as_bytes(), parser).map(|size| size.bits)
    }

    #[test]
    fn units_match_those_of_the_servers() {
        for (text, bytes) in
            [("1k", 1000), ("1kb", 1024), ("1K", 1000), ("1Kb", 1024), ("0100", 100), ("5b", 5)]
        {
            assert_eq!(bits(text, Signed), Some(bytes), "{text}");
            assert_eq!(bits(text, Unsigned), Some(bytes), "{text}");
        }
        for text in ["1.5gb", "1tb", "10%", " 1", "1 ", "+1", "1kbb", "0x10"] {
            assert_eq!(bits(text, Signed), None, "{text}");
            assert_eq!(bits(text, Unsigned), None, "{text}");
        }
        assert_eq!(bits("-1", Unsigned), None);
        assert_eq!(bits("-1", Signed), Some(u64::MAX));
        assert_eq!(bits("-", Signed), None);
    }

    #[test]
    fn large_sizes_wrap_or_saturate() {
        let read = |text: &str, parser| {
            parse_memory_value(text.as_bytes(), parser).map(|size| (size.bits, size.misread))
        };
        assert_eq!(read("99999999999gb", Unsigned), Some((15_140_462_030_378_500_096, Some(Misread::Wraps))));
        assert!(parse_memory_value(b"99999999999gb", Signed).is_some_and(|size| size.signed() < 0));
        let saturated = Some((9_223_372_036_854_775_807, Some(Misread::Saturates)));
        assert_eq!(read("18446744073709551615", Signed), saturated);
        assert_eq!(read("18446744073709551615", Unsigned), Some((u64::MAX, None)));
        assert_eq!(read("", Unsigned), Some((0, Some(Misread::EmptyIsZero))));
        assert_eq!(parse_memory_value(&[b'0'; 128], Unsigned), None);
        assert!(parse_memory_value(&[b'0'; 127], Unsigned).is_some());
    }
}
