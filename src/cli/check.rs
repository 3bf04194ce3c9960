//! `cachewright check`.

use std::borrow::Cow;
use std::path::PathBuf;

use super::args::FileAccessArgs;
use super::exit::Exit;
use super::output::Output;
use crate::diagnostic::{Level, Redaction, Span};
use crate::files::{ConfinedReader, is_stdin};
use crate::pipeline::Compiled;
use crate::pipeline::clock::today;
use crate::pipeline::fix::{FixOutcome, FixedDiagnostics, apply_fixes};
use crate::pipeline::input::{Input, check_command, save_edits};
use crate::pipeline::layers::{SplitInputs, split_layers};
use crate::report::ci::{self, CiFormat, Suite};
use crate::report::json::CheckReport;
use crate::report::{self, PrintOptions};
use crate::servers::catalog::Release;

#[derive(Debug, clap::Args)]
pub(super) struct CheckArgs {
    /// Specs, or configuration files of servers (redis.conf); `-` reads standard input
    #[arg(required_unless_present_any = ["list_rules", "argv"], value_name = "FILE")]
    specs: Vec<PathBuf>,

    /// Also check the options on a server's command line, such as 'redis-server --maxmemory 1gb'. Can be repeated
    #[arg(long, value_name = "COMMAND")]
    argv: Vec<String>,

    /// The version of the servers whose configuration files are checked, such as 8.2 or valkey-9.0. Default: the newest
    /// one that starts with the file
    #[arg(long = "version", value_name = "VERSION")]
    release: Option<Release>,

    /// Apply all fixes that are certain, to the specs and the layers that they extend, and report what is left
    #[arg(long)]
    fix: bool,

    /// List all rules with their groups and levels, and check nothing
    #[arg(long, conflicts_with_all = ["specs", "deny", "format", "fix"])]
    list_rules: bool,

    /// How to print findings
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: CheckFormat,

    /// Also exit with 1 if there are only warnings
    #[arg(long, value_name = "WHAT", value_parser = ["warnings"])]
    deny: Option<String>,

    #[command(flatten)]
    file_access: FileAccessArgs,
}

/// How findings are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum CheckFormat {
    /// For people
    Human,
    /// For programs: see docs/json.md
    Json,
    /// JUnit XML: a spec is a suite and a finding a case
    Junit,
    /// Annotations for GitHub workflows, at the lines of the spec
    Github,
    /// SARIF 2.1.0, for code scanning
    Sarif,
}

pub(super) fn run(args: &CheckArgs, output: &mut Output) -> Exit {
    if args.list_rules {
        let text = crate::report::rules::rule_table().render(output.terminal_width());
        output.print(text);
        return Exit::Clean;
    }
    if args.fix && args.specs.iter().any(|path| is_stdin(path)) {
        return output.usage_error("`--fix` cannot change standard input: pass the path of the spec");
    }
    let policy = args.file_access.policy();
    let mut results = Vec::new();
    for path in &args.specs {
        let input = match Input::detect(path, policy) {
            Ok(input) => input,
            Err(error) => return output.usage_error(&error),
        };
        results.extend(input.check(args.release, today()));
    }
    for command in &args.argv {
        results.push(("command line".into(), check_command(command, policy, args.release, today())));
    }
    if args.fix && results.iter().any(|(_, compiled)| compiled.version_note.is_some()) {
        return output.usage_error("`--fix` only changes specs");
    }
    let reader = ConfinedReader::for_inputs(&args.specs, policy);
    let SplitInputs { specs, compiled, layers } = split_layers(results, &reader);
    let outcome = if args.fix {
        match fix_and_save(&specs, compiled, &reader, output) {
            Ok(outcome) => outcome,
            Err(exit) => return exit,
        }
    } else {
        FixOutcome { compiled, ..FixOutcome::default() }
    };
    let deny = args.deny.is_some();
    let secrets: Vec<Vec<Span>> = outcome.compiled.iter().map(Compiled::secret_spans).collect();
    let reports: Vec<CheckReport<'_>> = outcome.compiled.iter().zip(&secrets).map(spec_report).collect();
    let names: Vec<Cow<'_, str>> = specs.iter().map(|path| path.to_string_lossy()).collect();
    let render_ci = |format| {
        let suites = names.iter().zip(&reports).map(|(name, report)| Suite::from_report(name, report));
        ci::render(format, "check", None, suites, |_, level| is_failing_level(level, deny))
    };
    match args.format {
        CheckFormat::Human => {
            for (name, (compiled, report)) in names.iter().zip(outcome.compiled.iter().zip(&reports)) {
                print_human(name, compiled, report, output);
            }
            for (layer, specs) in &layers {
                let specs: Vec<_> = specs.iter().map(|path| path.to_string_lossy()).collect();
                output.print(report::human::checked_as_layer_line(&layer.to_string_lossy(), &specs));
            }
            if reports.len() > 1 {
                output.print(report::human::total_line(&reports));
            }
        }
        CheckFormat::Json => {
            let fixed: Vec<CheckReport<'_>> = outcome.fixed.iter().map(fixed_report).collect();
            output.print(report::json::render_all(&reports, &fixed));
        }
        CheckFormat::Junit => output.print(render_ci(CiFormat::Junit)),
        // `print` would escape the GitHub Actions commands (`::error`) that this format consists of.
        CheckFormat::Github => output.print_verbatim(render_ci(CiFormat::Github)),
        CheckFormat::Sarif => output.print(render_ci(CiFormat::Sarif)),
    }
    outcome.compiled.iter().map(|compiled| exit_code(compiled, deny)).fold(Exit::Clean, Exit::most_severe)
}

/// Applies fixes, writes the changed files, and then prints what was fixed.
fn fix_and_save(
    specs: &[PathBuf],
    compiled: Vec<Compiled>,
    reader: &ConfinedReader,
    output: &mut Output,
) -> Result<FixOutcome, Exit> {
    let outcome = apply_fixes(specs, compiled, reader, today());
    save_edits(reader, &outcome.files).map_err(|error| output.usage_error(&error))?;
    for fixed in &outcome.fixed {
        let options = PrintOptions { color: false, redact: &fixed.secret_spans };
        output.eprint(report::human::fixed_lines(&fixed.diagnostics, &fixed.sources, &options));
    }
    Ok(outcome)
}

fn spec_report<'a>((compiled, secrets): (&'a Compiled, &'a Vec<Span>)) -> CheckReport<'a> {
    CheckReport { diagnostics: &compiled.diagnostics, sources: &compiled.sources, redact: secrets }
}

fn fixed_report(fixed: &FixedDiagnostics) -> CheckReport<'_> {
    CheckReport { diagnostics: &fixed.diagnostics, sources: &fixed.sources, redact: &fixed.secret_spans }
}

fn print_human(name: &str, compiled: &Compiled, report: &CheckReport<'_>, output: &mut Output) {
    let options = PrintOptions { color: output.stdout_uses_color(), redact: report.redact };
    if let Some(version) = &compiled.version_note {
        let redaction = Redaction::new(report.sources, report.redact);
        output.print(format!("{name}: {}\n\n", redaction.redact_message(version)));
    }
    output.print(report::human::render(report.diagnostics, report.sources, &options));
    if compiled.diagnostics.is_empty() {
        output.print(no_findings_message(name, compiled));
    }
}

fn exit_code(compiled: &Compiled, deny_warnings: bool) -> Exit {
    if compiled.unreadable {
        return Exit::Usage;
    }
    if compiled.has_skipped_files {
        return Exit::Unchecked;
    }
    let failed =
        compiled.diagnostics.iter().any(|diagnostic| is_failing_level(diagnostic.level, deny_warnings));
    if failed { Exit::Findings } else { Exit::Clean }
}

fn is_failing_level(level: Level, deny_warnings: bool) -> bool {
    level == Level::Error || (deny_warnings && level == Level::Warning)
}

fn no_findings_message(name: &str, compiled: &Compiled) -> String {
    if compiled.has_skipped_files {
        return "only partly checked: a file was skipped\n".to_owned();
    }
    if compiled.version_note.is_some() {
        return "no findings\n".to_owned();
    }
    let Some(model) = &compiled.model else { return String::new() };
    let deployments = model.deployments.len() + model.memcached.len();
    let nodes = model.deployments.iter().map(|deployment| deployment.nodes.len()).sum::<usize>()
        + model.sentinels.iter().map(|sentinel_set| sentinel_set.nodes.len()).sum::<usize>()
        + model.memcached.iter().map(|deployment| deployment.nodes.len()).sum::<usize>();
    report::human::no_findings_line(name, deployments, nodes)
}
