//! Tests of the settings that are derived from the `tls` table.

use cachewright_servers::value::Value;

use crate::ConfigValue;
use crate::testing::{lower_spec, rule_names};

fn spec(version: &str, topology: &str, rest: &str) -> String {
    format!(
        "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\nb = {{ address = \"127.0.0.2\" }}\n\
         [redis.s]\nversion = \"{version}\"\n{topology}\n{rest}\n"
    )
}

/// The value of a directive on every node.
fn values(topology: &str, rest: &str, name: &str) -> Vec<Option<String>> {
    let model = lower_spec(&spec("7.2", topology, rest), &[]).model.unwrap();
    let deployment = &model.deployments[0];
    let value = |node: &crate::Node| match &node.config.setting(name)?.value {
        ConfigValue::Known(Value::Integer(number)) => Some(number.to_string()),
        ConfigValue::Known(Value::Bool(on)) => Some(on.to_string()),
        other => panic!("{other:?}"),
    };
    deployment.nodes.iter().map(value).collect()
}

const REPLICATED: &str = "topology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]";
const NONE: [&str; 0] = [];

/// Certificate files that are set by hand, under `config`.
const FILES: &str =
    "config.tls-cert-file = \"/c\"\nconfig.tls-key-file = \"/k\"\nconfig.tls-ca-cert-file = \"/a\"\n";

#[test]
fn explicit_tls_is_reported_once_in_replicated_topologies() {
    let files = FILES;
    for line in
        ["tls-port = 6390", "tls-replication = true", "tls-port = 6390\nconfig.tls-replication = \"yes\""]
    {
        assert_eq!(
            rule_names(&spec("7.2", REPLICATED, &format!("{files}config.{line}"))),
            ["derived-setting-conflict"],
            "{line}"
        );
        assert_eq!(
            rule_names(&spec("7.2", REPLICATED, &format!("config.{line}"))),
            ["derived-setting-conflict"],
            "{line}"
        );
    }
    let standalone = "topology = \"standalone\"\nhosts = [\"a\", \"b\"]";
    assert_eq!(rule_names(&spec("7.2", standalone, &format!("{files}config.tls-port = 6390"))), NONE);
    assert_eq!(
        rule_names(&spec("7.2", REPLICATED, &format!("{files}config.tls-port = {{ override = 6390 }}"))),
        NONE
    );
    assert_eq!(
        rule_names(&spec("7.2", REPLICATED, "config.tls-port = 0\nconfig.tls-replication = false")),
        NONE
    );
    let node = format!("{files}nodes.a.config.tls-port = 6390");
    assert_eq!(rule_names(&spec("7.2", REPLICATED, &node)), ["derived-setting-conflict"]);
}

const TLS_TABLE: &str = "tls = { cert-file = \"/c\", key-file = \"/k\", ca-cert-file = \"/a\" }";

#[test]
fn a_separate_tls_port_counts_up_with_the_plain_one() {
    let table = TLS_TABLE.replace(" }", ", port = 7100 }");
    let expected_ports = |ports: &[u16]| ports.iter().map(|port| Some(port.to_string())).collect::<Vec<_>>();
    let standalone = "topology = \"standalone\"\nport = 7000\nhosts = [\"a\", \"b\", \"a\"]";
    // The third node is the second on host `a`, so it gets the next port.
    assert_eq!(values(standalone, &table, "tls-port"), expected_ports(&[7100, 7100, 7101]));
    assert_eq!(rule_names(&spec("7.2", standalone, &table)), NONE);
    let cluster =
        "topology = \"cluster\"\nport = 7000\nhosts = [\"a\", \"b\"]\nshards = 3\nsurvives = \"nothing\"";
    assert_eq!(values(cluster, &table, "tls-port"), expected_ports(&[7100, 7100, 7101]));
    let last = TLS_TABLE.replace(" }", ", port = 65535 }");
    assert_eq!(rule_names(&spec("7.2", standalone, &last)), ["invalid-value"]);
}

#[test]
fn replication_uses_tls_if_there_are_replicas() {
    let standalone = "topology = \"standalone\"\nhosts = [\"a\", \"b\"]";
    assert_eq!(values(standalone, TLS_TABLE, "tls-replication"), [None, None]);
    let on = Some("true".to_owned());
    assert_eq!(values(REPLICATED, TLS_TABLE, "tls-replication"), [on.clone(), on.clone()]);
    let explicit = TLS_TABLE.replace(" }", ", replication = true }");
    assert_eq!(values(standalone, &explicit, "tls-replication"), [on.clone(), on]);
}

#[test]
fn key_passwords_need_a_server_that_supports_them() {
    let table = TLS_TABLE.replace(" }", ", key-file-password = { env = \"KEY\" } }");
    // `6.2` includes 6.2.0, which lacks the setting.
    for (version, error_count) in [("6.0", 1), ("6.2", 1), ("6.2.2", 0), ("7.2", 0)] {
        let compiled = lower_spec(&spec(version, REPLICATED, &table), &[]);
        let titles: Vec<_> =
            compiled.diagnostics.iter().map(|diagnostic| diagnostic.title.as_str()).collect();
        let title = format!("`tls.key-file-password` needs Redis 6.2.2, and `s` runs {version}");
        assert_eq!(titles, vec![title.as_str(); error_count], "{version}");
    }
}

#[test]
fn missing_tls_settings_or_build_support_are_reported() {
    assert_eq!(
        rule_names(&spec("7.2", REPLICATED, &format!("{TLS_TABLE}\nconfig.tls-replication = true"))),
        NONE
    );
    assert_eq!(
        rule_names(&spec("7.2", REPLICATED, &format!("tls = 3\n{FILES}config.tls-replication = true"))),
        ["wrong-type"]
    );
    let build_without_tls = "build = { tls = false }\nconfig.tls-replication = true";
    assert!(!rule_names(&spec("7.2", REPLICATED, build_without_tls)).contains(&"derived-setting-conflict"));
}
