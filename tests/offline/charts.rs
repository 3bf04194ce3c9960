//! `check` and `diff` on Helm releases. Each answer for a known chart agrees with `helm template`.

use std::fmt::Write as _;

use cachewright_test_servers::files::temp_dir_with;
use serde_json::Value;

use crate::support::cli::run_in;

/// An Argo CD application. `chart` is `REPOSITORY/NAME VERSION`, and `values` are entries in YAML's flow style.
fn application(chart: &str, values: &str) -> String {
    let (chart, version) = chart.split_once(' ').unwrap();
    format!(
        "apiVersion: argoproj.io/v1alpha1\nkind: Application\nmetadata: {{name: app}}\nspec:\n  \
         source: {{chart: {chart}, targetRevision: '{version}', helm: {{valuesObject: {{{values}}}}}}}\n"
    )
}

fn check(chart: &str, values: &str) -> Value {
    let dir = temp_dir_with(&[("app.yaml", &application(chart, values))]);
    serde_json::from_str(&run_in(dir.path(), &["check", "--format", "json", "app.yaml"]).out).unwrap()
}

/// The changes between two releases, with the names of the nodes that they belong to.
fn changes(old: (&str, &str), new: (&str, &str)) -> String {
    let dir =
        temp_dir_with(&[("old.yaml", &application(old.0, old.1)), ("new.yaml", &application(new.0, new.1))]);
    let run = run_in(dir.path(), &["diff", "--format", "json", "old.yaml", "new.yaml"]);
    let diff: Value = serde_json::from_str(&run.out).unwrap();
    let names = |changes: &Value| {
        let names = changes
            .as_array()
            .unwrap()
            .iter()
            .map(|change| change["name"].as_str().or(change["kind"].as_str()));
        names.flatten().collect::<Vec<_>>().join(", ")
    };
    let mut text = names(&diff["deployments"]);
    for node in diff["nodes"].as_array().unwrap() {
        let restart = if node["restart"] == true { " restarts" } else { "" };
        write!(text, "[{}{restart}: {}]", node["node"].as_str().unwrap(), names(&node["changes"])).unwrap();
    }
    text
}

const NO_VOLUME: &str = "architecture: standalone, master: {persistence: {enabled: false}}";

#[test]
fn a_chart_bump_is_a_restart_if_the_pods_have_the_version() {
    for (chart, old, new, values, expected) in [
        ("bitnami/redis", "20.1.0", "20.1.1", NO_VOLUME, "[app-redis-master restarts: chart version, data]"),
        (
            "bitnami/redis",
            "20.1.0",
            "20.1.1",
            "architecture: standalone",
            "[app-redis-master restarts: chart version]",
        ),
        ("bitnami/memcached", "7.4.2", "7.4.3", "", "[app-memcached restarts: chart version, data]"),
        ("valkey/valkey", "0.9.0", "0.9.1", "", "[app-valkey restarts: chart version, data]"),
        ("cloudpirates/redis", "0.34.17", "0.34.18", "", "chart version"),
        // Both ranges give the same chart.
        ("bitnami/redis", "^20.1.0", "^20.2.0", NO_VOLUME, "chart version"),
    ] {
        let found = changes((&format!("{chart} {old}"), values), (&format!("{chart} {new}"), values));
        assert_eq!(found, expected, "{chart} {old}");
    }
}

#[test]
fn a_value_only_restarts_the_pods_that_get_it() {
    let chart = "bitnami/redis 18.6.1";
    let values = |master: &str, others: &str| {
        format!("architecture: standalone, master: {{persistence: {{enabled: false}}, {master}}}, {others}")
    };
    for (master, others, expected) in [
        ("nodeSelector: {a: b}", "", "master.nodeSelector[app-redis-master restarts: pod template, data]"),
        (
            "resources: {requests: {cpu: 1}}",
            "",
            "master.resources[app-redis-master restarts: pod template, data]",
        ),
        (
            "podAnnotations: {a: b}",
            "",
            "master.podAnnotations[app-redis-master restarts: pod template, data]",
        ),
        ("", "replica: {nodeSelector: {a: b}}", "replica.nodeSelector"),
        ("", "metrics: {resources: {limits: {cpu: 1}}}", "metrics.resources"),
        ("service: {ports: {redis: 6380}}", "", "[app-redis-master: published ports]"),
        ("", "nameOverride: kv", "[app-kv-master: server][app-redis-master: server]"),
    ] {
        assert_eq!(changes((chart, NO_VOLUME), (chart, &values(master, others))), expected);
    }
}

#[test]
fn an_enabled_subchart_is_the_same_server_whatever_values_it_gets() {
    let chart = "example/portal 1.0.0";
    for (added, expected) in [
        ("master: {resources: {limits: {memory: 300Mi}}}", "master.resources"),
        ("architecture: standalone", "architecture"),
        ("master: {configuration: hz 20}", "master.configuration"),
    ] {
        // With a second server, the two sides are paired by name.
        let values = |added: &str| format!("memcached: {{enabled: true}}, redis: {{enabled: true, {added}}}");
        assert_eq!(changes((chart, &values("")), (chart, &values(added))), expected);
    }
    for values in ["redis: {enabled: true, host: kv}", "redis: {enabled: true, host: kv, replicaCount: 1}"] {
        assert_eq!(check(chart, values)["servers"], Value::Array(Vec::new()), "{values}");
    }
}

#[test]
fn the_strategy_of_a_chart_is_read_and_named() {
    let help = |chart: &str, values: &str| {
        let report = check(chart, values);
        let finding =
            report["findings"].as_array().unwrap().iter().find(|found| found["rule"] == "shared-volume");
        finding.map(|finding| finding["help"][0].to_string())
    };
    for (chart, values, field, recreate) in [
        (
            "valkey/valkey 0.11.0",
            "dataStorage: {enabled: true, requestedSize: 40Gi}, MORE",
            "`deploymentStrategy`",
            "deploymentStrategy: Recreate",
        ),
        (
            "bitnami/redis 22.0.7",
            "architecture: standalone, master: {kind: Deployment, MORE}",
            "`master.updateStrategy.type`",
            "updateStrategy: {type: Recreate}",
        ),
    ] {
        assert!(help(chart, &values.replace("MORE", "")).unwrap().contains(field), "{chart}");
        assert_eq!(help(chart, &values.replace("MORE", recreate)), None, "{chart}");
    }
}

#[test]
fn what_the_model_of_a_chart_lacks_is_not_fully_checked() {
    for (chart, values, is_full) in [
        ("valkey/valkey 0.11.0", "", true),
        ("valkey/valkey 99.0.0", "", false),
        ("valkey/valkey 0.11.0", "extraInitContainers: [{name: edit}]", false),
        ("bitnami/redis 22.0.7", "master: {extraPodSpec: {hostNetwork: true}}", false),
        (
            "bitnami/redis 22.0.7",
            "sentinel: {enabled: true, masterService: {enabled: true, type: NodePort}}",
            false,
        ),
        ("cloudpirates/redis 0.34.18", "customScripts: {postStart: {enabled: true}}", false),
    ] {
        assert_eq!(check(chart, values)["servers"][0]["coverage"] == "settings", is_full, "{chart} {values}");
    }
}
