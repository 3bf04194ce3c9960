//! The lenient number parsers that sentinel.c and memcached.c use.

use super::cnum::{is_space, strtoll, until_nul};
use super::error::{IntegerError, Misread, ValueError};
use crate::catalog::NumericRange;

/// The parsed number, and how it was misread, if at all.
pub(super) type NumberResult<T> = Result<(T, Option<Misread>), ValueError>;

/// `atoi`: reads leading digits and keeps the low 32 bits. The bounds apply to the result.
pub(super) fn read_atoi(numeric: NumericRange, text: &[u8]) -> NumberResult<i32> {
    let number = strtoll(text, 10);
    let value = number.truncate_to_i32();
    check_bounds(numeric, i128::from(value))?;
    let garbage = !number.has_digits || !number.rest.is_empty() || text.contains(&0);
    let misread = if garbage {
        Some(Misread::NotNumeric)
    } else {
        (number.overflow || i64::from(value) != number.value).then_some(Misread::TruncatedTo32Bits)
    };
    Ok((value, misread))
}

/// memcached's `safe_strtol`: reads a number up to the end or whitespace, and keeps the low 32 bits.
pub(super) fn read_strtol(numeric: NumericRange, text: &[u8]) -> NumberResult<i32> {
    let number = strtoll(text, 10);
    if !number.has_digits || number.overflow || !is_number_end(number.rest) {
        return Err(ValueError::NotAnInteger(IntegerError::Other));
    }
    let value = number.truncate_to_i32();
    check_bounds(numeric, i128::from(value))?;
    let truncated = (i64::from(value) != number.value).then_some(Misread::TruncatedTo32Bits);
    Ok((value, detect_trailing_text(number.rest).or(truncated)))
}

/// memcached's `safe_strtoul`: like [`read_strtol`], but unsigned.
pub(super) fn read_strtoul(numeric: NumericRange, text: &[u8]) -> NumberResult<u32> {
    let invalid = ValueError::NotAnInteger(IntegerError::Other);
    let text = until_nul(text);
    let start = text.iter().position(|&byte| !is_space(byte)).unwrap_or(text.len());
    let (negative, digits) = match text.get(start) {
        Some(b'-') => (true, start + 1),
        Some(b'+') => (false, start + 1),
        _ => (false, start),
    };
    let end = digits + text[digits..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let magnitude: Option<u64> =
        std::str::from_utf8(&text[digits..end]).ok().and_then(|text| text.parse().ok());
    let (Some(magnitude), true) = (magnitude, is_number_end(&text[end..])) else { return Err(invalid) };
    let number = if negative { magnitude.wrapping_neg() } else { magnitude };
    // memcached only checks for a minus sign if the value is negative as an i64.
    if number > i64::MAX.unsigned_abs() && text.contains(&b'-') {
        return Err(invalid);
    }
    let [a, b, c, d, ..] = number.to_le_bytes();
    let value = u32::from_le_bytes([a, b, c, d]);
    check_bounds(numeric, i128::from(value))?;
    let truncated = (u64::from(value) != number).then_some(Misread::TruncatedTo32Bits);
    Ok((value, detect_trailing_text(&text[end..]).or(truncated)))
}

/// `strtod`: the number at the start of a string, and the rest; `None` if there is none.
pub(super) fn strtod(text: &[u8]) -> Option<(f64, &[u8])> {
    let text = until_nul(text);
    let start = text.iter().position(|&byte| !is_space(byte)).unwrap_or(text.len());
    let after_sign = start + usize::from(matches!(text.get(start), Some(b'-' | b'+')));
    let negative = text.get(start) == Some(&b'-');
    let (value, length) = magnitude(&text[after_sign..])?;
    Some((if negative { -value } else { value }, &text[after_sign + length..]))
}

/// The number without its sign, and its length in bytes.
fn magnitude(text: &[u8]) -> Option<(f64, usize)> {
    let starts =
        |word: &str| text.len() >= word.len() && text[..word.len()].eq_ignore_ascii_case(word.as_bytes());
    for (word, value) in [("infinity", f64::INFINITY), ("inf", f64::INFINITY), ("nan", f64::NAN)] {
        if starts(word) {
            return Some((value, word.len()));
        }
    }
    if starts("0x") {
        let digits = text[2..].iter().take_while(|byte| byte.is_ascii_hexdigit()).count();
        let hex = std::str::from_utf8(&text[2..2 + digits])
            .ok()
            .and_then(|text| u32::from_str_radix(text, 16).ok());
        // Without a digit after it, the `x` is not part of the number.
        return Some(hex.map_or((0.0, 1), |number| (f64::from(number), 2 + digits)));
    }
    let digits = |from: usize| text[from..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let integer_digits = digits(0);
    let mut end = integer_digits;
    if text.get(end) == Some(&b'.') {
        let fraction = digits(end + 1);
        if integer_digits + fraction > 0 {
            end += 1 + fraction;
        }
    }
    if end == 0 {
        return None;
    }
    if matches!(text.get(end), Some(b'e' | b'E')) {
        let after_sign = end + 1 + usize::from(matches!(text.get(end + 1), Some(b'-' | b'+')));
        if after_sign <= text.len() && digits(after_sign) > 0 {
            end = after_sign + digits(after_sign);
        }
    }
    let value = std::str::from_utf8(&text[..end]).ok()?.parse().ok()?;
    Some((value, end))
}

/// Whether a number followed by this text is accepted.
pub(super) fn is_number_end(rest: &[u8]) -> bool {
    rest.first().is_none_or(|&byte| is_space(byte))
}

fn detect_trailing_text(rest: &[u8]) -> Option<Misread> {
    rest.iter().any(|&byte| !is_space(byte)).then_some(Misread::NotNumeric)
}

fn check_bounds(numeric: NumericRange, value: i128) -> Result<(), ValueError> {
    if numeric.min <= value && value <= numeric.max {
        Ok(())
    } else {
        Err(ValueError::OutOfRange { min: numeric.min, max: numeric.max, octal: false })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::ValueUnit;

    const ANY: NumericRange =
        NumericRange { min: i32::MIN as i128, max: u32::MAX as i128, unit: ValueUnit::None };

    #[test]
    fn strict_readers_reject_trailing_text() {
        for (text, value) in [("5", Some(5)), (" +5 x", Some(5)), ("4294967297", Some(1)), ("-0", Some(0))] {
            assert_eq!(read_strtoul(ANY, text.as_bytes()).ok().map(|(n, _)| n), value, "{text}");
        }
        for text in ["", "5x", "-1", "x", "18446744073709551616", "1.5", "1k"] {
            assert!(read_strtoul(ANY, text.as_bytes()).is_err(), "{text}");
        }
        assert_eq!(read_strtol(ANY, b"-7").unwrap().0, -7);
        assert!(read_strtol(ANY, b"9223372036854775808").is_err());
        assert_eq!(read_atoi(ANY, b"1g").unwrap(), (1, Some(Misread::NotNumeric)));
    }

    #[test]
    fn floats_are_read_like_in_c() {
        for (text, value, rest) in [
            ("1.25", 1.25, ""),
            (" .5x", 0.5, "x"),
            ("2.", 2.0, ""),
            ("1e3", 1000.0, ""),
            ("1e", 1.0, "e"),
            ("-1.5", -1.5, ""),
            ("0x10", 16.0, ""),
            ("0xg", 0.0, "xg"),
            ("inf", f64::INFINITY, ""),
        ] {
            assert_eq!(strtod(text.as_bytes()), Some((value, rest.as_bytes())), "{text}");
        }
        for text in ["", ".", "x", "-", "e5"] {
            assert_eq!(strtod(text.as_bytes()), None, "{text}");
        }
    }
}
