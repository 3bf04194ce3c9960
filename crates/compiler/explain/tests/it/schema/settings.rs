//! What the schema suggests and validates in `config` tables.

use cachewright_servers::catalog::memcached::{OptionValue, options};
use cachewright_servers::catalog::{Engine, SettingOwner, ValueKind, directives};
use cachewright_servers::value::{SpecValue, to_conf_lines};
use serde_json::json;

use super::validator::Schema;

#[test]
fn enum_values_of_every_version_are_accepted() {
    let schema = Schema::new();
    let mut cases = Vec::new();
    for engine in [Engine::Redis, Engine::Valkey] {
        for facts in directives(engine).iter().flat_map(|directive| directive.revisions) {
            let (ValueKind::Enum(words) | ValueKind::Flags(words)) = facts.kind else { continue };
            for name in facts.names() {
                cases.extend(words.iter().map(|word| (engine, name, word.word)));
            }
        }
    }
    for facts in options().iter().flat_map(|option| option.revisions) {
        let OptionValue::Word(words) = facts.value else { continue };
        cases.extend(words.iter().map(|word| (Engine::Memcached, facts.name, *word)));
    }
    // Guards against loops that find nothing.
    assert!(cases.len() > 200, "{}", cases.len());
    for (engine, name, word) in cases {
        for value in [json!(word), json!(word.to_uppercase()), json!({ "override": word })] {
            let tables = json!({ "a": { "config": { name: value } } });
            let layer = json!({ engine.name(): tables, "profiles": tables });
            assert!(schema.accepts(&layer), "{layer}");
        }
    }
}

#[test]
fn lists_are_accepted_where_check_accepts_them() {
    let schema = Schema::new();
    let repeatable = options().iter().filter(|option| option.accumulates);
    let mut cases: Vec<_> = repeatable.map(|option| (Engine::Memcached, option.name)).collect();
    for engine in [Engine::Redis, Engine::Valkey] {
        for directive in directives(engine)
            .iter()
            .filter(|directive| directive.owner != SettingOwner::Server && !directive.secret)
        {
            // `check` accepts a list for a setting if it can turn an empty list into lines.
            let lists = directive
                .revisions
                .iter()
                .filter(|facts| to_conf_lines(directive, &SpecValue::List(Vec::new()), facts.since).is_ok());
            cases.extend(lists.map(|facts| (engine, facts.name)));
        }
    }
    assert!(cases.len() > 20, "{cases:?}");
    for (engine, name) in cases {
        let layer = json!({ engine.name(): { "a": { "config": { name: ["x", 1] } } } });
        assert!(schema.accepts(&layer), "{layer}");
    }
}

#[test]
fn secrets_must_be_references() {
    let schema = Schema::new();
    let validator = schema.validator_for_definition("redis-settings/properties/requirepass");
    for valid in
        [json!({ "env": "A" }), json!({ "file": "/a" }), json!(""), json!({ "override": { "env": "A" } })]
    {
        assert!(validator.is_valid(&valid), "{valid}");
    }
    for wrong in [json!("hunter2"), json!(7), json!({ "value": "hunter2" })] {
        assert!(!validator.is_valid(&wrong), "{wrong}");
    }
}

#[test]
fn settings_have_descriptions_and_keywords() {
    let schema = Schema::new();
    let settings = schema.value_at("/definitions/redis-settings/properties");
    let policy = &settings["maxmemory-policy"]["anyOf"][0];
    assert!(policy["enum"].as_array().unwrap().contains(&json!("allkeys-lru")), "{policy}");
    assert!(policy["description"].as_str().unwrap().contains("evicted"), "{policy}");
    assert!(settings.get("replicaof").is_none(), "servers write it themselves");
    for (name, setting) in settings.as_object().unwrap().iter().filter(|(name, _)| *name != "unset") {
        let description = setting["description"].as_str().or(setting["anyOf"][0]["description"].as_str());
        assert!(description.is_some_and(|text| text.ends_with('.')), "{name}: {setting}");
    }
}

#[test]
fn a_derived_setting_is_accepted_with_and_without_override() {
    let schema = Schema::new();
    for (engine, name) in
        [("redis", "bind"), ("valkey", "bind"), ("sentinels", "bind"), ("memcached", "listen")]
    {
        for plain in [json!("0.0.0.0"), json!(["127.0.0.1", "::1"])] {
            for value in [json!({ "override": plain }), plain] {
                let layer = json!({ engine: { "a": { "config": { name: value } } } });
                assert!(schema.accepts(&layer), "{layer}");
            }
        }
    }
}
