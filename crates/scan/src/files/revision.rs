//! The files of a git revision, addressed by the paths that they would have in the working tree.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use super::paths::repository_root;
use super::{FileError, MAX_FILE_BYTES};

const SYMLINK_MODE: &str = "120000";

/// Splits `REVISION:PATH`. Only the syntax decides, never the file system: a commit could add a file named
/// `main:shop.toml`. A file with a colon in its name is written as `./a:b.toml`.
pub(super) fn split_revision(input: &Path) -> Option<(&str, &Path)> {
    let (revision, path) = input.to_str()?.split_once(':')?;
    (!revision.starts_with(['.', '/'])).then_some((revision, Path::new(path)))
}

pub(super) struct GitTree {
    /// The top of the working tree.
    pub(super) root: PathBuf,
    /// By absolute path.
    blobs: BTreeMap<PathBuf, Blob>,
}

struct Blob {
    id: String,
    is_symlink: bool,
}

impl GitTree {
    /// Lists a revision of the repository that contains `dir`. An empty `revision` selects the staging area.
    pub(super) fn open(revision: &str, dir: &Path) -> Result<Self, FileError> {
        let unknown = |reason: &str| FileError::Git(format!("there is no revision `{revision}`: {reason}"));
        let root = repository_root(dir).ok_or_else(|| unknown("not in a git repository"))?;
        // The entries are `MODE ID STAGE\tPATH` and `MODE TYPE ID\tPATH`.
        let (listing, id_column) = match revision {
            "" => (git(root, &["ls-files", "--stage", "-z"]), 1),
            _ => (git(root, &["ls-tree", "-r", "-z", "--", revision]), 2),
        };
        let listing = listing.map_err(|error| unknown(&error.to_string()))?;
        let blobs = listing.split(|byte| *byte == 0).filter_map(|entry| {
            let (columns, path) = str::from_utf8(entry).ok()?.split_once('\t')?;
            let id = columns.split(' ').nth(id_column)?.to_owned();
            Some((root.join(path), Blob { id, is_symlink: columns.starts_with(SYMLINK_MODE) }))
        });
        Ok(GitTree { root: root.to_owned(), blobs: blobs.collect() })
    }

    pub(super) fn read(&self, path: &Path) -> Result<Vec<u8>, FileError> {
        let blob = self.blobs.get(path).ok_or_else(not_in_revision)?;
        // The size comes first, because the output of the next command is read into memory whole.
        let size = String::from_utf8(git(&self.root, &["cat-file", "-s", &blob.id])?)?;
        if size.trim().parse().unwrap_or(u64::MAX) > MAX_FILE_BYTES {
            return Err(FileError::TooLarge);
        }
        git(&self.root, &["cat-file", "blob", &blob.id])
    }

    pub(super) fn read_link(&self, path: &Path) -> Option<PathBuf> {
        self.blobs.get(path).filter(|blob| blob.is_symlink)?;
        Some(OsStr::from_bytes(&self.read(path).ok()?).into())
    }

    pub(super) fn list(&self, dir: &Path) -> Result<Vec<String>, FileError> {
        let files = self.blobs.keys().filter_map(|path| path.strip_prefix(dir).ok());
        let files: Vec<String> = files.map(|path| path.to_string_lossy().into_owned()).collect();
        if files.is_empty() { Err(not_in_revision()) } else { Ok(files) }
    }
}

fn not_in_revision() -> FileError {
    io::Error::new(io::ErrorKind::NotFound, "it does not exist in that revision").into()
}

/// Runs git at the top of the working tree. A commit can disguise any subdirectory as a bare repository, with its own
/// branches and configuration.
fn git(root: &Path, args: &[&str]) -> Result<Vec<u8>, FileError> {
    let start = Instant::now();
    let output = Command::new("git").args(args).current_dir(root).output();
    tracing::debug!(elapsed = ?start.elapsed(), "git {}", args.join(" "));
    let output = output.map_err(|error| FileError::Git(format!("cannot run git: {error}")))?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    Err(FileError::Git(
        String::from_utf8_lossy(&output.stderr).trim().trim_start_matches("fatal: ").to_owned(),
    ))
}
