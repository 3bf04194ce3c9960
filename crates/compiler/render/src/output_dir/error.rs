//! The errors of reading and writing an output directory.

use std::io;
use std::path::PathBuf;

/// Why an output directory could not be read or written. The second line of a message says what to do.
#[derive(Debug, thiserror::Error)]
pub enum OutputError {
    #[error("cannot {action} {path}: {}", cachewright_diagnostic::io_error_message(.cause))]
    Io { action: &'static str, path: PathBuf, cause: io::Error },
    #[error("{0}\nsome files are new, some are still old, but none is damaged; render again to finish")]
    Incomplete(Box<OutputError>),
    #[error(
        "{path} is in the way: cachewright did not write it and does not overwrite it\n\
         move it away, or render into another directory"
    )]
    Unmanaged { path: PathBuf },
    #[error(
        "{path} has changed: a server may run on it, and would lose the roles that it saved there\n\
         render into another directory, and see `cachewright explain files` before you replace the servers' files"
    )]
    SavedRoles { path: PathBuf },
    #[error(
        "{path} is {found}, but {expected} should be there\nmove it away, or render into another directory"
    )]
    WrongFileType { path: PathBuf, found: &'static str, expected: &'static str },
    #[error(
        "{manifest} lists the files of the spec `{}`, which rendering `{spec}` would remove\n\
         render into another directory; or, if the spec was renamed, set `\"spec\": \"{spec}\"` in that manifest and \
         render again",
        .other.escape_debug()
    )]
    OtherSpec { manifest: PathBuf, other: String, spec: String },
    #[error(
        "another cachewright is writing to {path} and has locked it\nwait until it is done, then render again"
    )]
    Locked { path: PathBuf },
    #[error(
        "{path} is not a valid manifest: {detail}\n\
         restore it from version control, or remove the output directory and render again"
    )]
    InvalidManifest { path: PathBuf, detail: String },
}
