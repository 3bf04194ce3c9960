//! How long clients stall during a rolling restart, and how long a cluster takes to grow, against
//! `redis-cli --cluster rebalance`. Needs the servers of `scripts/fetch`. docs/performance.md has the numbers.
//!
//!     cargo bench --bench apply | grep RESULT

// Benchmarks print, and panic on errors.
#![allow(clippy::unwrap_used, clippy::print_stdout, missing_docs)]

#[path = "../tests/support/mod.rs"]
mod support;

use std::process::Command;
use std::time::{Duration, Instant};

use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::tools::run_successfully;
use support::site::{Site, Spec, Topology};

const RESTARTS: usize = 2;
const MEGABYTES: usize = 50;
const VALUE_BYTES: usize = 200;

fn main() {
    let versions =
        [(Engine::Redis, "6.2"), (Engine::Redis, "8.8"), (Engine::Valkey, "8.0"), (Engine::Valkey, "9.1")];
    let only = std::env::args().skip(1).find(|arg| arg != "--bench").unwrap_or_default();
    for server in Servers::get_each(&versions) {
        if "stall".contains(&only) {
            let [sentinel, replicated, cluster] =
                [Topology::Sentinel, Topology::Replicated, Topology::Cluster]
                    .map(|kind| longest_stall(server, kind));
            println!(
                "RESULT {server}: clients stall {sentinel:.2?} with Sentinel, {replicated:.2?} without, {cluster:.2?} in a cluster"
            );
        }
        if "growth".contains(&only) {
            growth(server);
        }
    }
}

fn longest_stall(server: &'static Server, topology: Topology) -> Duration {
    let mut site = Site::local(Spec::new(server, topology));
    let writer = site.writer();
    for round in 0..RESTARTS {
        site.spec.set("tcp-backlog", 100 + round);
        site.apply(if topology == Topology::Replicated { "downtime" } else { "" });
    }
    writer.finish().longest_stall
}

fn timed(work: impl FnOnce() -> String) -> Duration {
    let start = Instant::now();
    work();
    start.elapsed()
}

/// The time of `apply` includes starting two servers and adding them. The client only moves the same slots back.
fn growth(server: &'static Server) {
    let mut spec = Spec::new(server, Topology::Cluster);
    spec.set("maxmemory", "\"8gb\"");
    let mut site = Site::local(spec);
    site.fill(MEGABYTES, VALUE_BYTES);
    let (old, writer) = (site.primaries(), site.writer());
    site.pin();
    site.spec.shards = 4;
    site.pin();
    let ours = timed(|| site.succeed(&["apply", "--yes"]));
    let (stall, keys) = (writer.finish().longest_stall, site.key_count());

    let writer = site.writer();
    let new = site.primaries().into_iter().find(|node| !old.contains(node)).unwrap();
    let weight = format!("{}=0", site.query::<String>(&new, "CLUSTER MYID"));
    let mut client = Command::new(server.client.as_ref().unwrap());
    client.env("REDISCLI_AUTH", std::fs::read_to_string(site.path("site/secrets/ADMIN_1")).unwrap());
    client.args(["--user", "admin", "--cluster", "rebalance", &site.addresses("cache")[&old[0]]]);
    let theirs = timed(|| run_successfully(client.args(["--cluster-weight", &weight])));
    writer.finish();
    println!(
        "RESULT {server}: {keys} keys, 4096 slots: apply {ours:.1?} (stall {stall:.2?}), client {theirs:.1?}"
    );
}
