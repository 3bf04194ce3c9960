//! Tests of how server configurations from different sources compare.

use std::collections::BTreeMap;

use cachewright_servers::catalog::{
    Build, ConfigGetVisibility, Engine, Modules, Target, VersionRange, directives, supported_minors,
};
use cachewright_servers::value::Value;

use super::*;

const BUILD: Build =
    Build { tls: true, defrag: true, systemd: true, compression: false, modules: Modules::NONE };

fn target(engine: Engine, version: &str) -> Target {
    Target::new(engine, VersionRange::exactly(version.parse().unwrap()), BUILD)
}

/// A server whose file has these settings, each as `(name, value)`.
fn written(target: Target, lines: &[(&str, &str)]) -> ServerConfig {
    let is_memcached = target.engine == Engine::Memcached;
    let mut config =
        ServerConfig::new(if is_memcached { NodeKind::Memcached } else { NodeKind::Server }, target);
    for (name, text) in lines {
        // These values are lists of words. All others are parsed as `CONFIG GET` prints them.
        if is_memcached || *name == "loadmodule" {
            let words = Value::Args(text.split_whitespace().map(Vec::from).collect());
            config.set(&SettingKey::setting(&target, name), vec![words], Origin::Written(None));
        } else {
            config.set_printed(name, text.as_bytes(), Origin::Written(None));
        }
    }
    config
}

/// The names of the settings that are known to differ.
fn certain_differences(old: &ServerConfig, new: &ServerConfig) -> Vec<String> {
    let settings = compare(old, new).settings.into_iter().filter(|difference| difference.is_certain);
    settings.map(|difference| difference.key.to_string()).collect()
}

#[test]
fn a_sentinel_starts_without_protected_mode() {
    let unset = ServerConfig::new(NodeKind::Sentinel, target(Engine::Redis, "7.4.2"));
    let mut off = unset.clone();
    off.set_printed("protected-mode", b"no", Origin::Written(None));
    assert_eq!(certain_differences(&unset, &off), [""; 0]);
}

/// Otherwise `check` would look at other values than `diff` and `drift` compare.
#[test]
fn rules_see_the_values_that_are_compared() {
    let spec = "format = 1\nname = 'x'\nhosts.a.address = '10.0.0.1'\nhosts.b.address = '10.0.0.2'\n\
        [sentinels.m]\nversion = '7.2'\nhosts = ['a']\n\
        [redis.s]\nversion = '7.2'\ntopology = 'sentinel'\ninitial-primary = 'a'\nreplicas = ['b']\n\
        sentinel = { set = 'm', quorum = 1 }\nconfig = { save = [], slave-priority = 5 }\n\
        nodes.b.config.client-output-buffer-limit = 'pubsub 1mb 0 0'\n";
    let model = crate::testing::lower_spec(spec, &[]).model.unwrap();
    assert_eq!(crate::AnyNode::all(&model).count(), 3);
    for node in crate::AnyNode::all(&model) {
        let compared = ServerConfig::from_node(&model, &node, *node.target(), &crate::NoSecrets);
        let seen_by_rules = node.config;
        // Rules ask the topology for the role.
        for name in directives(node.target())
            .iter()
            .map(|directive| directive.name)
            .filter(|name| *name != "replicaof")
        {
            if let Some(value) = compared.value(name) {
                assert_eq!(seen_by_rules.value(name), Some(value), "{name} of {}", node.name());
            }
        }
    }
}

/// In every minor version, every default in the catalog is a valid value, and only that of `dir` is not known.
#[test]
fn every_reported_default_is_known() {
    for engine in [Engine::Redis, Engine::Valkey] {
        for minor in supported_minors(engine) {
            let version = minor.range.last;
            let build = Build { modules: Modules::ANY, compression: true, ..BUILD };
            let config = written(Target::new(engine, VersionRange::exactly(version), build), &[]);
            for directive in directives(engine) {
                let Some(facts) = directive.at(version) else { continue };
                if !matches!(facts.shown, ConfigGetVisibility::Listed | ConfigGetVisibility::ByAlias) {
                    continue;
                }
                let printed = match config.in_effect(directive.name).value {
                    ConfigValue::Known(value) => Some(value.to_config_get(directive, version)),
                    ConfigValue::Unset => Some(Vec::new()),
                    _ => None,
                };
                let name = format!("{engine} {version} {}", facts.name);
                assert_eq!(printed.as_deref(), facts.default.map(str::as_bytes), "{name}");
                assert_eq!(printed.is_none(), directive.name == "dir", "{name}");
            }
        }
    }
}

#[test]
fn a_setting_is_the_same_under_the_name_of_another_engine() {
    let redis = written(target(Engine::Redis, "7.2.4"), &[("masteruser", "a"), ("slave-priority", "5")]);
    let valkey = written(target(Engine::Valkey, "8.0.1"), &[("primaryuser", "a"), ("replica-priority", "6")]);
    for (old, new) in [(&redis, &valkey), (&valkey, &redis)] {
        let settings = compare(old, new).settings;
        let edited = settings.iter().filter(|difference| difference.new.origin.is_configured());
        assert_eq!(edited.map(|difference| difference.key.name()).collect::<Vec<_>>(), ["replica-priority"]);
    }
}

#[test]
fn what_a_server_leaves_out_of_its_reply_is_no_difference() {
    let target = target(Engine::Redis, "7.2.4");
    // This version accepts the flag `n`, but does not print it after `A`.
    let declared = written(target, &[("notify-keyspace-events", "AKEn")]);
    let rows = BTreeMap::from([("notify-keyspace-events".to_owned(), b"AKE".to_vec())]);
    assert_eq!(certain_differences(&ServerConfig::from_config_get(target, &rows), &declared), [""; 0]);
    // Two files do differ.
    let other = written(target, &[("notify-keyspace-events", "AKE")]);
    assert_eq!(certain_differences(&other, &declared), ["notify-keyspace-events"]);
}

#[test]
fn a_negated_option_of_memcached_is_the_option_turned_off() {
    let target = target(Engine::Memcached, "1.6.38");
    let negated = written(target, &[("no_slab_automove", "")]);
    assert_eq!(certain_differences(&negated, &written(target, &[("slab_automove", "0")])), [""; 0]);
    assert_eq!(certain_differences(&negated, &written(target, &[])), ["slab_automove"]);
}

#[test]
fn an_option_with_its_default_value_can_still_change_a_memcached() {
    let target = target(Engine::Memcached, "1.6.38");
    let with =
        |option, value| certain_differences(&written(target, &[]), &written(target, &[(option, value)]));
    // Both options are set to their default, but passing them at all turns a feature on.
    assert_eq!(with("D", ":"), ["detail_enabled"]);
    assert_eq!(with("temporary_ttl", "61"), ["temporary_ttl"]);
    assert_eq!(with("threads", "4"), [""; 0]);
}

/// The name of each module that differs, and whether the old and the new server load it.
fn modules(old: &ServerConfig, new: &ServerConfig) -> Vec<(String, bool, bool)> {
    let differences = compare(old, new).modules.into_iter();
    differences.map(|module| (module.name, module.old.is_some(), module.new.is_some())).collect()
}

#[test]
fn a_module_is_identified_by_its_file() {
    let target = target(Engine::Redis, "7.2.4");
    let with = |line| written(target, &[("loadmodule", line)]);
    assert_eq!(modules(&with("/a/graph.so"), &written(target, &[])), [("graph".to_owned(), true, false)]);
    assert_eq!(modules(&with("/a/graph.so"), &with("/b/graph.so X 1")), [("graph".to_owned(), true, true)]);
    assert_eq!(modules(&with("/a/graph.so"), &with("/a/graph.so")), []);
}

/// The modules that a server loses if it runs with the modules `running`, and restarts with these settings.
fn lost(running: &[&str], lines: &[(&str, &str)]) -> Vec<String> {
    let target = target(Engine::Redis, "8.0.2");
    let mut server = ServerConfig::from_config_get(target, &BTreeMap::new());
    server.set_running_modules(&running.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>(), None);
    let differences = compare(&server, &written(target, lines)).modules.into_iter();
    differences.filter(|module| module.new.is_none()).map(|module| module.name).collect()
}

#[test]
fn a_running_module_that_no_line_loads_is_lost() {
    // `ft` is a name under which a server lists the search module.
    let search = [("loadmodule", "/a/redisearch.so")];
    assert_eq!(lost(&["ft"], &[]), ["search"]);
    assert_eq!(lost(&["ft"], &search), [""; 0]);
    assert_eq!(lost(&["ft", "graph"], &search), ["graph"]);
    // The file of an unknown module may have any name.
    let own = [("loadmodule", "/a/own.so")];
    assert_eq!(lost(&["limiter"], &own), [""; 0]);
    assert_eq!(lost(&["graph", "limiter"], &own), ["graph or limiter"]);
}

#[test]
fn the_modules_that_an_image_loads_need_no_line() {
    let target = target(Engine::Redis, "8.0.2");
    let all = ["redisbloom", "redisearch", "redistimeseries", "rejson"];
    let lost = |dir: &str, files: &[&str], lines: &[(&str, &str)]| {
        let mut server = ServerConfig::from_config_get(target, &BTreeMap::new());
        let paths: Vec<String> = files.iter().map(|file| format!("{dir}/{file}.so")).collect();
        server
            .set_running_modules(&paths, Some(paths.iter().map(|path| vec![path.clone().into()]).collect()));
        let mut file = written(target, lines);
        file.assume_image_of(&server);
        modules(&server, &file).into_iter().map(|(name, ..)| name).collect::<Vec<_>>()
    };
    let image = "/usr/local/lib/redis/modules/";
    assert_eq!(lost(image, &all, &[]), [""; 0]);
    assert_eq!(lost(image, &[all.as_slice(), &["graph"]].concat(), &[]), ["graph"]);
    // The packages have the same modules, but only load them with a line.
    assert_eq!(lost("/usr/lib/redis/modules", &all, &[]).len(), 4);
    // The script would have loaded all four, and a server does not start if it loads a module twice.
    assert_eq!(lost(image, &["rejson"], &[]), ["json"]);
    let json = [("loadmodule", "/usr/local/lib/redis/modules//rejson.so")];
    assert_eq!(lost(image, &all, &json), ["bloom", "search", "timeseries"]);
}

#[test]
fn a_value_of_a_module_is_the_same_in_any_spelling() {
    let target = target(Engine::Redis, "8.8.0");
    for (name, reported, same, other) in [
        ("bf-error-rate", "0.0000001", "1e-7", "0.0000002"),
        ("ts-ignore-max-val-diff", "0.500000", "0.5", "0.51"),
        ("ts-compaction-policy", "avg:1M:1d;max:1s:0m", "AVG:60s:24h:0;max:1000m:0;", "avg:1m:1d;max:1s:0m"),
    ] {
        let server = ServerConfig::from_config_get(target, &BTreeMap::from([(name.into(), reported.into())]));
        assert_eq!(certain_differences(&server, &written(target, &[(name, same)])), [""; 0]);
        assert_eq!(certain_differences(&server, &written(target, &[(name, other)])), [name]);
    }
}

#[test]
fn debug_output_has_no_passwords() {
    let names = ["requirepass", "ldap.password", "logfile"];
    let rows = names.into_iter().map(|name| (name.to_owned(), b"hunter2".to_vec())).collect();
    let config = ServerConfig::from_config_get(target(Engine::Redis, "7.2.4"), &rows);
    assert_eq!(config.in_effect("requirepass").value.password(), Some(b"hunter2".as_slice()));
    assert!(!format!("{config:?}").contains("hunter2"));
}
