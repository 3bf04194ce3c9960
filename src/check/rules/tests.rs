//! Runs the examples of every rule. The failing example must trigger only that rule, and the passing example no rule.

use crate::check::{Check, Example};
use crate::diagnostic::{Diagnostics, Enabled, Needs, Rule, RuleGroup};

/// The rules that need no running server. Only these have example specs.
fn offline_rules() -> impl Iterator<Item = &'static Rule> {
    Rule::all().filter(|rule| rule.needs != Needs::Measurements)
}

fn reported(example: &Example) -> Vec<(String, String)> {
    example
        .compile()
        .diagnostics
        .iter()
        .map(|diagnostic| (diagnostic.rule.name.to_owned(), diagnostic.title.clone()))
        .collect()
}

#[test]
fn names_of_rules_and_groups_are_unique() {
    assert!(Rule::all().is_sorted_by(|a, b| a < b));
    assert!(Rule::all().all(|rule| RuleGroup::from_name(rule.name).is_none()));
}

#[test]
fn opinions_are_opt_in() {
    assert!(Rule::all().all(|rule| rule.group != RuleGroup::Opinion || rule.enabled == Enabled::OptIn));
}

#[test]
fn every_failing_example_has_its_finding_and_no_other() {
    let wrong = |rule: &&'static Rule| {
        let found = reported(&rule.failing_example());
        found.len() != 1 || found[0].0 != rule.name
    };
    let wrong: Vec<_> =
        offline_rules().filter(wrong).map(|rule| (rule.name, reported(&rule.failing_example()))).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn every_passing_example_has_no_finding() {
    let found = offline_rules().map(|rule| (rule.name, reported(&rule.passing_example())));
    let wrong: Vec<_> = found.filter(|(_, found)| !found.is_empty()).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn rules_only_report_findings_under_their_own_name() {
    for example in offline_rules().flat_map(|rule| [rule.failing_example(), rule.passing_example()]) {
        let Some(model) = example.compile().model else { continue };
        for Check { rule, run } in inventory::iter::<Check> {
            let mut diagnostics = Diagnostics::default();
            run(&model, &mut diagnostics);
            let others: Vec<_> = diagnostics.iter().filter(|diagnostic| diagnostic.rule != *rule).collect();
            assert!(others.is_empty(), "{}: {others:#?}", rule.name);
        }
    }
}

#[test]
fn pages_are_well_formed() {
    for rule in offline_rules() {
        let (name, summary) = (rule.name, rule.summary());
        assert!(rule.page.contains(&format!("\n\n{summary}.\n\n")) && !summary.is_empty(), "{name}");
        assert!(rule.page.ends_with('\n') && !rule.page.contains("\n\n\n"), "{name}");
        assert_ne!(rule.failing_example(), rule.passing_example(), "{name}");
    }
}
