//! How close the memory estimates are. Writes random keyspaces to every test server, and prints the table in
//! docs/memory.md and each estimate that is off by more than 5%. It takes ten minutes.
//!
//!     scripts/fetch && SEED=1 cargo bench --bench sizing

// Benchmarks print, and panic on errors.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::format_collect, missing_docs)]

#[path = "../tests/it/keyspace_data.rs"]
mod keyspace_data;

use std::collections::BTreeMap;

use cachewright_test_servers::servers::{Engine, Servers};
use keyspace_data::{Workload, start};

const WORKLOADS: u64 = 90;
const MEMCACHED_WORKLOADS: u64 = 30;
const GOAL_PERCENT: f64 = 5.0;

fn main() {
    // `cargo test --benches` runs this binary without `--bench`.
    if !std::env::args().any(|arg| arg == "--bench") {
        return;
    }
    let first = WORKLOADS * std::env::var("SEED").map_or(1, |seed| seed.parse().unwrap());
    let servers =
        |engines: &'static [Engine]| Servers::all().iter().filter(|server| engines.contains(&server.engine));
    let running: Vec<_> = servers(&[Engine::Redis, Engine::Valkey])
        .map(|server| [false, true].map(|is_cluster| start(server, is_cluster)))
        .collect();
    let mut errors: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    let mut record = |workload: &Workload,
                      server: &cachewright_test_servers::running_server::RunningServer,
                      commands: &_| {
        let error = 100.0 * (workload.estimate(server) / workload.measure(server, commands) - 1.0);
        if error.abs() > GOAL_PERCENT {
            println!("{error:+.1}% on {}: {workload:?}", server.server());
        }
        for row in [server.server().to_string(), format!("type {}", workload.data_type), "all".to_owned()] {
            errors.entry(row).or_default().push(error.abs());
        }
    };
    for workload in (first..first + WORKLOADS).map(Workload::new) {
        let commands = workload.commands(false);
        for pair in &running {
            record(&workload, &pair[usize::from(workload.is_cluster)], &commands);
        }
    }
    for workload in (first..first + MEMCACHED_WORKLOADS).map(Workload::for_memcached) {
        let commands = workload.commands(true);
        for server in servers(&[Engine::Memcached]) {
            record(&workload, &start(server, false), &commands);
        }
    }
    println!("\n| | runs | within 5% | median error | largest error |\n|---|--:|--:|--:|--:|");
    for (row, mut errors) in errors {
        errors.sort_by(f64::total_cmp);
        let (runs, within) = (errors.len(), errors.partition_point(|error| *error <= GOAL_PERCENT));
        println!("| {row} | {runs} | {within} | {:.1}% | {:.1}% |", errors[runs / 2], errors[runs - 1]);
    }
}
