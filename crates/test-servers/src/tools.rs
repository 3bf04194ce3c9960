//! The programs that `scripts/fetch` installs.

use std::path::PathBuf;
use std::process::Command;

/// A path in `.tools/`. Panics if it is missing.
pub fn tool_path(relative: &str) -> PathBuf {
    let path = crate::files::repo_path(".tools").join(relative);
    assert!(path.exists(), "{} is missing: run scripts/fetch", path.display());
    path
}

/// A binary from a Debian package.
pub fn tool(name: &str) -> PathBuf {
    tool_path(&format!("debian/bin/{name}"))
}

/// Python with the packages of `tests/requirements.txt`.
pub fn python() -> Command {
    let mut command = Command::new("python3");
    command.env("PYTHONPATH", tool_path("python"));
    command
}

/// Runs a command that must succeed, and returns its standard output.
#[track_caller]
pub fn run_successfully(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    assert!(output.status.success(), "{command:?}\n{out}\n{err}");
    out
}
