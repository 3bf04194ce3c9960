//! Would a server accept this line? Finds out without starting it, tens of thousands of times.
//!
//! [`file()`] and [`each_line`] run the binary with a file whose last line is always rejected. The line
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

use crate::servers::Server;
use crate::start_failure::StartFailure;

/// Rejected by every version, in a file and in CONFIG SET: `rdbcompression` only accepts yes and no.
const INVALID_LAST_LINE: &str = "rdbcompression ?";

/// Rejected by every sentinel, and parsed last even by versions that reorder lines.
const INVALID_SENTINEL_LAST_LINE: &str = "sentinel ?";

/// A probe only takes milliseconds.
const TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ParseResult {
    /// Every line was parsed.
    Accepted,
    /// The first rejected line, counted from 1, and the server's reason.
    Rejected { line: usize, message: String },
    /// The server exited without reporting a line: its status and last output.
    Crashed { details: String },
}

impl ParseResult {
    pub fn is_accepted(&self) -> bool {
        *self == Self::Accepted
    }
}

/// Parses these lines as one redis.conf. They may depend on each other.
pub fn file(server: &Server, lines: &[&str]) -> ParseResult {
    Prober::new(server).file(lines)
}

/// Tests each line by itself, with as few runs as possible: accepted lines share a run, and each rejected one needs
/// another run. The work is distributed to all processors.
///
/// The lines must not affect each other in any order: no `include`, `dir`, `loadmodule`, `rename-command`, `user` or
/// `sentinel monitor`. For those use [`file()`].
pub fn each_line(server: &Server, lines: &[&str]) -> Vec<ParseResult> {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    // Use long files, because most lines are valid, but enough of them that no single thread gets most of the invalid
    // ones.
    let chunks: Vec<&[&str]> = lines.chunks((lines.len() / (processors * 8)).clamp(16, 1_000)).collect();
    let next_chunk = AtomicUsize::new(0);
    let workers = processors.min(chunks.len());
    let mut results: Vec<(usize, Vec<ParseResult>)> = std::thread::scope(|scope| {
        let threads: Vec<_> =
            (0..workers).map(|_| scope.spawn(|| probe_chunks(server, &chunks, &next_chunk))).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("a prober")).collect()
    });
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().flat_map(|(_, verdicts)| verdicts).collect()
}

/// The work of one thread: takes chunks until none are left. Returns the index and the verdicts of each.
fn probe_chunks(
    server: &Server,
    chunks: &[&[&str]],
    next_chunk: &AtomicUsize,
) -> Vec<(usize, Vec<ParseResult>)> {
    let prober = Prober::new(server);
    let mut results = Vec::new();
    loop {
        let index = next_chunk.fetch_add(1, Ordering::Relaxed);
        let Some(chunk) = chunks.get(index) else { return results };
        results.push((index, prober.each_line(chunk)));
    }
}

/// Tests each line of a sentinel.conf by itself, after lines that are all valid.
///
/// From 6.2 on, a sentinel reads lines about itself first, then `monitor` lines, then all others, each kind in file
/// order. So `lines` must be of one kind, and must not affect each other.
pub fn sentinel_each_line(server: &Server, preamble: &[&str], lines: &[&str]) -> Vec<ParseResult> {
    Prober::for_sentinel(server, preamble).each_line(lines)
}

/// Parses these lines as one sentinel.conf.
pub fn sentinel_file(server: &Server, lines: &[&str]) -> ParseResult {
    Prober::for_sentinel(server, &[]).file(lines)
}

/// Runs the binary with files, for one thread.
struct Prober<'a> {
    server: &'a Server,
    dir: TempDir,
    /// Lines before all others, each with its line break, and their number.
    preamble: String,
    preamble_lines: usize,
    /// `--sentinel` when probing a sentinel.conf.
    mode_flag: Option<&'static str>,
    /// An invalid line that ends every file, so that the server exits instead of starting.
    invalid_last_line: &'static str,
}

impl<'a> Prober<'a> {
    fn new(server: &'a Server) -> Self {
        assert!(server.engine.is_redis_like(), "{server} reads no redis.conf");
        let dir = TempDir::with_prefix("cachewright-probe-").expect("a temporary directory");
        Self {
            server,
            dir,
            preamble: String::new(),
            preamble_lines: 0,
            mode_flag: None,
            invalid_last_line: INVALID_LAST_LINE,
        }
    }

    fn for_sentinel(server: &'a Server, preamble: &[&str]) -> Self {
        Self {
            preamble: preamble.iter().flat_map(|line| [line, "\n"]).collect(),
            preamble_lines: preamble.len(),
            mode_flag: Some("--sentinel"),
            invalid_last_line: INVALID_SENTINEL_LAST_LINE,
            ..Self::new(server)
        }
    }

    fn file(&self, lines: &[&str]) -> ParseResult {
        let mut text = self.preamble.clone();
        for line in lines {
            assert!(!line.contains('\n'), "one line at a time: {line:?}");
            text.push_str(line);
            text.push('\n');
        }
        text.push_str(self.invalid_last_line);
        text.push('\n');
        let path = self.dir.path().join("probe.conf");
        std::fs::write(&path, text).expect("the probe's file");
        let mut command = Command::new(&self.server.binary);
        let failure = run(command.arg(&path).args(self.mode_flag).current_dir(self.dir.path()));
        let last = self.preamble_lines + lines.len() + 1;
        // The server always fails. If it gets as far as our invalid last line, it has parsed all lines before it.
        match failure.config_error {
            Some(fatal) if fatal.line == last && fatal.text == self.invalid_last_line => {
                ParseResult::Accepted
            }
            Some(fatal) if fatal.line <= self.preamble_lines => {
                panic!("{} refuses line {} of those above: {}", self.server, fatal.line, fatal.message)
            }
            Some(fatal) => {
                ParseResult::Rejected { line: fatal.line - self.preamble_lines, message: fatal.message }
            }
            None => ParseResult::Crashed { details: failure.reason() },
        }
    }

    /// The verdict on each line. The lines above a rejected one were parsed, so only those below it are left.
    fn each_line(&self, lines: &[&str]) -> Vec<ParseResult> {
        let mut verdicts = Vec::with_capacity(lines.len());
        while verdicts.len() < lines.len() {
            let rest = &lines[verdicts.len()..];
            match self.file(rest) {
                ParseResult::Accepted => verdicts.resize(lines.len(), ParseResult::Accepted),
                ParseResult::Rejected { line, message } => {
                    assert!(line <= rest.len(), "{}: an error at line {line} of {}", self.server, rest.len());
                    verdicts.resize(verdicts.len() + line - 1, ParseResult::Accepted);
                    // Each verdict reads as if its line had been alone in a file.
                    verdicts.push(ParseResult::Rejected { line: 1, message });
                }
                // It does not report the line, so split the lines in halves.
                ParseResult::Crashed { .. } if rest.len() > 1 => {
                    let (first, second) = rest.split_at(rest.len() / 2);
                    verdicts.extend(self.each_line(first));
                    verdicts.extend(self.each_line(second));
                }
                crashed @ ParseResult::Crashed { .. } => verdicts.push(crashed),
            }
        }
        verdicts
    }
}

/// Runs a program that should exit, and kills it if it does not.
fn run(command: &mut Command) -> StartFailure {
    let (mut reader, writer) = std::io::pipe().expect("a pipe");
    let mut child = command
        .stdin(Stdio::null())
        .stdout(writer.try_clone().expect("a second handle"))
        .stderr(writer)
        .spawn()
        .unwrap_or_else(|error| panic!("{command:?}: {error}"));
    // The command keeps the writing end of the pipe open, and the reader would wait forever.
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let (sender, receiver) = mpsc::channel();
    let reader_thread = std::thread::spawn(move || {
        let mut output = Vec::new();
        let _ = reader.read_to_end(&mut output);
        let _ = sender.send(String::from_utf8_lossy_owned(output));
    });
    let received = receiver.recv_timeout(TIMEOUT);
    let timed_out = received.is_err();
    if timed_out {
        let _ = child.kill();
    }
    let status = child.wait().expect("the end of a child");
    let output = received.unwrap_or_else(|_| receiver.recv().unwrap_or_default());
    let _ = reader_thread.join();
    StartFailure::new((!timed_out).then_some(status), output)
}
