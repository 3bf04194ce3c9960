//! Prints the findings of a repository so that a warning about many servers does not bury the others.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::PrintOptions;
use super::human::DiagnosticPrinter;
use super::json::CheckReport;
use crate::escape::escape_controls_inline;
use crate::{Diagnostic, Level, Tag};

/// A rule's warnings in further files get one line each, as does the same warning about another server in a file.
const MAX_FILES_IN_FULL: usize = 3;

pub fn render_findings(reports: &[CheckReport<'_>], color: bool) -> String {
    let mut out = String::new();
    let mut files_in_full: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
    let mut repeats: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for report in reports.iter().filter(|report| !report.diagnostics.is_empty()) {
        let printer = DiagnosticPrinter::new(report.sources, &PrintOptions { color });
        let mut in_full: Vec<(&str, &Diagnostic)> = Vec::new();
        for diagnostic in report.diagnostics.iter() {
            if diagnostic.level != Level::Error
                && let Some(span) = diagnostic.span()
            {
                let (rule, location) = (diagnostic.rule.name, report.sources.locate(span));
                // Each chart and kustomization has its own command to run.
                let help =
                    if diagnostic.rule.has_tag(Tag::Unchecked) { diagnostic.help.first() } else { None };
                let files = files_in_full.entry((rule, help.map(|help| &help.text))).or_default();
                let is_repeat = in_full.iter().any(|(file, first)| {
                    (*file, first.rule, &first.help) == (location.file, diagnostic.rule, &diagnostic.help)
                        && first.server != diagnostic.server
                });
                let is_over_limit = files.len() == MAX_FILES_IN_FULL && !files.contains(location.file);
                if is_repeat || is_over_limit {
                    let line =
                        escape_controls_inline(&format!("{location}: {}", diagnostic.title)).into_owned();
                    repeats.entry(rule).or_default().push(line);
                    continue;
                }
                files.insert(location.file);
                in_full.push((location.file, diagnostic));
            }
            let _ = writeln!(out, "{}\n", printer.message(diagnostic));
        }
    }
    for (rule, lines) in repeats {
        let _ = writeln!(out, "{} more of `{rule}`:\n  --> {}\n", lines.len(), lines.join("\n  --> "));
    }
    out
}
