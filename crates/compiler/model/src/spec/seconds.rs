//! A length of time in a spec.

use std::fmt;

use cachewright_servers::value::parse_duration;

use super::decode::{Decode, Decoder, report_invalid, report_wrong_type};
use super::raw::{RawNode, RawValue};
use super::shape::{DescribeSyntax, Scalar, ScalarSyntax, Shape};

/// A duration in whole seconds. It is displayed in the largest unit that gives a whole number: `90m`, `14d`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Seconds(pub u64);

impl Seconds {
    pub const MINUTE: u64 = 60;
    pub const HOUR: u64 = 60 * Self::MINUTE;
    pub const DAY: u64 = 24 * Self::HOUR;
    pub const WEEK: u64 = 7 * Self::DAY;
    const UNITS: [(u64, &str); 3] = [(Self::DAY, "d"), (Self::HOUR, "h"), (Self::MINUTE, "m")];

    /// Rounds down to a whole number of the largest unit that fits at least twice, for an age in a report.
    #[must_use]
    pub fn rounded(self) -> Self {
        match Self::UNITS.into_iter().find(|(size, _)| self.0 >= 2 * size) {
            Some((size, _)) => Seconds(self.0 - self.0 % size),
            None => self,
        }
    }
}

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = Self::UNITS.into_iter().find(|(size, _)| self.0 >= *size && self.0.is_multiple_of(*size));
        let (size, unit) = whole.unwrap_or((1, "s"));
        write!(f, "{}{unit}", self.0 / size)
    }
}

impl Decode for Seconds {
    const EXPECTED: &'static str = "a time such as \"30s\" or \"1h\"";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let RawValue::Text(text) = &node.value else {
            return report_wrong_type(node, Self::EXPECTED, decoder);
        };
        match parse_duration(text) {
            Ok(time) if !time.is_zero() && time.subsec_nanos() == 0 => Some(Seconds(time.as_secs())),
            _ => {
                let title = format!("`{}` is not a time in whole seconds above 0", text.escape_debug());
                let help = "write a whole number above 0 with `s`, `m`, `h`, `d` or `w`";
                report_invalid(node.span, title, help, decoder)
            }
        }
    }
}

impl DescribeSyntax for Seconds {
    fn shape() -> Shape {
        Shape::Scalar(&Scalar {
            name: "time",
            doc: "A time in whole seconds: `\"30s\"`, `\"10m\"`, `\"1h\"`, `\"2d\"`, `\"1w\"`.",
            forms: &[ScalarSyntax::Text(Some("^[0-9]+(us|ms|[smhdw])$"))],
        })
    }
}
