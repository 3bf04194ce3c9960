//! `cachewright check`: finds mistakes in specs, configuration files and whole repositories, and prints the findings.
//!
//! The inputs of a run are specs and stacks. A stack is a group of other files that are read together, such as a Compose
//! project. A spec can extend files called layers. Specs that share a layer are environments, such as staging and prod.

use std::path::{Path, PathBuf};

use cachewright_check::report::Inventory;
use cachewright_check::{CheckOptions, CheckRun, Repeats, audit, check_inputs, fix_inputs};
use cachewright_compile::Compiled;
use cachewright_compile::fix::{FixOutcome, FixedDiagnostics};
use cachewright_compile::save_edits;
use cachewright_diagnostic::output::ci::{CiFormat, Suite};
use cachewright_diagnostic::output::json::CheckReport;
use cachewright_diagnostic::output::{ci, human, repeats};
use cachewright_diagnostic::{Level, Rule, Tag, pluralize};
use cachewright_files::{ConfinedReader, Excludes, is_stdin, repository_path};
use cachewright_model::sizing::{estimate, report};
use cachewright_scan::input::check_command;
use cachewright_servers::catalog::Release;

use super::args::{AllowArgs, AuditArgs, ExitArgs, FileAccessArgs};
use super::exit::Exit;
use super::output::Output;
use crate::cli::clock::today;

#[derive(Debug, clap::Args)]
pub(super) struct CheckArgs {
    /// Directories to search, or files: specs, redis.conf, Compose files, Kubernetes manifests, Dockerfiles, systemd
    /// units. `-` reads standard input. Default: the current directory
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,

    /// Skip the files and directories that match this pattern, written as in .gitignore. Can be repeated
    #[arg(long, value_name = "GLOB")]
    exclude: Vec<String>,

    #[command(flatten)]
    allow: AllowArgs,

    /// Also check the options on a server's command line, such as 'redis-server --maxmemory 1gb'. Can be repeated
    #[arg(long, value_name = "COMMAND")]
    argv: Vec<String>,

    /// The version to assume for servers whose files do not state one in an image tag, such as 8.2 or valkey-9.0.
    /// Default: a current version
    #[arg(long = "version", value_name = "VERSION")]
    release: Option<Release>,

    /// Apply all fixes that are certain, and report what is left
    #[arg(long)]
    fix: bool,

    /// Also show how much memory the keyspaces of a spec need
    #[arg(long, conflicts_with_all = ["format", "audit"])]
    memory: bool,

    #[command(flatten)]
    audit: AuditArgs,

    /// How to print findings
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: CheckFormat,

    /// Also fail for these, not only for errors. Can be repeated
    #[arg(long, value_name = "WHAT", value_delimiter = ',')]
    deny: Vec<Denied>,

    #[command(flatten)]
    exit: ExitArgs,

    #[command(flatten)]
    file_access: FileAccessArgs,
}

/// What fails a run besides errors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Denied {
    /// Exit with 1 if there are warnings
    Warnings,
    /// Exit with 3 if something could not be checked, and show how to check it
    PartlyChecked,
}

impl CheckArgs {
    /// Whether a finding of this rule and level makes the run fail.
    fn fails(&self, rule: &Rule, level: Level) -> bool {
        // Such a finding is not a mistake: it says that something could not be checked.
        if rule.has_tag(Tag::Unchecked) {
            return self.deny.contains(&Denied::PartlyChecked);
        }
        level == Level::Error || (level == Level::Warning && self.deny.contains(&Denied::Warnings))
    }
}

/// How findings are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum CheckFormat {
    /// For people
    Human,
    /// For programs: see `cachewright explain json`
    Json,
    /// JUnit XML: a spec is a suite and a finding a case
    Junit,
    /// Annotations for GitHub workflows, at the lines of the spec
    Github,
    /// SARIF 2.1.0, for code scanning
    Sarif,
}

/// Applies the fixes of `--fix`, checks the inputs as they are afterwards, and prints the report.
pub(super) fn run(args: &CheckArgs, output: &mut Output) -> Exit {
    if args.fix && args.paths.iter().any(|path| is_stdin(path)) {
        return output.usage_error("`--fix` cannot change standard input: pass the path of the file");
    }
    let excludes = match Excludes::new(&args.exclude) {
        Ok(excludes) => excludes,
        Err(error) => return output.usage_error(format!("invalid `--exclude`: {error}")),
    };
    let allowed_rules = &args.allow.rules(output);
    let options = CheckOptions { release: args.release, excludes, allowed_rules, today: today() };
    let paths =
        if args.paths.is_empty() && args.argv.is_empty() { vec![".".into()] } else { args.paths.clone() };
    let policy = args.file_access.policy();
    let reader = ConfinedReader::for_inputs(&paths, policy);

    let fixes = if args.fix { fix_inputs(&reader, &paths, &options) } else { FixOutcome::default() };
    if let Err(exit) = save_fixes(&fixes, &reader, output) {
        return exit;
    }

    let mut run = check_inputs(&reader, &paths, &options);
    for command in &args.argv {
        run.stacks.push(("command line".into(), check_command(command, policy, args.release, today())));
    }
    run.filter_findings(&options);

    if let Some(format) = args.audit.format() {
        output.print(audit::render(&run.audit(), format));
        // A broken spec has rows without answers, or none at all.
        let is_complete =
            run.errors.is_empty() && run.specs.compiled.iter().all(|spec| spec.checked_model().is_some());
        for error in &run.errors {
            output.usage_error(error);
        }
        return if is_complete {
            Exit::Clean
        } else {
            output.usage_error("the table is incomplete: run `check` without `--audit` to see why")
        };
    }

    let mut exit = exit_code(args, &run);
    let is_nothing_readable = !run.errors.is_empty() && run.results().next().is_none();
    if !is_nothing_readable {
        print_report(args, &mut run, &fixes.fixed, output);
    }
    for error in &run.errors {
        exit = exit.most_severe(output.usage_error(error));
    }
    args.exit.adjust(exit)
}

/// Prints the findings in the format of `--format`. `fixed` are the findings that `--fix` has removed.
///
/// Before printing, it changes `run`: it takes out the findings about what could not be checked, and merges those that
/// several environments share.
fn print_report(args: &CheckArgs, run: &mut CheckRun, fixed: &[FixedDiagnostics], output: &mut Output) {
    let servers = run.servers();
    // What could not be checked becomes one table instead of findings. The findings stay if they fail the run, and in
    // JSON, where programs can filter by rule.
    let has_unchecked_table = args.format != CheckFormat::Json && !args.deny.contains(&Denied::PartlyChecked);
    let unchecked = if has_unchecked_table { run.take_unchecked() } else { Vec::new() };
    let has_only_specs = !args.paths.is_empty()
        && args.argv.is_empty()
        && args.paths.iter().all(|path| is_spec_or_layer(run, path));
    // Noted before the merge below, which can leave a spec without findings of its own.
    let is_clean: Vec<bool> = compiled_inputs(run).map(|compiled| compiled.diagnostics.is_empty()).collect();
    // People see a finding once, even if several environments have it. Programs get the findings of each spec.
    if run.specs.specs.len() > 1 {
        match args.format {
            CheckFormat::Human => run.merge_findings_of_environments(Repeats::Anywhere),
            CheckFormat::Github => run.merge_findings_of_environments(Repeats::AtOnePlace),
            CheckFormat::Json | CheckFormat::Junit | CheckFormat::Sarif => {}
        }
    }

    let run = &*run;
    let reports: Vec<CheckReport<'_>> = compiled_inputs(run).map(spec_report).collect();
    let silenced = compiled_inputs(run).map(|compiled| compiled.silenced.len()).sum();
    let inventory = Inventory { servers, unchecked, silenced };
    match args.format {
        CheckFormat::Human if has_only_specs => {
            print_specs(run, &reports, &is_clean, inventory.silenced, output);
        }
        CheckFormat::Human => print_servers(run, &reports, &inventory, output),
        CheckFormat::Json => {
            let fixed: Vec<CheckReport<'_>> = fixed.iter().map(fixed_report).collect();
            output.print(inventory.json(&reports, &fixed));
        }
        CheckFormat::Junit => output.print(render_ci(args, run, &reports, CiFormat::Junit)),
        // `print` would escape the GitHub Actions commands (`::error`) that this format consists of.
        CheckFormat::Github => output.print_verbatim(render_ci(args, run, &reports, CiFormat::Github)),
        CheckFormat::Sarif => output.print(render_ci(args, run, &reports, CiFormat::Sarif)),
    }
    if args.format != CheckFormat::Human {
        output.eprint(inventory.unchecked_table());
    }
    if args.memory {
        print_memory_estimates(run, output);
    }
}

fn compiled_inputs(run: &CheckRun) -> impl Iterator<Item = &Compiled> {
    run.results().map(|(_, compiled)| compiled)
}

/// Whether the run has read the argument `path` as a spec, or as a layer of one.
fn is_spec_or_layer(run: &CheckRun, path: &Path) -> bool {
    let layers = run.specs.layers.iter().map(|(layer, _)| layer);
    run.specs.specs.iter().chain(layers).any(|spec| spec == ConfinedReader::input_name(path))
}

/// The report for a CI system, with a suite for each input. `reports` are in the order of the run's results.
fn render_ci(args: &CheckArgs, run: &CheckRun, reports: &[CheckReport<'_>], format: CiFormat) -> String {
    let suites = run
        .results()
        .zip(reports)
        .map(|((path, _), report)| Suite::from_report(&path.to_string_lossy(), report));
    ci::render(format, "check", None, suites, |rule, level| args.fails(rule, level), repository_path)
}

fn print_memory_estimates(run: &CheckRun, output: &mut Output) {
    // A keyspace with an error would be missing from the sum.
    if compiled_inputs(run).any(|compiled| compiled.diagnostics.has_errors()) {
        return;
    }
    let models = compiled_inputs(run).filter_map(|compiled| compiled.model.as_ref());
    output.print(report::render(&models.flat_map(estimate).collect::<Vec<_>>()));
}

/// Writes the changed files, and then prints what was fixed.
fn save_fixes(outcome: &FixOutcome, reader: &ConfinedReader, output: &mut Output) -> Result<(), Exit> {
    save_edits(reader, &outcome.files).map_err(|error| output.usage_error(&error))?;
    for fixed in &outcome.fixed {
        output.eprint(human::fixed_lines(&fixed.diagnostics, &fixed.sources));
    }
    Ok(())
}

fn spec_report(compiled: &Compiled) -> CheckReport<'_> {
    CheckReport { diagnostics: &compiled.diagnostics, sources: &compiled.sources }
}

fn fixed_report(fixed: &FixedDiagnostics) -> CheckReport<'_> {
    CheckReport { diagnostics: &fixed.diagnostics, sources: &fixed.sources }
}

/// The human report for a search or for configuration files: the findings, and a table of the servers that were found.
fn print_servers(run: &CheckRun, reports: &[CheckReport<'_>], inventory: &Inventory, output: &mut Output) {
    output.print(repeats::render_findings(reports, output.human_options()));
    output.print(inventory.table());
    output.print(inventory.unchecked_table());
    for path in &run.skipped {
        output.print(human::skipped_line(&path.to_string_lossy()));
    }
    // If every input was skipped, the lines above are the whole report.
    if !reports.is_empty() || run.skipped.is_empty() {
        output.print(inventory.summary_line(reports));
    }
}

/// The human report if all arguments are specs. It has no table of servers, because the user knows those of a spec.
///
/// `reports` and `is_clean` have an entry for each of the run's results. `is_clean` says whether the spec had no findings
/// before those of the environments were merged. `silenced` is the number of silenced findings.
fn print_specs(
    run: &CheckRun,
    reports: &[CheckReport<'_>],
    is_clean: &[bool],
    silenced: usize,
    output: &mut Output,
) {
    for (((path, compiled), report), is_clean) in run.results().zip(reports).zip(is_clean) {
        let options = output.human_options();
        output.print(human::render(report.diagnostics, report.sources, &options));
        if *is_clean {
            output.print(no_findings_message(&path.to_string_lossy(), compiled));
        }
    }
    for (layer, specs) in &run.specs.layers {
        let specs: Vec<_> = specs.iter().map(|path| path.to_string_lossy()).collect();
        output.print(human::checked_as_layer_line(&layer.to_string_lossy(), &specs));
    }
    if reports.len() > 1 {
        output.print(human::total_line(reports));
    }
    if silenced > 0 {
        output.print(format!("{} silenced\n", pluralize(silenced, "finding")));
    }
}

fn exit_code(args: &CheckArgs, run: &CheckRun) -> Exit {
    let failing: Vec<_> = compiled_inputs(run)
        .flat_map(|compiled| compiled.diagnostics.iter())
        .filter(|diagnostic| args.fails(diagnostic.rule, diagnostic.level))
        .collect();
    if compiled_inputs(run).any(|compiled| compiled.unreadable) {
        Exit::Usage
    } else if failing.iter().any(|diagnostic| !diagnostic.rule.has_tag(Tag::Unchecked)) {
        // A mistake that was found matters more than one that may be hidden.
        Exit::Findings
    } else if !failing.is_empty() || run.has_unchecked_named_file() {
        Exit::Unchecked
    } else {
        Exit::Clean
    }
}

fn no_findings_message(name: &str, compiled: &Compiled) -> String {
    let Some(model) = &compiled.model else { return String::new() };
    let deployments = model.stores().count();
    let nodes = model.deployments.iter().map(|deployment| deployment.nodes.len()).sum();
    human::no_findings_line(name, deployments, nodes)
}
