//! Names the systemd units that make backups. Also writes and reads their label: a line in the service unit from which
//! `apply` learns the backup policy that is installed on a host.

use cachewright_model::spec::{Repository, Seconds};
use cachewright_model::{BackupPolicy, REPOSITORY_USER};

const LABEL_KEY: &str = "X-Cachewright-Backup=";

/// The file names of one server's backup units.
#[derive(Debug, Clone)]
pub struct BackupUnits {
    pub service: String,
    pub timer: String,
    /// The path of the file with the secrets of the repository. It belongs to [`REPOSITORY_USER`].
    pub secrets_file: String,
}

impl BackupUnits {
    /// Identifies backup services. A server's own unit never has this suffix, because its name ends in the port.
    pub const SERVICE_SUFFIX: &str = "-backup.service";

    /// The backup units for a server unit such as `redis-sessions-6379.service`.
    pub fn beside(server_unit: &str) -> Self {
        let stem = server_unit.trim_end_matches(".service");
        BackupUnits {
            service: format!("{stem}{}", Self::SERVICE_SUFFIX),
            timer: format!("{stem}-backup.timer"),
            secrets_file: format!("/var/lib/{REPOSITORY_USER}/{stem}-backup.env"),
        }
    }

    /// The line that records the policy in the service unit: `X-Cachewright-Backup=REPOSITORY EVERY KEEP`, in seconds.
    pub fn label(BackupPolicy { repository, every, keep }: &BackupPolicy) -> String {
        format!("{LABEL_KEY}{repository} {} {}", every.0, keep.0)
    }

    /// Parses the [`Self::label`] in the text of a service unit. `None` if it is missing or invalid.
    pub fn policy_in(service_text: &str) -> Option<BackupPolicy> {
        let mut words = service_text.lines().find_map(|line| line.strip_prefix(LABEL_KEY))?.split(' ');
        Some(BackupPolicy {
            repository: Repository::parse(words.next()?)?,
            every: Seconds(words.next()?.parse().ok()?),
            keep: Seconds(words.next()?.parse().ok()?),
        })
    }
}
