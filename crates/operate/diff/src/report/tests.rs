//! One diff with every kind of change, in every format.

use cachewright_compile::example::compile_example;
use cachewright_diagnostic::output::HumanOptions;
use cachewright_platforms::render_all as render;
use cachewright_render::RenderOptions;

use super::{DiffFormat, DiffReport, emit};
use crate::{DiffSide, diff};

const OLD: &str = r#"format = 1
name = "shop"

[hosts]
a = { address = "10.0.1.11", zone = "a" }
b = { address = "10.0.2.11", zone = "b" }
c = { address = "10.0.3.11", zone = "c" }

[sentinels.main]
version = "7.2"
hosts = ["a", "b", "c"]
auth = { user = "sentinel", password = { env = "SENTINEL_PASSWORD" } }

[redis.sessions]
version = "7.2"
topology = "sentinel"
sentinel = { set = "main", quorum = 2 }
initial-primary = "a"
replicas = ["b"]
replication = { user = "replica", password = { env = "REPLICA_PASSWORD" } }

[redis.sessions.config]
maxmemory = "4gb"
appendonly = true
maxclients = 1000

[redis.sessions.users.app]
password = [{ env = "APP_PASSWORD" }]
rules = "~session:* +@read +@write +@connection -@dangerous"

[redis.sessions.users.old]
password = [{ env = "OLD_PASSWORD" }]
rules = "~* +@read"

[valkey.catalog]
version = "8.0"
topology = "cluster"
port = 7000
hosts = ["a", "b", "c"]
shards = 3
replicas = 0
survives = "nothing"

[valkey.catalog.config]
protected-mode = false

[memcached.pages]
version = "1.6.38"
hosts = ["a"]

[memcached.pages.config]
memory-limit = 512
"#;

/// Edits of [`OLD`]: the old text and the new one.
const EDITS: [(&str, &str); 7] = [
    ("maxmemory = \"4gb\"", "maxmemory = \"2gb\"\nhz = 20\nio-threads = 4"),
    ("maxclients = 1000", "maxclients = 20000"),
    ("-@dangerous", "-@dangerous +flushdb"),
    ("[redis.sessions.users.old]", "[redis.sessions.users.new]"),
    ("quorum = 2", "quorum = 3"),
    ("shards = 3", "shards = 4"),
    ("memory-limit = 512", "memory-limit = 1024"),
];

fn report(old: &str, new: &str, format: DiffFormat) -> String {
    let specs = [old, new].map(|text| {
        let mut compiled = compile_example(text, &[]);
        let model = compiled.take_checked_model().unwrap_or_else(|| panic!("{:#?}", compiled.diagnostics));
        let files = render(&model, &RenderOptions::default()).unwrap();
        (compiled, model, files)
    });
    let [old, new] = specs.each_ref().map(|(_, model, files)| DiffSide { model, files });
    let diff = diff(old, new);
    emit(
        DiffReport {
            edited_lines: None,
            steps: cachewright_plan::for_diff(old, new),
            diff,
            is_spec: true,
            model: &specs[1].1,
            sources: &specs[1].0.sources,
            default_span: specs[1].1.span,
        },
        format,
        HumanOptions { width: Some(80), ..HumanOptions::default() },
        |_| None,
    )
}

fn unwrapped(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn edited() -> String {
    EDITS.iter().fold(OLD.to_owned(), |text, (from, to)| {
        assert!(text.contains(from), "{from}");
        text.replace(from, to)
    })
}

#[test]
fn for_people() {
    insta::assert_snapshot!(report(OLD, &edited(), DiffFormat::Human));
}

#[test]
fn for_programs() {
    insta::assert_snapshot!(report(OLD, &edited(), DiffFormat::Json));
}

#[test]
fn for_reviews_and_ci() {
    let all = [DiffFormat::Markdown, DiffFormat::Github, DiffFormat::Junit]
        .map(|format| report(OLD, &edited(), format));
    insta::assert_snapshot!(all.join("\n----\n"));
}

#[test]
fn equal_values_and_comments_change_nothing() {
    let same = OLD.replace("4gb", "4096mb").replace("[hosts]", "# The machines.\n[hosts]");
    assert_eq!(report(OLD, &same, DiffFormat::Human), "no server changes\n");
}

#[test]
fn no_edit_is_understated() {
    // The text to replace in `OLD`, its replacement, and what the report must then contain.
    let cases = [
        // ACL rules apply in order, so this allows dangerous commands again.
        ("+@read +@write +@connection -@dangerous", "-@dangerous +@read +@write +@connection", "gains "),
        (
            "port = 7000\nhosts = [\"a\", \"b\", \"c\"]",
            "port = 7000\nhosts = [\"c\", \"a\", \"a\"]",
            "catalog: move ",
        ),
        (
            "replicas = [\"b\"]",
            "replicas = [\"b\"]\nservice.binary = \"/opt/redis-server\"",
            "sessions: restart b",
        ),
        ("address = \"10.0.", "address = \"10.1.", "`apply` cannot find and stop this server"),
        (
            "quorum = 2",
            "quorum = 2, master-name = \"other\"",
            "tell the sentinels on a, b, c to monitor the primary a",
        ),
    ];
    for (old, new, expected) in cases {
        let text = unwrapped(&report(OLD, &OLD.replace(old, new), DiffFormat::Human));
        assert!(text.contains(expected), "{new}:\n{text}");
    }
}

#[test]
fn the_default_user_keeps_its_permissions_while_the_append_only_file_is_on() {
    let text = report(OLD, &OLD.replace("appendonly = true", "appendonly = false"), DiffFormat::Human);
    let step = |words: &str| text.find(words).unwrap_or_else(|| panic!("no `{words}`:\n{text}"));
    assert!(step("set appendonly to no") < step("revoke old access of user default"), "{text}");
}
