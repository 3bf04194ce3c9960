//! Integration tests on real servers and tools. `scripts/test` downloads those and runs these tests.

// Clippy's exceptions for tests do not cover their helpers.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::format_push_string, clippy::format_collect)]

#[path = "../support/mod.rs"]
mod support;

mod acl_agreement;
mod acl_rights;
mod agreement;
mod analyze;
mod bootstrap;
mod canary;
mod catalog_servers;
mod container_examples;
mod derived_rights;
mod drift;
mod harness;
mod import;
mod import_live;
mod keyspaces;
mod memcached_agreement;
mod property;
mod render_servers;
mod runbook;
mod sentinel_agreement;
mod tls;
mod units;
mod upgrade_servers;
mod working_files;
