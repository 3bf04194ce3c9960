//! How long `restore` takes for a gigabyte, compared with a server that loads the same file, and how much memory it needs.
//! Needs the servers of `scripts/fetch`, and 5 GB of memory. docs/performance.md has the numbers.
//!
//!     cargo bench --bench restore | grep RESULT

// Benchmarks print, and panic on errors.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, missing_docs)]
// As in the tests, whose modules this shares.
#![allow(clippy::format_push_string, clippy::format_collect)]

#[path = "../tests/support/mod.rs"]
mod support;

use std::process::Stdio;
use std::time::{Duration, Instant};

use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use support::site::{Site, Spec, Topology};

const GIGABYTE: usize = 1 << 30;
const BATCH_KEYS: usize = 1000;

/// What the keys look like.
#[derive(Debug, Clone, Copy)]
enum Shape {
    /// Strings of this many bytes.
    Strings(usize),
    /// Hashes with this many fields of 100 bytes.
    Hashes(usize),
}

fn main() {
    let server = Servers::get(Engine::Redis, "8.8");
    for shape in [Shape::Strings(100), Shape::Strings(1000), Shape::Strings(100_000), Shape::Hashes(100)] {
        let source = fill(server, shape);
        let file = source.dir().join("dump.rdb");
        let load = time_to_load(server, &source);
        let (restore, peak_kib) = time_to_restore(server, file.to_str().unwrap());
        println!(
            "RESULT {shape:?}: the server loads it in {load:.1?}; restore takes {restore:.1?} ({:.1} times) and {} MB",
            restore.as_secs_f64() / load.as_secs_f64(),
            peak_kib / 1024
        );
    }
}

/// A server that has saved a gigabyte of memory, and is empty again.
fn fill(server: &Server, shape: Shape) -> RunningServer {
    let running = server.launch().arg("--save").arg("").start();
    let mut connection = running.connect().unwrap();
    let text = |length| std::iter::repeat_with(fastrand::alphanumeric).take(length).collect::<String>();
    let mut keys = 0..;
    while running.info_field("used_memory").unwrap().parse::<usize>().unwrap() < GIGABYTE {
        let mut pipeline = redis::pipe();
        for number in keys.by_ref().take(BATCH_KEYS) {
            let key = format!("session:{number}");
            match shape {
                Shape::Strings(bytes) => pipeline.set_ex(key, text(bytes), 86_400),
                Shape::Hashes(count) => pipeline
                    .hset_multiple(key, &(0..count).map(|field| (field, text(100))).collect::<Vec<_>>()),
            };
        }
        pipeline.exec(&mut connection).unwrap();
    }
    connection.set_read_timeout(None).unwrap();
    redis::pipe().cmd("SAVE").cmd("FLUSHALL").cmd("MEMORY").arg("PURGE").exec(&mut connection).unwrap();
    running
}

fn time_to_load(server: &Server, source: &RunningServer) -> Duration {
    let start = Instant::now();
    let loading =
        server.launch().arg("--save").arg("").arg("--dir").arg(source.dir().to_str().unwrap()).start();
    cachewright_test_servers::wait::until("it has loaded", || {
        loading.info_field("loading").as_deref() == Some("0")
    });
    start.elapsed()
}

/// Also returns the most memory that the process has had.
fn time_to_restore(server: &'static Server, file: &str) -> (Duration, u64) {
    let mut spec = Spec::new(server, Topology::Standalone);
    spec.set("maxmemory", "\"2gb\"");
    let site = Site::local(spec);
    let start = Instant::now();
    let mut command = site.command(&["restore", "cache", "--yes", "--from", file]);
    let mut child = command.stdout(Stdio::inherit()).spawn().unwrap();
    let mut peak_kib = 0;
    while child.try_wait().unwrap().is_none() {
        let status = std::fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap_or_default();
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB"));
        peak_kib = peak.map_or(peak_kib, |peak| peak.parse().unwrap());
        std::thread::sleep(Duration::from_millis(20));
    }
    assert!(child.wait().unwrap().success());
    (start.elapsed(), peak_kib)
}
