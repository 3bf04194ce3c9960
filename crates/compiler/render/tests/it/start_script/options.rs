//! The options of start.sh.
//!
//! `StartScript` renders a spec and runs the start.sh of one node, with `DATA` replaced by a temporary directory. Its
//! `prepare` expects success, `assert_fails` expects a refusal, and `roll_out` installs the files of another spec.

use super::script::{StartScript, dir_contents, shells};
use super::testbed::write;

const SERVER: &str = r#"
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
[redis.cache.users.app]
password = [{ env = "PASSWORD" }]
rules = "~* +@read"
"#;

/// A replica that was promoted, and whose settings and users were changed and saved.
fn replica_with_saved_changes(shell: &[&'static str]) -> StartScript {
    let mut script = StartScript::new(shell, SERVER, "cache", "b");
    script.set_env("PASSWORD", "one");
    script.prepare();
    let kept = |line: &&str| !line.starts_with("replicaof");
    let text: Vec<String> =
        script.read_data_file("redis.conf").lines().filter(kept).map(str::to_owned).collect();
    write(&script.data_dir.join("redis.conf"), (text.join("\n") + "\ntimeout 77\n").as_bytes(), 0o600);
    write(&script.data_dir.join("users.acl"), b"user extra on nopass +@all\n", 0o600);
    script
}

#[track_caller]
fn assert_renewed(script: &StartScript) {
    assert!(
        script.directive_values("redis.conf", "timeout").is_empty(),
        "{}",
        script.read_data_file("redis.conf")
    );
    assert!(script.directive_values("redis.conf", "replicaof").is_empty(), "the role is kept");
    assert!(
        script.read_data_file("users.acl").contains("user app ")
            && !script.read_data_file("users.acl").contains("extra")
    );
    assert!(!script.data_dir.join(".next-start").exists(), "it applies once");
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn renew_undoes_what_the_server_saved() {
    for shell in shells() {
        let script = replica_with_saved_changes(shell);
        script.prepare();
        assert_eq!(script.directive_values("redis.conf", "timeout"), [b"77"], "{shell:?}");
        let output = script.command(&["--renew", "true"]).output().unwrap();
        assert!(output.status.success(), "{shell:?}");
        assert_renewed(&script);

        // A systemd unit passes no options, so `--renew` without a program is saved for the next start.
        let script = replica_with_saved_changes(shell);
        let before = dir_contents(&script.data_dir);
        assert!(script.command(&["--renew"]).output().unwrap().status.success(), "{shell:?}");
        let mut after = dir_contents(&script.data_dir);
        assert_eq!(after.remove(&script.data_dir.join(".next-start")).as_deref(), Some(&b"--renew\n"[..]));
        assert_eq!(after, before, "{shell:?}");
        script.prepare();
        assert_renewed(&script);
    }
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn unknown_options_are_rejected() {
    for shell in shells() {
        let script = replica_with_saved_changes(shell);
        for (option, code) in [("--reneww", 2), ("-x", 2), ("--help", 0), ("-h", 0)] {
            let output = script.command(&[option, "false"]).output().unwrap();
            assert_eq!(output.status.code(), Some(code), "{shell:?} {option}");
            let shown = String::from_utf8_lossy(&output.stdout).contains("start.sh [OPTION] PROGRAM");
            assert_eq!(shown, code == 0, "{shell:?} {option}");
        }
    }
}
