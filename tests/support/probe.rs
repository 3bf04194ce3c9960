//! Would a server accept this line? Finds out without starting it, tens of thousands of times.
//!
//! [`file`] and [`each`] run the program with a file whose last line is always refused. The line
//! in the error shows whether those above were parsed, and the server never starts.
//!
//! This only tests the parser. Later checks (a port in use, a missing file, conflicting settings) need a real start,
//! and so do names that the parser keeps for modules: any unknown one on Redis 8.0, and those with a dot from 7.0 on.

use std::io::Read;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use tempfile::TempDir;

use super::refusal::Refusal;
use super::servers::Server;

/// Refused by every version, in a file and in CONFIG SET: `rdbcompression` only accepts yes and no.
const GUARD: &str = "rdbcompression ?";

/// Refused by every sentinel, after everything that it reads first.
const SENTINEL_GUARD: &str = "sentinel ?";

/// A probe only takes milliseconds.
const LIMIT: Duration = Duration::from_secs(20);

/// The result of the parser.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Every line was parsed.
    Accepted,
    /// The first refused line, counted from 1, and the server's reason.
    Refused { line: usize, message: String },
    /// The server exited without reporting a line: its status and last output.
    Crashed { story: String },
}

impl Verdict {
    pub(crate) fn is_accepted(&self) -> bool {
        *self == Self::Accepted
    }
}

/// Parses these lines as one redis.conf. They may depend on each other.
pub(crate) fn file(server: &Server, lines: &[&str]) -> Verdict {
    Prober::new(server).file(lines)
}

/// Tests each line by itself, with as few runs as possible: accepted lines share a run, and each refused one needs
/// another run. The work is distributed to all processors.
///
/// The lines must not affect each other in any order: no `include`, `dir`, `loadmodule`, `rename-command`, `user` or
/// `sentinel monitor`. For those use [`file`].
pub(crate) fn each(server: &Server, lines: &[&str]) -> Vec<Verdict> {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    // Use long files, because most lines are valid, but enough of them that no single thread gets most of the invalid
    // ones.
    let chunks: Vec<&[&str]> = lines.chunks((lines.len() / (processors * 8)).clamp(16, 1_000)).collect();
    let next = AtomicUsize::new(0);
    let workers = processors.min(chunks.len());
    let work = || {
        let prober = Prober::new(server);
        let mut done = Vec::new();
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let Some(chunk) = chunks.get(index) else {
                return done;
            };
            done.push((index, prober.each(chunk)));
        }
    };
    let mut judged: Vec<(usize, Vec<Verdict>)> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..workers).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("a prober")).collect()
    });
    judged.sort_by_key(|(index, _)| *index);
    judged.into_iter().flat_map(|(_, verdicts)| verdicts).collect()
}

/// Tests each line of a sentinel.conf by itself, after lines that are all valid.
///
/// From 6.2 on, a sentinel reads lines about itself first, then `monitor` lines, then all others, each kind in file
/// order. So `lines` must be of one kind, and must not affect each other.
pub(crate) fn sentinel_each(server: &Server, above: &[&str], lines: &[&str]) -> Vec<Verdict> {
    Prober::of_sentinel(server, above).each(lines)
}

/// Parses these lines as one sentinel.conf.
pub(crate) fn sentinel_file(server: &Server, lines: &[&str]) -> Verdict {
    Prober::of_sentinel(server, &[]).file(lines)
}

/// Runs the program with files, for one thread.
struct Prober<'a> {
    server: &'a Server,
    folder: TempDir,
    /// Lines before all others, each with its line break, and their number.
    above: String,
    above_count: usize,
    /// The argument after the file.
    mode: Option<&'static str>,
    /// The last line.
    guard: &'static str,
}

impl<'a> Prober<'a> {
    fn new(server: &'a Server) -> Self {
        assert!(server.engine.is_redis_like(), "{server} reads no redis.conf");
        let folder = TempDir::with_prefix("cachewright-probe-").expect("a temporary folder");
        Self { server, folder, above: String::new(), above_count: 0, mode: None, guard: GUARD }
    }

    fn of_sentinel(server: &'a Server, above: &[&str]) -> Self {
        Self {
            above: above.iter().flat_map(|line| [line, "\n"]).collect(),
            above_count: above.len(),
            mode: Some("--sentinel"),
            guard: SENTINEL_GUARD,
            ..Self::new(server)
        }
    }

    fn file(&self, lines: &[&str]) -> Verdict {
        let mut text = self.above.clone();
        for line in lines {
            assert!(!line.contains('\n'), "one line at a time: {line:?}");
            text.push_str(line);
            text.push('\n');
        }
        text.push_str(self.guard);
        text.push('\n');
        let path = self.folder.path().join("probe.conf");
        std::fs::write(&path, text).expect("the probe's file");
        let mut command = Command::new(&self.server.program);
        let refusal = run(command.arg(&path).args(self.mode).current_dir(self.folder.path()));
        let last = self.above_count + lines.len() + 1;
        match refusal.fatal {
            Some(fatal) if fatal.line == last && fatal.text == self.guard => Verdict::Accepted,
            Some(fatal) if fatal.line <= self.above_count => {
                panic!("{} refuses line {} of those above: {}", self.server, fatal.line, fatal.message)
            }
            Some(fatal) => Verdict::Refused { line: fatal.line - self.above_count, message: fatal.message },
            None => Verdict::Crashed { story: refusal.reason() },
        }
    }

    /// The verdict on each line. The lines above a refused one were parsed, so only those below it are left.
    fn each(&self, lines: &[&str]) -> Vec<Verdict> {
        let mut verdicts = Vec::with_capacity(lines.len());
        while verdicts.len() < lines.len() {
            let rest = &lines[verdicts.len()..];
            match self.file(rest) {
                Verdict::Accepted => verdicts.resize(lines.len(), Verdict::Accepted),
                Verdict::Refused { line, message } => {
                    assert!(line <= rest.len(), "{}: an error at line {line} of {}", self.server, rest.len());
                    verdicts.resize(verdicts.len() + line - 1, Verdict::Accepted);
                    verdicts.push(Verdict::Refused { line: 1, message });
                }
                // It does not report the line, so split the lines in halves.
                Verdict::Crashed { .. } if rest.len() > 1 => {
                    let (first, second) = rest.split_at(rest.len() / 2);
                    verdicts.extend(self.each(first));
                    verdicts.extend(self.each(second));
                }
                crashed @ Verdict::Crashed { .. } => verdicts.push(crashed),
            }
        }
        verdicts
    }
}

/// Runs a program that should exit, and kills it if it does not.
fn run(command: &mut Command) -> Refusal {
    let (mut reader, writer) = std::io::pipe().expect("a pipe");
    let mut child = command
        .stdin(Stdio::null())
        .stdout(writer.try_clone().expect("a second handle"))
        .stderr(writer)
        .spawn()
        .unwrap_or_else(|e| panic!("{command:?}: {e}"));
    // The command keeps the writing end of the pipe open, and the reader would wait forever.
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let (sender, receiver) = mpsc::channel();
    let reading = std::thread::spawn(move || {
        let mut output = Vec::new();
        let _ = reader.read_to_end(&mut output);
        let _ = sender.send(String::from_utf8_lossy(&output).into_owned());
    });
    let in_time = receiver.recv_timeout(LIMIT);
    let timed_out = in_time.is_err();
    if timed_out {
        let _ = child.kill();
    }
    let status = child.wait().expect("the end of a child");
    let output = in_time.unwrap_or_else(|_| receiver.recv().unwrap_or_default());
    let _ = reading.join();
    Refusal::new((!timed_out).then_some(status), output)
}
