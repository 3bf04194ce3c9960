//! Compares rendered files with an output directory, and writes them to it. It does not decide what is rendered, and
//! does not print.
//!
//! Only files that a manifest lists are replaced or removed, and symlinks below the directory are never followed.

mod compare;
mod dir;
mod error;
mod previous;
mod write;

pub use self::compare::{
    ExistingFile, FileOrigin, OutputComparison, VersionChange, compare, may_be_beside_output,
};
pub(crate) use self::error::OutputError;
pub use self::previous::spec_and_layout;
pub use self::write::write;

/// Holds staged files and pending manifests. It is inside the output directory, so that renames are atomic.
const WORK_DIR: &str = ".cachewright";
