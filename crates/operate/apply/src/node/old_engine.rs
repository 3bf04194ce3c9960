//! Puts a node back on the engine that it ran before a migration.

use super::DeclaredNode;
use super::data_dir::{Aside, RESTORE_FILE};
use super::migration_note::OLD_UNIT_PREFIX;
use crate::host::{Host, HostError};

/// In a node's install directory, the files with which its old unit starts.
const OLD_FILES_DIR: &str = ".before-migration";

impl DeclaredNode<'_> {
    pub(crate) fn old_files_dir(&self) -> String {
        format!("{}/{OLD_FILES_DIR}", self.layout.install_dir)
    }

    /// Stops the new engine, puts its data aside, and starts the old unit.
    pub(crate) fn return_to_old_engine(&self, host: &dyn Host) -> Result<(), HostError> {
        let note = self.migration_note();
        let old_unit = note.lines().find_map(|line| line.strip_prefix(OLD_UNIT_PREFIX));
        let old_unit = old_unit.ok_or_else(|| {
            HostError::Failed(
                "its migration note does not name the systemd \
            unit of the old engine"
                    .to_owned(),
            )
        })?;
        host.retire(&self.layout.unit, old_unit)?;
        // Discard the data of the new engine. Otherwise the next attempt would resume from it, without the writes
        // that this attempt has dropped.
        // If a snapshot was kept before the move, its script puts that back.
        let script = self.snapshot_dir().map(|dir| format!("{dir}/{RESTORE_FILE}"));
        if let Some(script) = script.filter(|script| self.read(script).is_some()) {
            host.run(self.service(), &["sh", &script])?;
        } else {
            // It must still be the same node if this is interrupted.
            self.set_files_aside(host, Aside::OnlyData)?;
        }
        self.copy_files(host, &self.old_files_dir(), &self.layout.install_dir)?;
        host.start(old_unit, Some(&self.layout.unit), None)?;
        self.write_migration_note(host, "")
    }
}
