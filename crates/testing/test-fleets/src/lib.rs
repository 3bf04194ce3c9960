//! Compiles specs for tests, generates and mutates them, and runs their rendered files on real servers. It does not run
//! the `cachewright` binary, and only sees the rules of the crates that a test links.

// Test code panics on errors, with a description of what it waited for, and prints to stderr.
#![allow(clippy::unwrap_used, clippy::missing_panics_doc, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::format_collect, clippy::return_self_not_must_use)]

pub mod compare;
pub mod failover;
pub mod generated;
pub mod local_fleet;
pub mod mutations;
pub mod passwords;
pub mod random_spec;
pub mod spec_files;
