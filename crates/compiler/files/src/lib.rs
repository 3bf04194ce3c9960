//! File access that is safe in an untrusted checkout, where a pull request controls every file name, file and symlink.
//! Parsing is left to `cachewright_scan` and `cachewright_model::spec`, and the output directory to `cachewright_render`.
//!
//! - Inputs, and the files that they refer to, are read by a [`ConfinedReader`].
//! - Other paths on the command line are used as given, unless they pass through a symlink in the checkout.
//! - [`write_atomic`] replaces a file, and [`LocalSecrets`] looks up the values of secrets.
//!
//! SECURITY.md describes the guarantees.

mod content;
mod gitignore;
mod paths;
mod reader;
mod revision;
mod secrets;
mod text;
mod walk;
mod write;
pub mod yaml;

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Instant;

use cachewright_model::SecretDamage;

pub use self::content::is_majority;
pub use self::paths::{reject_checkout_symlinks, repository_path};
pub use self::reader::{AccessPolicy, ConfinedReader, is_stdin};
pub use self::revision::tracked_files;
pub use self::secrets::{LocalSecrets, SecretsFileError, SecretsWarning, parse_secrets, write_secrets};
pub use self::text::FileText;
pub use self::walk::Excludes;
pub use self::write::{WriteError, check_can_create, check_can_overwrite, rewrite_files, write_atomic};

/// Several times the size of the largest bundles of manifests, which consist mostly of custom resource definitions.
pub const MAX_FILE_BYTES: u64 = 32 << 20;

/// Without this flag, opening a FIFO blocks until it has a writer.
const O_NONBLOCK: i32 = rustix::fs::OFlags::NONBLOCK.bits().cast_signed();

/// Why a file was not read or written. No message quotes the file.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("it is outside {}", .0.iter().map(|root| root.to_string_lossy()).collect::<Vec<_>>().join(" and "))]
    OutsideRoots(Vec<PathBuf>),
    #[error("files in `.git` are never read")]
    InGitDir,
    #[error("{0} is a symbolic link, which a commit could redirect; pass the real path instead")]
    CheckoutSymlink(PathBuf),
    #[error("too many levels of symbolic links")]
    SymlinkLoop,
    #[error("it is not a regular file")]
    NotRegular,
    #[error("its `.gitignore` is too large")]
    LargeGitignore,
    #[error("it is larger than {} MiB", MAX_FILE_BYTES >> 20)]
    TooLarge,
    #[error("it has NUL bytes, so it is binary, or UTF-16 without a byte order mark; save it as UTF-8")]
    NotText,
    #[error("line {0} has a byte that is not UTF-8; save the file as UTF-8")]
    Undecoded(usize),
    #[error(
        "only UTF-8 with Unix or Windows line endings can be edited without damage; save the file that way"
    )]
    NotEditable,
    #[error("it does not look like {0}, so it is not used: other files may contain secrets")]
    UnexpectedContent(&'static str),
    #[error(
        "other users can read or write it. Run `chmod 0600` on it, and if someone may have read it, \
         change the secrets"
    )]
    NotPrivate,
    #[error("it contains a NUL byte, which is not allowed in passwords; if it is UTF-16, save it as UTF-8")]
    NulByte,
    #[error("{variable} {damage}")]
    DamagedSecret { variable: String, damage: SecretDamage },
    #[error("{0}")]
    Git(String),
    #[error("{}", cachewright_diagnostic::io_error_message(.0))]
    Io(#[from] io::Error),
}

impl FileError {
    pub fn is_not_found(&self) -> bool {
        matches!(self, FileError::Io(error) if error.kind() == io::ErrorKind::NotFound)
    }
}

/// Reads a file or pipe that an option names, such as `--baseline`.
pub fn read_cli_file(path: &Path) -> Result<Vec<u8>, FileError> {
    reject_checkout_symlinks(path)?;
    logged_read(path, || read_limited(File::open(path)?))
}

/// Like [`read_cli_file`], for a file that is text.
pub fn read_cli_text(path: &Path) -> Result<String, FileError> {
    Ok(FileText::read(&read_cli_file(path)?)?.content().into_owned())
}

/// Reads a regular file anywhere on this machine: a secret or certificate that a spec refers to. Only commands that
/// require a trusted spec may pass a path from the spec.
pub fn read_unconfined(path: &Path) -> Result<Vec<u8>, FileError> {
    logged_read(path, || read_regular(File::options().read(true).custom_flags(O_NONBLOCK).open(path)?))
}

/// Logs a read with its duration. It leaves out the size, which may be the length of a password, and failed reads,
/// whose path may be made from a value in an env file.
fn logged_read(path: &Path, read: impl FnOnce() -> Result<Vec<u8>, FileError>) -> Result<Vec<u8>, FileError> {
    let start = Instant::now();
    let bytes = read()?;
    tracing::debug!(elapsed = ?start.elapsed(), "read {}", path.display());
    Ok(bytes)
}

fn read_regular(file: File) -> Result<Vec<u8>, FileError> {
    let metadata = file.metadata()?;
    if metadata.len() > MAX_FILE_BYTES {
        return Err(FileError::TooLarge);
    }
    // For a directory, the error from `read` is the more precise one.
    if metadata.is_file() || metadata.is_dir() { read_limited(file) } else { Err(FileError::NotRegular) }
}

fn read_limited(source: impl Read) -> Result<Vec<u8>, FileError> {
    // Most files fit into this, and so take a single read.
    let mut bytes = Vec::with_capacity(8 << 10);
    // One byte more than the limit distinguishes a file that just fits from one that was cut off.
    if source.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)? as u64 > MAX_FILE_BYTES {
        return Err(FileError::TooLarge);
    }
    Ok(bytes)
}
