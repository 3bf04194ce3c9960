//! Sizes and decimal numbers, as the platforms write them.
use std::str::FromStr;

use crate::yaml::Yaml;

/// Reads `1.5g`, `1GB` and `1GiB` as powers of 1024. `None` for zero and negative numbers, which mean unlimited.
pub(super) fn parse_binary_size(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit = unit.trim_end_matches(['i', 'I', 'b', 'B']);
    let power = ["", "k", "m", "g", "t"].iter().position(|known| known.eq_ignore_ascii_case(unit))?;
    scale_decimal(number.trim_end(), 1 << (10 * power)).filter(|bytes| *bytes > 0)
}

/// Multiplies a number such as `1.5` exactly, and rounds up.
fn scale_decimal(number: &str, factor: u128) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    // Leave out the decimal point, and divide by the matching power of ten afterwards.
    let scaled = format!("{whole}{fraction}").parse::<u128>().ok()?.checked_mul(factor)?;
    scaled.div_ceil(10_u128.checked_pow(fraction.len().try_into().ok()?)?).try_into().ok()
}

/// Parses a scalar, such as a port, a count or an IP address.
pub(super) fn number<T: FromStr>(yaml: &Yaml) -> Option<T> {
    yaml.as_str()?.parse().ok()
}

/// Parses a quantity such as `1.5Gi`, `100m` or `12e6` into thousandths.
pub(super) fn milli_units(quantity: &str) -> Option<u64> {
    let (digits, suffix) = quantity.split_at(quantity.find(char::is_alphabetic).unwrap_or(quantity.len()));
    let factor = if suffix == "m" { 1 } else { multiplier(suffix)?.checked_mul(1000)? };
    scale_decimal(digits, factor)
}

/// What the suffix of a quantity, such as `M`, `Gi` or `e6`, multiplies it by.
fn multiplier(suffix: &str) -> Option<u128> {
    const DECIMAL: [&str; 6] = ["", "k", "M", "G", "T", "P"];
    const BINARY: [&str; 6] = ["", "Ki", "Mi", "Gi", "Ti", "Pi"];
    for (base, units) in [(1000_u128, DECIMAL), (1024, BINARY)] {
        if let Some((exponent, _)) = (0..).zip(units).find(|(_, unit)| *unit == suffix) {
            return Some(base.pow(exponent));
        }
    }
    10_u128.checked_pow(suffix.strip_prefix(['e', 'E'])?.parse().ok()?)
}
