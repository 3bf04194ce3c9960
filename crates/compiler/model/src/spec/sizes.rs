//! Sizes and counts that vary: `500`, `"100..900"`, or a list of those.

use std::ops::RangeInclusive;

use cachewright_servers::value::parse_size;

use super::decode::{Decode, Decoder, report_invalid, report_wrong_type};
use super::raw::{RawNode, RawValue};
use super::shape::{DescribeSyntax, Scalar, ScalarSyntax, Shape};

/// Far more than any server accepts, and small enough that products of two fit into a float.
const MAX: u64 = 1 << 40;

/// A distribution of sizes or counts, as one or more ranges. Each range is equally likely, and so is each number in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sizes(Vec<RangeInclusive<u64>>);

impl Sizes {
    pub fn ranges(&self) -> &[RangeInclusive<u64>] {
        &self.0
    }

    pub fn largest(&self) -> u64 {
        self.0.iter().map(|range| *range.end()).max().unwrap_or(0)
    }

    /// The mean, rounded to the nearest whole number.
    pub fn mean(&self) -> u64 {
        let sum: u64 = self.0.iter().map(|range| range.start() + range.end()).sum();
        (sum + self.0.len() as u64) / (2 * self.0.len() as u64)
    }

    /// Applies `function` to both ends of each range. It must be monotonic, so that the ends stay in order.
    #[must_use]
    pub fn map(&self, function: impl Fn(u64) -> u64) -> Sizes {
        Sizes(self.0.iter().map(|range| function(*range.start())..=function(*range.end())).collect())
    }
}

impl From<u64> for Sizes {
    fn from(size: u64) -> Self {
        Sizes(vec![RangeInclusive::new(size, size)])
    }
}

/// Parses `500`, `2kb` or `100..900`. The error is the help text for the user.
fn parse_range(text: &str) -> Result<RangeInclusive<u64>, String> {
    let (min, max) = text.split_once("..").unwrap_or((text, text));
    let has_unit = |size: &str| size.ends_with(char::is_alphabetic);
    // `1..4kb` would start at 1 byte, which is unlikely to be what was meant.
    if text.contains('-') || (has_unit(max) && !has_unit(min)) {
        return Err("write a range as `100..900`, or with a unit at both ends: `1kb..4kb`".to_owned());
    }
    let min = parse_size(min).map_err(|error| error.to_string())?;
    let max = parse_size(max).map_err(|error| error.to_string())?;
    match min..=max {
        range if range.is_empty() => Err("write the smaller number first".to_owned()),
        range if *range.end() > MAX => Err("the maximum is 1024gb".to_owned()),
        range => Ok(range),
    }
}

fn decode_range(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<RangeInclusive<u64>> {
    let text = match &node.value {
        RawValue::Integer(number) => number.to_string(),
        RawValue::Text(text) => text.clone(),
        _ => return report_wrong_type(node, Sizes::EXPECTED, decoder),
    };
    match parse_range(&text) {
        Ok(range) => Some(range),
        Err(help) => {
            let title = format!("`{}` is not a number or a range", text.escape_debug());
            report_invalid(node.span, title, &help, decoder)
        }
    }
}

impl Decode for Sizes {
    const EXPECTED: &'static str = "a number such as 500 or \"2kb\", or a range such as \"100..900\"";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let items = match &node.value {
            RawValue::List(items) if !items.is_empty() => items.as_slice(),
            _ => std::slice::from_ref(node),
        };
        // Decode every item before the list fails, to report every mistake.
        let ranges: Vec<_> = items.iter().map(|item| decode_range(item, decoder)).collect();
        ranges.into_iter().collect::<Option<_>>().map(Sizes)
    }
}

impl DescribeSyntax for Sizes {
    fn shape() -> Shape {
        const RANGE: &Scalar = &Scalar {
            name: "number or range",
            doc: "A number or a size, such as `500` or `\"2kb\"`, or a range in which all numbers are equally \
                  common: `\"1kb..4kb\"`.",
            forms: &[
                ScalarSyntax::Integer(0, MAX.cast_signed()),
                ScalarSyntax::Text(Some("^[0-9]+([bB]|[kKmMgG][bB]?)?(\\.\\.[0-9]+([bB]|[kKmMgG][bB]?)?)?$")),
            ],
        };
        Shape::AnyOf(vec![Shape::Scalar(RANGE), Shape::List(Box::new(Shape::Scalar(RANGE)))])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_have_units_and_an_order() {
        assert_eq!((parse_range("16"), parse_range("100b..2kb")), (Ok(16..=16), Ok(100..=2048)));
        for text in ["9..1", "1..4kb", "1-4kb", "..5", "1..", "-1", "1..2..3", "2000gb"] {
            assert!(parse_range(text).is_err(), "{text}");
        }
    }
}
