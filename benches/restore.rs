//! How long `restore` takes for a gigabyte, compared with a server that loads the same file, and how much memory it needs.
//! It runs on loopback, and with 20 ms of added latency.
//! Needs the servers of `scripts/fetch`, and 5 GB of memory. docs/performance.md has the numbers.
//!
//!     cargo bench --bench restore | grep RESULT

// Benchmarks print, and panic on errors.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, missing_docs)]

mod latency;

use std::net::TcpListener;
use std::process::Command;
use std::time::{Duration, Instant};

use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server, Servers};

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
        let (restore, peak_kib) = time_to_restore(server, file.to_str().unwrap(), |port| port);
        let (remote, remote_peak_kib) = time_to_restore(server, file.to_str().unwrap(), delayed_port);
        println!(
            "RESULT {shape:?}: the server loads it in {load:.1?}; restore takes {restore:.1?} ({:.1} times), \
             {remote:.1?} across 20 ms, and {} MB",
            restore.as_secs_f64() / load.as_secs_f64(),
            peak_kib.max(remote_peak_kib) / 1024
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

/// The port of a new proxy for a server.
fn delayed_port(server_port: u16) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    latency::start_proxy(listener, server_port);
    port
}

/// Also returns the most memory that the process has had. `route` maps the server's port to the one to connect to.
fn time_to_restore(server: &Server, file: &str, route: fn(u16) -> u16) -> (Duration, u64) {
    let target = server.launch().lines(["save \"\"", "maxmemory 2gb"]).start();
    let port = target.port();
    let spec = format!(
        "format = 1\nname = 'bench'\nhosts.a.address = '127.0.0.1'\n\
         redis.cache = {{ version = '8.8', topology = 'standalone', hosts = ['a'], port = {port} }}\n"
    );
    std::fs::write(target.dir().join("cachewright.toml"), spec).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_cachewright"));
    command.args(["restore", "cache", "--no-ssh", "--yes", "--from", file]).current_dir(target.dir());
    command.arg(format!("--via=127.0.0.1:{port}=127.0.0.1:{}", route(port)));
    let start = Instant::now();
    let mut child = command.spawn().unwrap();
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
