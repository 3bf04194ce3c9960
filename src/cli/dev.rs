//! `cachewright dev`: tools for developers of cachewright. They are not in the help.

use std::fs;
use std::path::PathBuf;

use super::exit::Exit;
use super::files::{reason, write_whole};
use super::learn::summary;
use super::output::Output;
use crate::learn::{Schemas, learn_program, verify};

/// Tools for work on cachewright itself.
#[derive(Debug, clap::Subcommand)]
pub(super) enum DevCommand {
    /// Compare the data under schemas/ with a server's program, and print every disagreement
    VerifyCatalog(VerifyCatalogArgs),
    /// Write what a server's program shows of a new release into the data under schemas/
    UpdateCatalog(UpdateCatalogArgs),
}

#[derive(Debug, clap::Args)]
pub(super) struct UpdateCatalogArgs {
    /// The server's program
    #[arg(value_name = "PROGRAM")]
    program: PathBuf,

    /// The folder with the data
    #[arg(long, value_name = "DIR", default_value = "schemas")]
    schemas: PathBuf,
}

#[derive(Debug, clap::Args)]
pub(super) struct VerifyCatalogArgs {
    /// The program of a Redis, a Valkey or a memcached. It is started on loopback
    #[arg(value_name = "PROGRAM")]
    program: PathBuf,
}

pub(super) fn run(command: &DevCommand, output: &mut Output) -> Exit {
    match command {
        DevCommand::VerifyCatalog(args) => verify_catalog(args, output),
        DevCommand::UpdateCatalog(args) => update_catalog(args, output),
    }
}

fn verify_catalog(args: &VerifyCatalogArgs, output: &mut Output) -> Exit {
    match verify(&args.program) {
        Err(failure) => {
            output.err(format!("error: {}: {failure}\n", args.program.display()));
            Exit::Unchecked
        }
        Ok(report) => {
            for found in &report.disagreements {
                output.out(format!("{found}\n"));
            }
            output.err(format!("{}\n", report.summary()));
            if report.disagreements.is_empty() { Exit::Clean } else { Exit::Diagnostics }
        }
    }
}

fn update_catalog(args: &UpdateCatalogArgs, output: &mut Output) -> Exit {
    let learned = match learn_program(&args.program, &[], None) {
        Ok((learned, _)) => learned,
        Err(failure) => {
            output.err(format!("error: {}: {failure}\n", args.program.display()));
            return Exit::Unchecked;
        }
    };
    let path = |name: &str| args.schemas.join(name);
    let read = |name: &str| {
        fs::read_to_string(path(name))
            .map_err(|error| format!("cannot read {}: {}", path(name).display(), reason(&error)))
    };
    let update = || {
        let mut schemas = Schemas {
            directives: read("directives.toml")?,
            commands: read("commands.toml")?,
            versions: read("versions.toml")?,
        };
        schemas.update(&learned);
        write_whole(&path("directives.toml"), schemas.directives.as_bytes(), 0o644)?;
        write_whole(&path("commands.toml"), schemas.commands.as_bytes(), 0o644)?;
        write_whole(&path("versions.toml"), schemas.versions.as_bytes(), 0o644)
    };
    match update() {
        Ok(()) => {
            output.err(format!("{}\n", summary(&learned)));
            Exit::Clean
        }
        Err(why) => output.usage(&why),
    }
}
