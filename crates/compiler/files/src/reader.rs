//! The reader for inputs and for every file that they refer to, on disk or in a git revision.
//!
//! An *input* is a path that the user or an MCP client has named. Its *root* is the repository that contains it, or else its
//! directory. Each path is first resolved to a *real path*, without symlinks, which must be below a root.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use cachewright_model::spec::FileReader;
use cap_std::fs::{Dir, OpenOptions, OpenOptionsExt};

use super::content::expect_spec_file;
use super::revision::{GitTree, split_revision};
use super::{
    FileError, FileText, O_NONBLOCK, logged_read, paths, read_limited, read_regular, reject_checkout_symlinks,
};

/// What diagnostics call standard input.
const STDIN_NAME: &str = "<stdin>";

pub fn is_stdin(path: &Path) -> bool {
    path == Path::new("-")
}

/// What inputs may read.
#[derive(Debug, Clone, Copy)]
pub enum AccessPolicy<'a> {
    /// The user chose the input. It may read its repository, and these canonical directories and files.
    Repository { allowed: &'a [PathBuf] },
    /// An MCP client chose the input. It must be in the current directory, like everything that it reads.
    CurrentDir,
}

/// Reads regular files of limited size below its root directories, and nothing in `.git`.
///
/// As a [`FileReader`] it accepts only the files of a spec. For other files, call [`Self::read_text`].
#[derive(Clone)]
pub struct ConfinedReader {
    /// Where relative paths start.
    base_dir: PathBuf,
    /// The repositories of the inputs.
    roots: Vec<PathBuf>,
    /// Read-only additions to the roots, from `--allow-path`. `None` if an MCP client chose the inputs.
    allowed_paths: Option<Vec<PathBuf>>,
    /// Inputs that the user chose and no symlink redirects. Their content is not checked.
    direct_inputs: Vec<PathBuf>,
    /// Standard input or a pipe, which can be read only once.
    piped_input: OnceLock<Vec<u8>>,
    /// Replaces the working tree, if the input is in a git revision.
    revision: Option<Arc<GitTree>>,
    /// If set, [`Self::walk`] sees exactly these files, and does not search the disk. They are relative to `base_dir`.
    pub listing: Option<Arc<[PathBuf]>>,
    /// Texts that are read in place of the files on disk, by canonical path.
    unsaved: BTreeMap<PathBuf, String>,
}

impl ConfinedReader {
    /// A reader for the files below a canonical directory.
    pub(super) fn for_dir(dir: &Path) -> Self {
        ConfinedReader {
            base_dir: dir.to_owned(),
            roots: vec![dir.to_owned()],
            allowed_paths: None,
            direct_inputs: Vec::new(),
            piped_input: OnceLock::new(),
            revision: None,
            listing: None,
            unsaved: BTreeMap::new(),
        }
    }

    /// A reader for paths from the command line. Read each of them by its [`Self::input_name`].
    pub fn for_inputs(inputs: &[impl AsRef<Path>], policy: AccessPolicy<'_>) -> Self {
        // If the current directory was deleted, opening this path reports it.
        let mut reader = Self::for_dir(&std::env::current_dir().unwrap_or_else(|_| ".".into()));
        let AccessPolicy::Repository { allowed } = policy else { return reader };
        let inputs = inputs.iter().map(AsRef::as_ref);
        reader.allowed_paths = Some(allowed.to_vec());
        reader.roots = inputs.clone().map(|input| paths::input_root(input, &reader.base_dir)).collect();
        reader.roots.dedup();
        reader.direct_inputs = inputs.filter(|input| is_direct_input(input)).map(Path::to_owned).collect();
        reader
    }

    /// A reader for an input that is a path or `REVISION:PATH`, and the name to read it by.
    pub fn for_revision_or_path(
        input: &Path,
        policy: AccessPolicy<'_>,
    ) -> Result<(Self, PathBuf), FileError> {
        let Some((revision, path)) = split_revision(input) else {
            return Ok((Self::for_inputs(&[input], policy), Self::input_name(input).to_owned()));
        };
        let mut reader = Self::for_dir(&std::env::current_dir()?);
        let tree = GitTree::open(revision, &reader.base_dir)?;
        if let AccessPolicy::Repository { allowed } = policy {
            reader.allowed_paths = Some(allowed.to_vec());
            reader.roots = vec![tree.root.clone()];
            // As in git, only `./` and `../` make the path relative to the current directory.
            if !path.starts_with(".") && !path.starts_with("..") {
                reader.base_dir.clone_from(&tree.root);
            }
        }
        reader.revision = Some(Arc::new(tree));
        Ok((reader, path.to_owned()))
    }

    /// Readers for the current repository: in `revision`, and in the working tree. Paths start at its top. Git lists
    /// the files of both, so that submodules and ignored files do not look like changes.
    pub fn for_repository(revision: &str, policy: AccessPolicy<'_>) -> Result<[Self; 2], FileError> {
        let current_dir = std::env::current_dir()?;
        let tree = GitTree::open(revision, &current_dir)?;
        let reader = match policy {
            AccessPolicy::Repository { allowed } => {
                ConfinedReader { allowed_paths: Some(allowed.to_vec()), ..Self::for_dir(&tree.root) }
            }
            AccessPolicy::CurrentDir => Self::for_dir(&current_dir),
        };
        let new = reader.with_listing(&tree.working_files()?);
        let mut old = reader.with_listing(&tree.files());
        old.revision = Some(Arc::new(tree));
        Ok([old, new])
    }

    /// The same reader, whose searches see only these files. Their paths are absolute.
    fn with_listing(&self, files: &[PathBuf]) -> Self {
        let relative = files.iter().flat_map(|path| path.strip_prefix(&self.base_dir));
        ConfinedReader { listing: Some(relative.map(Path::to_owned).collect()), ..self.clone() }
    }

    /// The files that differ between the revision of this reader and the working tree, as its listing names them.
    pub fn changed_files(&self) -> Result<Vec<PathBuf>, FileError> {
        let Some(tree) = &self.revision else { return Ok(Vec::new()) };
        Ok(tree
            .changed_files()?
            .iter()
            .flat_map(|path| path.strip_prefix(&self.base_dir))
            .map(Path::to_owned)
            .collect())
    }

    /// The repositories of the inputs, or their directories.
    pub fn roots(&self) -> &[PathBuf] {
        &self.roots
    }

    /// The name of an input in diagnostics.
    pub fn input_name(input: &Path) -> &Path {
        if is_stdin(input) { Path::new(STDIN_NAME) } else { input }
    }

    /// Whether a path is a directory that can be searched.
    pub fn is_dir(&self, path: &Path) -> bool {
        // A revision is not on disk, so it can only be searched through a listing.
        (self.revision.is_none() || self.listing.is_some()) && path != Path::new(STDIN_NAME) && path.is_dir()
    }

    /// A reader that sees unsaved edits, given by canonical path.
    #[must_use]
    pub fn with_unsaved(&self, unsaved: BTreeMap<PathBuf, String>) -> Self {
        ConfinedReader { unsaved, ..self.clone() }
    }

    /// Whether the user chose the inputs, rather than an MCP client.
    pub fn has_user_inputs(&self) -> bool {
        self.allowed_paths.is_some()
    }

    /// The same reader for the working tree. `None` if this one already reads the working tree.
    pub fn for_working_tree(&self) -> Option<Self> {
        self.revision.as_ref()?;
        Some(ConfinedReader { revision: None, ..self.clone() })
    }

    /// Reads a file without checking its content. It may hold secrets, so the caller must not print it.
    pub fn read_bytes(&self, path: &Path) -> Result<Vec<u8>, FileError> {
        self.read_resolved(&self.resolve(path)?)
    }

    /// The text of a file as an editor shows it, to find out what the file is. Empty if it cannot be read. It may hold
    /// secrets, so the caller must not print it.
    pub fn peek(&self, path: &Path) -> String {
        FileText::decode(&self.read_bytes(path).unwrap_or_default()).as_seen().into_owned()
    }

    /// Reads from the first source that has the path: unsaved edits, the git revision, or the disk.
    fn read_resolved(&self, real_path: &Path) -> Result<Vec<u8>, FileError> {
        if let Some(text) = self.unsaved.get(real_path) {
            return Ok(text.clone().into_bytes());
        }
        if let Some(tree) = self.revision_containing(real_path) {
            return logged_read(real_path, || tree.read(real_path));
        }
        logged_read(real_path, || {
            let (root, relative) = self.open_root(real_path)?;
            read_regular(
                root.open_with(relative, OpenOptions::new().read(true).custom_flags(O_NONBLOCK))?.into_std(),
            )
        })
    }

    /// The relative paths of the files at most `depth` levels below a directory. Symlinks are listed but not followed.
    /// It may stop once it has more than `enough`.
    pub fn list_files(&self, dir: &Path, depth: usize, enough: usize) -> Result<Vec<String>, FileError> {
        let real_path = self.resolve(dir)?;
        if let Some(tree) = self.revision_containing(&real_path) {
            let mut files = tree.list(&real_path)?;
            files.retain(|path| path.matches('/').count() < depth);
            files.sort();
            return Ok(files);
        }
        let (root, relative) = self.open_root(&real_path)?;
        let mut files = Vec::new();
        let mut pending = vec![PathBuf::new()];
        while files.len() <= enough
            && let Some(subdir) = pending.pop()
        {
            for entry in root.read_dir(relative.join(&subdir))? {
                let entry = entry?;
                let path = subdir.join(entry.file_name());
                if !entry.file_type()?.is_dir() {
                    files.push(path.to_string_lossy().into_owned());
                } else if !is_in_git_dir(&path) && path.iter().count() < depth {
                    pending.push(path);
                }
            }
        }
        // The order must not depend on the file system, or a revision and the working tree would seem to differ.
        files.sort();
        Ok(files)
    }

    /// The absolute path without symlinks, if it may be read.
    pub fn resolve(&self, path: &Path) -> Result<PathBuf, FileError> {
        let real_path =
            paths::resolve(&self.base_dir.join(path), |link| match self.revision_containing(link) {
                Some(tree) => tree.read_link(link),
                // Saves system calls in a large walk: a root is a real path, so none of its ancestors is a symlink.
                None if self.roots.first().is_some_and(|root| root.starts_with(link)) => None,
                None => fs::read_link(link).ok(),
            })?;
        self.root_containing(&real_path)?;
        if is_in_git_dir(&real_path) { Err(FileError::InGitDir) } else { Ok(real_path) }
    }

    /// Fails for files outside the inputs' repositories: `--allow-path` only grants reading.
    pub(super) fn check_writable(&self, real_path: &Path) -> Result<(), FileError> {
        let is_inside = self.roots.iter().any(|root| real_path.starts_with(root));
        is_inside.ok_or_else(|| FileError::OutsideRoots(self.roots.clone()))
    }

    /// Reads a file as text. Unless the user chose it, `check_content` must accept its real path and text.
    pub fn read_text(
        &self,
        path: &Path,
        check_content: impl FnOnce(&Path, &str) -> Result<(), FileError>,
    ) -> Result<FileText, FileError> {
        if let Some(input) = self.direct_inputs.iter().find(|input| Self::input_name(input) == path) {
            return FileText::read(&self.read_direct_input(input)?);
        }
        let real_path = self.resolve(path)?;
        let text = FileText::read(&self.read_resolved(&real_path)?)?;
        // The user vouches for a file by naming it in `--allow-path`. Naming its directory is not enough.
        if !self.allowed_paths.iter().flatten().any(|allowed| *allowed == real_path) {
            check_content(&real_path, &text.as_seen())?;
        }
        Ok(text)
    }

    /// Reads an input that the user chose. The content of standard input or a pipe is kept for later reads.
    fn read_direct_input(&self, input: &Path) -> Result<Vec<u8>, FileError> {
        if !is_stdin(input) && !fs::metadata(input)?.file_type().is_fifo() {
            return self.read_bytes(input);
        }
        let bytes = match self.piped_input.get() {
            Some(bytes) => return Ok(bytes.clone()),
            None if is_stdin(input) => logged_read(input, || read_limited(io::stdin().lock()))?,
            None => logged_read(input, || read_limited(File::open(input)?))?,
        };
        Ok(self.piped_input.get_or_init(|| bytes).clone())
    }

    fn revision_containing(&self, real_path: &Path) -> Option<&GitTree> {
        self.revision.as_deref().filter(|tree| real_path.starts_with(&tree.root))
    }

    fn root_containing(&self, real_path: &Path) -> Result<&PathBuf, FileError> {
        let roots = self.roots.iter().chain(self.allowed_paths.iter().flatten());
        let root = roots.clone().find(|root| real_path.starts_with(root));
        root.ok_or_else(|| FileError::OutsideRoots(roots.cloned().collect()))
    }

    /// The root of a resolved path, and the path relative to it. `cap-std` keeps the access inside that root even if a
    /// symlink has appeared since the path was resolved.
    fn open_root(&self, real_path: &Path) -> Result<(Dir, PathBuf), FileError> {
        let root = self.root_containing(real_path)?;
        // `--allow-path` can name a single file, but `cap-std` needs a directory.
        let dir = match root.parent() {
            Some(parent) if root.is_file() => parent,
            _ => root.as_path(),
        };
        let relative = Path::new(".").join(real_path.trim_prefix(dir));
        Ok((Dir::open_ambient_dir(dir, cap_std::ambient_authority())?, relative))
    }
}

impl FileReader for ConfinedReader {
    fn read(&self, path: &Path) -> io::Result<String> {
        let text = self.read_text(path, |real_path, text| expect_spec_file(path, real_path, text));
        let text = text.map_err(io::Error::other)?;
        if path.extension().is_some_and(|extension| extension == "j2") {
            return text.exact().map(str::to_owned).map_err(io::Error::other);
        }
        Ok(text.content().into_owned())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.list_files(dir, usize::MAX, usize::MAX).map_err(io::Error::other)
    }

    fn canonical_path(&self, path: &Path) -> PathBuf {
        self.resolve(path).unwrap_or_else(|_| path.to_owned())
    }

    fn access_help(&self, path: &Path) -> Option<String> {
        let can_allow =
            self.allowed_paths.is_some() && matches!(self.resolve(path), Err(FileError::OutsideRoots(_)));
        // The input chose the path, so a command that names it would not be safe to paste.
        can_allow.then(|| "if you trust this input, allow the directory with `--allow-path DIR`".to_owned())
    }
}

/// Whether an input is certainly what the user chose, because no symlink from a commit can have redirected it.
fn is_direct_input(input: &Path) -> bool {
    // Shells pass `<(command)` as a symlink in one of these directories.
    let descriptor_dirs = ["/dev", "/dev/fd", "/proc/self/fd"].map(Path::new);
    if is_stdin(input) || input.parent().is_some_and(|dir| descriptor_dirs.contains(&dir)) {
        return true;
    }
    !input.is_symlink() && reject_checkout_symlinks(input).is_ok()
}

/// Ignores case, as the file systems of macOS do.
fn is_in_git_dir(path: &Path) -> bool {
    path.iter().any(|name| name.eq_ignore_ascii_case(".git"))
}
