//! Detects entries of `[lints]` that name a rule whose level cannot change.

use cachewright_diagnostic::builtin::INVALID_LINT;
use cachewright_diagnostic::{Diagnostic, Owner, Rule, Spanned};
use cachewright_model::Model;
use cachewright_model::spec::{Lint, NameMap};

use crate::{Context, checks, rule};

rule!(INVALID_LINT);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    for (owner, lints) in lint_tables(model) {
        for entry in lints.entries() {
            if let Some(diagnostic) = validate_name(cx, &entry.name) {
                cx.report(match owner {
                    Some(name) => diagnostic.owned_by(name),
                    None => diagnostic,
                });
            }
        }
    }
}

/// Every `lints` table, with the deployment or sentinel set that it belongs to (`None` for the top-level table).
pub(crate) fn lint_tables(model: &Model) -> impl Iterator<Item = (Option<Owner<&str>>, &NameMap<Lint>)> {
    let per_deployment =
        model.deployments.iter().map(|deployment| (Some(deployment.owner()), &deployment.spec.lints));
    std::iter::once((None, &model.lints)).chain(per_deployment)
}

/// Reports a key of `[lints]` that names a rule which is not a lint.
fn validate_name(cx: &Context<'_>, name: &Spanned<String>) -> Option<Diagnostic> {
    let rule = Rule::from_name(name).filter(|rule| !rule.is_lint())?;
    let diagnostic = if rule.is_offline() {
        cx.finding(name.span, format!("`{}` is always an error", name.value))
            .help("remove the line, and fix what the rule reports")
            .note("it reports servers that would not start or would not match the spec")
    } else {
        // A rule about running servers.
        let title = format!("`[lints]` cannot change the level of `{}`", name.value);
        cx.finding(name.span, title).help("remove the line")
    };
    Some(diagnostic.fix_by_removing(name.span))
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn always_enabled_rules_cannot_be_configured() {
        let text = Example::passing(super::RULE).spec.replace("unused-host", "port-clash");
        assert_eq!(rule_names(&text), ["invalid-lint"]);
    }
}
