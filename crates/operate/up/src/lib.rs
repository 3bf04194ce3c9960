//! The commands `up` and `down`, and the option `--local`: a spec's whole fleet on this machine, in one directory.
//!
//! This crate rewrites the spec so that it runs here (`rewrite.rs`), and reports how that differs from production
//! (`deviation.rs`). `cachewright-apply` then starts the servers, as it does on hosts.

mod binaries;
pub mod compile;
mod credentials;
mod deviation;
mod error;
mod memcached;
mod modules;
mod proxy;
pub mod report;
mod rewrite;

use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};

use cachewright_apply::Error;
use cachewright_apply::host::process::ProcessHost;
use cachewright_apply::host::{Host, HostError, UnitLabel};
use cachewright_files::write_atomic;
use cachewright_live::{Address, KnownSecrets, TlsSettings};
use cachewright_model::{peers, spec};
use cachewright_render::{Artifact, PYTHON_DIR, sha256_hex};

pub use self::binaries::Binaries;
pub(crate) use self::binaries::VersionNote;
pub use self::deviation::Deviation;
pub use self::error::LocalError;

const DIR_VARIABLE: &str = "CACHEWRIGHT_LOCAL_DIR";
/// In a fleet's directory, a symlink to its spec.
const SPEC_LINK: &str = "spec";

/// The servers of one spec on this machine.
///
/// Its directory has a `lock` file, a `spec` symlink, and subdirectories. In `units/`, each loopback address has a
/// directory that records the servers installed at that address, like the systemd units of a real host.
pub struct LocalFleet {
    /// The directory with all of the fleet's files, data and secrets.
    pub dir: PathBuf,
    /// The canonical path of its spec.
    pub spec: PathBuf,
}

impl LocalFleet {
    /// The fleet of the spec at this path, whether it exists or not.
    ///
    /// Its directory has the spec's `name`. While another spec of that name runs there, a hash of the path is added.
    pub fn new(name: &str, spec: &Path) -> Result<Self, LocalError> {
        let dir = fleets_dir().and_then(|parent| std::path::absolute(parent.join(name)).ok());
        let dir =
            dir.filter(|dir| dir.to_str().is_some_and(spec::is_plain_path)).ok_or(LocalError::NoUsableDir)?;

        // Standard input has no path.
        let spec = spec.canonicalize().unwrap_or_else(|_| spec.to_owned());
        let hash = sha256_hex(spec.as_os_str().as_encoded_bytes());
        // The fleet with the hash in its name. Once it exists it stays in use, even if the plain name becomes free.
        let separate =
            LocalFleet { dir: dir.with_file_name(format!("{name}@{}", &hash[..8])), spec: spec.clone() };
        // A dangling link does not count as taken. Otherwise, a spec that was renamed could no longer stop its servers.
        let is_taken = dir.join(SPEC_LINK).canonicalize().is_ok_and(|owner| owner != spec);
        Ok(if is_taken || separate.exists() { separate } else { LocalFleet { dir, spec } })
    }

    pub fn exists(&self) -> bool {
        self.path("lock").exists()
    }

    /// The directory with one file for each secret.
    pub fn secrets_dir(&self) -> PathBuf {
        self.path("secrets")
    }

    /// The directory with the Python client of each user that has keyspaces.
    pub(crate) fn python_dir(&self) -> PathBuf {
        self.path(PYTHON_DIR)
    }

    /// Replaces the Python clients.
    pub fn write_clients(&self, files: &[Artifact]) -> Result<(), LocalError> {
        // It may not exist yet.
        let _ = fs::remove_dir_all(self.python_dir());
        for file in files {
            let path = self.path(&file.path);
            credentials::create_dir(path.parent().unwrap_or(&self.dir))?;
            write_atomic(&path, &file.bytes, file.mode)?;
        }
        Ok(())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Creates the fleet's directory if necessary. Other runs are refused until the result is dropped.
    pub fn lock(&self) -> Result<File, Error> {
        let open = DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.dir)
            .and_then(|()| File::create(self.path("lock")));
        let unusable = |error: std::io::Error| Error::unreachable(&self.dir.to_string_lossy(), &error.into());
        let file = open.map_err(unusable)?;
        file.try_lock().map_err(|_| Error::Locked("a process on this machine".to_owned()))?;
        let link = self.path(SPEC_LINK);
        if !link.exists() {
            // The link is missing or dangling.
            let _ = fs::remove_file(&link);
            symlink(&self.spec, link).map_err(unusable)?;
        }
        Ok(file)
    }

    /// The host through which `apply` runs the servers at this loopback address, as plain processes.
    pub fn host(&self, address: &str, known_secrets: &KnownSecrets) -> Box<dyn Host> {
        Box::new(self.process_host(address, known_secrets.clone()))
    }

    /// The directory below which the host at this loopback address has the data directories of the spec.
    fn data_root(&self, address: &str) -> PathBuf {
        self.path("data").join(address)
    }

    fn process_host(&self, address: &str, known_secrets: KnownSecrets) -> ProcessHost {
        ProcessHost {
            dir: self.path("units").join(address),
            data_root: self.data_root(address),
            known_secrets,
            sasl_dir: self.secrets_dir(),
        }
    }

    /// Makes a client trust the certificate of these servers, unless the command line says otherwise. A spec cannot
    /// configure that for memcached.
    pub fn trust(&self, settings: &mut TlsSettings) {
        settings.ca_certs =
            settings.ca_certs.take().or_else(|| fs::read(self.path(credentials::CA_FILE)).ok());
        settings.server_name.get_or_insert_with(|| credentials::SERVER_NAME.to_owned());
    }

    /// The addresses of all servers that are installed in the fleet, including those whose host is no longer in the spec.
    pub fn installed_servers(&self) -> Vec<Address> {
        let mut addresses = Vec::new();
        for entry in fs::read_dir(self.path("units")).into_iter().flatten().flatten() {
            let host = entry.file_name().to_string_lossy().into_owned();
            // Servers whose units cannot be read are left out, and so are not trusted. `apply` then reports them.
            let units = self.host(&host, &KnownSecrets::default()).rendered_units().unwrap_or_default();
            let ports =
                units.iter().filter_map(|(_, text)| UnitLabel::parse(text)).flat_map(|label| label.ports);
            addresses.extend(ports.map(|port| Address::from(peers::Address::new(&host, port))));
        }
        addresses
    }

    /// Kills all servers, deletes everything, and returns how many were running.
    pub fn destroy(&self) -> Result<usize, HostError> {
        let hosts =
            fs::read_dir(self.path("units")).into_iter().flatten().flatten().map(|entry| {
                self.process_host(&entry.file_name().to_string_lossy(), KnownSecrets::default())
            });
        let count = hosts.map(|host| host.kill_all()).sum::<Result<usize, _>>()?;
        self.proxy_host().kill_all()?;
        for name in [proxy::DIR, "clients", "units", "files", "data", "secrets", "tls"] {
            // A directory that does not exist is no error.
            fs::remove_dir_all(self.path(name))
                .or_else(|error| if self.path(name).exists() { Err(error) } else { Ok(()) })?;
        }
        fs::remove_file(self.path(SPEC_LINK))?;
        fs::remove_file(self.path("lock"))?;
        // It stays if the user has put something else there.
        let _ = fs::remove_dir(&self.dir);
        Ok(count)
    }
}

/// The directory that holds all fleets: `CACHEWRIGHT_LOCAL_DIR`, or else `cachewright` in the XDG state directory.
fn fleets_dir() -> Option<PathBuf> {
    if let Some(dir) = path_in_variable(DIR_VARIABLE) {
        return Some(dir);
    }
    let state_dir = match path_in_variable("XDG_STATE_HOME") {
        Some(dir) => dir,
        None => path_in_variable("HOME")?.join(".local/state"),
    };
    Some(state_dir.join("cachewright"))
}

/// `None` if the environment variable is unset or empty.
fn path_in_variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
}
