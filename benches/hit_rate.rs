//! How well `analyze` predicts hit rates. Each workload runs against real servers of five sizes and one with LFU at the
//! same time. `analyze` only sees the middle one. It takes ten minutes, and docs/performance.md sums up its table.
//!
//!     scripts/fetch && SEED=1 cargo bench --bench hit_rate

// Benchmarks print, and panic on errors. All numbers are small and positive.
#![allow(clippy::unwrap_used, clippy::print_stdout, missing_docs)]
#![allow(clippy::cast_precision_loss, clippy::cast_possible_truncation, clippy::cast_sign_loss)]

use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use cachewright_test_servers::fleet::{cluster_nodes, join_into_cluster};
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Servers};
use serde_json::Value;

const WORKLOADS: u64 = 10;
/// The `maxmemory` in MB and the eviction policy of each cache. `analyze` measures the last one and predicts the
/// others.
const CACHES: [(u32, &str); 6] = [(6, "lru"), (9, "lru"), (18, "lru"), (24, "lru"), (12, "lfu"), (12, "lru")];
/// The index in [`CACHES`] of the cache that `analyze` measures.
const ANALYZED: usize = 5;
/// How many different keys the Zipf distribution has for each shard.
const KEYS: f64 = 300_000.0;
/// One-time keys and the keys of a loop start here, above those of the Zipf distribution.
const FIRST_EXTRA_KEY: u32 = 1_000_000;
const LOOP_KEYS: u32 = 20_000;
const WARM_UP: Duration = Duration::from_mins(4);
const MEASUREMENT: Duration = Duration::from_mins(5);
/// The rate of reads is adjusted at first to cause this many misses, so that keys survive about 40 seconds.
const MISSES_PER_TICK: f64 = 32.0;
const TICK: Duration = Duration::from_millis(50);

/// Reads of a cache-aside client.
#[derive(Debug)]
struct Workload {
    seed: u64,
    /// The exponent of Zipf's law.
    skew: f64,
    has_mixed_sizes: bool,
    /// TTLs are between this many seconds and four times as many.
    min_ttl: Option<u32>,
    pattern: Pattern,
    is_cluster: bool,
}

#[derive(Debug, Clone, Copy)]
enum Pattern {
    Steady,
    /// The popular keys change.
    Shifting,
    /// Every nth read is of a new key.
    OneTime(u32),
    /// Every nth read is part of a loop over more keys than fit.
    Loop(u32),
}

impl Workload {
    /// A random workload. One of any [`WORKLOADS`] consecutive seeds gives a cluster.
    fn new(seed: u64) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        Workload {
            seed,
            skew: f64::from(random.u32(0..5)) / 10.0 + 0.75,
            has_mixed_sizes: random.bool(),
            min_ttl: random.bool().then(|| random.u32(20..90)),
            pattern: match random.u32(0..10) {
                0..4 => Pattern::Steady,
                4..7 => Pattern::Shifting,
                7..9 => Pattern::OneTime(random.u32(4..12)),
                _ => Pattern::Loop(random.u32(4..12)),
            },
            is_cluster: seed.is_multiple_of(WORKLOADS),
        }
    }

    /// The key of the read with this number.
    fn key(&self, read: u32, random: &mut fastrand::Rng) -> u32 {
        let keys = if self.is_cluster { 3.0 * KEYS } else { KEYS };
        // Inverse transform sampling of a continuous approximation of Zipf's law.
        let exponent = 1.0 - self.skew;
        let zipf = (random.f64() * (keys.powf(exponent) - 1.0) + 1.0).powf(1.0 / exponent) as u32;
        match self.pattern {
            Pattern::Shifting => zipf + read / 100,
            Pattern::OneTime(nth) if read.is_multiple_of(nth) => FIRST_EXTRA_KEY + read,
            Pattern::Loop(nth) if read.is_multiple_of(nth) => FIRST_EXTRA_KEY + read / nth % LOOP_KEYS,
            _ => zipf,
        }
    }

    fn title(&self) -> String {
        let pattern = match self.pattern {
            Pattern::Steady => None,
            Pattern::Shifting => Some("shifting"),
            Pattern::OneTime(_) => Some("one-time keys"),
            Pattern::Loop(_) => Some("loop"),
        };
        let traits = [
            self.has_mixed_sizes.then_some("mixed sizes"),
            self.min_ttl.map(|_| "TTLs"),
            pattern,
            self.is_cluster.then_some("cluster"),
        ];
        traits
            .iter()
            .flatten()
            .fold(format!("Zipf {:.2}", self.skew), |title, name| format!("{title}, {name}"))
    }
}

fn main() {
    // `cargo test --benches` runs this binary without `--bench`.
    if !std::env::args().any(|arg| arg == "--bench") {
        return;
    }
    let first = WORKLOADS * std::env::var("SEED").map_or(1, |seed| seed.parse().unwrap());
    let runs: Vec<_> = (first..first + WORKLOADS)
        .map(|seed| thread::spawn(move || benchmark(&Workload::new(seed))))
        .collect();
    println!("| workload | | 0.5× | 0.75× | 1.5× | 2× | LFU | now |\n|---|---|--:|--:|--:|--:|--:|--:|");
    let inside: Vec<bool> = runs.into_iter().flat_map(|run| run.join().unwrap()).collect();
    println!("\n{} of {} are within their interval.", inside.iter().filter(|is| **is).count(), inside.len());
}

/// Prints the rows of a workload. Returns for each prediction whether its interval contains the true hit rate.
fn benchmark(workload: &Workload) -> Vec<bool> {
    let caches = CACHES.map(|(megabytes, policy)| {
        let lines = [format!("maxmemory {megabytes}mb"), format!("maxmemory-policy allkeys-{policy}")];
        if !workload.is_cluster {
            return vec![Servers::get(Engine::Redis, "7.0").launch().lines(lines).start()];
        }
        let nodes = cluster_nodes(Servers::get(Engine::Valkey, "9"), 3, &[&lines[0], &lines[1]]);
        join_into_cluster(&nodes);
        nodes
    });
    let (measured, predictions) = thread::scope(|scope| {
        let load = scope.spawn(|| generate_load(workload, &caches));
        thread::sleep(WARM_UP);
        let predictions = [("one look", 2), ("5 minutes", MEASUREMENT.as_secs())]
            .map(|(name, time)| (name, predict(&caches[ANALYZED], time)));
        (load.join().unwrap(), predictions)
    });
    let rates = measured.map(|rate| format!("{rate:.1}")).join(" | ");
    let mut rows = format!("| {} | true | {rates} |\n", workload.title());
    let mut inside = Vec::new();
    for (name, prediction) in predictions {
        // The estimates are in the order of `CACHES`, without the analyzed one. A missing one leaves an empty cell.
        let errors = [0, 1, 2, 3, 4].map(|index| {
            let estimate = &prediction["estimates"][index];
            let error = estimate["hitRate"].as_f64()? - measured[index];
            let uncertainty = estimate["uncertainty"].as_f64()?;
            inside.push(error.abs() <= uncertainty);
            Some(format!("{error:+.1} (±{uncertainty:.1})"))
        });
        let reason = prediction["cannotTell"].as_str().unwrap_or("");
        writeln!(rows, "| | {name} | {} | {reason} |", errors.map(Option::unwrap_or_default).join(" | "))
            .unwrap();
    }
    print!("{rows}");
    inside
}

/// Runs `analyze` for this many seconds, and returns the `prediction` of its JSON report.
fn predict(nodes: &[RunningServer], seconds: u64) -> Value {
    let mut command = Command::new(env!("CARGO_BIN_EXE_cachewright"));
    command.args(["analyze", "--format=json", &format!("--for={seconds}s")]);
    command.args(nodes.iter().map(|node| format!("--url={}", node.socket_addr())));
    let mut report: Value = serde_json::from_slice(&command.output().unwrap().stdout).unwrap();
    report["deployments"][0]["prediction"].take()
}

/// Sends the same reads to all caches, a batch in each tick, and returns their hit rates in percent. The first third of
/// the warm-up adjusts the size of a batch, and only the reads after the warm-up count.
fn generate_load(workload: &Workload, caches: &[Vec<RunningServer>; 6]) -> [f64; 6] {
    let connect = |node: &RunningServer| BufReader::new(TcpStream::connect(node.socket_addr()).unwrap());
    let mut connections = caches.each_ref().map(|nodes| nodes.iter().map(connect).collect::<Vec<_>>());
    let mut random = fastrand::Rng::with_seed(workload.seed);
    let start = Instant::now();
    // Only counted after the warm-up.
    let mut hits = [0; 6];
    let mut reads = 0;
    // Counted from the start.
    let mut sent = 0;
    let mut reads_per_tick = 100.0_f64;
    for tick in (0..).take_while(|tick| TICK * *tick < WARM_UP + MEASUREMENT + Duration::from_secs(15)) {
        thread::sleep((TICK * tick).saturating_sub(start.elapsed()));
        // The keys to read from each shard.
        let mut keys = vec![Vec::new(); caches[0].len()];
        let count = reads_per_tick as u32;
        for read in sent..sent + count {
            let key = workload.key(read, &mut random);
            keys[slot(key) * caches[0].len() / 16_384].push(key);
        }
        sent += count;
        let new_hits = connections.each_mut().map(|nodes| {
            nodes
                .iter_mut()
                .zip(&keys)
                .map(|(node, keys)| read_cache_aside(node, keys, workload))
                .sum::<u32>()
        });
        if TICK * tick < WARM_UP / 3 {
            // Steer the rate of reads towards `MISSES_PER_TICK` on each node.
            let error =
                1.0 - f64::from(count - new_hits[ANALYZED]) / MISSES_PER_TICK / caches[ANALYZED].len() as f64;
            reads_per_tick = (reads_per_tick * (1.0 + error / 100.0)).min(500.0);
        } else if TICK * tick >= WARM_UP {
            hits = std::array::from_fn(|index| hits[index] + new_hits[index]);
            reads += count;
        }
    }
    hits.map(|hits| 100.0 * f64::from(hits) / f64::from(reads))
}

/// The slot of a key, plus one, so that dividing the range by three gives the shards of `join_into_cluster`.
fn slot(key: u32) -> usize {
    // Redis Cluster hashes keys with CRC-16/XMODEM.
    let step = |crc: u16, _| (crc << 1) ^ if crc & 0x8000 == 0 { 0 } else { 0x1021 };
    let crc = key.to_string().bytes().fold(0, |crc, byte| (0..8).fold(crc ^ (u16::from(byte) << 8), step));
    (usize::from(crc) % 16_384 + 1).min(16_383)
}

/// Reads keys as a cache-aside client does, and returns the number of hits.
fn read_cache_aside(node: &mut BufReader<TcpStream>, keys: &[u32], workload: &Workload) -> u32 {
    // `STRLEN` counts as a read, and its reply is one short line: `:0` for a miss.
    let reads = keys.iter().map(|key| format!("*2\r\n$6\r\nSTRLEN\r\n${}\r\n{key}\r\n", key.ilog10() + 1));
    let lengths = send_pipeline(node, &reads.collect::<Vec<_>>());
    let stores = keys.iter().zip(lengths).filter(|(_, length)| length == ":0").map(|(key, _)| {
        // Size and TTL follow from the key, so that they are the same in all caches.
        let size = if workload.has_mixed_sizes { 40 << (key % 6) } else { 300 };
        let mut command = redis::cmd("SET");
        command.arg(key).arg("x".repeat(size)).arg(workload.min_ttl.map(|ttl| ("EX", ttl + key % (3 * ttl))));
        String::from_utf8(command.get_packed_command()).unwrap()
    });
    let misses = send_pipeline(node, &stores.collect::<Vec<_>>()).len();
    (keys.len() - misses) as u32
}

/// Sends encoded commands at once, and returns their replies, which must be one line each. Panics at an error reply.
fn send_pipeline(node: &mut BufReader<TcpStream>, commands: &[String]) -> Vec<String> {
    node.get_mut().write_all(commands.concat().as_bytes()).unwrap();
    node.lines()
        .take(commands.len())
        .map(Result::unwrap)
        .inspect(|line| assert!(!line.starts_with('-'), "{line}"))
        .collect()
}
