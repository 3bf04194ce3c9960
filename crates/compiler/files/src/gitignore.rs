//! The `.gitignore` files of a walk. The walker of the `ignore` crate would follow one that is a symlink, to `/dev/zero`
//! or to a file outside the repository. Git does not.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{PoisonError, RwLock};

use ignore::gitignore::Gitignore;

use super::paths::repository_root;
use super::{FileError, MAX_FILE_BYTES};

/// The `.gitignore` files that were loaded so far, by the absolute path of their directory.
#[derive(Default)]
pub(super) struct IgnoreFiles(RwLock<BTreeMap<PathBuf, DirRules>>);

struct DirRules {
    patterns: Gitignore,
    /// The files above a repository do not apply in it.
    is_repository_root: bool,
}

impl IgnoreFiles {
    /// Loads the files of a directory, and of those above it in its repository.
    pub(super) fn above(dir: &Path) -> Result<Self, FileError> {
        let files = Self::default();
        let top = repository_root(dir).unwrap_or(dir);
        for ancestor in dir.ancestors().take_while(|ancestor| ancestor.starts_with(top)) {
            files.load(ancestor)?;
        }
        Ok(files)
    }

    /// Loads the `.gitignore` of one directory. Call this before [`Self::is_ignored`] for anything in `dir`.
    pub(super) fn load(&self, dir: &Path) -> Result<(), FileError> {
        let path = dir.join(".gitignore");
        let is_repository_root = dir.join(".git").exists();
        let patterns = match fs::symlink_metadata(&path) {
            Ok(file) if file.is_file() && file.len() > MAX_FILE_BYTES => {
                return Err(FileError::LargeGitignore);
            }
            // Like git, skip invalid patterns.
            Ok(file) if file.is_file() => Gitignore::new(path).0,
            _ if is_repository_root => Gitignore::empty(),
            _ => return Ok(()),
        };
        let mut dirs = self.0.write().unwrap_or_else(PoisonError::into_inner);
        dirs.insert(dir.to_owned(), DirRules { patterns, is_repository_root });
        Ok(())
    }

    /// The nearest file with a matching pattern decides.
    pub(super) fn is_ignored(&self, path: &Path, is_dir: bool) -> bool {
        let dirs = self.0.read().unwrap_or_else(PoisonError::into_inner);
        for rules in path.ancestors().skip(1).filter_map(|dir| dirs.get(dir)) {
            let found = rules.patterns.matched(path, is_dir);
            if !found.is_none() || rules.is_repository_root {
                return found.is_ignore();
            }
        }
        false
    }
}
