//! The files that a process sees: mounts, files copied into its image, and what scripts have written.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cachewright_diagnostic::{MappedText, Span, Spanned};
use cachewright_model::Unknown;

use crate::loader::normalize;
use crate::{FileKind, Loader, ReadError};

/// The entry with the longest matching path applies. Paths without an entry belong to the image.
#[derive(Debug, Clone, Default)]
pub(crate) struct FileSystem {
    entries: BTreeMap<PathBuf, Spanned<FileEntry>>,
    /// Whether we know the image, and no unknown program may have added files to it.
    pub is_stock_image: bool,
    /// Read-only mounts and files that are mounted alone. A rename cannot replace them.
    pub fixed_paths: Arc<[PathBuf]>,
}

#[derive(Debug, Clone)]
pub(crate) enum FileEntry {
    /// A file or directory in the repository.
    Repository(PathBuf),
    File(MappedText),
    /// A file that a script changes: the lines that are known, and what else may differ.
    Edited(MappedText, Vec<Unknown>),
    /// A directory that has only the entries below it. A data volume counts as one: we check the first start.
    Directory,
    /// A file or directory that we cannot see. The text completes "cannot read PATH: …".
    Unknown(String),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LookupError {
    #[error("it does not exist")]
    Missing,
    #[error("nothing mounts or creates it")]
    NotMounted,
    /// With the span of the mount.
    #[error("{0}")]
    Unreadable(ReadError, Span),
}

impl FileSystem {
    /// The view of a process outside a container: each path, relative or absolute, refers to the same path in the
    /// repository.
    pub(crate) fn host(span: Span) -> Self {
        let mut files = FileSystem::default();
        for root in ["", "/"] {
            files.insert(Path::new(root), FileEntry::Repository(root.into()), span);
        }
        files
    }

    /// `span` is the mount or command that puts it there.
    pub(crate) fn insert(&mut self, path: &Path, entry: FileEntry, span: Span) {
        self.entries.insert(normalize(path), Spanned::new(entry, span));
    }

    /// Like [`insert`](Self::insert), but hides what was below the path.
    pub(crate) fn mount(&mut self, path: &Path, entry: FileEntry, span: Span) {
        self.remove(path);
        self.insert(path, entry, span);
    }

    /// Removes the entries at and below a path.
    pub(super) fn remove(&mut self, path: &Path) {
        let paths: Vec<PathBuf> = self.entries_below(path).map(|(below, _)| path.join(below)).collect();
        for path in paths {
            self.entries.remove(&path);
        }
    }

    /// Roughly the bytes that `clone` allocates. File contents are shared.
    pub(crate) fn clone_size(&self) -> usize {
        const RECORD_BYTES: usize = 200;
        let mut size = 0;
        for (path, entry) in &self.entries {
            size += path.as_os_str().len() + RECORD_BYTES;
            if let FileEntry::Edited(_, edits) = &entry.value {
                size += RECORD_BYTES * edits.len();
            }
        }
        size
    }

    /// What is at a path.
    pub(crate) fn lookup(&self, path: &Path) -> Result<Spanned<FileEntry>, LookupError> {
        let path = normalize(path);
        let found = path.ancestors().find_map(|ancestor| self.entries.get_key_value(ancestor));
        let (ancestor, entry) = found.ok_or(LookupError::NotMounted)?;
        match &entry.value {
            FileEntry::Repository(root) => {
                let below = path.trim_prefix(ancestor);
                Ok(Spanned::new(FileEntry::Repository(normalize(&root.join(below))), entry.span))
            }
            // Nothing is below a file, and everything in a `Directory` has an entry of its own.
            FileEntry::File(_) | FileEntry::Edited(..) | FileEntry::Directory if *ancestor != path => {
                Err(LookupError::Missing)
            }
            _ => Ok(entry.clone()),
        }
    }

    pub(crate) fn read(
        &self,
        path: &Path,
        kind: FileKind,
        loader: &mut Loader<'_>,
    ) -> Result<MappedText, LookupError> {
        let Spanned { value: entry, span } = self.lookup(path)?;
        let text = match entry {
            FileEntry::File(text) | FileEntry::Edited(text, _) => Ok(text),
            FileEntry::Repository(path) => loader.load(&path, kind, span).map(|file| file.text),
            FileEntry::Directory => Err(ReadError::Unavailable("it is a directory".to_owned())),
            FileEntry::Unknown(reason) => Err(ReadError::Unavailable(reason)),
        };
        text.map_err(|error| LookupError::Unreadable(error, span))
    }

    /// How a file may differ from the text that [`read`](Self::read) returns.
    pub(crate) fn unknown_edit(&self, path: &Path) -> Vec<Unknown> {
        match self.lookup(path) {
            Ok(Spanned { value: FileEntry::Edited(_, unknowns), .. }) => unknowns,
            _ => Vec::new(),
        }
    }

    /// Expands `*`, `?` and `[…]` in the last component, sorted like glob(3). Other paths are returned as they are.
    pub(crate) fn glob(&self, path: &Path, loader: &Loader<'_>) -> Result<Vec<PathBuf>, LookupError> {
        let path = normalize(path);
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if !name.contains(['*', '?', '[']) {
            return Ok(vec![path]);
        }
        let (Some(dir), Ok(pattern)) = (path.parent(), glob::Pattern::new(&name)) else {
            return Ok(vec![path]);
        };
        let below = self.entries_below(dir).map(|(name, _)| name.to_string_lossy().into_owned());
        let mut names: Vec<String> = below.filter(|name| !name.is_empty()).collect();
        match self.lookup(dir) {
            Ok(Spanned { value: FileEntry::Repository(dir), span }) => {
                // One level deep, and any number of files.
                let listed = loader.files.list_dir_within(&dir, 1, usize::MAX);
                names.extend(listed.ok_or(LookupError::Unreadable(ReadError::NotFound, span))?);
            }
            Ok(Spanned { value: FileEntry::Unknown(reason), span }) => {
                return Err(LookupError::Unreadable(ReadError::Unavailable(reason), span));
            }
            Err(LookupError::NotMounted) if names.is_empty() => return Err(LookupError::NotMounted),
            _ => {}
        }
        names.retain(|name| !name.contains('/') && pattern.matches(name));
        names.sort();
        names.dedup();
        Ok(names.iter().map(|name| dir.join(name)).collect())
    }

    /// The entries at and below `dir`, with paths relative to it.
    pub(crate) fn entries_below(&self, dir: &Path) -> impl Iterator<Item = (&Path, &Spanned<FileEntry>)> {
        self.entries
            .range(dir.to_owned()..)
            .map_while(move |(path, entry)| Some((path.strip_prefix(dir).ok()?, entry)))
    }
}
