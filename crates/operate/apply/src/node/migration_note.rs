//! The note that a node has while it moves to another engine. `start.sh` appends the note to the configuration.

use super::DeclaredNode;
use crate::host::{Host, HostError, HostFile};

pub(crate) const OLD_UNIT_PREFIX: &str =
    "# Added by `cachewright apply`, until all nodes have moved. Replaces: ";
/// The line of the note that lets the new engine load the snapshot of the old one.
pub(crate) const RELAXED: &str = "rdb-version-check relaxed\n";
/// The lines of the note that keep a replica from being promoted.
pub(crate) const ON_TRIAL: &str = "replica-priority 0\ncluster-replica-no-failover yes\n";

impl DeclaredNode<'_> {
    pub(super) fn migration_note_path(&self) -> String {
        format!("{}/{}.migration", self.layout.install_dir, self.layout.conf_file)
    }

    pub(crate) fn migration_note(&self) -> String {
        String::from_utf8_lossy_owned(self.read(&self.migration_note_path()).unwrap_or_default())
    }

    /// Whether an unfinished migration lets it load the data files of the other engine.
    pub(super) fn migrates_with_foreign_files(&self) -> bool {
        self.migration_note().contains(RELAXED)
    }

    pub(crate) fn write_migration_note(&self, host: &dyn Host, text: &str) -> Result<(), HostError> {
        host.install(
            self.service(),
            &[HostFile { path: self.migration_note_path(), mode: 0o644, bytes: text.into() }],
        )
    }
}
