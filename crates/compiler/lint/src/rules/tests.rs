//! Runs the examples of every rule. The failing example must trigger only that rule, and the passing example no rule.

use cachewright_compile::Compiled;
use cachewright_compile::example::compile_example;
use cachewright_diagnostic::Rule;

use crate::example::{Example, ignore_omissions};
use crate::testing::{check_memcached, check_standalone};

/// The rules whose example is a spec. `cachewright-scan` runs those about existing servers.
fn spec_rules() -> impl Iterator<Item = &'static Rule> {
    Rule::offline().filter(|rule| Example::failing(rule).is_spec())
}

fn compile(example: &Example) -> Compiled {
    let mut compiled = compile_example(&example.spec, &example.files());
    ignore_omissions(&mut compiled.diagnostics, Some(example.rule));
    compiled
}

fn reported(example: &Example) -> Vec<(String, String)> {
    compile(example)
        .diagnostics
        .iter()
        .map(|diagnostic| (diagnostic.rule.name.to_owned(), diagnostic.title.clone()))
        .collect()
}

#[test]
fn every_failing_example_has_its_finding_and_no_other() {
    let mut wrong = Vec::new();
    for rule in spec_rules() {
        let found = reported(&Example::failing(rule));
        if found.len() != 1 || found[0].0 != rule.name {
            wrong.push((rule.name, found));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn every_passing_example_has_no_finding() {
    let found = spec_rules().map(|rule| (rule.name, reported(&Example::passing(rule))));
    let wrong: Vec<_> = found.filter(|(_, found)| !found.is_empty()).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn pages_are_well_formed() {
    for rule in Rule::offline() {
        let name = rule.name;
        let summary = rule.summary();
        assert!(rule.page.contains(&format!("\n\n{summary}.\n\n")) && !summary.is_empty(), "{name}");
        assert!(rule.page.ends_with('\n') && !rule.page.contains("\n\n\n"), "{name}");
        assert_ne!(Example::failing(rule), Example::passing(rule), "{name}");
    }
}

#[test]
fn other_errors_do_not_hide_what_cannot_be_rendered() {
    let quote = "config.logfile = \"/var/log/o'clock/redis.log\"";
    assert_eq!(check_standalone("redis", "7.2", quote), ["unrepresentable"]);
    for (mistake, rule) in [
        ("config.hz = \"many\"", "invalid-value"),
        ("colour = 1", "unknown-key"),
        ("[redis.t]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"nowhere\"]", "undefined-host"),
    ] {
        let found = check_standalone("redis", "7.2", &format!("{quote}\n{mistake}"));
        assert_eq!(found, ["unrepresentable", rule]);
    }
}

#[test]
fn a_password_is_not_taken_for_a_user_name() {
    assert_eq!(
        check_standalone("redis", "7.2", r#"config.user = ["app on", ">hunter2"]"#),
        ["literal-secret"]
    );
}

/// Findings that follow from a misread value are only reported if the finding about the value itself is silenced.
#[test]
fn misread_values_are_reported_once() {
    let lints = "[memcached.m.lints]\nreinterpreted-value =";
    for options in ["memory-limit = \"1gb\"", "memory-limit = \"1gb\"\nmax-item-size = \"2m\""] {
        assert_eq!(check_memcached("1.6.18", options), ["reinterpreted-value"]);
        for level in ["{ level = \"allow\", reason = \"x\" }", "\"warn\""] {
            let rules = check_memcached("1.6.18", &format!("{options}\n{lints} {level}"));
            assert!(rules.contains(&"contradictory-settings"), "{level}: {rules:?}");
        }
    }
}
