//! `cachewright diff`.

use std::path::{Path, PathBuf};

use super::args::FileAccessArgs;
use super::exit::Exit;
use super::output::Output;
use crate::change::{Diff, diff};
use crate::files::ConfinedReader;
use crate::pipeline::clock::today;
use crate::pipeline::compare::{CompareError, RenderedSpec};
use crate::pipeline::{Compiled, compile};
use crate::report;
use crate::report::diff::{DiffFormat, DiffReport};

#[derive(Debug, clap::Args)]
pub(super) struct DiffArgs {
    /// The spec that the servers run on: a file, or one in a git revision (`main:shop.toml`)
    #[arg(value_name = "OLD")]
    old: PathBuf,

    /// The edited spec; `-` reads standard input
    #[arg(value_name = "NEW")]
    new: PathBuf,

    #[command(flatten)]
    changes: ChangesArgs,

    #[command(flatten)]
    file_access: FileAccessArgs,
}

/// How changes are reported.
#[derive(Debug, clap::Args)]
pub(super) struct ChangesArgs {
    /// How to print the changes
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: DiffFormat,

    /// Exit with 0 even if something changes, for jobs that only comment
    #[arg(long)]
    exit_zero: bool,
}

pub(super) fn run(args: &DiffArgs, output: &mut Output) -> Exit {
    let mut load = |path: &Path, render: fn(Compiled) -> Result<RenderedSpec, CompareError>| {
        let (reader, name) = ConfinedReader::for_revision_or_path(path, args.file_access.policy())
            .map_err(|error| output.usage_error(&error.to_string()))?;
        render(compile(&name, &reader, today())).map_err(|error| {
            let exit = print_error(error, output);
            output.eprint(format!("cannot compare {}\n", path.display()));
            exit
        })
    };
    let old = load(&args.old, RenderedSpec::ignoring_rules);
    match old.and_then(|old| Ok((old, load(&args.new, RenderedSpec::new)?))) {
        Ok((old, new)) => {
            print_diff(&diff(old.as_diff_side(), new.as_diff_side()), &new, &args.changes, output)
        }
        Err(exit) => exit,
    }
}

pub(super) fn print_diff(
    diff: &Diff<'_>,
    new: &RenderedSpec,
    args: &ChangesArgs,
    output: &mut Output,
) -> Exit {
    let report = DiffReport { diff, model: &new.model, sources: &new.sources };
    let text = report::diff::emit(&report, args.format, output.stdout_uses_color());
    match args.format {
        // `print` would escape the GitHub Actions commands (`::error`) that this format consists of.
        DiffFormat::Github => output.print_verbatim(text),
        _ => output.print(text),
    }
    if diff.is_empty() || args.exit_zero { Exit::Clean } else { Exit::Findings }
}

pub(super) fn print_error(error: CompareError, output: &mut Output) -> Exit {
    match error {
        CompareError::Usage(message) => output.usage_error(&message),
        CompareError::Render(compiled, errors) => {
            super::render::print_errors(&errors, &compiled, output).most_severe(Exit::Unchecked)
        }
        CompareError::InvalidSpec(compiled) => {
            output.print_diagnostics(&compiled);
            if compiled.unreadable { Exit::Usage } else { Exit::Unchecked }
        }
    }
}
