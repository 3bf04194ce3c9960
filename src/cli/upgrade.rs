//! `cachewright upgrade`: the diff between a spec and the same spec with another version. A configuration file is first
//! converted to a spec, as `import` would do.

use std::path::PathBuf;

use super::args::FileAccessArgs;
use super::diff::{ChangesArgs, print_diff, print_error};
use super::exit::Exit;
use super::output::Output;
use crate::files::is_stdin;
use crate::pipeline::clock::today;
use crate::pipeline::compare::{CompareError, UpgradeRequest};
use crate::pipeline::input::{Input, save_edits};
use crate::servers::catalog::{Engine, Release, VersionRange};

#[derive(Debug, clap::Args)]
pub(super) struct UpgradeArgs {
    /// The spec, or the configuration file of a server (redis.conf); `-` reads standard input
    #[arg(value_name = "FILE")]
    spec: PathBuf,

    /// The deployments to upgrade (`sessions`, `sentinels-main`). Default: all that have such a version
    #[arg(value_name = "DEPLOYMENT")]
    deployments: Vec<String>,

    /// The new version: `8.12`, `8.10.2`, or `valkey-9.1` to change the product as well
    #[arg(long, value_name = "VERSION", value_parser = Release::parse_parts)]
    to: (Option<Engine>, VersionRange),

    /// The version that the server of a configuration file runs now, such as 7.2 or valkey-8.1
    #[arg(long = "version", value_name = "VERSION", conflicts_with = "write")]
    release: Option<Release>,

    /// Also edit the spec: the versions, and the settings that have another name or no longer exist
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

fn try_run(args: &UpgradeArgs, output: &mut Output) -> Result<Exit, CompareError> {
    let mut input = read_input(args).map_err(CompareError::Usage)?;
    let request = UpgradeRequest { from: args.release, to: args.to, deployments: &args.deployments };
    let mut preview = request.preview(&mut input, today())?;
    let diagnostics = std::mem::take(&mut preview.diagnostics);
    let mut diff = preview.diff(&input);
    diff.diagnostics = diagnostics;
    let exit = print_diff(&diff, &preview.new, &args.changes, output);
    if args.write {
        save_edits(&input.reader, &preview.edited_files).map_err(CompareError::Usage)?;
        for file in preview.edited_files.values() {
            let is_layer = file.name != args.spec.to_string_lossy();
            let reminder = if is_layer { "; check all other specs that extend it" } else { "" };
            output.eprint(format!("wrote {}{reminder}\n", file.name));
        }
    }
    Ok(exit)
}

/// Reads the input, and rejects options that do not apply to its kind.
fn read_input(args: &UpgradeArgs) -> Result<Input, String> {
    if args.write && is_stdin(&args.spec) {
        return Err("`--write` cannot change standard input: pass the path of the spec".to_owned());
    }
    let input = Input::detect(&args.spec, args.file_access.policy())?;
    let is_spec = input.stack.servers.is_empty();
    if is_spec && args.release.is_some() {
        return Err("`--version` is for configuration files: a spec has its versions".to_owned());
    }
    if !is_spec && args.write {
        return Err("`--write` only edits specs".to_owned());
    }
    if args.release.is_none() && input.stack.servers.iter().any(|server| server.release.is_none()) {
        return Err("which version runs now? Add it, for example `--version 7.2`".to_owned());
    }
    Ok(input)
}
