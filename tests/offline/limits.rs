//! Input at and past the limits in docs/check.md: it is read, or named with its reason.

use std::fs;

use cachewright_test_servers::files::temp_dir_with;

use crate::review::comment_for;
use crate::support::cli::run_in;

const UNIT: &str = "[Service]\nExecStart=/usr/bin/redis-server --maxmemory 2gb";
const SPEC: &str = "[redis.a]\nversion = '8.8'\nconfig.maxmemory = '2gb'\n";

/// The comment for an edit that lowers `2gb` in the one file of a repository.
fn comment(name: &str, text: &str) -> String {
    comment_for(&[(name, text)], &format!("sed -i s/2gb/100mb/ {name}"))
}

/// A manifest with this many pods, of which only the last has `2gb`.
fn pods(count: usize) -> String {
    let pod = |number: usize| {
        let size = if number == count { "2gb" } else { "1gb" };
        format!(
            "---\napiVersion: v1\nkind: Pod\nmetadata: {{name: cache, namespace: t{number}}}\nspec:\n  containers:\n  \
             - name: c\n    image: redis:7.4\n    args: [--maxmemory, {size}]\n"
        )
    };
    (1..=count).map(pod).collect()
}

fn compose(rest: &str) -> String {
    format!("services:\n  cache:\n    image: redis:7.4\n    command: --maxmemory 2gb\n{rest}")
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn an_edit_in_a_large_input_is_compared() {
    let dashboard =
        format!("configs:\n  board:\n    content: |\n{}", "      panel of $host\n".repeat(20_000));
    for (name, text) in [
        ("compose.yaml", compose(&dashboard)),
        ("all.yaml", pods(310)),
        ("redis.conf", format!("{}maxmemory 2gb\n", "hz 10\n".repeat(2100))),
    ] {
        let comment = comment(name, &text);
        assert!(comment.contains("100mb") && !comment.contains("ot compared"), "{name}: {comment}");
    }
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn an_edit_past_a_limit_or_in_a_broken_file_is_not_compared() {
    let aliases: String = (1..8)
        .map(|level| format!("x-{level}: &a{level} [{}]\n", format!("*a{}, ", level - 1).repeat(10)))
        .collect();
    for (name, text) in [
        ("compose.yaml", compose(&format!("x-0: &a0 a\n{aliases}"))),
        ("compose.yaml", compose("volumes: [\n")),
        ("compose.yaml", compose("# \0\n")),
        ("all.yaml", pods(2001)),
        ("redis.conf", format!("{}maxmemory 2gb\n", "hz 10\n".repeat(10_000))),
        ("redis.service", format!("{UNIT}{}\n", " --hz 10".repeat(300_000))),
        ("redis.service", format!("{UNIT} \"\n")),
        ("cachewright.toml", format!("{SPEC}{}", "# padding\n".repeat(500_000))),
        ("shop.toml", format!("{SPEC}# \0\n")),
    ] {
        let comment = comment(name, &text);
        assert!(comment.contains("ot compared") && comment.contains(name), "{name}: {comment}");
    }
}

#[test]
fn an_edit_of_a_layer_that_cannot_be_read_is_not_compared() {
    let files =
        [("shop.toml", &*format!("extends = ['hosts.toml']\n{SPEC}")), ("hosts.toml", "# \0\nname = 'a'\n")];
    let comment = comment_for(&files, "sed -i s/name/namespace/ hosts.toml");
    assert!(comment.contains("ot compared") && comment.contains("hosts.toml"), "{comment}");
}

#[test]
fn an_edit_of_ports_that_are_not_read_is_shown() {
    let comment = comment_for(
        &[("compose.yaml", &compose("    ports: ['1-999:1-999']\n"))],
        "sed -i s/999/998/g compose.yaml",
    );
    assert!(comment.contains("ports"), "{comment}");
}

#[test]
fn a_server_in_an_unknown_kind_of_resource_is_named() {
    let check = |kind: &str, command: &str| {
        let pod = format!("{{containers: [{{name: c, image: 'redis:7.4', command: [{command}]}}]}}");
        let text = format!(
            "apiVersion: a/v1\nkind: {kind}\nmetadata: {{name: a}}\nspec: {{template: {{spec: {pod}}}}}\n"
        );
        run_in(temp_dir_with(&[("a.yaml", &text)]).path(), &["check"]).out
    };
    assert!(check("CloneSet", "").contains("`kind: CloneSet` is not supported"));
    assert!(check("Deploymnet", "redis-server").contains("`kind: Deploymnet` is not supported"));
    assert!(check("Job", "redis-cli, ping").starts_with("no Redis"));
}

#[test]
fn a_file_with_too_many_mistakes_to_read_is_named() {
    for (name, text) in [
        ("redis.conf", "maxmemory=1gb\nport=6379\n"),
        ("security.conf", "=======\nuser default on nopass ~* +@all\n"),
        ("Dockerfile", "FROM alpine\nRUN apk add redis\nCMD redis-server\n=======\n"),
    ] {
        let run = run_in(temp_dir_with(&[(name, text)]).path(), &["check", "."]);
        assert!(run.out.contains("COULD NOT READ") && run.out.contains(name), "{run:?}");
    }
}

#[test]
fn the_case_of_an_extension_does_not_matter() {
    let files = [("A.TOML", SPEC), ("REDIS.CONF", "maxmemory 2gb\n"), ("Compose.YML", &compose(""))];
    let run = run_in(temp_dir_with(&files).path(), &["check", "."]);
    assert!(files.iter().all(|(name, _)| run.out.contains(name)), "{run:?}");
}

#[test]
fn shards_and_replicas_cannot_multiply_without_bound() {
    for place in ["platform = 'kubernetes'", "hosts = ['10.0.0.1']"] {
        let spec = format!(
            "[redis.a]\nversion = '8.8'\ntopology = 'cluster'\nshards = 1000\nreplicas = 100\n{place}\n"
        );
        let run = run_in(temp_dir_with(&[("cachewright.toml", &spec)]).path(), &["check"]);
        assert!(
            run.code == Some(1) && run.out.contains("101000 nodes, but a spec can have at most"),
            "{run:?}"
        );
    }
}

#[test]
fn many_services_can_share_an_unset_variable() {
    let service =
        |number| format!("  c{number}:\n    image: redis:7.4\n    command: --requirepass $PASSWORD\n");
    let dir = temp_dir_with(&[]);
    let padding = format!("# {}\n", "-".repeat(4 << 20));
    fs::write(
        dir.path().join("compose.yaml"),
        format!("{padding}services:\n{}", (0..30).map(service).collect::<String>()),
    )
    .unwrap();
    let run = run_in(dir.path(), &["check"]);
    assert!(run.out.contains("30 servers"), "{run:?}");
}
