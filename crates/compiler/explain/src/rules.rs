//! The table of all rules.

use cachewright_diagnostic::output::table::TextTable;
use cachewright_diagnostic::{Enabled, Level, Rule, RuleGroup};

/// The rule's level, as shown in lists.
pub fn level_label(rule: &Rule) -> &'static str {
    match (rule.enabled, rule.level) {
        (Enabled::Always, Level::Error) => "error, always",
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
