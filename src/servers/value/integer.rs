//! Decimal integers: `string2ll` within bounds (config.c, numericConfigSet).

use crate::servers::catalog::{Numeric, Unit};

use super::cnum::string2ll;
use super::context::{ParseContext, ParsedValue};
use super::memory::check_range;
use super::reason::{IntegerFault, Misread, Reason};
use super::units::{parse_duration, parse_size};
use super::value::Value;

pub(super) fn read_integer(
    context: ParseContext<'_>,
    numeric: Numeric,
    arg: &[u8],
) -> Result<ParsedValue, Reason> {
    let number = string2ll(arg).ok_or_else(|| Reason::NotAnInteger(classify_error(numeric.unit, arg)))?;
    // An unsigned field with the full 64-bit range reads negative numbers as huge ones.
    if number < 0 && numeric.min == 0 && numeric.max == i128::from(u64::MAX) {
        return Ok(ParsedValue::new(Value::Integer(number.into()), Some(Misread::Unsigned)));
    }
    check_range(i128::from(number), numeric)?;
    if numeric.unit == Unit::PowerOfTwo && !number.unsigned_abs().is_power_of_two() {
        return Err(Reason::NotAPowerOfTwo);
    }
    clamped(context, number)
}

/// The effective number: some servers accept values outside the range that they support.
fn clamped(context: ParseContext<'_>, number: i64) -> Result<ParsedValue, Reason> {
    let number = i128::from(number);
    let Some((min, max)) = context.facts.clamp else {
        // Before 6.2.2, serverCron divides by `hz` and by `1000/hz` (server.c; confirmed on 6.0.16 and 6.0.20).
        let crashes = context.directive.name == "hz" && !(1..=1000).contains(&number);
        return if crashes {
            Err(Reason::CrashesTheServer)
        } else {
            Ok(ParsedValue::exact(Value::Integer(number)))
        };
    };
    let effective = number.clamp(min, max);
    let misread = (effective != number).then_some(Misread::Clamped { min, max });
    Ok(ParsedValue::new(Value::Integer(effective), misread))
}

/// Why a string is not an integer.
fn classify_error(unit: Unit, arg: &[u8]) -> IntegerFault {
    let Ok(text) = std::str::from_utf8(arg) else { return IntegerFault::Other };
    let digits = text.trim_start_matches(['-', '+']);
    if digits.is_empty() || !digits.starts_with(|c: char| c.is_ascii_digit()) {
        return IntegerFault::Other;
    }
    if let Some(means) = in_unit(unit, text) {
        return IntegerFault::Unit { means };
    }
    if let Some((whole, part)) = digits.split_once('.') {
        let fraction = [whole, part].iter().all(|p| p.bytes().all(|b| b.is_ascii_digit()));
        return if fraction { IntegerFault::Fraction } else { IntegerFault::Other };
    }
    if !digits.bytes().all(|b| b.is_ascii_digit()) {
        IntegerFault::Other
    } else if text.starts_with('+') {
        IntegerFault::PlusSign
    } else if digits.starts_with('0') {
        IntegerFault::LeadingZero
    } else {
        IntegerFault::TooLong
    }
}

/// Converts a duration or size with a unit to the directive's unit.
pub fn in_unit(unit: Unit, text: &str) -> Option<i128> {
    if text.ends_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let micros_per_unit = match unit {
        Unit::Microseconds => 1,
        Unit::Milliseconds => 1_000,
        Unit::Seconds => 1_000_000,
        Unit::Minutes => 60_000_000,
        Unit::Kilobytes | Unit::Megabytes => {
            let bytes_per_unit = if unit == Unit::Kilobytes { 1 << 10 } else { 1 << 20 };
            let bytes = parse_size(text).ok()?;
            return bytes.is_multiple_of(bytes_per_unit).then_some(i128::from(bytes / bytes_per_unit));
        }
        Unit::Bytes | Unit::None | Unit::Count | Unit::Entries => {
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
        assert_eq!(classify_error(Unit::Milliseconds, b"5s"), IntegerFault::Unit { means: 5000 });
        assert_eq!(classify_error(Unit::Seconds, b"1h"), IntegerFault::Unit { means: 3600 });
        assert_eq!(in_unit(Unit::Megabytes, "1gb"), Some(1024));
        assert_eq!(in_unit(Unit::Megabytes, "1kb"), None);
        assert_eq!(classify_error(Unit::Seconds, b"500ms"), IntegerFault::Other);
        assert_eq!(classify_error(Unit::Seconds, b"5.0"), IntegerFault::Fraction);
        assert_eq!(classify_error(Unit::Seconds, b"007"), IntegerFault::LeadingZero);
        assert_eq!(classify_error(Unit::Seconds, b"+5"), IntegerFault::PlusSign);
        assert_eq!(classify_error(Unit::Seconds, b"99999999999999999999"), IntegerFault::TooLong);
        assert_eq!(classify_error(Unit::Seconds, b"five"), IntegerFault::Other);
        assert_eq!(classify_error(Unit::Seconds, b" 5"), IntegerFault::Other);
    }
}
