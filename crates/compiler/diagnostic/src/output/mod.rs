//! Formats results as text: for terminals ([`human`]), as [`json`], and for CI systems. Nothing here decides what is
//! wrong, does I/O, or prints a known secret.

pub mod ci;
mod excerpt;
pub mod help;
pub mod human;
pub mod json;
pub mod messages;
pub mod prometheus;
pub mod repeats;
pub mod table;
pub mod terminal;

use crate::{Diagnostics, Level, pluralize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LevelCounts {
    errors: usize,
    warnings: usize,
    /// `Info` and `Hint`.
    recommendations: usize,
}

impl LevelCounts {
    fn new(diagnostics: &Diagnostics) -> Self {
        Self::from_levels(diagnostics.iter().map(|diagnostic| diagnostic.level))
    }

    pub fn from_levels(levels: impl Iterator<Item = Level>) -> Self {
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

    /// The counts in words, such as `2 errors, 1 warning`.
    pub fn text(self) -> String {
        let counts: Vec<String> =
            [(self.errors, "error"), (self.warnings, "warning"), (self.recommendations, "recommendation")]
                .into_iter()
                .filter(|(count, _)| *count > 0)
                .map(|(count, noun)| pluralize(count, noun))
                .collect();
        if counts.is_empty() { "no findings".to_owned() } else { counts.join(", ") }
    }
}

/// The formats of the commands that query running servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum LiveFormat {
    /// For people
    Human,
    /// For programs: see `cachewright explain json`
    Json,
    /// JUnit XML, with one test case for each node
    Junit,
    /// Annotations for GitHub workflows, at the lines of the spec
    Github,
    /// SARIF 2.1.0, for code scanning
    Sarif,
    /// Metrics for the textfile collector of the Prometheus node exporter
    Prometheus,
}

/// Options for terminal output.
#[derive(Debug, Clone, Copy, Default)]
pub struct HumanOptions {
    pub color: bool,
    /// The width of the terminal, if there is one.
    pub width: Option<usize>,
    /// Whether to list expected changes that need no action.
    pub verbose: bool,
}
