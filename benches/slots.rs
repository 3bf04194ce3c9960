//! How long `apply` takes to move a quarter of 1 GB to a fourth shard, and how much memory it needs. The peer is the server's
//! own command where there is one, and otherwise `--cluster rebalance`. docs/performance.md has the numbers.
//!
//!     cargo bench --bench slots | grep RESULT
//!     cargo bench --bench slots -- valkey     # only the servers with this in their name

// Benchmarks print, and panic on errors.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, missing_docs)]
// As in the tests, whose modules this shares.
#![allow(clippy::format_push_string, clippy::format_collect)]

mod memory;
#[path = "../tests/support/mod.rs"]
mod support;

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::tools::run_successfully;
use cachewright_test_servers::wait::until;
use support::site::{Site, Spec, Topology};

const MEGABYTES: usize = 1024;
const VALUE_BYTES: usize = 1000;
const ROUNDS: usize = 5;
/// For each of the first three shards: its first slot, the first slot that moves, and its last slot.
const RANGES: [[u16; 3]; 3] = [[0, 4096, 5460], [5461, 9557, 10921], [10922, 15018, 16382]];
/// The primary of the fourth shard, which receives the slots.
const TARGET: &str = "h4-7000";

/// The way of moving slots that `apply` is compared with.
#[derive(Debug, Clone, Copy)]
enum Peer {
    /// `redis-cli --cluster rebalance`, which moves key by key.
    Rebalance,
    /// Redis's `CLUSTER MIGRATION`.
    ClusterMigration,
    /// Valkey's `CLUSTER MIGRATESLOTS`.
    MigrateSlots,
}

fn main() {
    let only = std::env::args().skip(1).find(|arg| arg != "--bench").unwrap_or_default();
    for (engine, version, peer) in [
        (Engine::Redis, "8.8", Peer::ClusterMigration),
        (Engine::Valkey, "9.1", Peer::MigrateSlots),
        (Engine::Redis, "7.4", Peer::Rebalance),
        (Engine::Valkey, "8.1", Peer::Rebalance),
    ] {
        if let Some(server) =
            Servers::find(engine, version).filter(|server| server.to_string().contains(&only))
        {
            compare(server, peer);
        }
    }
}

/// Whether the slots have moved to the fourth shard.
#[derive(Clone, Copy, PartialEq)]
enum Layout {
    /// The fourth shard has one slot.
    Before,
    /// It has a quarter of all slots.
    After,
}

/// The `pins` of the spec, which fix the host, role and slots of each node: four shards with a replica each.
fn pins(layout: Layout) -> String {
    let is_grown = layout == Layout::After;
    let mut slots = Vec::new();
    let mut fourth = Vec::new();
    for [first, moving, last] in RANGES {
        slots.push(format!("{first}-{}", if is_grown { moving - 1 } else { last }));
        if is_grown {
            fourth.push(format!("{moving}-{last}"));
        }
    }
    fourth.push("16383".to_owned());
    slots.push(fourth.join(","));

    let mut text = String::new();
    for (shard, slots) in (1..).zip(slots) {
        let other = shard % 4 + 1;
        text += &format!(
            "pins.h{shard}-7000 = {{ host = 'h{shard}', port = 7000, shard = {shard}, role = 'primary', slots = '{slots}' }}\n\
             pins.h{other}-7001 = {{ host = 'h{other}', port = 7001, shard = {shard}, role = 'replica' }}\n"
        );
    }
    text
}

/// Moves the slots alternately with `apply` and with `peer`, and prints the times and the ratio of their medians.
fn compare(server: &'static Server, peer: Peer) {
    let mut spec = Spec {
        hosts: vec![1, 2, 3, 4],
        shards: 4,
        extra: pins(Layout::Before),
        ..Spec::new(server, Topology::Cluster)
    };
    // `up` turns this into 1 GB.
    spec.set("maxmemory", "\"128gb\"");
    let mut site = Site::local(spec);
    site.fill(MEGABYTES, VALUE_BYTES);
    let keys = site.key_count();

    let mut ours = Vec::new();
    let mut theirs = Vec::new();
    let mut peak = 0.0;
    // A round by keys takes minutes.
    let rounds = if let Peer::Rebalance = peer { 1 } else { ROUNDS };
    for _ in 0..rounds {
        site.spec.extra = pins(Layout::After);
        let mut command = site.command(&["apply", "--yes"]);
        ours.push(timed(&site, || peak = memory::peak_memory_mb(command.stdout(Stdio::null()))));
        site.succeed(&["drift"]);
        move_back(&mut site);
        theirs.push(timed(&site, || run_peer(&site, peer)));
        move_back(&mut site);
    }
    assert_eq!(site.key_count(), keys);
    ours.sort();
    theirs.sort();
    let ratio = ours[rounds / 2].as_secs_f64() / theirs[rounds / 2].as_secs_f64();
    println!(
        "RESULT {server}: {keys} keys: apply {ours:.1?} in {peak:.1} MB, {peer:?} {theirs:.1?}, ratio {ratio:.2}"
    );
}

/// How long `work` takes, once the replicas are in sync.
fn timed(site: &Site, work: impl FnOnce()) -> Duration {
    site.wait_for_replicas();
    let start = Instant::now();
    work();
    start.elapsed()
}

/// Also removes the permissions that [`run_peer`] has granted.
fn move_back(site: &mut Site) {
    site.spec.extra = pins(Layout::Before);
    site.succeed(&["apply", "--yes"]);
}

/// Moves the slots of [`RANGES`] to [`TARGET`] without cachewright, and waits until they have arrived.
fn run_peer(site: &Site, peer: Peer) {
    if let Peer::Rebalance = peer {
        let mut client = Command::new(site.spec.server.client.as_ref().unwrap());
        client.env("REDISCLI_AUTH", std::fs::read_to_string(site.path("site/secrets/ADMIN_1")).unwrap());
        client.args(["--user", "admin", "--cluster", "rebalance", &site.addresses("cache")[TARGET]]);
        run_successfully(&mut client);
        return;
    }
    let target_id: String = site.query(TARGET, "CLUSTER MYID");
    // A server takes part in one migration at a time.
    for (shard, [_, first, last]) in (1..).zip(RANGES) {
        if let Peer::ClusterMigration = peer {
            site.query::<String>(TARGET, &format!("CLUSTER MIGRATION IMPORT {first} {last}"));
        } else {
            site.query::<()>(TARGET, "ACL SETUSER replica ~* +@all");
            let command = format!("CLUSTER MIGRATESLOTS SLOTSRANGE {first} {last} NODE {target_id}");
            site.query::<()>(&format!("h{shard}-7000"), &command);
        }
        let mut target = site.connect(TARGET);
        until("the target has the slots", || {
            let nodes: String = redis::cmd("CLUSTER").arg("NODES").query(&mut target).unwrap();
            nodes.lines().any(|line| line.contains("myself") && line.contains(&format!(" {first}-")))
        });
    }
}
