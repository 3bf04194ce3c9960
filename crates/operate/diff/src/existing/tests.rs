//! Edits of small inputs, and the subjects and risks of their changes.

use std::fmt::Write as _;

use cachewright_scan::Stack;

use super::*;

const COMPOSE: &str = "services:
  main:
    image: redis:7.2
    command: --appendonly yes
    volumes: [a:/data, b:/backup]
  copy:
    image: redis:7.2
    command: --replicaof main 6379
  pages:
    image: memcached:${TAG:-1.6.38}
    deploy: {replicas: 2}
  custom:
    image: registry.example/kv:1
    command: redis-server
";

const PODS: &str = "apiVersion: apps/v1
kind: StatefulSet
metadata: {name: cache}
spec:
  replicas: 1
  template:
    metadata: {labels: {app: kv}}
    spec: {containers: [{name: kv, image: redis:7.2}]}
---
apiVersion: v1
kind: Service
metadata: {name: front}
spec: {selector: {app: kv}, ports: [{port: 6379}]}
";

/// Applies each `(from, to)` replacement to `text` separately, and lists the subjects and risks of its changes.
/// Fails if an edit goes unnoticed.
fn describe_edits(file: &str, text: &str, edits: &[(&str, &str)]) -> String {
    let fleet = |path: &str, text: &str| Fleet::new(Stack::from_memory(&[(path, text)]), None).unwrap();
    let old = fleet(&format!("old/{file}"), text);
    let mut out = String::new();
    assert!(diff_existing(&old, &fleet(file, text), None).is_empty());
    for (from, to) in edits {
        let new = fleet(file, &text.replace(from, to));
        let diff = diff_existing(&old, &new, None);
        assert!(!diff.is_empty(), "{from} to {to}");
        writeln!(out, "{from} => {to}").unwrap();
        let of_nodes = diff
            .nodes
            .iter()
            .flat_map(|entry| entry.changes.iter().map(|change| (entry.node.name(), change)));
        for (name, change) in
            diff.deployments.iter().map(|(name, change)| (name.clone(), change)).chain(of_nodes)
        {
            let risk = change.risk().map_or_default(|risk| format!(", {risk}"));
            writeln!(out, "  {name}: {}{risk}", change.subject).unwrap();
        }
    }
    out
}

#[test]
fn a_replica_only_drops_its_data_for_another_primary() {
    let text = "services:
  a: {image: redis:7.2, command: --port 7000}
  b: {image: redis:7.2, command: --port 7000}
  copy: {image: redis:7.2, command: --replicaof a 7000}
";
    for (edit, loses_data) in [(("7000", "7001"), false), (("a 7000", "b 7000"), true)] {
        let changes = describe_edits("compose.yaml", text, &[edit]);
        assert!(changes.contains("replicaof"), "{changes}");
        assert_eq!(changes.contains("replicaof, data-loss"), loses_data, "{changes}");
    }
}

#[test]
fn edits_of_a_compose_file() {
    let edits = [
        ("a:/data, b:/backup", "b:/data, a:/backup"),
        ("--replicaof main 6379", "--hz 10"),
        ("replicas: 2", "replicas: 3"),
        ("replicas: 2", "replicas: 0"),
        ("1.6.38", "1.6.38-alpine"),
        ("kv:1", "kv:2"),
        ("--appendonly yes", "sh -c 'exec redis-server --appendonly yes'"),
        ("  copy:", "  copy:\n    environment: [TZ=UTC]"),
        ("  copy:", "  spare:"),
        ("  copy:", "  copy:\n    profiles: [debug]"),
    ];
    insta::assert_snapshot!(describe_edits("compose.yaml", COMPOSE, &edits), @"
    a:/data, b:/backup => b:/data, a:/backup
      main/main: volumes, data-loss
    --replicaof main 6379 => --hz 10
      copy/copy: replicaof
    replicas: 2 => replicas: 3
      pages/pages-0: replicas
      pages/pages-1: replicas
    replicas: 2 => replicas: 0
      pages/pages: replicas, removal
    1.6.38 => 1.6.38-alpine
      pages/pages-0: image, unchecked
      pages/pages-0: data
      pages/pages-1: image, unchecked
      pages/pages-1: data
    kv:1 => kv:2
      custom/custom: image, unchecked
    --appendonly yes => sh -c 'exec redis-server --appendonly yes'
      main/main: command
      copy: =>   copy:
        environment: [TZ=UTC]
      main/copy: environment, unchecked
      copy: =>   spare:
      main/copy: server, removal
      main/spare: server
      copy: =>   copy:
        profiles: [debug]
      main/copy: profiles, unchecked
    ");
}

#[test]
fn an_option_of_memcached_needs_a_new_container() {
    let compose = "services:\n  pages:\n    image: memcached:1.6.38\n    command: memcached -m 256\n";
    let text =
        describe_edits("compose.yaml", compose, &[("-m 256", "-m 512"), ("-m 256", "-m 256 -U 11211")]);
    assert!(text.contains("udp-port, exposure") && !text.contains("command"), "{text}");
}

#[test]
fn an_edit_that_a_workload_refuses_is_reported() {
    let claim =
        "  volumeClaimTemplates: [{metadata: {name: data}, spec: {resources: {requests: {storage: 10Gi}}}}]";
    let pods = PODS.replace("  template:", &format!("  serviceName: front\n{claim}\n  template:"));
    let edits = [("10Gi", "1Gi"), ("  serviceName", "  podManagementPolicy: Parallel\n  serviceName")];
    assert_eq!(describe_edits("pods.yaml", &pods, &edits).matches("  cache/cache: ").count(), 2);
}

#[test]
fn an_annotation_of_a_pod_replaces_it() {
    let edits = [("metadata: {labels:", "metadata: {annotations: {restarted: now}, labels:")];
    let text = describe_edits("pods.yaml", PODS, &edits);
    assert!(text.contains(": annotations"), "{text}");
}

#[test]
fn edits_of_manifests() {
    let edits =
        [("name: cache", "name: store"), ("name: front", "name: back"), ("replicas: 1", "replicas: 2")];
    insta::assert_snapshot!(describe_edits("pods.yaml", PODS, &edits), @"
    name: cache => name: store
      cache/cache: server, removal
      store/store: server
    name: front => name: back
      cache/cache: host name or address, lockout
    replicas: 1 => replicas: 2
      cache/cache-0: replicas
    ");
}
