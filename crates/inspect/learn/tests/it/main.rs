//! Clients against real servers.
//!
//! `scripts/test` downloads the servers and runs the ignored tests too.

// Clippy's exceptions for tests do not cover their helpers.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::format_push_string, clippy::format_collect)]

mod learn;
