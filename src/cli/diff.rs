//! `cachewright diff`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use cachewright_deploy::diff::report::{DiffFormat, DiffReport};
use cachewright_deploy::diff::sides::{CompareError, RenderedSpec, StackComparison};
use cachewright_deploy::diff::{Diff, report};
use cachewright_deploy::{diff, plan};
use cachewright_diagnostic::Level;
use cachewright_scan::existing::Fleet;
use cachewright_scan::input::Input;
use cachewright_servers::catalog::Release;

use super::args::{DEFAULT_SPEC, ExitArgs, FileAccessArgs};
use super::exit::Exit;
use super::output::Output;
use crate::cli::clock::today;

#[derive(Debug, clap::Args)]
pub(super) struct DiffArgs {
    /// What the servers run on: a spec, redis.conf, Compose file or manifest, also in a git revision (`main:shop.toml`)
    #[arg(value_name = "OLD", default_value = "HEAD:./cachewright.toml")]
    old: PathBuf,

    /// The edited file; `-` reads standard input
    #[arg(value_name = "NEW", default_value = DEFAULT_SPEC)]
    new: PathBuf,

    /// The version of servers whose files do not state it, such as 7.2 or valkey-8.1
    #[arg(long = "version", value_name = "VERSION")]
    release: Option<Release>,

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

    #[command(flatten)]
    exit: ExitArgs,
}

pub(super) fn run(args: &DiffArgs, output: &mut Output) -> Exit {
    try_run(args, output).unwrap_or_else(|error| print_error(error, output))
}

fn try_run(args: &DiffArgs, output: &mut Output) -> Result<Exit, CompareError> {
    let read = |path| Input::detect_in_revision(path, args.file_access.policy()).map_err(CompareError::Input);
    let (old, new) = (read(&args.old)?, read(&args.new)?);
    if !old.is_spec() && !new.is_spec() {
        let comparison = StackComparison::new(old.stack, new.stack, args.release, today())?;
        return Ok(print_comparison(&comparison, &args.changes, output));
    }
    if old.is_spec() != new.is_spec() {
        let message = "only one of the inputs is a spec: convert the other with `cachewright import`";
        return Ok(output.usage_error(message));
    }
    let new = new.compile(today());
    let errors = new.diagnostics.iter().filter(|finding| finding.level == Level::Error);
    let errors: BTreeSet<&str> = errors.map(|error| error.rule.name).collect();
    let sides = (RenderedSpec::ignoring_rules(old.compile(today())), RenderedSpec::new(new));
    let (error, path) = match sides {
        (Ok(old), Ok(new)) => {
            // The edit is still compared: its risks matter most when a rule objects to it.
            for rule in errors {
                let path = args.new.display();
                output.eprint(format!(
                    "warning: `check` reports {rule}, so `render` and `apply` refuse {path}\n"
                ));
            }
            return Ok(print_diff(
                &diff::diff(old.as_diff_side(), new.as_diff_side()),
                &old,
                &new,
                &args.changes,
                output,
            ));
        }
        (Err(error), _) => (error, &args.old),
        (_, Err(error)) => (error, &args.new),
    };
    let exit = print_error(error, output);
    output.eprint(format!("cannot compare {}\n", path.display()));
    Ok(exit)
}

pub(super) fn print_diff(
    diff: &Diff<'_>,
    old: &RenderedSpec,
    new: &RenderedSpec,
    args: &ChangesArgs,
    output: &mut Output,
) -> Exit {
    print_report(
        &DiffReport {
            diff,
            steps: &plan::for_diff(&old.model, &new.model, diff),
            model: &new.model,
            sources: &new.sources,
            default_span: new.model.span,
        },
        args,
        output,
    )
}

pub(super) fn print_comparison(
    comparison: &StackComparison,
    args: &ChangesArgs,
    output: &mut Output,
) -> Exit {
    let Fleet { stack, model, .. } = &comparison.new;
    let servers = stack.servers.iter().map(|server| server.declaration.span);
    let default_span =
        servers.chain(stack.caches.iter().map(|cache| cache.name.span)).next().unwrap_or(model.span);
    print_report(
        &DiffReport { diff: &comparison.diff(), steps: &[], model, sources: &stack.sources, default_span },
        args,
        output,
    )
}

fn print_report(report: &DiffReport<'_>, args: &ChangesArgs, output: &mut Output) -> Exit {
    let text = report::emit(report, args.format, output.human_options());
    match args.format {
        // `print` would escape the GitHub Actions commands (`::error`) that this format consists of.
        DiffFormat::Github => output.print_verbatim(text),
        _ => output.print(text),
    }
    if report.diff.is_partial() {
        Exit::Unchecked
    } else if report.diff.is_empty() {
        Exit::Clean
    } else {
        args.exit.adjust(Exit::Findings)
    }
}

pub(super) fn print_error(error: CompareError, output: &mut Output) -> Exit {
    match error {
        CompareError::Input(error) => output.usage_error(error),
        CompareError::Fleet(error) => output.usage_error(error),
        CompareError::Upgrade(error) => output.usage_error(error),
        CompareError::Render(compiled, errors) => super::render::print_errors(&errors, &compiled, output),
        CompareError::DoesNotStart(checked) => {
            output.print_diagnostics(&checked);
            output.eprint("cannot plan the upgrade: the server does not start with this configuration on its current version\n");
            Exit::Usage
        }
        CompareError::InvalidSpec(compiled) => {
            output.print_diagnostics(&compiled);
            Exit::Usage
        }
    }
}
