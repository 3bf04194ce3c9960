//! Integration tests on real servers and tools. `scripts/test` downloads those and runs these tests.

// Clippy's exceptions for tests do not cover their helpers.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::format_push_string, clippy::format_collect)]

#[path = "../support/mod.rs"]
mod support;

mod acl_conformance;
mod acl_permissions;
mod analyze;
mod apply;
mod argv;
mod bootstrap;
mod catalog;
mod config_conformance;
mod containers;
mod derived_permissions;
mod drift;
mod error_pages;
mod examples;
mod harness;
mod import;
mod import_live;
mod keyspaces;
mod libraries;
mod memcached_conformance;
mod platforms;
mod random_specs;
mod runbook;
mod secret_leaks;
mod sentinel_conformance;
mod sizing;
mod start_script;
mod systemd;
mod tls;
mod tour;
mod upgrade;
