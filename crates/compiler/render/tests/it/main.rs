//! The rendered files: as snapshots, and run by real servers, shells and client libraries.
//!
//! `scripts/test` downloads the servers and runs the ignored tests too.

// Clippy's exceptions for tests do not cover their helpers.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::format_push_string, clippy::format_collect)]

mod bootstrap;
mod derived_permissions;
mod example_specs;
mod examples;
mod interrupt;
mod random_specs;
mod rendered_examples;
mod start_script;
mod systemd;
mod tls;
