//! With much data, restarts are slow: `plan` must predict full syncs, and `apply` must show progress. The tests use a
//! delay for each key to make small servers as slow as large ones.
//!
//! A `Site` runs the deployment `cache` on the hosts `h1`, `h2` and so on. `site.apply("a,b")` applies `site.spec`,
//! accepts the risks `a` and `b`, and checks that no drift is left.

use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use serde_json::Value;

use super::changes::newest;
use super::dead_primary::replica_of;
use crate::support::site::{Site, Spec, Topology};

fn servers() -> Vec<&'static Server> {
    if !is_exhaustive() {
        return vec![newest(Engine::Redis)];
    }
    Servers::all().iter().filter(|server| matches!(server.engine, Engine::Redis | Engine::Valkey)).collect()
}

fn pair(server: &'static Server) -> Spec {
    Spec { hosts: vec![1, 2], ..Spec::new(server, Topology::Replicated) }
}

#[derive(Debug, PartialEq)]
struct FullSyncs {
    planned: usize,
    served: usize,
}

fn served_full_syncs(site: &Site, node: &str) -> usize {
    site.info(node, "sync_full").parse().unwrap()
}

/// Restarts a node, and counts the full syncs that the plan has predicted and those that `peer` has served.
fn restart(site: &Site, node: &str, peer: &str) -> FullSyncs {
    // More than the backlog, so a snapshot from an earlier full sync is of no use. Before 7.0, that sync goes through
    // the disk, and leaves a snapshot on the primary too.
    site.fill(6, 1000);
    site.wait_for_replicas();

    let selector = format!("cache/{node}");
    let plan: Value =
        serde_json::from_str(&site.run(&["plan", &selector, "--restart", "--format=json"]).out).unwrap();
    let steps = plan["steps"].as_array().unwrap().iter();
    let planned: Vec<&Value> = steps.filter(|step| step["transfer"]["kind"] == "full-sync").collect();

    // The predicted size must be plausible: at least 1 MB, and less than twice the memory in use.
    let used: u64 = site.info(peer, "used_memory").parse().unwrap();
    for step in &planned {
        assert!((1 << 20..used * 2).contains(&step["transfer"]["bytes"].as_u64().unwrap()), "{step}");
    }

    let before = served_full_syncs(site, peer);
    site.succeed(&["apply", &selector, "--restart", "--yes", "--accept=downtime,data-loss"]);
    site.wait_for_replicas();
    FullSyncs { planned: planned.len(), served: served_full_syncs(site, peer) - before }
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_plan_knows_which_restarts_need_a_full_sync() {
    let topologies = if is_exhaustive() {
        &[Topology::Replicated, Topology::Cluster][..]
    } else {
        &[Topology::Replicated]
    };
    for server in servers() {
        for &topology in topologies {
            // Only a server that loads a snapshot knows its replication offset, and can resume from there.
            // Each case has the value of `save`, whether the AOF is on, and the full syncs that a restart must cause.
            for (save, has_aof, full_syncs) in
                [("[\"3600 1\"]", false, 0), ("[\"3600 1\"]", true, 1), ("[]", false, 1)]
            {
                let mut spec =
                    if topology == Topology::Cluster { Spec::new(server, topology) } else { pair(server) };
                spec.set("save", save);
                spec.set("appendonly", has_aof);
                spec.set("repl-backlog-size", "\"1mb\"");
                let site = Site::local(spec);
                site.wait_for_replicas();
                let primary = site.primaries().remove(0);
                let replica = replica_of(&site, &primary);
                let case = format!("{server}, {topology:?}, save {save}, AOF {has_aof}");
                let expected = FullSyncs { planned: full_syncs, served: full_syncs };
                assert_eq!(restart(&site, &replica, &primary), expected, "replica: {case}");
                assert_eq!(restart(&site, &primary, &replica), expected, "primary: {case}");
            }
        }
    }
}

/// Saving and loading the data of [`restart_slowly`] each take at least eight seconds.
fn slow_pair(server: &'static Server) -> Spec {
    let mut spec = pair(server);
    spec.set("save", "[\"3600 1\"]");
    // In microseconds.
    spec.set("rdb-key-save-delay", 500);
    spec.set("key-load-delay", 500);
    spec
}

fn restart_slowly(site: &Site) {
    site.fill(16, 1000);
    site.wait_for_replicas();
    let printed = site.succeed(&["apply", "cache/h2", "--restart", "--yes"]);
    let shows_progress = |job| printed.lines().any(|line| line.starts_with(job) && line.contains("% of "));
    assert!(
        shows_progress("  saving: ") && shows_progress("  loading: "),
        "{}:\n{printed}",
        site.spec.server
    );
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_slow_restart_shows_its_progress() {
    for server in servers() {
        restart_slowly(&Site::local(slow_pair(server)));
    }
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults --long"]
fn long_run_a_slow_restart_shows_its_progress_as_root() {
    let mut spec = slow_pair(newest(Engine::Redis));
    // Saving must take longer here, because each check of a stopping unit waits for a timeout.
    spec.set("rdb-key-save-delay", 1500);
    let site = Site::on_hosts(spec, 2);
    site.apply("");
    restart_slowly(&site);
}
