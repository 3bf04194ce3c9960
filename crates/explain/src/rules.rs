//! The table of all rules, and the diagnostics shown on their pages.

use cachewright_diagnostic::output::table::TextTable;
use cachewright_diagnostic::output::{PrintOptions, human};
use cachewright_diagnostic::{Enabled, Level, Rule, RuleGroup};
use cachewright_lint::example::Example;
use cachewright_scan::example;

/// The terminal output of `check` for an example; empty if it has no diagnostics.
pub fn example_output(example: &Example) -> String {
    let compiled = example::check_page_example(example);
    let options = PrintOptions::default();
    let text = human::render(&compiled.diagnostics, &compiled.sources, &options);
    // Drop the summary: it tells the reader to run `cachewright explain`, and this output is shown on that very page.
    let end = text.rfind("\n\n").unwrap_or(text.len());
    format!("{}\n", text[..end].trim_end()).trim_start_matches('\n').to_owned()
}

/// The rule's level, as shown in lists.
pub fn level_label(rule: &Rule) -> &'static str {
    match (rule.enabled, rule.level) {
        (Enabled::Always, Level::Error) => "error, always",
        (Enabled::OptIn, _) => "allow",
        (_, Level::Warning) => "warn",
        (_, level) => level.name(),
    }
}

/// A table of all rules.
pub(crate) fn rule_table() -> TextTable {
    let mut table = TextTable::with_header(["RULE", "GROUP", "LEVEL", "WHAT IT FINDS"]);
    for group in RuleGroup::iter() {
        for rule in Rule::all().filter(|rule| rule.group == group) {
            table.row([rule.name, group.name(), level_label(rule), rule.summary()]);
        }
    }
    table
}
