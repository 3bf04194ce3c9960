//! How close the memory estimates are. Writes random keyspaces to every test server, and prints a table and
//! each estimate that is off by more than 5%. It takes ten minutes. docs/performance.md sums up the table.
//!
//!     scripts/fetch && SEED=1 cargo bench --bench sizing

// Benchmarks print, and panic on errors.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::format_collect, missing_docs)]

#[path = "../tests/it/keyspace_data.rs"]
mod keyspace_data;

use std::collections::BTreeMap;

use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Servers};
use keyspace_data::{Workload, start};

const WORKLOADS: u64 = 90;
const MEMCACHED_WORKLOADS: u64 = 30;
const GOAL_PERCENT: f64 = 5.0;

/// The absolute errors in percent, for each row of the table.
type ErrorsByRow = BTreeMap<String, Vec<f64>>;

fn main() {
    // `cargo test --benches` runs this binary without `--bench`.
    if !std::env::args().any(|arg| arg == "--bench") {
        return;
    }
    // Each number generates one random workload, and each `SEED` selects its own range of numbers.
    let first = WORKLOADS * std::env::var("SEED").map_or(1, |seed| seed.parse().unwrap());
    // For each version, a standalone server and a cluster.
    let running: Vec<_> = Servers::all()
        .iter()
        .filter(|server| matches!(server.engine, Engine::Redis | Engine::Valkey))
        .map(|server| [false, true].map(|is_cluster| start(server, is_cluster)))
        .collect();

    let mut errors = ErrorsByRow::new();
    for workload in (first..first + WORKLOADS).map(Workload::new) {
        let is_memcached = false;
        let commands = workload.commands(is_memcached);
        for [standalone, cluster] in &running {
            let server = if workload.is_cluster { cluster } else { standalone };
            record(&mut errors, &workload, server, &commands);
        }
    }
    for workload in (first..first + MEMCACHED_WORKLOADS).map(Workload::for_memcached) {
        let is_memcached = true;
        let commands = workload.commands(is_memcached);
        for server in Servers::all().iter().filter(|server| server.engine == Engine::Memcached) {
            let is_cluster = false;
            let server = start(server, is_cluster);
            record(&mut errors, &workload, &server, &commands);
        }
    }
    print_table(errors);
}

/// Measures one workload, adds the error of its estimate to the rows of its server and its type, and prints the error
/// if it misses the goal.
fn record(
    errors: &mut ErrorsByRow,
    workload: &Workload,
    server: &RunningServer,
    commands: &(Vec<u8>, usize),
) {
    let error = 100.0 * (workload.estimate(server) / workload.measure(server, commands) - 1.0);
    if error.abs() > GOAL_PERCENT {
        println!("{error:+.1}% on {}: {workload:?}", server.server());
    }
    for row in [server.server().to_string(), format!("type {}", workload.data_type), "all".to_owned()] {
        errors.entry(row).or_default().push(error.abs());
    }
}

fn print_table(errors: ErrorsByRow) {
    println!("\n| | runs | within 5% | median error | largest error |\n|---|--:|--:|--:|--:|");
    for (row, mut errors) in errors {
        errors.sort_by(f64::total_cmp);
        let runs = errors.len();
        let within = errors.partition_point(|error| *error <= GOAL_PERCENT);
        println!("| {row} | {runs} | {within} | {:.1}% | {:.1}% |", errors[runs / 2], errors[runs - 1]);
    }
}
