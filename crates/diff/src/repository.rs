//! Compares each environment of a repository with its state in a git revision.

use std::collections::BTreeSet;
use std::path::PathBuf;

use cachewright_compile::Compiled;
use cachewright_compile::fix::diagnostic_key;
use cachewright_diagnostic::{Diagnostics, Level, Tag};
use cachewright_model::spec::Date;
use cachewright_scan::Stack;
use cachewright_scan::repository::{Content, EnvironmentPair, Revisions};
use cachewright_servers::catalog::Release;

use super::report::{DiffReport, EnvironmentReport};
use super::sides::{RenderedSpec, StackComparison};
use super::{UpgradeDiagnostics, diff};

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
#[derive(thiserror::Error, Debug, Clone, Copy, PartialEq, Eq)]
pub enum Obstacle {
    #[error("it has errors; run `cachewright check`")]
    Invalid,
    #[error("it had errors in the base revision")]
    WasInvalid,
    #[error("it has changed, but cachewright cannot read it; see `cachewright check`")]
    Unread,
}

pub struct EnvironmentDiff {
    path: PathBuf,
    status: Status,
    /// `None` if nothing has changed.
    sides: Result<Option<Sides>, Obstacle>,
}

enum Sides {
    /// `findings` are new warnings, and the errors of rules. They do not stop the comparison.
    Specs {
        old: Box<RenderedSpec>,
        new: Box<RenderedSpec>,
        findings: Diagnostics,
    },
    Stacks(Box<StackComparison>),
}

/// Sorted by path. `release` applies to the servers that do not state theirs.
pub fn compare(revisions: Revisions, release: Option<Release>, today: Date) -> Vec<EnvironmentDiff> {
    let mut all: Vec<_> =
        revisions.environments.into_iter().map(|pair| compare_pair(pair, release, today)).collect();
    for path in revisions.unread {
        all.push(EnvironmentDiff { path, status: Status::Kept, sides: Err(Obstacle::Unread) });
    }
    all.sort_by(|a, b| a.path.cmp(&b.path));
    all
}

fn compare_pair(pair: EnvironmentPair, release: Option<Release>, today: Date) -> EnvironmentDiff {
    let has_same_files = matches!(&pair, EnvironmentPair::Kept { old, new } if old.has_same_files(new));
    let (path, status, old, new) = match pair {
        EnvironmentPair::New(new) => (new.path, Status::New, None, Some(new.content)),
        EnvironmentPair::Deleted(old) => (old.path, Status::Deleted, Some(old.content), None),
        EnvironmentPair::Kept { old, new } => {
            let status = if old.path == new.path || new.has_file(&old.path) || old.has_file(&new.path) {
                Status::Kept
            } else {
                Status::Moved(old.path)
            };
            (new.path, status, Some(old.content), Some(new.content))
        }
    };
    let empty = |stack: &Stack| Stack { sources: stack.sources.clone(), ..Stack::default() };
    let stacks = |old, new| compare_stacks(old, new, release, today).map(Some);
    let sides = match (old, new) {
        (Some(Content::Spec(_)), _) if has_same_files => Ok(None),
        (Some(Content::Spec(old)), Some(Content::Spec(new))) => compare_specs(Some(*old), *new).map(Some),
        (_, Some(Content::Spec(new))) => compare_specs(None, *new).map(Some),
        (Some(Content::Spec(old)), _) => render_old(*old).map(|old| {
            Some(Sides::Specs { new: Box::new(old.without_servers()), old, findings: Diagnostics::default() })
        }),
        // An `env_file` can still differ, because it is not among the sources.
        (Some(Content::Files(old)), Some(Content::Files(new))) if has_same_files => {
            Ok(compare_stacks(*old, *new, release, today).ok().filter(Sides::has_certain_changes))
        }
        (Some(Content::Files(old)), Some(Content::Files(new))) => stacks(*old, *new),
        (None, Some(Content::Files(new))) => stacks(empty(&new), *new),
        (Some(Content::Files(old)), None) => {
            let new = empty(&old);
            stacks(*old, new)
        }
        (None, None) => Ok(None),
    };
    EnvironmentDiff { path, status, sides }
}

fn render_old(compiled: Compiled) -> Result<Box<RenderedSpec>, Obstacle> {
    RenderedSpec::ignoring_rules(compiled).map(Box::new).map_err(|_| Obstacle::WasInvalid)
}

fn compare_specs(old: Option<Compiled>, new: Compiled) -> Result<Sides, Obstacle> {
    let known: BTreeSet<_> = old.iter().flat_map(|old| old.diagnostics.iter()).map(diagnostic_key).collect();
    let mut findings = new.diagnostics.clone();
    findings.retain_mut(|finding| {
        finding.level == Level::Error
            || finding.level == Level::Warning && !known.contains(&diagnostic_key(finding))
    });
    let new = RenderedSpec::new(new).map_err(|_| Obstacle::Invalid)?;
    let old = match old {
        Some(old) => render_old(old)?,
        None => Box::new(new.without_servers()),
    };
    Ok(Sides::Specs { old, new: Box::new(new), findings })
}

fn compare_stacks(old: Stack, new: Stack, release: Option<Release>, today: Date) -> Result<Sides, Obstacle> {
    // The servers of a file that does not parse would look removed, or new.
    for (stack, obstacle) in [(&new, Obstacle::Invalid), (&old, Obstacle::WasInvalid)] {
        if stack.diagnostics.iter().any(|finding| finding.rule.has_tag(Tag::Unparsed)) {
            return Err(obstacle);
        }
    }
    let comparison = StackComparison::new(old, new, release, today).map_err(|_| Obstacle::Unread)?;
    Ok(Sides::Stacks(Box::new(comparison)))
}

impl Sides {
    fn has_certain_changes(&self) -> bool {
        let diff = self.report().diff;
        !diff.nodes.is_empty() || diff.deployments.iter().any(|(_, change)| change.class.is_compared())
    }

    fn report(&self) -> DiffReport<'_> {
        match self {
            Sides::Stacks(comparison) => comparison.report(),
            Sides::Specs { old, new, findings } => {
                let mut diff = diff(old.as_diff_side(), new.as_diff_side());
                if !findings.is_empty() {
                    let (diagnostics, sources) = (findings.clone(), new.sources.clone());
                    diff.diagnostics.push(UpgradeDiagnostics {
                        diagnostics,
                        sources,
                        is_auto_fixable: false,
                    });
                }
                new.report(old, diff)
            }
        }
    }
}

impl EnvironmentDiff {
    pub fn report(&self) -> EnvironmentReport<'_> {
        let mut report = EnvironmentReport {
            name: self.path.to_string_lossy().into_owned(),
            status: self.status.clone(),
            changes: None,
            obstacle: None,
        };
        match &self.sides {
            Ok(sides) => {
                report.changes = sides.as_ref().map(Sides::report).filter(|changes| !changes.diff.is_empty());
            }
            Err(obstacle) => report.obstacle = Some(*obstacle),
        }
        // Without a spec, `apply` cannot run.
        if let (Status::Deleted, Some(changes)) = (&self.status, &mut report.changes) {
            changes.steps.clear();
        }
        report
    }
}
