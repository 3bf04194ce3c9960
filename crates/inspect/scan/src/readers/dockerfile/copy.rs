//! Works out which files `COPY` and `ADD` put where.

use std::path::{Path, PathBuf};

use cachewright_diagnostic::MappedText;

use crate::loader::normalize;
use crate::process::{FileEntry, FileSystem};
use crate::{FileKind, Loader, ReadError};

/// A larger directory is recorded as a whole, which hides what the image already has there.
const MAX_MERGED_FILES: usize = 100;

/// What an instruction puts into the image, by the path there.
type Entries = Vec<(PathBuf, FileEntry)>;

/// The last argument of `COPY` or `ADD`.
pub(super) struct Destination {
    pub path: PathBuf,
    /// Whether the instruction shows that it is a directory.
    pub is_dir: bool,
}

impl Destination {
    /// Copies from the first of the possible build contexts that has the source.
    pub(super) fn copy_from_context(
        &self,
        source: &MappedText,
        contexts: &[PathBuf],
        loader: &Loader<'_>,
    ) -> Entries {
        if source.contains("://") {
            return self.unknown(source, "it is downloaded when the image is built");
        }
        for context in contexts {
            let pattern = normalize(&context.join(source.trim_start_matches('/')));
            let Ok(matches) = FileSystem::host(source.span()).glob(&pattern, loader) else { continue };
            let entries: Entries =
                matches.into_iter().flat_map(|path| self.copy_path(path, loader)).collect();
            if !entries.is_empty() {
                return entries;
            }
        }
        self.unknown(source, &ReadError::NotFound.to_string())
    }

    /// Copies one file or directory of the repository. Empty if it does not exist.
    fn copy_path(&self, source: PathBuf, loader: &Loader<'_>) -> Entries {
        // The source is a large directory, a small one, missing, or a single file.
        match loader.files.list_dir_within(&source, usize::MAX, MAX_MERGED_FILES) {
            Some(names) if names.len() > MAX_MERGED_FILES => {
                vec![(self.path.clone(), FileEntry::Repository(source))]
            }
            Some(names) if !names.is_empty() => names
                .iter()
                .map(|name| (self.path.join(name), FileEntry::Repository(source.join(name))))
                .collect(),
            _ if loader.files.read_as(&source, FileKind::ServerConfig) == Err(ReadError::NotFound) => {
                Vec::new()
            }
            _ => vec![(self.file_path(&source), FileEntry::Repository(source))],
        }
    }

    /// Copies from an earlier stage, or from an image whose files are unknown.
    pub(super) fn copy_from_image(&self, source: &MappedText, files: Option<&FileSystem>) -> Entries {
        let path = normalize(&Path::new("/").join(source.as_str()));
        let mut entries = Entries::new();
        if let Some(files) = files {
            for (name, entry) in files.entries_below(&path).filter(|(name, _)| !name.is_empty()) {
                entries.push((self.path.join(name), entry.value.clone()));
            }
            if let Ok(entry) = files.lookup(&path) {
                // A file is recognized by its extension.
                let is_file = entries.is_empty() && path.extension().is_some();
                let target = if is_file { self.file_path(&path) } else { self.path.clone() };
                entries.push((target, entry.value));
            }
        }
        if entries.is_empty() {
            self.unknown(source, "it is created when the image is built")
        } else {
            entries
        }
    }

    /// Records that the copy of `source` exists, but that its content is unknown.
    fn unknown(&self, source: &str, reason: &str) -> Entries {
        let is_single = !source.ends_with('/') && !source.contains(['*', '$']);
        let path = if is_single { self.file_path(Path::new(source)) } else { self.path.clone() };
        // A binary is recognized by its name, and would otherwise count as a script that cannot be read.
        let is_binary = path.extension().is_none() && path.iter().any(|name| name == "bin");
        if is_binary { Vec::new() } else { vec![(path, FileEntry::Unknown(reason.to_owned()))] }
    }

    /// Where a single file ends up. A destination without a final slash is a directory if the image has one there,
    /// which we can only guess from its name.
    fn file_path(&self, source: &Path) -> PathBuf {
        const DIRECTORIES: [&str; 12] =
            ["app", "bin", "conf", "config", "data", "etc", "opt", "redis", "root", "sbin", "tmp", "valkey"];
        let Some(name) = source.file_name() else { return self.path.clone() };
        let looks_like_dir = DIRECTORIES.iter().any(|dir| self.path.ends_with(dir) && name != *dir);
        if self.is_dir || looks_like_dir { self.path.join(name) } else { self.path.clone() }
    }
}
