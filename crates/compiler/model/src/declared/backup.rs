//! The backups of a deployment. `templates/scripts/backup.sh` makes them.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Span, Spanned};

use crate::spec::{Repository, Seconds, SecretRef};
use crate::{Deployment, Node};

/// The derived user that fetches the snapshots.
pub const BACKUP_USER: &str = "backup";
/// The system user that runs restic on a host. No server runs as this user, so none can reach the repository.
pub const REPOSITORY_USER: &str = "cachewright-backup";
/// How many hosts of a deployment can make its backups. Each needs the memory for one more shard.
const MAX_BACKUP_HOSTS: usize = 3;

/// The keys in database 0 with which the backup job and `restore` show their state. So `drift` and an exporter can watch
/// backups without the secrets of the repository. Each holds a time, in seconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatusKey {
    /// The start of the newest backup, or 0 if the last attempt has failed.
    LastBackup,
    /// The start of a restore that has not finished. backup.sh stores no snapshot that has this key, because the next
    /// restore would choose that partial data.
    RestoreInProgress,
}

impl StatusKey {
    pub const ALL: [StatusKey; 2] = [Self::LastBackup, Self::RestoreInProgress];
    /// Matches all of them in an ACL rule.
    pub const PATTERN: &'static str = "cachewright:*";

    pub fn name(self) -> &'static str {
        match self {
            Self::LastBackup => "cachewright:last-backup",
            Self::RestoreInProgress => "cachewright:restore-in-progress",
        }
    }

    pub fn from_name(name: &[u8]) -> Option<Self> {
        Self::ALL.into_iter().find(|key| key.name().as_bytes() == name)
    }
}

/// The resolved `backup` table of a deployment. restic stores the backups.
#[derive(Debug, Clone)]
pub struct Backup {
    pub policy: BackupPolicy,
    /// The password of the restic repository.
    pub password: Spanned<SecretRef>,
    /// The password of [`BACKUP_USER`]. `None` if the job does not log in.
    pub user_password: Option<Spanned<SecretRef>>,
    /// `None` if the repository is a directory, or if the machine has a role that lets it use the bucket.
    pub access_key: Option<AccessKey>,
    /// Whether the repository may be on the file system of the data.
    pub allows_same_disk: bool,
    /// The span of the `backup` table.
    pub span: Span,
}

/// The part of a [`Backup`] whose change can do harm.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupPolicy {
    pub repository: Repository,
    /// The interval between backups. It divides an hour or a day, or is a week, so that a calendar can express it.
    pub every: Seconds,
    /// How long backups are kept. Always a whole number of hours.
    pub keep: Seconds,
}

/// A login for S3.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessKey {
    pub id: SecretRef,
    pub secret: SecretRef,
}

impl Backup {
    pub const DEFAULT_EVERY: Seconds = Seconds(Seconds::DAY);

    /// All secrets of the job, each with the variable in which restic or the client expects it.
    pub fn secrets(&self) -> Vec<(&'static str, &SecretRef)> {
        let mut secrets = self.repository_secrets();
        secrets.extend(self.user_password.iter().map(|password| ("REDISCLI_AUTH", &password.value)));
        secrets
    }

    /// The part of [`Self::secrets`] that can read or delete backups. No server gets these.
    pub fn repository_secrets(&self) -> Vec<(&'static str, &SecretRef)> {
        let mut secrets = vec![("RESTIC_PASSWORD", &self.password.value)];
        if let Some(AccessKey { id, secret }) = &self.access_key {
            secrets.extend([("AWS_ACCESS_KEY_ID", id), ("AWS_SECRET_ACCESS_KEY", secret)]);
        }
        secrets
    }
}

impl BackupPolicy {
    /// The age at which the newest backup is overdue. If a host is down, the next one takes its turn up to half an interval
    /// later.
    pub fn max_age(&self) -> Seconds {
        Seconds(2 * self.every.0)
    }
}

impl Deployment {
    /// The name under which restic files its backups, so that deployments can share a repository.
    pub fn backup_name(&self, spec_name: &str) -> String {
        format!("{spec_name}/{}", self.name.value)
    }

    /// One node for each host that takes turns at making the backups, in the order of the turns. Empty unless the
    /// deployment has backups and runs on hosts.
    pub fn backup_nodes(&self) -> Vec<&Node> {
        if self.backup.is_none() || !self.platform.has_units() {
            return Vec::new();
        }
        let mut hosts = BTreeSet::new();
        let mut nodes: Vec<&Node> =
            self.nodes.iter().filter(|node| hosts.insert(node.host)).take(MAX_BACKUP_HOSTS).collect();
        // The first turn usually does the work. Reversing spares the initial primary, which is the first node.
        nodes.reverse();
        nodes
    }

    /// The policy that a node's host carries out. `None` unless it is one of [`Self::backup_nodes`].
    pub fn backup_policy_of(&self, node: &Node) -> Option<&BackupPolicy> {
        let has_turn = self.backup_nodes().iter().any(|other| other.id == node.id);
        if has_turn { Some(&self.backup.as_ref()?.policy) } else { None }
    }
}
