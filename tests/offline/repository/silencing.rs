//! Silencing a rule with `# cachewright: ignore[RULE]` and `--allow RULE`.

use super::Repository;

/// In each text, `@` is replaced by the ignore comment.
#[test]
fn a_comment_silences_its_line_or_its_server() {
    let server = "    image: redis:7.4\n    command: --tcp-keepalive 0";
    let spec = "format = 1\nname = 'a'\nhosts.a.address = '10.0.0.1'";
    let deployment = "version = '7.4'\ntopology = 'standalone'\nhosts = ['a']\nconfig.requirepass.env = 'PW'\n\
                      config.tcp-keepalive = 0";
    for (name, text, warnings, silenced) in [
        ("redis.conf", "@\n# why\ntcp-keepalive 0".to_owned(), 0, 1),
        ("redis.conf", "port 1\n@\nhz 10\ntcp-keepalive 0".to_owned(), 1, 0),
        ("redis.conf", "@\n\nhz 10\ntcp-keepalive 0".to_owned(), 0, 1),
        ("compose.yaml", format!("services:\n  a:\n{server} @\n  b:\n{server}"), 1, 1),
        ("compose.yaml", format!("services:\n  @\n  a:\n{server}\n  b:\n{server}"), 1, 1),
        ("shop.toml", format!("{spec}\n[redis.a]\n{deployment} @"), 0, 1),
        ("shop.toml", format!("{spec}\n[redis.a] @\n{deployment}"), 0, 1),
    ] {
        let text = text.replace('@', "# cachewright: ignore[high-hz, no-keepalive] because");
        let summary = &Repository::new(&[(name, &text)]).json("")["summary"];
        assert!(summary["warnings"] == warnings && summary["silenced"] == silenced, "{text}\n{summary}");
    }
}

#[test]
fn allow_silences_a_rule_and_warns_of_unknown_names() {
    let repository = Repository::new(&[("redis.conf", "tcp-keepalive 0\n")]);
    let run = repository.run("check --deny warnings --allow no-keepalive");
    assert!(run.code == Some(0) && run.out.ends_with("1 server: no findings, 1 silenced\n"), "{run:?}");
    let run = repository.run("check --allow no-keepaliv");
    assert!(run.code == Some(0) && run.err.contains("did you mean `no-keepalive`?"), "{run:?}");
}
