//! Runs `cachewright` and other commands.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use super::files::{set_mode, write};
use super::{NOBODY, is_root};

pub(crate) const BINARY: &str = env!("CARGO_BIN_EXE_cachewright");

/// The exit code and output of a finished command.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Run {
    /// Standard output followed by standard error.
    pub(crate) fn combined_output(&self) -> String {
        format!("{}{}", self.out, self.err)
    }
}

/// The binary under test, unaffected by the developer's environment.
pub(crate) fn cachewright() -> Command {
    let mut command = Command::new(BINARY);
    command.env_remove("NO_COLOR").env_remove("REDISCLI_AUTH").stdin(Stdio::null());
    command
}

/// The binary under test, subject to file permissions: root runs a copy in `dir` as `nobody`.
pub(crate) fn unprivileged(dir: &Path) -> Command {
    if !is_root() {
        return cachewright();
    }
    let copy = dir.join("cachewright");
    if !copy.exists() {
        write(&copy, &std::fs::read(BINARY).unwrap(), 0o755);
        set_mode(dir, 0o755);
    }
    let mut command = Command::new(copy);
    command.uid(NOBODY).gid(NOBODY).stdin(Stdio::null());
    command
}

pub(crate) fn capture(command: &mut Command) -> Run {
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Run { code: output.status.code(), out: text(output.stdout), err: text(output.stderr) }
}

/// Runs `cachewright` in a directory.
pub(crate) fn run_in(dir: &Path, args: &[&str]) -> Run {
    capture(cachewright().args(args).current_dir(dir))
}

/// The arguments, exit code and output of `cachewright`, for a snapshot.
pub(crate) fn transcript(dir: &Path, args: &[&str]) -> String {
    let Run { code, out, err } = run_in(dir, args);
    let (args, code) = (args.join(" "), code.unwrap());
    format!("$ cachewright {args}\nexit {code}\n--- standard error\n{err}--- standard output\n{out}")
}

/// Standard output followed by standard error.
pub(crate) fn stdout_and_stderr(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}
