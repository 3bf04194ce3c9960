//! The catalog and the parsers against real servers, recorded values and existing files.
//!
//! `scripts/test` downloads the servers and runs the ignored tests too.

// Clippy's exceptions for tests do not cover their helpers.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::format_push_string, clippy::format_collect)]

mod config_conformance;
mod corpus_round_trip;
mod memcached_conformance;
mod observed_values;
mod sentinel_conformance;
