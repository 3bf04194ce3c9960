//! Integration tests that need no server and no downloaded tool.

// Clippy's exceptions for tests do not cover their helpers.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::format_push_string, clippy::format_collect)]

#[path = "../support/mod.rs"]
mod support;

mod cases;
mod catalog_cli;
mod check_formats;
mod cli;
mod corpus;
mod edit_existing;
mod examples;
mod fix;
mod generated_cli;
mod hostile;
mod messages;
mod mutations;
mod observed_values;
mod output;
mod platforms;
mod rendered_examples;
mod report;
mod repository;
mod rules;
mod schema;

// Links every crate that declares rules.
use cachewright as _;

mod secret_leaks;
mod templates;
mod templates_docs;
mod upgrade_cli;
