//! The command `check`: it finds the inputs, checks each, and drops repeated and allowed findings. [`CheckRun`] is the result.
//!
//! `cachewright-compile` checks a spec, and `cachewright-scan` other people's files. The rules are in `cachewright-lint`.
//! The table and the summary that `check` ends with are in `inventory.rs` and [`report`], and the table for an audit in [`audit`].
//!
//! An input is a spec or a *stack*: a set of other files that are read together, such as a Compose project. A
//! *named* input is on the command line; the others were found by searching a directory.

pub mod audit;
mod environments;
mod example;
mod fragments;
mod inventory;
pub mod report;
pub mod shared_server;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cachewright_compile::fix::{FixOutcome, apply_fixes, apply_fixes_with};
use cachewright_compile::{Compiled, compile, silence};
use cachewright_diagnostic::{Diagnostic, Diagnostics, Level, Rule, Sources, Tag};
use cachewright_files::{ConfinedReader, Excludes};
use cachewright_model::spec::{Date, normalize};
use cachewright_scan::discover::layers::{SplitInputs, is_spec, split_layers};
use cachewright_scan::discover::names_development;
use cachewright_scan::discover::{UnreadFile, discover};
use cachewright_scan::existing::check_stack;
use cachewright_scan::input::InputError;
use cachewright_scan::{InputFormat, Stack};
use cachewright_servers::catalog::Release;

pub use self::environments::Repeats;
pub use self::example::example_output;
pub use self::fragments::check_loose_files;
pub(crate) use self::inventory::{Coverage, ServerRow};
use self::report::UncheckedRow;

pub struct CheckOptions<'a> {
    /// The version to assume for servers that do not state theirs.
    pub release: Option<Release>,
    pub excludes: Excludes,
    /// The rules that `--allow` silences.
    pub allowed_rules: &'a [&'static Rule],
    pub today: Date,
}

/// The results for all inputs.
pub struct CheckRun {
    pub specs: SplitInputs,
    /// The result for each stack, with the path of its first file. A stack is a set of files that are read together and
    /// are not a spec, such as a Compose project.
    pub stacks: Vec<(PathBuf, Compiled)>,
    /// The indexes of the stacks that are on the command line.
    named_stacks: Vec<usize>,
    /// One finding for each chart, template or other file whose servers could not be read.
    pub unread: Vec<(PathBuf, Compiled)>,
    /// Named files that configure no server.
    pub skipped: Vec<PathBuf>,
    /// Why named files could not be read.
    pub errors: Vec<InputError>,
}

/// Checks files and directories. Call [`CheckRun::filter_findings`] before reporting the result.
pub fn check_inputs(reader: &ConfinedReader, paths: &[PathBuf], options: &CheckOptions<'_>) -> CheckRun {
    let found = discover(reader, paths, &options.excludes);
    let check_spec = |path: PathBuf| {
        let mut compiled = compile(&path, reader, options.today);
        compiled.check_rendering();
        (path, compiled)
    };
    // A file from a search may only look like a spec. A named one is always reported.
    let found_specs =
        found.found_specs.into_iter().map(check_spec).filter(|(path, spec)| is_spec(path, spec, reader));
    let specs = found.named_specs.into_iter().map(check_spec).chain(found_specs).collect();

    let named_stacks = (0..found.stacks.len()).filter(|index| found.stacks[*index].0.is_named()).collect();
    let mut stacks = Vec::new();
    // `inputs` has the paths and the format of the files that `stack` was read from.
    for (inputs, stack) in found.stacks {
        let check = |stack: &Stack| check_stack(stack, options.release, options.today);
        let mut checked = match inputs.format() {
            // Config files from a search may be only parts of a configuration.
            InputFormat::Conf if !inputs.is_named() => check_loose_files(stack, check),
            _ => check(&stack),
        };
        // A chart that could not be read already has a finding and a row. Its values file only adds its own mistakes.
        if inputs.format() == InputFormat::HelmValues
            && found.unread.iter().any(|file| file.is_chart_of(inputs.name()))
        {
            checked.diagnostics.retain_mut(|diagnostic| !diagnostic.rule.has_tag(Tag::Unchecked));
            checked.servers.retain(|server| server.unknowns.is_empty());
        }
        if !inputs.is_named() {
            silence_advice_for_development(&mut checked, inputs.name(), paths);
        }
        stacks.push((inputs.name().to_owned(), checked));
    }
    let mut specs = split_layers(specs, reader);
    shared_server::check(&mut specs.compiled, options.today);
    CheckRun {
        specs,
        stacks,
        named_stacks,
        unread: found
            .unread
            .iter()
            .map(|file| (file.name().to_owned(), report_unread(file, reader)))
            .collect(),
        skipped: found.skipped,
        errors: found.errors,
    }
}

/// The specs among some files and in some directories, without the layers that they extend.
pub fn find_specs(reader: &ConfinedReader, paths: &[PathBuf], today: Date) -> Vec<PathBuf> {
    let (dirs, files): (Vec<PathBuf>, Vec<PathBuf>) = paths.iter().cloned().partition(|path| path.is_dir());
    let with_result = |path: PathBuf| {
        let compiled = compile(&path, reader, today);
        (path, compiled)
    };
    let found = discover(reader, &dirs, &Excludes::default()).found_specs.into_iter().map(with_result);
    let found = found.filter(|(path, spec)| is_spec(path, spec, reader));
    split_layers(files.into_iter().map(with_result).chain(found).collect(), reader).specs
}

/// Silences the advice for production if the file that it points into, or the stack's first file, is for development.
pub fn silence_advice_for_development(checked: &mut Compiled, first_file: &Path, searched: &[PathBuf]) {
    silence::silence(checked, |diagnostic, sources| {
        let file = diagnostic.span().map(|span| Path::new(&sources.get(span.source).name));
        let mut files = file.into_iter().chain([first_file]);
        is_production_advice(diagnostic) && files.any(|file| is_for_development(file, searched))
    });
}

/// Whether the part of a path below the searched directory says that it never runs in production.
fn is_for_development(file: &Path, searched: &[PathBuf]) -> bool {
    let below = searched.iter().filter_map(|dir| file.strip_prefix(normalize(dir)).ok());
    // If several searched directories contain the file, the innermost one counts.
    below.min_by_key(|path| path.as_os_str().len()).is_some_and(names_development)
}

/// Whether a finding only matters in production. Errors always matter, and so do rules without the tag: an open port is
/// also a risk on a laptop.
fn is_production_advice(diagnostic: &Diagnostic) -> bool {
    diagnostic.level != Level::Error && diagnostic.rule.has_tag(Tag::Production)
}

/// Applies the safe fixes of all findings that are not silenced, in memory.
pub fn fix_inputs(reader: &ConfinedReader, paths: &[PathBuf], options: &CheckOptions<'_>) -> FixOutcome {
    let (specs, stacks) = unsilenced_findings(reader, paths, options);
    let mut outcome = apply_fixes(&specs.specs, specs.compiled, reader, options.today);
    // The list of specs is empty, because stacks have none.
    let in_stacks = apply_fixes_with(&[], stacks, reader, &|edited| {
        // Check again, with the edited texts in place of the files on disk.
        let texts = edited.iter().map(|(path, file)| (path.clone(), file.new.clone())).collect();
        let (_, stacks) = unsilenced_findings(&reader.with_unsaved(texts), paths, options);
        stacks
    });
    outcome.fixed.extend(in_stacks.fixed);
    outcome.files.extend(in_stacks.files);
    outcome
}

/// Checks the inputs, and returns the filtered results for the specs and for the stacks.
fn unsilenced_findings(
    reader: &ConfinedReader,
    paths: &[PathBuf],
    options: &CheckOptions<'_>,
) -> (SplitInputs, Vec<Compiled>) {
    let mut run = check_inputs(reader, paths, options);
    run.filter_findings(options);
    (run.specs, run.stacks.into_iter().map(|(_, compiled)| compiled).collect())
}

/// Removes the findings whose rule and place are in `seen`, and adds those of the remaining findings to it.
fn drop_repeated(
    diagnostics: &mut Diagnostics,
    sources: &Sources,
    seen: &mut BTreeSet<(&'static Rule, String)>,
) {
    let key =
        |diagnostic: &Diagnostic| Some((diagnostic.rule, sources.locate(diagnostic.span()?).to_string()));
    diagnostics.retain_mut(|diagnostic| key(diagnostic).is_none_or(|key| !seen.contains(&key)));
    seen.extend(diagnostics.iter().filter_map(key));
}

/// The one finding for a file whose servers could not be read. An ignore comment in the file can silence it.
fn report_unread(file: &UnreadFile, reader: &ConfinedReader) -> Compiled {
    let mut result = Compiled::default();
    result.diagnostics.push(file.diagnose(reader, &mut result.sources));
    silence::silence(&mut result, |diagnostic, sources| {
        silence::has_ignore_comment(diagnostic.rule, diagnostic.span(), sources)
    });
    result
}

impl CheckRun {
    pub fn results(&self) -> impl Iterator<Item = (&PathBuf, &Compiled)> {
        let others = self.stacks.iter().chain(&self.unread).map(|(path, compiled)| (path, compiled));
        self.specs.specs.iter().zip(&self.specs.compiled).chain(others)
    }

    /// Whether a file on the command line defines servers, none of which could be checked.
    pub fn has_unchecked_named_file(&self) -> bool {
        self.named_stacks.iter().map(|index| &self.stacks[*index].1).any(|stack| {
            // Forks are never checked. This also holds if no server could be read at all.
            stack.servers.iter().all(|server| server.is_fork)
                && stack.diagnostics.iter().any(|diagnostic| diagnostic.rule.has_tag(Tag::Unchecked))
        })
    }

    /// Removes the findings that only say what could not be checked, and returns them in order.
    pub fn take_unchecked(&mut self) -> Vec<UncheckedRow> {
        let mut rows = Vec::new();
        for (_, stack) in self.stacks.iter_mut().chain(&mut self.unread) {
            stack.diagnostics.retain_mut(|diagnostic| match diagnostic.span() {
                Some(span) if diagnostic.rule.has_tag(Tag::Unchecked) => {
                    let position = stack.sources.locate(span);
                    rows.push(UncheckedRow {
                        file: position.file.to_owned(),
                        line: position.start.line,
                        reason: diagnostic.title.clone(),
                    });
                    false
                }
                _ => true,
            });
        }
        rows.sort();
        rows.dedup();
        rows
    }

    /// Validates ignore comments, and silences the allowed rules. A finding in a file that several stacks share is kept
    /// only in the first.
    pub fn filter_findings(&mut self, options: &CheckOptions<'_>) {
        let is_allowed = |diagnostic: &Diagnostic| options.allowed_rules.contains(&diagnostic.rule);
        for spec in &mut self.specs.compiled {
            silence::allow_lints(spec, options.allowed_rules);
        }

        let mut reported = BTreeSet::new();
        let mut silenced = BTreeSet::new();
        for (_, stack) in self.stacks.iter_mut().chain(&mut self.unread) {
            stack.diagnostics.append(silence::unknown_rules(&mut stack.sources));
            silence::silence(stack, |diagnostic, _| is_allowed(diagnostic));
            drop_repeated(&mut stack.diagnostics, &stack.sources, &mut reported);
            drop_repeated(&mut stack.silenced, &stack.sources, &mut silenced);
        }
    }
}
