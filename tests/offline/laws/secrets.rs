//! Two laws about secrets: changing a secret never changes the output, and moving a value into a secret never changes
//! which rules fire.
//!
//! `assert_partial_law(min_percent, inputs, exceptions, law)` runs a law on each input. The law returns its violations,
//! or `None` if it does not apply to the input. It must apply to at least `min_percent` of them.
//! `sample(items, n)` keeps one item in `n`, except in a long run (`scripts/test --long`).

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_compile::Compiled;
use cachewright_compile::example::{EXAMPLE_DAY, compile_example};
use cachewright_diagnostic::output::{HumanOptions, human, json};
use cachewright_import::import;
use cachewright_scan::existing::check_stack;
use cachewright_scan::{ConfigKind, Stack};
use cachewright_servers::catalog::{Engine, directives, memcached, sentinel};
use cachewright_test_servers::corpus::Corpus;
use cachewright_test_servers::corpus_tests;

use super::inputs::{corpus_files, existing_files, generated_specs, sample};
use super::{Exception, assert_law, assert_partial_law};
use crate::support::canary::{Canary, find_leak};

/// A made-up secret that `find_leak` recognizes in any encoding.
const CANARY: Canary = Canary(1);

fn check(stack: &Stack) -> Compiled {
    check_stack(stack, None, EXAMPLE_DAY)
}

/// The findings as text and as JSON. The other formats use the same fields as JSON.
fn findings(compiled: &Compiled) -> String {
    human::render(&compiled.diagnostics, &compiled.sources, &HumanOptions::default())
        + &json::render(&compiled.diagnostics, &compiled.sources)
}

/// Everything that `check` and `import` print about these files.
fn check_and_import_output(stack: &Stack) -> String {
    let spec = import("shop", stack, None, EXAMPLE_DAY).unwrap().text;
    findings(&check(stack)) + &spec
}

fn finding_titles(stack: &Stack) -> Vec<String> {
    check(stack).diagnostics.iter().map(|finding| finding.title.clone()).collect()
}

/// A service with `$A` in its command, which `.env` sets to `value`.
fn compose_stack(service: &str, value: &str) -> Stack {
    let compose = format!("services:\n  kv:\n    mem_limit: 1g\n    {service}\n");
    Stack::from_memory(&[("compose.yaml", &compose), (".env", &format!("A='{value}'\n"))])
}

/// A service for each setting of each server, with `$A` as the value.
fn services() -> Vec<String> {
    let mut services = Vec::new();
    for directive in directives(Engine::Redis) {
        services.push(format!("image: redis:8.0\n    command: --{} $A", directive.name));
    }
    for directive in sentinel::directives(Engine::Redis) {
        let options = format!("--sentinel monitor m 10.0.0.1 6379 2 --sentinel {} m $A", directive.name);
        services
            .push(format!("image: redis:8.0\n    command: sh -c 'touch /s; redis-sentinel /s {options}'"));
    }
    for option in memcached::options() {
        services.push(format!("image: memcached:1.6.38\n    command: memcached -o {}=$A", option.name));
    }
    services
}

/// This also rules out that a message shows a part of a secret, its length, or something computed from it.
#[test]
fn another_secret_gives_the_same_output() {
    let mut services = sample(services(), 8);
    // Here the secret is used as a directive's name. Messages repeat names without checking whether they are secret.
    services.push("image: redis:8.0\n    command: --sentinel $A".to_owned());
    for service in &services {
        let one = check_and_import_output(&compose_stack(service, &CANARY.marker()));
        let other = check_and_import_output(&compose_stack(service, "xq9-zzt"));
        assert_eq!(find_leak(one.as_bytes(), &[CANARY]), None, "{service}\n{one}");
        assert_eq!(one, other, "{service}");
    }
}

#[test]
fn a_size_or_keyword_from_an_env_file_reads_as_if_it_were_written_out() {
    for (command, value) in [
        ("--maxmemory $A", "2gb"),
        ("--maxmemory $A", "1.5gb"),
        ("--maxmemory $A", "2147483648"),
        ("--appendonly yes --appendfsync $A", "always"),
        ("--hz $A", "9999"),
        ("--port $A", "77777"),
        ("redis-server $A", "--maxmemroy 1gb --tcp-keepalive 0"),
    ] {
        let service = |command: &str| format!("image: redis:7.4\n    command: {command}");
        let written_out = finding_titles(&compose_stack(&service(&command.replace("$A", value)), ""));
        assert!(!written_out.is_empty(), "{command}");
        assert_eq!(finding_titles(&compose_stack(&service(command), value)), written_out);
    }
}

/// The rules that fire for a pod whose configuration file is in an object of this kind.
fn rules_in_pod(kind: &str, config: &str) -> BTreeSet<&'static str> {
    let (volume, field) = match kind {
        "Secret" => ("secret: {secretName: c}", "stringData"),
        _ => ("configMap: {name: c}", "data"),
    };
    let manifests = format!(
        "apiVersion: v1\nkind: Pod\nmetadata: {{name: kv}}\nspec:\n  volumes: [{{name: c, {volume}}}]\n  \
         containers: [{{name: kv, image: 'redis:7.0', args: [/c/redis.conf], volumeMounts: [{{name: c, mountPath: /c}}]}}]\n\
         ---\napiVersion: v1\nkind: {kind}\nmetadata: {{name: c}}\n{field}:\n  redis.conf: {}\n",
        serde_json::Value::from(config)
    );
    let checked = check(&Stack::from_memory(&[("pod.yaml", &manifests)]));
    checked.diagnostics.iter().map(|finding| finding.rule.name).collect()
}

fn configuration_in_a_secret_has_the_same_findings(corpus: &Corpus) {
    const HIDDEN_PLACEHOLDER: &str =
        "`bind %my_ip%` is a valid line, and rules never see the free text of a Secret: it may be a password";
    assert_eq!(rules_in_pod("Secret", "port ${PORT}\n"), rules_in_pod("ConfigMap", "port ${PORT}\n"));
    assert!(rules_in_pod("ConfigMap", "hz 1\n").contains("low-hz"), "the pod does not read its file");
    let mut inputs = existing_files();
    inputs.retain(|input| input.path.extension() == Some("conf".as_ref()));
    inputs.extend(sample(corpus_files(corpus, &["redis"]), 4));
    let exceptions = [
        Exception {
            input: "corpus/redis/099.conf",
            why: "all lines of a Secret share one location, so the errors about two missing files become one",
        },
        Exception { input: "corpus/redis/208.conf", why: HIDDEN_PLACEHOLDER },
        Exception { input: "corpus/redis/209.conf", why: HIDDEN_PLACEHOLDER },
    ];
    assert_partial_law(50, &inputs, &exceptions, |input| {
        let text = input.text();
        if ConfigKind::detect(Path::new(&input.name), &text) != Some(ConfigKind::Server) {
            return None;
        }
        // Drop the comments: in a Secret they cannot silence a rule, and they take most of the test's time.
        let lines: Vec<&str> = text.lines().filter(|line| !line.trim_start().starts_with('#')).collect();
        let config = lines.join("\n") + "\n";
        let open = rules_in_pod("ConfigMap", &config);
        let secret = rules_in_pod("Secret", &config);
        let mut violations = Vec::new();
        if open != secret {
            violations.push(format!("in a ConfigMap {open:?}, in a Secret {secret:?}"));
        }
        Some(violations)
    });
}

corpus_tests!(configuration_in_a_secret_has_the_same_findings);

/// Many messages quote strings from the spec, and no message looks for passwords itself. This puts a password into each
/// string in turn.
#[test]
fn a_password_in_any_string_of_a_spec_is_not_shown() {
    assert_law(&sample(generated_specs(), 16), &[], |input| {
        let text = input.text();
        let quotes: Vec<usize> = text.match_indices('"').map(|(index, _)| index).collect();
        let mut leaks = Vec::new();
        // Each pair of quotes encloses one string, whose content is replaced.
        for (number, &[open, close]) in quotes.as_chunks().0.iter().enumerate() {
            // A password is recognized by what comes before it: a directive, or the `>` of an ACL rule.
            let prefix = ["requirepass ", "on >"][number % 2];
            let spec = format!("{}{prefix}{}{}", &text[..=open], CANARY.marker(), &text[close..]);
            let output = findings(&compile_example(&spec, &[]));
            if find_leak(output.as_bytes(), &[CANARY]).is_some() {
                leaks.push(output);
            }
        }
        leaks
    });
}

/// The output and the addresses for a container whose Compose `key` uses the same variable as `--requirepass`.
fn output_with_password_in(key: &str, password: &str) -> String {
    let compose = format!(
        "services:\n  kv:\n    image: redis:7.4\n    {key}\n    command: --maxmemory 1gb --requirepass $KV_PASSWORD\n  \
         copy:\n    image: redis:7.4\n    command: --replicaof kv 6380\n"
    );
    let env_file = format!("KV_PASSWORD={password}\n");
    let stack = Stack::from_memory(&[("compose.yaml", &compose), (".env", &env_file)]);
    let addresses: Vec<_> = stack.servers.iter().map(|server| &server.addresses).collect();
    format!("{}{addresses:?}", check_and_import_output(&stack))
}

#[test]
fn a_numeric_password_is_not_shown_as_a_fact_about_a_container() {
    for (key, numbers) in [
        ("mem_limit: $KV_PASSWORD", ["47110815", "73313371"]),
        ("deploy: {resources: {limits: {memory: '${KV_PASSWORD}k'}}}", ["47118", "73313"]),
        ("hostname: $KV_PASSWORD", ["47118", "47119"]),
        ("ports: ['$KV_PASSWORD:6379']", ["47118", "47119"]),
        ("ulimits: {nofile: $KV_PASSWORD}", ["4711", "7331"]),
    ] {
        let [one, other] = numbers.map(|password| output_with_password_in(key, password));
        assert_eq!(one, other, "{key}");
    }
}
