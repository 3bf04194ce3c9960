//! Runs the manifests on a real cluster with three nodes in three zones, under a client that writes all the time.
//!
//! A [`Release`] is one spec that is deployed in a namespace of its own. A [`Writer`] is the client, which remembers
//! its acknowledged writes. Starting a cluster is slow, so most tests run several scenarios, each a function here, at
//! the same time. The number passed to [`in_cluster`] is how many volumes each node gets.

mod cluster;
mod manual;
mod moving_data;
mod proxy;
mod release;
mod year;

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use cachewright_test_servers::files::{repo_path, tree, write};
use cachewright_test_servers::servers::Engine;
use cachewright_test_servers::tls::{Certificates, Terms};
use cachewright_test_servers::tools::run_successfully;
use cachewright_test_servers::wait::try_until;

use self::cluster::{EXPORTER_IMAGE, bootstrap_script, image, in_cluster};
use self::release::{Release, SPEC_FILE, TIMEOUT, access, spread_spec, wait_for_round};
use super::{PASSWORD, Topology, render_example};
use crate::apply::dead_primary::pause_writes;
use crate::memcached::{Feature, USER, expect_drift_and_analyze};
use crate::support::cli::run_in;
use crate::support::writer::{Route, Writer};

const ENGINES: [Engine; 2] = [Engine::Redis, Engine::Valkey];

/// Runs `work` for each item on a thread of its own. The results are in the order of the items.
fn at_once<I: Send, T: Send>(items: impl IntoIterator<Item = I>, work: impl Fn(I) -> T + Sync) -> Vec<T> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = items.into_iter().map(|item| scope.spawn(|| work(item))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}

/// Waits until writes succeed again, and asserts that none was lost.
#[track_caller]
fn assert_no_lost_write(release: &Release, scenario: &str, writer: Writer) {
    wait_for_round(&writer);
    println!("{}: {scenario}: {:?}", release.namespace, writer.finish_after_fault());
}

/// Moves the primary to the last pod, and then removes one replica from the spec. Kubernetes then removes the primary
/// and replaces the next pod at the same time.
fn scale_down(release: &Release, spec: &str) {
    let writer = release.writer(Topology::Sentinel);
    release.succeed("failover cache --to cache-2 --yes");
    release.apply(&spec.replace("replicas = 2", "replicas = 1"));
    assert_no_lost_write(release, "scale-down", writer);
}

/// With a new password, a restarted replica cannot log in to its primary, and its log says why. Restarting the primary too
/// completes the change.
fn change_replication_password(release: &Release, pods: &[&str]) {
    let writer = release.writer(Topology::Sentinel);
    release.set_secret("REPLICA_PASSWORD", "another-0123456789");
    let (replicas, primaries): (Vec<&str>, Vec<&str>) = pods.iter().partition(|pod| !release.is_primary(pod));
    for pod in replicas {
        release.kubectl(&format!("delete pod {pod}"));
        release.wait_for_output(&format!("logs {pod}"), "put the old value back");
    }
    wait_for_round(&writer);
    release.kubectl(&format!("delete pod {}", primaries[0]));
    release.settle();
    assert_no_lost_write(release, "changed password", writer);
}

/// Creates or updates the Secret `issued`, as cert-manager would.
fn write_tls_secret(release: &Release, files: &Certificates) {
    let manifest = release.kubectl(&format!(
        "create secret generic issued --from-file=tls.crt={} --from-file=tls.key={} --from-file=ca.crt={} --dry-run=client -o yaml",
        files.cert(),
        files.key(),
        files.ca_cert()
    ));
    write(&release.dir.path().join("issued.yaml"), manifest.as_bytes(), 0o600);
    release.kubectl("apply --filename=issued.yaml");
}

/// Runs a memcached for each feature that works in containers, and checks a client, `drift` and `analyze` on them.
fn memcached_features() {
    let release = Release::new("memcached");
    let files = Certificates::generate().issue(Terms::lasting());
    write_tls_secret(&release, &files);
    release.set_secret("files-users", &format!(r"{USER}:{PASSWORD}\n"));
    let mut spec = "format = 1\nname = 'test'\nplatform = 'kubernetes'\n".to_owned();
    for feature in Feature::IN_CONTAINERS {
        let secret = if feature == Feature::Tls { ", tls-secret = 'issued'" } else { "" };
        spec += &feature.deployment(
            &format!("container = {{ image = '{}', cpu = '10m'{secret} }}", image(Engine::Redis)),
            "/files",
        );
    }
    release.apply(&spec);
    for feature in Feature::IN_CONTAINERS {
        let address = format!("{0}-0.{0}.memcached.svc:11211", feature.name());
        feature.run_client("store", &address, &files.ca_cert(), PASSWORD);
    }
    expect_drift_and_analyze(&spec, &Feature::IN_CONTAINERS, |spec, args| {
        release.write_spec(spec);
        release.cachewright(&format!("{} --cacert {} --sni=127.0.0.1", args.join(" "), files.ca_cert()))
    });
}

/// A standalone server loads the certificate of a renewed Secret without a restart, and keeps it if the next one is broken.
fn renewed_secret() {
    let release = Release::new("renewed");
    let valid_until = Some(time::OffsetDateTime::now_utc() + time::Duration::days(2));
    let files = Certificates::generate().issue(Terms { valid_until, ..Terms::default() });
    write_tls_secret(&release, &files);
    release.apply(&format!(
        "format = 1\nname = 'test'\nplatform = 'kubernetes'\n[redis.cache]\nversion = '7.4'\ntopology = 'standalone'\n\
         config = {{ maxmemory = '64mb', save = [] }}\n\
         container = {{ image = '{}', volume-size = 0, cpu = '10m', tls-secret = 'issued' }}\n\
         tls = {{ cert-file = '/tls/cert', key-file = '/tls/key', ca-cert-file = '/tls/ca' }}\n\
         users.app = {{ password.env = 'APP_PASSWORD', rules = '~* +@all' }}",
        image(Engine::Redis)
    ));
    let options =
        format!("--cacert {} --cert {} --key {} --sni=127.0.0.1", files.ca_cert(), files.cert(), files.key());
    let drift = || release.cachewright(&format!("drift --user app {options}")).combined_output();
    assert!(drift().contains("expires"), "{}", drift());

    let renew = |number: usize, terms: Terms, log: &str| {
        write_tls_secret(&release, &files.issue(terms));
        // A change of the pod makes the kubelet update its volumes at once.
        release.kubectl(&format!("annotate --overwrite pod cache-0 renewal={number}"));
        release.wait_for_output("logs cache-0", log);
    };
    renew(1, Terms::lasting(), "loading the renewed certificate");
    assert!(drift().starts_with("no drift") && !drift().contains("expires"), "{}", drift());
    let valid_until = Some(time::OffsetDateTime::now_utc() - time::Duration::days(1));
    renew(2, Terms { valid_until, ..Terms::default() }, "the old certificate stays in use");
    assert!(drift().contains("the renewed TLS files were refused"), "{}", drift());
    release.exec("cache-0", "sh /tmp/cachewright/container.sh ready");
    assert_eq!(release.kubectl("get pod cache-0 --output=jsonpath={.status..restartCount}"), "0");
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn memcached_and_a_renewed_certificate_as_root() {
    in_cluster(1, || {
        std::thread::scope(|scope| {
            scope.spawn(renewed_secret);
            memcached_features();
        });
    });
}

/// A cache without a volume, with the certificate of a TLS Secret and an exporter.
fn standalone_cache() {
    let release = Release::new("standalone");
    let files = Certificates::generate();
    write_tls_secret(&release, &files);
    release.apply(&format!(
        "format = 1\nname = 'test'\nplatform = 'kubernetes'\n[redis.cache]\nversion = '7.4'\ntopology = 'standalone'\n\
         config = {{ maxmemory = '64mb', save = [] }}\n\
         container = {{ image = '{}', volume-size = 0, cpu = '50m', tls-secret = 'issued', exporter = '{EXPORTER_IMAGE}' }}\n\
         tls = {{ port = 6380, cert-file = '/tls/cert', key-file = '/tls/key', ca-cert-file = '/tls/ca' }}\n\
         users.app = {{ password.env = 'APP_PASSWORD', rules = '~* +@all' }}\n\
         users.exporter = {{ password.env = 'OBSERVER_PASSWORD', library = 'redis-exporter' }}",
        image(Engine::Redis)
    ));
    let mut exporter = TcpStream::connect(format!("{}:9121", release.host("cache-0"))).unwrap();
    exporter.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    let mut metrics = String::new();
    exporter.read_to_string(&mut metrics).unwrap();
    assert!(metrics.contains("\nredis_up 1"), "{metrics}");

    let writer = Writer::start(Route::Servers(vec!["cache-0.standalone.svc:6379".to_owned()]), access());
    release.kubectl("delete pod cache-0");
    release.settle();
    writer.wait_for_round();
    println!("standalone: no writes for {:?}", writer.longest_stall());

    // The printed command stops a deployment that has left the spec.
    release.write_spec(&format!(
        "format = 1\nname = 'test'\nplatform = 'kubernetes'\n{}",
        Feature::Plain.deployment(&format!("container.image = '{}'", image(Engine::Redis)), "")
    ));
    let printed = release.cachewright("apply").combined_output().replace(['\\', '\''], "");
    let command = &printed[printed.find("apply -k out --prune").unwrap()..];
    let command = command.split_inclusive("PodDisruptionBudget").next().unwrap();
    let pruned = release.kubectl(&command.split_whitespace().collect::<Vec<_>>().join(" "));
    assert!(pruned.contains("statefulset.apps/cache pruned") && !pruned.contains("configmap"), "{pruned}");
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn a_scale_down_and_a_standalone_cache_as_root() {
    in_cluster(4, || {
        std::thread::scope(|scope| {
            scope.spawn(standalone_cache);
            let spec = spread_spec(Topology::Sentinel, Engine::Redis);
            scale_down(&Release::install("watched", &spec), &spec);
        });
    });
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults --long"]
fn long_run_scale_downs_and_changed_passwords_lose_no_write_as_root() {
    const RUNS: usize = 20;
    const AT_ONCE: usize = 5;
    in_cluster(2 * RUNS + 5, || {
        // Each thread takes the next run until none is left.
        let next = AtomicUsize::new(0);
        at_once(0..AT_ONCE, |_| {
            while let run @ 0..RUNS = next.fetch_add(1, Ordering::Relaxed) {
                let spec = spread_spec(Topology::Sentinel, ENGINES[run % 2]);
                let release = Release::install(&format!("run-{run}"), &spec);
                scale_down(&release, &spec);
                change_replication_password(&release, &["cache-1", "cache-0"]);
            }
        });
    });
}

/// Follows the advice of `analyze` until no zone has most primaries.
fn spread_primaries(release: &Release) {
    for _ in 0..6 {
        let report = release.cachewright("analyze").combined_output();
        // The advice is a `failover` command. Without one, the work is done.
        let command = format!("cachewright failover {SPEC_FILE} ");
        let Some((_, arguments)) = report.lines().find_map(|line| line.split_once(&command)) else {
            assert!(report.contains(" 6 nodes") && !report.contains("primaries-concentrated"), "{report}");
            assert!(!report.contains("could not"), "{report}");
            return;
        };
        println!("{}: the primaries have gathered", release.namespace);
        release.succeed(&format!("failover {arguments} --yes"));
    }
    panic!("the advice leads nowhere");
}

/// Installs a deployment, and replaces all of its pods while a client writes.
fn install_and_update(engine: Engine, topology: Topology) -> Release {
    let name = if topology == Topology::Sentinel { "watched" } else { "sharded" };
    let spec = spread_spec(topology, engine);
    let release = Release::install(&format!("{}-{name}", engine.name()), &spec);
    let writer = release.writer(topology);
    release.apply(&spec.replace("64mb", "65mb"));
    release.kubectl("rollout restart statefulset --selector=app.kubernetes.io/instance=sentinels-main");
    release.settle();
    assert_no_lost_write(&release, "rolling update", writer);
    spread_primaries(&release);
    release.wait_for_no_drift();
    release
}

fn start_writers(releases: &[(Release, Topology)]) -> Vec<Writer> {
    at_once(releases, |(release, topology)| release.writer(*topology))
}

/// Evicts all pods from the first node. No write may be lost.
fn drain_a_node(releases: &[(Release, Topology)]) {
    // Nodes belong to no namespace, so any release can run the commands for them.
    let (any_release, _) = &releases[0];
    let writers = start_writers(releases);

    // A volume stays on its node, so an evicted pod waits until the node is uncordoned. Meanwhile its disruption budget
    // blocks the next eviction, so the drain takes several rounds. The label marks the pods that are still to be evicted.
    for (release, _) in releases {
        release.kubectl("label pods --field-selector=spec.nodeName=node1 drain=yes");
    }
    let drained = try_until(2 * TIMEOUT, || {
        let report =
            any_release.try_kubectl("drain node1 --pod-selector=drain --delete-emptydir-data --timeout=45s");
        writers.iter().for_each(wait_for_round);
        any_release.kubectl("uncordon node1");
        at_once(releases, |(release, _)| release.settle());
        report.contains("node1 drained").then_some(())
    });
    assert!(drained.is_some());

    at_once(releases.iter().zip(writers), |((release, _), writer)| {
        assert_no_lost_write(release, "drain", writer);
        spread_primaries(release);
    });
}

/// Cuts the power of the second node. Only writes from the moment of the outage may be lost.
fn power_off_a_node(releases: &[(Release, Topology)]) {
    let writers = start_writers(releases);
    let before = Instant::now();
    run_successfully(bootstrap_script().args(["power-off", "2"]));
    let after = Instant::now();
    writers.iter().for_each(wait_for_round);
    run_successfully(bootstrap_script().args(["power-on", "2"]));

    at_once(releases.iter().zip(writers), |((release, _), writer)| {
        release.wait_for_recovery();
        release.settle();
        spread_primaries(release);
        let outcome = writer.check();
        println!("{}: power-off: {outcome:?}", release.namespace);
        // Replication is asynchronous, so the very last writes may have reached no replica.
        let window = before.checked_sub(Duration::from_millis(200)).unwrap()..after;
        assert!(outcome.lost.iter().all(|write| window.contains(&write.acknowledged)));
    });
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults --long"]
fn long_run_a_rolling_update_a_drain_and_a_power_off_lose_no_write_as_root() {
    in_cluster(12, || {
        let kinds = ENGINES
            .into_iter()
            .flat_map(|engine| [(engine, Topology::Sentinel), (engine, Topology::Cluster)]);
        let releases = at_once(kinds, |(engine, topology)| (install_and_update(engine, topology), topology));
        drain_a_node(&releases);
        power_off_a_node(&releases);
    });
}

/// The example overlay starts a second copy in the namespace `staging`. That copy must not connect to the live one.
fn overlay() {
    let live = Release::install("caches", &spread_spec(Topology::Sentinel, Engine::Valkey));
    let writer = live.writer(Topology::Sentinel);
    let staging = Release::new("staging");
    for (path, bytes) in tree(&repo_path("examples/platforms/overlay")) {
        write(&live.dir.path().join("overlay").join(path), &bytes, 0o644);
    }
    staging.kubectl(&format!("apply --kustomize={}/overlay", live.dir.path().display()));
    staging.settle();
    // The overlay's user ID is in effect, and the copy has not replicated any keys of the live one.
    assert_eq!(staging.kubectl("exec cache-1 -- id -u").trim(), "10001");
    assert_eq!(redis::cmd("DBSIZE").query(&mut staging.connect("cache-1")), Ok(0));
    staging.writer(Topology::Sentinel).finish();
    assert_no_lost_write(&live, "overlay", writer);
    live.wait_for_no_drift();

    // Sentinels that cannot log in would fail over to the first replica that accepts them.
    let writer = live.writer(Topology::Sentinel);
    live.set_secret("SENTINEL_PASSWORD", "another-0123456789");
    live.kubectl("rollout restart statefulset");
    live.wait_for_output("get events", "put the old value back");
    live.wait_for_output("get events", "the right password for this server");
    assert_no_lost_write(&live, "changed password of the sentinels", writer);
}

/// Shrinks a cluster from four shards to three, and grows it again. `apply` moves the slots, and `kubectl` the pods.
fn add_and_remove_a_shard() {
    // Of four primaries in three zones, two share one.
    let spec = spread_spec(Topology::Cluster, Engine::Redis).replace("'zone'", "'host'");
    let release = Release::install("resized", &spec.replace("shards = 3", "shards = 4"));
    let writer = release.writer(Topology::Cluster);
    release.write_spec(&spec);
    release.succeed("apply --no-ssh --yes --accept=removal");
    release.kubectl("delete statefulset cache-4");
    release.apply(&spec);
    release.wait_for_no_drift();
    assert_no_lost_write(&release, "removed shard", writer);

    let writer = release.writer(Topology::Cluster);
    release.kubectl("delete pvc data-cache-4-0 data-cache-4-1");
    release.apply(&spec.replace("shards = 3", "shards = 4"));
    release.succeed("apply --no-ssh --yes");
    release.wait_for_no_drift();
    assert_no_lost_write(&release, "added shard", writer);
}

/// Two of three primaries crash, so neither can vote for the other's replica.
fn crash_most_primaries_of_a_cache() {
    let spec = spread_spec(Topology::Cluster, Engine::Valkey).replace("appendonly = true", "save = []");
    let release = Release::install("crashed", &spec);
    let writer = release.writer(Topology::Cluster);
    let mut primaries = ["cache-1-0", "cache-2-0"].map(|pod| release.connect(pod));
    primaries.iter_mut().for_each(pause_writes);
    for primary in &mut primaries {
        redis::cmd("SHUTDOWN").arg("NOSAVE").arg("NOW").exec(primary).unwrap_err();
    }
    assert_no_lost_write(&release, "two crashed primaries", writer);
    release.settle();
    release.wait_for_recovery();
    release.wait_until("both have their role back", || {
        release.is_primary("cache-1-0") && release.is_primary("cache-2-0")
    });
}

/// Only the liveness probe ends a server that no longer answers, and ignores SIGTERM.
fn hung_replica() {
    let release = Release::install("hung", &spread_spec(Topology::Cluster, Engine::Redis));
    let writer = release.writer(Topology::Cluster);
    let info: redis::InfoDict = redis::cmd("INFO").query(&mut release.connect("cache-1-1")).unwrap();
    let start = Instant::now();
    release.exec("cache-1-1", &format!("kill -STOP {}", info.get::<u32>("process_id").unwrap()));
    release.wait_for_output("get pod cache-1-1 --output=jsonpath={.status..restartCount}", "1");
    release.settle();
    println!("hung: back after {:?}", start.elapsed());
    assert_no_lost_write(&release, "hung replica", writer);
    release.wait_for_no_drift();
}

/// Writes 300,000 keys of 1,000 bytes each.
fn overwrite_all(primary: &mut redis::Connection) {
    for batch in 0..300 {
        let mut pipeline = redis::pipe();
        for key in 0..1000 {
            pipeline.set(format!("{batch}:{key}"), &[b'x'; 1000]);
        }
        // Eviction may fall behind, and then writes fail.
        let _ = pipeline.exec(primary);
    }
}

/// A replica copies a full primary while a client overwrites all of its keys, again and again. The primary must stay
/// within its container's memory limit.
fn full_sync_under_heavy_writes() {
    let spec = spread_spec(Topology::Sentinel, Engine::Redis)
        .replace("'64mb'", "'256mb', maxmemory-policy = 'allkeys-lru'");
    let release = Release::install("full", &spec);
    let mut primary = release.connect("cache-0");
    overwrite_all(&mut primary);
    release.kubectl("delete pod cache-2");
    let is_synced = || release.kubectl("get pod cache-2 --output=jsonpath={.status..ready}") == "true";
    let synced = try_until(TIMEOUT, || {
        overwrite_all(&mut primary);
        is_synced().then_some(())
    });
    assert!(synced.is_some());
    let info: redis::InfoDict = redis::cmd("INFO").query(&mut release.connect("cache-0")).unwrap();
    // The two replicas had one full sync each at their start, so the third is that of the deleted pod. Evictions show
    // that the primary was full.
    assert!(info.get::<u32>("sync_full").unwrap() > 2 && info.get::<u64>("evicted_keys").unwrap() > 0);
    let peak = release.exec("cache-0", "cd /sys/fs/cgroup/memory; cat memory.max_usage_in_bytes memory.limit_in_bytes; grep -E '^(rss|cache) ' memory.stat");
    println!("full: {peak}");
    let restarts = release.kubectl("get pods --output=jsonpath={..restartCount}");
    assert!(restarts.split(' ').all(|count| count == "0"), "{restarts}");
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults --long"]
fn long_run_a_full_sync_fits_and_a_hung_server_is_restarted_as_root() {
    in_cluster(8, || {
        at_once([hung_replica, full_sync_under_heavy_writes], |scenario| scenario());
    });
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults --long"]
fn long_run_an_overlay_other_shards_and_crashes_lose_no_write_as_root() {
    in_cluster(20, || {
        at_once([overlay, add_and_remove_a_shard, crash_most_primaries_of_a_cache], |scenario| scenario());

        // `check` must read all of what Kustomize builds from the example, and find nothing.
        let example = Release::new("example");
        render_example(example.dir.path(), "kubernetes");
        std::fs::write(example.dir.path().join("all.yaml"), example.kubectl("kustomize out")).unwrap();
        let run = run_in(example.dir.path(), &["check", "all.yaml"]);
        assert!(
            run.out.ends_with("no findings\n") && !run.out.contains("partly"),
            "{}",
            run.combined_output()
        );
    });
}
