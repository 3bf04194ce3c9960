//! The failing example of a rule has its finding when it runs: in `analyze` with the spec, and with URLs.
//!
//! `tests/offline/laws/own_output.rs` has the same law for the rendered files, and `import.rs` there for examples that are
//! files to begin with.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Enabled, Fact, Facts, Rule};
use cachewright_lint::example::Example;
use cachewright_model::Knowledge;
use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::servers::{Engine, Servers};
use serde_json::Value;

use crate::support::cli::capture;
use crate::support::local_dir::LocalDir;

/// What running servers show. A rule that needs more is not about them.
fn of_running_servers() -> Facts {
    Knowledge::OF_ONE_SERVER.with(Facts::of(&[Fact::Roles, Fact::Replicas, Fact::Links]))
}

/// The examples that never get to run, and why.
const NOT_STARTED: &[(&[&str], &str)] = &[
    (&["no-free-connection"], "the server exits at once"),
    (
        &[
            "impossible-writes",
            "maxmemory-too-small",
            "peers-lack-rights",
            "peers-locked-out",
            "too-few-clients",
        ],
        "`up` waits for a set that works; `analyze::judge` and `analyze::one_url` have such faults",
    ),
];

/// The examples whose finding running servers do not have, and why.
const NOT_FOUND: &[(&[&str], &str)] = &[
    (
        &[
            "clients-locked-out",
            "memcached-everywhere",
            "no-keepalive",
            "open-server",
            "open-udp",
            "open-user",
            "plain-links",
            "plain-text-in-public",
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
    (&["data-not-saved"], "only the spec has the purpose"),
    (
        &["ignored-directive", "reinterpreted-value"],
        "a server shows what it has made of a line, and not the line",
    ),
    (&["unverified-on-platform"], "it is about a managed service"),
    (&["nothing-expires"], "`up` adds an admin, who may set a TTL"),
    (
        &["crashing-statistics", "fixed-hash-table", "storage-without-path"],
        "memcached does not show the option",
    ),
    (&["majority-in-one-place", "too-many-workers"], "only the spec has the hosts"),
    (&["replica-buffer-too-small", "short-backlog"], "only the spec has the write rate"),
    (
        &["pools-exceed-maxclients", "readable-password", "unfit-for-library", "unsupported-by-library"],
        "only the spec says who logs in as a user",
    ),
    (&["renamed-for-peers"], "no server shows its `rename-command`, and `check` has judged those of a spec"),
];

fn reason(exceptions: &[(&[&str], &'static str)], rule: &Rule) -> Option<&'static str> {
    exceptions.iter().find(|(names, _)| names.contains(&rule.name)).map(|(_, why)| *why)
}

/// The rules that `analyze` reports for the servers of a spec: with that spec, and with their URLs.
fn findings(spec: &str) -> [BTreeSet<String>; 2] {
    let dir = LocalDir::new("shop");
    std::fs::write(dir.path().join("shop.toml"), spec).unwrap();
    let command = |line: &str| {
        let mut command = dir.cachewright(Servers::get(Engine::Redis, "7.2"));
        command.args(line.split(' ')).env("CACHEWRIGHT_SERVERS", repo_path(".servers"));
        command
    };
    let up = capture(&mut command("up shop.toml"));
    assert_eq!(up.code, Some(0), "{}\n{spec}", up.combined_output());

    let analyze = "analyze --format=json --for=100ms --without-napi-ids";
    let mut by_url = command(analyze);
    let drift = capture(&mut command("drift shop.toml --local --format=json --without-napi-ids"));
    let scheme = match (spec.contains("[memcached."), up.out.contains(" --tls ")) {
        (true, _) => "memcached",
        (false, true) => "rediss",
        (false, false) => "redis",
    };
    for node in list(&serde_json::from_str::<Value>(&drift.out).unwrap()["nodes"]) {
        by_url.arg(format!("--url={scheme}://{}", node["address"].as_str().unwrap()));
    }
    // `up` prints the command line of a client: `REDISCLI_AUTH=$(cat FILE) redis-cli … --user NAME`.
    let client = up.out.lines().find(|line| line.contains("-cli -h ")).unwrap_or_default().trim();
    if let Some((file, _)) = client.strip_prefix("REDISCLI_AUTH=$(cat ").and_then(|rest| rest.split_once(')'))
    {
        by_url.env("REDISCLI_AUTH", std::fs::read_to_string(file).unwrap());
    }
    let words: Vec<&str> = client.split_whitespace().collect();
    let options =
        words.windows(2).filter(|pair| ["--user", "--cacert", "--cert", "--key"].contains(&pair[0]));
    by_url.args(options.flatten()).args((scheme == "rediss").then_some("--no-verify-name"));
    [command(&format!("{analyze} shop.toml --local")), by_url].map(|mut command| {
        let run = capture(&mut command);
        let report: Value = serde_json::from_str(&run.out).unwrap_or_else(|_| panic!("{}\n{spec}", run.err));
        let all = list(&report["deployments"])
            .flat_map(|set| list(&set["problems"]).chain(list(&set["recommendations"])));
        all.map(|finding| finding["rule"].as_str().unwrap().to_owned()).collect()
    })
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

#[test]
#[ignore = "needs servers and minutes: run scripts/test --faults --long"]
fn heavy_long_run_the_servers_of_a_rule_s_example_have_its_finding() {
    let with_spec = of_running_servers().with(Facts::of(&[Fact::Intent]));
    let mut failures = Vec::new();
    for rule in Rule::offline().filter(|rule| rule.enabled == Enabled::ByDefault && rule.applies(with_spec)) {
        let example = Example::failing(rule);
        if !example.is_spec() || !example.layers.is_empty() || reason(NOT_STARTED, rule).is_some() {
            continue;
        }
        let [is_in_spec, is_by_url] =
            findings(&example.spec_with_warning(rule)).map(|rules| rules.contains(rule.name));
        println!("{}: with the spec {is_in_spec}, with URLs {is_by_url}", rule.name);
        let is_found = is_in_spec && (is_by_url || !rule.applies(of_running_servers()));
        match reason(NOT_FOUND, rule) {
            Some(why) if is_found => {
                failures.push(format!("{} is no longer an exception ({why})", rule.name));
            }
            None if !is_found => failures.push(format!("{} is not found", rule.name)),
            _ => {}
        }
    }
    assert_eq!(failures, [""; 0]);
}
