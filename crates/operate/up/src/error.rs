//! Why the local fleet could not be prepared.

use std::io;
use std::path::PathBuf;

use cachewright_apply::host::HostError;
use cachewright_files::WriteError;

use super::modules::MODULES_VARIABLE;
use super::{DIR_VARIABLE, VersionNote};

/// Something that the fleet needs is missing on this machine, or could not be created.
#[derive(Debug, thiserror::Error)]
pub enum LocalError {
    #[error(
        "found no usable directory for the local servers: set {DIR_VARIABLE} to a path with only letters, digits and `-_.+@:/`"
    )]
    NoUsableDir,
    /// Holds the groups whose engine is not installed in any version.
    #[error("{}", describe_missing(.0))]
    NotInstalled(Vec<VersionNote>),
    #[error(
        "`up` gives each host of the spec its own loopback address, but this machine lacks some of them. On macOS, these commands add them until the next boot:{}",
        alias_commands(.0)
    )]
    MissingAddresses(Vec<String>),
    #[error(
        "with the installed server version, a key of the spec is an alias of `{0}`. `up` refuses that setting, because it \
         could affect this machine outside the directory of the local servers: remove the alias from the facts file"
    )]
    HostSetting(String),
    #[error("the spec needs modules, but for safety `up` only loads module files that you list yourself: add the files of {} to {MODULES_VARIABLE}", .0.join(", "))]
    MissingModules(Vec<String>),
    #[error("cannot create {path}: {error}")]
    CreateDir { path: PathBuf, error: io::Error },
    #[error("cannot create the login of memcached: {0}")]
    Login(String),
    #[error("cannot generate passwords: the system gave no random bytes")]
    NoRandomBytes,
    #[error("cannot create certificates: {0}")]
    Certificates(rcgen::Error),
    #[error("cannot run the proxy: {0}")]
    Proxy(#[from] HostError),
    #[error("HAProxy has exited:\n{0}")]
    ProxyExited(String),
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
