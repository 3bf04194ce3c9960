//! `cachewright render`.

use std::path::{Path, PathBuf};

use cachewright_compile::silence::allow_lints;
use cachewright_compile::{Compiled, template_diagnostics};
use cachewright_diagnostic::output::{PrintOptions, human};
use cachewright_diff::output_dir::{file_changes, report};
use cachewright_files::LocalSecrets;
use cachewright_model::{Model, SecretSource};
use cachewright_platforms::{command_line, render_all, render_file};
use cachewright_render::{Artifact, Layout, RenderError, RenderOptions, output_dir};
use cachewright_scan::repository::{RenderedOutput, find_outputs};

use super::args::{AllowArgs, DEFAULT_SPEC, ExitArgs, FileAccessArgs};
use super::clock::today;
use super::exit::Exit;
use super::output::Output;

#[derive(Debug, clap::Args)]
pub(super) struct RenderArgs {
    /// The spec; `-` reads standard input
    #[arg(value_name = "SPEC", default_value = DEFAULT_SPEC, default_value_if("check", "true", None))]
    spec: Option<PathBuf>,

    /// Print only this file, by its path in the output folder: `sessions/cache-a1/redis.conf`
    #[arg(value_name = "FILE")]
    file: Option<String>,

    /// Write all files to this folder
    #[arg(short, long = "out", value_name = "DIR", conflicts_with = "file", value_parser = super::args::direct_path)]
    out: Option<PathBuf>,

    /// Write nothing: show what would change in DIR, and exit with 1 if anything would. Without DIR, check each output below
    /// this directory that git tracks or does not ignore
    #[arg(long, conflicts_with = "file")]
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
    if args.check && args.out.is_none() {
        return args.exit.adjust(check_all(args, output));
    }
    let spec = args.spec.as_deref().unwrap_or(DEFAULT_SPEC.as_ref());
    args.exit.adjust(render(spec, args.out.as_deref(), args.layout.into(), args, output))
}

fn check_all(args: &RenderArgs, output: &mut Output) -> Exit {
    let mut outputs = find_outputs(args.file_access.policy(), today());
    if let Some(only) = &args.spec {
        let only = only.canonicalize().ok();
        outputs.retain(|found| found.as_ref().is_ok_and(|found| found.spec.canonicalize().ok() == only));
    }
    if outputs.is_empty() {
        return output.usage_error(
            "found no rendered files to check: write them with `cachewright render SPEC -o DIR`",
        );
    }
    let exits = outputs.into_iter().map(|found| match found {
        Ok(RenderedOutput { spec, dir, layout }) => {
            let exit = render(&spec, Some(&dir), layout, args, output);
            if exit == Exit::Findings {
                let mut options = vec![format!("--out={}", dir.display())];
                if layout == Layout::Host {
                    options.push("--layout=host".to_owned());
                }
                // A commit chose the name, and it must not become an option.
                let spec = Path::new(".").join(spec);
                output.print(format!(
                    "  {}\n",
                    command_line("render", &spec, options.iter().map(String::as_str))
                ));
            }
            exit
        }
        Err(error) => output.usage_error(error),
    });
    exits.fold(Exit::Clean, Exit::most_severe)
}

fn render(spec: &Path, dir: Option<&Path>, layout: Layout, args: &RenderArgs, output: &mut Output) -> Exit {
    let mut compiled = args.file_access.compile_spec(spec);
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
    let options = RenderOptions { secrets, layout };
    let all_files = || render_all(&model, &options);
    let result = match (&args.file, dir) {
        (Some(path), _) => render_file(&model, &options, path).and_then(|file| match file {
            Some(file) => Ok(output.print_file(&file.bytes)),
            None => Ok(output.usage_error(report::unknown_file(path, &all_files()?))),
        }),
        (None, Some(dir)) if args.check => all_files().map(|files| check(dir, &model, &files, args, output)),
        (None, Some(dir)) => all_files().map(|files| write(dir, &model, &files, output)),
        (None, None) => {
            Ok(output.usage_error("pass `-o DIR` to write all files, or the path of one file to print it"))
        }
    };
    result.unwrap_or_else(|errors| print_errors(&errors, &compiled, output))
}

fn write(dir: &Path, model: &Model, files: &[Artifact], output: &mut Output) -> Exit {
    match output_dir::write(dir, model, files) {
        Ok(comparison) => {
            output.eprint(report::summary(dir, &comparison));
            Exit::Clean
        }
        Err(error) => output.usage_error(error),
    }
}

fn check(dir: &Path, model: &Model, files: &[Artifact], args: &RenderArgs, output: &mut Output) -> Exit {
    let mut comparison = match output_dir::compare(dir, model, files) {
        Ok(comparison) => comparison,
        Err(error) => return output.usage_error(error),
    };
    if args.out.is_none() && !args.with_secrets {
        // Git only records whether a file is executable. The other bits come from the umask of the checkout.
        comparison.wrong_mode.retain(|(file, mode)| (file.mode ^ mode) & 0o100 != 0);
    }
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
