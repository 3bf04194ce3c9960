//! Decimal integers: `string2ll` within bounds (config.c, numericConfigSet).

use super::cnum::string2ll;
use super::context::{ParseContext, ParseOutcome};
use super::error::{IntegerError, Misread, ValueError};
use super::memory::check_range;
use super::units::{parse_duration, parse_size};
use super::value::Value;
use crate::catalog::{NumericRange, ValueUnit};
use crate::names::HZ;

/// Parses an integer directive, and returns the number that the server uses. `numeric` has its bounds and unit.
pub(super) fn read_integer(
    context: ParseContext<'_>,
    numeric: NumericRange,
    arg: &[u8],
) -> Result<ParseOutcome, ValueError> {
    let number = string2ll(arg).ok_or_else(|| ValueError::NotAnInteger(classify_error(numeric.unit, arg)))?;
    // An unsigned field with the full 64-bit range reads negative numbers as huge ones.
    if number < 0 && numeric.min == 0 && numeric.max == i128::from(u64::MAX) {
        return Ok(ParseOutcome::new(Value::Integer(number.into()), Some(Misread::NegativeAsUnsigned)));
    }
    check_range(i128::from(number), numeric)?;
    if numeric.unit == ValueUnit::PowerOfTwo && !number.unsigned_abs().is_power_of_two() {
        return Err(ValueError::NotAPowerOfTwo);
    }
    apply_clamp(context, number)
}

/// Returns the number that the server really uses. It accepts some values outside the range that it supports, and then
/// clamps them or crashes.
fn apply_clamp(context: ParseContext<'_>, number: i64) -> Result<ParseOutcome, ValueError> {
    let number = i128::from(number);
    let Some((min, max)) = context.facts.clamp else {
        // Before 6.2.2, serverCron divides by `hz` and by `1000/hz` (server.c; confirmed on 6.0.16 and 6.0.20).
        let crashes = context.directive.name == HZ && !(1..=1000).contains(&number);
        return if crashes {
            Err(ValueError::CrashesTheServer)
        } else {
            Ok(ParseOutcome::exact(Value::Integer(number)))
        };
    };
    let effective = number.clamp(min, max);
    let misread = (effective != number).then_some(Misread::Clamped { min, max });
    Ok(ParseOutcome::new(Value::Integer(effective), misread))
}

/// Explains why `string2ll` rejected a string. Servers have one message for all cases; ours names the likely mistake.
fn classify_error(unit: ValueUnit, arg: &[u8]) -> IntegerError {
    let Ok(text) = std::str::from_utf8(arg) else { return IntegerError::Other };
    let digits = text.trim_start_matches(['-', '+']);
    if digits.is_empty() || !digits.starts_with(|c: char| c.is_ascii_digit()) {
        return IntegerError::Other;
    }
    if let Some(means) = convert_to_unit(unit, text) {
        return IntegerError::Unit { means };
    }
    if let Some((whole, fraction)) = digits.split_once('.') {
        let is_decimal = whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit());
        return if is_decimal { IntegerError::Fraction } else { IntegerError::Other };
    }
    if !digits.bytes().all(|b| b.is_ascii_digit()) {
        IntegerError::Other
    } else if text.starts_with('+') {
        IntegerError::PlusSign
    } else if digits.starts_with('0') {
        IntegerError::LeadingZero
    } else {
        IntegerError::TooLong
    }
}

/// Converts a duration or size with a unit to the directive's unit: `5s` is 5000 milliseconds. Returns `None` if the
/// text has no unit, or if the result is not a whole number.
pub fn convert_to_unit(unit: ValueUnit, text: &str) -> Option<i128> {
    if text.ends_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let micros_per_unit = match unit {
        ValueUnit::Microseconds => 1,
        ValueUnit::Milliseconds => 1_000,
        ValueUnit::Seconds => 1_000_000,
        ValueUnit::Minutes => 60_000_000,
        ValueUnit::Kilobytes | ValueUnit::Megabytes => {
            let bytes_per_unit = if unit == ValueUnit::Kilobytes { 1 << 10 } else { 1 << 20 };
            let bytes = parse_size(text).ok()?;
            return bytes.is_multiple_of(bytes_per_unit).then_some(i128::from(bytes / bytes_per_unit));
        }
        ValueUnit::Bytes | ValueUnit::None | ValueUnit::Count | ValueUnit::Entries => {
            return parse_size(text).ok().map(i128::from);
        }
        _ => return None,
    };
    let micros = i128::try_from(parse_duration(text).ok()?.as_micros()).ok()?;
    (micros % micros_per_unit == 0).then_some(micros / micros_per_unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_converted_to_the_unit_of_the_directive() {
        assert_eq!(classify_error(ValueUnit::Milliseconds, b"5s"), IntegerError::Unit { means: 5000 });
        assert_eq!(classify_error(ValueUnit::Seconds, b"1h"), IntegerError::Unit { means: 3600 });
        assert_eq!(convert_to_unit(ValueUnit::Megabytes, "1gb"), Some(1024));
        assert_eq!(convert_to_unit(ValueUnit::Megabytes, "1kb"), None);
        assert_eq!(classify_error(ValueUnit::Seconds, b"500ms"), IntegerError::Other);
        assert_eq!(classify_error(ValueUnit::Seconds, b"5.0"), IntegerError::Fraction);
        assert_eq!(classify_error(ValueUnit::Seconds, b"007"), IntegerError::LeadingZero);
        assert_eq!(classify_error(ValueUnit::Seconds, b"+5"), IntegerError::PlusSign);
        assert_eq!(classify_error(ValueUnit::Seconds, b"99999999999999999999"), IntegerError::TooLong);
        assert_eq!(classify_error(ValueUnit::Seconds, b"five"), IntegerError::Other);
        assert_eq!(classify_error(ValueUnit::Seconds, b" 5"), IntegerError::Other);
    }
}
