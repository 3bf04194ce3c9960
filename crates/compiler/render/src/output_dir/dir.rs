//! Access to the output directory. `cap_std` keeps every path inside it, even if it changes during a run. `cap_std`
//! rejects symlinks that escape the directory; this module rejects the rest.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use cap_std::fs::{Dir, FileType, FileTypeExt, MetadataExt, OpenOptions, OpenOptionsExt};
use rustix::fs::OFlags;

use super::OutputError;
use crate::Bytes;
use crate::conflicts::parents;

/// An open output directory. Its methods take relative paths.
pub(super) struct OutputDir {
    pub(super) path: PathBuf,
    pub(super) handle: Dir,
}

impl OutputDir {
    /// Returns `None` if it does not exist. `path` itself may be a symlink, because the user chose it.
    pub(super) fn open(path: &Path) -> Result<Option<Self>, OutputError> {
        let io_error = |cause| OutputError::Io { action: "read", path: path.to_owned(), cause };
        let found = match none_if_not_found(fs::metadata(path)).map_err(io_error)? {
            Some(metadata) if metadata.is_dir() => {
                // `Dir::open_ambient_dir` uses O_PATH, and such a descriptor cannot be locked.
                let handle = Dir::from_std_file(File::open(path).map_err(io_error)?);
                return Ok(Some(OutputDir { path: path.to_owned(), handle }));
            }
            Some(_) => "not a directory",
            None if path.is_symlink() => "a broken symbolic link",
            None => return Ok(None),
        };
        Err(OutputError::WrongFileType { path: path.to_owned(), found, expected: "the output directory" })
    }

    /// The directory of a file, or `None` if it does not exist. Its files can then be read without checking all
    /// parents again.
    pub(super) fn open_parent(&self, file: &str) -> Result<Option<Self>, OutputError> {
        let parent = parent(file);
        if !self.exists(parent, FileType::dir())? {
            return Ok(None);
        }
        let handle =
            none_if_not_found(self.handle.open_dir(parent)).map_err(self.io_error_context("read", parent))?;
        let path = if parent == "." { self.path.clone() } else { self.path.join(parent) };
        Ok(handle.map(|handle| OutputDir { path, handle }))
    }

    /// Whether `path` exists. Fails if it is not of type `expected`, or if one of its parents is not a real directory.
    pub(super) fn exists(&self, path: &str, expected: FileType) -> Result<bool, OutputError> {
        for (path, expected) in
            parents(path).map(|parent| (parent, FileType::dir())).chain([(path, expected)])
        {
            let metadata = none_if_not_found(self.handle.symlink_metadata(path))
                .map_err(self.io_error_context("read", path))?;
            let Some(metadata) = metadata else { return Ok(false) };
            if metadata.file_type() != expected {
                return Err(OutputError::WrongFileType {
                    path: self.path.join(path),
                    found: describe(metadata.file_type()),
                    expected: describe(expected),
                });
            }
        }
        Ok(true)
    }

    pub(super) fn is_dir(&self, path: &str) -> bool {
        self.exists(path, FileType::dir()).unwrap_or(false)
    }

    /// The shortest prefix of a file's path that is not an existing directory.
    pub(super) fn first_non_dir<'p>(&self, file: &'p str) -> &'p str {
        parents(file).find(|parent| !self.is_dir(parent)).unwrap_or(file)
    }

    /// The content and mode of a regular file, or `None` if it does not exist.
    pub(super) fn read(&self, path: &str) -> Result<Option<(Bytes, u32)>, OutputError> {
        if !self.exists(path, FileType::file())? {
            return Ok(None);
        }
        // The file may have been replaced with a symlink or a pipe since the check above, so do not follow or block.
        let flags = (OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed();
        let file = self.handle.open_with(path, OpenOptions::new().read(true).custom_flags(flags));
        let content = file.and_then(|mut file| {
            let mut bytes = Vec::new();
            file.read_to_end(&mut bytes)?;
            Ok((bytes.into(), file.metadata()?.mode() & 0o7777))
        });
        none_if_not_found(content).map_err(self.io_error_context("read", path))
    }

    /// The sorted paths of a directory's entries; empty if it does not exist.
    pub(super) fn list(&self, path: &str) -> Result<Vec<String>, OutputError> {
        if !self.exists(path, FileType::dir())? {
            return Ok(Vec::new());
        }
        let entries = self.handle.read_dir(path).and_then(|entries| {
            entries.map(|entry| Ok(format!("{path}/{}", entry?.file_name().display()))).collect()
        });
        let mut entries: Vec<String> =
            none_if_not_found(entries).map_err(self.io_error_context("read", path))?.unwrap_or_default();
        entries.sort();
        Ok(entries)
    }

    /// Adds context to an I/O error, for `map_err`.
    pub(super) fn io_error_context(
        &self,
        action: &'static str,
        path: &str,
    ) -> impl FnOnce(io::Error) -> OutputError {
        move |cause| OutputError::Io { action, path: self.path.join(path), cause }
    }
}

pub(super) fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or(".", |(parent, _)| parent)
}

pub(super) fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

/// Turns "not found" into `None`.
pub(super) fn none_if_not_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn describe(file_type: FileType) -> &'static str {
    if file_type.is_symlink() {
        "a symbolic link"
    } else if file_type.is_dir() {
        "a directory"
    } else if file_type.is_file() {
        "a file"
    } else if file_type.is_fifo() {
        "a pipe"
    } else {
        "a special file"
    }
}
