//! How well `analyze` predicts hit rates. Each workload runs against real servers of five sizes and one with LFU at the
//! same time. `analyze` only sees the middle one. It takes nine minutes, and prints the table in docs/hit-rate.md.
//!
//!     scripts/fetch && cargo bench --bench hit_rate

// Benchmarks print, and panic on errors. All numbers are small and positive.
#![allow(clippy::unwrap_used, clippy::print_stdout, missing_docs)]
#![allow(clippy::cast_precision_loss, clippy::cast_possible_truncation, clippy::cast_sign_loss)]

#[path = "../tests/support/mod.rs"]
mod support;

use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;
use support::fleet::{cluster_nodes, join_into_cluster};
use support::running_server::RunningServer;
use support::servers::{Engine, Servers};

const WORKLOADS: [&str; 9] = [
    "Zipf 0.8",
    "Zipf 1.0",
    "Zipf 1.2",
    "shifting",
    "mixed sizes",
    "TTL",
    "one-time keys",
    "loop",
    "cluster",
];
/// The `maxmemory` in MB and the eviction policy of each cache. `analyze` measures the last one and predicts the
/// others.
const CACHES: [(u32, &str); 6] = [(6, "lru"), (9, "lru"), (18, "lru"), (24, "lru"), (12, "lfu"), (12, "lru")];
const KEYS: f64 = 300_000.0;
const WARM_UP: Duration = Duration::from_mins(4);
const MEASUREMENT: Duration = Duration::from_mins(5);
const TICK: Duration = Duration::from_millis(50);

fn main() {
    // `cargo test --benches` runs this binary without `--bench`.
    if !std::env::args().any(|arg| arg == "--bench") {
        return;
    }
    println!("| workload | | 0.5× | 0.75× | 1.5× | 2× | LFU | now |\n|---|---|--:|--:|--:|--:|--:|--:|");
    for run in WORKLOADS.map(|workload| thread::spawn(move || benchmark_workload(workload))) {
        print!("{}", run.join().unwrap());
    }
}

fn benchmark_workload(workload: &str) -> String {
    let caches = CACHES.map(|(megabytes, policy)| {
        let lines = [format!("maxmemory {megabytes}mb"), format!("maxmemory-policy allkeys-{policy}")];
        if workload != "cluster" {
            return vec![Servers::get(Engine::Redis, "7.0").launch().lines(lines).start()];
        }
        let nodes = cluster_nodes(Servers::get(Engine::Valkey, "9"), 3, &[&lines[0], &lines[1]]);
        join_into_cluster(&nodes);
        nodes
    });
    let (measured, predictions) = thread::scope(|scope| {
        let load = scope.spawn(|| generate_load(workload, &caches));
        thread::sleep(WARM_UP);
        let predictions = [("one look", 1), ("5 minutes", MEASUREMENT.as_secs())]
            .map(|(name, time)| (name, predict(&caches[5], time)));
        (load.join().unwrap(), predictions)
    });
    let mut rows =
        format!("| {workload} | true | {} |\n", measured.map(|rate| format!("{rate:.1}")).join(" | "));
    for (name, prediction) in predictions {
        let errors = [0, 1, 2, 3, 4].map(|index| {
            let rate = prediction["estimates"][index]["hitRate"].as_f64();
            rate.map(|rate| format!("{:+.1}", rate - measured[index])).unwrap_or_default()
        });
        writeln!(
            rows,
            "| | {name} | {} | {} |",
            errors.join(" | "),
            prediction["cannotTell"].as_str().unwrap_or("")
        )
        .unwrap();
    }
    rows
}

fn predict(nodes: &[RunningServer], seconds: u64) -> Value {
    let mut command = Command::new(env!("CARGO_BIN_EXE_cachewright"));
    command.args(["analyze", "--format=json", &format!("--for={seconds}s")]);
    command.args(nodes.iter().map(|node| format!("--url={}", node.socket_addr())));
    serde_json::from_slice::<Value>(&command.output().unwrap().stdout).unwrap()["deployments"][0]["prediction"].take()
}

/// Sends the same reads to all caches, and returns their hit rates after the warm-up.
fn generate_load(workload: &str, caches: &[Vec<RunningServer>; 6]) -> [f64; 6] {
    let connect = |node: &RunningServer| BufReader::new(TcpStream::connect(node.socket_addr()).unwrap());
    let mut connections = caches.each_ref().map(|nodes| nodes.iter().map(connect).collect::<Vec<_>>());
    // Enough reads that keys survive about 40 seconds.
    let per_tick = match workload {
        "Zipf 1.2" | "cluster" => 400,
        "Zipf 1.0" | "shifting" | "mixed sizes" | "TTL" => 125,
        _ => 70,
    };
    let (mut random, start) = (fastrand::Rng::with_seed(1), Instant::now());
    let (mut hits, mut reads) = ([0; 6], 0);
    for tick in (0..).take_while(|tick| TICK * *tick < WARM_UP + MEASUREMENT + Duration::from_secs(10)) {
        thread::sleep((TICK * tick).saturating_sub(start.elapsed()));
        let mut keys = vec![Vec::new(); caches[0].len()];
        for read in tick * per_tick..(tick + 1) * per_tick {
            let key = next_key(workload, read, &mut random);
            keys[slot(key) * caches[0].len() / 16_384].push(key);
        }
        let weight = u32::from(TICK * tick >= WARM_UP);
        for (nodes, hits) in connections.iter_mut().zip(&mut hits) {
            *hits += weight
                * nodes
                    .iter_mut()
                    .zip(&keys)
                    .map(|(node, keys)| read_cache_aside(node, keys, workload))
                    .sum::<u32>();
        }
        reads += weight * per_tick;
    }
    hits.map(|hits| 100.0 * f64::from(hits) / f64::from(reads))
}

fn next_key(workload: &str, read: u32, random: &mut fastrand::Rng) -> u32 {
    let chance = random.f64();
    let zipf =
        |keys: f64, skew: f64| (chance * (keys.powf(1.0 - skew) - 1.0) + 1.0).powf(1.0 / (1.0 - skew)) as u32;
    match workload {
        "Zipf 0.8" => zipf(KEYS, 0.8),
        "Zipf 1.2" => zipf(KEYS, 1.2),
        "shifting" => zipf(KEYS, 1.001) + read / 100,
        "one-time keys" if read.is_multiple_of(5) => 1_000_000 + read,
        "loop" if read.is_multiple_of(4) => 1_000_000 + read / 4 % 20_000,
        "cluster" => zipf(3.0 * KEYS, 1.001),
        _ => zipf(KEYS, 1.001),
    }
}

/// The slot of a key, plus one, so that dividing the range by three gives the shards that `join` assigns.
fn slot(key: u32) -> usize {
    let step = |crc: u16, _| (crc << 1) ^ if crc & 0x8000 == 0 { 0 } else { 0x1021 };
    let crc = key.to_string().bytes().fold(0, |crc, byte| (0..8).fold(crc ^ (u16::from(byte) << 8), step));
    (usize::from(crc) % 16_384 + 1).min(16_383)
}

/// Reads keys as a cache-aside client does, and returns the number of hits.
fn read_cache_aside(node: &mut BufReader<TcpStream>, keys: &[u32], workload: &str) -> u32 {
    let mut query = |commands: Vec<String>| -> Vec<String> {
        node.get_mut().write_all(commands.concat().as_bytes()).unwrap();
        node.lines()
            .take(commands.len())
            .map(Result::unwrap)
            .inspect(|line| assert!(!line.starts_with('-'), "{line}"))
            .collect()
    };
    let lengths = query(
        keys.iter().map(|key| format!("*2\r\n$6\r\nSTRLEN\r\n${}\r\n{key}\r\n", key.ilog10() + 1)).collect(),
    );
    let stores = keys.iter().zip(lengths).filter(|(_, length)| length == ":0").map(|(key, _)| {
        let size = if workload == "mixed sizes" { 40 << (key % 6) } else { 300 };
        let mut command = redis::cmd("SET");
        command.arg(key).arg("x".repeat(size)).arg((workload == "TTL").then_some(("EX", 50 + key % 40)));
        String::from_utf8(command.get_packed_command()).unwrap()
    });
    (keys.len() - query(stores.collect()).len()) as u32
}
