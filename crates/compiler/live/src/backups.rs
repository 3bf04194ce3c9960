//! Reads a repository of backups with restic. `templates/scripts/backup.sh` writes it, and chooses the tags and file names.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read, Seek};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use cachewright_diagnostic::io_error_message;
use cachewright_model::spec::{Seconds, SecretRef};
use cachewright_model::{Backup, Secret, SecretSource};
use serde::Deserialize;

use crate::KnownSecrets;

/// restic itself would retry an unreachable server for 15 minutes.
const LIST_TIMEOUT: Duration = Duration::from_secs(30);
/// The exit code of restic, from 0.17.1 on.
const WRONG_PASSWORD_CODE: u8 = 12;
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// These would take precedence over the repository and the password of the spec.
const OTHER_SOURCES: [&str; 3] =
    ["RESTIC_REPOSITORY_FILE", "RESTIC_PASSWORD_FILE", "RESTIC_PASSWORD_COMMAND"];

/// One backup in a repository: a snapshot of each shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredBackup {
    /// restic's short ID.
    pub id: String,
    /// See [`Deployment::backup_name`](cachewright_model::Deployment::backup_name).
    pub name: String,
    /// When the backup started, in seconds since 1970. It contains every write made before that time.
    pub started: u64,
    pub keys: u64,
    pub shards: usize,
}

impl StoredBackup {
    /// The file in a backup that lists the cluster slots, with one line for each shard.
    pub const SLOTS_FILE: &str = "/slots";

    /// The path of a shard's snapshot in a backup. `number` counts from 1.
    pub fn shard_file(number: usize) -> String {
        format!("/shard-{number}.rdb")
    }

    pub fn age(&self, now: SystemTime) -> Seconds {
        let now = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Seconds(now.as_secs().saturating_sub(self.started))
    }
}

#[derive(Debug, Clone, thiserror::Error)]
pub enum RepositoryError {
    #[error("restic is not installed on this machine")]
    NoRestic,
    #[error("the secret {0} is not available on this machine")]
    MissingSecret(SecretRef),
    #[error("{0} has no backup repository. The first backup creates one")]
    NotHere(String),
    #[error("you may not read {0}: run cachewright as root, or as the owner of the backups")]
    Forbidden(String),
    #[error("the password does not open the repository")]
    WrongPassword,
    #[error("the repository did not answer within {} seconds", LIST_TIMEOUT.as_secs())]
    Timeout,
    /// Any other failure, with restic's message.
    #[error("{0}")]
    Failed(String),
}

impl RepositoryError {
    /// Classifies the error output of a failed restic command. Secrets in `output` must already be masked.
    pub fn from_output(output: &str) -> Self {
        if output.contains("wrong password") {
            return RepositoryError::WrongPassword;
        }
        let lines = output.lines().map(str::trim).filter(|line| !line.is_empty());
        let reason = lines.clone().rfind(|line| line.contains("Fatal")).or_else(|| lines.clone().next_back());
        let reason = reason.unwrap_or("restic has failed without a message");
        // With `--json`, its errors are JSON too.
        let json: serde_json::Value = serde_json::from_str(reason).unwrap_or_default();
        if json["code"] == WRONG_PASSWORD_CODE {
            return RepositoryError::WrongPassword;
        }
        RepositoryError::Failed(json["message"].as_str().unwrap_or(reason).replace(char::is_control, " "))
    }

    /// Whether the repository may be fine, and readable from another machine.
    pub fn is_about_this_machine(&self) -> bool {
        matches!(self, Self::NoRestic | Self::MissingSecret(_) | Self::NotHere(_) | Self::Forbidden(_))
    }
}

impl From<io::Error> for RepositoryError {
    fn from(error: io::Error) -> Self {
        RepositoryError::Failed(io_error_message(&error))
    }
}

/// Runs restic with the address and the secrets of one repository.
pub trait Restic {
    /// Runs a command, and writes its output to a file.
    fn run(&self, args: &[&str], output: &File, timeout: Option<Duration>) -> Result<(), RepositoryError>;

    /// The backups of all deployments, the oldest first. Snapshots without cachewright's tags are left out.
    fn list(&self) -> Result<Vec<StoredBackup>, RepositoryError> {
        let output = tempfile::tempfile()?;
        // Without a lock, a login that may only read is enough.
        self.run(&["--no-lock", "snapshots", "--json"], &output, Some(LIST_TIMEOUT))?;
        let snapshots: Option<Vec<ListedSnapshot>> =
            serde_json::from_slice(&read_back(&output)?).map_err(|error| {
                RepositoryError::Failed(format!("cannot read restic's list of snapshots: {error}"))
            })?;
        let mut backups: Vec<StoredBackup> =
            snapshots.into_iter().flatten().filter_map(ListedSnapshot::into_backup).collect();
        backups.sort_by_key(|backup| backup.started);
        Ok(backups)
    }

    /// Copies one file out of a backup. restic checks every piece against its hash.
    fn download(&self, backup: &StoredBackup, file: &str, to: &File) -> Result<(), RepositoryError> {
        self.run(&["--no-lock", "dump", &backup.id, file], to, None)
    }
}

#[derive(Deserialize)]
struct ListedSnapshot {
    short_id: String,
    #[serde(default)]
    hostname: String,
    tags: Option<Vec<String>>,
}

impl ListedSnapshot {
    fn into_backup(self) -> Option<StoredBackup> {
        let tags = self.tags?;
        let tags: BTreeMap<&str, &str> = tags.iter().filter_map(|tag| tag.split_once('=')).collect();
        Some(StoredBackup {
            started: tags.get("started")?.parse().ok()?,
            keys: tags.get("keys")?.parse().ok()?,
            shards: tags.get("shards")?.parse().ok()?,
            id: self.short_id,
            name: self.hostname,
        })
    }
}

fn read_back(mut file: &File) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Runs the `restic` binary on this machine.
pub struct LocalRestic {
    repository: String,
    /// Each secret, with the environment variable from which restic reads it.
    secrets: Vec<(&'static str, Secret)>,
}

impl LocalRestic {
    /// Fails with an error that [is about this machine](RepositoryError::is_about_this_machine). It does not run restic yet.
    pub fn new(backup: &Backup, source: &dyn SecretSource) -> Result<Self, RepositoryError> {
        if let Some(dir) = backup.policy.repository.directory()
            && let Err(error) = File::open(Path::new(dir).join("config"))
        {
            return Err(match error.kind() {
                io::ErrorKind::PermissionDenied => RepositoryError::Forbidden(dir.to_owned()),
                _ => RepositoryError::NotHere(dir.to_owned()),
            });
        }
        let mut secrets = Vec::new();
        for (variable, reference) in backup.repository_secrets() {
            let value =
                source.get(reference).ok_or_else(|| RepositoryError::MissingSecret(reference.clone()))?;
            secrets.push((variable, value));
        }
        if which::which("restic").is_err() {
            return Err(RepositoryError::NoRestic);
        }
        Ok(LocalRestic { repository: backup.policy.repository.to_string(), secrets })
    }
}

impl Restic for LocalRestic {
    fn run(&self, args: &[&str], output: &File, timeout: Option<Duration>) -> Result<(), RepositoryError> {
        let mut command = Command::new("restic");
        command.arg("--no-cache").args(args).env("RESTIC_REPOSITORY", &self.repository);
        for name in OTHER_SOURCES {
            command.env_remove(name);
        }
        let known_secrets = KnownSecrets::default();
        for (variable, secret) in &self.secrets {
            command.env(variable, OsStr::from_bytes(&secret.0));
            known_secrets.add(secret);
        }

        let errors = tempfile::tempfile()?;
        let start = Instant::now();
        let mut child =
            command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(errors.try_clone()?).spawn()?;
        let status = loop {
            if let Some(status) = child.try_wait()? {
                break status;
            }
            if timeout.is_some_and(|timeout| start.elapsed() > timeout) {
                child.kill()?;
                child.wait()?;
                return Err(RepositoryError::Timeout);
            }
            std::thread::sleep(POLL_INTERVAL);
        };
        tracing::debug!(status = status.code(), elapsed = ?start.elapsed(), "restic {}", args.join(" "));
        if status.success() {
            return Ok(());
        }
        Err(RepositoryError::from_output(&known_secrets.mask(read_back(&errors)?)))
    }
}
