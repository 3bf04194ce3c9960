//! start.sh must not use or damage files and environment variables that are not its own.
//!
//! `StartScript` renders a spec and runs the start.sh of one node, with `DATA` replaced by a temporary directory. Its
//! `prepare` expects success, `assert_fails` expects a refusal, and `roll_out` installs the files of another spec.

use std::path::Path;

use super::script::{StartScript, dir_contents, shells};
use super::testbed::write;

/// Two servers with users and, depending on `TLS`, a TLS port for replication.
const SPEC: &str = r#"
format = 1
name = "test"
[hosts]
a = { address = "10.0.0.1" }
b = { address = "10.0.0.2" }
[redis.cache]
version = "7.0"
topology = "replicated"
initial-primary = "a"
replicas = ["b"]
survives = "nothing"
data-dir = "DATA"
TLS
[redis.cache.config]
timeout = 1
[redis.cache.users.default]
password = [{ env = "PASSWORD" }]
rules = "~* +@all"
"#;

fn spec(tls: &str) -> String {
    SPEC.replace("TLS", tls)
}

/// The start.sh of node `b`, without TLS.
fn replica(shell: &[&'static str]) -> StartScript {
    let mut script = StartScript::new(shell, &spec(""), "cache", "b");
    script.set_env("PASSWORD", "one");
    script
}

/// In a container, everything below `/` may be writable. If nothing changed, `$staging` is empty, so `$staging/FILE`
/// would be in `/`. The test redirects those paths to a fake root.
#[test]
#[ignore = "needs tools: run scripts/test"]
fn an_unchanged_start_does_not_touch_the_root() {
    for shell in shells() {
        let script = replica(shell);
        script.prepare();
        let root = script.root.path().join("slash");
        for file in ["redis.conf", "stamp", "users", "redis.conf.before", "users.before"] {
            write(&root.join(file), b"another's\n", 0o600);
        }
        let before = dir_contents(&script.data_dir);
        let others = dir_contents(&root);
        let file = script.rendered_dir.join("start.sh");
        let text = std::fs::read_to_string(&file).unwrap();
        assert!(text.contains("\"$staging/"));
        write(
            &file,
            text.replace("\"$staging/", &format!("\"{}$staging/", root.display())).as_bytes(),
            0o755,
        );
        script.prepare();
        assert_eq!(dir_contents(&script.data_dir), before, "{shell:?}");
        assert_eq!(dir_contents(&root), others, "{shell:?}");
    }
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn a_foreign_acl_file_is_backed_up() {
    for shell in shells() {
        let mut script = replica(shell);
        let existing_acl = "user default on nopass ~* +@all\nuser app on #00 ~app:* +@read\n";
        write(&script.data_dir.join("users.acl"), existing_acl.as_bytes(), 0o600);
        script.prepare();
        assert_eq!(script.read_data_file("users.acl.before"), existing_acl, "{shell:?}");
        assert_ne!(script.read_data_file("users.acl"), existing_acl);
        // An ACL file that start.sh wrote is not backed up, even if it was interrupted before writing the stamp.
        script.set_env("PASSWORD", "two");
        script.prepare();
        std::fs::remove_file(script.data_dir.join("users.acl.stamp")).unwrap();
        script.prepare();
        assert_eq!(script.read_data_file("users.acl.before"), existing_acl, "{shell:?}");
    }
}

#[test]
#[ignore = "needs tools: run scripts/test --gate"]
fn gate_blocked_paths_are_detected_before_any_file_changes() {
    for shell in shells() {
        for blocked in ["redis.conf", "users.acl", "users.acl.stamp", "redis.conf.before", "users.acl.before"]
        {
            let mut script = replica(shell);
            script.prepare();
            script.set_env("PASSWORD", "two");
            script.roll_out(&spec("").replace("timeout = 1", "timeout = 2"), "cache", "b");
            // start.sh wrote neither file, so it must back up both.
            write(&script.data_dir.join("redis.conf"), b"port 1\n", 0o600);
            std::fs::remove_file(script.data_dir.join("users.acl.stamp")).unwrap();
            let path = script.data_dir.join(blocked);
            if path.exists() {
                std::fs::remove_file(&path).unwrap();
            }
            std::fs::create_dir(&path).unwrap();
            script.assert_fails("is a directory");
            script.follow_advice("mv");
            script.prepare();
        }
    }
}

/// A secret must not reach the server's environment, even if the environment exports variables that the script uses
/// itself.
#[test]
#[ignore = "needs tools: run scripts/test"]
fn variables_of_the_script_do_not_leak_secrets() {
    for shell in shells() {
        // The variable with the secret: an ordinary name, and then names that the script uses.
        for name in ["PASSWORD", "data", "value", "kind", "file", "newline"] {
            let named = spec("").replace("PASSWORD", name);
            let mut script = StartScript::new(shell, &named, "cache", "b");
            // A variable that is already exported would pass on whatever the script assigns to it.
            for other in ["cachewright_secret_PASSWORD", "value", "text", "line", "data", "quoted", "added"] {
                script.set_env(other, "");
            }
            script.set_env(name, "hunter2-hunter2");
            // This takes the place of the server, and prints its environment.
            let printer = script.root.path().join("printer");
            write(&printer, b"#!/bin/sh\ntr '\\000' '\\n' </proc/$$/environ\n", 0o755);
            let output = script.command(&[&printer.display().to_string()]).output().unwrap();
            let printed = String::from_utf8_lossy(&output.stdout);
            assert!(output.status.success(), "{shell:?} {name}: {}", String::from_utf8_lossy(&output.stderr));
            assert!(printed.contains("PATH="), "{shell:?}: {printed}");
            assert!(!printed.contains("hunter2"), "{shell:?} {name}: {printed}");
            assert!(script.data_dir.join("users.acl").exists(), "{shell:?} {name}");
        }
    }
}

fn replicaof(script: &StartScript) -> String {
    let lines = script.directive_values("redis.conf", "replicaof");
    assert_eq!(lines.len(), 1);
    String::from_utf8(lines[0].clone()).unwrap()
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn replicaof_switches_between_the_plain_and_tls_port() {
    let tls = |replication: bool| {
        format!(
            "tls = {{ port = 6390, replication = {replication}, cert-file = \"/c\", key-file = \"/k\", ca-cert-file = \"/a\" }}"
        )
    };
    for shell in shells() {
        let script = replica(shell);
        script.prepare();
        assert_eq!(replicaof(&script), "10.0.0.1 6379");
        script.roll_out(&spec(&tls(true)), "cache", "b");
        script.prepare();
        assert_eq!(replicaof(&script), "10.0.0.1 6390", "{shell:?}");
        script.roll_out(&spec(&tls(false)), "cache", "b");
        script.prepare();
        assert_eq!(replicaof(&script), "10.0.0.1 6379", "{shell:?}");
        // The port also switches when the role comes from the file in `CACHEWRIGHT_ADOPT`.
        let old = script.root.path().join("old.conf");
        write(&old, b"slaveof 10.0.0.1 6379\n", 0o600);
        let mut adopting = StartScript::new(shell, &spec(&tls(true)), "cache", "b");
        adopting.set_env("PASSWORD", "one");
        adopting.set_env("CACHEWRIGHT_ADOPT", &old.display().to_string());
        adopting.prepare();
        assert_eq!(replicaof(&adopting), "10.0.0.1 6390", "{shell:?}");
        // It keeps replicating from a server that is not in the spec.
        write_role(&script.data_dir, "10.0.0.9 6379");
        script.roll_out(&spec(&tls(true)), "cache", "b");
        script.prepare();
        assert_eq!(replicaof(&script), "10.0.0.9 6379", "{shell:?}");
    }
}

/// Appends a `replicaof` line to redis.conf, to simulate `REPLICAOF` followed by `CONFIG REWRITE`.
fn write_role(data: &Path, role: &str) {
    let path = data.join("redis.conf");
    let text = std::fs::read_to_string(&path).unwrap();
    write(&path, format!("{text}\nreplicaof {role}\n").as_bytes(), 0o600);
}

/// Without its list of secrets, the server would start without a password.
#[test]
#[ignore = "needs tools: run scripts/test"]
fn missing_or_truncated_variables_start_nothing() {
    for shell in shells() {
        let script = replica(shell);
        let path = script.rendered_dir.join("start.vars");
        let text = std::fs::read_to_string(&path).unwrap();
        for end in [0, text.find("secrets=").unwrap(), text.find("kind=").unwrap()] {
            std::fs::write(&path, &text[..end]).unwrap();
            script.assert_fails("start.vars is incomplete");
        }
        std::fs::remove_file(&path).unwrap();
        script.assert_fails("cannot read");
    }
}

/// Otherwise, a guard would be skipped.
#[test]
#[ignore = "needs tools: run scripts/test"]
fn a_missing_or_zeroed_script_starts_nothing() {
    let script = replica(&shells()[0]);
    std::fs::write(script.rendered_dir.join("crashes.sh"), [0; 100]).unwrap();
    script.assert_fails("crashes.sh is missing or empty");
    std::fs::remove_file(script.rendered_dir.join("common.sh")).unwrap();
    script.assert_fails("common.sh is missing");
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn a_relative_path_may_look_like_an_assignment() {
    let mut script = replica(&shells()[0]);
    std::fs::rename(&script.rendered_dir, script.root.path().join("env=prod")).unwrap();
    script.rendered_dir = "env=prod".into();
    assert!(script.command(&[]).current_dir(&script.root).status().unwrap().success());
    assert!(script.read_data_file("users.acl").contains(" #"));
}
