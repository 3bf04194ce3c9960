//! Secrets must not leak. Specs have unique values in every place for a secret. The tests search for them in
//! everything that the program prints and writes, and in every program that rendered scripts run.

mod commands;
mod debug;
mod literals;
mod places;
mod specs;
mod with_secrets;

use std::process::{Command, Stdio};

use crate::support::files::tree;

/// The program, with only the secrets of a spec in its environment.
fn program() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_cachewright"));
    command.env_remove("NO_COLOR").stdin(Stdio::null());
    command
}
