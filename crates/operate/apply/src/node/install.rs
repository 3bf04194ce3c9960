//! Installs the files of a node, and leaves instructions for its next start.

use super::secret_history::RETIRED_FILE;
use super::secrets_file::SECRETS_FILE;
use super::{DeclaredNode, PRIVATE_MODE};
use crate::host::{Host, HostError, HostFile};

impl DeclaredNode<'_> {
    /// Its files in the install directory, followed by the copies that the system reads.
    pub(super) fn installed_files(&self, host: &dyn Host) -> Vec<HostFile> {
        let mut files: Vec<HostFile> = self.files_in(&self.layout.install_dir).collect();
        // If this is interrupted, start.sh must not be newer than its variables, or than the scripts that they name.
        files.sort_by_key(|file| (file.path.ends_with("/start.sh"), file.path.ends_with("/start.vars")));
        for (name, path) in [
            ("sysctl.conf", host.sysctl_path()),
            (&self.layout.unit, Some(host.unit_path(&self.layout.unit))),
        ] {
            files.extend(path.zip(self.files.get(name)).map(|(path, file)| HostFile {
                path,
                mode: file.mode,
                bytes: file.bytes.to_vec(),
            }));
        }
        files
    }

    /// Installs the files that have changed, and reloads the unit. `enable` must be false while another unit has the
    /// port, because both would start at boot.
    pub(crate) fn install(&self, host: &dyn Host, enable: bool) -> Result<(), HostError> {
        let files = self.installed_files(host);
        if let Some(bytes) = self.secrets.updated_admin_file() {
            let file = HostFile { path: host.admin_file(&self.layout.unit), mode: PRIVATE_MODE, bytes };
            host.install(&self.service().as_root(), &[file])?;
        }
        if let Some(bytes) = self.secrets.updated_file(self.secrets_file().as_deref()) {
            // This comes first, because the next write erases the old values.
            let retired = self.secrets.retired_file();
            if !retired.is_empty() {
                self.write_data_file(host, RETIRED_FILE, retired.into())?;
            }
            self.write_data_file(host, SECRETS_FILE, bytes)?;
        }
        let found =
            host.read(self.service(), &files.iter().map(|file| file.path.as_str()).collect::<Vec<_>>())?;
        // The unit is the last of the files.
        if let Some(Some(unit)) = found.last() {
            self.note_move(host, unit)?;
        }
        let changed = files.iter().zip(&found).filter(|(file, found)| found.as_ref() != Some(&file.bytes));
        let changed = changed.map(|(file, _)| file.clone()).chain([self.warnings_file()]);
        host.install(self.service(), &changed.collect::<Vec<_>>())?;
        // An older unit started the server without the `.unsaved` note, so a power failure would look like a clean
        // stop.
        if enable && self.node.deployment.has_replicas() && !self.has_unsaved_note() {
            let script = format!("{}/start.sh", self.layout.install_dir);
            host.run(self.service(), &["sh", &script, "--starting"])?;
        }
        host.reload(&self.layout.unit, enable)
    }

    fn secrets_file(&self) -> Option<Vec<u8>> {
        self.read(&self.data_file(SECRETS_FILE)?)
    }

    /// Puts the previous files back into the install directory, with the secrets that they need.
    pub(super) fn install_previous(&self, host: &dyn Host) -> Result<(), HostError> {
        if let Some(bytes) = self.secrets.file_for_previous(self.secrets_file().as_deref()) {
            self.write_data_file(host, SECRETS_FILE, bytes)?;
        }
        self.copy_files(host, &self.previous_dir(), &self.layout.install_dir)
    }

    /// Whether `start.sh` has recorded a start, and no clean stop since.
    pub(super) fn has_unsaved_note(&self) -> bool {
        self.data_file(".unsaved").and_then(|path| self.read(&path)).is_some()
    }

    /// Writes a working file from which the first start takes the role and the names of the data files.
    pub(crate) fn seed(&self, host: &dyn Host, text: &str) -> Result<(), HostError> {
        self.write_data_file(host, self.layout.conf_file, text.into())
    }

    /// Makes the next start drop whatever the server has saved in its working files, except for its role.
    pub(crate) fn renew_at_next_start(&self, host: &dyn Host) -> Result<(), HostError> {
        self.write_data_file(host, ".next-start", b"--renew\n".to_vec())
    }

    /// Does what `start.sh --accept-data-loss` does.
    pub(crate) fn accept_loss_at_next_start(&self, host: &dyn Host) -> Result<(), HostError> {
        self.write_data_file(host, ".accept-data-loss", Vec::new())
    }

    fn write_data_file(&self, host: &dyn Host, name: &str, bytes: Vec<u8>) -> Result<(), HostError> {
        let Some(path) = self.data_file(name) else { return Ok(()) };
        HostFile { path, mode: PRIVATE_MODE, bytes }.write_with_dir(host, self.service())
    }
}
