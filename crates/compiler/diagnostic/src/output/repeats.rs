//! Prints the findings of a repository so that a warning about many servers does not bury the others.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::HumanOptions;
use super::human::DiagnosticPrinter;
use super::json::CheckReport;
use crate::escape::escape_controls_inline;
use crate::{Diagnostic, Level, Tag};

/// In how many files the warnings of one rule are printed in full. Those in further files get one line each.
const MAX_FILES_IN_FULL: usize = 3;

/// Prints all errors in full. Other findings that repeat an earlier one are listed at the end, by rule, with one line each.
pub fn render_findings(reports: &[CheckReport<'_>], options: HumanOptions) -> String {
    let mut out = String::new();
    let mut files_in_full: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
    let mut repeats: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for report in reports.iter().filter(|report| !report.diagnostics.is_empty()) {
        let printer = DiagnosticPrinter::new(report.sources, &options);
        // The findings of this report that were printed in full, each with its file.
        let mut printed: Vec<(&str, &Diagnostic)> = Vec::new();
        for diagnostic in report.diagnostics.iter() {
            if diagnostic.level != Level::Error
                && let Some(span) = diagnostic.span()
            {
                let location = report.sources.locate(span);
                let files = files_in_full.entry(limit_key(diagnostic)).or_default();
                let is_over_limit = files.len() == MAX_FILES_IN_FULL && !files.contains(location.file);
                let is_repeat = printed.iter().any(|(file, earlier)| {
                    *file == location.file && is_same_for_other_server(earlier, diagnostic)
                });
                if is_repeat || is_over_limit {
                    let line =
                        escape_controls_inline(&format!("{location}: {}", diagnostic.title)).into_owned();
                    repeats.entry(diagnostic.rule.name).or_default().push(line);
                    continue;
                }
                files.insert(location.file);
                printed.push((location.file, diagnostic));
            }
            let _ = writeln!(out, "{}\n", printer.message(diagnostic));
        }
    }

    for (rule, lines) in repeats {
        let _ = writeln!(out, "{} more of `{rule}`:\n  --> {}\n", lines.len(), lines.join("\n  --> "));
    }
    out
}

/// Findings with the same key share [`MAX_FILES_IN_FULL`]. The key is the rule. For an input that could not be checked, it
/// also has the help, because each chart and kustomization has its own command to run.
fn limit_key(diagnostic: &Diagnostic) -> (&'static str, Option<&str>) {
    let help = if diagnostic.rule.has_tag(Tag::Unchecked) { diagnostic.help.first() } else { None };
    (diagnostic.rule.name, help.map(|help| help.text.as_str()))
}

fn is_same_for_other_server(earlier: &Diagnostic, later: &Diagnostic) -> bool {
    earlier.rule == later.rule && earlier.help == later.help && earlier.server != later.server
}
