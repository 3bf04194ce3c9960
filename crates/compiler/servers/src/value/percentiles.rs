//! `latency-tracking-info-percentiles`: numbers from 0 to 100, printed with six digits at most.

use std::fmt;

use super::context::{ParseContext, ParseOutcome};
use super::error::ValueError;
use super::float::{FloatSyntax, string2d};
use super::resplit::effective_args;
use super::value::Value;

/// A percentile with the precision that servers print.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Percentile {
    /// Millionths, 0 to 100,000,000.
    millionths: u32,
    /// `-0` keeps its sign.
    negative: bool,
}

impl Percentile {
    /// A number rounded like `%f`; `None` outside 0 to 100.
    fn new(number: f64) -> Option<Percentile> {
        if !(0.0..=100.0).contains(&number) {
            return None;
        }
        // With six decimals and without the point, the digits are the number of millionths.
        let digits: String = format!("{:.6}", number.abs()).chars().filter(char::is_ascii_digit).collect();
        Some(Percentile { millionths: digits.parse().ok()?, negative: number.is_sign_negative() })
    }
}

impl fmt::Display for Percentile {
    /// As `CONFIG GET` prints it: without trailing zeros.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.negative { "-" } else { "" };
        let whole = self.millionths / 1_000_000;
        let fraction = self.millionths % 1_000_000;
        let digits = format!("{sign}{whole}.{fraction:06}");
        f.write_str(digits.trim_end_matches('0').trim_end_matches('.'))
    }
}

/// A list of percentiles; a single empty argument is the empty list.
pub(super) fn read_percentiles(
    context: ParseContext<'_>,
    args: &[&[u8]],
) -> Result<ParseOutcome, ValueError> {
    let mut args = effective_args(context.server, args);
    if matches!(args.as_slice(), [only] if only.is_empty()) {
        args.clear();
    }
    // Valkey 9.1 reads numbers without the C library. So do earlier builds with the option `USE_FAST_FLOAT`.
    let syntax = if context.server.is_valkey_at_least(9, 1) { FloatSyntax::Decimal } else { FloatSyntax::C };
    let percentiles: Result<Vec<Percentile>, ValueError> = args
        .iter()
        .map(|arg| {
            let number = string2d(arg, syntax).ok_or(ValueError::BadPercentile)?;
            Percentile::new(number).ok_or(ValueError::PercentileOutOfRange)
        })
        .collect();
    Ok(ParseOutcome::exact(Value::Percentiles(percentiles?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_printed_like_on_servers() {
        for (number, text) in [
            (50.0, "50"),
            (99.9, "99.9"),
            (100.0, "100"),
            (0.0, "0"),
            (-0.0, "-0"),
            (99.999_999_9, "100"),
            (0.000_001, "0.000001"),
        ] {
            assert_eq!(Percentile::new(number).map(|p| p.to_string()).as_deref(), Some(text));
        }
        assert_eq!(Percentile::new(100.000_1), None);
        assert_eq!(Percentile::new(-0.1), None);
    }
}
