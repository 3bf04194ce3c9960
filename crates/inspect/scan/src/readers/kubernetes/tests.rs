//! Tests of the Kubernetes reader, on manifests in memory.

use cachewright_diagnostic::{SourceId, Sources, builtin};
use cachewright_model::UnknownScope;
use cachewright_model::runtime::PortScope;

use crate::{ExistingServer, Stack};

fn read(text: &str) -> Stack {
    Stack::from_memory(&[("k8s.yaml", text)])
}

/// The StatefulSet `kv` with two pods. `container` and `pod` are extra fields of its Redis container and its pod spec, in
/// YAML's flow style. `others` are further resources in the same file.
fn stateful_set(container: &str, pod: &str, others: &str) -> String {
    format!(
        "apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {{name: kv, namespace: shop}}\nspec:\n  replicas: 2\n  \
         serviceName: pods\n  template:\n    metadata: {{labels: {{app: kv}}}}\n    \
         spec: {{containers: [{{name: main, image: 'redis:7.4', {container}}}], {pod}}}\n---\n{others}"
    )
}

/// The directives that the server reads, each as one line.
fn lines(server: &ExistingServer) -> Vec<String> {
    let lines = server.lines().map(|(_, line)| {
        let words = std::iter::once(&line.name).chain(&line.args).map(|word| word.to_string_lossy());
        words.collect::<Vec<_>>().join(" ")
    });
    lines.collect()
}

/// Asserts that the stack has `count` servers, and that the last one reads `line`.
#[track_caller]
fn assert_last_server_has(stack: &Stack, count: usize, line: &str) {
    assert_eq!(stack.servers.len(), count, "{line}");
    let lines = lines(&stack.servers[count - 1]);
    assert!(lines.iter().any(|other| other == line), "{line} is not in {lines:?}");
}

/// The `ConfigMap` `c`, one of the same name in another namespace, and the Secret `s`, whose `A` is "secret" in base64.
const DATA: &str = "kind: ConfigMap\nmetadata: {name: c}\ndata: {A: map, file: hz 21}\n---\n\
                    kind: ConfigMap\nmetadata: {name: c, namespace: other}\ndata: {A: other}\n---\n\
                    kind: Secret\nmetadata: {name: s}\ndata: {A: c2VjcmV0}\nstringData: {file: hz 22}\n";

#[test]
fn references_are_expanded_for_each_pod() {
    // The value of `A` in the second pod. `${NAME}` is how an unknown value is printed.
    for (env, value) in [
        ("env: [{name: B, value: b}, {name: A, value: '$(B)-$$(B)'}]", "b-$(B)"),
        ("env: [{name: A, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]", "kv-1"),
        ("env: [{name: A, valueFrom: {configMapKeyRef: {name: c, key: A}}}]", "map"),
        ("env: [{name: A, valueFrom: {secretKeyRef: {name: absent, key: k}}}]", "${A}"),
        ("env: [{name: A, value: '${FLUX:=x}'}]", "${FLUX}"),
        ("envFrom: [{configMapRef: {name: c}}, {secretRef: {name: s}}]", "secret"),
        ("envFrom: [{secretRef: {name: absent}}]", "${A}"),
    ] {
        let stack = read(&stateful_set(&format!("args: [--dbfilename, $(A)], {env}"), "", DATA));
        assert_last_server_has(&stack, 2, &format!("dbfilename {value}"));
        // Both values of the Secret are masked, whether or not they are used.
        assert_eq!(stack.sources.get(SourceId::default()).secrets().len(), 2);
    }
}

#[test]
fn files_come_from_volumes_and_init_containers() {
    // An init container that has the ConfigMap at /in, and at /out the empty volume that the server reads from.
    let init = |fields: &str| {
        format!(
            "volumes: [{{name: v}}, {{name: c, configMap: {{name: c}}}}], initContainers: [{{{fields}, \
             volumeMounts: [{{name: c, mountPath: /in}}, {{name: v, mountPath: /out}}]}}]"
        )
    };
    // `line` is what the server finds in /v/file. `None` if the file's content is unknown.
    for (mount, pod, line) in [
        (
            "/v/file, subPath: x",
            "volumes: [{name: v, configMap: {name: c, items: [{key: file, path: x}]}}]",
            Some("hz 21"),
        ),
        ("/v", "volumes: [{name: v, projected: {sources: [{secret: {name: s}}]}}]", Some("hz 22")),
        ("/v", &init("image: busybox, command: [cp, /in/file, /out/]"), Some("hz 21")),
        ("/v", &init("image: shop/setup"), None),
        ("/v", &init("image: shop/setup, command: [/generate]"), None),
        ("/v", "volumes: [{name: v, secret: {secretName: absent}}]", None),
    ] {
        let container =
            format!("command: [redis-server, /v/file], volumeMounts: [{{name: v, mountPath: {mount}}}]");
        let stack = read(&stateful_set(&container, pod, DATA));
        assert!(stack.diagnostics.is_empty(), "{pod}");
        assert_eq!(stack.servers[0].unknowns.is_empty(), line.is_some(), "{pod}");
        if let Some(line) = line {
            assert_last_server_has(&stack, 2, line);
        }
    }
}

#[test]
fn an_opaque_container_next_to_a_server_needs_evidence_to_be_one() {
    // There are two pods, so 2 servers means that the second container is not one, and 4 means that it is.
    for (fields, count) in [
        ("name: repair", 2),
        ("name: redis-web, ports: [{containerPort: 8080}]", 2),
        ("name: sentinel", 4),
        ("name: second, ports: [{containerPort: 6380}]", 4),
    ] {
        // This closes the first container and opens another, whose script we cannot see.
        let second = format!("}}, {{image: redis, command: [sh, /start.sh], {fields}");
        assert_eq!(read(&stateful_set(&second, "", "")).servers.len(), count, "{fields}");
    }
}

#[test]
fn services_publish_the_ports_of_the_pods_that_they_select() {
    // `scope` is who can reach the first pod, `kv-0`. `None` if the Service does not select that pod.
    for (annotation, selector, spec, scope) in [
        ("", "app: kv", "", Some(PortScope::Cluster)),
        ("", "app: kv", "type: NodePort", Some(PortScope::AllInterfaces)),
        ("", "app: kv", "type: LoadBalancer", Some(PortScope::LoadBalancer)),
        (
            "",
            "app: kv",
            "type: LoadBalancer, loadBalancerSourceRanges: [10.0.0.0/8]",
            Some(PortScope::Restricted),
        ),
        ("load-balancer-type: Internal", "app: kv", "type: LoadBalancer", Some(PortScope::Restricted)),
        ("", "statefulset.kubernetes.io/pod-name: kv-1", "", None),
    ] {
        let service = format!(
            "kind: Service\nmetadata: {{name: front, annotations: {{{annotation}}}}}\n\
             spec: {{selector: {{{selector}}}, ports: [{{port: 1, targetPort: p}}], {spec}}}"
        );
        let server = &read(&stateful_set("ports: [{name: p, containerPort: 6379}]", "", &service)).servers[0];
        let port = server.runtime.as_ref().unwrap().network.ports.first();
        assert_eq!(port.map(|port| (port.target, port.scope)), Some(6379).zip(scope), "{service}");
        assert_eq!(server.addresses[0], "kv-0.pods.shop.svc.cluster.local");
        assert_eq!(server.addresses.contains(&"front.shop".to_owned()), scope.is_some());
    }
}

#[test]
fn custom_resources_become_their_servers() {
    const OT: &str = "redis.redis.opstreelabs.in";
    let percent =
        "kubernetesConfig: {resources: {limits: {memory: 1G}}}, redisConfig: {maxMemoryPercentOfLimit: 80}";
    // `count` is the number of servers and sentinels, and `line` is a directive of the last one.
    for (group, kind, spec, count, line) in [
        (OT, "Redis", percent, 1, "maxmemory 800000000"),
        (OT, "Redis", "redisConfig: {dynamicConfig: [save 1 2 3 4]}, storage: {}, acl: {}", 1, "save 3 4"),
        (OT, "RedisCluster", "clusterSize: 3, redisFollower: {replicas: 6}, TLS: {}", 9, "tls-cluster yes"),
        (
            OT,
            "RedisReplication",
            "clusterSize: 2",
            2,
            "replicaof kv-0.kv-headless.default.svc.cluster.local 6379",
        ),
        (OT, "RedisSentinel", "kubernetesConfig: {redisSecret: {name: a, key: b}}", 3, "requirepass ${A_B}"),
        (
            "databases.spotahome.com",
            "RedisFailover",
            "auth: {secretPath: a}",
            6,
            "sentinel auth-pass mymaster ${A_PASSWORD}",
        ),
        ("databases.spotahome.com", "RedisFailover", "bootstrapNode: {host: old}", 3, "replicaof old 6379"),
        (
            "helm.toolkit.fluxcd.io",
            "HelmRelease",
            "chart: {spec: {chart: valkey}}, values: {valkeyConfig: hz 20}",
            1,
            "hz 20",
        ),
        (
            "argoproj.io",
            "Application",
            "source: {chart: shop, helm: {values: 'redis: {commonConfiguration: hz 20}'}}",
            1,
            "hz 20",
        ),
    ] {
        let text = format!("apiVersion: {group}/v1\nkind: {kind}\nmetadata: {{name: kv}}\nspec: {{{spec}}}");
        assert_last_server_has(&read(&text), count, line);
    }
}

#[test]
fn the_servers_of_other_operators_are_named_as_not_checked() {
    for (group, kind) in [("valkey.io", "ValkeyCluster"), ("hyperspike.io", "Valkey")] {
        let text =
            format!("apiVersion: {group}/v1\nkind: {kind}\nmetadata: {{name: kv}}\nspec: {{shards: 3}}");
        let stack = Stack::from_memory(&[("a.yaml", &text)]);
        let titles: Vec<&str> = stack.diagnostics.iter().map(|finding| finding.title.as_str()).collect();
        assert_eq!(
            titles,
            [format!("`kv` is not checked: the operator for `kind: {kind}` is not supported")]
        );
    }
}

#[test]
fn helm_values_are_told_from_client_settings() {
    // `line` is a setting of the server that the values configure. `None` if they configure no server.
    for (values, line) in [
        (
            "architecture: standalone\ncommonConfiguration: |\n  {{- if .x }}\n  maxmemory 1gb\n  {{- end }}",
            Some("maxmemory 1gb"),
        ),
        ("shop: {redis: {master: {extraFlags: [--hz 20]}}}", Some("hz 20")),
        ("redis-cluster: {redis: {configmap: hz 20}}", Some("hz 20")),
        ("memcached: {args: [/run.sh, -m 64]}", Some("-m 64")),
        ("redis: {host: kv, port: 6379, sentinel: {master: shop}}", None),
        ("redis: {enabled: false, commonConfiguration: hz 20}", None),
        ("redis-exporter: {image: {tag: '1'}}\nprimary: {configuration: 'max_connections = 5'}", None),
    ] {
        let stack = Stack::from_memory(&[("values.yaml", values)]);
        assert!(stack.servers.iter().all(|server| !server.unknowns.is_empty()), "{values}");
        match line {
            Some(line) => assert_last_server_has(&stack, 1, line),
            None => assert!(stack.servers.is_empty(), "{values}"),
        }
    }
}

#[test]
fn a_kustomization_is_applied_except_for_its_patches() {
    let container = "args: [/v/redis.conf], volumeMounts: [{name: v, mountPath: /v}]";
    let manifest = stateful_set(container, "volumes: [{name: v, configMap: {name: c}}]", "");
    for (target, is_patched) in [("kv", true), ("web", false)] {
        let kustomization = format!(
            "resources: [k8s.yaml]\nimages: [{{name: redis, newTag: '8.0'}}]\n\
             configMapGenerator: [{{name: c, files: [redis.conf=a.conf]}}]\npatches: [{{target: {{name: {target}}}}}]"
        );
        let stack = Stack::from_memory(&[
            ("k8s.yaml", &manifest),
            ("kustomization.yaml", &kustomization),
            ("a.conf", "hz 20"),
        ]);
        assert_last_server_has(&stack, 2, "hz 20");
        let server = &stack.servers[0];
        assert_eq!(server.release.unwrap().value.to_string(), "Redis 8.0");
        assert_eq!(server.unknowns.iter().any(|unknown| unknown.scope == UnknownScope::AnyLine), is_patched);
    }
}

#[test]
fn what_is_not_read_gives_one_diagnostic() {
    // Each entry doubles the length of `A`.
    let doubling = format!("env: [{{name: A, value: x}}{}]", ", {name: A, value: $(A)$(A)}".repeat(60));
    for (text, rule, title) in [
        (
            stateful_set("", "", "").replace("replicas: 2", "replicas: 4000000000"),
            builtin::PARTLY_CHECKED,
            "2000 servers",
        ),
        (stateful_set(&doubling, "", ""), builtin::PARTLY_CHECKED, "MiB"),
        (
            "apiVersion: kubedb.com/v1\nkind: Redis\nspec: {}".to_owned(),
            builtin::PARTLY_CHECKED,
            "not supported",
        ),
        (stateful_set("[", "", ""), builtin::SYNTAX, "not valid YAML"),
    ] {
        let diagnostics = read(&text).diagnostics;
        let found: Vec<_> =
            diagnostics.iter().map(|found| (found.rule, found.title.contains(title))).collect();
        assert_eq!(found, [(rule, true)], "{title}");
    }
}

#[test]
fn a_broken_line_of_a_secret_is_masked() {
    let sources = read("apiVersion: v1\nkind: Secret\nstringData:\n  a: hunter2: x\n").sources;
    let shown = sources.quote(Sources::span(SourceId::default(), 0..99));
    assert!(shown.ends_with("stringData:\n  •••\n"), "{shown}");
}

#[test]
fn quantities_are_parsed_exactly() {
    // The results are in thousandths. `GB` is not a unit of Kubernetes, and 9e99 overflows.
    let parsed = ["1.5Ki", "100m", "2e3", "1M", "1GB", "9e99"].map(crate::readers::quantity::milli_units);
    assert_eq!(parsed, [Some(1_536_000), Some(100), Some(2_000_000), Some(1_000_000_000), None, None]);
}
