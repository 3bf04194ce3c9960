//! The lenient number parsers that sentinel.c and memcached.c use.
//!
//! Each function imitates the C function of its name, so that we predict the number that the server really uses: `atoi`
//! reads `30s` as 30. Such a silent change is returned as a `Misread`.

use super::cnum::{count_digits, is_space, split_sign, strtoll, until_nul};
use super::error::{IntegerError, Misread, ValueError};
use super::memory::check_range;
use crate::catalog::NumericRange;

/// The parsed number, and how it was misread, if at all.
pub(super) type NumberResult<T> = Result<(T, Option<Misread>), ValueError>;

/// `atoi`: reads leading digits and keeps the low 32 bits. The bounds apply to the result.
pub(super) fn read_atoi(numeric: NumericRange, text: &[u8]) -> NumberResult<i32> {
    let number = strtoll(text, 10);
    let value = number.truncate_to_i32();
    check_range(i128::from(value), numeric)?;
    let misread = if !number.is_only_a_number() || text.contains(&0) {
        Some(Misread::NotNumeric)
    } else {
        (number.overflow || !number.fits_in_i32()).then_some(Misread::TruncatedTo32Bits)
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
    check_range(i128::from(value), numeric)?;
    let truncated = (!number.fits_in_i32()).then_some(Misread::TruncatedTo32Bits);
    Ok((value, detect_trailing_text(number.rest).or(truncated)))
}

/// memcached's `safe_strtoul`: like [`read_strtol`], but unsigned.
pub(super) fn read_strtoul(numeric: NumericRange, text: &[u8]) -> NumberResult<u32> {
    let invalid = ValueError::NotAnInteger(IntegerError::Other);
    let text = until_nul(text);
    let (negative, unsigned) = split_sign(text);
    let (digits, rest) = unsigned.split_at(count_digits(unsigned));
    let magnitude = std::str::from_utf8(digits).ok().and_then(|digits| digits.parse::<u64>().ok());
    let Some(magnitude) = magnitude else { return Err(invalid) };
    if !is_number_end(rest) {
        return Err(invalid);
    }

    let number = if negative { magnitude.wrapping_neg() } else { magnitude };
    // memcached only checks for a minus sign if the value is negative as an i64.
    if number > i64::MAX.unsigned_abs() && text.contains(&b'-') {
        return Err(invalid);
    }

    // The result is stored in 32 bits.
    let [a, b, c, d, ..] = number.to_le_bytes();
    let value = u32::from_le_bytes([a, b, c, d]);
    check_range(i128::from(value), numeric)?;
    let truncated = (u64::from(value) != number).then_some(Misread::TruncatedTo32Bits);
    Ok((value, detect_trailing_text(rest).or(truncated)))
}

/// `strtod`: returns the number at the start of the text, and the text after it. `None` if there is no number.
pub(super) fn strtod(text: &[u8]) -> Option<(f64, &[u8])> {
    let (negative, unsigned) = split_sign(until_nul(text));
    let (value, length) = unsigned_float(unsigned)?;
    Some((if negative { -value } else { value }, &unsigned[length..]))
}

/// Reads a floating-point number without a sign. Returns its value and its length in bytes.
fn unsigned_float(text: &[u8]) -> Option<(f64, usize)> {
    for (word, value) in [("infinity", f64::INFINITY), ("inf", f64::INFINITY), ("nan", f64::NAN)] {
        if starts_with_ignoring_case(text, word) {
            return Some((value, word.len()));
        }
    }
    if starts_with_ignoring_case(text, "0x") {
        let digits = text[2..].iter().take_while(|byte| byte.is_ascii_hexdigit()).count();
        let hex = std::str::from_utf8(&text[2..2 + digits])
            .ok()
            .and_then(|text| u32::from_str_radix(text, 16).ok());
        // Without a digit after it, the `x` is not part of the number.
        return Some(hex.map_or((0.0, 1), |number| (f64::from(number), 2 + digits)));
    }

    let length = decimal_length(text)?;
    let value = std::str::from_utf8(&text[..length]).ok()?.parse().ok()?;
    Some((value, length))
}

/// The length of the `DIGITS[.DIGITS][e[SIGN]DIGITS]` at the start of the text; `None` if there is no such number.
fn decimal_length(text: &[u8]) -> Option<usize> {
    let integer_digits = count_digits(text);
    let mut end = integer_digits;
    if text.get(end) == Some(&b'.') {
        let fraction_digits = count_digits(&text[end + 1..]);
        // `2.` and `.5` are numbers, but `.` alone is not.
        if integer_digits + fraction_digits > 0 {
            end += 1 + fraction_digits;
        }
    }
    if end == 0 {
        return None;
    }

    if matches!(text.get(end), Some(b'e' | b'E')) {
        let sign_length = usize::from(matches!(text.get(end + 1), Some(b'-' | b'+')));
        let exponent_start = end + 1 + sign_length;
        let exponent_digits = count_digits(&text[exponent_start..]);
        // Without a digit after it, the `e` is not part of the number.
        if exponent_digits > 0 {
            end = exponent_start + exponent_digits;
        }
    }
    Some(end)
}

fn starts_with_ignoring_case(text: &[u8], prefix: &str) -> bool {
    text.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix.as_bytes()))
}

/// Whether memcached's strict parsers accept this text after a number: nothing, or anything after whitespace.
pub(super) fn is_number_end(rest: &[u8]) -> bool {
    rest.first().is_none_or(|&byte| is_space(byte))
}

/// Reports text after a number, which the parser ignores.
fn detect_trailing_text(rest: &[u8]) -> Option<Misread> {
    rest.iter().any(|&byte| !is_space(byte)).then_some(Misread::NotNumeric)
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
