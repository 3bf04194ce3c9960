//! A finding points to the line that set the value, in whichever layer.

use cachewright_compile::example::compile_example;
use cachewright_diagnostic::Rule;
use cachewright_lint::example::Example;

/// The file and line of each place that the first finding of a rule shows, the main one first.
fn places(rule: &Rule, spec: &str, layers: &[(&str, &str)]) -> Vec<(String, usize)> {
    let compiled = compile_example(spec, layers);
    let finding = compiled.diagnostics.iter().find(|finding| finding.rule == rule);
    let spans = finding.into_iter().flat_map(|finding| {
        finding.span().into_iter().chain(finding.related.iter().map(|related| related.span))
    });
    spans
        .map(|span| compiled.sources.locate(span))
        .map(|place| (place.file.to_owned(), place.start.line))
        .collect()
}

/// The failing example of each rule becomes a base layer. An overlay that repeats the reported line gets the finding, and
/// one that only opens its table does not.
#[test]
fn a_finding_follows_its_value_into_an_overlay() {
    let mut judged = 0;
    for rule in Rule::offline().filter(|rule| rule.is_lint()) {
        let example = Example::failing(rule);
        if !example.is_spec() || !example.layers.is_empty() {
            continue;
        }
        let Some((file, number)) = places(rule, &example.spec, &[]).into_iter().next() else { continue };
        let lines: Vec<&str> = example.spec.lines().take(number).collect();
        let line = lines[number - 1];
        let table = lines.iter().rfind(|line| line.starts_with('[')).unwrap_or(&"");
        if line == *table || line.contains("level =") {
            continue;
        }
        let with_overlay = |line: &str| {
            places(
                rule,
                &format!("extends = 'base.toml'\n{table}\n{line}\n"),
                &[("base.toml", &example.spec)],
            )
        };
        assert!(with_overlay(line).contains(&(file, 3)), "{}", rule.name);
        assert_eq!(with_overlay("").first(), Some(&("base.toml".to_owned(), number)), "{}", rule.name);
        judged += 1;
    }
    assert!(judged > 50, "{judged}");
}
