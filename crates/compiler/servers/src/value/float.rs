//! Floating-point numbers, read like the servers do (`string2d` in util.c).

/// The syntax of numbers that a server accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FloatSyntax {
    /// As in C's `strtod`, including hexadecimal numbers.
    C,
    /// Only decimal numbers.
    Decimal,
}

/// A number that is the whole text; `None` for NaN, overflow, underflow and whitespace.
pub(super) fn string2d(text: &[u8], syntax: FloatSyntax) -> Option<f64> {
    let text = std::str::from_utf8(text).ok()?;
    let (negative, digits) = match text.as_bytes().first()? {
        b'-' => (true, &text[1..]),
        b'+' => (false, &text[1..]),
        _ => (false, text),
    };
    let magnitude = match digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
        Some(hex) if syntax == FloatSyntax::C => hexadecimal(hex)?,
        _ => decimal(digits)?,
    };
    Some(if negative { -magnitude } else { magnitude })
}

/// A decimal number without a sign, or infinity.
fn decimal(text: &str) -> Option<f64> {
    if text.eq_ignore_ascii_case("inf") || text.eq_ignore_ascii_case("infinity") {
        return Some(f64::INFINITY);
    }
    // Rust's parser would also accept `nan` and another sign.
    if !text.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
        return None;
    }
    let number: f64 = text.parse().ok()?;
    // Rust rounds to infinity or to zero where `strtod` sets `ERANGE`.
    let mantissa = text.split(['e', 'E']).next().unwrap_or_default();
    let is_zero = !mantissa.bytes().any(|b| matches!(b, b'1'..=b'9'));
    let out_of_range = number.is_infinite() || (number == 0.0 && !is_zero);
    (!out_of_range).then_some(number)
}

/// A hexadecimal number after its `0x`: digits with an optional point, and an optional binary exponent.
fn hexadecimal(text: &str) -> Option<f64> {
    let (mantissa, exponent) = match text.split_once(['p', 'P']) {
        Some((mantissa, exponent)) => (mantissa, exponent.parse::<i32>().ok()?),
        None => (text, 0),
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let mut number = 0.0_f64;
    for digit in whole.chars().chain(fraction.chars()) {
        number = number.mul_add(16.0, f64::from(digit.to_digit(16)?));
    }
    // The loop ignored the point, so scale down by 4 bits for each digit after it.
    let shift = exponent.checked_sub(i32::try_from(fraction.len()).ok()?.checked_mul(4)?)?;
    let scaled = number * 2.0_f64.powi(shift);
    let out_of_range = scaled.is_infinite() || (scaled == 0.0 && number != 0.0);
    (!out_of_range).then_some(scaled)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_what_strtod_reads() {
        for (text, number) in [
            ("50.0", 50.0),
            ("+5", 5.0),
            ("5.", 5.0),
            (".5", 0.5),
            ("5e0", 5.0),
            ("0x1p3", 8.0),
            ("0x.8", 0.5),
            ("-1", -1.0),
        ] {
            assert_eq!(string2d(text.as_bytes(), FloatSyntax::C), Some(number), "{text}");
        }
        for text in ["", " 5", "5 ", "5e", "0x", "nan", "1e400", "1e-400", "5,0", ".", "--5", "+-5", "5\0"] {
            assert_eq!(string2d(text.as_bytes(), FloatSyntax::C), None, "{text:?}");
        }
        assert_eq!(string2d(b"0x1p3", FloatSyntax::Decimal), None);
        assert_eq!(string2d(b"inf", FloatSyntax::C), Some(f64::INFINITY));
        assert!(string2d(b"1e-320", FloatSyntax::C).is_some_and(|number| number > 0.0));
    }
}
