//! Compares each environment of a repository with its state in a git revision.
//!
//! An *environment* is a spec, or a *stack*: a group of other files that are read together, such as a Compose
//! project.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cachewright_check::{check_loose_files, shared_server, silence_advice_for_development};
use cachewright_compile::Compiled;
use cachewright_diagnostic::{Level, Tag};
use cachewright_model::spec::Date;
use cachewright_platforms::render_all;
use cachewright_render::RenderOptions;
use cachewright_render::output_dir::may_be_beside_output;
use cachewright_scan::existing::check_stack;
use cachewright_scan::repository::{Content, EditedOutput, Environment, EnvironmentPair, Revisions};
use cachewright_scan::{InputFormat, Stack};
use cachewright_servers::catalog::Release;

use super::report::{DiffReport, EnvironmentReport};
use super::sides::{CompareError, InvalidSide, SpecComparison, StackComparison};

/// What has happened to the main file of an environment.
#[derive(Debug, Clone, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Status {
    Kept,
    New,
    Deleted,
    /// Holds the old path.
    Moved(PathBuf),
}

/// Why an environment is not compared. The others still are.
#[derive(thiserror::Error, Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// The new revision has errors. Holds the title of the first one, if known.
    #[error("it has errors{}; run `cachewright check`", .0.as_ref().map_or_default(|title| format!(" ({title})")))]
    Invalid(Option<String>),
    #[error("it had errors in the base revision")]
    WasInvalid,
    #[error("cachewright cannot read this edit")]
    Unread,
    #[error(
        "the files in this output directory differ from what the spec renders; `cachewright render` updates them"
    )]
    EditedOutput,
    #[error(
        "this directory is no longer an output of `render`, so its files are not checked against any spec"
    )]
    LostOutput,
}

impl From<InvalidSide> for Obstacle {
    fn from(side: InvalidSide) -> Self {
        match side {
            InvalidSide::Old(_) => Obstacle::WasInvalid,
            InvalidSide::New(CompareError::InvalidSpec(compiled)) => {
                let first = compiled.diagnostics.iter().find(|finding| finding.level == Level::Error);
                Obstacle::Invalid(first.map(|finding| finding.title.clone()))
            }
            InvalidSide::New(_) => Obstacle::Invalid(None),
        }
    }
}

/// The comparison of one environment in two revisions.
pub struct EnvironmentDiff {
    path: PathBuf,
    /// See [`EnvironmentReport::edited_files`].
    edited_files: Vec<String>,
    status: Status,
    /// `None` if nothing has changed.
    sides: Result<Option<Sides>, Obstacle>,
}

enum Sides {
    Specs(Box<SpecComparison>),
    Stacks(Box<StackComparison>),
}

/// Compares all environments, and returns those that the edit affects, sorted by path. The result also lists, as not compared, output
/// directories that were edited by hand and files with edits that no reader understands.
///
/// `release` is the version to assume for servers that do not state theirs.
pub fn compare(revisions: Revisions, release: Option<Release>, today: Date) -> Vec<EnvironmentDiff> {
    let Revisions { mut environments, unread, outputs, changed } = revisions;
    add_findings_between_specs(&mut environments, today);
    let mut all = Vec::new();
    for output in outputs {
        if let Some(obstacle) = output_obstacle(&output, &environments) {
            all.push(EnvironmentDiff::not_compared(output.dir, obstacle));
        }
    }

    for pair in environments {
        let compared = compare_pair(pair, &changed, release, today);
        if compared.status != Status::Kept || compared.report().needs_review() {
            all.push(compared);
        }
    }

    // An environment that already has an obstacle is not listed a second time.
    let with_obstacle: BTreeSet<PathBuf> =
        all.iter().filter(|diff| diff.sides.is_err()).map(|diff| diff.path.clone()).collect();
    for path in &unread - &with_obstacle {
        all.push(EnvironmentDiff::not_compared(path, Obstacle::Unread));
    }
    all.sort_by(|a, b| a.path.cmp(&b.path));
    all
}

/// Adds what `check` only finds with all specs of a revision together.
fn add_findings_between_specs(environments: &mut [EnvironmentPair], today: Date) {
    let mut old_side: Vec<&mut Environment> = Vec::new();
    let mut new_side: Vec<&mut Environment> = Vec::new();
    for pair in environments {
        match pair {
            EnvironmentPair::New(new) => new_side.push(new),
            EnvironmentPair::Deleted(old) => old_side.push(old),
            EnvironmentPair::Kept { old, new } => {
                old_side.push(old);
                new_side.push(new);
            }
        }
    }
    for mut side in [old_side, new_side] {
        // The order decides which of two specs gets the finding.
        side.sort_by(|a, b| a.path.cmp(&b.path));
        let specs = side.into_iter().filter_map(|environment| match &mut environment.content {
            Content::Spec(compiled) => Some(&mut **compiled),
            Content::Files(_) => None,
        });
        shared_server::check(specs, today);
    }
}

/// Checks an edited output directory of `render`. The diff of a spec only describes that directory if the files there
/// are what the spec renders.
fn output_obstacle(output: &EditedOutput, environments: &[EnvironmentPair]) -> Option<Obstacle> {
    if output.manifest.is_none() {
        return Some(Obstacle::LostOutput);
    }
    if environments.iter().any(|pair| renders(pair, output)) { None } else { Some(Obstacle::EditedOutput) }
}

/// Whether the new side of an environment is a spec that renders the files in `output`.
fn renders(pair: &EnvironmentPair, output: &EditedOutput) -> bool {
    let Some((name, layout)) = &output.manifest else { return false };
    let (EnvironmentPair::New(new) | EnvironmentPair::Kept { new, .. }) = pair else { return false };
    let Content::Spec(compiled) = &new.content else { return false };
    let Some(model) = compiled.checked_model().filter(|model| model.name == *name) else { return false };
    let Ok(files) = render_all(&model, &RenderOptions { secrets: None, layout: *layout }) else {
        return false;
    };

    // `output.files` has the edited files. `bytes` is `None` for a deleted one.
    output.files.iter().all(|(path, bytes)| match files.iter().find(|file| file.path == *path) {
        Some(file) => bytes.as_deref() == Some(&*file.bytes),
        None => bytes.is_none() || may_be_beside_output(path),
    })
}

/// The old side of a new environment, or the new side of a deleted one.
fn without_servers(stack: &Stack) -> Stack {
    Stack { sources: stack.sources.clone(), ..Stack::default() }
}

fn compare_pair(
    pair: EnvironmentPair,
    changed: &[PathBuf],
    release: Option<Release>,
    today: Date,
) -> EnvironmentDiff {
    let has_same_files = matches!(&pair, EnvironmentPair::Kept { old, new } if old.has_same_files(new));
    let (EnvironmentPair::New(environment)
    | EnvironmentPair::Deleted(environment)
    | EnvironmentPair::Kept { new: environment, .. }) = &pair;
    let format = environment.format;
    let edited_files = match &pair {
        _ if format.is_none() => Vec::new(),
        EnvironmentPair::Kept { old, new } => new.files_edited_since(Some(old), changed),
        EnvironmentPair::New(only) | EnvironmentPair::Deleted(only) => only.files_edited_since(None, changed),
    };
    let (path, status, old, new) = match pair {
        EnvironmentPair::New(new) => (new.name(), Status::New, None, Some(new.content)),
        EnvironmentPair::Deleted(old) => (old.name(), Status::Deleted, Some(old.content), None),
        EnvironmentPair::Kept { old, new } => {
            // It has not moved if one side's main file is still among the files of the other.
            let status = if old.path == new.path || new.has_file(&old.path) || old.has_file(&new.path) {
                Status::Kept
            } else {
                Status::Moved(old.path)
            };
            (new.name(), status, Some(old.content), Some(new.content))
        }
    };

    let check = |stack: &Stack| check_found_stack(stack, format, &path, release, today);
    let stacks = |old, new| compare_stacks([old, new], check, release);
    let specs = |result: Result<_, InvalidSide>| Ok(Some(Sides::Specs(Box::new(result?))));
    let sides = match (old, new) {
        // The edit of another spec can add a finding to this one. Errors in unchanged files never fail the run.
        (Some(Content::Spec(old)), Some(Content::Spec(new)))
            if has_same_files
                && (old.diagnostics.iter().eq(new.diagnostics.iter()) || new.checked_model().is_none()) =>
        {
            Ok(None)
        }
        (Some(Content::Spec(old)), Some(Content::Spec(new))) => specs(SpecComparison::new(Some(*old), *new)),
        // A spec is never compared with other files. It counts as new, or below as deleted.
        (_, Some(Content::Spec(new))) => specs(SpecComparison::new(None, *new)),
        (Some(Content::Spec(old)), _) => specs(SpecComparison::deleted(*old)),
        // Even with the same files, an `env_file` can differ, because it is not among the sources.
        (Some(Content::Files(old)), Some(Content::Files(new))) => stacks(*old, *new),
        (None, Some(Content::Files(new))) => stacks(without_servers(&new), *new),
        (Some(Content::Files(old)), None) => {
            let new = without_servers(&old);
            stacks(*old, new)
        }
        (None, None) => Ok(None),
    };
    EnvironmentDiff { path, edited_files, status, sides }
}

/// What `check .` reports for a stack. `path` is the name of its environment.
fn check_found_stack(
    stack: &Stack,
    format: Option<InputFormat>,
    path: &Path,
    release: Option<Release>,
    today: Date,
) -> Compiled {
    let check = |stack: &Stack| check_stack(stack, release, today);
    let mut checked = if format == Some(InputFormat::Conf) {
        check_loose_files(stack.clone(), check)
    } else {
        check(stack)
    };
    // Advice that does not apply to a file for development is not something that a commit hides.
    let silenced = checked.silenced.clone();
    silence_advice_for_development(&mut checked, path, &[".".into()]);
    Compiled { silenced, ..checked }
}

/// Returns `None` if nothing changes. What neither side could read then does not matter, because an edit of it is named
/// as not compared.
fn compare_stacks(
    [old, new]: [Stack; 2],
    check: impl Fn(&Stack) -> Compiled,
    release: Option<Release>,
) -> Result<Option<Sides>, Obstacle> {
    // The servers of a file that parses on only one side would look removed, or new.
    let before = unparsed_files(&old);
    let after = unparsed_files(&new);
    if before != after {
        let broken = after.difference(&before).next();
        return Err(broken.map_or(Obstacle::WasInvalid, |file| {
            Obstacle::Invalid(Some(format!("`{file}` cannot be parsed")))
        }));
    }
    let results = [check(&old), check(&new)];
    let comparison = StackComparison::from_checked([old, new], results, release);
    Ok(if comparison.is_unchanged() { None } else { Some(Sides::Stacks(Box::new(comparison))) })
}

/// The names of the files that have syntax errors.
fn unparsed_files(stack: &Stack) -> BTreeSet<String> {
    let unparsed = stack.diagnostics.iter().filter(|finding| finding.rule.has_tag(Tag::Unparsed));
    unparsed.filter_map(|finding| Some(stack.sources.locate(finding.span()?).file.to_owned())).collect()
}

impl Sides {
    fn report(&self) -> DiffReport<'_> {
        match self {
            Sides::Stacks(comparison) => comparison.report(),
            Sides::Specs(comparison) => comparison.report(),
        }
    }
}

impl EnvironmentDiff {
    fn not_compared(path: PathBuf, obstacle: Obstacle) -> Self {
        EnvironmentDiff { path, edited_files: Vec::new(), status: Status::Kept, sides: Err(obstacle) }
    }

    pub fn report(&self) -> EnvironmentReport<'_> {
        let mut report = EnvironmentReport {
            name: self.path.to_string_lossy().into_owned(),
            edited_files: self.edited_files.clone(),
            status: self.status.clone(),
            changes: None,
            obstacle: None,
        };
        match &self.sides {
            Ok(sides) => {
                report.changes = sides.as_ref().map(Sides::report).filter(|changes| !changes.diff.is_empty());
            }
            Err(obstacle) => report.obstacle = Some(obstacle.clone()),
        }
        // Without a spec, `apply` cannot run.
        if let (Status::Deleted, Some(changes)) = (&self.status, &mut report.changes) {
            changes.steps.clear();
        }
        report
    }
}
