//! What users have from an earlier release keeps working: its stored data, its deployed servers and its names.
//!
//! `tests/data/released/README.md` describes the recorded files. The Python scripts here run with both binaries, so that
//! what was recorded and what is observed can be compared.

mod fleet;
mod hosts;
mod names;
mod specs;

use std::path::{Path, PathBuf};
use std::process::Command;

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::tools::{python, run_successfully};

/// The commit whose binary has written the recorded files.
const RELEASE: &str = "31ff809d";

fn recorded_path(name: &str) -> PathBuf {
    repo_path("tests/data/released").join(RELEASE).join(name)
}

pub(crate) fn recorded(name: &str) -> String {
    std::fs::read_to_string(recorded_path(name)).unwrap()
}

/// Unpacks a recorded archive, with the modes and times of its files. `tar` would need xz.
pub(crate) fn unpack(name: &str, dir: &Path) {
    let archive = recorded_path(&format!("{name}.tar.xz"));
    run_successfully(
        python().args(["-m", "tarfile", "--filter=fully_trusted", "--extract"]).arg(archive).arg(dir),
    );
}

/// The command that runs a script of this directory.
pub(crate) fn script(name: &str) -> Command {
    let mut command = python();
    command.arg("-B").arg(repo_path("tests/servers/upgrades").join(name));
    command
}
