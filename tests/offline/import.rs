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
