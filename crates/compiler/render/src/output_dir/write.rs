//! Brings an output directory up to date, with all files or none.
//!
//! 1. Stage the changed files in the work directory, and check that their destinations are writable.
//! 2. Save the new manifest as a pending one. If this run is killed, the next one uses it to recognize these files.
//! 3. Remove obsolete files, rename the staged ones into place, and rename the manifest last.
//!
//! Only the manifest is synced to disk, because syncing each file would take minutes for a large fleet. The next run
//! repairs files that a power failure has damaged.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::path::Path;
use std::sync::LazyLock;

use cachewright_model::Model;
use cap_std::fs::{
    Dir, DirBuilder, DirBuilderExt, FileType, OpenOptions, OpenOptionsExt, Permissions, PermissionsExt,
};
use rayon::prelude::*;
use rustix::fs::{Access, AtFlags, accessat};

use super::compare::{ChangedFile, compare_dir};
use super::dir::{OutputDir, file_name, none_if_not_found, parent};
use super::previous::pending_manifests;
use super::{FileOrigin, OutputComparison, OutputError, WORK_DIR};
use crate::artifact::PRIVATE_MODE;
use crate::conflicts::parents;
use crate::{Artifact, MANIFEST};

/// The user of a container must be able to enter the directories that it mounts.
const DIR_MODE: u32 = 0o755;

/// Writes the rendered files of `model`, which include the manifest, to `root`. Returns what changed.
pub fn write<'a>(
    root: &Path,
    model: &Model,
    files: &'a [Artifact],
) -> Result<OutputComparison<'a>, OutputError> {
    let existed = OutputDir::open(root)?.is_some();
    let create_error =
        |cause| OutputError::Io { action: "create the directory", path: root.to_owned(), cause };
    fs::create_dir_all(root).map_err(create_error)?;
    let dir = OutputDir::open(root)?.ok_or_else(|| create_error(io::ErrorKind::NotFound.into()))?;
    let _lock = lock(&dir)?;
    // Rejects a symlink or file with this name.
    dir.exists(WORK_DIR, FileType::dir())?;

    let result = update(&dir, model, files);

    // The next run removes whatever this cleanup leaves behind.
    let _ = remove_all(&dir, &staging_dir());
    // After a failure, the next run needs the pending manifests to recognize the files that were already moved.
    if result.is_ok() || pending_manifests(&dir).is_ok_and(|pending| pending.is_empty()) {
        let _ = remove_all(&dir, WORK_DIR);
    }
    if result.is_err() && !existed {
        let _ = fs::remove_dir(root);
    }
    result
}

/// Keeps other runs out until the returned file is dropped.
fn lock(dir: &OutputDir) -> Result<File, OutputError> {
    let file = dir.handle.try_clone().map_err(dir.io_error_context("lock", ""))?.into_std_file();
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(OutputError::Locked { path: dir.path.clone() }),
        Err(TryLockError::Error(cause)) => Err(dir.io_error_context("lock", "")(cause)),
    }
}

/// Takes the three steps of the module documentation, in a directory that is already locked.
fn update<'a>(
    dir: &OutputDir,
    model: &Model,
    files: &'a [Artifact],
) -> Result<OutputComparison<'a>, OutputError> {
    prepare_work_dir(dir).map_err(dir.io_error_context("write to", ""))?;
    let comparison = compare_dir(dir, model, files)?;
    // Never overwrite a file that no manifest lists: it is not ours.
    if let Some(path) = comparison.overwritten_paths(FileOrigin::Unmanaged).next() {
        return Err(OutputError::Unmanaged { path: dir.path.join(path) });
    }
    if let Some(file) = comparison.changed.iter().find(|file| may_have_saved_roles(model, file)) {
        return Err(OutputError::SavedRoles { path: dir.path.join(&file.new.path) });
    }
    stage_files(dir, &comparison.changed)?;
    // A missing permission must show now, while the output is still untouched.
    let obsolete = comparison.obsolete.iter().map(String::as_str);
    for path in paths_to_rename(dir, &comparison).into_iter().chain(obsolete).map(parent) {
        accessat(&dir.handle, path, Access::WRITE_OK | Access::EXEC_OK, AtFlags::empty())
            .map_err(|errno| dir.io_error_context("write to", path)(errno.into()))?;
    }
    // An unchanged manifest already lists all files.
    let manifest = files.iter().find(|file| comparison.manifest_changed && file.path == MANIFEST);
    let pending = manifest.map(|manifest| save_pending(dir, manifest)).transpose();
    let pending = pending.map_err(dir.io_error_context("write", MANIFEST))?;
    commit(dir, &comparison, pending).map_err(|error| OutputError::Incomplete(Box::new(error)))?;
    open_dirs(dir, files);
    Ok(comparison)
}

/// Gives the rendered directories the permissions that a umask has taken, now or in an earlier run. A directory stays as
/// it is if it has secrets, or files that are not ours. So does the output directory itself, which is the user's.
fn open_dirs(dir: &OutputDir, files: &[Artifact]) {
    let mut dirs: BTreeSet<&str> = files.iter().flat_map(|file| parents(&file.path)).collect();
    let ours: LazyLock<BTreeSet<&str>, _> = LazyLock::new(|| {
        files.iter().flat_map(|file| parents(&file.path).chain([file.path.as_str()])).collect()
    });
    for file in files.iter().filter(|file| file.mode == PRIVATE_MODE) {
        dirs.remove(parent(&file.path));
    }
    dirs.into_par_iter().for_each(|path| {
        let Ok(metadata) = dir.handle.symlink_metadata(path) else { return };
        let mode = metadata.permissions().mode();
        let is_ours =
            || dir.list(path).is_ok_and(|entries| entries.iter().all(|entry| ours.contains(entry.as_str())));
        if mode & DIR_MODE != DIR_MODE && is_ours() {
            // This fails for the directory of another user, who has chosen its mode.
            let _ = dir.handle.set_permissions(path, Permissions::from_mode(mode | DIR_MODE));
        }
    });
}

/// Whether a server may have saved a failover in the old file. With the first roles again, the next restart would make the
/// primary a replica.
fn may_have_saved_roles(model: &Model, file: &ChangedFile<'_>) -> bool {
    file.old.as_ref().is_some_and(|old| old.origin == FileOrigin::Edited)
        && model
            .deployments
            .iter()
            .any(|deployment| deployment.has_roles_in_files() && deployment.dir_name() == file.new.deployment)
}

/// Removes the staged files of a killed run, and hides the work directory from git.
fn prepare_work_dir(dir: &OutputDir) -> io::Result<()> {
    let gitignore = format!("{WORK_DIR}/.gitignore");
    dir.handle.create_dir_all(WORK_DIR)?;
    remove_all(dir, &staging_dir())?;
    remove_all(dir, &gitignore)?;
    dir.handle.write(gitignore, "*\n")
}

fn stage_files(dir: &OutputDir, files: &[ChangedFile<'_>]) -> Result<(), OutputError> {
    files.par_chunk_by(|a, b| parent(&a.new.path) == parent(&b.new.path)).try_for_each(|siblings| {
        let first = &siblings[0].new.path;
        let parent = create_staged_parent(dir, first).map_err(dir.io_error_context("write", first))?;
        for file in siblings {
            create_file(&parent, file.new).map_err(dir.io_error_context("write", &file.new.path))?;
        }
        Ok(())
    })
}

fn create_staged_parent(dir: &OutputDir, file: &str) -> io::Result<Dir> {
    let path = staged_path(file);
    dir.handle.create_dir_with(parent(&path), DirBuilder::new().recursive(true).mode(DIR_MODE))?;
    dir.handle.open_dir(parent(&path))
}

fn create_file(parent: &Dir, artifact: &Artifact) -> io::Result<cap_std::fs::File> {
    let name = file_name(&artifact.path);
    // The mode is set on creation so that secrets are never readable, and again to override the umask.
    let mut file =
        parent.open_with(name, OpenOptions::new().write(true).create_new(true).mode(artifact.mode))?;
    file.set_permissions(Permissions::from_mode(artifact.mode))?;
    file.write_all(&artifact.bytes)?;
    Ok(file)
}

/// Saves a manifest next to those of interrupted runs, and returns its path.
fn save_pending(dir: &OutputDir, manifest: &Artifact) -> io::Result<String> {
    let path = |number: usize| format!("{WORK_DIR}/pending-{number}.json");
    let mut number = 0;
    while dir.handle.exists(path(number)) {
        number += 1;
    }
    create_file(&create_staged_parent(dir, MANIFEST)?, manifest)?.sync_all()?;
    dir.handle.rename(staged_path(MANIFEST), &dir.handle, path(number))?;
    Ok(path(number))
}

/// Step 3 of the module documentation: the only one that changes the output.
fn commit(
    dir: &OutputDir,
    comparison: &OutputComparison<'_>,
    pending_manifest: Option<String>,
) -> Result<(), OutputError> {
    let rename = |from: String, to: &str| {
        dir.handle.rename(from, &dir.handle, to).map_err(dir.io_error_context("write", to))
    };
    for path in &comparison.obsolete {
        dir.handle.remove_file(path).map_err(dir.io_error_context("remove", path))?;
    }
    // Children before their parents. Removing fails for directories that are not empty.
    for path in comparison.obsolete_dirs.iter().rev().filter(|path| dir.is_dir(path)) {
        let _ = dir.handle.remove_dir(path);
    }
    for path in paths_to_rename(dir, comparison) {
        rename(staged_path(path), path)?;
    }
    for (file, _) in &comparison.wrong_mode {
        let permissions = Permissions::from_mode(file.mode);
        dir.handle
            .set_permissions(&file.path, permissions)
            .map_err(dir.io_error_context("set the mode of", &file.path))?;
    }
    pending_manifest.map_or(Ok(()), |pending| rename(pending, MANIFEST))
}

/// The changed files, except that a new directory is renamed as a whole.
fn paths_to_rename<'a>(dir: &OutputDir, comparison: &OutputComparison<'a>) -> BTreeSet<&'a str> {
    let mut paths = BTreeSet::new();
    for file in &comparison.changed {
        if !parents(&file.new.path).any(|parent| paths.contains(parent)) {
            paths.insert(dir.first_non_dir(&file.new.path));
        }
    }
    paths
}

/// Like `rm -rf`.
fn remove_all(dir: &OutputDir, path: &str) -> io::Result<()> {
    if dir.is_dir(path) {
        dir.handle.remove_dir_all(path)
    } else {
        none_if_not_found(dir.handle.remove_file(path)).map(drop)
    }
}

fn staging_dir() -> String {
    format!("{WORK_DIR}/staged")
}

fn staged_path(path: &str) -> String {
    format!("{}/{path}", staging_dir())
}
