//! Runs commands at a usual size and at ten times that, along each axis of their input. Ten times the input may cost twelve
//! times the time and memory, unless the output grows faster. docs/performance.md has the numbers.
//! The axes of running servers need redis-server 7.4 in the PATH.
//!
//!     cargo bench --bench growth                     # all axes; fails if a cost grows faster
//!     cargo bench --bench growth -- shards users     # only the axes with these words in their names
//!     INPUTS=DIR cargo bench --bench growth          # only writes the inputs, for a profiler
//!     CACHEWRIGHT=PATH cargo bench --bench growth    # another build

// Benchmarks print, and panic on errors.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::format_collect, missing_docs)]

mod axes;
#[path = "../memory/mod.rs"]
mod memory;
mod running;
#[path = "../server/mod.rs"]
mod server;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs};

use axes::{AXES, Axis, Files};
use memory::peak_memory_mb;
use server::Server;

const FACTOR: usize = 10;
const MAX_GROWTH: f64 = 12.0;
/// The fastest run counts, because other work on the machine only ever adds time.
const ROUNDS: usize = 3;
/// A command that takes longer than this runs only once.
const SLOW: Duration = Duration::from_secs(2);

fn main() -> ExitCode {
    // `cargo test --benches` runs this binary without `--bench`.
    if !env::args().any(|arg| arg == "--bench") {
        return ExitCode::SUCCESS;
    }
    let words: Vec<String> = env::args().skip(1).filter(|arg| arg != "--bench").collect();
    let selected = AXES
        .iter()
        .chain(running::AXES)
        .filter(|axis| words.is_empty() || words.iter().any(|word| axis.name.contains(word)));
    if let Some(dir) = env::var_os("INPUTS") {
        for axis in selected {
            inputs(axis, Path::new(&dir)).iter().for_each(Input::reset);
        }
        return ExitCode::SUCCESS;
    }

    let dir = tempfile::Builder::new().prefix("cachewright-bench-").tempdir_in("/dev/shm").unwrap();
    println!(
        "{:<24} {:<42} {:>8} {:>8} {:>6} {:>7} {:>7}",
        "axis", "command", "usual ms", "large ms", "times", "peak MB", "times"
    );
    let mut over_limit = 0;
    for axis in selected {
        let inputs = inputs(axis, dir.path());
        over_limit += axis.commands.iter().filter(|command| !report(axis, command, &inputs)).count();
    }
    println!("\n{over_limit} costs grow faster than their input and output");
    if over_limit == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

struct Input {
    dir: PathBuf,
    files: Files,
}

impl Input {
    /// Undoes what `render` or `check --fix` has done.
    fn reset(&self) {
        let _ = fs::remove_dir_all(&self.dir);
        fs::create_dir_all(&self.dir).unwrap();
        for (name, text) in &self.files {
            fs::write(self.dir.join(name), text).unwrap();
        }
    }

    /// Starts the servers anew, which undoes what `apply` has done.
    fn start_servers(&self) -> Vec<Server> {
        let files = self.files.iter().filter(|(name, _)| name.ends_with(running::SUFFIX));
        files.map(|(name, _)| Server::start(&self.dir, name)).collect()
    }
}

/// The usual and the large input.
fn inputs(axis: &Axis, parent: &Path) -> [Input; 2] {
    [axis.usual, axis.usual * FACTOR]
        .map(|size| Input { dir: parent.join(format!("{}-{size}", axis.name)), files: (axis.files)(size) })
}

/// Prints the row of one command, and returns whether it is within the limit.
fn report(axis: &Axis, command: &str, inputs: &[Input; 2]) -> bool {
    let [usual, large] = inputs.each_ref().map(|input| measure(axis, command, input));
    let time = large.time.div_duration_f64(usual.time);
    // A process that ends before the first look has no figure.
    let memory = large.peak_mb / usual.peak_mb.max(large.peak_mb.min(10.0));
    let output = f64::from(large.output_bytes) / f64::from(usual.output_bytes.max(1));
    let limit = MAX_GROWTH.max(output * 1.2);
    let is_within = time <= limit && memory <= limit;
    println!(
        "{:<24} {command:<42} {:>8} {:>8} {time:>6.1} {:>7.0} {memory:>7.1}{}",
        format!("{} {}", axis.usual, axis.name),
        usual.time.as_millis(),
        large.time.as_millis(),
        large.peak_mb,
        if is_within { "" } else { "  over the limit" }
    );
    is_within
}

struct Cost {
    time: Duration,
    peak_mb: f64,
    /// What it prints, and what it renders.
    output_bytes: u32,
}

fn measure(axis: &Axis, arguments: &str, input: &Input) -> Cost {
    let command = || {
        input.reset();
        let program = env::var_os("CACHEWRIGHT").unwrap_or_else(|| env!("CARGO_BIN_EXE_cachewright").into());
        let mut command = Command::new(Path::new(&program).canonicalize().unwrap());
        command.args(arguments.split(' ')).current_dir(&input.dir).stdin(Stdio::null());
        (command, input.start_servers())
    };
    let mut time = Duration::MAX;
    let mut output_bytes = 0;
    for _ in 0..ROUNDS {
        let (mut command, _servers) = command();
        let started = Instant::now();
        let output = command.output().unwrap();
        time = time.min(started.elapsed());
        // `diff` and `upgrade` exit with 1 if anything changes.
        let is_expected = output.status.code().is_some_and(|code| code < 2 || axis.has_errors);
        assert!(is_expected, "{} {arguments}: {}", axis.name, String::from_utf8_lossy(&output.stderr));
        output_bytes =
            (output.stdout.len() + output.stderr.len()) as u64 + size_of_dir(&input.dir.join("out"));
        if time > SLOW {
            break;
        }
    }
    let (mut command, servers) = command();
    let peak_mb = peak_memory_mb(command.stdout(Stdio::null()).stderr(Stdio::null()));
    drop(servers);
    fs::remove_dir_all(&input.dir).unwrap();
    Cost { time, peak_mb, output_bytes: u32::try_from(output_bytes).unwrap() }
}

fn size_of_dir(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().map(Result::unwrap);
    entries
        .map(|entry| {
            let metadata = entry.metadata().unwrap();
            if metadata.is_dir() { size_of_dir(&entry.path()) } else { metadata.len() }
        })
        .sum()
}
