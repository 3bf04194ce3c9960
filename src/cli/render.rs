//! `cachewright render`.

use std::path::{Path, PathBuf};

use cachewright_deploy::output::{file_changes, report};
use cachewright_diagnostic::output::{PrintOptions, human};
use cachewright_lint::silence::allow_lints;
use cachewright_lint::{Compiled, template_diagnostics};
use cachewright_model::{Model, SecretSource};
use cachewright_platforms::{render_all, render_file};
use cachewright_render::{Artifact, Layout, RenderError, RenderOptions, tree};
use cachewright_scan::files::LocalSecrets;

use super::args::{AllowArgs, DEFAULT_SPEC, ExitArgs, FileAccessArgs};
use super::exit::Exit;
use super::output::Output;

#[derive(Debug, clap::Args)]
pub(super) struct RenderArgs {
    /// The spec; `-` reads standard input
    #[arg(value_name = "SPEC", default_value = DEFAULT_SPEC)]
    spec: PathBuf,

    /// Print only this file, by its path in the output folder: `sessions/cache-a1/redis.conf`
    #[arg(value_name = "FILE")]
    file: Option<String>,

    /// Write all files to this folder
    #[arg(short, long = "out", value_name = "DIR", conflicts_with = "file", value_parser = super::args::direct_path)]
    out: Option<PathBuf>,

    /// Write nothing: show what would change in DIR, and exit with 1 if anything would
    #[arg(long, requires = "out")]
    check: bool,

    /// How to arrange the files: as DEPLOYMENT/NODE/FILE, or as HOST/DEPLOYMENT/NODE/FILE, with one folder for each host
    #[arg(long, value_name = "LAYOUT", default_value = "deployment")]
    layout: LayoutArg,

    /// Include the secrets, in files with mode 0600; otherwise `start.sh` adds them on the hosts. Users' passwords become
    /// SHA-256 hashes without salt, which protect only long random passwords: see `cachewright explain secrets`
    #[arg(long)]
    with_secrets: bool,

    #[command(flatten)]
    exit: ExitArgs,

    #[command(flatten)]
    allow: AllowArgs,

    #[command(flatten)]
    file_access: FileAccessArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum LayoutArg {
    Deployment,
    Host,
}

impl From<LayoutArg> for Layout {
    fn from(layout: LayoutArg) -> Self {
        match layout {
            LayoutArg::Deployment => Layout::Deployment,
            LayoutArg::Host => Layout::Host,
        }
    }
}

pub(super) fn run(args: &RenderArgs, output: &mut Output) -> Exit {
    let mut compiled = args.file_access.compile_spec(&args.spec);
    allow_lints(&mut compiled, &args.allow.rules);
    output.print_diagnostics(&compiled);
    if compiled.diagnostics.has_errors() {
        return Exit::Usage;
    }
    let Some(model) = compiled.take_checked_model() else { return Exit::Usage };
    let secrets = match args.with_secrets.then(LocalSecrets::read).transpose() {
        Ok(secrets) => secrets,
        Err(error) => return output.usage_error(&error),
    };
    let secrets = secrets.as_ref().map(|secrets| secrets as &dyn SecretSource);
    let options = RenderOptions { secrets, layout: args.layout.into() };
    let all_files = || render_all(&model, &options);
    let result = match (&args.file, &args.out) {
        (Some(path), _) => render_file(&model, &options, path).and_then(|file| match file {
            Some(file) => Ok(output.print_file(&file.bytes)),
            None => Ok(output.usage_error(report::unknown_file(path, &all_files()?))),
        }),
        (None, Some(dir)) if args.check => {
            all_files().map(|files| args.exit.adjust(check(dir, &model, &files, output)))
        }
        (None, Some(dir)) => all_files().map(|files| write(dir, &model, &files, output)),
        (None, None) => {
            Ok(output.usage_error("pass `-o DIR` to write all files, or the path of one file to print it"))
        }
    };
    result.unwrap_or_else(|errors| print_errors(&errors, &compiled, output))
}

fn write(dir: &Path, model: &Model, files: &[Artifact], output: &mut Output) -> Exit {
    match tree::write(dir, model, files) {
        Ok(comparison) => {
            output.eprint(report::summary(dir, &comparison));
            Exit::Clean
        }
        Err(error) => output.usage_error(error),
    }
}

fn check(dir: &Path, model: &Model, files: &[Artifact], output: &mut Output) -> Exit {
    let comparison = match tree::compare(dir, model, files) {
        Ok(comparison) => comparison,
        Err(error) => return output.usage_error(error),
    };
    let changes = file_changes(&comparison, model);
    output.print(report::pending_changes(dir, &comparison, &changes, output.stdout_uses_color()));
    output.eprint(report::hazard_warnings(dir, &comparison));
    if changes.is_empty() && !comparison.manifest_changed { Exit::Clean } else { Exit::Findings }
}

/// Prints errors in custom templates as diagnostics, and other errors with the path of their file.
pub(super) fn print_errors(errors: &[RenderError], compiled: &Compiled, output: &mut Output) -> Exit {
    let diagnostics = template_diagnostics(errors);
    let options = PrintOptions { color: output.stderr_uses_color() };
    output.eprint(human::render(&diagnostics, &compiled.sources, &options));
    for error in errors.iter().filter(|error| error.diagnostic().is_none()) {
        output.eprint(format!("error: {error}\n"));
    }
    Exit::Usage
}
