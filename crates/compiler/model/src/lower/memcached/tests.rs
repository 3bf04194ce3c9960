//! Lowering memcached deployments, from spec to options.

use super::*;
use crate::testing::{lower_spec, rule_names};

/// A memcached deployment with two nodes on `a` and one on the IPv6 host `b`. `config` has its options.
fn spec(version: &str, config: &str) -> String {
    format!(
        "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\" }}\nb = {{ address = \"::1\" }}\n\
         [memcached.m]\nversion = \"{version}\"\nhosts = [\"a\", \"a\", \"b\"]\n[memcached.m.config]\n{config}\n"
    )
}

#[test]
fn nodes_have_typed_and_derived_options() {
    let compiled = lower_spec(
        &spec(
            "1.6.18",
            "memory-limit = 1024\nmax-item-size = \"2m\"\ndisable-cas = true\nenable-largepages = false\n\
         slab_sizes = [64, 128]\next_path = [\"/d/a:1g\", \"/d/b:1g\"]\next_wbuf_size = 8",
        ),
        &[],
    );
    assert!(compiled.diagnostics.is_empty(), "{:?}", compiled.diagnostics);
    let nodes = compiled.model.unwrap().deployments.remove(0).set.nodes;
    let ids: Vec<_> = nodes.iter().map(|node| (node.id.0.as_str(), node.port)).collect();
    assert_eq!(ids, [("a-11211", 11211), ("a-11212", 11212), ("b", 11211)]);
    let options = |node: &Node| -> Vec<String> {
        let text = |(name, value): (&str, Option<&str>)| match value {
            Some(value) => format!("{name}={value}"),
            None => name.to_owned(),
        };
        node.config.settings.own.arguments().map(text).collect()
    };
    assert_eq!(
        options(&nodes[1]),
        [
            "disable-cas",
            "ext_path=/d/a:1g",
            "ext_path=/d/b:1g",
            "ext_wbuf_size=8",
            "listen=10.0.0.1,127.0.0.1",
            "max-item-size=2097152",
            "memory-limit=1024",
            "port=11212",
            "slab_sizes=64-128"
        ]
    );
    assert!(options(&nodes[2]).contains(&"listen=[::1]".to_owned()));
}

#[test]
fn each_mistake_is_reported_once() {
    let check = |config| rule_names(&spec("1.6.38", config));
    assert_eq!(check("m = 64"), ["unknown-directive"]);
    assert_eq!(check("memory_limit = 64"), ["unknown-directive"]);
    assert_eq!(check("help = true"), ["unknown-directive"]);
    assert_eq!(check("memory-limit = \"64g\""), ["reinterpreted-value"]);
    assert_eq!(check("max-item-size = \"1g\""), ["invalid-value"]);
    // An item may take at most half of the memory, which is 64 MB by default.
    assert_eq!(check("max-item-size = \"40m\""), ["contradictory-settings"]);
    assert_eq!(check("conn-limit = 0"), ["invalid-value"]);
    assert_eq!(check("disable-cas = \"yes\""), ["invalid-value"]);
    assert_eq!(check("threads = true"), ["invalid-value"]);
    assert_eq!(check("protocol = \"acsii\""), ["invalid-value"]);
    assert_eq!(check("modern = true"), ["ignored-directive"]);
    assert_eq!(check("port = 5"), ["derived-setting-conflict"; 1]);
    assert_eq!(check("no_slab_automove = true\nslab_automove = 2"), ["conflicting-aliases"]);
    assert_eq!(check("proxy_config = \"x\""), ["unavailable-directive"]);
    assert_eq!(rule_names(&spec("1.6", "meta_response_old = true")), ["unavailable-directive"]);
    assert_eq!(rule_names(&spec("1.6", "napi-ids = 2")), ["unavailable-directive"]);
    assert_eq!(rule_names(&spec("1.5", "threads = 2")), ["unsupported-version"]);
    assert_eq!(check("memory-limit = \"${MEM}\""), ["unexpanded-placeholder"]);
}

#[test]
fn derived_options_can_be_overridden() {
    let compiled = lower_spec(&spec("1.6.18", "listen = { override = \"10.0.0.9\" }"), &[]);
    assert!(compiled.diagnostics.is_empty(), "{:?}", compiled.diagnostics);
    let nodes = compiled.model.unwrap().deployments.remove(0).set.nodes;
    assert_eq!(nodes[0].config.settings.own.get("listen").unwrap().first_word(), Some("10.0.0.9"));
}
