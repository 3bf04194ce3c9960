//! Detects an `allow` entry in `[lints]` that suppresses nothing.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Fact, Rule, RuleGroup, Span, Tag, declare_rule};
use cachewright_model::Model;
use cachewright_model::spec::{Date, LintLevel};

use super::invalid_lint::lint_tables;

declare_rule!(RULE, "unused-lint-level", group: Lints, level: Warning, enabled: ByDefault, needs: Spec);

/// Whether `name` is a rule that also judges running servers, or a group with such a rule. `check` cannot tell whether an
/// `allow` entry for it is unused.
fn needs_running_servers(name: &str) -> bool {
    Rule::all()
        .filter(|rule| rule.is_lint() && rule.needs.iter().any(|facts| facts.has(Fact::Measurements)))
        .any(|rule| rule.name == name || (rule.group.name() == name && !rule.is_offline()))
}

/// Reports the `allow` entries in the main spec file that suppress no finding. `silenced` has the spans of the entries
/// that did suppress one.
pub(crate) fn check_unused_allows(model: &Model, today: Date, silenced: &BTreeSet<Span>) -> Diagnostics {
    let mut diagnostics = Diagnostics::default();
    for (owner, lints) in lint_tables(model) {
        for (name, lint) in lints.iter() {
            let allows = lint.level.is_some_and(|level| level.value == LintLevel::Allow);
            let in_other_file = name.span.source != model.span.source;
            // An entry for this rule or its group could only silence itself.
            let silences_itself = [RULE.name, RULE.group.name()].contains(&name.value.as_str());
            let needs_other_specs = Rule::from_name(name).is_some_and(|rule| rule.has_tag(Tag::SeveralSpecs));
            // `unknown-lint` reports these.
            let is_unknown = Rule::from_name(name).is_none() && RuleGroup::from_name(name).is_none();
            let exempt = is_unknown || silences_itself || needs_other_specs || needs_running_servers(name);
            if !allows || lint.is_expired(today) || in_other_file || exempt || silenced.contains(&name.span) {
                continue;
            }
            let prefix = if RuleGroup::from_name(name).is_some() { "the group " } else { "" };
            let scope = owner.map_or("this spec".to_owned(), |owner| format!("`{owner}`"));
            let title = format!("{prefix}`{}` is silenced, but reports nothing for {scope}", name.value);
            let diagnostic = Diagnostic::new(RULE, name.span, title)
                .help("remove the line: it would hide future findings")
                .fix_by_removing(name.span);
            diagnostics.push(match owner {
                Some(owner) => diagnostic.owned_by(owner),
                None => diagnostic,
            });
        }
    }
    diagnostics
}
