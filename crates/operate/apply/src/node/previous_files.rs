//! Stores the *previous files* of a node on its host: a copy of the last files that it is known to start with.

use super::DeclaredNode;
use crate::client_name::client_name;
use crate::host::{Host, HostError, HostFile};

/// In a node's install directory, the last files that are known to start.
pub(super) const PREVIOUS_DIR: &str = ".previous";
/// In [`PREVIOUS_DIR`], the [`PreviousFiles`] in two lines. It is empty once the files are no longer needed.
const LABEL_FILE: &str = ".label";

/// Where the files in [`PREVIOUS_DIR`] come from. This shows when they are obsolete, as after a reboot has restarted
/// the server with the new files.
pub(crate) struct PreviousFiles {
    /// The server's process that ran on them.
    pub(crate) process: String,
    /// The run of `apply` that saved them.
    pub(crate) run: String,
}

impl DeclaredNode<'_> {
    pub(crate) fn previous_dir(&self) -> String {
        format!("{}/{PREVIOUS_DIR}", self.layout.install_dir)
    }

    fn label_file(&self, text: &str) -> HostFile {
        HostFile { path: format!("{}/{LABEL_FILE}", self.previous_dir()), mode: 0o644, bytes: text.into() }
    }

    pub(crate) fn previous_files(&self, host: &dyn Host) -> Result<Option<PreviousFiles>, HostError> {
        let found = host.read(self.service(), &[&self.label_file("").path])?.pop().flatten();
        let text = String::from_utf8_lossy_owned(found.unwrap_or_default());
        let fields = text.split_once('\n');
        Ok(fields.map(|(process, run)| PreviousFiles { process: process.to_owned(), run: run.to_owned() }))
    }

    pub(crate) fn save_previous_files(&self, host: &dyn Host, process: &str) -> Result<(), HostError> {
        self.copy_files(host, &self.layout.install_dir, &self.previous_dir())?;
        host.install(self.service(), &[self.label_file(&format!("{process}\n{}", client_name()))])
    }

    /// Marks the previous files as no longer needed, by emptying their label.
    pub(crate) fn drop_previous_files(&self, host: &dyn Host) -> Result<(), HostError> {
        match self.previous_files(host)? {
            Some(_) => host.install(self.service(), &[self.label_file("")]),
            None => Ok(()),
        }
    }

    /// Copies those of its files that exist in the directory `from`.
    pub(crate) fn copy_files(&self, host: &dyn Host, from: &str, to: &str) -> Result<(), HostError> {
        host.copy(&self.files.keys().map(String::as_str).collect::<Vec<_>>(), from, to)
    }

    /// Puts the previous files back. Returns false, and does nothing, if they include no unit, as before a takeover.
    pub(crate) fn restore(&self, host: &dyn Host) -> Result<bool, HostError> {
        let dir = self.previous_dir();
        let unit = &self.layout.unit;
        let Some(bytes) = host.read(self.service(), &[&format!("{dir}/{unit}")])?.pop().flatten() else {
            return Ok(false);
        };
        self.install_previous(host)?;
        host.install(self.service(), &[HostFile { path: host.unit_path(unit), mode: 0o644, bytes }])?;
        let enable = false;
        host.reload(&self.layout.unit, enable)?;
        self.drop_previous_files(host).map(|()| true)
    }

    /// Starts the unit that ours was to replace. A unit of the other engine has the same install directory, so it
    /// needs its files back first.
    pub(crate) fn start_replaced_unit(&self, host: &dyn Host, old_unit: &str) -> Result<(), HostError> {
        if self.previous_files(host)?.is_some() {
            self.install_previous(host)?;
            self.drop_previous_files(host)?;
        }
        host.start(old_unit, Some(&self.layout.unit), None)
    }
}
