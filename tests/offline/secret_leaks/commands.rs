//! Checks the output and files of every command while the secrets of a spec are available.
//!
//! A [`CanarySpec`] is a `spec.toml` with a made-up secret, called a canary, at every key that can hold one. `plain`,
//! `whole` and so on are its deployments, `h1` and `h2` its hosts, and `S1`, `S2` and so on the variables of its
//! secrets.

use super::specs::CanarySpec;
use super::tree;
use crate::support::canary::find_leak;
use crate::support::cli::{MOST_VERBOSE, cachewright};

/// Runs a command in the directory of a spec, checks its output for leaks, and returns its exit code.
#[track_caller]
pub(crate) fn run(canary_spec: &CanarySpec, args: &[&str]) -> Option<i32> {
    let mut command = cachewright();
    command.arg(MOST_VERBOSE);
    canary_spec.set_env(&mut command);
    let output = command.current_dir(canary_spec.dir.path()).args(args).output().unwrap();
    for (stream, bytes) in [("output", &output.stdout), ("errors", &output.stderr)] {
        if let Some(leak) = find_leak(bytes, &canary_spec.canaries) {
            panic!("{args:?} shows {leak} in its {stream}:\n{}", String::from_utf8_lossy(bytes));
        }
    }
    output.status.code()
}

fn assert_no_leak_in_files(canary_spec: &CanarySpec) {
    let files = tree(canary_spec.dir.path());
    // `secrets` holds the files that the spec reads its secrets from.
    let written = files.iter().filter(|(path, _)| !path.starts_with("secrets"));
    for (path, bytes) in written {
        assert_eq!(find_leak(bytes, &canary_spec.canaries), None, "{}", path.display());
    }
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn check_and_render_leak_no_secret_for_any_version() {
    for canary_spec in CanarySpec::for_all_versions() {
        assert_eq!(run(&canary_spec, &["check", "spec.toml", "--format", "json"]), Some(0));
        assert_eq!(run(&canary_spec, &["render", "spec.toml", "-o", "out"]), Some(0));
        assert!(canary_spec.dir.path().join("out/whole/h1/users.acl").exists());
        assert_no_leak_in_files(&canary_spec);
    }
}

/// Arguments and the expected exit code. They run in this order in one directory, so some read what earlier ones wrote.
const INVOCATIONS: &[(&[&str], i32)] = &[
    (&["check", "spec.toml"], 0),
    (&["diff", "spec.toml", "spec.toml"], 0),
    (&["check", "spec.toml", "--color", "always", "--deny", "warnings"], 0),
    (&["render", "spec.toml", "-o", "out"], 0),
    (&["render", "spec.toml", "-o", "out", "--check", "--color", "always"], 0),
    (&["render", "spec.toml", "-o", "hosts", "--layout", "host"], 0),
    (&["render", "spec.toml", "-o", "out", "--layout", "host", "--check"], 1),
    (&["render", "spec.toml", "-o", "secret", "--with-secrets"], 0),
    // Exits with 1: `import` assigns the ACL file to the sentinel, and a spec cannot declare users for sentinels.
    (&["import", "secret/sentinels-whole/h1/sentinel.conf", "secret/whole/h1/users.acl", "--report"], 1),
    (&["check", "secret/sentinels-whole/h1/sentinel.conf", "secret/whole/h1/users.acl"], 0),
    (&["render", "spec.toml", "whole/h1/users.acl"], 0),
    (&["render", "spec.toml", "sentinels-whole/h1/sentinel.conf"], 0),
    (&["render", "spec.toml", "scripts/start.sh"], 0),
    (&["render", "spec.toml", "manifest.json"], 0),
    (&["render", "spec.toml", "no-such-file", "--with-secrets"], 2),
    // There are no servers to ask here; tests/servers/drift looks for secrets with real servers.
    (&["drift", "spec.toml", "--connect-timeout", "50ms"], 3),
    (&["drift", "spec.toml", "@h1", "--connect-timeout", "50ms", "--format", "json"], 3),
    (&["analyze", "spec.toml", "--connect-timeout", "50ms", "--for", "100ms"], 3),
    (&["plan", "spec.toml", "--no-ssh", "--connect-timeout", "50ms"], 3),
    (&["apply", "spec.toml", "--no-ssh", "--connect-timeout", "50ms", "--wait", "1ms"], 3),
    (&["failover", "spec.toml", "whole", "--no-ssh", "--connect-timeout", "50ms"], 3),
    (&["restore", "spec.toml", "whole", "--from", "dump.rdb", "--no-ssh", "--connect-timeout", "50ms"], 1),
    (&["upgrade", "spec.toml", "--to", "8.0"], 1),
    (&["design", "session"], 0),
    (&["graph", "spec.toml"], 0),
    (&["mcp", "--live", "spec.toml"], 2),
    (&["explain", "spec.toml", "no-such-node"], 2),
    (&["explain", "spec.toml", "whole/h2", "--format", "json"], 0),
    (&["explain"], 0),
    (&["explain", "literal-secret"], 0),
    (&["explain", "--engine", "redis"], 0),
    (&["explain", "requirepass"], 0),
    (&["explain", "auth-pass", "--color", "always"], 0),
    (&["learn", "--url", "127.0.0.1:1"], 3),
    (&["place", "spec.toml"], 2),
    (&["place", "spec.toml", "-o", "pins.toml"], 2),
    (&["init", "cluster", "-o", "-"], 0),
    (&["init", "sentinel", "-o", "new.toml"], 0),
    (&["schema", "-o", "schema.json"], 0),
    (&["man"], 0),
    (&["man", "-o", "man"], 0),
    (&["completions", "bash"], 0),
    (&["--help"], 0),
];

#[test]
#[ignore = "is slow: run scripts/test"]
fn no_command_shows_a_secret() {
    for canary_spec in CanarySpec::for_newest_versions() {
        for &(args, code) in INVOCATIONS {
            assert_eq!(run(&canary_spec, args), Some(code), "{args:?}");
        }
        // `render --with-secrets` wrote this directory, so it is meant to contain secrets. The module `with_secrets`
        // checks it.
        std::fs::remove_dir_all(canary_spec.dir.path().join("secret")).unwrap();
        assert_no_leak_in_files(&canary_spec);
        for node in [
            "plain/h1",
            "profiled/h1",
            "noded/h1",
            "whole/h2",
            "named/h2",
            "sentinels-whole/h1",
            "sentinels-named/h1",
        ] {
            assert_eq!(run(&canary_spec, &["explain", "spec.toml", node]), Some(0), "{node}");
            for directive in ["requirepass", "tls-key-file-pass", "auth-pass"] {
                // Only sentinels have `auth-pass`, and the deployment that has it as a key.
                let has_auth_pass = node.starts_with("sentinels-") || node == "named/h2";
                let code = if directive == "auth-pass" && !has_auth_pass { 2 } else { 0 };
                let args = ["explain", "spec.toml", node, directive];
                assert_eq!(run(&canary_spec, &args), Some(code), "{args:?}");
            }
        }
    }
}

#[test]
fn invocations_cover_every_command() {
    let mut names = crate::generated_cli::COMMANDS.to_vec();
    // These start and stop servers, so tests/servers/apply checks them.
    names.retain(|name| !["up", "down"].contains(name));
    for name in names {
        assert!(INVOCATIONS.iter().any(|(args, _)| args[0] == name), "{name}");
    }
}

/// Errors about a secret that is missing or invalid show its reference.
#[test]
fn errors_show_references() {
    for canary_spec in CanarySpec::for_newest_versions() {
        let mut command = cachewright();
        command.arg(MOST_VERBOSE);
        canary_spec.set_env(&mut command);
        // The first secret is missing, and the second has a line break.
        command.env_remove("S1").env("S2", "c4n4ry\nb1rd").current_dir(canary_spec.dir.path());
        let output = command.args(["render", "spec.toml", "-o", "out", "--with-secrets"]).output().unwrap();
        let printed = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{printed}");
        assert!(printed.contains("the secret env:S1 for"), "{printed}");
        assert_eq!(find_leak(printed.as_bytes(), &canary_spec.canaries), None, "{printed}");
        assert!(!canary_spec.dir.path().join("out").exists());
    }
}
