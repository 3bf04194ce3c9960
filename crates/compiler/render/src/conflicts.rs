//! Detects conflicting output paths.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use cachewright_diagnostic::{Diagnostic, Span, builtin};

use super::MANIFEST;
use super::artifact::Artifact;
use super::error::{RenderError, RenderErrorKind};

/// How many files have each path.
type PathCounts<'f> = BTreeMap<&'f str, usize>;

/// Returns an error for each file that cannot exist together with another.
///
/// `files` must be sorted by path. `declared` has the paths of custom artifacts, and where the spec declares them.
/// `host_dirs` are the top-level directories of `--layout host`.
pub(super) fn find(
    files: &[Artifact],
    declared: &[(String, Span)],
    host_dirs: &BTreeSet<&str>,
) -> Vec<RenderError> {
    let by_path = files.chunk_by(|a, b| a.path == b.path);
    let mut counts: PathCounts<'_> =
        by_path.clone().map(|same| (same[0].path.as_str(), same.len())).collect();
    // The manifest is not among the files yet, but its path is taken.
    *counts.entry(MANIFEST).or_default() += 1;
    // Conflicts of custom artifacts are reported first, because they can point at a declaration in the spec.
    let mut errors = custom_conflicts(declared, &counts);
    if !errors.is_empty() {
        return errors;
    }
    for same in by_path {
        let file = &same[0];
        let kind = if same.len() > 1 || file.path == MANIFEST {
            RenderErrorKind::DuplicatePath
        } else if let Some(parent) = parents(&file.path).find(|parent| counts.contains_key(parent)) {
            RenderErrorKind::ParentIsFile { file: parent.to_owned() }
        } else if file.node.is_none() && host_dirs.contains(file.deployment.as_str()) {
            RenderErrorKind::HostDirConflict { name: file.deployment.clone() }
        } else {
            continue;
        };
        errors.push(RenderError {
            artifact: file.path.clone(),
            deployment: file.deployment.clone(),
            node: file.node.clone(),
            kind,
        });
    }
    // One cause usually affects several files in a row, so keep only the first.
    errors.dedup_by(|a, b| a.kind == b.kind);
    errors
}

/// An error for each declared artifact whose path collides with another file. `files` counts the artifacts too.
fn custom_conflicts(declared: &[(String, Span)], files: &PathCounts<'_>) -> Vec<RenderError> {
    let mut spans: BTreeMap<&str, BTreeSet<Span>> = BTreeMap::new();
    for (path, span) in declared {
        spans.entry(path).or_default().insert(*span);
    }

    let mut errors = Vec::new();
    for (path, span) in declared {
        let duplicate = spans.get(path.as_str()).and_then(|spans| spans.iter().find(|other| *other != span));
        let title = if duplicate.is_some() {
            format!("two artifacts are rendered to `{path}`")
        } else if files.get(path.as_str()).is_some_and(|count| *count > 1) {
            format!("`{path}` is the path of a built-in file")
        } else if let Some(dir) = parents(path).find(|dir| files.contains_key(dir)) {
            format!("`{path}` cannot be created, because `{dir}` is a file")
        } else if let Some(child) = first_child(files, path) {
            format!("`{path}` cannot be a file, because it is a parent directory of `{child}`")
        } else {
            continue;
        };
        let mut diagnostic = Diagnostic::new(builtin::ARTIFACT_CLASH, *span, title);
        diagnostic = match duplicate {
            Some(other) => {
                diagnostic.related(*other, "the other artifact").help("give one of them another `path`")
            }
            None => diagnostic.help("give the artifact another `path`"),
        };
        let deployment = path.split_once('/').map_or("", |(dir, _)| dir).to_owned();
        errors.push(RenderError {
            artifact: path.clone(),
            deployment,
            node: None,
            kind: RenderErrorKind::Custom(Box::new(diagnostic)),
        });
    }
    errors
}

/// The parent directories of a relative path, outermost first.
pub(super) fn parents(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(end, _)| &path[..end])
}

/// The first file below the directory `path`, if there is any.
fn first_child<'f>(files: &PathCounts<'f>, path: &str) -> Option<&'f str> {
    let dir = format!("{path}/");
    // The paths are sorted, so those below `dir` come directly after it.
    let after = (Bound::Excluded(dir.as_str()), Bound::Unbounded);
    let (next, _) = files.range::<str, _>(after).next()?;
    next.starts_with(&dir).then_some(next)
}
