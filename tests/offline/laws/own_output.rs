//! `check` reports the same rules for a spec and for the files that `render` writes from that spec.
//!
//! `assert_partial_law(min_percent, inputs, exceptions, law)` runs a law on each input. The law returns its violations,
//! or `None` if it does not apply to the input. It must apply to at least `min_percent` of them.
//! `sample(items, n)` keeps one item in `n`, except in a long run (`scripts/test --long`).

use std::collections::BTreeSet;
use std::path::PathBuf;

use cachewright::{Artifact, Model, RenderOptions, compile_file, render_all};
use cachewright_check::{CheckOptions, check_inputs};
use cachewright_compile::example::EXAMPLE_DAY;
use cachewright_diagnostic::{Enabled, Fact, Facts, Rule, Tag};
use cachewright_files::{AccessPolicy, ConfinedReader, Excludes};
use cachewright_lint::example::Example;
use cachewright_model::Knowledge;
use cachewright_render::MANIFEST;
use cachewright_test_servers::files::write;

use super::inputs::{Input, sample, specs};
use super::{Exception, assert_partial_law};
use crate::support::examples::spec_with_warning;

const EXCEPTIONS: &[Exception] = &[
    Exception { input: "rules/stats-settings-crash", why: "no file of memcached on a host has its version" },
    Exception { input: "rules/tiny-slab-chunks", why: "no file of memcached on a host has its version" },
    Exception { input: "rules/data-not-saved", why: "the purpose is only in the spec" },
    Exception { input: "rules/too-many-workers", why: "the finding is about the CPUs of the host" },
    Exception { input: "rules/shared-file", why: "the files do not show which servers share a host" },
    Exception {
        input: "rules/few-sentinels",
        why: "the files of hosts do not show that there are no others",
    },
    Exception { input: "rules/unknown-lint", why: "`[lints]` is only in the spec" },
    Exception { input: "rules/short-backlog", why: "the write rate is only in the spec" },
    Exception { input: "rules/replica-buffer-too-small", why: "the write rate is only in the spec" },
    Exception {
        input: "rules/uncovered-keyspace",
        why: "without keyspaces, the same mistake is `overridden-acl-rule`",
    },
    Exception { input: "rules/ignored-requirepass", why: "the ACL file is not rendered, so it is unknown" },
    Exception {
        input: "rules/unchecked-include",
        why: "the included file is not rendered, so it is unknown",
    },
];

/// The facts that both a spec and its rendered files show. Hosts, intent and keyspaces are only in the spec.
fn shared_facts(model: &Model) -> Facts {
    let of_servers = Knowledge::OF_ONE_SERVER;
    // The nodes of a cluster get their roles at run time.
    if model.servers().any(|deployment| deployment.in_cluster() && deployment.managed.is_none()) {
        return of_servers;
    }
    of_servers.with(Facts::of(&[Fact::Roles, Fact::Replicas, Fact::Links]))
}

/// The rules that `check` reports about rendered files. `None` if it has no reader for them, as for the request bodies
/// of Redis Cloud.
fn check_output(files: &[Artifact]) -> Option<BTreeSet<&'static Rule>> {
    let dir = tempfile::tempdir().unwrap();
    // `check` of a directory skips what it knows to be rendered. So the manifest of `render` is left out, and each file
    // that starts servers is passed by name.
    let mut paths: Vec<PathBuf> = Vec::new();
    for file in files.iter().filter(|file| file.path != MANIFEST) {
        // `check` only connects the manifests of one directory, and sentinels have another one than their servers.
        let flatten = |text: &str| text.replace("/kubernetes.yaml", ".kubernetes.yaml");
        let path = dir.path().join(flatten(&file.path));
        if file.path == "kustomization.yaml" {
            write(&path, flatten(&String::from_utf8_lossy(&file.bytes)).as_bytes(), 0o644);
            // The manifests need the files that it lists, so they are checked as a directory.
            paths.push(dir.path().to_owned());
            continue;
        }
        write(&path, &file.bytes, 0o644);
        let extension = path.extension().and_then(|extension| extension.to_str());
        if file.path.ends_with("compose.yaml") || matches!(extension, Some("service" | "tf")) {
            paths.push(path);
        }
    }
    if paths.is_empty() {
        return None;
    }
    let root = [dir.path().to_owned()];
    let reader = ConfinedReader::for_inputs(&paths, AccessPolicy::Repository { allowed: &root });
    let options =
        CheckOptions { release: None, excludes: Excludes::default(), allowed_rules: &[], today: EXAMPLE_DAY };
    let run = check_inputs(&reader, &paths, &options);
    assert!(run.errors.is_empty() && !run.servers().is_empty(), "no server was read from {paths:?}");
    Some(
        run.results()
            .flat_map(|(_, compiled)| compiled.diagnostics.iter().map(|finding| finding.rule))
            .collect(),
    )
}

/// The rules that only the spec or only its output has. `None` if the spec has errors, or if `check` cannot read the
/// output.
fn violations(input: &Input) -> Option<Vec<String>> {
    let compiled = compile_file(&input.path);
    let model = compiled.checked_model()?;
    let files = render_all(&model, &RenderOptions::default()).unwrap();
    let in_output = check_output(&files)?;
    // `[lints]` is not rendered, so the output has the default levels.
    let by_default = cachewright_lint::check(&model);
    let in_spec: BTreeSet<&Rule> = by_default.iter().map(|finding| finding.rule).collect();

    let mut violations = Vec::new();
    for rule in in_spec.difference(&in_output) {
        if rule.applies(shared_facts(&model)) {
            violations.push(format!("only the spec has {}", rule.name));
        }
    }
    for rule in in_output.difference(&in_spec) {
        // `in_spec` has only lints, but the compiler reports findings too.
        if compiled.diagnostics.iter().all(|finding| finding.rule != *rule) {
            violations.push(format!("only the output has {}", rule.name));
        }
    }
    Some(violations)
}

/// Adds `hz = 1`, which a rule warns about. Returns the spec unchanged if its platform rejects that setting.
fn with_finding(spec: Input) -> Input {
    match spec.replaced("maxmemory = \"256mb\"\n", "maxmemory = \"256mb\"\nhz = 1\n") {
        Some(edited) if !compile_file(&edited.path).diagnostics.has_errors() => edited,
        _ => spec,
    }
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn the_output_of_a_spec_has_its_findings() {
    // Most specs have no finding that their output could lose, so each gets one.
    let inputs: Vec<Input> = sample(specs(), 3).into_iter().map(with_finding).collect();
    let why = "`-@write` adjusts `library = \"client\"`, but in a file it looks like a mistake";
    assert_partial_law(60, &inputs, &[Exception { input: "examples/shop/production.toml", why }], violations);
}

/// The usual specs trigger few rules. The failing examples on the rules' pages trigger each of them.
#[test]
#[ignore = "is slow: run scripts/test"]
fn the_output_of_a_rule_s_example_has_its_finding() {
    let mut inputs = Vec::new();
    for rule in Rule::offline().filter(|rule| rule.enabled == Enabled::ByDefault) {
        let example = Example::failing(rule);
        // No rendered file shows what a spec has left out.
        if example.is_spec() && example.layers.is_empty() && !rule.has_tag(Tag::Unstated) {
            let spec = spec_with_warning(&example, rule);
            inputs.push(Input::generated(format!("rules/{}", rule.name), "shop.toml", &spec));
        }
    }
    assert_partial_law(100, &inputs, EXCEPTIONS, violations);
}

/// Our scripts refuse to start a primary empty, so an automatic restart is no risk for its replicas.
#[test]
fn the_output_of_a_set_that_saves_nothing_has_no_finding() {
    let on_hosts = "hosts = { a.address = '10.0.0.1', b.address = '10.0.0.2', c.address = '10.0.0.3' }";
    let inputs = [
        (on_hosts, "hosts = ['a', 'b', 'c']", "initial-primary = 'a'\nreplicas = ['b', 'c']"),
        ("platform = 'compose'", "", "replicas = 2"),
    ]
    .map(|(place, sentinels, nodes)| {
        let text = format!(
            "format = 1\nname = 'x'\n{place}\n\
             [sentinels.main]\nversion = '8.2'\nauth.password.env = 'P'\n{sentinels}\n\
             [redis.s]\nversion = '8.2'\ntopology = 'sentinel'\nsentinel = {{ set = 'main', quorum = 2 }}\n\
             replication.password.env = 'P'\nconfig = {{ save = [], maxmemory = '1gb' }}\n{nodes}\n"
        );
        Input::generated(place.to_owned(), "spec.toml", &text)
    });
    assert_partial_law(100, &inputs, &[], violations);
}
