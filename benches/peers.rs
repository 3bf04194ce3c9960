//! The main jobs beside the fastest way to do each without cachewright. Interleaved, median of 15, on tmpfs.
//! docs/performance.md has the numbers.
//!
//!     cargo bench --bench peers    # redis-server and redis-cli 7.4 of the PATH, and a python3 with Jinja2
//!     CACHEWRIGHT=PATH cargo bench --bench peers    # another build

// Benchmarks print, and panic on errors.
#![allow(clippy::unwrap_used, clippy::print_stdout, missing_docs)]

mod server;

use std::ops::Range;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs};

use serde_json::json;
use server::Server;

const ROUNDS: usize = 15;
const SETTINGS: &str = include_str!("fleet/settings.toml");
/// Below the ports that the kernel gives to clients.
const PORTS: Range<u16> = 21_000..21_064;

fn main() {
    // `cargo test --benches` runs this binary without `--bench`.
    if !env::args().any(|arg| arg == "--bench") {
        return;
    }
    let dir = tempfile::Builder::new().prefix("cachewright-bench-").tempdir_in("/dev/shm").unwrap();
    let dir = dir.path();
    println!("{:<34} {:>9} {:<28} {:>9} {:>13}", "job", "ours, ms", "peer", "ms", "times as fast");
    for count in [10, 1000, 10_000] {
        render(dir, count);
    }

    let spec = format!(
        "[redis.cache]\nversion = '7.4'\nhosts = ['127.0.0.1:[{}-{}]']\n",
        PORTS.start,
        PORTS.end - 1
    );
    fs::write(
        dir.join("local.toml"),
        spec + "config = { maxmemory = '1gb', maxmemory-policy = 'allkeys-lru' }",
    )
    .unwrap();
    run(cachewright(dir).args(["render", "local.toml", "-o", "local"]));
    check(dir);
    drift(dir);
}

fn render(dir: &Path, count: usize) {
    let address = |index: usize| format!("10.7.{}.{}", index / 250, index % 250 + 1);
    let hosts: serde_json::Map<_, _> =
        (0..count).map(|index| (format!("h{index}"), json!({ "address": address(index) }))).collect();
    let config: toml::Table = SETTINGS.parse().unwrap();
    fs::write(dir.join("data.json"), json!({ "hosts": hosts, "config": config }).to_string()).unwrap();
    let spec = json!({
        "platform": "files",
        "hosts": hosts,
        "redis": { "cache": { "version": "7.2", "hosts": hosts.keys().collect::<Vec<_>>(), "config": config } },
    });
    fs::write(dir.join("fleet.toml"), toml::to_string(&spec).unwrap()).unwrap();

    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/benches/render_peer.py");
    let fresh = |command: &mut Command| {
        let _ = fs::remove_dir_all(dir.join("out"));
        timed(|| run(command))
    };
    compare(
        &format!("render of {count} plain files"),
        "a Jinja2 script",
        || fresh(cachewright(dir).args(["render", "fleet.toml", "-o", "out"])),
        || fresh(quiet("python3", dir).args([script, "data.json", "out"])),
    );
}

fn conf(port: u16) -> String {
    format!("local/cache/127.0.0.1-{port}/redis.conf")
}

fn check(dir: &Path) {
    let file = conf(PORTS.start);
    compare(
        "check of one redis.conf",
        "starting the server",
        || timed(|| run(cachewright(dir).args(["check", &file]))),
        || timed(|| drop(Server::start(dir, &file))),
    );
}

fn drift(dir: &Path) {
    let _servers: Vec<Server> = PORTS.map(|port| Server::start(dir, &conf(port))).collect();
    let ask_all = || {
        let ask = |port: u16| {
            quiet("redis-cli", dir).args(["-p", &port.to_string(), "CONFIG", "GET", "*"]).spawn().unwrap()
        };
        for mut client in PORTS.map(ask).collect::<Vec<_>>() {
            assert!(client.wait().unwrap().success());
        }
    };
    compare(
        &format!("drift of {} servers", PORTS.len()),
        "redis-cli in parallel",
        || timed(|| run(cachewright(dir).args(["drift", "local.toml"]))),
        || timed(ask_all),
    );
}

fn compare(job: &str, peer: &str, ours: impl Fn() -> Duration, theirs: impl Fn() -> Duration) {
    let rounds: (Vec<_>, Vec<_>) = (0..ROUNDS).map(|_| (ours(), theirs())).unzip();
    let [ours, theirs] = <[_; 2]>::from(rounds).map(|mut times| {
        times.sort();
        times[ROUNDS / 2].as_secs_f64() * 1000.0
    });
    println!("{job:<34} {ours:>9.1} {peer:<28} {theirs:>9.1} {:>13.1}", theirs / ours);
}

fn cachewright(dir: &Path) -> Command {
    let program = env::var_os("CACHEWRIGHT").unwrap_or_else(|| env!("CARGO_BIN_EXE_cachewright").into());
    quiet(Path::new(&program).canonicalize().unwrap(), dir)
}

fn quiet(program: impl AsRef<Path>, dir: &Path) -> Command {
    let mut command = Command::new(program.as_ref());
    command.current_dir(dir).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command
}

fn run(command: &mut Command) {
    assert!(command.status().unwrap().success(), "{command:?}");
}

fn timed(job: impl FnOnce()) -> Duration {
    let started = Instant::now();
    job();
    started.elapsed()
}
