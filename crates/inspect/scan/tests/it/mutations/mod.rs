//! Changes one token of each example to something wrong, thousands of times: at least one finding covers the token,
//! there are at most two in total, and nothing panics. Also tests malformed input.

mod hostile;

use std::collections::BTreeMap;
use std::fmt::Write as _;

use cachewright_compile::Compiled;
use cachewright_diagnostic::{Diagnostic, Span};
use cachewright_test_fleets::mutations::mutate::{Mutation, mutations};
use cachewright_test_fleets::mutations::specs::{self, Spec};
use cachewright_test_servers::random::{self, Random};
use cachewright_test_servers::sampling::{is_exhaustive, is_sampled};

/// How often each token is mutated, with different random letters each time; `CACHEWRIGHT_ROUNDS` overrides it.
const ROUNDS: u64 = 1;
/// Only one in this many mutations is tested, except with `scripts/test --long`.
const SAMPLE_ONE_IN: usize = 7;
/// One mistake may cause one additional finding.
const MAX_DIAGNOSTICS: usize = 2;

#[test]
fn a_mutated_token_is_reported_at_its_span() {
    // The number of mutations of each kind.
    let mut tried: BTreeMap<&str, usize> = BTreeMap::new();
    // The details of each failure, by the kind of mutation and by what went wrong.
    let mut violations: BTreeMap<(&str, &str), Vec<String>> = BTreeMap::new();
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let rounds = number("CACHEWRIGHT_ROUNDS").unwrap_or(ROUNDS);
    let seed = random::seed();
    for spec in specs::all() {
        if !spec.compile().diagnostics.is_empty() {
            violations.entry(("as it is", "it has findings")).or_default().push(spec.main_path.to_owned());
            continue;
        }
        for path in spec.files.keys() {
            for round in 0..rounds {
                // 7919 is an arbitrary prime, which gives each round a seed of its own.
                let mut random = Random::new(round * 7919 + seed);
                let mutations = mutations(&spec, path, &mut random).into_iter().enumerate();
                for (_, mutation) in mutations.filter(|(number, _)| is_sampled(*number, SAMPLE_ONE_IN, 0)) {
                    *tried.entry(mutation.kind).or_default() += 1;
                    let compiled = spec.with_file(path, mutation.text.clone()).compile();
                    if let Some(violation) = violation(&mutation, &compiled) {
                        let details = describe(&spec, &mutation, &compiled);
                        violations.entry((mutation.kind, violation)).or_default().push(details);
                    }
                }
            }
        }
    }

    // Print the first few failures of each group.
    let total: usize = tried.values().sum();
    eprintln!("{total} mutations: {tried:?}");
    let shown = usize::try_from(number("CACHEWRIGHT_SHOWN").unwrap_or(3)).unwrap();
    for ((kind, violation), failures) in &violations {
        eprintln!("{kind}: {violation}: {} times", failures.len());
        for details in failures.iter().take(shown) {
            eprintln!("{details}");
        }
    }
    let failed: usize = violations.values().map(Vec::len).sum();
    assert_eq!(failed, 0, "of {total} mutations");
    // Guard against a generator that silently stops producing mutations.
    assert!(total > if is_exhaustive() { 6000 } else { 6000 / SAMPLE_ONE_IN }, "only {total} mutations");
}

/// What is wrong with the findings for a mutated spec. `None` if they are as they should be.
fn violation(mutation: &Mutation, compiled: &Compiled) -> Option<&'static str> {
    let count = compiled.diagnostics.len();
    if count == 0 {
        Some("nothing is found")
    } else if !compiled.diagnostics.iter().any(|finding| covers(finding, mutation, compiled)) {
        Some("no finding covers the place")
    } else if count > MAX_DIAGNOSTICS {
        Some("too many findings")
    } else {
        None
    }
}

/// Whether the finding, or one of its related places, is on a line where the mutation should be reported.
fn covers(finding: &Diagnostic, mutation: &Mutation, compiled: &Compiled) -> bool {
    let related = finding.related.iter().map(|related| related.span);
    finding
        .span()
        .into_iter()
        .chain(related)
        .any(|span| is_on_expected_line(span, finding, mutation, compiled))
}

fn is_on_expected_line(span: Span, finding: &Diagnostic, mutation: &Mutation, compiled: &Compiled) -> bool {
    let source = compiled.sources.get(span.source);
    // A parser only notices an unbalanced bracket further down, so any line up to the finding counts. The JSON parser also
    // lets strings span lines, so in a file that starts with `{`, the same holds for a quote.
    let delimiters = if mutation.text.starts_with('{') { "[]{}\"" } else { "[]{}" };
    let is_unbalanced =
        finding.rule.name == "syntax" && mutation.description.contains(|c| delimiters.contains(c));
    let first_line = if is_unbalanced { 1 } else { source.line_column(span.start).line };
    let lines = first_line..=source.line_column(span.end).line;
    mutation
        .expected_lines
        .get(&source.name)
        .is_some_and(|expected| expected.iter().any(|line| lines.contains(line)))
}

fn describe(spec: &Spec, mutation: &Mutation, compiled: &Compiled) -> String {
    let mut details = format!(
        "  {} {} {} (lines {:?})",
        spec.main_path, mutation.path, mutation.description, mutation.expected_lines
    );
    for finding in compiled.diagnostics.iter().take(6) {
        let location = finding.span().map(|span| compiled.sources.locate(span).to_string());
        write!(details, "\n    {} {} {}", location.unwrap_or_default(), finding.rule.name, finding.title)
            .unwrap();
    }
    details
}
