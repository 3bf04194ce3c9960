//! Kills the servers when their test process ends, even if that process is itself killed.
//!
//! One shell per test process reads the pids of its servers from a pipe. The pipe is closed when the process ends in
//! any way, and the shell then kills the remaining servers. (A parent death signal would be shorter, but it depends
//! on the thread that started the server, and threads of tests can end earlier.)

use std::io::Write;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::{LazyLock, Mutex, PoisonError};

/// `+PID` adds a process, `-PID` removes it. Signals that a terminal or test runner sends to the whole group are
/// ignored, because the shell must outlive the test process.
const SCRIPT: &str = r#"
trap '' INT TERM HUP QUIT
pids=' '
while read -r line; do
    pid=${line#?}
    case $line in
        +*) pids="$pids$pid " ;;
        # A server may be removed twice: when it is stopped, and when it is dropped.
        -*) case $pids in *" $pid "*) pids="${pids%%" $pid "*} ${pids#*" $pid "}" ;; esac ;;
    esac
done
for pid in $pids; do kill -KILL "$pid"; done
"#;

static SHELL: LazyLock<Mutex<(Child, ChildStdin)>> = LazyLock::new(|| {
    let mut child = Command::new("sh")
        .args(["-c", SCRIPT])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("a shell to watch over the servers");
    let pipe = child.stdin.take().expect("its stdin is piped");
    Mutex::new((child, pipe))
});

/// Kills the process when this one ends.
pub(crate) fn kill_on_exit(pid: u32) {
    send(&format!("+{pid}\n"));
}

/// Removes a process from the list: it has ended, and its pid can be reused.
pub(crate) fn unregister(pid: u32) {
    send(&format!("-{pid}\n"));
}

fn send(line: &str) {
    let mut shell = SHELL.lock().unwrap_or_else(PoisonError::into_inner);
    shell.1.write_all(line.as_bytes()).expect("the watching shell is there");
}
