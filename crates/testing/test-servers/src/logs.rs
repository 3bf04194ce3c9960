//! Keeps the logs of a failed test in `target/test-logs/`, and prints where they are and how they end.
//!
//! A harness calls this before it removes its servers, if [`std::thread::panicking`]. So nothing here may panic: that
//! would abort the process, and leave the servers running.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::files::repo_path;
use crate::launch::read;

/// How many of a log's last lines are also printed, for readers who only have the output of the test.
const PRINTED_LINES: usize = 30;

/// Keeps every `*.log` file below a directory. Their names start with `name`.
pub fn keep_files(name: &str, dir: &Path) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let path = entry.path();
        let name = format!("{name}/{}", entry.file_name().to_string_lossy());
        // `file_type` does not follow symlinks, which in a container's files can point anywhere.
        let Ok(kind) = entry.file_type() else { continue };
        if kind.is_dir() {
            keep_files(&name, &path);
        } else if kind.is_file()
            && let Some(name) = name.strip_suffix(".log")
        {
            keep(name, &read(&path));
        }
    }
}

/// Keeps what a command such as `docker logs` prints, even if the command fails.
pub fn keep_output(name: &str, command: &mut Command) {
    match command.output() {
        Ok(output) => keep(name, &String::from_utf8_lossy(&[output.stdout, output.stderr].concat())),
        Err(error) => eprintln!("---- cannot get the log of {name}: {error}"),
    }
}

fn keep(name: &str, text: &str) {
    let dir = test_dir();
    let path = dir.join(file_name(name) + ".log");
    match fs::create_dir_all(&dir).and_then(|()| fs::write(&path, text)) {
        Ok(()) => eprintln!("---- kept {}, which ends with:", path.display()),
        Err(error) => eprintln!("---- cannot write {} ({error}), which would end with:", path.display()),
    }
    let skipped = text.lines().count().saturating_sub(PRINTED_LINES);
    for line in text.lines().skip(skipped) {
        eprintln!("{line}");
    }
}

/// The process ID keeps the runs of a test apart.
fn test_dir() -> PathBuf {
    // nextest has the test's name in a variable. `cargo test` only has it as the name of the test's first thread.
    let thread = std::thread::current();
    let test = std::env::var("NEXTEST_TEST_NAME").unwrap_or(thread.name().unwrap_or("thread").to_owned());
    repo_path("target/test-logs").join(format!("{}-{}", file_name(&test), std::process::id()))
}

/// GitHub uploads no file with a colon in its name.
fn file_name(name: &str) -> String {
    name.replace("::", ".").replace([':', '/', ' '], "-")
}
