//! The schema refuses typos that `check` reports, and nothing that `check` accepts.

use std::collections::BTreeMap;

use cachewright_compile::Compiled;
use cachewright_diagnostic::Level;
use cachewright_test_fleets::mutations::mutate::mutations;
use cachewright_test_fleets::mutations::specs;
use cachewright_test_servers::random::{self, Random};

use super::validator::{Schema, layer_as_json};

fn check_accepts(compiled: &Compiled) -> bool {
    // One layer of a spec may leave things out.
    let mut findings = compiled.diagnostics.clone();
    cachewright_lint::example::ignore_omissions(&mut findings, None);
    findings.iter().all(|finding| finding.level != Level::Error)
}

/// The results for one kind of mutation.
#[derive(Debug, Default)]
struct Stats {
    tried: usize,
    rejected: usize,
}

#[test]
#[ignore = "is heavy: run scripts/test --faults"]
fn heavy_one_wrong_token_is_rejected_only_where_check_refuses_it() {
    let schema = Schema::new();
    let mut kinds: BTreeMap<&str, Stats> = BTreeMap::new();
    let mut mismatches = Vec::new();
    for spec in specs::all() {
        for path in spec.files.keys() {
            for mutation in mutations(&spec, path, &mut Random::new(random::seed())) {
                let Some(layer) = layer_as_json(path, &mutation.text) else { continue };
                // The schema sees a TOML date as a string, so it must accept one wherever a string fits.
                let kind = if mutation.text.contains("1979-05-27") { "date" } else { mutation.kind };
                let stats = kinds.entry(kind).or_default();
                stats.tried += 1;
                if schema.accepts(&layer) {
                    // A misspelled name of a rule is only a warning, so it does not count as a key.
                    let spec = spec.with_file(path, mutation.text);
                    let names_no_rule =
                        || spec.compile().diagnostics.iter().any(|found| found.rule.name == "unknown-lint");
                    if kind == "misspelt key" && names_no_rule() {
                        stats.tried -= 1;
                    }
                    continue;
                }
                stats.rejected += 1;
                if check_accepts(&spec.with_file(path, mutation.text).compile()) {
                    mismatches.push(format!("{path}: {}: {:?}", mutation.description, schema.errors(&layer)));
                }
            }
        }
    }
    eprintln!("{kinds:?}");
    assert!(mismatches.is_empty(), "{mismatches:#?}");
    let rejected_percent = |kind| 100 * kinds[kind].rejected / kinds[kind].tried;
    assert!(kinds["misspelt key"].tried > 300 && rejected_percent("misspelt key") == 100, "{kinds:?}");
    // The schema cannot reject all of these: it knows neither every setting nor which versions exist.
    assert!(rejected_percent("wrong type") >= 95 && rejected_percent("out of range") >= 80, "{kinds:?}");
}

const BASE: &str = "format = 1\nname = \"x\"\n\
    hosts.a.address = \"10.0.0.1\"\nhosts.b.address = \"10.0.0.2\"\n\
    redis.s.version = \"7.2\"\nredis.s.topology = \"standalone\"\nredis.s.hosts = [\"a\", \"b\"]\n\
    memcached.m.version = \"1.6.38\"\nmemcached.m.hosts = [\"a\"]\n";

/// [`BASE`] with a change `(from, to)`: `to` replaces the first `from`, or is appended if `from` is empty.
fn base_spec_with_change(change: &(&str, &str)) -> String {
    let (from, to) = change;
    assert!(from.is_empty() || BASE.contains(from), "{from}");
    if from.is_empty() { format!("{BASE}{to}\n") } else { BASE.replacen(from, to, 1) }
}

/// Changes with one deliberate mistake each, such as a misspelled key or a wrong type. See [`base_spec_with_change`].
const INVALID: &[(&str, &str)] = &[
    ("format = 1", "format = 2"),
    ("format = 1", "format = \"1\""),
    ("name = \"x\"", "name = \"\""),
    ("name = \"x\"", "nmae = \"x\""),
    ("hosts.b", "hosts.\"b c\""),
    ("hosts.b", "host.b"),
    ("", "hosts.b.zoen = \"z\""),
    ("", "hosts.b.memory = \"4 gb\""),
    ("", "hosts.b.memory = -1"),
    ("", "hosts.b.cpus = 0"),
    ("", "hosts.b.swap = \"no\""),
    ("", "hosts.b.transparent-hugepage = \"off\""),
    ("", "hosts.b.sysctl = { vm = { swappiness = true } }"),
    ("version = \"7.2\"", "version = 7.2"),
    ("version = \"7.2\"", "version = \"7\""),
    ("version = \"7.2\"", "version = \"07.2\""),
    ("topology = \"standalone\"", "topology = \"Standalone\""),
    ("topology = \"standalone\"", "topology = [\"standalone\"]"),
    ("hosts = [\"a\", \"b\"]", "hosts = \"a\""),
    ("hosts = [\"a\", \"b\"]", "hosts = [\"a\", 7]"),
    ("", "redis.s.port = 70000"),
    ("", "redis.s.port = \"6379\""),
    ("", "redis.s.maxmemory = \"1gb\""),
    ("", "redis.s.shards = 0"),
    ("", "redis.s.replicas = 101"),
    ("", "redis.s.survives = \"zones\""),
    ("", "redis.s.build = { tls = \"yes\" }"),
    ("", "redis.s.users.app.password = [\"hunter2\"]"),
    ("", "redis.s.config.masterauth = { env = \"A\", hashed = true }"),
    ("", "redis.s.users.app.password = [{ env = \"A\", unset = [\"file\"] }]"),
    ("", "redis.s.users.app.rules = [7]"),
    ("", "redis.s.users.app.enable = true"),
    ("", "redis.s.config.maxmemroy = \"1gb\""),
    ("", "redis.s.config.maxmemory-policy = \"allkeys-lfru\""),
    ("", "redis.s.config.requirepass = \"hunter2\""),
    ("", "redis.s.config.hz = [10]"),
    ("", "redis.s.config.maxmemory = { override = \"1gb\", why = \"x\" }"),
    ("", "redis.s.config.maxmemory = { env = \"A\" }"),
    ("", "redis.s.config.replicaof = \"10.0.0.1 6379\""),
    ("", "redis.s.config.max-item-size = \"2m\""),
    ("", "redis.s.config.unset = \"maxmemory\""),
    ("", "redis.s.nodes.a.config.maxmemroy = 1"),
    ("", "memcached.m.config.maxmemory = 64"),
    ("", "memcached.m.config.Memory-Limit = 64"),
    ("", "memcached.m.config.vendor.setting = 1"),
    ("", "memcached.m.topology = \"standalone\""),
    ("", "redis.s.service.user = \"a b\""),
    ("", "redis.s.service.user = 999"),
    ("", "redis.s.service.group = \"-x\""),
    ("", "redis.s.service.binary = \"redis-server\""),
    ("", "redis.s.service.binarys = \"/opt/redis\""),
    ("", "memcached.m.install-dir = \"etc/m\""),
    ("", "sentinels.s.install-dir = \"/etc/a b\""),
    ("", "templates = [\"a\"]"),
    ("", "artifacts.a.path = \"../a\""),
    ("", "artifacts.a.path = \"/etc/a\""),
    ("", "artifacts.a.path = \"a//b\""),
    ("", "artifacts.a.path = \"a:b\""),
    ("", "artifacts.a.per = \"nodes\""),
    ("", "artifacts.a.mode = \"0777\""),
    ("", "artifacts.a.mode = 644"),
    ("", "artifacts.a.engines = \"redis\""),
    ("", "artifacts.a.engines = [\"rediss\"]"),
    ("", "lints.wrong-type = \"allow\""),
    ("", "lints.unused-host = \"ignore\""),
    ("", "lints.unused-host = { level = \"allow\", until = \"soon\" }"),
    ("format = 1", "format = 1\nextends = 1"),
];

/// Unusual but valid changes, in the same form. The first leaves the base spec as it is.
const VALID: &[(&str, &str)] = &[
    ("", ""),
    ("", "hosts.b.memory = \"4GB\"\nhosts.b.sysctl.vm.swappiness = 1"),
    ("", "redis.s.config.maxmemory-policy = \"ALLKEYS-LRU\""),
    ("", "redis.s.config.appendonly = \"YES\""),
    ("", "redis.s.config.hz = \"10\""),
    ("", "redis.s.config.save = []"),
    ("", "redis.s.config.slave-priority = 10"),
    ("", "redis.s.config.requirepass = { override = { env = \"A\" } }"),
    ("", "redis.s.config.bind = { override = [\"0.0.0.0\"] }"),
    (
        "version = \"7.2\"",
        "version = \"8.0\"\nredis.s.build.modules = true\nredis.s.config.search-timeout = 5",
    ),
    (
        "version = \"7.2\"",
        "version = \"8.0\"\nredis.s.build.modules = true\nredis.s.nodes.a.config.search-timeout = 5",
    ),
    (
        "version = \"7.2\"",
        "version = \"8.0\"\nredis.s.build.modules = true\nredis.s.profiles = [\"p\"]\nprofiles.p.config.search-timeout = 5",
    ),
    (
        "",
        "redis.s.service = { user = \"_cache\", group = \"999\", binary = \"/opt/redis-7.2/bin/redis-server\" }",
    ),
    ("", "redis.s.install-dir = \"/opt/cache/\"\nmemcached.m.service.user = \"www-data\""),
    ("", "lints.unused-host = { level = \"allow\", reason = \"soon\", until = 2027-03-01 }"),
    ("", "lints.unused-host = \"error\""),
    ("", "lints.removed-rule = \"allow\""),
];

#[test]
fn typos_are_rejected_if_check_refuses_them() {
    let schema = Schema::new();
    for change in INVALID {
        let text = base_spec_with_change(change);
        let layer = layer_as_json("a.toml", &text).unwrap_or_else(|| panic!("no TOML: {text}"));
        assert!(!check_accepts(&specs::compile_text(text.clone())), "check accepts {change:?}");
        assert!(!schema.accepts(&layer), "the schema accepts {change:?}");
    }
}

#[test]
fn unusual_but_valid_specs_are_accepted() {
    let schema = Schema::new();
    for change in VALID {
        let text = base_spec_with_change(change);
        let Some(layer) = layer_as_json("a.toml", &text) else { panic!("no TOML: {text}") };
        let compiled = specs::compile_text(text.clone());
        let findings: Vec<_> = compiled.diagnostics.iter().map(|finding| &finding.title).collect();
        assert!(check_accepts(&compiled), "check refuses {change:?}: {findings:?}");
        let errors = schema.errors(&layer);
        assert!(errors.is_empty(), "the schema refuses {change:?}: {errors:#?}");
    }
}

#[test]
fn artifact_paths_and_modes_are_validated() {
    let schema = Schema::new();
    let accepts = |path: &str, mode: &str| {
        let text = format!("artifacts.a = {{ path = \"{path}\", mode = \"{mode}\" }}\n");
        schema.accepts(&layer_as_json("a.toml", &text).unwrap())
    };
    for path in ["motd", "monitoring/targets.json", "a b/c.d/e-f", "grüße", "a..b"] {
        assert!(accepts(path, "0644"), "{path}");
    }
    for path in ["", ".", "..", "a/..", "a/", ".hidden", "a/.b", "a\\\\b", "a\\tb", "a\\u0085b"] {
        assert!(!accepts(path, "0644"), "{path}");
    }
    for mode in ["0644", "755", "0600", "0640"] {
        assert!(accepts("a", mode), "{mode}");
    }
    for mode in ["0664", "0444", "1755", "00644", "64", "0o644", "0648"] {
        assert!(!accepts("a", mode), "{mode}");
    }
}

#[test]
fn layers_can_be_incomplete_and_remove_keys() {
    let schema = Schema::new();
    for text in [
        "",
        "hosts.a.zone = \"z\"",
        "extends = \"base.toml\"\nunset = [\"lints\"]",
        "extends = [\"base.toml\", \"hosts.json\"]\nredis.s.unset = [\"survives\"]\nhosts.unset = [\"b\"]",
        "redis.s.config.unset = [\"maxmemory\"]\nredis.s.users.app.unset = [\"rules\"]",
        "redis.s.replication.password = { unset = [\"env\"], file = \"/a\" }",
        "sentinels.main.config = { unset = [\"loglevel\"] }\nprofiles.p.config.maxmemory = 1",
    ] {
        let errors = schema.errors(&layer_as_json("a.toml", text).unwrap());
        assert!(errors.is_empty(), "{text}: {errors:#?}");
    }
}
