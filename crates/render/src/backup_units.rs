//! The names of the systemd units that make backups, and the line by which `apply` learns what an installed one does.

use cachewright_model::BackupPolicy;
use cachewright_model::spec::{Repository, Seconds};

const LABEL_KEY: &str = "X-Cachewright-Backup=";

/// File names.
#[derive(Debug, Clone)]
pub struct BackupUnits {
    pub service: String,
    pub timer: String,
}

impl BackupUnits {
    /// The name of a server's own unit ends in its port, so it cannot end in this.
    pub const SERVICE_SUFFIX: &str = "-backup.service";

    /// Those that belong to the unit of a server.
    pub fn beside(server_unit: &str) -> Self {
        let stem = server_unit.trim_end_matches(".service");
        BackupUnits {
            service: format!("{stem}{}", Self::SERVICE_SUFFIX),
            timer: format!("{stem}-backup.timer"),
        }
    }

    /// A line for the service.
    pub fn label(BackupPolicy { repository, every, keep }: &BackupPolicy) -> String {
        format!("{LABEL_KEY}{repository} {} {}", every.0, keep.0)
    }

    /// Reads the [`Self::label`] in the text of a service.
    pub fn policy_in(service_text: &str) -> Option<BackupPolicy> {
        let mut words = service_text.lines().find_map(|line| line.strip_prefix(LABEL_KEY))?.split(' ');
        Some(BackupPolicy {
            repository: Repository::parse(words.next()?)?,
            every: Seconds(words.next()?.parse().ok()?),
            keep: Seconds(words.next()?.parse().ok()?),
        })
    }
}
