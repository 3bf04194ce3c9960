//! What `import` takes from a Compose project, and what its spec renders again.

use cachewright_test_servers::files::temp_dir_with;

use crate::support::cli::{run_in, transcript};

const WITH_PROFILES: &str = "\
services:
  single: { image: 'redis:8.8', profiles: [dev] }
  main: { image: 'redis:8.8', profiles: [ha] }
  copy: { image: 'redis:8.8', profiles: [ha], command: --replicaof main 6379 }
";

/// The lines of the imported spec that show its topologies, and which services were left out.
fn deployments(files: &[(&str, &str)]) -> Vec<String> {
    let spec = run_in(temp_dir_with(files).path(), &["import", "compose.yaml"]).out;
    let is_shown = |line: &&str| line.starts_with("topology") || line.contains("profile is");
    spec.lines().filter(is_shown).map(str::to_owned).collect()
}

#[test]
fn only_the_services_of_active_profiles_are_one_fleet() {
    insta::assert_snapshot!(deployments(&[("compose.yaml", WITH_PROFILES)]).join("\n"), @r#"
    # warning: compose.yaml:3: this service is left out, because its profile is not active: to import it, set `COMPOSE_PROFILES` in .env
    # warning: compose.yaml:4: this service is left out, because its profile is not active: to import it, set `COMPOSE_PROFILES` in .env
    topology = "standalone"
    "#);
    let with_env = [("compose.yaml", WITH_PROFILES), (".env", "COMPOSE_PROFILES=ha\n")];
    insta::assert_snapshot!(deployments(&with_env).join("\n"), @r#"
    # warning: compose.yaml:2: this service is left out, because its profile is not active: to import it, set `COMPOSE_PROFILES` in .env
    topology = "replicated"
    "#);
}

#[test]
fn a_published_port_and_a_memory_limit_are_rendered_again() {
    let compose = "\
services:
  kv:
    image: redis:8.8
    command: --maxmemory 100mb --requirepass ${WORD:?}
    ports: ['7001:6379']
    mem_limit: 512m
";
    let dir = temp_dir_with(&[("compose.yaml", compose)]);
    let imported = transcript(dir.path(), &["import", "compose.yaml", "-o", "shop.toml"]);
    let spec = std::fs::read_to_string(dir.path().join("shop.toml")).unwrap();
    assert!(spec.contains(r#"container = { memory = "512mb", publish = 7001 }"#), "{imported}{spec}");

    assert_eq!(run_in(dir.path(), &["render", "shop.toml", "-o", "compose"]).code, Some(0));
    let rendered = std::fs::read_to_string(dir.path().join("compose/compose.yaml")).unwrap();
    for line in [r#"    ports: ["7001:6379"]"#, "    mem_limit: 512m"] {
        assert!(rendered.lines().any(|own| own == line), "{rendered}");
    }

    // A pod has the limit too, but only Compose can publish a port.
    let spec = spec.replace(r#"platform = "compose""#, "platform = 'kubernetes'\nnamespace = 'shop'");
    std::fs::write(dir.path().join("shop.toml"), spec.replace(", publish = 7001", "")).unwrap();
    assert_eq!(run_in(dir.path(), &["render", "shop.toml", "-o", "pods"]).code, Some(0));
    let rendered = std::fs::read_to_string(dir.path().join("pods/kv/kubernetes.yaml")).unwrap();
    assert!(rendered.contains("limits: { memory: 512Mi }"), "{rendered}");
}

const CHART: &str = "\
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: { name: jobs }
spec:
  destination: { namespace: shop }
  source:
    repoURL: registry.invalid/bitnamicharts
    chart: valkey
    targetRevision: 3.0.31
    helm:
      valuesObject:
        architecture: standalone
        metrics: { enabled: true }
        primary: { configuration: maxmemory 6gb, persistence: { size: 8Gi }, resources: { limits: { memory: 12Gi } } }
";

const PUBLISHED_SERVICE: &str = "\
services:
  jobs:
    image: bitnamilegacy/redis:7.4
    environment: { REDIS_PASSWORD: '${JOBS_PASSWORD}' }
    ports: ['127.0.0.1:6380:6379']
    logging: { driver: journald }
    volumes: ['./data:/bitnami/redis/data']
";

const UNKNOWN_NAME: &str = r#"
resource "aws_elasticache_replication_group" "job_queue" {
  replication_group_id = "jobs-${var.stage}"
  engine_version       = "7.1"
  node_type            = "cache.t4g.small"
}
"#;

#[test]
fn what_the_new_containers_lack_is_named() {
    let inputs = [("chart.yaml", CHART), ("compose.yaml", PUBLISHED_SERVICE), ("main.tf", UNKNOWN_NAME)];
    let imports = inputs
        .map(|input| transcript(temp_dir_with(&[input]).path(), &["import", input.0, "-o", "shop.toml"]));
    insta::assert_snapshot!(imports.concat());
}

/// A Flux release of a chart, such as `bitnami/redis 20.6.0`. `values` are in YAML's flow style.
fn helm_release(chart: &str, values: &str) -> String {
    let (repository, chart) = chart.split_once('/').unwrap();
    let (chart, version) = chart.split_once(' ').unwrap();
    format!(
        "apiVersion: helm.toolkit.fluxcd.io/v2\nkind: HelmRelease\nmetadata: {{name: kv, namespace: shop}}\nspec:\n  \
         chart: {{spec: {{chart: {chart}, version: {version}, sourceRef: {{name: {repository}}}}}}}\n  values: {{{values}}}\n"
    )
}

/// The table of addresses, the notes about addresses and logins, and the spec's proxy.
fn addresses(name: &str, text: &str) -> String {
    let run = run_in(temp_dir_with(&[(name, text)]).path(), &["import", name]);
    let table =
        run.err.split("\n\n").find(|part| part.starts_with("OLD")).unwrap_or_else(|| panic!("{}", run.err));
    let mut lines: Vec<&str> =
        run.err.lines().filter(|line| line.contains("kubectl get") || line.contains("login")).collect();
    lines.extend(run.out.lines().filter(|line| !line.starts_with('#') && line.contains("proxy")));
    lines.push(table.trim_end());
    lines.join("\n")
}

#[test]
fn each_service_of_a_chart_is_listed_or_its_value_is_named() {
    let mut output = Vec::new();
    for (chart, values) in [
        ("bitnami/redis 20.6.0", "sentinel: {enabled: true, masterService: {enabled: true}}"),
        (
            "bitnami/redis 19.6.0",
            "sentinel: {enabled: true, service: {createMaster: true, type: NodePort, nodePorts: {redis: 30001}}}",
        ),
        ("bitnami/valkey 3.0.5", "sentinel: {enabled: true, primarySet: kv, service: {createPrimary: true}}"),
        (
            "bitnami/redis 20.6.0",
            "useExternalDNS: {enabled: true}, master: {service: {type: LoadBalancer}}, replica: {replicaCount: 1}",
        ),
        ("bitnami/redis-cluster 11.0.5", "cluster: {nodes: 3, replicas: 0}"),
        ("bitnami/memcached 7.5.3", "service: {ports: {memcached: 11000}}, serviceAccount: {create: true}"),
        ("valkey/valkey 0.11.0", "replica: {enabled: true, replicas: 1}"),
        ("cloudpirates/redis 0.34.3", "architecture: replication, replicaCount: 2"),
        (
            "cloudpirates/redis 0.34.3",
            "architecture: replication, auth: {enabled: false}, sentinel: {enabled: true, masterService: {enabled: true}}",
        ),
        ("cloudpirates/memcached 0.9.3", "ingress: {enabled: true}"),
    ] {
        output.push(format!(
            "# {chart}: {values}\n{}\n",
            addresses("release.yaml", &helm_release(chart, values))
        ));
    }
    insta::assert_snapshot!(output.join("\n"));
}

const SERVICES_OF_EVERY_TYPE: &str = "
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: kv, namespace: shop}
spec:
  serviceName: kv-pods
  template:
    metadata: {labels: {app: kv}}
    spec:
      containers:
        - {name: main, image: 'redis:7.4', ports: [{name: db, containerPort: 6379, hostPort: 16379}]}
        - {name: app, image: shop}
---
apiVersion: v1
kind: List
items:
  - {kind: Service, metadata: {name: inside}, spec: {selector: {app: kv}, clusterIP: 10.96.0.9, ports: [{port: 7000, targetPort: db}, {port: 80}]}}
  - {kind: Service, metadata: {name: nodes}, spec: {selector: {app: kv}, type: NodePort, ports: [{port: 6379, nodePort: 30001}]}}
  - kind: Service
    metadata: {name: outside, annotations: {external-dns.alpha.kubernetes.io/hostname: kv.example.com}}
    spec: {selector: {app: kv}, type: LoadBalancer, ports: [{port: 6379}]}
  - {kind: Service, metadata: {name: alias}, spec: {type: ExternalName, externalName: inside.shop.svc.cluster.local}}
  - {kind: Service, metadata: {name: writes}, spec: {selector: {app: kv, isMaster: 'true'}, ports: [{port: 6379}]}}
  - {kind: Service, metadata: {name: reads}, spec: {selector: {app: kv, role: replica}, ports: [{port: 6379}]}}
  - {kind: Service, metadata: {name: manual}, spec: {ports: [{port: 6379}]}}
  - {kind: Service, metadata: {name: other}, spec: {selector: {app: other}, ports: [{port: 6379}]}}
";

const NAMES_AND_PORTS: &str = "
services:
  jobs:
    image: redis:7.4
    container_name: shop-jobs
    networks: {default: {aliases: [queue], ipv4_address: 172.20.0.5}}
    ports: ['6380:6379']
  local: {image: 'redis:7.4', ports: ['127.0.0.1:6381:6379']}
  pages: {image: 'memcached:1.6.38', scale: 2}
";

#[test]
fn each_old_address_is_listed_with_the_new_one() {
    let operator = "apiVersion: databases.spotahome.com/v1\nkind: RedisFailover\nmetadata: {name: kv}\nspec: {redis: {replicas: 2}}\n";
    let inputs = [
        ("manifests.yaml", SERVICES_OF_EVERY_TYPE),
        ("operator.yaml", operator),
        ("compose.yaml", NAMES_AND_PORTS),
        ("redis.conf", "bind 10.0.0.1 -::1\nport 7000\nunixsocket /run/redis.sock\n"),
        ("memcached.conf", "-m 64\n-l 127.0.0.1,10.0.0.1:11212\n"),
        ("redis.service", "[Service]\nExecStart=/usr/bin/redis-server --port 7000\n"),
    ];
    insta::assert_snapshot!(
        inputs.map(|(name, text)| format!("# {name}\n{}\n", addresses(name, text))).join("\n")
    );
}

#[test]
fn a_module_that_the_new_image_lacks_is_an_error() {
    let compose = "\
services:
  bitnami:
    image: bitnami/redis:8.2
    command: redis-server --loadmodule /opt/bitnami/redis/lib/redis/modules/rejson.so
  mounted:
    image: redis:7.4
    command: --loadmodule /modules/cell.so
    volumes: ['./modules:/modules']
  official:
    image: redis:8.2
";
    let run = run_in(temp_dir_with(&[("compose.yaml", compose)]).path(), &["import", "compose.yaml"]);
    let errors: Vec<&str> = run.out.lines().filter(|line| line.starts_with("# error")).collect();
    insta::assert_snapshot!(errors.join("\n"), @r#"
    # error: compose.yaml:2: the file of a module is only in the old container, and not in the image `redis:8.2`: in `modules`, replace its `path` with `name = "json"`
    # error: compose.yaml:5: the file of a module is only in the old container, and not in the image `redis:7.4`: set `container.image` to an image that has that file
    "#);
    assert_eq!(run.code, Some(1));
}
