//! A primary has crashed or stopped. If it came back with an old snapshot, its replicas would copy that and lose keys.
//! `start.sh` and `apply` must agree on whether it may start, and each recovery command that they print must work.
//!
//! A `Site` runs the deployment `cache` on the hosts `h1`, `h2` and so on. `site.apply("a,b")` applies `site.spec`,
//! accepts the risks `a` and `b`, and checks that no drift is left. `site.writer()` starts a client, and its
//! `finish()` fails if an acknowledged write was lost.
//!
//! `site.prepare_start(node)` runs the `start.sh` of a stopped node, as its unit would before it starts the server.

use std::process::Command;
use std::time::Duration;

use cachewright_test_servers::broken_tools::assert_fails_closed;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tools::{awks, run_successfully};
use cachewright_test_servers::wait::{try_until, until};
use redis::{Connection, InfoDict};

use super::changes::newest;
use super::refusals::assert_refused;
use crate::support::cli::{Run, capture};
use crate::support::hosts::TestHost;
use crate::support::site::{Site, Spec, Topology, suggested_failover};

/// Pauses writes, and waits until the replicas have caught up. Replication is asynchronous, so a crash could otherwise
/// lose the last write of a running client.
pub(crate) fn pause_writes(primary: &mut Connection) {
    redis::cmd("CLIENT").arg(&["PAUSE", "600000", "WRITE"]).exec(primary).unwrap();
    until("the replicas have all writes", || {
        let info: InfoDict = redis::cmd("INFO").query(primary).unwrap();
        let written = format!("offset={},", info.get::<String>("master_repl_offset").unwrap());
        let mut replicas = (0..).map_while(|number| info.get::<String>(&format!("slave{number}")));
        replicas.all(|replica| replica.contains(&written))
    });
}

fn with_snapshots(mut spec: Spec) -> Spec {
    spec.set("save", "[\"3600 1\"]");
    spec
}

/// Starts a site in which the replicas have all keys, but the snapshot of each primary has none. Also returns the
/// number of keys.
fn site_with_unsaved_keys(spec: Spec) -> (Site, usize) {
    let site = Site::local(spec);
    site.primaries().iter().for_each(|node| site.query::<()>(node, "SAVE"));
    site.writer().finish();
    site.wait_for_replicas();
    let keys = site.key_count();
    (site, keys)
}

/// Runs the `cachewright failover` that a refusal names. It must ask for exactly these risks.
#[track_caller]
fn fail_over_as_printed(site: &Site, refusal: &Run, risks: &str) {
    let command = suggested_failover(&refusal.err).unwrap_or_else(|| panic!("{}", refusal.err));
    assert_refused(&site.paste(command), &format!("add `--accept {risks}`"));
    let run = site.paste(&format!("{command} --accept {risks} --yes"));
    assert_eq!(run.code, Some(0), "{}", run.combined_output());
}

/// Runs the shell command at the end of a refusal from `start.sh`, which allows a start that loses data.
#[track_caller]
fn accept_loss_as_printed(refusal: &Run) {
    let command = refusal.err.trim_end().rsplit_once(": ").unwrap().1;
    run_successfully(Command::new("sh").args(["-c", command]));
}

/// The name of a replica of `primary`. The nodes of one shard share their replication ID.
pub(crate) fn replica_of(site: &Site, primary: &str) -> String {
    let replication_id = site.info(primary, "master_replid");
    let mut nodes = site.addresses("cache").into_keys();
    nodes.find(|node| node != primary && site.info(node, "master_replid") == replication_id).unwrap()
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_replica_replaces_a_crashed_primary_without_sentinel() {
    let snapshots =
        with_snapshots(Spec::new(Servers::get_or_newer(Engine::Redis, "6.0"), Topology::Replicated));
    let aof = Spec { persists: true, ..Spec::new(newest(Engine::Valkey), Topology::Replicated) };
    for spec in [snapshots, aof] {
        let (site, keys) = site_with_unsaved_keys(spec);
        site.crash("h1");
        assert_refused(&site.prepare_start("h1"), "`cachewright failover SPEC cache`");
        fail_over_as_printed(&site, &site.run(&["apply", "--yes"]), "data-loss");

        assert_refused(&site.prepare_start("h1"), "would drop its data to follow the primary");
        assert_refused(&site.run(&["apply", "--yes"]), "h1 drops its data, because it becomes a replica of");
        site.apply("data-loss");
        assert_eq!((site.info("h1", "role"), site.key_count()), ("slave".to_owned(), keys));
    }
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_crashed_primary_is_refused_with_every_awk_and_with_broken_tools() {
    let spec = Spec { hosts: vec![1, 2], ..Spec::new(newest(Engine::Redis), Topology::Replicated) };
    let (site, _) = site_with_unsaved_keys(with_snapshots(spec));
    let (_, data_dir): (String, String) = site.query("h1", "CONFIG GET dir");
    site.crash("h1");
    let start = || Command::new(site.start_script("h1"));
    for awk in awks() {
        let bin = tempfile::TempDir::new().unwrap();
        std::os::unix::fs::symlink(awk, bin.path().join("awk")).unwrap();
        let run = capture(start().env("PATH", format!("{}:/usr/bin:/bin", bin.path().display())));
        assert_refused(&run, "would delete their keys to copy it");
    }
    assert_fails_closed(&mut start(), 5);

    // With a new disk, the server does not wait for silent nodes. A broken client must not make them seem silent.
    for file in ["redis.conf", "dump.rdb", ".unsaved"] {
        std::fs::remove_file(format!("{data_dir}/{file}")).unwrap();
    }
    for client in ["/nonexistent", "true", "false"] {
        assert_refused(&capture(start().env("CACHE_CLI", client)), "cannot ask the other nodes");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_replication_user_that_cannot_ask_the_replicas_gets_a_warning() {
    let mut spec = Spec { hosts: vec![1, 2], ..Spec::new(newest(Engine::Redis), Topology::Replicated) };
    let replica_user =
        |rules: &str| format!("users.replica = {{ password.env = \"REPLICA_1\", rules = \"{rules}\" }}");
    spec.set("masteruser", "\"replica\"");
    spec.set("masterauth", "{ env = \"REPLICA_1\" }");
    spec.extra = replica_user("+psync +replconf +ping");
    let (mut site, _) = site_with_unsaved_keys(with_snapshots(spec));

    // The warning goes away once the user has the permission that it suggests.
    let warning = site.run(&["plan"]).err;
    let (_, advice) = warning.split_once("the state of the replicas: add `").expect(&warning);
    site.spec.extra = replica_user(&format!("+psync +replconf +ping {}", advice.split('`').next().unwrap()));
    site.apply("");
    assert_eq!(site.run(&["plan"]).err, "");

    // Now `start.sh` can see that the replica has keys.
    site.crash("h1");
    assert_refused(&site.prepare_start("h1"), "would delete their keys");
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_loss_is_accepted_for_one_start() {
    let spec = Spec { hosts: vec![1, 2], ..Spec::new(newest(Engine::Redis), Topology::Replicated) };
    let (mut site, _) = site_with_unsaved_keys(with_snapshots(spec));

    // `.unsaved` marks a server that may have unsaved writes. If an older unit has started the server without that
    // file, `apply` adds it with the next change.
    let (_, dir): (String, String) = site.query("h1", "CONFIG GET dir");
    let marker = format!("{dir}/.unsaved");
    std::fs::remove_file(&marker).unwrap();
    site.spec.set("maxmemory", "\"48mb\"");
    site.apply("");
    assert!(std::fs::exists(&marker).unwrap());

    // With the loss accepted, h1 starts from its empty snapshot.
    site.crash("h1");
    site.apply("data-loss");
    assert_eq!(site.key_count(), 0);

    // A replica that does not answer may have keys. Accepting their loss allows one start, and not a second one.
    site.signal("h2", "STOP");
    site.crash("h1");
    let refusal = site.prepare_start("h1");
    assert_refused(&refusal, "cannot ask");
    accept_loss_as_printed(&refusal);
    assert_eq!(site.prepare_start("h1").code, Some(0));
    assert_refused(&site.prepare_start("h1"), "cannot ask");
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_primary_that_has_saved_everything_just_starts() {
    let spec = Spec { hosts: vec![1, 2], ..Spec::new(newest(Engine::Redis), Topology::Replicated) };
    let mut aof_always = Spec { persists: true, ..spec.clone() };
    aof_always.set("appendfsync", "\"always\"");
    let aof = Spec { persists: true, ..spec.clone() };
    // A clean shutdown saves everything. With `appendfsync always`, even a killed server has.
    for (spec, signal) in [(with_snapshots(spec), "TERM"), (aof, "TERM"), (aof_always, "KILL")] {
        let (site, keys) = site_with_unsaved_keys(spec);
        site.stop_with("h1", signal);
        site.apply("");
        assert_eq!((site.primaries(), site.key_count()), (vec!["h1".to_owned()], keys));
    }
}

/// The replicas come back first, and have keys. No failover would come in time.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_whole_set_comes_back_after_a_power_failure() {
    for (server, topology, persists) in [
        (Servers::get_or_newer(Engine::Redis, "6.0"), Topology::Sentinel, true),
        (newest(Engine::Valkey), Topology::Cluster, true),
        (newest(Engine::Redis), Topology::Replicated, false),
    ] {
        let (site, keys) = site_with_unsaved_keys(Spec { persists, ..Spec::new(server, topology) });
        let primaries = site.primaries();
        let nodes = site.addresses("cache");
        for node in nodes.keys() {
            site.query::<()>(node, "SAVE");
        }
        for node in nodes.keys() {
            site.crash(node);
        }
        site.apply("");
        assert_eq!(site.primaries(), primaries);
        if persists {
            assert_eq!(site.key_count(), keys);
        }
    }
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_failover_does_what_sentinel_does_not() {
    // Sentinel would only react after ten minutes.
    let spec = Spec { down_after: 600_000, ..Spec::new(newest(Engine::Redis), Topology::Sentinel) };
    let (site, keys) = site_with_unsaved_keys(with_snapshots(spec));
    let writer = site.writer();
    pause_writes(&mut site.connect("h1"));
    site.crash("h1");
    assert_refused(&site.prepare_start("h1"), "wait for the failover");
    // Accepting the risk does not overrule a failover that may still come.
    let refusal = site.run(&["apply", "--yes", "--accept=data-loss", "--wait=1s"]);
    fail_over_as_printed(&site, &refusal, "data-loss");
    writer.finish_after_fault();
    site.apply("");
    assert_eq!((site.info("h1", "role"), site.key_count()), ("slave".to_owned(), keys));
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_crashed_primaries_of_a_cluster_hand_over_without_a_majority() {
    let cache = Spec::new(Servers::get_or_newer(Engine::Redis, "6.0"), Topology::Cluster);
    for spec in [cache, with_snapshots(Spec::new(newest(Engine::Valkey), Topology::Cluster))] {
        let (site, keys) = site_with_unsaved_keys(spec);
        let crashed = &site.primaries()[..2];
        for node in crashed {
            site.crash(node);
        }
        site.apply("");
        assert_eq!(site.key_count(), keys);
    }
}

/// As when a primary crashes in a rolling restart. The cluster never elects a replica that has not been connected.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_restarted_replica_with_a_newer_snapshot_takes_over() {
    let (site, keys) =
        site_with_unsaved_keys(with_snapshots(Spec::new(newest(Engine::Redis), Topology::Cluster)));
    let old = &site.primaries()[0];
    // The successor's snapshot is from before its promotion, so it has another replication ID.
    let successor = &replica_of(&site, old);
    site.succeed(&["failover", "cache", "--yes", "--to", successor]);
    site.stop_with(old, "TERM");
    site.crash(successor);
    site.apply("");
    assert_eq!(site.key_count(), keys);
}

/// After a switchover and back, the primary crashes. Its replica then takes over with the epoch of its previous
/// election, which is lower than the epoch of the crashed primary.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_primary_that_crashes_after_it_got_its_role_back_does_not_take_it_again() {
    // The replica takes over either through `failover`, or through `apply` alone.
    for uses_failover in [false, true] {
        let (site, keys) =
            site_with_unsaved_keys(with_snapshots(Spec::new(newest(Engine::Redis), Topology::Cluster)));
        let primary = &site.primaries()[0];
        let replica = &replica_of(&site, primary);
        for to in [replica, primary] {
            site.succeed(&["failover", "cache", "--yes", "--to", to]);
        }
        site.crash(primary);
        if uses_failover {
            site.succeed(&["failover", "cache", "--yes", "--accept=data-loss"]);
            site.writer().finish();
        }
        // The exit code of this run is not checked. After it, the next run must succeed.
        site.run(&["apply", "--yes"]);
        site.apply("");
        assert_eq!(site.info(replica, "role"), "master");
        assert!(site.key_count() >= keys);
    }
}

/// The primary's old snapshot would overwrite the replica's data, which is the only copy of the newer keys.
#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_primary_that_crashes_while_its_only_replica_restarts_stays_down() {
    let spec = Spec { hosts: vec![1, 2], ..Spec::new(newest(Engine::Valkey), Topology::Replicated) };
    let (site, keys) = site_with_unsaved_keys(with_snapshots(spec));
    site.stop_with("h2", "TERM");
    site.crash("h1");
    let refusal = site.run(&["apply", "--yes"]);
    assert_refused(&site.prepare_start("h1"), "would delete their keys");
    fail_over_as_printed(&site, &refusal, "data-loss");
    site.apply("data-loss");
    assert_eq!((site.primaries(), site.key_count()), (vec!["h2".to_owned()], keys));
}

/// The replica that is cut off might be elected on the other side of the partition.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_no_replica_takes_over_while_another_is_cut_off() {
    let (site, keys) =
        site_with_unsaved_keys(Spec { replicas: 2, ..Spec::new(newest(Engine::Redis), Topology::Cluster) });
    let primaries = site.primaries();
    let cut_off = replica_of(&site, &primaries[0]);
    site.signal(&cut_off, "STOP");
    primaries[..2].iter().for_each(|node| site.crash(node));
    let refusal = site.prepare_start(&primaries[0]);
    assert_refused(&refusal, "wait for the failover");
    assert!(!refusal.err.contains("take over"), "{}", refusal.err);

    site.signal(&cut_off, "CONT");
    site.apply("");
    assert_eq!((site.primaries().len(), site.key_count()), (3, keys));
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_failover_repairs_a_cluster_without_a_majority() {
    let (site, keys) = site_with_unsaved_keys(Spec::new(newest(Engine::Redis), Topology::Cluster));
    let primaries = site.primaries();
    // Its replica still has a link, so this primary may only be cut off from us.
    site.signal(&primaries[0], "STOP");
    let frozen = site.run(&["failover", "cache", "--yes", "--accept=data-loss,split-brain", "--timeout=3s"]);
    assert!(frozen.err.contains("its primary is running"), "{}", frozen.combined_output());

    primaries[..2].iter().for_each(|node| site.crash(node));
    let risks = "data-loss,split-brain";
    assert_refused(&site.run(&["failover", "cache", "--yes"]), &format!("add `--accept {risks}`"));
    site.succeed(&["failover", "cache", "--yes", "--accept", risks]);
    site.writer().finish();
    site.apply("");
    assert_eq!(site.key_count(), keys);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_shard_without_a_replica_starts_empty_on_a_new_host() {
    let (mut site, keys) =
        site_with_unsaved_keys(Spec { replicas: 0, ..Spec::new(newest(Engine::Redis), Topology::Cluster) });
    let lost: usize = site.query("h3-7000", "DBSIZE");
    site.crash("h3-7000");
    site.spec.hosts = vec![1, 2, 4];
    assert_refused(&site.run(&["apply", "--yes"]), "add `--accept data-loss`");
    site.apply("data-loss");
    assert_eq!(site.key_count(), keys - lost);
}

/// Runs `systemctl start` or `systemctl stop` for the sentinel on each host.
fn control_sentinels(hosts: &[TestHost], action: &str) {
    for host in hosts {
        host.run(&format!("systemctl {action} redis-sentinel-main-26379"));
    }
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn systemd_does_not_restart_a_crashed_primary_from_its_snapshot_as_root() {
    let spec = Spec { down_after: 5000, ..Spec::new(Servers::get(Engine::Redis, "7.0"), Topology::Sentinel) };
    let site = Site::on_hosts(with_snapshots(spec), 3);
    site.apply("");
    let hosts = &site.hosts.as_ref().unwrap().hosts;
    let writer = site.writer();

    // Without a quorum, systemd is sure to react before Sentinel does.
    control_sentinels(&hosts[..2], "stop");
    // On a busy machine, Sentinel may have failed over already.
    until("there is one primary", || site.primaries().len() == 1);
    let primary = &site.primaries()[0];
    hosts.iter().find(|host| host.name == *primary).unwrap().run("systemctl restart redis-cache-6379");
    writer.wait_for_round();
    site.wait_for_replicas();

    // systemd waits between starts, and Sentinel may pause for 30 seconds (TILT), or need a second election.
    let timeout = Duration::from_mins(3);
    let log = || site.log("cache", primary);
    pause_writes(&mut site.connect(primary));
    site.signal(primary, "KILL");
    let refusal = try_until(timeout, || log().find("did not save its last writes"));
    assert!(refusal.is_some(), "{}", log());

    // With a quorum, Sentinel fails over, and the old primary comes back as a replica.
    control_sentinels(&hosts[..2], "start");
    assert!(try_until(timeout, || site.try_connect(primary).ok()).is_some(), "{}", log());
    writer.finish_after_fault();
    assert_eq!(site.info(primary, "role"), "slave");
}
