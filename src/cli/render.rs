//! `cachewright render`: prints one file of a spec, writes all files to a directory, or updates or checks the output
//! directories that a repository already has.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cachewright_compile::silence::allow_lints;
use cachewright_compile::{Compiled, template_diagnostics};
use cachewright_diagnostic::output::human;
use cachewright_diff::output_dir::{file_changes, report};
use cachewright_model::spec::command_line;
use cachewright_model::{Checked, Model, SecretSource};
use cachewright_platforms::{RenderedDir, next_steps, render_all, render_file};
use cachewright_render::{Artifact, Layout, RenderError, RenderOptions, output_dir};
use cachewright_scan::repository::{RenderedOutput, find_outputs};

use super::args::{AllowArgs, DEFAULT_SPEC, ExitArgs, FileAccessArgs, NO_DEFAULT_SPEC};
use super::clock::today;
use super::exit::Exit;
use super::output::Output;
use super::spec::read_secrets;

/// The bit of a file's mode that git records.
const OWNER_EXECUTE: u32 = 0o100;

#[derive(Debug, clap::Args)]
pub(super) struct RenderArgs {
    /// The spec; `-` reads standard input. Default: cachewright.toml if FILE or `--out` is given, and otherwise every
    /// spec that already has an output directory
    #[arg(value_name = "SPEC")]
    spec: Option<PathBuf>,

    /// Print only this file, by its path in the output directory, `sessions/cache-a1/redis.conf`, or by the end of that path
    #[arg(value_name = "FILE")]
    file: Option<String>,

    /// Write all files to this directory. Default: update the existing output directories below the current directory,
    /// except those that git ignores and does not track
    #[arg(short, long = "out", value_name = "DIR", conflicts_with = "file", value_parser = super::args::direct_path)]
    out: Option<PathBuf>,

    /// Write nothing: show what would change, and exit with 1 if anything would
    #[arg(long, conflicts_with = "file")]
    check: bool,

    /// How to arrange the files: as DEPLOYMENT/NODE/FILE, or as HOST/DEPLOYMENT/NODE/FILE, with one directory for each host
    #[arg(long, value_name = "LAYOUT", default_value = "deployment")]
    layout: LayoutArg,

    /// Include the secrets, in files with mode 0600; otherwise `start.sh` or your own tool adds them. Users' passwords become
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
    let target = match (&args.file, &args.out) {
        (Some(path), _) => Target::File(path),
        (None, Some(dir)) => Target::Dir(dir),
        (None, None) => return args.exit.adjust(render_existing_outputs(args, output)),
    };
    let spec = args.spec.as_deref().unwrap_or(DEFAULT_SPEC.as_ref());
    if args.spec.is_none() && !spec.exists() {
        return output.usage_error(NO_DEFAULT_SPEC);
    }
    args.exit.adjust(render(spec, target, args.layout.into(), args, output))
}

/// What to render.
#[derive(Clone, Copy)]
enum Target<'a> {
    /// One file, by its path in the output directory.
    File(&'a str),
    /// All files, into this directory.
    Dir(&'a Path),
}

/// Updates or checks the directories that earlier runs have written.
fn render_existing_outputs(args: &RenderArgs, output: &mut Output) -> Exit {
    if args.with_secrets && !args.check {
        // Git does not ignore the directories that we would find, so the next commit would publish the secrets.
        return output.usage_error("`--with-secrets` needs `-o DIR`, or the path of one file to print");
    }
    let mut outputs = find_outputs(args.file_access.policy(), today());
    if let Some(spec) = &args.spec {
        let wanted = spec.canonicalize().ok();
        outputs.retain(|found| found.as_ref().is_ok_and(|found| found.spec.canonicalize().ok() == wanted));
    }
    if outputs.is_empty() {
        return report_no_outputs(args, output);
    }
    let mut exit = Exit::Clean;
    for found in outputs {
        exit = exit.most_severe(match found {
            Ok(found) => render_existing_output(&found, args, output),
            Err(error) => output.usage_error(error),
        });
    }
    exit
}

fn report_no_outputs(args: &RenderArgs, output: &mut Output) -> Exit {
    let Some(spec) = &args.spec else {
        return output.usage_error(
            "found no rendered files below this directory: write them with `cachewright render SPEC -o DIR`",
        );
    };
    // The search leaves out a spec that is missing or broken, so its errors may be the reason.
    let compiled = args.file_access.compile_spec(spec);
    if compiled.diagnostics.has_errors() {
        output.print_diagnostics(&compiled);
        return Exit::Usage;
    }
    output.usage_error(format!(
        "found no rendered files of {} below this directory: write them with `{}`",
        spec.display(),
        command_line("render", spec, ["-o", "out"])
    ))
}

/// If `--check` finds the directory out of date, this also prints the command that updates it.
fn render_existing_output(found: &RenderedOutput, args: &RenderArgs, output: &mut Output) -> Exit {
    let RenderedOutput { spec, dir, layout } = found;
    let exit = render(spec, Target::Dir(dir), *layout, args, output);
    if exit == Exit::Findings {
        let mut options = vec![format!("--out={}", dir.display())];
        if *layout == Layout::Host {
            options.push("--layout=host".to_owned());
        }
        // The file name comes from the repository, so it is untrusted. `./` keeps it from being read as an option.
        let spec = Path::new(".").join(spec);
        output.print(format!("  {}\n", command_line("render", &spec, options.iter().map(String::as_str))));
    }
    exit
}

/// Compiles and renders one spec. It then prints the one file, or compares or writes the directory.
fn render(spec: &Path, target: Target<'_>, layout: Layout, args: &RenderArgs, output: &mut Output) -> Exit {
    let mut compiled = args.file_access.compile_spec(spec);
    allow_lints(&mut compiled, &args.allow.rules(output));
    output.print_diagnostics(&compiled);
    if compiled.diagnostics.has_errors() {
        return Exit::Usage;
    }
    let Some(model) = compiled.take_checked_model() else { return Exit::Usage };

    let secrets = match args.with_secrets.then(|| read_secrets(output)).transpose() {
        Ok(secrets) => secrets,
        Err(error) => return output.usage_error(&error),
    };
    let secrets = secrets.as_ref().map(|secrets| secrets as &dyn SecretSource);
    let options = RenderOptions { secrets, layout };

    let all_files = || render_all(&model, &options);
    let result = match target {
        Target::File(path) => print_one_file(path, &model, &options, output),
        Target::Dir(dir) if args.check => all_files().map(|files| check(dir, &model, &files, args, output)),
        Target::Dir(dir) => all_files()
            .map(|files| write(&RenderedDir { model: &model, spec, dir, files: &files }, args, output)),
    };
    result.unwrap_or_else(|errors| print_errors(&errors, &compiled, output))
}

/// Prints the file at `path`, or else the only one whose path ends with it.
fn print_one_file(
    path: &str,
    model: &Checked<Model>,
    options: &RenderOptions<'_>,
    output: &mut Output,
) -> Result<Exit, Vec<RenderError>> {
    // The search needs no secrets, and those of other deployments may be missing.
    let without_secrets = RenderOptions { secrets: None, ..*options };
    let mut full_path = path.to_owned();
    if render_file(model, &without_secrets, path)?.is_none() {
        let files = render_all(model, &without_secrets)?;
        let matches: Vec<&str> = files
            .iter()
            .map(|file| file.path.as_str())
            .filter(|file| Path::new(file).ends_with(path))
            .collect();
        match matches[..] {
            [] => return Ok(output.usage_error(report::unknown_file(path, &files))),
            [only] => only.clone_into(&mut full_path),
            _ => return Ok(output.usage_error(report::ambiguous_file(path, &matches))),
        }
    }
    let file = render_file(model, options, &full_path)?.expect("secrets do not change which files there are");
    Ok(output.print_file(&file.bytes))
}

fn write(rendered: &RenderedDir<'_>, args: &RenderArgs, output: &mut Output) -> Exit {
    let RenderedDir { model, dir, files, .. } = *rendered;
    if let Some(path) = tracked_secret_file(dir, files) {
        return output.usage_error(format!(
            "git tracks {}, so the next commit would have its secrets: render `--with-secrets` into another directory",
            path.display()
        ));
    }
    match output_dir::write(dir, model, files) {
        Ok(comparison) => {
            output.eprint(report::summary(dir, &comparison));
            // Without `--out`, this only updates what a team already uses.
            if args.out.is_some() {
                output.eprint(next_steps(rendered));
            }
            Exit::Clean
        }
        Err(error) => output.usage_error(error),
    }
}

/// The output's .gitignore does not protect a file that is in git already, as after a run without secrets.
fn tracked_secret_file(dir: &Path, files: &[Artifact]) -> Option<PathBuf> {
    let mut with_secrets = files.iter().filter(|file| file.has_secrets()).peekable();
    with_secrets.peek()?;
    let real_dir = dir.canonicalize().ok()?;
    let tracked: BTreeSet<PathBuf> = cachewright_files::tracked_files(&real_dir).into_iter().collect();
    with_secrets.find(|file| tracked.contains(&real_dir.join(&file.path))).map(|file| dir.join(&file.path))
}

/// Prints how the directory differs from `files`, and writes nothing.
fn check(dir: &Path, model: &Model, files: &[Artifact], args: &RenderArgs, output: &mut Output) -> Exit {
    let mut comparison = match output_dir::compare(dir, model, files) {
        Ok(comparison) => comparison,
        Err(error) => return output.usage_error(error),
    };
    if args.out.is_none() && !args.with_secrets {
        // Without `--out`, the directory was found in the repository, so it may come from a checkout.
        // Git only records whether a file is executable. The other bits come from the umask of the checkout.
        comparison.wrong_mode.retain(|(file, mode)| (file.mode ^ mode) & OWNER_EXECUTE != 0);
    }
    let changes = file_changes(&comparison, model);
    output.print(report::pending_changes(dir, &comparison, &changes, output.stdout_uses_color()));
    output.eprint(report::hazard_warnings(dir, &comparison));
    if changes.is_empty() && !comparison.manifest_changed { Exit::Clean } else { Exit::Findings }
}

/// Prints errors in custom templates as diagnostics, and other errors with the path of their file.
pub(super) fn print_errors(errors: &[RenderError], compiled: &Compiled, output: &mut Output) -> Exit {
    let diagnostics = template_diagnostics(errors);
    let options = output.stderr_human_options();
    output.eprint(human::render(&diagnostics, &compiled.sources, &options));
    for error in errors.iter().filter(|error| error.diagnostic().is_none()) {
        output.eprint(format!("error: {error}\n"));
    }
    Exit::Usage
}
