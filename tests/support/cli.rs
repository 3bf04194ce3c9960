//! Runs `cachewright` and other commands.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use cachewright_test_servers::files::{set_mode, write};
use cachewright_test_servers::{NOBODY, is_root};

pub(crate) const BINARY: &str = env!("CARGO_BIN_EXE_cachewright");

/// The highest level of logging. Tests for leaked secrets run with it.
pub(crate) const MOST_VERBOSE: &str = "-vv";

/// A value for `LANG`. From 7.2 on, a server that inherits it exits.
pub(crate) const MISSING_LOCALE: &str = "xx_YY.UTF-8";

/// The exit code and output of a finished command.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    /// Standard error, without the lines of the log.
    pub(crate) err: String,
    /// The lines of `--verbose`.
    pub(crate) log: String,
}

impl Run {
    /// Standard output followed by standard error.
    pub(crate) fn combined_output(&self) -> String {
        format!("{}{}", self.out, self.err)
    }

    /// Everything that could leak a secret.
    pub(crate) fn output_and_log(&self) -> String {
        format!("{}{}{}", self.out, self.err, self.log)
    }
}

/// The binary under test, unaffected by the developer's environment.
pub(crate) fn cachewright() -> Command {
    in_ordinary_shell(Path::new(BINARY))
}

/// A program with the strict umask of a hardened machine, and with a locale that is not installed, as after ssh.
/// `PRELOAD` is an `LD_PRELOAD` that does not apply to the shell.
pub(crate) fn in_ordinary_shell(program: &Path) -> Command {
    let script = r#"umask 027 && { [ -z "$PRELOAD" ] || export LD_PRELOAD="$PRELOAD"; } && exec "$0" "$@""#;
    let mut command = Command::new("/bin/sh");
    command.args(["-c", script]).arg(program);
    command.env("LANG", MISSING_LOCALE).env_remove("LC_ALL").env_remove("LC_COLLATE");
    command
        .env_remove("NO_COLOR")
        .env_remove("CLICOLOR_FORCE")
        .env_remove("REDISCLI_AUTH")
        .stdin(Stdio::null());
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
    let mut command = in_ordinary_shell(&copy);
    command.uid(NOBODY).gid(NOBODY);
    command
}

pub(crate) fn capture(command: &mut Command) -> Run {
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let stderr = text(output.stderr);
    let (log, err) = stderr.split_inclusive('\n').partition(|line| is_log_line(line));
    Run { code: output.status.code(), out: text(output.stdout), err, log }
}

/// A line of `--verbose` starts with the elapsed time and its level, as in `0.012s DEBUG`.
fn is_log_line(line: &str) -> bool {
    let mut words = line.split_whitespace();
    words.next().is_some_and(|time| time.ends_with('s')) && matches!(words.next(), Some("DEBUG" | "TRACE"))
}

/// Runs `cachewright` in a directory.
pub(crate) fn run_in(dir: &Path, args: &[&str]) -> Run {
    capture(cachewright().args(args).current_dir(dir))
}

/// The arguments, exit code and output of `cachewright`, for a snapshot.
pub(crate) fn transcript(dir: &Path, args: &[&str]) -> String {
    let Run { code, out, err, .. } = run_in(dir, args);
    let args = args.join(" ");
    let code = code.unwrap();
    format!("$ cachewright {args}\nexit {code}\n--- standard error\n{err}--- standard output\n{out}")
}

/// Standard output followed by standard error.
pub(crate) fn stdout_and_stderr(output: &Output) -> String {
    String::from_utf8_lossy_owned([&output.stdout[..], &output.stderr].concat())
}
