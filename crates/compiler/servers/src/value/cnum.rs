//! C's number parsers, byte for byte: `strtol`, `atoi` and the servers' `string2ll`.

/// What `strtoll` found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StrtollResult<'a> {
    /// The number; after an overflow, the nearest limit; without digits, 0.
    pub(crate) value: i64,
    /// The text after the number; the whole text if there is no number.
    pub(crate) rest: &'a [u8],
    /// Whether there was at least one digit.
    pub(crate) has_digits: bool,
    /// Whether the number does not fit (`ERANGE`).
    pub(super) overflow: bool,
}

impl StrtollResult<'_> {
    /// The value stored in an `int`: the low 32 bits.
    pub(super) fn truncate_to_i32(self) -> i32 {
        let [a, b, c, d, ..] = self.value.to_le_bytes();
        i32::from_le_bytes([a, b, c, d])
    }

    /// Whether the text is a number with nothing after it.
    pub(crate) fn is_only_a_number(self) -> bool {
        self.has_digits && self.rest.is_empty()
    }

    /// Whether the value stays the same when it is stored in an `int`.
    pub(super) fn fits_in_i32(self) -> bool {
        i32::try_from(self.value).is_ok()
    }

    /// The value stored in an `unsigned int`: the low 32 bits.
    pub(super) fn truncate_to_u32(self) -> u32 {
        let [a, b, c, d, ..] = self.value.to_le_bytes();
        u32::from_le_bytes([a, b, c, d])
    }
}

/// Truncates at the first NUL byte, like a C string.
pub(super) fn until_nul(text: &[u8]) -> &[u8] {
    text.split(|&b| b == 0).next().unwrap_or_default()
}

/// `isspace` of the C locale.
pub(super) fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t'..=b'\r')
}

/// Skips leading whitespace and one sign, as C's number parsers do. Returns whether the sign is `-`, and the text after
/// it.
pub(super) fn split_sign(text: &[u8]) -> (bool, &[u8]) {
    let spaces = text.iter().take_while(|&&byte| is_space(byte)).count();
    match &text[spaces..] {
        [b'-', unsigned @ ..] => (true, unsigned),
        [b'+', unsigned @ ..] | unsigned => (false, unsigned),
    }
}

/// The number of decimal digits at the start of the text.
pub(super) fn count_digits(text: &[u8]) -> usize {
    text.iter().take_while(|byte| byte.is_ascii_digit()).count()
}

/// `strtoll(text, &rest, base)` for base 8 and 10: leading whitespace, one sign, digits.
pub(crate) fn strtoll(text: &[u8], base: u8) -> StrtollResult<'_> {
    let text = until_nul(text);
    let (negative, unsigned) = split_sign(text);
    let digit_count =
        unsigned.iter().take_while(|&&byte| byte.is_ascii_digit() && byte - b'0' < base).count();
    if digit_count == 0 {
        return StrtollResult { value: 0, rest: text, has_digits: false, overflow: false };
    }

    let (digits, rest) = unsigned.split_at(digit_count);
    // Stop once the number is too large anyway, so that any number of digits fits into the `i128`.
    let magnitude = digits.iter().try_fold(0_i128, |sum, &b| {
        let next = sum * i128::from(base) + i128::from(b - b'0');
        (next <= i128::from(u64::MAX)).then_some(next)
    });
    let exact = magnitude.map(|magnitude| if negative { -magnitude } else { magnitude });
    let value = exact.and_then(|exact| i64::try_from(exact).ok());
    // On overflow, C returns the nearest limit and still consumes all digits.
    let limit = if negative { i64::MIN } else { i64::MAX };
    StrtollResult { value: value.unwrap_or(limit), rest, has_digits: true, overflow: value.is_none() }
}

/// `string2ll` of util.c: no whitespace, no `+`, no leading zero, no `-0`, nothing after the number.
pub(super) fn string2ll(text: &[u8]) -> Option<i64> {
    let digits = text.trim_prefix(b"-");
    let is_canonical = matches!(digits, [b'1'..=b'9', ..]) || text == b"0";
    if !is_canonical || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    std::str::from_utf8(text).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strtoll_reads_like_c() {
        for (text, base, value, rest) in [
            (&b"42"[..], 10, 42, &b""[..]),
            (b" \t-7x", 10, -7, b"x"),
            (b"+5", 10, 5, b""),
            (b"", 10, 0, b""),
            (b"foo", 10, 0, b"foo"),
            (b"-", 10, 0, b"-"),
            (b"0778", 8, 0o77, b"8"),
            (b"99999999999999999999", 10, i64::MAX, b""),
            (b"-99999999999999999999", 10, i64::MIN, b""),
            (b"-9223372036854775808", 10, i64::MIN, b""),
            (b"12\x003", 10, 12, b""),
        ] {
            let got = strtoll(text, base);
            assert_eq!((got.value, got.rest), (value, rest), "{text:?}");
        }
        assert!(strtoll(b"9223372036854775808", 10).overflow);
        assert!(!strtoll(b"-9223372036854775808", 10).overflow);
        assert_eq!(strtoll(b"4294967297", 10).truncate_to_i32(), 1);
    }

    #[test]
    fn string2ll_is_strict() {
        assert_eq!(string2ll(b"0"), Some(0));
        assert_eq!(string2ll(b"-9223372036854775808"), Some(i64::MIN));
        for text in [
            &b""[..],
            b"-",
            b"-0",
            b"00",
            b"007",
            b"+5",
            b" 5",
            b"5 ",
            b"5.0",
            b"9223372036854775808",
            b"5\0",
        ] {
            assert_eq!(string2ll(text), None, "{text:?}");
        }
    }
}
