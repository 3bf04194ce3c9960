//! Octal numbers: permissions of the Unix socket.

use super::cnum::strtoll;
use super::context::{ParseContext, ParseOutcome};
use super::error::{Misread, ValueError};
use super::value::Value;
use crate::catalog::NumericRange;

const ALL_PERMISSIONS: u32 = 0o777;

/// `unixsocketperm` since 7.0: text after the digits is an error.
pub(super) fn read_octal(numeric: NumericRange, arg: &[u8]) -> Result<ParseOutcome, ValueError> {
    let number = strtoll(arg, 8);
    if number.overflow || !number.rest.is_empty() {
        return Err(ValueError::NotAnOctal);
    }
    match u32::try_from(number.value) {
        Ok(bits) if numeric.min <= i128::from(bits) && i128::from(bits) <= numeric.max => {
            Ok(ParseOutcome::new(Value::Octal(bits), (!number.has_digits).then_some(Misread::EmptyIsZero)))
        }
        _ => Err(ValueError::OutOfRange { min: numeric.min, max: numeric.max, octal: true }),
    }
}

/// `unixsocketperm` of Redis 6: text after the digits is ignored, and the low 32 bits are kept.
pub(super) fn read_unchecked_octal(
    context: ParseContext<'_>,
    args: &[&[u8]],
) -> Result<ParseOutcome, ValueError> {
    let [arg] = args else { return context.bad_directive_error("one octal number", args) };
    let number = strtoll(arg, 8);
    let bits = number.truncate_to_u32();
    if number.overflow || bits > ALL_PERMISSIONS {
        return Err(ValueError::OutOfRange { min: 0, max: ALL_PERMISSIONS.into(), octal: true });
    }
    let misread = if arg.is_empty() {
        Some(Misread::EmptyIsZero)
    } else if !number.rest.is_empty() || i64::from(bits) != number.value {
        Some(Misread::NotNumeric)
    } else {
        None
    };
    Ok(ParseOutcome::new(Value::Octal(bits), misread))
}
