//! Shared code of the integration tests: finds, starts, queries and stops real servers.
//!
//! Every wait is for a condition and has a limit. Every server listens on loopback, on a port that no other test
//! process uses, and is killed when its test ends in any way.

// Each test binary compiles its own copy and uses only a part of it.
#![allow(dead_code)]
// The harness panics on errors, with a description of what it waited for, and prints to stderr.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, clippy::format_collect)]

pub(crate) mod canary;
pub(crate) mod cli;
pub(crate) mod compare;
pub(crate) mod corpus;
pub(crate) mod failover;
pub(crate) mod files;
pub(crate) mod fleet;
pub(crate) mod hosts;
pub(crate) mod interrupt;
pub(crate) mod keyspace_data;
pub(crate) mod launch;
pub(crate) mod local_fleet;
pub(crate) mod passwords;
pub(crate) mod port;
pub(crate) mod probe;
pub(crate) mod random;
pub(crate) mod random_spec;
pub(crate) mod running_server;
pub(crate) mod sampling;
pub(crate) mod servers;
pub(crate) mod site;
pub(crate) mod spec_files;
pub(crate) mod start_failure;
pub(crate) mod target;
pub(crate) mod tls;
pub(crate) mod tools;
pub(crate) mod wait;
pub(crate) mod watchdog;
pub(crate) mod writer;

/// The ID of the unprivileged user `nobody`.
pub(crate) const NOBODY: u32 = 65_534;

pub(crate) fn is_root() -> bool {
    user_id() == 0
}

/// The user of this process: the owner of its /proc entry.
fn user_id() -> u32 {
    use std::os::unix::fs::MetadataExt;
    std::fs::metadata("/proc/self").expect("/proc is mounted").uid()
}
