//! The JSON Schema against an independent validator.

// Clippy's exceptions for tests do not cover their helpers.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::format_push_string, clippy::format_collect)]

// The schema lists the lints of every linked crate.
use cachewright_analyze as _;

mod schema;
