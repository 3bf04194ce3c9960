//! Passwords in unexpected places. `@` is a placeholder for the password.
//!
//! A [`Checkout`] is a git repository with [`SECRET`] in `.git/config` and in several untracked files. Its `run(args,
//! exit_code)` and `assert_prints(args, exit_code, text)` run cachewright there, and also fail if it prints the secret.

use super::{Checkout, SECRET, SPEC, spec_with_template};

#[test]
fn misplaced_passwords_in_a_spec_are_masked() {
    let checkout = Checkout::new();
    for line in [
        "bad = 1 # pasword = '@'",
        "bad = 1 # was: requirepass @",
        "[sentinels.m]\nauth = '@'",
        "config = 'requirepass @'",
        "config = ['requirepass @']",
        "config = [['requirepass', '@']]",
        "config = '''\nhz 1\nmasterauth @\n'''",
        "config = { 'requirepass @' = true }",
        "replication.password = { @ = 1 }",
        "users.a.rules = 'on>@'",
        "users.a.rules = 'on > @'",
        "users.a.rules = 'on,>@'",
        "users.a.rules = 'on #@'",
        "users.a.rules = ['on', '>my @']",
    ] {
        checkout.write("shop.toml", &format!("{SPEC}{}\n", line.replace('@', SECRET)));
        checkout.assert_prints("check shop.toml", 1, "•••");
    }
}

#[test]
fn misplaced_passwords_in_server_configuration_are_masked() {
    let checkout = Checkout::new();
    for line in [
        "maxmemory 1gb # requirepass @",
        "hz 1 # old password @",
        "requirepass\"@\" x",
        "CONFIG SET requirepass @",
        "user a on > @",
        "user a \"@",
    ] {
        checkout.write("redis.conf", &format!("port 6379\nhz 10\n{}\n", line.replace('@', SECRET)));
        checkout.assert_prints("check redis.conf --version 7.2", 1, "•••");
    }
}

#[test]
fn templates_with_login_commands_are_not_quoted() {
    let checkout = Checkout::new();
    checkout.write("shop.toml", &spec_with_template("templates", "main.j2"));
    for line in ["ACL SETUSER a on >@ {{ x }}", "AUTH @ {{ x }}"] {
        checkout.write("templates/main.j2", &line.replace('@', SECRET));
        checkout.assert_prints("check shop.toml", 1, "details are hidden");
    }
}

#[test]
fn explain_masks_a_spec_without_findings() {
    let checkout = Checkout::new();
    checkout.write("shop.toml", &format!("{SPEC}config.maxmemory = '64mb' # password = '{SECRET}'\n"));
    assert!(!checkout.run("check shop.toml", 0).contains("-->"));
    checkout.assert_prints("explain shop.toml a maxmemory", 0, "•••");
}

#[test]
fn facts_with_only_comments_are_not_quoted() {
    let checkout = Checkout::new();
    checkout.write("notes.toml", &format!("# {SECRET}\n"));
    checkout.write("shop.toml", &format!("facts = ['notes.toml']\n{SPEC}"));
    checkout.assert_prints("check shop.toml", 1, "notes.toml");
}

#[test]
fn diff_shows_passwords_as_references() {
    let checkout = Checkout::new();
    for (file, reference) in [("old.toml", "env = 'OLD'"), ("new.toml", "env = 'NEW', hashed = true")] {
        checkout
            .write(file, &format!("{SPEC}users.a = {{ rules = '+get', password = {{ {reference} }} }}\n"));
    }
    let output = checkout.command("", "diff old.toml new.toml --format json").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        text.contains("loses 1 password (env:OLD)") && text.contains("gains 1 password (env:NEW)"),
        "{output:?}"
    );
}
