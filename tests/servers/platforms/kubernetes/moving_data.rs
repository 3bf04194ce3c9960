//! Backups by a `CronJob`, and the move from imported manifests.

use std::process::Command;

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::servers::Engine;
use cachewright_test_servers::tools::run_successfully;

use super::cluster::{OWN_ADDRESS, RESTIC_IMAGE, image, in_cluster, server};
use super::release::{Release, access, spread_spec};
use crate::platforms::imported::import;
use crate::platforms::object_store::ObjectStore;
use crate::platforms::{PASSWORD, Topology, VARIABLES, render, use_image};
use crate::support::cli::{cachewright, capture};
use crate::support::site::path_with_restic;
use crate::support::writer::{Access, Route, Writer};

/// A server in a Deployment, whose Service has another port and refers to that of the pod by name.
const MANIFESTS: &str = r#"
apiVersion: apps/v1
kind: Deployment
metadata: { name: store, namespace: moving }
spec:
  selector: { matchLabels: { app: store } }
  template:
    metadata: { labels: { app: store } }
    spec:
      containers:
        - name: main
          image: redis:7.4
          args: [--requirepass, "$(STORE_PASSWORD)", --save, "", --maxmemory, 64mb]
          env: [{ name: STORE_PASSWORD, valueFrom: { secretKeyRef: { name: test, key: APP_PASSWORD } } }]
          ports: [{ name: db, containerPort: 6379 }]
---
apiVersion: v1
kind: Service
metadata: { name: store, namespace: moving }
spec:
  selector: { app: store }
  ports: [{ port: 7000, targetPort: db }]
"#;

/// Runs cachewright inside the cluster's network, where the S3 server is. `Release::cachewright` runs it outside.
fn run_inside(release: &Release, args: &[&str]) -> String {
    let mut command: Command = cachewright();
    command.args([args[0], "spec.toml"]).args(&args[1..]).envs(VARIABLES.map(|name| (name, PASSWORD)));
    command.envs([("STORE_PASSWORD", PASSWORD), ("REDISCLI_AUTH", PASSWORD)]);
    command
        .env("PATH", path_with_restic())
        .env("CACHEWRIGHT_SERVERS", server(Engine::Redis).binary.parent().unwrap());
    let run = capture(command.current_dir(&release.dir));
    assert_eq!(run.code, Some(0), "{}", run.combined_output());
    run.out
}

/// Writes keys, lets the `CronJob` back them up to S3, deletes all pods and volumes, and restores the keys.
fn back_up_destroy_and_restore() {
    let store = ObjectStore::start(OWN_ADDRESS, PASSWORD);
    let spec = spread_spec(Topology::Sentinel, Engine::Redis);
    let release = Release::install("saved", &spec);
    let route = || Topology::Sentinel.route(|pod| release.host(pod));
    let mut written = Writer::start(route(), access()).stop();

    let secret = "{ env = 'BACKUP_PASSWORD' }";
    release.write_spec(&spec.replace(
        "users.app =",
        &format!(
            "backup = {{ to = '{}', password = {secret}, access-key-id = {secret}, secret-access-key = {secret}, \
             user-password.env = 'OBSERVER_PASSWORD', every = '1m' }}\nusers.app =",
            store.repository
        ),
    ));
    use_image(&release.dir.path().join("out/cache/kubernetes.yaml"), "restic/restic", RESTIC_IMAGE);
    release.kubectl("apply --kustomize=out");
    release.settle();
    release.wait_for_output("logs --selector=app.kubernetes.io/component=backup", "cache: stored");

    release.kubectl("delete cronjob,statefulset,pod,persistentvolumeclaim --all --force --grace-period=0");
    release.kubectl("apply --kustomize=out");
    release.settle();
    // The CronJob runs again, and must not store the empty servers.
    release.wait_for_output("logs --selector=app.kubernetes.io/component=backup", "the servers have 0 keys");
    run_inside(&release, &["restore", "cache", "--yes"]);
    written.assert_on(route(), access());
}

/// Imports [`MANIFESTS`] while they run, and follows docs/import.md. The client keeps the address of its Service.
fn move_from_a_deployment() {
    let release = Release::new("moving");
    let dir = release.dir.path();
    // The trailing `-` removes the label. The hand-written manifests do not meet the strictest level of Pod Security.
    release.kubectl("label namespace moving pod-security.kubernetes.io/enforce-");
    // `import` reads the manifests with the official image, and the cluster runs them with the test image.
    std::fs::write(dir.join("store.yaml"), MANIFESTS).unwrap();
    std::fs::write(dir.join("running.yaml"), MANIFESTS.replace("redis:7.4", &image(Engine::Redis))).unwrap();
    release.kubectl("apply --filename=running.yaml");
    let route = || Route::Servers(vec!["store.moving.svc:7000".to_owned()]);
    let login = || Access { user: "default".to_owned(), ..access() };
    let writer = Writer::start(route(), login());

    import(dir, "store.yaml", &image(Engine::Redis));
    // The new pods save nothing, so the keys only survive if none of them is replaced.
    let moved = std::fs::read_to_string(dir.join("spec.toml")).unwrap().replace(
        "topology = \"standalone\"",
        "topology = 'replicated'\nreplicas = 1\npurpose = 'cache'\nreplication.password.env = 'STORE_PASSWORD'",
    );
    let roll_out = |spec: &str| {
        std::fs::write(dir.join("spec.toml"), spec).unwrap();
        render(dir, "spec.toml");
        release.kubectl("apply --kustomize=out");
        release.settle();
    };
    // In this cluster, pods do not reach Services.
    let old = release.kubectl("get pod --selector=app=store --output=jsonpath={..podIP}") + ":6379";
    release.kubectl(&format!("create secret generic spec --from-literal=STORE_PASSWORD={PASSWORD}"));
    let line = format!("replica-of = {{ address = '{old}', version = '7.4' }}\nreplicas = 1");
    roll_out(&moved.replace("replicas = 1", &line));

    std::fs::write(dir.join("spec.toml"), &moved).unwrap();
    println!(
        "{}",
        run_inside(&release, &["apply", "--no-ssh", "--yes", "--accept=downtime", "--trust", &old])
    );
    let page = std::fs::read_to_string(repo_path("docs/import.md")).unwrap();
    let patch = page.split("```").find_map(|block| block.strip_prefix("sh\nkubectl patch")).unwrap();
    let patch = patch.replace("OLD", "store --namespace moving").replace("sessions-0", "store-server-0");
    run_successfully(Command::new("sh").arg("-c").arg(format!("kubectl patch{patch}")));
    release.kubectl("delete deployment store --cascade=foreground");
    roll_out(&moved);
    writer.wait_for_round();
    println!("longest stall, with the change of the Service: {:?}", writer.longest_stall());
    writer.finish_after_fault();
    run_inside(&release, &["drift"]);
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn a_cron_job_saves_to_s3_and_an_imported_server_moves_in_as_root() {
    in_cluster(6, || {
        std::thread::scope(|scope| {
            scope.spawn(move_from_a_deployment);
            back_up_destroy_and_restore();
        });
    });
}
