//! Detects entries of `[lints]` that name an unknown rule, or one whose level cannot change.

use cachewright_diagnostic::builtin::INVALID_LINT;
use cachewright_diagnostic::{Diagnostic, Diagnostics, Owner, Rule, RuleGroup, Spanned, closest_match};
use cachewright_model::Model;
use cachewright_model::spec::{Lint, NameMap};

use crate::rule;

rule!(INVALID_LINT);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for (owner, lints) in lint_tables(model) {
        for entry in lints.entries() {
            if let Some(diagnostic) = validate_name(&entry.name) {
                diagnostics.push(match owner {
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

/// Reports a key of `[lints]` unless it names a group, or a rule whose level can change (a "lint").
fn validate_name(name: &Spanned<String>) -> Option<Diagnostic> {
    if RuleGroup::from_name(name).is_some() {
        return None;
    }
    match Rule::all().find(|rule| rule.name == name.value) {
        Some(rule) if rule.is_lint() => None,
        // A rule about running servers.
        Some(rule) if !rule.is_offline() => {
            let title = format!("`[lints]` cannot change the level of `{}`", name.value);
            Some(Diagnostic::new(RULE, name.span, title).help("remove the line").fix_by_removing(name.span))
        }
        Some(_) => {
            let title = format!("`{}` is always an error", name.value);
            Some(
                Diagnostic::new(RULE, name.span, title)
                    .help("remove the line, and fix what the rule reports")
                    .fix_by_removing(name.span)
                    .note("it reports servers that would not start or would not match the spec"),
            )
        }
        None => {
            let title = format!("there is no rule `{}`", name.value);
            let lints = Rule::all().filter(|rule| rule.is_lint()).map(|rule| rule.name);
            let lints = lints.chain(RuleGroup::iter().map(RuleGroup::name));
            let diagnostic = Diagnostic::new(RULE, name.span, title);
            Some(match closest_match(name, lints) {
                Some(suggestion) => {
                    diagnostic.help(format!("did you mean `{suggestion}`?")).unsafe_fix(name.span, suggestion)
                }
                None => diagnostic.help("`cachewright explain` lists the rules"),
            })
        }
    }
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
