//! Integration tests that need no server and no downloaded tool.

// Clippy's exceptions for tests do not cover their helpers.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::format_push_string, clippy::format_collect)]

// Links every crate that declares rules.
use cachewright as _;

#[path = "../support/mod.rs"]
mod support;

mod backup;
mod cases;
mod catalog_cli;
mod charts;
mod check_formats;
mod cli;
mod comment_claims;
mod compose_services;
mod edit_existing;
mod environments;
mod exit_codes;
mod first_spec;
mod fix;
mod fleets;
mod generated_cli;
mod hostile;
mod import;
mod json_fields;
mod later_harm;
mod laws;
mod limits;
mod manual;
mod other_templates;
mod output;
mod platform_names;
mod platforms;
mod proxy;
mod repository;
mod review;
mod rules;
mod secret_leaks;
mod sources;
mod templates;
mod upgrade_cli;
