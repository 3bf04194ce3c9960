//! `cachewright upgrade`: the diff between an input and the same input with another version.

use std::path::{Path, PathBuf};

use cachewright_compile::save_edits;
use cachewright_diff::Diff;
use cachewright_diff::sides::{CompareError, UpgradeRequest};
use cachewright_files::is_stdin;
use cachewright_scan::input::Input;
use cachewright_servers::catalog::{Engine, Release, VersionRange};

use super::args::{DEFAULT_SPEC, FileAccessArgs};
use super::diff::{ChangesArgs, print_error, print_report};
use super::exit::Exit;
use super::output::Output;
use crate::cli::clock::today;

#[derive(Debug, clap::Args)]
pub(super) struct UpgradeArgs {
    /// A spec, redis.conf, Compose file or manifest; `-` reads standard input
    #[arg(value_name = "FILE", default_value = DEFAULT_SPEC)]
    spec: PathBuf,

    /// The deployments or servers to upgrade (`sessions`, `sentinels-main`). Default: all that can run the version in
    /// `--to`
    #[arg(value_name = "DEPLOYMENT")]
    deployments: Vec<String>,

    /// The new version: `8.12`, `8.10.2`, or `valkey-9.1` to change the product as well
    #[arg(long, value_name = "VERSION", value_parser = Release::parse_parts)]
    to: (Option<Engine>, VersionRange),

    /// The version that the server of a configuration file runs now, such as 7.2 or valkey-8.1
    #[arg(long = "version", value_name = "VERSION", conflicts_with = "write")]
    release: Option<Release>,

    /// Also edit the file. In a spec, change the versions, and the settings that were renamed or removed; layers that
    /// other specs share stay as they are. In other files, change the image tags
    #[arg(long)]
    write: bool,

    #[command(flatten)]
    changes: ChangesArgs,

    #[command(flatten)]
    file_access: FileAccessArgs,
}

pub(super) fn run(args: &UpgradeArgs, output: &mut Output) -> Exit {
    try_run(args, output).unwrap_or_else(|error| print_error(error, output))
}

/// Upgrades the input in memory and prints the diff. With `--write`, it then saves the edited files.
fn try_run(args: &UpgradeArgs, output: &mut Output) -> Result<Exit, CompareError> {
    let input = match read_input(args) {
        Ok(input) => input,
        Err(error) => return Ok(output.usage_error(error)),
    };
    let request = UpgradeRequest { from: args.release, to: args.to, deployments: &args.deployments };
    // `edited_files` is an error if the edit cannot be saved. That only matters with `--write`, and after the diff is
    // printed.
    let (exit, edited_files) = if input.is_spec() {
        let mut preview = request.preview(&input, today())?;
        // The diff also shows what `check` reports only after the upgrade.
        let diagnostics = std::mem::take(&mut preview.diagnostics);
        let diff = Diff { diagnostics, ..preview.diff() };
        // There is no old side if the spec already has the requested version.
        let report = preview.new.report(preview.old.as_ref().unwrap_or(&preview.new), diff);
        let exit = print_report(report, &args.changes, output);
        // `into_own_files` refuses to edit a layer that another spec reads too.
        let edited_files =
            if args.write { preview.into_own_files(&input, today()) } else { Ok(preview.edited_files) };
        (exit, edited_files)
    } else {
        // In other files, such as a Compose file, an upgrade changes only the image tags.
        let comparison = request.preview_stack(&input.stack, today())?;
        let exit = print_report(comparison.report(), &args.changes, output);
        (exit, comparison.retagged_files())
    };

    if args.write {
        let edited_files = edited_files.map_err(CompareError::Upgrade)?;
        if let Err(error) = save_edits(&input.file.reader, &edited_files) {
            return Ok(output.usage_error(error));
        }
        for (path, file) in &edited_files {
            output.eprint(format!("wrote {}\n", file.name));
            if input.is_spec() {
                warn_of_other_specs(&input, path, output);
            }
        }
    }
    Ok(exit)
}

/// Warns of each other spec that extends the edited file at `path`.
fn warn_of_other_specs(input: &Input, path: &Path, output: &mut Output) {
    for other in input.other_specs_reading(path, today()) {
        output.eprint(format!(
            "warning: {} extends the edited file, so its servers may change too: check with `cachewright diff`\n",
            other.display()
        ));
    }
}

/// Reads the input, and rejects options that do not apply to its kind.
fn read_input(args: &UpgradeArgs) -> anyhow::Result<Input> {
    if args.write && is_stdin(&args.spec) {
        anyhow::bail!("`--write` cannot change standard input: pass the path of the spec");
    }
    let input = Input::detect(&args.spec, args.file_access.policy())?;
    if input.is_spec() && args.release.is_some() {
        anyhow::bail!(
            "`--version` is only for configuration files, because a spec declares its current versions: remove it, and give the new version with `--to`"
        );
    }
    Ok(input)
}
