//! A baseline: differences between servers and a spec that are known and accepted.

use crate::diagnostic::At;
use crate::spec::decode::{Decode, Decoder, invalid, record, wrong_type};
use crate::spec::raw::{Node, Raw};
use crate::spec::scalars::{Date, Format};
use crate::spec::shape::{Describe, Shape};

record! {
    /// A whole baseline.
    "a baseline"
    pub struct BaselineSpec {
        /// The version of the format: 1.
        format: required Format,
        /// The accepted differences.
        accept: optional Vec<At<AcceptSpec>>,
    }
}

record! {
    /// A difference that is accepted for a while.
    "an accepted difference"
    pub struct AcceptSpec {
        /// The nodes where it differs, `"sessions/cache-a1"`.
        nodes: required Vec<At<String>>,
        /// What differs, as in the report: `"maxmemory"`, `"user app"`.
        subject: required String,
        /// The value on the servers, as in the report; `"(secret)"` for any secret.
        live: required String,
        /// Why it is accepted.
        reason: required Reason,
        /// The last day on which it is accepted.
        until: required Date,
    }
}

/// Why a difference is accepted. New baselines leave it empty for people to fill in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reason(pub String);

impl Decode for Reason {
    const EXPECTED: &'static str = "a reason, in quotes";

    fn decode(node: &Node, decoder: &mut Decoder<'_>) -> Option<Self> {
        match &node.value {
            Raw::Text(text) if text.trim().is_empty() => invalid(
                node.span,
                "the reason is missing",
                "write why this difference is acceptable until then",
                decoder,
            ),
            Raw::Text(text) => Some(Reason(text.clone())),
            _ => wrong_type(node, Self::EXPECTED, decoder),
        }
    }
}

impl Describe for Reason {
    fn shape() -> Shape {
        String::shape()
    }
}
