//! The commands on a spec with profiles, ranges, groups, variables and percentages.

use std::fs;

use cachewright_model::placement::report::PINS_MARKER;
use cachewright_test_servers::files::{repo_path, temp_dir_with};
use insta::assert_snapshot;
use tempfile::TempDir;

use crate::support::cli::{run_in, transcript};

/// A copy of `examples/fleet`, without its second site.
fn example() -> TempDir {
    let read = |name: &str| fs::read_to_string(repo_path("examples/fleet").join(name)).unwrap();
    temp_dir_with(&[("common.toml", &read("common.toml")), ("east.toml", &read("east.toml"))])
}

/// Writes a copy of east.toml with one replacement, as new.toml.
fn edit(dir: &TempDir, old: &str, new: &str) {
    let text = fs::read_to_string(dir.path().join("east.toml")).unwrap();
    assert!(text.contains(old), "{old}");
    fs::write(dir.path().join("new.toml"), text.replace(old, new)).unwrap();
}

fn run(dir: &TempDir, line: &str) -> String {
    transcript(dir.path(), &line.split(' ').collect::<Vec<_>>())
}

const SHORT: &str = r#"
name = "shop"

[hosts]
"h[1-2]" = { address = "${host}.example.org", memory = "10gb", groups = ["all"] }
h2.memory = "20gb"

[profiles.base]
version = "8.2"
data-dir = "/srv/${deployment}/${host}"
tls = { cert-file = "/tls/${host}.pem", key-file = "/tls/${host}.key", ca-cert-file = "/tls/ca.pem" }
users.admin = { password.file = "/secrets/${deployment}", rules = "~* +@all" }
config = { maxmemory = "10%", logfile = "/log/${address}-${port}", appendonly = true }

[redis.carts]
profiles = ["base"]
hosts = ["all"]
"#;

const LONG: &str = r#"
name = "shop"

[hosts]
h1 = { address = "h1.example.org", memory = "10gb" }
h2 = { address = "h2.example.org", memory = "20gb" }

[redis.carts]
version = "8.2"
hosts = ["h1", "h2"]
tls = { cert-file = "/tls/HOST.pem", key-file = "/tls/HOST.key", ca-cert-file = "/tls/ca.pem" }
users.admin = { password.file = "/secrets/carts", rules = "~* +@all" }
config.appendonly = true
nodes.h1 = { data-dir = "/srv/carts/h1", config = { maxmemory = "1gb", logfile = "/log/h1.example.org-6379" } }
nodes.h2 = { data-dir = "/srv/carts/h2", config = { maxmemory = "2gb", logfile = "/log/h2.example.org-6379" } }
"#;

#[test]
fn a_short_spec_renders_the_files_of_the_long_one() {
    // The long form has no way to give each node its certificate, so it is rendered once for each.
    for host in ["h1", "h2"] {
        let dir = temp_dir_with(&[("short.toml", SHORT), ("long.toml", &LONG.replace("HOST", host))]);
        let [short, long] = ["short", "long"].map(|name| {
            let rendered = run_in(dir.path(), &["render", &format!("{name}.toml"), "-o", name]);
            assert_eq!(rendered.code, Some(0), "{}", rendered.err);
            let files =
                fs::read_dir(dir.path().join(name).join("carts").join(host)).unwrap().map(Result::unwrap);
            let mut files: Vec<_> =
                files.map(|file| (file.file_name(), fs::read_to_string(file.path()).unwrap())).collect();
            files.sort();
            files
        });
        assert!(short.len() > 2, "{short:?}");
        assert_eq!(short, long);
    }
}

#[test]
fn explain_shows_each_step_for_keys_and_settings() {
    let dir = example();
    let queries = [
        "main memory-limit",
        "main ssl_key",
        "@rdb1001 version",
        "a5 replication",
        "@mc1018 memory",
        "locks purpose",
        "mian port",
    ];
    assert_snapshot!(queries.map(|query| run(&dir, &format!("explain east.toml {query}"))).join("\n"));
    let json = run_in(dir.path(), &["explain", "east.toml", "a1", "topology", "--format", "json"]).out;
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!(json["nodes"][1]["settings"][0]["value"], "replicated");
}

#[test]
fn a_finding_appears_once_for_a_range() {
    let dir = example();
    edit(&dir, "[profiles]", "\"old[1-40]\".address = \"${host}.east.example\"\n\n[profiles]");
    let unused = run(&dir, "check new.toml");
    edit(&dir, "memory = \"128gb\", ", "");
    let without_memory = run(&dir, "check new.toml");
    edit(&dir, "[\"rdb1004\"]", "[\"rdb[1004-1040]\"]");
    assert_snapshot!([unused, without_memory, run(&dir, "check new.toml")].join("\n"));
}

#[test]
fn a_change_of_many_deployments_is_reported_once() {
    let dir = example();
    edit(&dir, "[profiles]", "[profiles]\nshard.config.hz = 20");
    assert_snapshot!(
        [run(&dir, "diff east.toml new.toml"), run(&dir, "diff east.toml new.toml --format markdown")]
            .join("\n")
    );
}

#[test]
fn diff_says_when_the_servers_of_a_pool_shift() {
    let pool = |hosts: &str| format!("memcached.m = {{ version = '1.6', hosts = ['127.0.0.{hosts}'] }}");
    let warnings = ["[2-5]", "[1-4]", "[3-4]', '127.0.0.2"].map(|hosts| {
        let dir = temp_dir_with(&[("old.toml", &pool("[2-4]")), ("new.toml", &pool(hosts))]);
        let json = run_in(dir.path(), &["diff", "old.toml", "new.toml", "--format", "json"]).out;
        (json.contains("eviction"), json.contains("shifts 3 servers"))
    });
    assert_eq!(warnings, [(true, false), (true, true), (true, true)]);
}

#[test]
fn caches_that_only_their_own_host_reaches_are_no_pool() {
    for platform in ["files", "hosts"] {
        let spec = |last: u8| {
            format!(
                "name = 'x'\nplatform = '{platform}'\nmemcached.m = {{ version = '1.6', hosts = ['10.0.0.[1-{last}]'], config.listen = '127.0.0.1' }}"
            )
        };
        let dir = temp_dir_with(&[("old.toml", &spec(2)), ("new.toml", &spec(3))]);
        let report = run(&dir, "diff old.toml new.toml");
        assert!(report.contains("1 new node") && !report.contains("eviction"), "{report}");
    }
}

#[test]
fn a_cluster_on_a_group_needs_pins_and_then_keeps_its_nodes() {
    let spec = |first: u8| {
        format!(
            "extends = 'pins.toml'\nname = 'shop'\nlints.open-cluster-bus = 'allow'\n\
             hosts.'10.0.0.[{first}-4]' = {{ address = '${{host}}', groups = ['all'] }}\n\
             [redis.c]\nversion = '8.2'\ntopology = 'cluster'\nhosts = ['all']\nshards = 3\nreplicas = 1\nreplication.password.env = 'P'\nconfig.maxmemory = '1gb'"
        )
    };
    let dir = temp_dir_with(&[("shop.toml", &spec(2)), ("grown.toml", &spec(1)), ("pins.toml", PINS_MARKER)]);
    assert!(run(&dir, "check shop.toml").contains("a host that joins `all` moves nodes of `c`"));
    assert_eq!(run_in(dir.path(), &["place", "shop.toml", "-o", "pins.toml"]).code, Some(0));
    assert!(!run(&dir, "check grown.toml").contains("unpinned-node"));
    let placement = |spec| run_in(dir.path(), &["place", spec]).out;
    assert_eq!(placement("shop.toml"), placement("grown.toml"));
}

#[test]
fn upgrade_edits_a_profile_only_for_all_that_use_it() {
    for (deployments, upgraded, mentions) in [("", 23, 1), (" a1 locks", 5, 2)] {
        let dir = example();
        run(&dir, &format!("upgrade east.toml{deployments} --to 8.4 --write"));
        let text = fs::read_to_string(dir.path().join("east.toml")).unwrap();
        assert_eq!(text.matches("8.4").count(), mentions, "{text}");
        let audit = run_in(dir.path(), &["check", "east.toml", "--audit=json"]).out;
        let audit: serde_json::Value = serde_json::from_str(&audit).unwrap();
        let servers = audit["servers"].as_array().unwrap();
        assert_eq!(
            servers.iter().filter(|server| server["version"].to_string().contains("8.4")).count(),
            upgraded
        );
    }
}

#[test]
fn a_fix_for_one_deployment_leaves_its_profile_alone() {
    let spec = "[profiles.p]\nversion = '8.2'\nport = 7000\n\n[redis.a]\nprofiles = ['p']\nconfig.port = 7001\n\n[redis.b]\nprofiles = ['p']\n";
    let dir = temp_dir_with(&[("shop.toml", spec)]);
    run(&dir, "check shop.toml --fix");
    let fixed = fs::read_to_string(dir.path().join("shop.toml")).unwrap();
    assert_eq!(fixed, spec.replace("config.port", "port"));
}

#[test]
fn an_empty_export_of_an_inventory_is_a_syntax_error_in_that_file() {
    let dir = temp_dir_with(&[("hosts.json", ""), ("shop.toml", "extends = 'hosts.json'")]);
    let output = run(&dir, "check shop.toml");
    assert!(output.contains("error[syntax]") && output.contains("--> hosts.json"), "{output}");
}

#[test]
fn an_inventory_is_read_and_no_output_has_its_other_variables() {
    let inventory = r#"{"_meta": {"hostvars": {"a": {"pin": "hunter2", "ansible_host": "10.0.0.1"}, "b": {"ansible_host": "no address", "pin": "hunter2"}}, "profile": "inventory_legacy"}, "all": {"children": ["ungrouped", "good", "bad"]}, "bad": {"hosts": ["b"], "vars": {"pin": ["hunter2"]}}, "good": {"hosts": ["a"]}}"#;
    let spec = |group| {
        format!(
            "extends = 'hosts.json'\nname = 'shop'\nlints.open-memcached = 'allow'\nmemcached.m = {{ version = '1.6', hosts = ['{group}'] }}"
        )
    };
    let dir =
        temp_dir_with(&[("hosts.json", inventory), ("good.toml", &spec("good")), ("bad.toml", &spec("bad"))]);
    assert!(run(&dir, "render good.toml m/a/memcached.argv").contains("10.0.0.1"));
    assert!(run(&dir, "check bad.toml").contains("`no address` is not an address"));
    for line in [
        "check .",
        "check bad.toml --format json",
        "check bad.toml --format sarif",
        "explain good.toml m address",
        "diff good.toml bad.toml",
    ] {
        let output = run(&dir, line);
        assert!(output.contains("hosts.json") && !output.contains("hunter2"), "{output}");
    }
}
