//! The rules that fire on corpus files. With `--no-capture`, the tests print every diagnostic for review.

use std::collections::BTreeMap;
use std::path::PathBuf;

use cachewright_diagnostic::output::HumanOptions;
use cachewright_scan::Stack;
use cachewright_scan::existing::check_stack;
use cachewright_test_servers::corpus::Corpus;

/// Checks every file, and returns the path and rule name of each diagnostic. No report may show a password.
fn check_all(corpus: &Corpus) -> Vec<(PathBuf, &'static str)> {
    let mut fired = Vec::new();
    for file in corpus.files(&["acl", "memcached", "redis", "sentinel"]) {
        let path = &file.path;
        let today = time::macros::date!(2026 - 12 - 01);
        let text = std::fs::read_to_string(path).unwrap();
        let compiled = check_stack(&Stack::from_memory(&[(&path.to_string_lossy(), &text)]), None, today);

        for finding in compiled.diagnostics.iter() {
            fired.push((path.strip_prefix(&corpus.root).unwrap().to_owned(), finding.rule.name));
        }
        let options = HumanOptions::default();
        let text =
            cachewright_diagnostic::output::human::render(&compiled.diagnostics, &compiled.sources, &options);
        assert!(!text.contains("corpus-secret"), "{text}");
        eprint!("{text}");
    }
    fired
}

#[test]
fn findings_in_real_files() {
    let fired = check_all(&Corpus::bundled());
    let lines: String = fired.iter().map(|(path, rule)| format!("{}: {rule}\n", path.display())).collect();
    insta::assert_snapshot!(lines);
}

#[test]
#[ignore = "needs the external corpus: set CACHEWRIGHT_CORPUS and run scripts/test"]
fn findings_in_the_external_corpus() {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for (_, rule) in check_all(&Corpus::external()) {
        *counts.entry(rule).or_default() += 1;
    }
    insta::assert_debug_snapshot!(counts);
}
