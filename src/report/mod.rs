//! Formats results as text: for terminals ([`human`]), as [`json`], and for CI systems. Nothing here decides what is
//! wrong, does I/O, or prints a known secret.

pub mod analyze;
pub mod catalog;
pub(crate) mod ci;
pub(crate) mod design;
pub mod diff;
pub(crate) mod drift;
mod excerpt;
pub(crate) mod explain;
pub(crate) mod graph;
mod grouping;
pub(crate) mod help;
pub mod human;
pub mod inventory;
pub mod json;
pub(crate) mod local;
mod messages;
pub(crate) mod placement;
pub(crate) mod plan;
pub(crate) mod platform_commands;
pub mod reference;
pub mod render;
pub(crate) mod repeats;
pub mod rules;
pub(crate) mod sizing;
pub(crate) mod table;
pub(crate) mod why;

use crate::diagnostic::{Diagnostics, Level, Span, pluralize};

#[derive(Debug, Clone, Copy, Default)]
pub struct PrintOptions<'a> {
    /// Whether to use colours. JSON never has any.
    pub color: bool,
    /// Spans of secrets. Reports replace each with a fixed number of dots, and keep the quotes.
    pub redact: &'a [Span],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct LevelCounts {
    errors: usize,
    warnings: usize,
    /// `Info` and `Hint`.
    recommendations: usize,
}

impl LevelCounts {
    fn new(diagnostics: &Diagnostics) -> Self {
        Self::from_levels(diagnostics.iter().map(|diagnostic| diagnostic.level))
    }

    fn from_levels(levels: impl Iterator<Item = Level>) -> Self {
        let mut counts = LevelCounts::default();
        for level in levels {
            match level {
                Level::Error => counts.errors += 1,
                Level::Warning => counts.warnings += 1,
                Level::Info | Level::Hint => counts.recommendations += 1,
            }
        }
        counts
    }

    /// `2 errors, 1 warning`.
    fn text(self) -> String {
        let counts: Vec<String> =
            [(self.errors, "error"), (self.warnings, "warning"), (self.recommendations, "recommendation")]
                .into_iter()
                .filter(|(count, _)| *count > 0)
                .map(|(count, noun)| pluralize(count, noun))
                .collect();
        if counts.is_empty() { "no findings".to_owned() } else { counts.join(", ") }
    }
}
