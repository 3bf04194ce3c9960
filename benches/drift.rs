//! `cachewright drift` of real servers against a baseline that sends the same requests with the redis crate alone, on
//! loopback and with 20 ms of added latency, and against the asyncio scripts of `drift_peer.py`. Interleaved, median of nine.
//! docs/performance.md has the numbers.
//!
//!     cargo bench --bench drift                      # redis-server of the PATH
//!     SERVER=/path/to/redis-server VERSION=7.0 cargo bench --bench drift
//!     COUNT=1000 CACHEWRIGHT=target/release/cachewright cargo bench --bench drift

// Benchmarks print, and panic on errors.
#![allow(clippy::unwrap_used, clippy::print_stdout, missing_docs)]

mod latency;

use std::net::{TcpListener, TcpStream};
use std::ops::Range;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use std::{fs, thread};

use cachewright_live::Request;
use cachewright_model::hidden_directives;
use cachewright_servers::catalog::{Build, Engine, Modules, Target};

static SERVERS: LazyLock<u16> =
    LazyLock::new(|| std::env::var("COUNT").map_or(64, |count| count.parse().unwrap()));
/// The delaying proxies need threads for each server.
const MAX_PROXIES: u16 = 64;
/// How often each command runs. The median time is reported.
const ROUNDS: usize = 9;

fn main() {
    let args: Vec<String> = std::env::args().skip(1).filter(|arg| arg != "--bench").collect();
    match args.first().map(String::as_str) {
        // The benchmark runs itself with this flag to time the baseline in a process of its own.
        Some("--floor") => run_baseline(&args[1..]),
        // `cargo test --benches` runs this binary without `--bench`.
        _ if !std::env::args().any(|arg| arg == "--bench") => {}
        _ => run_all(),
    }
}

fn run_all() {
    let server = std::env::var("SERVER").unwrap_or_else(|_| "redis-server".to_owned());
    let version = std::env::var("VERSION").unwrap_or_else(|_| "7.0".to_owned());
    let dir = tempfile::Builder::new().prefix("cachewright-bench-").tempdir().unwrap();
    let first_port = free_port_range(20_000..30_000);
    let spec = dir.path().join("fleet.toml");
    fs::write(&spec, spec_text(first_port, &version, dir.path())).unwrap();
    let _fleet = start_servers(&server, &spec, dir.path());
    wait_for_ports(first_port);
    println!("{:<20} {:>8} {:>8} {:>6} {:>12}", "peer", "peer", "drift", "ratio", "CPU a node");
    measure_and_print("redis crate", &mut floor(first_port, &version), &[], &spec);
    for client in ["redis-py", "streams"] {
        measure_and_print(&format!("asyncio, {client}"), &mut asyncio_script(client, first_port), &[], &spec);
    }
    if *SERVERS <= MAX_PROXIES {
        let (proxy_port, via) = start_proxies(first_port);
        measure_and_print("redis crate, 20 ms", &mut floor(proxy_port, &version), &via, &spec);
    }
    println!("\nTimes in ms of {} servers, median of {ROUNDS}; CPU of the whole process in ms.", *SERVERS);
}

/// The first of [`SERVERS`] consecutive free ports. `candidates` should be below the range that the system uses for
/// outgoing connections.
fn free_port_range(candidates: Range<u16>) -> u16 {
    candidates.step_by(100).find(|first_port| (*first_port..first_port + *SERVERS).all(is_free)).unwrap()
}

fn is_free(port: u16) -> bool {
    TcpListener::bind(("127.0.0.1", port)).is_ok()
}

fn spec_text(first_port: u16, version: &str, dir: &Path) -> String {
    let hosts = vec!["\"a\""; usize::from(*SERVERS)].join(", ");
    format!(
        "format = 1\nname = \"bench\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
         [redis.fleet]\nversion = \"{version}\"\ntopology = \"standalone\"\nhosts = [{hosts}]\nport = {first_port}\n\
         build = {{ tls = false, defrag = false, systemd = false }}\ndata-dir = \"{}\"\n\
         [redis.fleet.config]\nmaxmemory = \"64mb\"\nmaxmemory-policy = \"allkeys-lru\"\nmaxclients = 100\nhz = 1\n",
        dir.join("data").display()
    )
}

/// Servers that are stopped with the benchmark.
struct Fleet(Vec<Child>);

impl Drop for Fleet {
    fn drop(&mut self) {
        for child in &mut self.0 {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Renders the spec and starts every server with its file.
fn start_servers(server: &str, spec: &Path, dir: &Path) -> Fleet {
    let out = dir.join("out");
    let rendered =
        cachewright().arg("render").arg(spec).arg("-o").arg(&out).stderr(Stdio::null()).status().unwrap();
    assert!(rendered.success(), "{} is not rendered", spec.display());
    let mut children = Vec::new();
    for node in fs::read_dir(out.join("fleet")).unwrap() {
        let conf = node.unwrap().path().join("redis.conf");
        let Ok(text) = fs::read_to_string(&conf) else { continue };
        let dir_path = text.lines().find_map(|line| line.strip_prefix("dir ")).unwrap();
        fs::create_dir_all(dir_path.trim_matches('"')).unwrap();
        children.push(Command::new(server).arg(conf).stdout(Stdio::null()).spawn().unwrap());
    }
    Fleet(children)
}

fn wait_for_ports(first_port: u16) {
    let deadline = Instant::now() + Duration::from_secs(30);
    for port in first_port..first_port + *SERVERS {
        while TcpStream::connect(("127.0.0.1", port)).is_err() {
            assert!(Instant::now() < deadline, "port {port} does not answer");
            thread::sleep(Duration::from_millis(5));
        }
    }
}

fn cachewright() -> Command {
    Command::new(std::env::var_os("CACHEWRIGHT").unwrap_or(env!("CARGO_BIN_EXE_cachewright").into()))
}

/// The baseline, for the ports from `first_port` on.
fn floor(first_port: u16, version: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.arg("--floor").arg(first_port.to_string()).arg(version);
    command
}

/// Needs the Python of `scripts/fetch`, which has redis-py and hiredis.
fn asyncio_script(client: &str, first_port: u16) -> Command {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut command = Command::new(root.join(".tools/python/bin/python3"));
    command.arg(root.join("benches/drift_peer.py")).args([
        client,
        &first_port.to_string(),
        &SERVERS.to_string(),
    ]);
    command
}

/// Alternately times a peer and `drift`, and prints one row of results.
fn measure_and_print(name: &str, peer: &mut Command, via: &[String], spec: &Path) {
    let mut baselines = Vec::new();
    let mut drifts = Vec::new();
    let mut cpu = Vec::new();
    for _ in 0..ROUNDS {
        baselines.push(timed(peer).0);
        let mut command = cachewright();
        command.arg("drift").arg(spec).args(via.iter().flat_map(|via| ["--via", via]));
        let (elapsed, cpu_time) = timed(&mut command);
        drifts.push(elapsed);
        cpu.push(cpu_time);
    }
    let baseline = median(baselines);
    let drift = median(drifts);
    println!(
        "{name:<20} {:>8.1} {:>8.1} {:>6.2} {:>12.2}",
        ms(baseline),
        ms(drift),
        ms(drift) / ms(baseline),
        ms(median(cpu)) / f64::from(*SERVERS)
    );
}

fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort();
    times[times.len() / 2]
}

/// The run time and CPU time of a command that must succeed.
fn timed(command: &mut Command) -> (Duration, Duration) {
    let before = child_cpu_time();
    let started = Instant::now();
    let status = command.stdout(Stdio::null()).stderr(Stdio::null()).status().unwrap();
    let elapsed = started.elapsed();
    assert!(status.success(), "{command:?}: {status}");
    (elapsed, child_cpu_time().saturating_sub(before))
}

/// The CPU time of all finished children: fields 16 and 17 of /proc/self/stat, in hundredths of a second (`USER_HZ`
/// is 100 on every Linux).
fn child_cpu_time() -> Duration {
    let stat = fs::read_to_string("/proc/self/stat").unwrap();
    // The second field is the program's name in parentheses, and may have spaces. So `fields` starts at field 3.
    let fields: Vec<&str> = stat.rsplit_once(')').unwrap().1.split_whitespace().collect();
    let ticks: u64 = fields[13].parse::<u64>().unwrap() + fields[14].parse::<u64>().unwrap();
    Duration::from_millis(ticks * 10)
}

/// Puts a delaying proxy before every server. Returns the first port of the proxies, and the arguments for drift.
fn start_proxies(first_port: u16) -> (u16, Vec<String>) {
    let proxy_port = free_port_range(first_port + *SERVERS..31_000);
    let mut via = Vec::new();
    for index in 0..*SERVERS {
        let listener = TcpListener::bind(("127.0.0.1", proxy_port + index)).unwrap();
        let server_port = first_port + index;
        latency::start_proxy(listener, server_port);
        via.push(format!("127.0.0.1:{server_port}=127.0.0.1:{}", proxy_port + index));
    }
    (proxy_port, via)
}

/// The requests that drift sends for a server outside a cluster.
fn requests(version: &str) -> Vec<Request> {
    let build =
        Build { tls: false, defrag: false, systemd: false, compression: false, modules: Modules::NONE };
    let target = Target::new(Engine::Redis, version.parse().unwrap(), build);
    let mut requests = vec![Request::Info, Request::AclList, Request::ConfigGetAll];
    requests.extend(hidden_directives(&target).into_iter().map(Request::ConfigGet));
    requests
}

/// Queries all servers in parallel with the redis crate, and discards the replies.
fn run_baseline(args: &[String]) {
    let first_port: u16 = args[0].parse().unwrap();
    let mut pipeline = redis::pipe();
    for request in requests(&args[1]) {
        let words = request.args();
        pipeline.cmd(&words[0]).arg(&words[1..]);
    }
    thread::scope(|scope| {
        for port in first_port..first_port + *SERVERS {
            let pipeline = &pipeline;
            scope.spawn(move || {
                let mut connection =
                    redis::Client::open(("127.0.0.1", port)).unwrap().get_connection().unwrap();
                pipeline.query::<Vec<redis::Value>>(&mut connection).unwrap();
            });
        }
    });
}
