//! The errors of `restore`, each with its details and with advice on what to do.

use std::io;
use std::path::{Path, PathBuf};

use anstyle::Style;
use cachewright_apply::interrupt::Interrupted;
use cachewright_apply::{Error, StepError};
use cachewright_change::compatibility::describe_keys;
use cachewright_diagnostic::io_error_message;
use cachewright_diagnostic::output::HumanOptions;
use cachewright_diagnostic::output::terminal::{BOLD, TerminalText};
use cachewright_live::backups::RepositoryError;
use cachewright_live::contents::KeyCount;
use cachewright_live::{Address, ClientError};
use cachewright_plan::report::{describe, key_count};
use cachewright_plan::{Operation, RestoreStep, Step};
use cachewright_servers::text::shell::printable_word;

use crate::rdb::ReadError;
use crate::source::{Origin, aof_manifest};

#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// An error that `apply` can have too. [`cachewright_apply::report::error`] prints it.
    #[error("the run has stopped")]
    Run(Box<Error>),
    /// `errors` has each machine that tried to read the repository, with its error.
    #[error("cannot read the backups in {repository}")]
    Repository { repository: String, errors: Vec<(String, RepositoryError)> },
    #[error("{repository} has no backup {wanted}")]
    NoBackup { repository: String, wanted: String },
    #[error("cannot read {label}: {reason}")]
    Unreadable { label: String, reason: String },
    /// The address of a source server, and why reading from it failed.
    #[error("cannot read the keys of {0}: {1}")]
    Source(Address, String),
    #[error("cannot read {label}: {error}")]
    Snapshot { label: String, origin: Origin, error: ReadError },
    #[error("{label} has no checksum, and {reason}. So damage in the file could crash a server")]
    Unverified { label: String, origin: Origin, reason: String },
    #[error("the source has damaged values in {}", describe_keys(.0))]
    DamagedValues(KeyCount),
    #[error("cannot write a temporary file: {}", io_error_message(.0))]
    TempFile(io::Error),
    #[error("{0} is a sentinel, and has no keys to restore")]
    Sentinel(Address),
    #[error("{address} is a replica, and may lack the newest writes")]
    Replica { address: Address, primary: Address },
    #[error("cannot restore from {0}: that server belongs to the deployment that you are restoring into")]
    SameServer(Address),
    /// Holds the URLs of the missing primaries, as the given servers report them.
    #[error("the source is a cluster, and the servers given with `--from` own only some of its slots")]
    MissingShards(Vec<String>),
    #[error("there is nothing to restore: the source has no keys")]
    Empty { expired_keys: u64, omissions: Vec<String> },
    #[error("`{deployment}` is not ready for a restore: {reason}")]
    NotReady { deployment: String, reason: String },
    #[error("cannot restore this source into `{deployment}`")]
    Obstacles { deployment: String, reasons: Vec<String> },
    /// Holds the name of the primary.
    #[error("{0} is out of memory: raise `maxmemory`, or add shards")]
    OutOfMemory(String),
    /// Any other error from a server of the deployment.
    #[error("{0}")]
    Server(String),
    #[error("the restore was interrupted")]
    Interrupted,
    /// A step has failed, with this cause. It is the only error after which the deployment may have changed.
    #[error("{}: could not {}", .0.group, describe(.0))]
    Unfinished(Box<Step>, Box<RestoreError>),
}

impl From<Error> for RestoreError {
    fn from(error: Error) -> Self {
        RestoreError::Run(Box::new(error))
    }
}

impl From<Interrupted> for RestoreError {
    fn from(Interrupted: Interrupted) -> Self {
        RestoreError::Interrupted
    }
}

impl From<StepError> for RestoreError {
    fn from(error: StepError) -> Self {
        RestoreError::Server(error.to_string())
    }
}

impl From<ClientError> for RestoreError {
    fn from(error: ClientError) -> Self {
        RestoreError::Server(error.to_string())
    }
}

impl RestoreError {
    pub(crate) fn unreadable(label: &(impl ToString + ?Sized), reason: impl std::fmt::Display) -> Self {
        RestoreError::Unreadable { label: label.to_string(), reason: reason.to_string() }
    }

    pub(crate) fn unreadable_file(label: &str, error: &io::Error) -> Self {
        Self::unreadable(label, io_error_message(error))
    }

    /// Whether the fault is in what was to be restored, and not in the deployment.
    pub fn is_about_source(&self) -> bool {
        !matches!(
            self,
            Self::Run(_)
                | Self::NotReady { .. }
                | Self::Obstacles { .. }
                | Self::OutOfMemory(_)
                | Self::Server(_)
                | Self::Interrupted
                | Self::Unfinished(..)
        )
    }

    /// The error with its details, and what to do.
    pub fn report(&self, options: HumanOptions) -> String {
        let mut page = TerminalText::new(options);
        page.paragraph("error: ", &self.to_string(), BOLD);
        for line in self.details() {
            page.paragraph("  ", &line, Style::new());
        }
        if let Some(help) = self.help() {
            page.paragraph("help: ", &help, Style::new());
        }
        for command in self.words_to_paste() {
            // Not wrapped, so that it can be pasted.
            page.line(&format!("  {command}"));
        }
        page.text
    }

    fn details(&self) -> Vec<String> {
        match self {
            Self::Repository { errors, .. } => {
                errors.iter().map(|(place, error)| format!("{place}: {error}")).collect()
            }
            Self::Obstacles { reasons, .. } => reasons.clone(),
            Self::Empty { expired_keys: 0, omissions } => omissions.clone(),
            Self::Empty { expired_keys, omissions } => {
                [&[format!("expired or empty: {}", key_count(*expired_keys))], &omissions[..]].concat()
            }
            Self::Unfinished(_, cause) => [vec![cause.to_string()], cause.details()].concat(),
            _ => Vec::new(),
        }
    }

    fn help(&self) -> Option<String> {
        let help = match self {
            Self::NoBackup { .. } => {
                "`--list` shows all backups in the repository. `--backup ID` chooses one, which may also be a \
                 backup of another deployment"
            }
            // `--from` reads anything without `://` as a file name.
            Self::Unreadable { label, reason }
                if reason.starts_with("No such file") && looks_like_address(label) =>
            {
                return Some(format!(
                    "`--from` read this as a file name. To restore from a running server, pass its URL: \
                     `--from {}` (`rediss://` with TLS)",
                    printable_word(&format!("redis://{label}"))
                ));
            }
            _ if self.file_for_server().is_some() => {
                "let a server load a copy, and restore from that server. It needs the modules that wrote the data, \
                 and the same or a newer version, at least 6.2. Run this in another terminal (for Valkey, with \
                 `valkey-server`), and wait until the server is ready:"
            }
            Self::Snapshot { error, .. } if error.is_unsupported() => {
                "let a server load the backup, and restore from that server: see \
                 `cachewright explain backup#restore-through-a-server`"
            }
            Self::Snapshot { error: ReadError::NotSnapshot, .. } => {
                "if the file is compressed, unpack it first"
            }
            Self::Snapshot {
                error: ReadError::Truncated | ReadError::Frame | ReadError::Damaged(_), ..
            }
            | Self::DamagedValues(_) => "try another copy, or an older backup",
            Self::TempFile(_) => "set TMPDIR to a directory with room for all snapshots",
            Self::Source(..) => {
                "if the source needs a login, set REDISCLI_AUTH to the password, and name the user with `--user`. \
                 That user needs `+info +command|info`, in a cluster `+cluster|nodes`, and either `+sync` or \
                 `~* +scan +dump +pttl +select +function|list`. With blessed keys, the latter also needs `+bless|scan`"
            }
            Self::Sentinel(_) => {
                "pass the URL of the primary to `--from` instead, as `redis://HOST:PORT` \
                (`rediss://` with TLS). `SENTINEL MASTERS` on the sentinel shows the address of the primary"
            }
            Self::Replica { primary, .. } => {
                return Some(format!(
                    "restore from its primary instead: pass the address {} to `--from`, as a \
                    `redis://` URL (`rediss://` with TLS)",
                    primary.shell_word()
                ));
            }
            Self::MissingShards(_) => {
                "the cluster reports that these primaries own the other slots. They \
                will be sent the same password, so check that they are yours, and then add:"
            }
            Self::NotReady { .. } => {
                "start the servers of the deployment (on hosts, `cachewright apply` does that). On Compose, \
                 also give the address of each container with `--via`"
            }
            Self::Unfinished(step, _) => how_to_finish(step),
            _ => return None,
        };
        Some(help.to_owned())
    }

    /// Commands or options to print below the help.
    fn words_to_paste(&self) -> Vec<String> {
        if let Self::MissingShards(urls) = self {
            let options: Vec<String> =
                urls.iter().map(|url| format!("--from {}", printable_word(url))).collect();
            return vec![options.join(" ")];
        }
        let is_aof = matches!(self, Self::Snapshot { error: ReadError::AppendOnly, .. });
        self.file_for_server().map_or_default(|path| server_commands(path, is_aof))
    }

    /// The file or directory that only a server can read safely.
    fn file_for_server(&self) -> Option<&Path> {
        match self {
            Self::Snapshot { origin: Origin::File(path), error, .. } if error.is_unsupported() => Some(path),
            Self::Snapshot { origin: Origin::File(path), error: ReadError::AppendOnly, .. }
            | Self::Unverified { origin: Origin::File(path), .. } => Some(path),
            _ => None,
        }
    }
}

fn how_to_finish(step: &Step) -> &'static str {
    match step.operation {
        Operation::Restore(RestoreStep::DeleteKeys(_)) => {
            "the deployment may have lost some of its keys, and its backups are suspended. To finish the restore, \
             run the same command again"
        }
        Operation::Restore(RestoreStep::CopyKeys { .. }) => {
            "the deployment may have only some of the keys, and its backups are suspended. To finish the restore, \
             run the same command again. To keep what clients have written meanwhile, add `--only-missing`, unless a \
             crash or a failover may have brought old values back"
        }
        Operation::Restore(RestoreStep::Persist) => {
            "a failover or a crash may undo the restore. If one has happened, run the same command again. Otherwise \
             fix the cause or give a longer `--wait`, and add `--only-missing`"
        }
        Operation::Restore(RestoreStep::LoadFunctions(_)) => {
            "if a function already exists, find its library with `FUNCTION LIST`. Rename the function or delete \
             that library, and run this again"
        }
        _ => "fix the cause, and run this again",
    }
}

/// Shell commands that start a server on a copy of `path`. It only listens on a socket in a private directory.
fn server_commands(path: &Path, is_aof: bool) -> Vec<String> {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let word = |path: &Path| printable_word(&path.to_string_lossy());
    // Any part of an AOF stands for its whole directory.
    let dir = if path.is_dir() { &path } else { path.parent().unwrap_or(&path) };
    let is_part = |manifest: &PathBuf| {
        path.to_string_lossy().starts_with(&*manifest.with_extension("").to_string_lossy())
    };
    let (copy, options) = match aof_manifest(dir).filter(|manifest| path.is_dir() || is_part(manifest)) {
        _ if !is_aof => {
            (format!("{} \"$dir/dump.rdb\"", word(&path)), "--sanitize-dump-payload yes".to_owned())
        }
        Some(manifest) => {
            let name = word(Path::new(manifest.file_stem().unwrap_or_default()));
            (
                format!("-RL {} \"$dir/appendonlydir\"", word(dir)),
                format!("--appendonly yes --appendfilename {name}"),
            )
        }
        None => (format!("{} \"$dir/appendonly.aof\"", word(&path)), "--appendonly yes".to_owned()),
    };
    vec![
        format!("dir=$(mktemp -d) && cp {copy} &&"),
        "echo \"Restore with --from unix://$dir/socket. Then stop this server, and delete $dir\" &&"
            .to_owned(),
        format!(
            "redis-server --dir \"$dir\" --port 0 --unixsocket socket --save '' --databases 1024 {options}"
        ),
    ]
}

/// Whether `text` has the form `HOST:PORT`, such as `cache-1:6379` or `[::1]:6379`.
fn looks_like_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let is_host = !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || ".-_:[]".contains(c));
    is_host && port.parse::<u16>().is_ok()
}
