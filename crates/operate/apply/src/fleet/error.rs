//! The errors of reaching a node, and of changing it.

use std::time::Duration;

use cachewright_live::ClientError;

use crate::HostProblem;
use crate::host::HostError;

/// Why one attempt at a step has failed. The run decides whether to try again.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    #[error(transparent)]
    Host(HostError),
    #[error(transparent)]
    Server(#[from] ClientError),
    #[error("there is no connection to {0}")]
    NotConnected(String),
    #[error("the other primaries did not elect {name}")]
    NotElected {
        name: String,
        /// How long it takes until it can try again.
        delay: Duration,
    },
    /// A wait has run out. The string says which condition is still not met.
    #[error("{0}")]
    TimedOut(String),
    #[error("the secret {0} is missing")]
    MissingSecret(String),
    #[error("{0} does not report where its data files are")]
    UnknownDataFiles(String),
    #[error("{0} could not write a snapshot: check its log and its free disk space")]
    NotSaved(String),
    #[error(
        "the replica {0} did not catch up in time, so the switchover was aborted and the primary is \
        unchanged"
    )]
    SwitchoverAborted(String),
    #[error(
        "{from} could not connect and log in to {to} as its replica, so the switchover was aborted and the primary is \
        unchanged. Check the firewall in that direction, and the replication login of {from}"
    )]
    TargetUnreachable { from: String, to: String },
    #[error(
        "the sentinels ignored the announcement of the primary, and reconfiguring them with `SENTINEL \
        MONITOR` failed too: {0}"
    )]
    SentinelsUnchanged(Box<StepError>),
    #[error("{cause}. The switchover was undone, and {name} is the primary again")]
    HandedBack { name: String, cause: String },
    #[error(
        "`MIGRATE` timed out while sending keys to the target node ({0}). If one of the keys is very large, \
         raise `cluster-node-timeout`, and also `maxmemory-clients` if that is set"
    )]
    NotMigrated(String),
    #[error("the atomic slot migration failed: {0}")]
    MigrationFailed(String),
    #[error(
        "{0} does not have enough free memory for the slots that move to it. Raise its `maxmemory`, or apply \
         the previous spec. If its eviction policy lets it evict keys, you can also add `--accept eviction`"
    )]
    NoRoom(String),
    #[error("no replica of {0} is keeping up with the keys that move to {0}, so the slot move was stopped")]
    ReplicasLag(String),
    /// A replica on another engine does not have the data of its primary. The string lists the differences.
    #[error("{0}")]
    FailedTrial(String),
    #[error("{} has refused new connections", .0.node)]
    LockedOut(Box<Lockout>),
    /// The step was planned for a state that no longer holds. The string says what has changed.
    #[error("{0}")]
    Outdated(String),
}

impl StepError {
    /// Turns a lost connection to `name` into [`StepError::Outdated`], so that the next plan decides what to do about
    /// that server.
    pub(crate) fn or_outdated(self, name: &str) -> Self {
        match self {
            StepError::Server(error @ ClientError::ConnectionLost(_)) => {
                StepError::Outdated(format!("{name}: {error}"))
            }
            other => other,
        }
    }
}

impl From<HostError> for StepError {
    fn from(error: HostError) -> Self {
        match error {
            HostError::TooLate => StepError::Outdated(error.to_string()),
            other => StepError::Host(other),
        }
    }
}

/// A server has refused new connections after a change.
#[derive(Debug)]
pub struct Lockout {
    pub(crate) node: String,
    pub(crate) refusal: Refusal,
    /// Why the server may still refuse connections. `None` if a new connection succeeded after the undo.
    pub(crate) undo_error: Option<String>,
    /// The nodes of the group that accepted the change before this server.
    pub(crate) changed: Vec<String>,
    /// The nodes that got their previous files back, and the hosts on which that has failed.
    pub(crate) restored: Vec<String>,
    pub(crate) problems: Vec<HostProblem>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("{client} could not log in: {}", describe(error))]
    Login { client: Client, error: ClientError },
    /// The server rejected part of a change that only works as a whole. Holds the server's reply.
    #[error("the server rejected part of the change: {0}")]
    Command(String),
}

#[derive(Debug, Clone, Copy, thiserror::Error)]
pub(crate) enum Client {
    #[error("`apply`")]
    Apply,
    #[error("the replicas")]
    Replicas,
    #[error("the sentinels")]
    Sentinels,
}

/// Describes a failed login. It leaves out that the connection was "lost", because the connection was never open.
fn describe(error: &ClientError) -> String {
    match error {
        ClientError::ConnectionLost(reason) => first_sentence(reason),
        other => other.to_string(),
    }
}

/// Shortens a server's error. That of protected mode goes on for a page, and suggests turning the mode off.
pub(crate) fn first_sentence(text: &str) -> String {
    text.split(". ").next().unwrap_or(text).to_owned()
}
