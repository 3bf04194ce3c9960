//! A unit switches over before it stops its server, so that clients need not wait for a failover.

use std::process::Command;

use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::wait::until;

use super::changes::newest;
use crate::support::cli::capture;
use crate::support::hosts::TestHosts;
use crate::support::site::{Site, Spec, TlsPorts, Topology};

/// Runs the `stop.sh` of a primary, which must make it a replica.
#[track_caller]
fn hand_over(site: &Site, primary: &str) {
    let run = capture(Command::new(site.start_script(primary).with_file_name("stop.sh")).arg("--hand-over"));
    assert_eq!((run.code, site.info(primary, "role").as_str()), (Some(0), "slave"), "{}", run.err);
}

/// Does what the unit does in a stop, while a client writes.
fn stop_a_primary(mut spec: Spec) {
    spec.set("replica-priority", 42);
    let site = Site::local(spec);
    let writer = site.writer();
    let primary = site.primaries().remove(0);
    hand_over(&site, &primary);
    site.stop_with(&primary, "TERM");
    writer.wait_for_round();

    // The server gets its priority back by itself. Behind Sentinel, `apply` may be faster than the script.
    let printed = site.apply("");
    assert!(site.spec.topology == Topology::Sentinel || !printed.contains("replica-priority"), "{printed}");
    writer.finish();
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_primary_hands_over_behind_sentinel() {
    stop_a_primary(Spec {
        tls: Some(TlsPorts::Same),
        ..Spec::new(newest(Engine::Valkey), Topology::Sentinel)
    });
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_primary_hands_over_in_a_cluster() {
    let mut spec = Spec::new(Servers::get(Engine::Redis, "6.2"), Topology::Cluster);
    spec.set("cluster-node-timeout", 5000);
    stop_a_primary(spec);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_primary_passes_over_replicas_that_cannot_save_or_catch_up() {
    let site =
        Site::local(Spec { hosts: vec![1, 2, 3, 4], ..Spec::new(newest(Engine::Redis), Topology::Sentinel) });
    // A directory in the way fails a write like a full disk, also for root.
    let path = site.info("h2", "config_file").replace("redis.conf", "dump.rdb");
    let _ = std::fs::remove_file(&path);
    std::fs::create_dir(&path).unwrap();
    site.query::<()>("h2", "BGSAVE");
    until("the snapshot has failed", || site.info("h2", "rdb_last_bgsave_status") == "err");
    site.query::<()>("h3", "CLIENT PAUSE 600000 WRITE");
    site.query::<()>("h1", "SET key 1");
    hand_over(&site, "h1");
    assert_eq!(site.primaries(), ["h4"]);
}

/// Reboots one host after the other, and then all at once. In a cluster, one host then has two primaries when it stops.
fn reboot_hosts(topology: Topology) {
    let site = Site::on_debian(Spec { persists: true, ..Spec::new(TestHosts::packaged_server(), topology) });
    let hosts = site.hosts.as_ref().unwrap();
    let wait_for_health = || until("there is no drift", || site.run(&["drift"]).code == Some(0));
    let writer = site.writer();
    for (index, host) in hosts.hosts.iter().enumerate() {
        hosts.reboot(index..index + 1);
        wait_for_health();
        // The reboot is too short for a failover, so only a handover can have moved its primaries.
        assert!(site.primaries().iter().all(|node| !node.starts_with(&host.name)), "{}", host.name);
    }
    hosts.reboot(0..3);
    wait_for_health();
    writer.finish_after_fault();
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn reboots_lose_no_write_behind_sentinel_as_root() {
    reboot_hosts(Topology::Sentinel);
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn reboots_lose_no_write_in_a_cluster_as_root() {
    reboot_hosts(Topology::Cluster);
}
