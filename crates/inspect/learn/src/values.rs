//! Infers which values a setting accepts from the server's error messages. These come from `numericBoundaryCheck` and
//! the setters in config.c, and have not changed since 6.0.

use cachewright_live::ClientError;
use cachewright_servers::catalog::{DirectiveFacts, EnumWord, NumericRange, ValueKind, ValueUnit};
use serde_json::{Value, json};

use crate::config_set::ProbeResult;
use crate::report::Aspect;

/// The set of values that a setting accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ValueDomain {
    Bool,
    /// Enum values, and whether several can be combined.
    Enum(Vec<String>, bool),
    /// Format, minimum and maximum.
    Range(NumberFormat, i128, i128),
    Text,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NumberFormat {
    Integer,
    Octal,
    Memory,
    /// Contains the maximum percentage.
    MemoryOrPercent(u8),
}

impl ValueDomain {
    /// `None` for kinds that cannot be inferred from error messages.
    pub(crate) fn from_kind(kind: ValueKind) -> Option<Self> {
        match kind {
            ValueKind::Bool => Some(ValueDomain::Bool),
            ValueKind::Enum(words) => Some(ValueDomain::Enum(names(words), false)),
            ValueKind::Flags(words) => Some(ValueDomain::Enum(names(words), true)),
            ValueKind::Integer(range) => Some(Self::from_range(NumberFormat::Integer, range)),
            ValueKind::Octal(range) => Some(Self::from_range(NumberFormat::Octal, range)),
            ValueKind::Memory(range) => Some(Self::from_range(NumberFormat::Memory, range)),
            ValueKind::MemoryOrPercent { numeric, max_percent } => {
                Some(Self::from_range(NumberFormat::MemoryOrPercent(max_percent), numeric))
            }
            ValueKind::Text { .. } | ValueKind::Special(_) | ValueKind::Ignored => None,
        }
    }

    fn from_range(format: NumberFormat, range: NumericRange) -> Self {
        ValueDomain::Range(format, range.min, range.max)
    }

    /// Sends invalid and extreme values to `probe`, and parses the errors. `known` is the domain that the catalog expects.
    pub(crate) fn infer(
        known: Option<&ValueDomain>,
        mut probe: impl FnMut(&str) -> Result<ProbeResult, ClientError>,
    ) -> Result<Self, ClientError> {
        let mut error_for = |value: &str| probe(value).map(ProbeResult::into_rejection);
        // Only free text accepts `?`. For any other setting, the error says what it expects instead.
        let Some(reason) = error_for("?")? else { return Ok(ValueDomain::Text) };
        if let Some((_, words)) = reason.split_once("must be one of the following: ") {
            let words: Vec<String> = words.trim().split(", ").map(str::to_owned).collect();
            let multiple = match known {
                Some(ValueDomain::Enum(_, multiple)) => *multiple,
                // Try whether it accepts two of the words at once.
                _ => words.len() > 1 && error_for(&words[..2].join(" "))?.is_none(),
            };
            return Ok(ValueDomain::Enum(words, multiple));
        }

        let number = match reason.as_str() {
            reason if reason.contains("must be 'yes' or 'no'") => return Ok(ValueDomain::Bool),
            reason if reason.contains("memory or percent") => NumberFormat::MemoryOrPercent(
                error_for("101%")?.and_then(|reason| parse_max_percent(&reason)).unwrap_or(100),
            ),
            reason if reason.contains("memory value") => NumberFormat::Memory,
            reason if reason.contains("octal") => NumberFormat::Octal,
            reason if reason.contains("integer") => NumberFormat::Integer,
            _ => return Ok(ValueDomain::Text),
        };
        Self::infer_range(number, known, error_for)
    }

    /// Finds the bounds of a number by sending extreme values. `error_for` returns the server's error for a value, if any.
    fn infer_range(
        number: NumberFormat,
        known: Option<&ValueDomain>,
        mut error_for: impl FnMut(&str) -> Result<Option<String>, ClientError>,
    ) -> Result<Self, ClientError> {
        let (base, extremes) = match number {
            NumberFormat::Integer => (10, vec![i64::MAX.to_string(), i64::MIN.to_string(), "0".to_owned()]),
            NumberFormat::Octal => (8, vec![format!("{:o}", i64::MAX), "0".to_owned()]),
            // A signed setting reads the largest `u64` as -1, which can be valid, and 2^63 as its lowest value.
            NumberFormat::Memory | NumberFormat::MemoryOrPercent(_) => {
                (10, [u64::MAX, 1 << 63, 0].map(|size| size.to_string()).to_vec())
            }
        };
        // If the server accepts all extreme values, assume that it stores the setting as a `u64`. A setting that
        // accepts percentages is an `i64`, because the server stores those as negative numbers.
        let percent = matches!(number, NumberFormat::MemoryOrPercent(_));
        let mut highest = if percent { i64::MAX.into() } else { u64::MAX.into() };
        for extreme in extremes {
            let Some(reason) = error_for(&extreme)? else { continue };
            if let Some((min, max)) = parse_bounds(&reason, base) {
                // A negative minimum is only how the server stores percentages.
                return Ok(ValueDomain::Range(number, if percent { min.max(0) } else { min }, max));
            }
            // Redis 8.2 rejects an overflow without reporting the bounds.
            highest = i64::MAX.into();
        }

        // The server has named no bounds. Keep those of the catalog, if they are wide enough to explain that.
        Ok(match known {
            Some(ValueDomain::Range(format, min, max))
                if *format == number && *min <= 0 && *max >= i64::MAX.into() =>
            {
                ValueDomain::Range(number, *min, *max)
            }
            _ => ValueDomain::Range(number, 0, highest),
        })
    }

    pub(crate) const fn aspect(&self) -> Aspect {
        match self {
            ValueDomain::Bool | ValueDomain::Text => Aspect::Kinds,
            ValueDomain::Enum(..) => Aspect::Enums,
            ValueDomain::Range(..) => Aspect::Ranges,
        }
    }

    /// The `kind` field for `schemas/directives.toml`. Units cannot be probed, so they are copied from `known`.
    pub(crate) fn to_kind_field(&self, known: Option<&DirectiveFacts>) -> Value {
        match self {
            ValueDomain::Bool => json!("bool"),
            ValueDomain::Text => json!({ "text": {} }),
            ValueDomain::Enum(words, multiple) => {
                let known_words = match known.map(|facts| facts.kind) {
                    Some(ValueKind::Enum(words) | ValueKind::Flags(words)) => words,
                    _ => &[],
                };
                let words: Vec<Value> = words.iter().map(|word| enum_value(word, known_words)).collect();
                json!({ (if *multiple { "flags" } else { "enum" }): words })
            }
            ValueDomain::Range(number, min, max) => {
                let unit = unit(known, matches!(number, NumberFormat::Integer | NumberFormat::Octal));
                let range = format!("{}..{}{unit}", format_bound(*min), format_bound(*max));
                match number {
                    NumberFormat::Integer => json!({ "integer": range }),
                    NumberFormat::Octal => json!({ "octal": format!("0o{min:o}..0o{max:o}{unit}") }),
                    NumberFormat::Memory => json!({ "memory": range }),
                    NumberFormat::MemoryOrPercent(max) => {
                        json!({ "memory-or-percent": { "numeric": range, "max-percent": max } })
                    }
                }
            }
        }
    }
}

fn names(words: &[EnumWord]) -> Vec<String> {
    words.iter().map(|word| word.word.to_owned()).collect()
}

/// The bounds in `argument must be between 1 and 500 inclusive`, in the base that the server writes them in.
fn parse_bounds(reason: &str, base: u32) -> Option<(i128, i128)> {
    let (_, rest) = reason.split_once("argument must be between ")?;
    let (min, max) = rest.strip_suffix(" inclusive")?.split_once(" and ")?;
    Some((i128::from_str_radix(min, base).ok()?, i128::from_str_radix(max, base).ok()?))
}

/// The number in `percentage argument must be less or equal to 100`.
fn parse_max_percent(reason: &str) -> Option<u8> {
    let (_, number) = reason.split_once("percentage argument must be less or equal to ")?;
    number.trim().parse().ok()
}

/// The unit suffix of a range: the known unit, or bytes for a new memory setting.
fn unit(known: Option<&DirectiveFacts>, is_unitless: bool) -> String {
    let unit = match known.map(|facts| facts.kind) {
        Some(
            ValueKind::Integer(numeric)
            | ValueKind::Memory(numeric)
            | ValueKind::Octal(numeric)
            | ValueKind::MemoryOrPercent { numeric, .. },
        ) => numeric.unit,
        _ if is_unitless => ValueUnit::None,
        _ => ValueUnit::Bytes,
    };
    match json!(unit).as_str() {
        Some(name) if unit != ValueUnit::None => format!(" {name}"),
        _ => String::new(),
    }
}

/// Formats a bound, using the type name for the limit of an integer type.
fn format_bound(number: i128) -> String {
    let limits: [(&str, i128); 5] = [
        ("i32", i32::MAX.into()),
        ("-i32", i32::MIN.into()),
        ("u32", u32::MAX.into()),
        ("i64", i64::MAX.into()),
        ("u64", u64::MAX.into()),
    ];
    let limit = limits.iter().find(|(_, limit)| *limit == number);
    limit.map_or_else(|| number.to_string(), |(name, _)| (*name).to_owned())
}

/// An enum value, with the value that the server prints for it if that differs.
fn enum_value(word: &str, known_words: &[EnumWord]) -> Value {
    match known_words.iter().find(|known| known.word == word && known.prints != word) {
        Some(known) => json!({ "word": word, "prints": known.prints }),
        None => word.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Infers the domain from pairs of rejected value and error message.
    fn infer_from(errors: &[(&str, &str)]) -> ValueDomain {
        let domain = ValueDomain::infer(None, |value| {
            Ok(match errors.iter().find(|(rejected, _)| *rejected == value) {
                Some((_, message)) => ProbeResult::Rejected((*message).to_owned()),
                None => ProbeResult::Accepted,
            })
        });
        domain.unwrap()
    }

    #[test]
    fn infers_ranges_and_enums_from_errors() {
        let integer = "argument couldn't be parsed into an integer";
        let octal = "argument couldn't be parsed as an octal number";
        let max = i64::MAX.to_string();
        let between = "CONFIG SET failed (possibly related to argument 'hz') - argument must be between -5 and 500 inclusive";
        assert_eq!(
            infer_from(&[("?", integer), (&max, between)]),
            ValueDomain::Range(NumberFormat::Integer, -5, 500)
        );
        // The next two cases reject `u64::MAX` without naming bounds, and 2^63 with bounds.
        let memory =
            [("?", "argument must be a memory value"), ("18446744073709551615", "greater or equal to 0")];
        assert_eq!(infer_from(&memory), ValueDomain::Range(NumberFormat::Memory, 0, i64::MAX.into()));
        let signed = [memory[0], ("9223372036854775808", "argument must be between -1 and 99 inclusive")];
        assert_eq!(infer_from(&signed), ValueDomain::Range(NumberFormat::Memory, -1, 99));
        let between = [("?", octal), ("0", "argument must be between 1 and 1411 inclusive")];
        assert_eq!(infer_from(&between), ValueDomain::Range(NumberFormat::Octal, 1, 0o1411));
        let words = [("?", "argument(s) must be one of the following: no, yes"), ("no yes", "no")];
        assert_eq!(infer_from(&words), ValueDomain::Enum(vec!["no".to_owned(), "yes".to_owned()], false));
        let percent = [
            ("?", "argument must be a memory or percent value"),
            ("101%", "percentage argument must be less or equal to 90"),
        ];
        assert_eq!(
            infer_from(&percent),
            ValueDomain::Range(NumberFormat::MemoryOrPercent(90), 0, i64::MAX.into())
        );
        assert_eq!(infer_from(&[("?", "Invalid argument")]), ValueDomain::Text);
    }
}
