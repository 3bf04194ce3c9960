//! Detects entries of `[lints]` that name neither a rule nor a group.

use cachewright_diagnostic::builtin::UNKNOWN_LINT;
use cachewright_diagnostic::{Location, Rule, RuleGroup, UnknownRule};
use cachewright_model::Model;

use super::invalid_lint::lint_tables;
use crate::{Context, checks, rule};

rule!(UNKNOWN_LINT);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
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
            cx.report(match owner {
                Some(owner) => diagnostic.owned_by(owner),
                None => diagnostic,
            });
        }
    }
}
