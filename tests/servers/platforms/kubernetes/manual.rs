//! The spec for pods in docs/platforms.md, with a stock client that only knows the Service of the primary.

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, SystemTime};

use cachewright_test_servers::servers::Engine;
use cachewright_test_servers::tools::run_successfully;
use serde_json::json;

use super::cluster::{OWN_ADDRESS, bootstrap_script, image, in_cluster, server};
use super::release::{Release, spread_spec};
use crate::platforms::stock_writer::StockWriter;
use crate::platforms::{PASSWORD, Topology, documented_spec};
use crate::support::cuts::{Cut, Machine};

const PODS: [&str; 3] = ["carts-0", "carts-1", "carts-2"];

fn field(release: &Release, pod: &str, path: &str) -> String {
    release.kubectl(&format!("get pod {pod} --output=jsonpath={{{path}}}"))
}

/// The processes of the nodes are also those of this machine.
fn machine(release: &Release, pod: &str) -> Machine {
    let uid = field(release, pod, ".metadata.uid");
    let is_in_pod = |process: &String| {
        let read = |file: &str| fs::read_to_string(format!("/proc/{process}/{file}")).unwrap_or_default();
        read("cgroup").contains(&uid) && read("comm").contains("-server")
    };
    let mut processes =
        fs::read_dir("/proc").unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    Machine { address: field(release, pod, ".status.podIP"), process: processes.find(is_in_pod).unwrap() }
}

/// Cuts the power of the nodes of these pods, and boots them again.
fn cut_power(release: &Release, pods: &[&str]) {
    let nodes: BTreeSet<String> = pods.iter().map(|pod| field(release, pod, ".spec.nodeName")).collect();
    let restarts = |pod: &&str| field(release, pod, ".status.containerStatuses[0].restartCount");
    let before: Vec<String> = pods.iter().map(restarts).collect();
    for command in ["power-off", "power-on"] {
        for node in &nodes {
            run_successfully(bootstrap_script().args([command, node.trim_prefix("node")]));
        }
    }
    release.wait_until("the containers have started again", || {
        pods.iter().map(restarts).zip(&before).all(|(now, then)| now != *then)
    });
}

/// A primary that has crashed waits for a person, because its replicas may have newer data.
fn fail_over(release: &Release) {
    release.wait_for_output("logs carts-0", "cachewright failover");
    release.succeed("failover carts --yes --accept data-loss,split-brain");
    release.wait_for_output("logs carts-0", "this server is the primary again");
    release.settle();
}

/// Asserts that `fault` only loses writes of the two seconds in which it strikes.
fn assert_small_loss(writer: &mut StockWriter, name: &str, fault: impl FnOnce()) {
    let start = SystemTime::now() - Duration::from_secs(2);
    fault();
    let lost = writer.lost_writes();
    println!("carts: {name}: {} writes lost", lost.len());
    let first = lost.first().copied().unwrap_or(start);
    assert!(
        lost.iter().all(|time| (start..first + Duration::from_secs(2)).contains(time)),
        "{name}: {lost:?}"
    );
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn the_documented_spec_loses_little_in_any_fault_as_root() {
    in_cluster(5, || {
        assert_first_pods_are_spread();

        // The test cluster has its own image, Secret and volumes.
        let text =
            documented_spec("docs/platforms.md").replace("\"shop\"", "'test'").replace("CARTS_", "APP_");
        let text = text.replace("9.0", &server(Engine::Valkey).minor());
        let spec: Vec<&str> = text.lines().filter(|line| !line.starts_with("container =")).collect();
        let spec = format!("{}\ncontainer.image = '{}'", spec.join("\n"), image(Engine::Valkey));
        let release = Release::install("manual", &spec);
        let server = json!({ "host": "carts-0.manual.svc", "password": PASSWORD, "socket_timeout": 5 });
        let mut writer = StockWriter::start(&json!({ "server": server }));

        // The replicas do not wait for the old address of the pod.
        release.kubectl("delete pod carts-0");
        release.wait_for_output("logs carts-0", "Ready to accept");
        release.settle();
        release.wait_for_no_drift();
        writer.assert_nothing_lost();
        for pod in ["carts-1", "carts-2"] {
            let log = release.kubectl(&format!("logs {pod}"));
            let has_given_up_itself = log.contains("Timeout connecting") && !log.contains("has moved to");
            assert!(!has_given_up_itself, "{log}");
        }

        // Nothing promotes a replica, so no cut loses a write.
        for cut in Cut::COMMON {
            cut.happen(PODS.map(|pod| machine(&release, pod)).each_ref(), OWN_ADDRESS, || ());
            writer.assert_nothing_lost();
            release.wait_for_no_drift();
        }

        assert_small_loss(&mut writer, "a crash", || {
            release.try_exec("carts-0", "kill -9 $(REDISCLI_AUTH=$APP_PASSWORD valkey-cli INFO | sed -n 's/^process_id:\\([0-9]*\\).*/\\1/p')");
            fail_over(&release);
        });
        assert!(release.kubectl("logs carts-0").contains("set aside"));
        assert_small_loss(&mut writer, "its node loses power", || {
            cut_power(&release, &PODS[..1]);
            fail_over(&release);
        });
        assert_small_loss(&mut writer, "all nodes lose power", || cut_power(&release, &PODS));
        release.wait_for_recovery();
    });
}

/// The first pod of each shard is its primary. A node with two of them would stop the cluster when it fails.
fn assert_first_pods_are_spread() {
    let release = Release::install("spread", &spread_spec(Topology::Cluster, Engine::Valkey));
    let nodes: BTreeSet<String> =
        (1..=3).map(|shard| field(&release, &format!("cache-{shard}-0"), ".spec.nodeName")).collect();
    assert_eq!(nodes.len(), 3, "{nodes:?}");
}
