//! The examples on the pages of rules, as inputs for tests.

use cachewright_diagnostic::{Rule, Tag};
use cachewright_lint::example::Example;

/// The spec of an example with its rule as a warning, so that it can be rendered.
pub(crate) fn spec_with_warning(example: &Example, rule: &Rule) -> String {
    let omissions = Rule::all().filter(|other| other.has_tag(Tag::Unstated) && *other != rule);
    let allowed = omissions.map(|other| format!("{} = \"allow\"\n", other.name)).collect::<Vec<_>>().concat();
    let line = format!("[lints]\n{allowed}{} = \"warn\"\n", rule.name);
    if example.spec.contains("[lints]\n") {
        example.spec.replace("[lints]\n", &line)
    } else {
        format!("{}\n{line}", example.spec)
    }
}
