//! Finds, starts, queries and stops real servers for tests. It knows nothing about specs: see `cachewright-test-fleets`.
//!
//! Every wait is for a condition and has a limit. Every server listens on loopback, on a port that no other test
//! process uses, and is killed when its test ends in any way.

// Test code panics on errors, with a description of what it waited for, and prints to stderr.
#![allow(clippy::unwrap_used, clippy::missing_panics_doc, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::format_collect, clippy::return_self_not_must_use)]

pub mod broken_tools;
pub mod corpus;
pub mod files;
pub mod fleet;
pub mod launch;
pub mod logs;
pub mod modules;
pub mod optional;
pub mod port;
pub mod probe;
pub mod random;
pub mod running_server;
pub mod sampling;
pub mod servers;
pub mod start_failure;
pub mod target;
pub mod tls;
pub mod tools;
pub mod wait;
mod watchdog;

// Cargo.toml only has these for their features.
use {either as _, num_integer as _, regex_automata as _};

/// The ID of the unprivileged user `nobody`.
pub const NOBODY: u32 = 65_534;

pub fn is_root() -> bool {
    user_id() == 0
}

/// The user of this process: the owner of its /proc entry.
fn user_id() -> u32 {
    use std::os::unix::fs::MetadataExt;
    std::fs::metadata("/proc/self").expect("/proc is mounted").uid()
}
