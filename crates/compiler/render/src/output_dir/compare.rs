//! Compares rendered files with an output directory, to find what writing them would change.

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_model::Model;

use super::dir::{OutputDir, file_name, parent};
use super::previous::PreviousRuns;
use super::{OutputError, WORK_DIR};
use crate::conflicts::parents;
use crate::manifest::versions;
use crate::{Artifact, Bytes, MANIFEST};

/// How an output directory differs from the rendered files. The file lists and counts exclude the manifest.
#[derive(Debug, Default)]
pub struct OutputComparison<'a> {
    /// Files that are missing or have different content.
    pub changed: Vec<ChangedFile<'a>>,
    /// Files that differ only in their mode, with the mode on disk.
    pub wrong_mode: Vec<(&'a Artifact, u32)>,
    pub unchanged: usize,
    /// Files that are no longer rendered. Writing removes them.
    pub obsolete: BTreeSet<String>,
    /// Files that are no longer rendered, but were edited by hand. Writing keeps them.
    pub obsolete_but_edited: Vec<String>,
    /// Files that `render` did not write. Only [`compare`] fills this list. Writing keeps these files.
    pub foreign: Vec<String>,
    /// The directories of files that are no longer rendered, even if an interrupted run has removed the files.
    pub(super) obsolete_dirs: BTreeSet<String>,
    /// Whether the manifest is missing or has different content.
    pub manifest_changed: bool,
    pub version_changes: Vec<VersionChange>,
}

/// A rendered file that differs from the one on disk.
#[derive(Debug)]
pub struct ChangedFile<'a> {
    /// `None` if the file does not exist yet.
    pub old: Option<ExistingFile>,
    pub new: &'a Artifact,
}

/// A file in the output directory.
#[derive(Debug)]
pub struct ExistingFile {
    pub bytes: Bytes,
    pub mode: u32,
    pub origin: FileOrigin,
    /// Whether a manifest says that it was rendered with secrets.
    pub has_secrets: bool,
}

/// Who wrote the content of an existing file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileOrigin {
    /// A manifest lists it with this checksum.
    Rendered,
    /// A manifest lists it with a different checksum.
    Edited,
    /// No manifest lists it.
    Unmanaged,
}

/// A deployment whose engine or version differs from the last run.
#[derive(Debug)]
pub struct VersionChange {
    pub deployment: String,
    pub old: String,
    pub new: String,
    /// False if the rendered files name the version, as that of an image or a service.
    pub needs_install: bool,
}

impl<'a> OutputComparison<'a> {
    /// The paths of the existing files that writing overwrites, limited to those whose current content has this origin.
    pub fn overwritten_paths(&self, origin: FileOrigin) -> impl Iterator<Item = &str> {
        self.changed
            .iter()
            .filter(move |file| file.old.as_ref().is_some_and(|old| old.origin == origin))
            .map(|file| file.new.path.as_str())
    }

    /// Records how one rendered file differs. `old` has the content and mode on disk.
    fn add(&mut self, new: &'a Artifact, old: Option<(Bytes, u32)>, previous: &PreviousRuns) {
        match old {
            // The manifest has a flag of its own, and is in none of the lists.
            old if new.path == MANIFEST => {
                self.manifest_changed = old.is_none_or(|(bytes, _)| bytes != new.bytes);
            }
            Some((bytes, mode)) if bytes != new.bytes => {
                let origin = previous.origin(&new.path, &bytes);
                let old = ExistingFile { bytes, mode, origin, has_secrets: previous.has_secrets(&new.path) };
                self.changed.push(ChangedFile { old: Some(old), new });
            }
            Some((_, mode)) if mode != new.mode => self.wrong_mode.push((new, mode)),
            Some(_) => self.unchanged += 1,
            None => self.changed.push(ChangedFile { old: None, new }),
        }
    }

    /// Passes on `found`, the result of looking up `file`, with one exception. If a file is where a directory is
    /// needed or the reverse, and writing removes that obstacle as obsolete, then `file` counts as missing instead of
    /// as an error.
    fn none_if_obsolete<T>(
        &self,
        found: Result<Option<T>, OutputError>,
        dir: &OutputDir,
        file: &str,
    ) -> Result<Option<T>, OutputError> {
        match found {
            Err(OutputError::WrongFileType { .. })
                if self.is_vacant_after_cleanup(dir, dir.first_non_dir(file)) =>
            {
                Ok(None)
            }
            found => found,
        }
    }

    /// Whether nothing is left at `path` after removing the obsolete files. This lets a file become a directory, and
    /// the reverse.
    fn is_vacant_after_cleanup(&self, dir: &OutputDir, path: &str) -> bool {
        self.obsolete.contains(path)
            || (self.obsolete_dirs.contains(path)
                && dir.list(path).is_ok_and(|entries| {
                    entries.iter().all(|entry| self.is_vacant_after_cleanup(dir, entry))
                }))
    }
}

/// Compares the rendered files of `model` with the directory `root`, which does not have to exist.
pub fn compare<'a>(
    root: &Path,
    model: &Model,
    files: &'a [Artifact],
) -> Result<OutputComparison<'a>, OutputError> {
    if let Some(dir) = OutputDir::open(root)? {
        let mut comparison = compare_dir(&dir, model, files)?;
        comparison.foreign = foreign_files(&dir, files, &comparison)?;
        return Ok(comparison);
    }
    let changed = files.iter().filter(|file| file.path != MANIFEST).map(|new| ChangedFile { old: None, new });
    Ok(OutputComparison { changed: changed.collect(), manifest_changed: true, ..OutputComparison::default() })
}

/// Whether a path is one that users commonly keep in an output directory: a `.toml`, `.md` or `.git*` file at its top.
pub fn may_be_beside_output(path: &str) -> bool {
    let has_extension =
        |wanted: &str| Path::new(path).extension().is_some_and(|extension| extension == wanted);
    !path.contains('/') && (path.starts_with(".git") || has_extension("md") || has_extension("toml"))
}

/// The entries that `render` did not write. They matter, because scripts and tools use whatever they find beside the
/// rendered files. A foreign directory is listed without its content.
fn foreign_files(
    dir: &OutputDir,
    files: &[Artifact],
    comparison: &OutputComparison<'_>,
) -> Result<Vec<String>, OutputError> {
    let obsolete = comparison.obsolete.iter().chain(&comparison.obsolete_but_edited);
    let known: BTreeSet<&str> =
        files.iter().map(|file| &file.path).chain(obsolete).map(String::as_str).collect();
    let dirs: BTreeSet<&str> = known.iter().flat_map(|path| parents(path)).collect();
    let mut foreign = Vec::new();
    for path in dirs.iter().copied().chain(["."]).filter(|path| dir.is_dir(path)) {
        let entries = dir.list(path)?.into_iter().map(|entry| entry.trim_start_matches("./").to_owned());
        let is_ours = |entry: &str| known.contains(entry) || dirs.contains(entry) || entry == WORK_DIR;
        foreign.extend(entries.filter(|entry| !is_ours(entry) && !may_be_beside_output(entry)));
    }
    Ok(foreign)
}

/// Like [`compare`], for an open directory, and without looking for foreign files.
pub(super) fn compare_dir<'a>(
    dir: &OutputDir,
    model: &Model,
    files: &'a [Artifact],
) -> Result<OutputComparison<'a>, OutputError> {
    let previous = PreviousRuns::read(dir, &model.name)?;
    let mut comparison = OutputComparison::default();

    // Obsolete files come first, because the next step must know which obstacles will be removed.
    let rendered: BTreeSet<&str> = files.iter().map(|file| file.path.as_str()).collect();
    for path in previous.paths().filter(|path| !rendered.contains(path)) {
        comparison.obsolete_dirs.extend(parents(path).map(str::to_owned));
        match dir.read(path) {
            Ok(None) => {}
            Ok(Some((bytes, _))) if previous.origin(path, &bytes) == FileOrigin::Rendered => {
                comparison.obsolete.insert(path.to_owned());
            }
            // It is no longer what we wrote, so it is not ours to delete.
            Ok(Some(_)) | Err(OutputError::WrongFileType { .. }) => {
                comparison.obsolete_but_edited.push(path.to_owned());
            }
            Err(error) => return Err(error),
        }
    }

    // Compare the rendered files, and open each directory only once.
    for siblings in files.chunk_by(|a, b| parent(&a.path) == parent(&b.path)) {
        let first = &siblings[0].path;
        let parent = comparison.none_if_obsolete(dir.open_parent(first), dir, first)?;
        for new in siblings {
            let old = parent.as_ref().map_or(Ok(None), |parent| parent.read(file_name(&new.path)));
            let old = comparison.none_if_obsolete(old, dir, &new.path)?;
            comparison.add(new, old, &previous);
        }
    }

    for (deployment, new) in versions(model) {
        if let Some(old) = previous.versions.get(&deployment).filter(|old| **old != new) {
            let needs_install = model
                .deployments
                .iter()
                .any(|found| found.dir_name() == deployment && found.platform.has_hosts());
            comparison.version_changes.push(VersionChange {
                deployment,
                old: old.clone(),
                new,
                needs_install,
            });
        }
    }
    Ok(comparison)
}
