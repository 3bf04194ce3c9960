//! `cachewright upgrade` on the command line.

use std::path::Path;
use std::process::Output;

use cachewright_test_servers::files::temp_dir_with;

use crate::support::cli::{cachewright, run_in};

const SPEC: &str = r#"format = 1
name = "shop"

[hosts]
a = { address = "10.0.1.11", zone = "a" }
b = { address = "10.0.2.11", zone = "b" }
c = { address = "10.0.3.11", zone = "c" }

[sentinels.main]
version = "7.0"
engine = "redis"
hosts = ["a", "b", "c"]

[redis.sessions]
version = "7.0"            # until the next maintenance window
topology = "sentinel"
sentinel = { set = "main", quorum = 2 }
initial-primary = "a"
replicas = ["b"]
replication = { password = { env = "PASSWORD" } }
config.hash-max-ziplist-value = 64
config.appendonly = true

[redis.catalog]
version = "7.0"
topology = "cluster"
port = 7000
hosts = ["a", "b", "c"]
shards = 3
replicas = 1
replication = { password = { env = "PASSWORD" } }
"#;

fn upgrade(dir: &Path, args: &[&str]) -> Output {
    let mut command = cachewright();
    command.current_dir(dir).args(["upgrade", "shop.toml"]).args(args).output().unwrap()
}

fn spec_dir(spec: &str) -> tempfile::TempDir {
    temp_dir_with(&[("shop.toml", spec)])
}

/// The exit code, standard error and output as one text.
fn transcript(dir: &Path, args: &[&str]) -> String {
    crate::support::cli::transcript(dir, &[&["upgrade", "shop.toml"], args].concat())
}

/// `--write` only changes engines and versions, so the way back restores the spec byte for byte.
#[test]
fn to_another_product_and_back() {
    let dir = spec_dir(SPEC);
    insta::assert_snapshot!(transcript(dir.path(), &["--to", "valkey-8.1", "--write"]));
    let written = std::fs::read_to_string(dir.path().join("shop.toml")).unwrap();
    let valkey =
        SPEC.replace("7.0\"", "8.1\"").replace("[redis.", "[valkey.").replace("\"redis\"", "\"valkey\"");
    assert_eq!(written, valkey);
    upgrade(dir.path(), &["--to", "redis-7.0", "--write"]);
    assert_eq!(std::fs::read_to_string(dir.path().join("shop.toml")).unwrap(), SPEC);
}

#[test]
fn only_selected_deployments_are_upgraded() {
    let dir = spec_dir(SPEC);
    let output = upgrade(dir.path(), &["sentinels-main", "--to", "7.2.6", "--write", "--exit-zero"]);
    assert_eq!(output.status.code(), Some(0));
    let written = std::fs::read_to_string(dir.path().join("shop.toml")).unwrap();
    assert_eq!(written, SPEC.replacen("7.0", "7.2.6", 1));
    let again = upgrade(dir.path(), &["sentinels-main", "--to", "7.2.6"]);
    assert_eq!((again.status.code(), again.stdout.as_slice()), (Some(0), &b"no server changes\n"[..]));
}

#[test]
fn wrong_names_and_versions() {
    let dir = spec_dir(SPEC);
    let errors: Vec<String> =
        [&["--to", "9.1"][..], &["--to", "8"], &["--to", "1.6"], &["x", "--to", "8.12"]]
            .iter()
            .map(|args| transcript(dir.path(), args))
            .collect();
    insta::assert_snapshot!(errors.join("\n"));
}

/// Removed, renamed and new settings: safe fixes are written, the rest is reported.
#[test]
fn settings_that_the_new_version_lacks() {
    let spec =
        SPEC.replace("hash-max-ziplist-value", "gopher-enabled = false\nconfig.hash-max-ziplist-value");
    let dir = spec_dir(&spec.replace("7.0", "6.2"));
    insta::assert_snapshot!(transcript(dir.path(), &["--to", "8.0", "--write"]));
    insta::assert_snapshot!(std::fs::read_to_string(dir.path().join("shop.toml")).unwrap());
}

/// Users without a spec get the same answer for the file of a server.
#[test]
fn a_configuration_file_needs_no_spec() {
    let dir = tempfile::tempdir().unwrap();
    let conf = "requirepass first-secret\nio-threads 4\nio-threads-do-reads yes\nsave \"\"\n\
                user app on >second-secret ~* +@all\n";
    std::fs::write(dir.path().join("redis.conf"), conf).unwrap();
    // A file does not say which version runs it, so `upgrade` asks for `--version`.
    let unnamed = run_in(dir.path(), &["upgrade", "redis.conf", "--to", "8.12"]).combined_output();
    assert!(unnamed.contains("--version 7.2"), "{unnamed}");

    let found =
        run_in(dir.path(), &["upgrade", "redis.conf", "--version", "6.2", "--to", "8.12"]).combined_output();
    let expected = [
        "Redis 8.12 accepts `io-threads-do-reads` and ignores it",
        "to keep it: `acl-pubsub-default allchannels`",
        "restarts empty",
        "`locale-collate`",
        "restart; worst risk: lockout",
    ];
    for line in expected {
        assert!(found.contains(line), "{line}\n{found}");
    }
    assert!(!found.contains("secret"), "{found}");
}

#[test]
fn a_downgrade_suggests_no_permissions_that_a_user_did_not_have() {
    let users = "users.default = { password = { env = \"PASSWORD\" }, rules = \"~* +@all -@dangerous\" }\n";
    let text = transcript(spec_dir(&format!("{SPEC}{users}")).path(), &["catalog", "--to", "6.2"]);
    // The user may run `ACL WHOAMI`, but no dangerous command. So the advice must not add all of `ACL` or `CONFIG`.
    assert!(!text.contains("+acl ") && !text.contains("+config"), "{text}");
    insta::assert_snapshot!(text);
}
