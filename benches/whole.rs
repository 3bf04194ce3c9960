//! Compares whole commands with two baselines: one just writes the same paths, modes and bytes, without checks,
//! checksums or staging; the other just reads them. Interleaved, median of nine, on tmpfs. docs/performance.md has
//! the numbers.
//!
//!     cargo bench --bench whole                  # 100, 1,000 and 10,000 nodes
//!     cargo bench --bench whole -- 10000         # only this number of nodes
//!
//! If `BEFORE` is the path of another build of cachewright, its `render` runs in each round too.
//!
//! The table calls the baseline that writes *floor*, and the one that reads *look*.

// Benchmarks print, and panic on errors.
#![allow(clippy::unwrap_used, clippy::print_stdout, missing_docs)]

mod fleet;
mod memory;

use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use fleet::Fleet;
use memory::peak_memory_mb;

/// How often each command runs. The median time is reported.
const ROUNDS: usize = 9;
const TMPFS: &str = "/dev/shm";

fn main() {
    let args: Vec<String> = std::env::args().skip(1).filter(|arg| arg != "--bench").collect();
    match args.first().map(String::as_str) {
        // The benchmark runs itself with these flags to time the baselines in processes of their own.
        Some("--floor") => write_baseline(Path::new(&args[1]), Path::new(&args[2])),
        Some("--look") => read_baseline(Path::new(&args[1]), Path::new(&args[2])),
        // `cargo test --benches` runs this binary without `--bench`.
        _ if !std::env::args().any(|arg| arg == "--bench") => {}
        _ => {
            let sizes: Vec<usize> = args.iter().filter_map(|arg| arg.parse().ok()).collect();
            run_all(if sizes.is_empty() { &[100, 1000, 10_000] } else { &sizes });
        }
    }
}

fn run_all(sizes: &[usize]) {
    let dir = tempfile::Builder::new().prefix("cachewright-bench-").tempdir_in(TMPFS).unwrap();
    bench_startup(dir.path());
    println!(
        "\n{:<8} {:>6} {:>6} {:>9} {:>8} {:>8} {:>8} {:>6} {:>8} {:>8} {:>6} {:>8} {:>6} {:>6}",
        "fleet",
        "nodes",
        "files",
        "bytes",
        "check",
        "floor",
        "render",
        "ratio",
        "look",
        "same",
        "ratio",
        "--check",
        "peak",
        "again"
    );
    for (name, fleet) in [("plain", Fleet::Plain), ("mixed", Fleet::Mixed), ("clusters", Fleet::Clusters)] {
        for nodes in sizes {
            bench_fleet(dir.path(), name, fleet, *nodes);
        }
    }
    println!(
        "\nTimes in ms, median of {ROUNDS}. same: render again, nothing changed. ratio: of render to floor, and of same \
         to look. peak, again: MB of memory, of render and of the same again."
    );
}

/// `check` for ten nodes, including the start of the process.
fn bench_startup(dir: &Path) {
    let spec = dir.join("ten.toml");
    fs::write(&spec, Fleet::Plain.spec(10)).unwrap();
    let version = median((0..ROUNDS).map(|_| timed(cachewright().arg("--version"))));
    let check = median((0..ROUNDS).map(|_| timed(cachewright().arg("check").arg(&spec))));
    println!("check of 10 nodes: {} ms; --version: {} ms", ms(check), ms(version));
}

/// The run times of each command, one for each round.
#[derive(Default)]
struct Times {
    write_baseline: Vec<Duration>,
    read_baseline: Vec<Duration>,
    check: Vec<Duration>,
    /// `render` into a new directory.
    render: Vec<Duration>,
    /// The same with the build in `BEFORE`. Empty without that variable.
    render_before: Vec<Duration>,
    /// `render` into a directory that is up to date.
    render_unchanged: Vec<Duration>,
    /// `render --check`.
    render_check: Vec<Duration>,
}

/// Prints the row of one fleet.
fn bench_fleet(dir: &Path, name: &str, fleet: Fleet, nodes: usize) {
    let spec = dir.join(format!("{name}-{nodes}.toml"));
    fs::write(&spec, fleet.spec(nodes)).unwrap();
    let out = dir.join("out");
    let render_with = |mut command: Command| {
        command.arg("render").arg(&spec).arg("-o").arg(&out);
        command
    };
    let render = || render_with(cachewright());
    // The baselines get the same files from one packed file, so they need not render anything.
    timed(&mut render());
    let packed = dir.join("packed");
    let (files, bytes) = pack(&out, &packed);
    let baseline_out = dir.join("plain");

    let mut times = Times::default();
    for _ in 0..ROUNDS {
        let _ = fs::remove_dir_all(&baseline_out);
        times.write_baseline.push(run_baseline("--floor", &packed, &baseline_out));
        times.check.push(timed(cachewright().arg("check").arg(&spec)));
        fs::remove_dir_all(&out).unwrap();
        if let Some(program) = std::env::var_os("BEFORE") {
            times.render_before.push(timed(&mut render_with(quiet(program))));
            fs::remove_dir_all(&out).unwrap();
        }
        times.render.push(timed(&mut render()));
        times.render_unchanged.push(timed(&mut render()));
        times.render_check.push(timed(render().arg("--check")));
        times.read_baseline.push(run_baseline("--look", &packed, &out));
    }
    let peak_unchanged = peak_memory_mb(&mut render());
    fs::remove_dir_all(&out).unwrap();
    let peak = peak_memory_mb(&mut render());

    let write_baseline = median(times.write_baseline);
    let read_baseline = median(times.read_baseline);
    let write = median(times.render);
    let unchanged = median(times.render_unchanged);
    println!(
        "{name:<8} {nodes:>6} {files:>6} {bytes:>9} {:>8} {:>8} {:>8} {:>6.2} {:>8} {:>8} {:>6.2} {:>8} {peak:>6.1} {peak_unchanged:>6.1}",
        ms(median(times.check)),
        ms(write_baseline),
        ms(write),
        write.as_secs_f64() / write_baseline.as_secs_f64(),
        ms(read_baseline),
        ms(unchanged),
        unchanged.as_secs_f64() / read_baseline.as_secs_f64(),
        ms(median(times.render_check)),
    );
    if !times.render_before.is_empty() {
        let before = median(times.render_before);
        println!(
            "  BEFORE renders in {}; this build takes {:.2} of that",
            ms(before),
            write.div_duration_f64(before)
        );
    }
    fs::remove_dir_all(&out).unwrap();
}

fn cachewright() -> Command {
    quiet(env!("CARGO_BIN_EXE_cachewright"))
}

fn quiet(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command
}

/// The run time of a command that must succeed.
fn timed(command: &mut Command) -> Duration {
    let started = Instant::now();
    let status = command.status().unwrap();
    let elapsed = started.elapsed();
    assert!(status.success(), "{command:?}");
    elapsed
}

fn median(times: impl IntoIterator<Item = Duration>) -> Duration {
    let mut times: Vec<Duration> = times.into_iter().collect();
    times.sort();
    times[times.len() / 2]
}

fn ms(time: Duration) -> String {
    format!("{:.1}", time.as_secs_f64() * 1000.0)
}

/// Packs an output directory into one file: mode, path and content of each file. Returns the number of files and bytes.
fn pack(from: &Path, to: &Path) -> (usize, usize) {
    let mut packed = Vec::new();
    let mut files = 0;
    let mut bytes = 0;
    let mut dirs = vec![from.to_path_buf()];
    while let Some(dir) = dirs.pop() {
        let mut entries: Vec<PathBuf> =
            fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
        entries.sort();
        for path in entries {
            let metadata = fs::symlink_metadata(&path).unwrap();
            if metadata.is_dir() {
                dirs.push(path);
                continue;
            }
            let content = fs::read(&path).unwrap();
            let relative = path.strip_prefix(from).unwrap().to_str().unwrap();
            files += 1;
            bytes += content.len();
            for part in [relative.as_bytes(), &content] {
                packed.extend_from_slice(&u32::try_from(part.len()).unwrap().to_le_bytes());
                packed.extend_from_slice(part);
            }
            packed.extend_from_slice(&(metadata.mode() & 0o7777).to_le_bytes());
        }
    }
    fs::write(to, packed).unwrap();
    (files, bytes)
}

/// Runs one of the baselines in a separate process, and returns the time that it reports.
fn run_baseline(flag: &str, packed: &Path, to: &Path) -> Duration {
    let mut command = Command::new(std::env::current_exe().unwrap());
    let output = command.arg(flag).arg(packed).arg(to).output().unwrap();
    assert!(output.status.success());
    let nanos: u64 = String::from_utf8(output.stdout).unwrap().trim().parse().unwrap();
    Duration::from_nanos(nanos)
}

/// Writes the packed files: directories, then files with their modes. Prints the time in nanoseconds, without reading the
/// packed file.
fn write_baseline(packed: &Path, to: &Path) {
    use std::io::Write as _;
    use std::os::unix::fs::OpenOptionsExt;

    let packed = fs::read(packed).unwrap();
    let started = Instant::now();
    fs::create_dir(to).unwrap();
    let mut last = PathBuf::new();
    for_each_file(&packed, |path, content, mode| {
        let path = to.join(path);
        let dir = path.parent().unwrap();
        if dir != last {
            fs::create_dir_all(dir).unwrap();
            dir.clone_into(&mut last);
        }
        let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(&path).unwrap();
        file.write_all(content).unwrap();
    });
    println!("{}", started.elapsed().as_nanos());
}

/// Compares all packed files with the existing ones: opens each file, gets its mode, and reads it into one buffer.
/// Prints the time in nanoseconds.
fn read_baseline(packed: &Path, dir: &Path) {
    use std::io::Read as _;

    let packed = fs::read(packed).unwrap();
    let longest = packed.len();
    let started = Instant::now();
    let mut buffer = vec![0; longest];
    for_each_file(&packed, |path, content, mode| {
        let mut file = fs::File::open(dir.join(path)).unwrap();
        assert_eq!(file.metadata().unwrap().mode() & 0o7777, mode);
        let length = file.read(&mut buffer).unwrap();
        assert!(buffer[..length] == *content);
    });
    println!("{}", started.elapsed().as_nanos());
}

/// Every packed file: path, content, mode.
fn for_each_file(packed: &[u8], mut visit: impl FnMut(&Path, &[u8], u32)) {
    let mut rest = packed;
    while !rest.is_empty() {
        let path = take_bytes(&mut rest);
        let content = take_bytes(&mut rest);
        let mode = take_u32(&mut rest);
        visit(Path::new(std::str::from_utf8(path).unwrap()), content, mode);
    }
}

/// Removes a little-endian number from the start of `input`.
fn take_u32(input: &mut &[u8]) -> u32 {
    let (number, rest) = input.split_at(4);
    *input = rest;
    u32::from_le_bytes(number.try_into().unwrap())
}

/// Removes a length and that many bytes from the start of `input`.
fn take_bytes<'a>(input: &mut &'a [u8]) -> &'a [u8] {
    let length = usize::try_from(take_u32(input)).unwrap();
    let (bytes, rest) = input.split_at(length);
    *input = rest;
    bytes
}
