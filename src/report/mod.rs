//! Formats results as text: for terminals ([`human`]), as [`json`], and for CI systems. Nothing here decides what is
//! wrong, does I/O, or prints a known secret.

pub mod analyze;
pub mod catalog;
pub(crate) mod ci;
pub(crate) mod design;
pub mod diff;
pub mod drift;
mod excerpt;
pub mod graph;
pub(crate) mod help;
pub mod human;
pub mod json;
mod messages;
pub(crate) mod placement;
pub mod reference;
pub mod render;
pub mod rules;
pub mod table;
pub(crate) mod why;

use crate::diagnostic::{Diagnostics, Level, Span, counted};

/// What a report depends on besides the findings.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options<'a> {
    /// Whether to use colours. JSON never has any.
    pub color: bool,
    /// The places of secrets in the texts. Reports show dots instead, always the same number, and keep the quotes.
    pub redact: &'a [Span],
}

/// The number of findings of each level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Counts {
    errors: usize,
    warnings: usize,
}

impl Counts {
    fn of(findings: &Diagnostics) -> Self {
        let errors = findings.iter().filter(|finding| finding.level == Level::Error).count();
        Counts { errors, warnings: findings.len() - errors }
    }

    /// `2 errors, 1 warning`.
    fn text(self) -> String {
        let counts: Vec<String> = [(self.errors, "error"), (self.warnings, "warning")]
            .into_iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, noun)| counted(count, noun))
            .collect();
        if counts.is_empty() { "no findings".to_owned() } else { counts.join(", ") }
    }
}
