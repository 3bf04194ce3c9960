//! `check --fix`, `diff` and `upgrade` on Compose files.

use std::fs;

use cachewright_test_servers::files::temp_dir_with;

use crate::support::cli::{run_in, transcript};

/// A Compose file with one Redis service that has this image tag and further `keys`.
fn compose(tag: &str, keys: &str) -> String {
    format!("services:\n  kv:\n    image: redis:{tag}\n    {keys}\n")
}

#[test]
fn fixes_keep_the_notation_of_the_command() {
    // The command before and after `--fix`. Redis 7.4 has no `gopher-enabled`, and `timeout` takes seconds.
    for (before, after) in [
        ("redis-server --tcp_keepalive 60 # why", "redis-server --tcp-keepalive 60 # why"),
        ("redis-server --gopher-enabled no --hz 20", "redis-server --hz 20"),
        ("sh -c 'exec redis-server --gopher-enabled no'", "sh -c 'exec redis-server'"),
        (r#"["redis-server", "--gopher-enabled", "no"]"#, r#"["redis-server"]"#),
        ("[--gopher-enabled, 'no', --hz, '20']", "[--hz, '20']"),
        ("\n      - redis-server\n      - --gopher-enabled\n      - 'no'", "\n      - redis-server"),
        ("[--timeout, 1h]", r#"[--timeout, "3600"]"#),
        ("redis-server --timeout $FROM_ENV", "redis-server --timeout $FROM_ENV"),
    ] {
        let [before, after] = [before, after].map(|command| compose("7.4", &format!("command: {command}")));
        let dir = temp_dir_with(&[("compose.yaml", &before), (".env", "FROM_ENV=1h\n")]);
        let run = run_in(dir.path(), &["check", "--fix"]);
        assert_eq!(fs::read_to_string(dir.path().join("compose.yaml")).unwrap(), after, "{run:?}");
    }
}

#[test]
fn an_obsolete_line_is_only_removed_for_a_stated_version() {
    let conf = "hz 20\r\ngopher-enabled no\r\n";
    let dir = temp_dir_with(&[("redis.conf", conf)]);
    for (args, expected) in
        [(&["check", "--fix"][..], conf), (&["check", "--fix", "--version=7.4"], "hz 20\r\n")]
    {
        run_in(dir.path(), args);
        assert_eq!(fs::read_to_string(dir.path().join("redis.conf")).unwrap(), expected);
    }
}

#[test]
fn diff_shows_settings_passwords_and_volumes_but_no_secrets() {
    let dir = temp_dir_with(&[
        ("old.yaml", &compose("7.4", "command: --requirepass canary-1 --hz 20\n    volumes: [a:/data]")),
        (
            "new.yaml",
            &compose(
                "7.4",
                "command: --requirepass canary-2 --hz $HZ --syslog-ident $ID --appendonly yes\n    volumes: [b:/data]",
            ),
        ),
        (".env", "HZ=487\nID=canary-3\n"),
    ]);
    let diff = |format| transcript(dir.path(), &["diff", "old.yaml", "new.yaml", "--format", format]);
    let all = ["human", "github", "json", "markdown", "junit", "sarif"].map(diff);
    assert!(all.iter().all(|text| !text.contains("canary") && text.contains("487")), "{all:#?}");
    insta::assert_snapshot!(all[..2].join("\n"));
    assert_eq!(run_in(dir.path(), &["diff", "new.yaml", "new.yaml"]).out, "no server changes\n");
}

#[test]
fn diff_of_an_unread_script_is_not_clean() {
    let dir = temp_dir_with(&[("a.yaml", &compose("7.4", "entrypoint: /boot.sh"))]);
    let run = run_in(dir.path(), &["diff", "a.yaml", "a.yaml"]);
    assert!(run.code == Some(3) && run.out.ends_with("\nonly partly compared\n"), "{run:?}");
}

#[test]
fn upgrade_writes_only_plain_tags() {
    // The second tag also has a version of Alpine, so `--write` refuses it and leaves the file unchanged.
    for (before, after, code) in [("7.2.4-alpine", "8.2-alpine", 1), ("7.2-alpine3.18", "7.2-alpine3.18", 2)]
    {
        let dir = temp_dir_with(&[("a.yaml", &compose(before, ""))]);
        let run = run_in(dir.path(), &["upgrade", "a.yaml", "--to", "8.2", "--write"]);
        assert!(run.code == Some(code) && run.out.contains("→ redis 8.2"), "{run:?}");
        assert_eq!(fs::read_to_string(dir.path().join("a.yaml")).unwrap(), compose(after, ""));
    }
}
