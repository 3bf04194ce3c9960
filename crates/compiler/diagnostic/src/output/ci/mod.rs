//! The formats that CI systems read, with one writer each. Commands only supply diagnostics, grouped into suites.

mod github;
mod junit;
mod sarif;

use super::json::CheckReport;
use super::messages::{self, Message};
use crate::{Diagnostic, Level, Rule, Sources};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CiFormat {
    Github,
    Junit,
    Sarif,
}

/// The diagnostics of one spec or deployment.
pub struct Suite {
    pub name: String,
    /// Nodes that get a JUnit test case even if they have no diagnostics.
    pub nodes: Vec<String>,
    pub messages: Vec<Message>,
}

impl Suite {
    pub fn from_report(name: &str, report: &CheckReport<'_>) -> Self {
        Suite { name: name.to_owned(), nodes: Vec::new(), messages: messages::resolve(report) }
    }

    pub fn new(name: &str, diagnostics: impl IntoIterator<Item = Diagnostic>, sources: &Sources) -> Self {
        Suite::from_report(name, &CheckReport { diagnostics: &diagnostics.into_iter().collect(), sources })
    }
}

/// Writes the report of `command`. `spec` keeps JUnit test IDs unique if the suites are deployments.
/// `fails` decides which diagnostics fail a JUnit test case.
pub fn render(
    format: CiFormat,
    command: &str,
    spec: Option<&str>,
    suites: impl IntoIterator<Item = Suite>,
    fails: impl Fn(&Rule, Level) -> bool,
) -> String {
    let suites = suites.into_iter();
    match format {
        CiFormat::Github => github::render(&messages::unique(suites.flat_map(|suite| suite.messages))),
        CiFormat::Sarif => sarif::render(&messages::unique(suites.flat_map(|suite| suite.messages))),
        CiFormat::Junit => junit::render(command, spec, suites, &fails),
    }
}
