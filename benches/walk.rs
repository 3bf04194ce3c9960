//! Compares `cachewright check .` with `rg -l redis` on a generated monorepo of 50,000 files. Interleaved, median of
//! nine, with a warm page cache. The goal is at most three times as long, in less than 200 MB.
//!
//!     cargo bench --bench walk             # needs ripgrep in PATH
//!     cargo bench --bench walk -- DIR      # a real repository instead

// Benchmarks print, and panic on errors.
#![allow(clippy::unwrap_used, clippy::print_stdout, missing_docs)]

mod memory;

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

const ROUNDS: usize = 9;
const SERVICES: usize = 500;
/// One service in this many has its own servers. All of them are clients of one.
const SERVICES_PER_CACHE: usize = 20;

/// The 95 files of a service that have nothing to do with servers: path, count, and a block that is repeated.
const OTHER_FILES: [(&str, usize, &str); 8] = [
    ("src/api/#.ts", 25, "export const total = (items: Item[]) => items.reduce(add, 0);\n"),
    ("src/store/#.go", 20, "func open() *Client { return NewClient(&Options{Addr: address}) }\n"),
    ("src/cache/#.py", 3, "client = redis.Redis.from_url(settings.CACHE_URL, timeout=5)\n"),
    ("tests/#.py", 22, "def test_total():\n    assert total([]) == 0\n"),
    ("docs/#.md", 8, "Orders are kept for ninety days, and are then archived.\n"),
    ("tests/data/#.json", 10, "{\"id\": 17, \"format\": \"date\", \"tags\": [\"new\", \"paid\"]}\n"),
    ("config/#.yaml", 6, "---\nretries: 3\nqueues:\n  - name: orders\n    workers: 4\n"),
    ("nginx/#.conf", 1, "location /api {\n    proxy_pass http://app:8080;\n}\n"),
];

const COMPOSE: &str = "services:\n  app:\n    build: .\n    environment: {CACHE_URL: 'redis://cache'}\n";
const COMPOSE_SERVER: &str = "  cache:\n    image: redis:7.4\n    command: sh -c 'exec redis-server --maxmemory 1gb'\n    ports: ['6379:6379']\n";
const DEPLOYMENT: &str = "\
apiVersion: apps/v1
kind: Deployment
metadata: {name: app}
spec:
  template:
    spec:
      containers:
        - {name: app, image: 'shop/app:1', env: [{name: CACHE_URL, value: 'redis://cache'}]}
";
const SIDECAR_SERVER: &str =
    "        - {name: cache, image: 'valkey/valkey:8.1', resources: {limits: {memory: 1Gi}}}\n";

fn main() {
    // `cargo test --benches` runs this binary without `--bench`.
    if !std::env::args().any(|arg| arg == "--bench") {
        return;
    }
    if let Some(dir) = std::env::args().skip(1).find(|arg| arg != "--bench") {
        return compare(Path::new(&dir));
    }
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join(".git")).unwrap();
    for number in 0..SERVICES {
        write_service(&dir.path().join(format!("services/{number}")), number % SERVICES_PER_CACHE == 0);
    }
    compare(dir.path());
}

fn write_service(dir: &Path, has_cache: bool) {
    let write = |name: &str, text: &str| {
        let path = dir.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    };
    for (path, count, block) in OTHER_FILES {
        for number in 0..count {
            // From 1 to 16 kB.
            write(&path.replace('#', &number.to_string()), &block.repeat(16 << (number % 5)));
        }
    }
    let with_server = |text: &str, server| [text, if has_cache { server } else { "" }].concat();
    write("compose.yaml", &with_server(COMPOSE, COMPOSE_SERVER));
    write("deploy/app.yaml", &with_server(DEPLOYMENT, SIDECAR_SERVER));
    write("deploy/service.yaml", "apiVersion: v1\nkind: Service\nmetadata: {name: app}\n");
    write("Dockerfile", "FROM node:22\nCOPY . /app\nRUN npm ci\nCMD [\"node\", \"/app\"]\n");
    write(".gitignore", "dist/\n*.log\n");
}

fn compare(dir: &Path) {
    let command = |program: &str, args: &[&str]| {
        let mut command = Command::new(program);
        command.args(args).current_dir(dir);
        command
    };
    let mut commands =
        [command(env!("CARGO_BIN_EXE_cachewright"), &["check", "."]), command("rg", &["-l", "redis", "."])];
    let report = String::from_utf8(commands[0].output().unwrap().stdout).unwrap();
    println!("{}", report.lines().last().unwrap());
    let mut times = [Vec::new(), Vec::new()];
    for _ in 0..ROUNDS {
        for (command, times) in commands.iter_mut().zip(&mut times) {
            let start = Instant::now();
            command.output().expect("ripgrep is in PATH");
            times.push(start.elapsed());
        }
    }
    let [check, ripgrep] = times.map(|mut times| *times.select_nth_unstable(ROUNDS / 2).1);
    let peak = memory::peak_memory_mb(commands[0].stdout(Stdio::null()));
    println!(
        "check {check:.0?}, rg {ripgrep:.0?}, ratio {:.1}, peak {peak:.1} MB",
        check.div_duration_f64(ripgrep)
    );
}
