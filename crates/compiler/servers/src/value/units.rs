//! Sizes and durations in the spec language, such as the memory of a host or a time to live.

use std::time::Duration;

use super::memory::UNITS;

/// The units of a duration and their microseconds.
const DURATION_UNITS: [(&str, u64); 7] = [
    ("us", 1),
    ("ms", 1_000),
    ("s", 1_000_000),
    ("m", 60_000_000),
    ("h", 3_600_000_000),
    ("d", 86_400_000_000),
    ("w", 604_800_000_000),
];

/// A number of bytes in the largest unit that gives a whole number, readable for every server version: `4gb`,
/// `1536mb`, `100`.
pub fn format_size(bytes: u64) -> String {
    let units = [(1 << 30, "gb"), (1 << 20, "mb"), (1 << 10, "kb")];
    let unit = units.iter().find(|(factor, _)| bytes >= *factor && bytes.is_multiple_of(*factor));
    unit.map_or_else(|| bytes.to_string(), |(factor, unit)| format!("{}{unit}", bytes / factor))
}

/// A readable size: exact if that is short (`512mb`, or `300M` as in Kubernetes), otherwise rounded to one decimal (`3.2gb`).
pub fn format_size_rounded(bytes: u64) -> String {
    let exact = format_size(bytes);
    if exact.len() <= "1023mb".len() {
        return exact;
    }
    for (unit, name) in [(1_000_000_000, "G"), (1_000_000, "M")] {
        if bytes.is_multiple_of(unit) {
            return format!("{}{name}", bytes / unit);
        }
    }
    let (unit, name) = if bytes >= 1 << 30 { (1_u64 << 30, "gb") } else { (1 << 20, "mb") };
    // Adding half a unit rounds to the nearest tenth.
    let tenths = (u128::from(bytes) * 10 + u128::from(unit / 2)) / u128::from(unit);
    format!("{}.{}{name}", tenths / 10, tenths % 10)
}

/// Formats a measured or estimated byte count: `3.2GB`, `4GB`.
pub fn format_bytes(bytes: f64) -> String {
    let units =
        [("TB", 40), ("GB", 30), ("MB", 20), ("KB", 10)].map(|(name, power)| (name, 2_f64.powi(power)));
    match units.into_iter().find(|(_, unit)| bytes >= *unit) {
        Some((name, unit)) => format!("{}{name}", (10.0 * bytes / unit).round() / 10.0),
        None => format!("{}B", bytes.round()),
    }
}

/// Converts common size notations to the servers' syntax: `4 GB`, `4GiB` and `4G` all become `4gb`, because users
/// rarely mean powers of 1000.
pub fn normalize_size(text: &str) -> Option<String> {
    let (number, unit) = number_and_unit(text.trim());
    let number: u64 = number.parse().ok()?;
    let (unit, factor) = match unit.trim().to_ascii_lowercase().as_str() {
        "b" | "byte" | "bytes" => ("", 1),
        "k" | "kb" | "ki" | "kib" => ("kb", 1 << 10),
        "m" | "mb" | "mi" | "mib" => ("mb", 1 << 20),
        "g" | "gb" | "gi" | "gib" => ("gb", 1 << 30),
        "t" | "tb" | "ti" | "tib" => return Some(format!("{}gb", number.checked_mul(1 << 10)?)),
        _ => return None,
    };
    // Do not suggest a size that overflows.
    number.checked_mul(factor)?;
    Some(format!("{number}{unit}"))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ParseSizeError {
    #[error("a size is a whole number with a unit, such as `64mb` or `32gb`")]
    NoNumber,
    #[error("a size is a whole number: write `1536mb` in place of `1.5gb`")]
    Fraction,
    #[error("the units of a size are b, k (1000), kb (1024), m, mb, g and gb")]
    Unit,
    #[error("the size does not fit into 64 bits")]
    TooLarge,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ParseDurationError {
    #[error("a duration is a whole number with a unit, such as `500ms` or `1h`")]
    NoNumber,
    #[error("a duration is a whole number: write `90m` in place of `1.5h`")]
    Fraction,
    #[error("a duration needs its unit: us, ms, s, m, h, d or w")]
    NoUnit,
    #[error("the units of a duration are us, ms, s, m, h, d and w")]
    Unit,
    #[error("the duration is too long")]
    TooLarge,
}

/// Reads a size in bytes, with Redis's units (case-insensitive): `64mb`, `1k` (1000), `1kb` (1024), `512`.
pub fn parse_size(text: &str) -> Result<u64, ParseSizeError> {
    let (number, unit) = number_and_unit(text);
    if number.is_empty() {
        return Err(ParseSizeError::NoNumber);
    }
    if unit.starts_with('.') {
        return Err(ParseSizeError::Fraction);
    }
    let (_, factor) =
        UNITS.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit)).ok_or(ParseSizeError::Unit)?;
    let number: u64 = number.parse().map_err(|_| ParseSizeError::TooLarge)?;
    number.checked_mul(*factor).ok_or(ParseSizeError::TooLarge)
}

/// Reads a duration: `250us`, `500ms`, `5s`, `10m`, `1h`, `2d`, `1w`.
pub fn parse_duration(text: &str) -> Result<Duration, ParseDurationError> {
    let (number, unit) = number_and_unit(text);
    if number.is_empty() {
        return Err(ParseDurationError::NoNumber);
    }
    if unit.is_empty() {
        return Err(ParseDurationError::NoUnit);
    }
    if unit.starts_with('.') {
        return Err(ParseDurationError::Fraction);
    }
    let (_, micros) =
        DURATION_UNITS.iter().find(|(name, _)| *name == unit).ok_or(ParseDurationError::Unit)?;
    let number: u64 = number.parse().map_err(|_| ParseDurationError::TooLarge)?;
    number.checked_mul(*micros).map(Duration::from_micros).ok_or(ParseDurationError::TooLarge)
}

/// The digits at the beginning, and the rest.
fn number_and_unit(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_digit).count())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes() {
        assert_eq!(parse_size("32gb"), Ok(32 << 30));
        assert_eq!(parse_size("1k"), Ok(1000));
        assert_eq!(parse_size("1KB"), Ok(1024));
        assert_eq!(parse_size("0"), Ok(0));
        assert_eq!(parse_size("1.5gb"), Err(ParseSizeError::Fraction));
        assert_eq!(parse_size("1tb"), Err(ParseSizeError::Unit));
        assert_eq!(parse_size("gb"), Err(ParseSizeError::NoNumber));
        assert_eq!(parse_size(""), Err(ParseSizeError::NoNumber));
        assert_eq!(parse_size("99999999999gb"), Err(ParseSizeError::TooLarge));
    }

    #[test]
    fn durations() {
        assert_eq!(parse_duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(parse_duration("10m"), Ok(Duration::from_mins(10)));
        assert_eq!(parse_duration("2d"), Ok(Duration::from_hours(48)));
        assert_eq!(parse_duration("5"), Err(ParseDurationError::NoUnit));
        assert_eq!(parse_duration("5 s"), Err(ParseDurationError::Unit));
        assert_eq!(parse_duration("1.5h"), Err(ParseDurationError::Fraction));
        assert_eq!(parse_duration("s"), Err(ParseDurationError::NoNumber));
        assert_eq!(parse_duration("99999999999999999999s"), Err(ParseDurationError::TooLarge));
    }
}
