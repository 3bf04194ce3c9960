//! If the failing example of a rule is started as real servers, `analyze` reports that rule, both with the spec and with
//! only the servers' URLs. The same holds for every finding of the specs among the examples and the cases.
//!
//! `tests/offline/laws/own_output.rs` has the same law for the rendered files, and `import.rs` there for examples that are
//! files to begin with.
//!
//! Each rule's page in `docs/rules` has a failing example: a spec that the rule reports. A rule also declares the
//! facts that it needs, and only runs on an input that provides them.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use cachewright::compile_file;
use cachewright_diagnostic::{Enabled, Fact, Facts, Rule};
use cachewright_lint::example::Example;
use cachewright_model::Knowledge;
use cachewright_test_servers::files::{repo_path, tree};
use cachewright_test_servers::servers::{Engine, Servers};
use serde_json::Value;

use crate::support::cli::capture;
use crate::support::examples::spec_with_warning;
use crate::support::local_dir::LocalDir;

/// The facts that running servers show. A rule that needs other facts does not apply to them.
fn facts_of_running_servers() -> Facts {
    Knowledge::OF_ONE_SERVER.with(Facts::of(&[Fact::Roles, Fact::Replicas, Fact::Links]))
}

/// The examples that never get to run, and why.
const NOT_STARTED: &[(&[&str], &str)] = &[
    (&["low-conn-limit"], "the server exits at once"),
    (
        &[
            "impossible-writes",
            "maxmemory-too-small",
            "peers-lack-permissions",
            "peers-locked-out",
            "low-maxclients",
        ],
        "`up` waits for a set that works; `analyze::judge` and `analyze::one_url` have such faults",
    ),
];

/// The examples whose finding running servers do not have, and why.
const NOT_FOUND: &[(&[&str], &str)] = &[
    (
        &[
            "clients-locked-out",
            "memcached-on-all-interfaces",
            "no-keepalive",
            "open-sentinels",
            "open-server",
            "open-udp",
            "open-user",
            "plaintext-links",
            "public-plaintext",
            "unlocked-commands",
            "unreachable-bind",
        ],
        "it only matters if other hosts can connect, and `up` listens on loopback",
    ),
    (
        &[
            "ignored-requirepass",
            "log-file-called-stdout",
            "replica-lacks-module",
            "shared-file",
            "unexpanded-placeholder",
        ],
        "`up` chooses the paths",
    ),
    (&["unknown-lint"], "only the spec has `[lints]`"),
    (&["data-not-saved"], "only the spec has the purpose"),
    (
        &["ignored-directive", "invisible-character", "reinterpreted-value"],
        "a server reports the value that it parsed, not the line as written",
    ),
    (&["unverified-on-platform"], "it is about a managed service"),
    (&["nothing-expires"], "`up` adds an admin, who may set a TTL"),
    (&["stats-settings-crash", "storage-without-path"], "memcached does not show the option"),
    (&["majority-in-one-place", "too-many-workers"], "only the spec has the hosts"),
    (&["replica-buffer-too-small", "short-backlog"], "only the spec has the write rate"),
    (
        &["pools-exceed-maxclients", "readable-password", "unsafe-for-library", "unsupported-by-library"],
        "only the spec says who logs in as a user",
    ),
    (
        &["required-command-renamed"],
        "no server shows its `rename-command`, and `check` has judged those of a spec",
    ),
];

/// Why the rule is in this list of exceptions. `None` if it is not.
fn exception_reason(exceptions: &[(&[&str], &'static str)], rule: &Rule) -> Option<&'static str> {
    exceptions.iter().find(|(names, _)| names.contains(&rule.name)).map(|(_, why)| *why)
}

const ANALYZE: &str = "analyze --format=json --for=100ms";

/// This line is left out of an example. All URLs share one login, so `analyze` could not read its sentinels.
const SENTINEL_PASSWORD: &str = "config.requirepass.env = \"SENTINEL_CLIENT_PASSWORD\"\n";

/// The rules that `analyze` reports for the same servers, given to it in two ways.
struct Findings {
    with_spec: BTreeSet<String>,
    with_urls: BTreeSet<String>,
}

/// Starts the servers of a spec with `up`, and analyzes them. The error is what `up` printed.
fn findings(dir: &LocalDir, spec: &Path) -> Result<Findings, String> {
    let up = capture(command(dir, "up").arg(spec));
    if up.code != Some(0) {
        return Err(up.combined_output());
    }
    let started = started(&up.out);
    Ok(Findings {
        with_spec: reported_rules(command(dir, ANALYZE).arg(spec).arg("--local")),
        with_urls: started
            .iter()
            .flat_map(|own| reported_rules(&mut analyze_by_url(dir, own, &started)))
            .collect(),
    })
}

fn command(dir: &LocalDir, line: &str) -> Command {
    let mut command = dir.cachewright(Servers::get(Engine::Redis, "7.2"));
    command.args(line.split(' ')).env("CACHEWRIGHT_SERVERS", repo_path(".servers"));
    command
}

/// A deployment as `up` lists it: `NAME: ADDRESS…`, and below that, `REDISCLI_AUTH=$(cat FILE) redis-cli … --user NAME`.
struct Started<'o> {
    addresses: &'o str,
    /// Empty for memcached.
    client: &'o str,
}

impl Started<'_> {
    fn scheme(&self) -> &'static str {
        match self.client {
            "" => "memcached",
            client if client.contains(" --tls ") => "rediss",
            _ => "redis",
        }
    }
}

fn started(up_output: &str) -> Vec<Started<'_>> {
    let paragraphs = up_output.split("\n\n").filter_map(|paragraph| {
        let (first, rest) = paragraph.split_once('\n').unwrap_or((paragraph, ""));
        let addresses = first.split_once(": ").filter(|(_, addresses)| addresses.starts_with("127."))?.1;
        let client = rest.lines().find(|line| line.contains("-cli -h ")).unwrap_or_default().trim();
        Some(Started { addresses, client })
    });
    let started: Vec<_> = paragraphs.collect();
    assert!(!started.is_empty(), "{up_output}");
    started
}

/// An `analyze` command without the spec: it gets the login of one deployment, and a URL for each node that speaks the
/// same protocol.
fn analyze_by_url(dir: &LocalDir, own: &Started<'_>, all: &[Started<'_>]) -> Command {
    let mut analyze = command(dir, ANALYZE);
    let scheme = own.scheme();
    let client = own.client;
    for address in
        all.iter().filter(|other| other.scheme() == scheme).flat_map(|other| other.addresses.split(' '))
    {
        analyze.arg(format!("--url={scheme}://{address}"));
    }

    if let Some((file, _)) = client.strip_prefix("REDISCLI_AUTH=$(cat ").and_then(|rest| rest.split_once(')'))
    {
        analyze.env("REDISCLI_AUTH", std::fs::read_to_string(file).unwrap());
    }
    let words: Vec<&str> = client.split_whitespace().collect();
    for option_and_value in words.windows(2) {
        if ["--user", "--cacert", "--cert", "--key"].contains(&option_and_value[0]) {
            analyze.args(option_and_value);
        }
    }
    if scheme == "rediss" {
        analyze.arg("--no-verify-name");
    }
    analyze
}

/// Runs `analyze`, and returns the rules of its problems and recommendations.
fn reported_rules(analyze: &mut Command) -> BTreeSet<String> {
    let run = capture(analyze);
    let report: Value = serde_json::from_str(&run.out).unwrap_or_else(|_| panic!("{}\n{analyze:?}", run.err));
    let mut rules = BTreeSet::new();
    for deployment in list(&report["deployments"]) {
        for finding in list(&deployment["problems"]).chain(list(&deployment["recommendations"])) {
            rules.insert(finding["rule"].as_str().unwrap().to_owned());
        }
    }
    rules
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

#[test]
#[ignore = "needs servers and minutes: run scripts/test --faults --long"]
fn heavy_long_run_the_servers_of_a_rule_s_example_have_its_finding() {
    // A spec adds what the deployment is meant for. Rules that need this fact cannot report anything with URLs alone.
    let with_spec = facts_of_running_servers().with(Facts::of(&[Fact::Intent]));
    let mut failures = Vec::new();
    for rule in Rule::offline().filter(|rule| rule.enabled == Enabled::ByDefault && rule.applies(with_spec)) {
        let example = Example::failing(rule);
        if !example.is_spec() || !example.layers.is_empty() || exception_reason(NOT_STARTED, rule).is_some() {
            continue;
        }
        let spec = spec_with_warning(&example, rule).replace(SENTINEL_PASSWORD, "");
        let dir = LocalDir::new("shop");
        std::fs::write(dir.path().join("shop.toml"), &spec).unwrap();
        let found = findings(&dir, Path::new("shop.toml")).unwrap_or_else(|up| panic!("{up}\n{spec}"));
        let is_found_with_spec = found.with_spec.contains(rule.name);
        let is_found_with_urls = found.with_urls.contains(rule.name);
        println!("{}: with the spec {is_found_with_spec}, with URLs {is_found_with_urls}", rule.name);
        let is_found =
            is_found_with_spec && (is_found_with_urls || !rule.applies(facts_of_running_servers()));
        match exception_reason(NOT_FOUND, rule) {
            Some(why) if is_found => {
                failures.push(format!("{} is no longer an exception ({why})", rule.name));
            }
            None if !is_found => failures.push(format!("{} is not found", rule.name)),
            _ => {}
        }
    }
    assert_eq!(failures, [""; 0]);
}

/// The rules that only the servers under `up` break, and why.
const ONLY_RUNNING: &[(&[&str], &str)] = &[
    (&["vulnerable-version"], "a spec need not name the patch release"),
    (&["partly-checked"], "all URLs share one login"),
];

#[test]
#[ignore = "needs servers and minutes: run scripts/test --faults --long"]
fn heavy_long_run_the_servers_of_each_example_and_case_have_the_findings_of_their_spec() {
    let mut failures = Vec::new();
    let mut judged = 0;
    for root in ["examples", "tests/data/cases"].map(repo_path) {
        for (path, bytes) in tree(&root) {
            if !String::from_utf8_lossy(&bytes).lines().any(|line| line == "format = 1") {
                continue;
            }
            let spec = root.join(&path);
            let compiled = compile_file(&spec);
            let checked: BTreeSet<&str> =
                compiled.diagnostics.iter().map(|finding| finding.rule.name).collect();
            // `up` waits for a set that works. The test above has the examples of errors.
            if compiled.diagnostics.has_errors() {
                continue;
            }
            let Some(model) = compiled.checked_model() else { continue };
            let found = match findings(&LocalDir::new(&model.name), &spec) {
                Ok(found) => found,
                Err(up) => {
                    println!("{}: not started: {up}", path.display());
                    continue;
                }
            };
            judged += 1;
            for rule in Rule::offline().filter(|rule| rule.applies(facts_of_running_servers())) {
                let is_failure = match (checked.contains(rule.name), found.with_urls.contains(rule.name)) {
                    // A server does not list an ACL rule that a later one has undone.
                    (true, false) => {
                        exception_reason(NOT_FOUND, rule).is_none() && rule.name != "overridden-acl-rule"
                    }
                    (false, true) => exception_reason(ONLY_RUNNING, rule).is_none(),
                    _ => false,
                };
                if is_failure {
                    let side = if checked.contains(rule.name) { "the spec" } else { "the URLs" };
                    failures.push(format!("{}: only {side} has {}", path.display(), rule.name));
                }
            }
        }
    }
    println!("judged {judged} specs");
    assert_eq!(failures, [""; 0]);
    assert!(judged >= 20, "only {judged} specs were started");
}
