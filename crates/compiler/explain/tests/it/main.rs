//! The JSON Schema against an independent validator, and the error pages against real servers.

// Clippy's exceptions for tests do not cover their helpers.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::format_push_string, clippy::format_collect)]

mod error_pages;
mod schema;
