//! An input that passes `check` can also be rendered, and `diff` finds no change between it and itself.
//!
//! `assert_partial_law(min_percent, inputs, exceptions, law)` runs a law on each input. The law returns its violations,
//! or `None` if it does not apply to the input. It must apply to at least `min_percent` of them.
//! `sample(items, n)` keeps one item in `n`, except in a long run (`scripts/test --long`).

use std::path::Path;

use cachewright::compile_file;
use cachewright_test_fleets::generated::{self, PLATFORMS};
use cachewright_test_servers::corpus::Corpus;
use cachewright_test_servers::corpus_tests;
use serde_json::Value;

use super::diffs::{Diff, list};
use super::inputs::{Input, corpus_files, existing_files, generated_files, sample, specs};
use super::{assert_law, assert_partial_law};
use crate::support::cli::run_in;

/// Named specs with a mistake that no rule looks for, and that shows only when the files are rendered. `SERVER` and
/// `CACHE` are placeholders for the usual keys.
const UNRENDERABLE: [(&str, &str); 8] = [
    ("name-of-a-file", "[redis.'manifest.json']\nSERVER"),
    ("quote-in-a-unit", "[redis.s]\nSERVER\nconfig.logfile = \"/var/log/o'clock/redis.log\""),
    ("comma-in-an-option", "[memcached.m]\nversion = '1.6'\nhosts = ['a']\nconfig.ext_path = '/a,b:1G'"),
    (
        "blank-in-sentinel",
        "[sentinels.m]\nversion = '7.2'\nhosts = ['a']\nconfig.announce-ip.override = 'a b'",
    ),
    // The deployment has the name of a rendered file.
    ("compose", "[redis.'compose.yaml']\nplatform = 'compose'\nversion = '7.2'\nCACHE"),
    (
        "kubernetes",
        "[memcached.m]\nplatform = 'kubernetes'\nversion = '1.6'\nconfig.auth-file = '/users'\nconfig.ext_path = '/var/tmp/a,b:1G'",
    ),
    // In the last two, different names in the spec become the same name in the service.
    (
        "elasticache",
        "[redis.Ab]\nplatform = 'elasticache'\nversion = '7.1'\nCACHE\n\
         [redis.ab]\nplatform = 'elasticache'\nversion = '7.1'\nCACHE",
    ),
    (
        "redis-cloud",
        "[redis.a-b]\nplatform = 'redis-cloud'\nversion = '7.2'\nCACHE\n\
         users.c = { password.env = 'C', rules = '~* +get' }\n\
         [redis.a]\nplatform = 'redis-cloud'\nversion = '7.2'\nCACHE\n\
         users.b-c = { password.env = 'B', rules = '~* +get' }",
    ),
];

pub(super) fn unrenderable_specs() -> Vec<Input> {
    const SERVER: &str = "version = '7.2'\ntopology = 'standalone'\nhosts = ['a']";
    const CACHE: &str =
        "topology = 'standalone'\nconfig.maxmemory = '256mb'\nmanaged.node-type = 'cache.m7g.large'";
    let mut specs = Vec::new();
    for (name, body) in UNRENDERABLE {
        let body = body.replace("SERVER", SERVER).replace("CACHE", CACHE);
        let text = format!("format = 1\nname = 'x'\nhosts.a.address = '127.0.0.1'\n{body}\n");
        specs.push(Input::generated(format!("unrenderable/{name}"), "spec.toml", &text));
    }
    specs
}

/// Also tests rendering, because `diff` renders both of its specs. `--layout host` and `--with-secrets` can still fail: `check` knows neither the layout
/// nor the secrets.
fn differences_from_itself(input: &Input) -> Vec<String> {
    match Diff::run(input, input, &[]) {
        Ok(diff) if diff.is_empty() => Vec::new(),
        Ok(diff) => vec![format!("it differs from itself: {:?}", diff.subjects())],
        Err(error) => vec![format!("`diff` refuses it: {error}")],
    }
}

/// The law for a spec. `None` if the spec has errors.
fn spec_violations(spec: &Input) -> Option<Vec<String>> {
    (!compile_file(&spec.path).diagnostics.has_errors()).then(|| differences_from_itself(spec))
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn a_spec_without_errors_renders_and_equals_itself() {
    let mut inputs = specs();
    inputs.extend(unrenderable_specs());
    assert_partial_law(70, &inputs, &[], spec_violations);
}

/// The law for files without errors, and for their import.
fn file_violations(input: &Input) -> Option<Vec<String>> {
    let path = input.path.to_str().unwrap();
    let checked = run_in(Path::new("."), &["check", path, "--format=json"]);
    // With 3, `check` has found no error, but could not check everything.
    if !matches!(checked.code, Some(0 | 3)) {
        return None;
    }
    let report: Value = serde_json::from_str(&checked.out).unwrap();
    // No server could be read: the file is a template, or configures something else.
    if list(&report["servers"]).iter().all(|server| server["coverage"] == "none") {
        return None;
    }
    let mut violations = differences_from_itself(input);
    let imported = run_in(Path::new("."), &["import", path]);
    if imported.out.is_empty() {
        violations.push(format!("`import` refuses it: {}", imported.err));
    }
    let of_import = spec_violations(&Input::generated(String::new(), "spec.toml", &imported.out));
    violations.extend(of_import.into_iter().flatten().map(|text| format!("after `import`, {text}")));
    Some(violations)
}

#[test]
#[ignore = "is slow: run scripts/test --gate"]
fn gate_files_without_errors_and_their_import_equal_themselves() {
    let mut inputs = sample(existing_files(), 12);
    inputs.extend(generated_files(6));
    assert_partial_law(50, &inputs, &[], file_violations);
}

fn a_public_file_and_its_import_equal_themselves(corpus: &Corpus) {
    let inputs = corpus_files(corpus, &["redis", "sentinel", "acl", "memcached"]);
    // About 8 files, whatever the size of the corpus.
    let one_in = inputs.len().div_ceil(8);
    assert_partial_law(50, &sample(inputs, one_in), &[], file_violations);
}

corpus_tests!(
    #[ignore = "is slow: run scripts/test"]
    a_public_file_and_its_import_equal_themselves
);

/// If these specs had any other error, the law would skip them and prove nothing about rendering.
#[test]
fn only_rendering_finds_the_mistakes_of_the_unrenderable_specs() {
    assert_law(&unrenderable_specs(), &[], |input| {
        let compiled = compile_file(&input.path);
        let errors = compiled.diagnostics.iter().filter(|finding| finding.level == cachewright::Level::Error);
        let titles: Vec<String> = errors.map(|finding| finding.title.clone()).collect();
        if !titles.is_empty() && titles.iter().all(|title| title.starts_with("cannot render ")) {
            return Vec::new();
        }
        vec![format!("its errors are {titles:?}")]
    });
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn a_fleet_diffs_against_itself_on_the_next_platform() {
    for fleet in sample(generated::sample(), 2) {
        let specs: Vec<String> = PLATFORMS.iter().filter_map(|name| fleet.spec(name)).collect();
        for (old, new) in specs.iter().zip(specs.iter().cycle().skip(1)) {
            assert!(!Diff::of_texts("spec.toml", [old, new], &[]).is_empty(), "no change:\n{old}\n{new}");
        }
    }
}
