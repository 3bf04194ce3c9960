//! Why the local fleet could not be prepared.

use std::io;
use std::path::PathBuf;

use cachewright_files::WriteError;

use super::modules::MODULES_VARIABLE;
use super::{DIR_VARIABLE, VersionNote};

/// Something that the fleet needs is missing on this machine, or could not be created.
#[derive(Debug, thiserror::Error)]
pub enum LocalError {
    #[error(
        "set {DIR_VARIABLE} to a directory for local servers, with only letters, digits and `-_.+@:/` in its path"
    )]
    NoUsableDir,
    /// Holds the groups whose engine is not installed in any version.
    #[error("{}", describe_missing(.0))]
    NotInstalled(Vec<VersionNote>),
    #[error(
        "this machine lacks the loopback addresses for the hosts. On macOS, add them until the next boot:{}",
        alias_commands(.0)
    )]
    MissingAddresses(Vec<String>),
    #[error(
        "with the installed version, a key of the spec stands for `{0}`, which could reach outside the local directory: \
         remove that alias from the facts file"
    )]
    HostSetting(String),
    #[error("the spec uses modules, and `up` loads none that a spec chooses: list the files of {} in {MODULES_VARIABLE}", .0.join(", "))]
    MissingModules(Vec<String>),
    #[error("cannot create {path}: {error}")]
    CreateDir { path: PathBuf, error: io::Error },
    #[error("cannot create the login of memcached: {0}")]
    Login(String),
    #[error("cannot get random bytes")]
    NoRandomBytes,
    #[error("cannot create certificates: {0}")]
    Certificates(rcgen::Error),
    #[error(transparent)]
    Write(#[from] WriteError),
}

/// One line for each group. The caller prints `error: ` before the first.
fn describe_missing(notes: &[VersionNote]) -> String {
    let line = |note: &VersionNote| format!("`{}` needs {}: {}", note.group, note.wanted, note.advice());
    notes.iter().map(line).collect::<Vec<_>>().join("\nerror: ")
}

fn alias_commands(addresses: &[String]) -> String {
    addresses.iter().flat_map(|address| ["\n  sudo ifconfig lo0 alias ", address]).collect()
}
