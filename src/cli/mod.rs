//! Parses arguments, prints results and chooses the exit code, with one file per command. The work itself is done by the
//! crates, and all printing goes through `output`.
//!
//! A new command also goes into `args.rs` and `help.rs`. A new output format needs a variant in `CheckFormat`, `DiffFormat`
//! and `LiveFormat`.

mod analyze;
mod apply;
mod args;
mod check;
pub(crate) mod clock;
mod completions;
mod credentials;
mod design;
mod diff;
mod drift;
mod exit;
mod explain;
mod given;
mod graph;
mod help;
mod import;
mod init;
mod learn;
mod logging;
mod man;
mod mcp;
mod output;
mod pager;
mod place;
mod progress;
mod render;
mod schema;
mod service_flags;
mod spec;
mod up;
mod upgrade;
mod url;

use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{ColorChoice, FromArgMatches};

use self::args::Cli;
use self::output::Output;

/// Runs the command that the process's arguments name.
pub fn run() -> ExitCode {
    let arguments: Vec<_> = std::env::args_os().collect();
    // Checked before parsing, because clap's errors quote the arguments.
    let has_password = credentials::any_has_password(&arguments);
    let arguments = args::with_default_spec(arguments);
    let matches = args::command().try_get_matches_from(&arguments);
    let lacks_spec = matches.as_ref().is_ok_and(args::lacks_spec);
    let parsed = matches.and_then(|matches| Cli::from_arg_matches(&matches));
    let mut output = Output::new(parsed.as_ref().map_or(ColorChoice::Auto, |cli| cli.color));

    // Our own messages go before clap's. clap also returns `--help` and `--version` as errors, for which `use_stderr`
    // is false.
    let exit = match parsed {
        _ if has_password => output.usage_error(credentials::PASSWORD_IN_URL),
        _ if lacks_spec => output.usage_error(args::NO_DEFAULT_SPEC),
        Ok(cli) => {
            logging::init(cli.verbose);
            dispatch(cli.command, &mut output)
        }
        Err(error)
            if error.use_stderr()
                && let Some(message) = args::suggest_alternative(&arguments) =>
        {
            output.usage_error(message)
        }
        Err(error)
            if error.kind() == ErrorKind::MissingRequiredArgument
                && args::from_took_deployment(&arguments) =>
        {
            output.usage_error(args::FROM_BEFORE_DEPLOYMENT)
        }
        // The message quotes arguments, which may be file names from a glob, so it needs escaping.
        Err(error) if error.use_stderr() => {
            output.eprint(error.to_string());
            exit::Exit::Usage
        }
        Err(help_or_version) => help_or_version.exit(),
    };
    output.finish(exit)
}

fn dispatch(command: args::CliCommand, output: &mut Output) -> exit::Exit {
    match command {
        args::CliCommand::Check(args) => check::run(&args, output),
        args::CliCommand::Import(args) => import::run(&args, output),
        args::CliCommand::Render(args) => render::run(&args, output),
        args::CliCommand::Plan(args) => apply::plan(&args, output),
        args::CliCommand::Apply(args) => apply::apply(&args, output),
        args::CliCommand::Failover(args) => apply::failover(&args, output),
        args::CliCommand::Restore(args) => apply::restore::run(&args, output),
        args::CliCommand::Up(args) => up::up(&args, output),
        args::CliCommand::Down(args) => up::down(&args, output),
        args::CliCommand::Drift(args) => drift::run(&args, output),
        args::CliCommand::Analyze(args) => analyze::run(&args, output),
        args::CliCommand::Graph(args) => graph::run(&args, output),
        args::CliCommand::Mcp(args) => mcp::run(&args, output),
        args::CliCommand::Diff(args) => diff::run(&args, output),
        args::CliCommand::Upgrade(args) => upgrade::run(&args, output),
        args::CliCommand::Explain(args) => explain::run(&args, output),
        args::CliCommand::Learn(args) => learn::run(&args, output),
        args::CliCommand::Place(args) => place::run(&args, output),
        args::CliCommand::Design(args) => design::run(&args, output),
        args::CliCommand::Init(args) => init::run(&args, output),
        args::CliCommand::Schema(args) => schema::run(&args, output),
        args::CliCommand::Completions(args) => completions::run(&args, output),
        args::CliCommand::Man(args) => man::run(&args, output),
    }
}
