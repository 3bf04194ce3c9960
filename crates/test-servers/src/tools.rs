//! The programs that `scripts/fetch` installs.

use std::path::PathBuf;
use std::process::Command;

use crate::files::repo_path;
use crate::optional;

/// A path in `.tools/`, which starts with the name of an item. Panics if it is missing.
#[track_caller]
pub fn tool_path(relative: &str) -> PathBuf {
    optional::require(relative.split('/').next().unwrap());
    let path = repo_path(".tools").join(relative);
    assert!(path.exists(), "{} is missing: run scripts/fetch", path.display());
    path
}

/// The binary of the item with the same name.
#[track_caller]
pub fn tool(name: &str) -> PathBuf {
    tool_path(&format!("{name}/bin/{name}"))
}

/// Like [`tool`], for a test that can do without it.
pub fn tool_if_available(name: &str) -> Option<PathBuf> {
    let path = repo_path(&format!(".tools/{name}/bin/{name}"));
    path.exists().then_some(path)
}

/// Python with the packages of `tests/requirements.txt`.
pub fn python() -> Command {
    let mut command = Command::new(tool_path("python/bin/python3"));
    // The user's own packages would come before the pinned ones.
    command.env("PYTHONNOUSERSITE", "1").env_remove("PYTHONPATH");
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
