//! Detects entries of `[lints]` whose `until` date has passed. Unlike most rules it needs today's date, so
//! `apply_lints` calls it directly.

use cachewright_diagnostic::{Diagnostic, Diagnostics, declare_rule};
use cachewright_model::Model;
use cachewright_model::spec::Date;

use super::invalid_lint::lint_tables;

declare_rule!(RULE, "expired-lint", group: Lints, level: Warning, enabled: ByDefault, needs: Spec);

pub(crate) fn check(model: &Model, today: Date, diagnostics: &mut Diagnostics) {
    for (owner, lints) in lint_tables(model) {
        for (name, lint) in lints.iter() {
            if !lint.is_expired(today) {
                continue;
            }
            let Some(until) = lint.until else { continue };
            let title = format!("the level set for `{}` in `[lints]` expired on {}", name.value, until.value);
            let diagnostic = Diagnostic::new(RULE, until.span, title)
                .help("fix what the rule reports, or set a later date")
                .note("the rule has its usual level again");
            diagnostics.push(match owner {
                Some(name) => diagnostic.owned_by(name),
                None => diagnostic,
            });
        }
    }
}
