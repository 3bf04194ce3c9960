//! Detects entries of `[lints]` that name neither a rule nor a group.

use cachewright_diagnostic::builtin::UNKNOWN_LINT;
use cachewright_diagnostic::{Diagnostics, Location, Rule, RuleGroup, UnknownRule};
use cachewright_model::Model;

use super::invalid_lint::lint_tables;
use crate::rule;

rule!(UNKNOWN_LINT);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for (owner, lints) in lint_tables(model) {
        for name in lints.entries().map(|entry| &entry.name) {
            if Rule::from_name(name).is_some() || RuleGroup::from_name(name).is_some() {
                continue;
            }
            let lints = Rule::all().filter(|rule| rule.is_lint()).map(|rule| rule.name);
            let unknown = UnknownRule::new(name, lints.chain(RuleGroup::iter().map(RuleGroup::name)));
            let mut diagnostic = unknown.diagnostic(Location::Span(name.span));
            if let Some(suggestion) = unknown.suggestion {
                diagnostic = diagnostic.unsafe_fix(name.span, suggestion);
            }
            diagnostics.push(match owner {
                Some(owner) => diagnostic.owned_by(owner),
                None => diagnostic,
            });
        }
    }
}
