//! The files of a git revision, addressed by the paths that they would have in the working tree.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use super::paths::repository_root;
use super::{FileError, MAX_FILE_BYTES};

/// The modes by which git's listings mark entries that are not regular files.
const SYMLINK_MODE: &str = "120000";
const SUBMODULE_MODE: &str = "160000";

/// The lengths of an abbreviated and of a full commit hash, in hex digits.
const SHORT_HASH_LENGTH: usize = 7;
const FULL_HASH_LENGTH: usize = 40;

/// Splits `REVISION:PATH`. Only the syntax decides, never the file system: a commit could add a file named
/// `main:shop.toml`. A file with a colon in its name is written as `./a:b.toml`.
pub(super) fn split_revision(input: &Path) -> Option<(&str, &Path)> {
    let (revision, path) = input.to_str()?.split_once(':')?;
    (!revision.starts_with(['.', '/'])).then_some((revision, Path::new(path)))
}

/// The files of one revision. They are listed at once, and read on demand.
pub(super) struct GitTree {
    /// The top of the working tree.
    pub(super) root: PathBuf,
    revision: String,
    /// The files and symlinks of the revision, by absolute path.
    blobs: BTreeMap<PathBuf, Blob>,
    objects: Mutex<ObjectReader>,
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
        let listing = match listing {
            Ok(listing) => listing,
            // Before the first commit, everything is new.
            Err(_) if revision == "HEAD" && has_no_commit(root) => Vec::new(),
            Err(error) => {
                return Err(unknown(&shallow_clone_help(revision, root).unwrap_or(error.to_string())));
            }
        };
        let blobs = listing.split(|byte| *byte == 0).filter_map(|entry| parse_entry(entry, id_column, root));
        Ok(GitTree {
            root: root.to_owned(),
            revision: revision.to_owned(),
            blobs: blobs.collect(),
            objects: Mutex::new(ObjectReader::start(root)?),
        })
    }

    /// The absolute paths of the files and symlinks.
    pub(super) fn files(&self) -> Vec<PathBuf> {
        self.blobs.keys().cloned().collect()
    }

    /// The absolute paths of the files in the working tree that `git add --all` would commit.
    pub(super) fn working_files(&self) -> Result<Vec<PathBuf>, FileError> {
        let mut files =
            git_paths(&self.root, &["ls-files", "--cached", "--others", "--exclude-standard", "-z"])?;
        files.retain(|path| path.symlink_metadata().is_ok_and(|file| file.is_file() || file.is_symlink()));
        // A file with a merge conflict is listed three times.
        files.sort();
        files.dedup();
        Ok(files)
    }

    /// The absolute paths of the files that are new, removed or different in the working tree.
    pub(super) fn changed_files(&self) -> Result<Vec<PathBuf>, FileError> {
        // There may be no commit to compare with. Every file is new then.
        if self.blobs.is_empty() {
            return self.working_files();
        }
        let diff = [
            "diff",
            "--name-only",
            "--no-renames",
            "--ignore-submodules",
            "-z",
            "--end-of-options",
            &self.revision,
            "--",
        ];
        let untracked = ["ls-files", "--others", "--exclude-standard", "-z"];
        Ok([git_paths(&self.root, &diff)?, git_paths(&self.root, &untracked)?].concat())
    }

    pub(super) fn read(&self, path: &Path) -> Result<Vec<u8>, FileError> {
        let blob = self.blobs.get(path).ok_or_else(not_in_revision)?;
        self.objects.lock().unwrap_or_else(PoisonError::into_inner).read(&blob.id)
    }

    pub(super) fn read_link(&self, path: &Path) -> Option<PathBuf> {
        self.blobs.get(path).filter(|blob| blob.is_symlink)?;
        Some(OsStr::from_bytes(&self.read(path).ok()?).into())
    }

    pub(super) fn list(&self, dir: &Path) -> Result<Vec<String>, FileError> {
        let files =
            self.blobs.keys().filter(|path| *path != dir).filter_map(|path| path.strip_prefix(dir).ok());
        let files: Vec<String> = files.map(|path| path.to_string_lossy().into_owned()).collect();
        if files.is_empty() { Err(not_in_revision()) } else { Ok(files) }
    }
}

/// Parses an entry of a listing into its absolute path and its blob. `None` for a submodule.
fn parse_entry(entry: &[u8], id_column: usize, root: &Path) -> Option<(PathBuf, Blob)> {
    let tab = entry.iter().position(|byte| *byte == b'\t')?;
    let columns = str::from_utf8(&entry[..tab]).ok()?;
    if columns.starts_with(SUBMODULE_MODE) {
        return None;
    }
    let id = columns.split(' ').nth(id_column)?.to_owned();
    let path = root.join(OsStr::from_bytes(&entry[tab + 1..]));
    Some((path, Blob { id, is_symlink: columns.starts_with(SYMLINK_MODE) }))
}

/// One `git cat-file --batch` for all files: a search reads thousands.
struct ObjectReader {
    process: Child,
    replies: BufReader<ChildStdout>,
}

impl ObjectReader {
    fn start(root: &Path) -> io::Result<Self> {
        let mut git = Command::new("git");
        git.args(["cat-file", "--batch"]).current_dir(root);
        let mut process = git.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        Ok(ObjectReader { replies: BufReader::new(process.stdout.take().expect("it is piped")), process })
    }

    fn read(&mut self, id: &str) -> Result<Vec<u8>, FileError> {
        writeln!(self.process.stdin.as_ref().expect("it is piped"), "{id}")?;
        // The reply is `ID blob SIZE\nCONTENT\n`, or `ID missing\n`.
        let mut header = String::new();
        self.replies.read_line(&mut header)?;
        let size = header.split_whitespace().nth(2).and_then(|size| size.parse::<u64>().ok());
        let size = size.ok_or_else(|| FileError::Git(format!("git cannot read its object {id}")))?;
        if size > MAX_FILE_BYTES {
            // Skip the content and its newline, so that the next reply starts at its header.
            io::copy(&mut self.replies.by_ref().take(size + 1), &mut io::sink())?;
            return Err(FileError::TooLarge);
        }
        let mut bytes = Vec::new();
        self.replies.by_ref().take(size).read_to_end(&mut bytes)?;
        // The newline after the content.
        self.replies.read_exact(&mut [0])?;
        Ok(bytes)
    }
}

impl Drop for ObjectReader {
    fn drop(&mut self) {
        // `wait` first closes git's input, which makes git exit.
        let _ = self.process.wait();
    }
}

/// The absolute paths of the files that are committed although a `.gitignore` names them. Empty outside a repository.
pub(super) fn tracked_but_ignored(dir: &Path) -> Vec<PathBuf> {
    let args = ["ls-files", "--cached", "--ignored", "--exclude-per-directory=.gitignore", "-z"];
    repository_root(dir).and_then(|root| git_paths(root, &args).ok()).unwrap_or_default()
}

/// The absolute paths of the files in the staging area of the repository that contains `dir`. Empty outside a repository.
pub fn tracked_files(dir: &Path) -> Vec<PathBuf> {
    repository_root(dir)
        .and_then(|root| git_paths(root, &["ls-files", "--cached", "-z"]).ok())
        .unwrap_or_default()
}

fn git_paths(root: &Path, args: &[&str]) -> Result<Vec<PathBuf>, FileError> {
    let listing = git(root, args)?;
    let names = listing.split(|byte| *byte == 0).filter(|name| !name.is_empty());
    Ok(names.map(|name| root.join(OsStr::from_bytes(name))).collect())
}

fn has_no_commit(root: &Path) -> bool {
    git(root, &["rev-list", "--all", "--max-count=1"]).is_ok_and(|commits| commits.is_empty())
}

/// How to get a revision that a shallow clone lacks, as in most CI jobs. `None` for a full clone.
fn shallow_clone_help(revision: &str, root: &Path) -> Option<String> {
    if git(root, &["rev-parse", "--is-shallow-repository"]).ok()? != b"true\n" {
        return None;
    }
    // `origin/main~2` has the name `origin/main`, the branch `main`, and the ancestor suffix `~2`.
    let (name, ancestor) = revision.split_at(revision.find(['~', '^']).unwrap_or(revision.len()));
    let branch = name.trim_prefix("origin/");
    // Only such a name is safe in a command that the user pastes.
    let is_plain = branch.starts_with(|c: char| c.is_ascii_alphanumeric())
        && branch.chars().all(|c| c.is_ascii_alphanumeric() || "/-_.".contains(c));
    let is_hash = name.len() >= SHORT_HASH_LENGTH && name.chars().all(|c| c.is_ascii_hexdigit());
    let depth = if ancestor.is_empty() { "--depth=1" } else { "--unshallow" };
    let arguments = if is_hash && name.len() >= FULL_HASH_LENGTH {
        format!("{depth} origin {name}")
    } else if is_hash || !is_plain || git(root, &["rev-parse", "--verify", name]).is_ok() {
        // Fetch the whole history: a server does not resolve an abbreviated hash, an unusual name is not printed, and a
        // name that exists here only lacks its ancestors.
        "--unshallow".to_owned()
    } else if branch == name {
        // A local branch, such as `main`.
        format!("{depth} origin {name}:{name}")
    } else {
        // A remote-tracking branch, such as `origin/main`.
        format!("{depth} origin {branch}:refs/remotes/{name}")
    };
    Some(format!("this clone is shallow, so run `git fetch {arguments}` first"))
}

fn not_in_revision() -> FileError {
    io::Error::new(io::ErrorKind::NotFound, "it does not exist in that revision").into()
}

/// Runs git at the top of the working tree. A commit can disguise any subdirectory as a bare repository, with its own
/// branches and configuration.
fn git(root: &Path, args: &[&str]) -> Result<Vec<u8>, FileError> {
    let start = Instant::now();
    let output =
        Command::new("git").args(["-c", "core.fsmonitor=false"]).args(args).current_dir(root).output();
    tracing::debug!(elapsed = ?start.elapsed(), "git {}", args.join(" "));
    let output = output.map_err(|error| FileError::Git(format!("cannot run git: {error}")))?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    Err(FileError::Git(
        String::from_utf8_lossy(&output.stderr).trim().trim_start_matches("fatal: ").to_owned(),
    ))
}
