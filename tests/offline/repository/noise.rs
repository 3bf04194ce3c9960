//! `check` keeps its report short: it skips what does not apply, and shortens warnings that repeat.

use super::Repository;

#[test]
fn fragments_are_checked_but_are_not_servers() {
    let repository = Repository::new(&[
        ("ci/db.yaml", "services:\n  db:\n    image: postgres\n"),
        ("ci/ports.yaml", "services:\n  db:\n    ports: ['1:1']\n  redis:\n    ports: ['6379:6379']\n"),
        ("compose.yaml", "services:\n  redis:\n    image: redis:7.4\n"),
        ("conf.d/open.conf", "bind 0.0.0.0\nprotected-mode yes\n"),
        ("redis/io.conf", "io-threads-do-reads no\n"),
        ("redis/memory.conf", "maxmemory lots\n"),
        ("redis/network.conf", "bind 0.0.0.0\nprotected-mode yes\n"),
        ("redis/security.conf", "requirepass a\n"),
        ("users.acl", "user app on >a ~* +@read\nuser default off\n"),
    ]);
    assert_eq!(repository.column("", "servers", "file"), ["compose.yaml"]);
    assert_eq!(repository.column("", "findings", "file"), ["ci/ports.yaml", "redis/memory.conf"]);
}

#[test]
fn protected_mode_is_only_unknown_in_a_file_that_may_be_for_an_image() {
    // With a specific address, the file is for a host, where protected mode locks the clients out.
    let specific = Repository::new(&[("redis.conf", "bind 10.0.0.1\nuser default on nopass ~* +@all\n")]);
    insta::assert_snapshot!(specific.run("check").out, @r#"
    warning[clients-locked-out]: `redis.conf` refuses clients on other hosts: protected mode is on, and the default user has no password
     --> redis.conf:1:1
      |
    1 | bind 10.0.0.1
      | ^^^^
      |
      = help: replace `nopass` in the rules of `default` with `>PASSWORD`, and give the password to the clients
      = note: clients on other hosts get "DENIED …", clients on the same host get in
      = note: official container images have protected mode off and let everyone in

    SERVER      VERSION               WHERE         CHECKED
    redis.conf  Redis 8.10 (assumed)  redis.conf:1  settings

    1 server: 1 warning; run `cachewright explain RULE` for more
    "#);

    // With a wildcard, the file may be for an image, so protected mode is unknown and nothing is reported.
    let wildcard = Repository::new(&[("redis.conf", "bind 0.0.0.0\n")]);
    insta::assert_snapshot!(wildcard.run("check").out, @r"
    SERVER      VERSION               WHERE         CHECKED
    redis.conf  Redis 8.10 (assumed)  redis.conf:1  partly (unknown: protected-mode)

    1 server, 1 partly checked: no findings
    ");
}

#[test]
fn only_warnings_are_shortened_when_they_repeat() {
    let files = ["a/redis.conf", "b/redis.conf", "c/redis.conf", "d/redis.conf"];
    let out = Repository::new(&files.map(|name| (name, "tcp-keepalive 0\nhz many\n"))).run("check").out;
    assert_eq!(out.matches("error[").count(), 4, "{out}");
    assert_eq!(out.matches("warning[").count(), 3, "{out}");
    assert_eq!(out.matches("1 more of `no-keepalive`:\n  --> d/redis.conf:1:1: ").count(), 1, "{out}");
}

#[test]
fn an_operator_is_advised_in_its_own_terms_after_any_definition() {
    for separator in ["---", "--- # next"] {
        let text = format!(
            "apiVersion: v1\nkind: CustomResourceDefinition\n{separator}\n\
             apiVersion: databases.spotahome.com/v1\nkind: RedisFailover\nmetadata: {{name: a}}\n\
             spec:\n  redis:\n    resources:\n      limits:\n        memory: 1Gi\n"
        );
        let out = Repository::new(&[("a.yaml", &text)]).run("check").out;
        for expected in ["a.yaml:11:", "`customConfig`", "6 servers: 1 warning"] {
            assert!(out.contains(expected), "{out}");
        }
    }
}
