//! Integration tests on real servers and tools. `scripts/test` downloads those and runs these tests.

// Clippy's exceptions for tests do not cover their helpers.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::format_push_string, clippy::format_collect)]

#[path = "../support/mod.rs"]
mod support;

mod analyze;
mod apply;
mod backup;
mod catalog;
mod certificate_names;
mod containers;
mod drift;
mod error_pages;
mod import;
mod import_live;
mod keyspaces;
mod laws;
mod libraries;
mod logins;
mod memcached;
mod numbered;
mod platforms;
mod runbook;
mod secret_leaks;
mod team;
mod tour;
mod upgrades;
