//! Compares each environment of a repository with its state in a git revision.

use std::collections::BTreeSet;
use std::path::PathBuf;

use cachewright_change::Change;
use cachewright_diagnostic::{Level, Tag};
use cachewright_model::UnknownScope;
use cachewright_model::spec::Date;
use cachewright_platforms::render_all;
use cachewright_render::RenderOptions;
use cachewright_render::output_dir::may_be_beside_output;
use cachewright_scan::repository::{Content, EditedOutput, EnvironmentPair, Revisions};
use cachewright_scan::{ConfigKind, ExistingServer, Stack};
use cachewright_servers::catalog::Release;

use super::keys;
use super::report::{DiffReport, EnvironmentReport};
use super::sides::{CompareError, InvalidSide, SpecComparison, StackComparison};

/// What has happened to the main file of an environment.
#[derive(Debug, Clone, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Status {
    Kept,
    New,
    Deleted,
    /// With the old path.
    Moved(PathBuf),
}

/// Why an environment is not compared. The others still are.
#[derive(thiserror::Error, Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// With the title of the first error.
    #[error("it has errors{}; run `cachewright check`", .0.as_ref().map_or(String::new(), |title| format!(" ({title})")))]
    Invalid(Option<String>),
    #[error("it had errors in the base revision")]
    WasInvalid,
    #[error("cachewright cannot tell all that this edit does to a server")]
    Unread,
    #[error("these files are not what a spec renders; run `cachewright render --check`")]
    EditedOutput,
    #[error("it is no longer an output of `render`, so nothing checks its files")]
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

pub struct EnvironmentDiff {
    path: PathBuf,
    status: Status,
    /// `None` if nothing has changed.
    sides: Result<Option<Sides>, Obstacle>,
    /// For [`Obstacle::Unread`], the keys that differ.
    edits: Vec<Change>,
}

enum Sides {
    Specs(Box<SpecComparison>),
    Stacks(Box<StackComparison>),
}

/// Sorted by path. `release` applies to the servers that do not state theirs.
pub fn compare(revisions: Revisions, release: Option<Release>, today: Date) -> Vec<EnvironmentDiff> {
    let Revisions { environments, unread, outputs } = revisions;
    let not_compared =
        |path, obstacle, edits| EnvironmentDiff { path, status: Status::Kept, sides: Err(obstacle), edits };
    let mut all = Vec::new();
    for output in outputs {
        all.extend(
            output_obstacle(&output, &environments)
                .map(|obstacle| not_compared(output.dir, obstacle, Vec::new())),
        );
    }
    for pair in environments {
        let is_overlay = matches!(&pair, EnvironmentPair::Kept { new, .. } if new.is_overlay());
        let compared = compare_pair(pair, release, today);
        // "No server changes" would be a claim about its base too.
        if !is_overlay || compared.report().needs_review() {
            all.push(compared);
        }
    }
    let broken: BTreeSet<PathBuf> =
        all.iter().filter(|one| one.sides.is_err()).map(|one| one.path.clone()).collect();
    for (path, edits) in unread.into_iter().filter(|(path, _)| !broken.contains(path)) {
        all.push(not_compared(
            path,
            Obstacle::Unread,
            edits.iter().map(|edit| Change { hazard: None, span: None, ..keys::change(edit) }).collect(),
        ));
    }
    all.sort_by(|a, b| a.path.cmp(&b.path));
    all
}

/// The comparison of a spec only covers an output directory that has what the spec renders.
fn output_obstacle(output: &EditedOutput, environments: &[EnvironmentPair]) -> Option<Obstacle> {
    let Some((name, layout)) = &output.manifest else { return Some(Obstacle::LostOutput) };
    let renders_it = |pair: &EnvironmentPair| {
        let (EnvironmentPair::New(new) | EnvironmentPair::Kept { new, .. }) = pair else { return None };
        let Content::Spec(compiled) = &new.content else { return None };
        let model = compiled.checked_model().filter(|model| model.name == *name)?;
        let files = render_all(&model, &RenderOptions { secrets: None, layout: *layout }).ok()?;
        let is_rendered =
            |(path, bytes): &(String, Option<Vec<u8>>)| match files.iter().find(|file| file.path == *path) {
                Some(file) => bytes.as_deref() == Some(&*file.bytes),
                None => bytes.is_none() || may_be_beside_output(path),
            };
        Some(output.files.iter().all(is_rendered))
    };
    let is_intact = environments.iter().any(|pair| renders_it(pair) == Some(true));
    (!is_intact).then_some(Obstacle::EditedOutput)
}

fn compare_pair(pair: EnvironmentPair, release: Option<Release>, today: Date) -> EnvironmentDiff {
    let has_same_files = matches!(&pair, EnvironmentPair::Kept { old, new } if old.has_same_files(new));
    let (path, status, old, new) = match pair {
        EnvironmentPair::New(new) => (new.name(), Status::New, None, Some(new.content)),
        EnvironmentPair::Deleted(old) => (old.name(), Status::Deleted, Some(old.content), None),
        EnvironmentPair::Kept { old, new } => {
            let status = if old.path == new.path || new.has_file(&old.path) || old.has_file(&new.path) {
                Status::Kept
            } else {
                Status::Moved(old.path)
            };
            (new.name(), status, Some(old.content), Some(new.content))
        }
    };
    let empty = |stack: &Stack| Stack { sources: stack.sources.clone(), ..Stack::default() };
    let stacks = |old, new| compare_stacks(old, new, release, today).map(Some);
    let specs = |result: Result<_, InvalidSide>| Ok(Some(Sides::Specs(Box::new(result?))));
    let sides = match (old, new) {
        (Some(Content::Spec(_)), _) if has_same_files => Ok(None),
        (Some(Content::Spec(old)), Some(Content::Spec(new))) => specs(SpecComparison::new(Some(*old), *new)),
        (_, Some(Content::Spec(new))) => specs(SpecComparison::new(None, *new)),
        (Some(Content::Spec(old)), _) => specs(SpecComparison::deleted(*old)),
        // Even with the same files, an `env_file` can differ, because it is not among the sources.
        (Some(Content::Files(old)), Some(Content::Files(new))) => stacks(*old, *new),
        (None, Some(Content::Files(new))) => stacks(empty(&new), *new),
        (Some(Content::Files(old)), None) => {
            let new = empty(&old);
            stacks(*old, new)
        }
        (None, None) => Ok(None),
    };
    EnvironmentDiff { path, status, sides, edits: Vec::new() }
}

fn compare_stacks(old: Stack, new: Stack, release: Option<Release>, today: Date) -> Result<Sides, Obstacle> {
    // The servers of a file that parses on only one side would look removed, or new.
    let [before, after] = [&old, &new].map(|stack| {
        let unparsed = stack.diagnostics.iter().filter(|finding| finding.rule.has_tag(Tag::Unparsed));
        unparsed
            .filter_map(|finding| Some(stack.sources.locate(finding.span()?).file.to_owned()))
            .collect::<BTreeSet<_>>()
    });
    if before != after {
        return Err(if after.is_subset(&before) { Obstacle::WasInvalid } else { Obstacle::Invalid(None) });
    }
    // So would a sentinel whose start can be read on only one side: it then belongs to no set, or is taken for a server.
    let is_unread = |server: &ExistingServer| {
        server.unknowns.iter().any(|unknown| unknown.scope == UnknownScope::AnySetting)
    };
    let is_mistaken = |server: &ExistingServer, other: &ExistingServer| {
        let has_other_role = server.kind != other.kind
            || server.kind == ConfigKind::Sentinel && is_unread(server) != is_unread(other);
        server.path() == other.path() && has_other_role && (is_unread(server) || is_unread(other))
    };
    if old.servers.iter().any(|server| new.servers.iter().any(|other| is_mistaken(server, other))) {
        return Err(Obstacle::Unread);
    }
    let mut comparison = StackComparison::new(old, new, release, today);
    comparison.drop_old_gaps();
    Ok(Sides::Stacks(Box::new(comparison)))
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
    pub fn report(&self) -> EnvironmentReport<'_> {
        let mut report = EnvironmentReport {
            name: self.path.to_string_lossy().into_owned(),
            status: self.status.clone(),
            changes: None,
            is_spec: matches!(self.sides, Ok(Some(Sides::Specs(_)))),
            obstacle: None,
            edits: &self.edits,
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
