//! Tests of the templates for known charts, and of the tools that install them.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use cachewright_compile::example::EXAMPLE_DAY;

use crate::Stack;
use crate::existing::check_stack;

/// The number of servers in the first file, and the rules that they violate.
fn verdict(files: &[(&str, &str)]) -> String {
    let stack = Stack::from_memory(files);
    let checked = check_stack(&stack, None, EXAMPLE_DAY);
    let rules: BTreeSet<&str> = checked.diagnostics.iter().map(|finding| finding.rule.name).collect();
    format!("{}: {}", stack.servers.len(), Vec::from_iter(rules).join(" "))
}

/// A Kubernetes resource named `app`. `spec` has the entries of its `spec`, in YAML's flow style.
fn resource(kind: &str, spec: &str) -> String {
    format!("apiVersion: example.com/v1\nkind: {kind}\nmetadata: {{name: app}}\nspec: {{{spec}}}\n")
}

/// To compare a row with the real chart, run `helm template app CHART --version VERSION --values FILE | cachewright check -`.
#[test]
fn each_chart_is_judged() {
    const LIMIT: &str = "resources: {limits: {memory: 256Mi}}";
    const PUBLIC: &str = "service: {type: LoadBalancer}";
    let mut table = String::new();
    // In `values`, `LIMIT` and `PUBLIC` are short for the constants above.
    for (chart, version, values) in [
        ("bitnami/redis", "17.3.5", ""),
        ("bitnami/redis", "21.2.19", ""),
        ("bitnami/redis", "21.2.19", "architecture: standalone, auth: {enabled: false}, master: {PUBLIC}"),
        ("bitnami/redis", "21.2.19", "sentinel: {enabled: true}, replica: {replicaCount: 2}"),
        ("bitnami/redis", "21.2.19", "architecture: '${MODE}'"),
        ("bitnami/valkey", "3.0.5", "primary: {persistence: {enabled: false}}"),
        ("bitnami/redis-cluster", "11.0.5", "redis: {configmap: maxmemory 2gb}"),
        ("bitnami/valkey-cluster", "3.0.0", "usePassword: false, PUBLIC"),
        ("bitnami/memcached", "7.5.3", "args: [/run.sh, -m 1024]"),
        ("valkey/valkey", "0.11.0", "PUBLIC"),
        ("valkey/valkey", "0.11.0", "valkeyConfig: maxmemory 2gb, LIMIT"),
        ("cloudpirates/redis", "0.13.3", "extraConfig: maxmemory 2gb, LIMIT"),
        ("cloudpirates/redis", "0.34.3", "extraConfig: maxmemory 2gb, LIMIT"),
        ("cloudpirates/valkey", "0.11.1", "architecture: replication, sentinel: {enabled: true}"),
        ("cloudpirates/memcached", "0.9.3", "config: {memoryLimit: 1024}, LIMIT"),
    ] {
        let expanded = values.replace("LIMIT", LIMIT).replace("PUBLIC", PUBLIC);
        let source = format!(
            "source: {{chart: {chart}, targetRevision: {version}, helm: {{valuesObject: {{{expanded}}}}}}}"
        );
        let found = verdict(&[("app.yaml", &resource("Application", &source))]);
        writeln!(table, "{chart} {version} {{{values}}}\n  {found}").unwrap();
    }
    insta::assert_snapshot!(table);
}

#[test]
fn a_release_has_the_same_findings_whichever_tool_installs_it() {
    let values = "{architecture: standalone, commonConfiguration: maxmemory 2gb}";
    let source = "source: {repoURL: bitnami, chart: redis, targetRevision: 21.1.3, helm: {valueFiles: [$repo/v.yaml]}}";
    let flux = format!(
        "chart: {{spec: {{chart: redis, version: 21.1.3, sourceRef: {{name: bitnami}}}}}}, values: {values}"
    );
    let paths = r"{architecture: standalone, 'master.extraFlags[0]': --maxmemory 2gb, 'podLabels.a\.b': c}";
    let chart = "repo: bitnami, version: 21.1.3";
    // Each row installs one server with `maxmemory 2gb`. It has the values inline, or in one of the two files below.
    for (path, text) in [
        ("app.yaml", resource("HelmRelease", &flux)),
        ("app.yaml", resource("Application", source)),
        ("app.yaml", resource("HelmChart", &format!("chart: redis, {chart}, set: {paths}"))),
        ("helmfile.yaml", "releases: [{name: a, chart: ./redis-21.1.3.tgz, values: [v.yaml]}]".into()),
        ("app.yaml", resource("ApplicationSet", &format!("template: {{spec: {{{source}}}}}"))),
        ("app.yaml", resource("HelmChart", &format!("chart: redis, {chart}, valuesContent: '{values}'"))),
        ("kustomization.yaml", format!("helmCharts: [{{name: redis, {chart}, valuesFile: v.yaml}}]")),
        (
            "helmfile.yaml",
            "releases: [{name: a, chart: bitnami/redis, version: 21.1.3, values: [v.yaml]}]".into(),
        ),
        ("Chart.yaml", "dependencies:\n- name: redis\n  repository: bitnami\n  version: 21.1.3".into()),
    ] {
        let found =
            verdict(&[(path, &text), ("v.yaml", values), ("values.yaml", &format!("redis: {values}"))]);
        assert_eq!(found, "1: memory-overcommitted vulnerable-version withdrawn-image", "{text}");
    }
}
