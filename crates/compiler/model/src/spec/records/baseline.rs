//! A baseline: differences between servers and a spec that are known and accepted.

use cachewright_diagnostic::Spanned;

use crate::spec::decode::{Decode, Decoder, record, report_invalid, report_wrong_type};
use crate::spec::raw::{RawNode, RawValue};
use crate::spec::scalars::{Date, FormatVersion};
use crate::spec::shape::{DescribeSyntax, Shape};

record! {
    /// A whole baseline.
    "a baseline"
    pub struct BaselineSpec {
        /// The version of the format: 1.
        format: required FormatVersion,
        /// The accepted differences.
        accept: optional Vec<Spanned<AcceptSpec>>,
    }
}

record! {
    /// A difference that is accepted for a while.
    "an accepted difference"
    pub struct AcceptSpec {
        /// The nodes where it differs, `"sessions/cache-a1"`.
        nodes: required Vec<Spanned<String>>,
        /// What differs, as in the report: `"maxmemory"`, `"user app"`.
        subject: required String,
        /// The value on the servers, as in the report or a configuration file; `"(secret)"` for any secret.
        live: required String,
        /// Why it is accepted.
        reason: required AcceptReason,
        /// The last day on which it is accepted.
        until: required Date,
    }
}

/// Why a difference is accepted. New baselines leave it empty for people to fill in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcceptReason(pub String);

impl Decode for AcceptReason {
    const EXPECTED: &'static str = "a reason, in quotes";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        match &node.value {
            RawValue::Text(text) if text.trim().is_empty() => report_invalid(
                node.span,
                "the reason is missing",
                "write why this difference is acceptable until the date in `until`",
                decoder,
            ),
            RawValue::Text(text) => Some(AcceptReason(text.clone())),
            _ => report_wrong_type(node, Self::EXPECTED, decoder),
        }
    }
}

impl DescribeSyntax for AcceptReason {
    fn shape() -> Shape {
        String::shape()
    }
}
