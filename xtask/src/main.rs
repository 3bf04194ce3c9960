//! Maintenance tasks, run with `cargo xtask`. Nothing here is part of the released binary.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a tool for maintainers")]

mod generate;
mod update_catalog;
mod verify_catalog;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::Parser;

/// When started under this name, xtask acts as cachewright. Generators capture real output that way, without building a
/// second binary.
const CLI_NAME: &str = "cachewright";

#[derive(Parser)]
#[command(bin_name = "cargo xtask", about)]
enum Task {
    /// Regenerate the JSON Schema and the generated parts of docs/
    Generate {
        /// Write nothing, and fail if a file is out of date
        #[arg(long)]
        check: bool,
    },
    /// Add the settings and commands of a new release to schemas/
    UpdateCatalog {
        /// A redis-server or valkey-server binary, which is started on loopback
        binary: PathBuf,
    },
    /// Compare schemas/ with a server, and print every mismatch
    VerifyCatalog {
        /// A redis-server, valkey-server or memcached binary, which is started on loopback
        binary: PathBuf,
    },
}

fn main() -> ExitCode {
    if std::env::args_os().next().is_some_and(|name| name == CLI_NAME) {
        return cachewright::cli::run();
    }
    let result = match Task::parse() {
        Task::Generate { check } => generate::run(check),
        Task::UpdateCatalog { binary } => update_catalog::run(&binary),
        Task::VerifyCatalog { binary } => verify_catalog::run(&binary),
    };
    if let Err(error) = result {
        eprintln!("error: {error:#}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// Resolves a path relative to the repository root.
fn repo_path(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

fn read(path: &str) -> Result<String> {
    std::fs::read_to_string(repo_path(path)).with_context(|| format!("cannot read {path}"))
}

fn write(path: &str, text: &str) -> Result<()> {
    std::fs::write(repo_path(path), text).with_context(|| format!("cannot write {path}"))?;
    eprintln!("updated {path}");
    Ok(())
}
