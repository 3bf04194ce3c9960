//! The file system that a server sees.

use std::path::PathBuf;

use cachewright_diagnostic::{MappedText, Span, Spanned};

/// The file system that a server sees.
#[derive(Debug, Clone, Default)]
pub struct Files {
    pub mounts: Vec<Mount>,
    /// Set if everything outside `mounts` is read-only.
    pub read_only_root: Option<Span>,
    /// The server's working directory at start.
    pub working_dir: Option<PathBuf>,
    /// The absolute path of the configuration file on the server's command line.
    pub config_file: Option<Spanned<PathBuf>>,
    /// Mounted or copied server configuration that the server never reads. Empty if any step of the start is unknown.
    pub unused_config_files: Vec<Spanned<PathBuf>>,
    /// Directives that need a directory which certainly does not exist.
    pub missing_dirs: Vec<(&'static str, PathBuf)>,
    /// The files that a mount, the image or an earlier step puts in or below the server's data directory.
    pub placed_files: Vec<Spanned<PathBuf>>,
}

#[derive(Debug, Clone)]
pub struct Mount {
    /// The absolute path that the server sees.
    pub path: PathBuf,
    pub storage: Storage,
    /// What identifies the storage: a volume, claim, host path or Secret, and a path in it.
    pub source: Vec<MappedText>,
    /// Set if each pod of a `StatefulSet` claims a volume of its own.
    pub claim: Option<VolumeClaim>,
    pub is_read_only: bool,
    /// A single mounted file cannot be replaced by a rename.
    pub is_single_file: bool,
    /// Another server's mount of the same storage, or this one if replicas share it.
    pub shared_with: Option<Span>,
    /// Whether an update starts a new server on this storage before it stops the old one.
    pub is_shared_in_rollout: bool,
    pub span: Span,
}

impl Mount {
    /// A writable directory that no other server uses.
    pub fn new(path: PathBuf, storage: Storage, span: Span) -> Self {
        Mount {
            path,
            storage,
            claim: None,
            is_read_only: false,
            is_single_file: false,
            shared_with: None,
            is_shared_in_rollout: false,
            source: Vec::new(),
            span,
        }
    }
}

#[derive(Debug, Clone)]
pub struct VolumeClaim {
    pub bytes: Option<u64>,
    pub storage_class: Option<MappedText>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Storage {
    /// Outlives the container: a named volume, a bind mount or a claim.
    Persistent,
    /// An `emptyDir` or an anonymous volume.
    Ephemeral,
    /// A tmpfs.
    Memory,
    /// A `ConfigMap`, a Secret, or their counterparts in Compose.
    Config,
    Unknown,
}
