//! Runs `cachewright` with gate.c as a preloaded library. Before the binary sends a command, signals a process or
//! changes a file, the library asks a thread of the test over a Unix socket. That thread records each change, and can
//! hold the binary at one of them.
//!
//! `GatedRun` is the handle of the test on the running binary, and `Gate` is the thread that answers. A question is
//! `KIND\0ADDRESS\0DATA`: see `operation` for the kinds. The answer is one byte.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex, mpsc};
use std::time::{Duration, Instant};

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::tools::run_successfully;
use cachewright_test_servers::wait::try_until;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::operation;

/// Longer than all timeouts of a run together.
const RUN_TIMEOUT: Duration = Duration::from_mins(4);

/// The path of the compiled gate.c.
static LIBRARY: LazyLock<PathBuf> = LazyLock::new(|| {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR"));
    // Another test process may be loading the library, so build it under another name and rename it.
    let new = dir.join(format!("gate-{}.so", std::process::id()));
    let library = dir.join("gate.so");
    let source = repo_path("tests/servers/apply/faults/gate.c");
    run_successfully(Command::new("cc").args(["-shared", "-fPIC", "-Wall", "-o"]).args([&new, &source]));
    fs::rename(new, &library).unwrap();
    library
});

/// A kind of change, at which a fault can happen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Point {
    /// The first word of the step, such as `switch` or `restart`.
    pub(super) step: String,
    /// A name from [`operation::name`], such as `CONFIG SET+CONFIG REWRITE`.
    pub(super) operation: String,
    /// The role in the job of the server that gets the command, such as `target`. Unknown through an ssh tunnel.
    pub(super) receiver: Option<&'static str>,
    /// Whether the point is just after the command was sent, instead of before. A handover and a slot migration have
    /// such a point, because the servers go on with them. So has `MIGRATE`, because the keys are then on a server that
    /// does not own their slot.
    pub(super) is_after: bool,
}

impl Point {
    pub(super) fn is_handover(&self) -> bool {
        self.operation.split('+').any(|command| matches!(command, "FAILOVER" | "CLUSTER FAILOVER"))
    }

    /// Whether it moves some keys, or starts an atomic slot migration.
    pub(super) fn moves_keys(&self) -> bool {
        let commands = ["MIGRATE", "CLUSTER MIGRATION IMPORT", "CLUSTER MIGRATESLOTS"];
        self.operation.split('+').any(|command| commands.contains(&command))
    }

    /// Whether it stops a server: with a signal on this machine, or by restarting its unit on a host.
    pub(super) fn is_stop(&self) -> bool {
        matches!(self.operation.as_str(), "signal" | "ssh start")
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} {}", self.step, if self.is_after { "after" } else { "before" }, self.operation)?;
        self.receiver.map_or(Ok(()), |receiver| write!(f, " to {receiver}"))
    }
}

/// The byte that gate.c gets in reply to a question.
#[derive(Clone, Copy)]
#[repr(u8)]
enum Answer {
    Proceed = b'p',
    /// Send the command, and then ask again with the kind `sent`. This gives the point after the command.
    ProceedAndAskAgain = b'a',
    /// Make the operation fail with an I/O error.
    Fail = b'f',
}

/// What a [`GatedRun`] shares with the thread that answers.
#[derive(Default)]
struct Shared {
    /// Each point that the run has reached, and when.
    trace: Mutex<Vec<(Instant, Point)>>,
    is_held: AtomicBool,
    is_cut_off: AtomicBool,
}

pub(super) struct GatedRun {
    child: Child,
    /// Contains the socket and the output file.
    dir: TempDir,
    shared: Arc<Shared>,
    /// The run goes on once this is dropped.
    hold: Option<mpsc::Sender<()>>,
}

impl GatedRun {
    /// Starts `command` behind the gate. At `hold_at`, it blocks until [`Self::release`]. `receivers` maps the address
    /// of each server to its [`Point::receiver`].
    pub(super) fn start(
        mut command: Command,
        receivers: BTreeMap<String, &'static str>,
        hold_at: Option<Point>,
    ) -> Self {
        let dir = TempDir::new_in("/tmp").unwrap();
        let socket = dir.path().join("socket");
        let output = dir.path().join("output");
        let listener = UnixListener::bind(&socket).unwrap();
        let file = File::create(&output).unwrap();
        command.env("PRELOAD", &*LIBRARY).env("GATE_SOCKET", socket);
        let child = command.stdout(file.try_clone().unwrap()).stderr(file).spawn().unwrap();

        let shared = Arc::<Shared>::default();
        let (hold, released) = mpsc::channel();
        let gate = Gate { shared: Arc::clone(&shared), output, receivers, hold_at, released };
        std::thread::spawn(move || gate.serve(&listener));
        GatedRun { child, dir, shared, hold: Some(hold) }
    }

    /// Returns `false` if the run has ended without reaching the point.
    pub(super) fn wait_until_held(&mut self) -> bool {
        let is_held = try_until(RUN_TIMEOUT, || {
            if self.shared.is_held.load(Ordering::SeqCst) {
                return Some(true);
            }
            self.child.try_wait().unwrap().map(|_| false)
        });
        is_held.unwrap_or_else(|| panic!("the run hangs:\n{}", self.output()))
    }

    pub(super) fn release(&mut self) {
        self.hold = None;
    }

    /// From now on, the run reaches no server, process or file.
    pub(super) fn cut_off(&self) {
        self.shared.is_cut_off.store(true, Ordering::SeqCst);
    }

    pub(super) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    pub(super) fn has_ended(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    /// Returns the exit code, or `None` after a signal.
    pub(super) fn wait(&mut self) -> Option<i32> {
        let status = try_until(RUN_TIMEOUT, || self.child.try_wait().unwrap());
        status.unwrap_or_else(|| panic!("the run hangs:\n{}", self.output())).code()
    }

    /// Standard output and standard error.
    pub(super) fn output(&self) -> String {
        fs::read_to_string(self.dir.path().join("output")).unwrap()
    }

    pub(super) fn trace(&self) -> Vec<(Instant, Point)> {
        self.shared.trace.lock().unwrap().clone()
    }
}

impl Drop for GatedRun {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        // This ends the thread.
        let _ = UnixStream::connect(self.dir.path().join("socket")).map(|mut end| end.write_all(b"end\0\0"));
    }
}

/// Answers one question at a time, so a held run does nothing in its other threads either.
struct Gate {
    shared: Arc<Shared>,
    output: PathBuf,
    receivers: BTreeMap<String, &'static str>,
    hold_at: Option<Point>,
    released: mpsc::Receiver<()>,
}

impl Gate {
    fn serve(self, listener: &UnixListener) {
        for mut connection in listener.incoming().flatten() {
            let mut question = Vec::new();
            // The run may be killed at any time.
            let _ = connection.read_to_end(&mut question);
            match String::from_utf8_lossy(&question).splitn(3, '\0').collect::<Vec<_>>()[..] {
                ["end", ..] => return,
                [kind, address, data] => _ = connection.write_all(&[self.answer(kind, address, data) as u8]),
                _ => {}
            }
        }
    }

    fn is_cut_off(&self) -> bool {
        self.shared.is_cut_off.load(Ordering::SeqCst)
    }

    /// Records a change, and blocks until the run is released if that change is the point to hold at.
    fn answer(&self, kind: &str, address: &str, data: &str) -> Answer {
        if self.is_cut_off() {
            return Answer::Fail;
        }
        // Reads, and anything before the first step, are not points.
        let Some(operation) = operation::name(kind, data) else { return Answer::Proceed };
        let Some(step) = self.current_step() else { return Answer::Proceed };
        let receiver = self.receivers.get(address).copied();
        let point = Point { step, operation, receiver, is_after: kind == "sent" };
        self.shared.trace.lock().unwrap().push((Instant::now(), point.clone()));
        if self.hold_at.as_ref() == Some(&point) {
            self.shared.is_held.store(true, Ordering::SeqCst);
            // Nothing is ever sent. This returns when `GatedRun::release` drops the sender.
            let _ = self.released.recv();
        }

        // The run may have been cut off while it was held.
        if self.is_cut_off() {
            Answer::Fail
        } else if point.is_handover() || point.moves_keys() {
            Answer::ProceedAndAskAgain
        } else {
            Answer::Proceed
        }
    }

    /// A run prints `DEPLOYMENT: STEP ...` before it takes a step.
    fn current_step(&self) -> Option<String> {
        let output = fs::read_to_string(&self.output).ok()?;
        let line = output.lines().rfind(|line| line.contains(" ..."))?;
        line.split(' ').nth(1).map(str::to_owned)
    }
}
