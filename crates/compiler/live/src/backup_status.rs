//! Reads what the backup job and `restore` have recorded on a server: see [`StatusKey`].

use cachewright_model::StatusKey;
use cachewright_model::users::DEFAULT_USER;

use super::query::{ConnectOptions, query};
use super::{Error, Request, ServerState, Timeouts, key_slot};

#[derive(Debug, Clone, Copy, Default)]
pub struct BackupStatus {
    /// `None` if this server cannot tell: it is not the primary for that key, or our user may not read it.
    pub last_backup: Option<LastBackup>,
    pub has_unfinished_restore: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LastBackup {
    /// When it started, in seconds since 1970.
    Stored(u64),
    Failed,
    /// The key does not exist. It may also have been evicted or flushed.
    NotRecorded,
}

/// Only asks for keys that the server is known to give us, because refusals show up in its error counters and `ACL LOG`.
pub async fn read_backup_status(
    server: &ConnectOptions,
    state: &ServerState,
    timeouts: Timeouts,
) -> Result<BackupStatus, Error> {
    let mut status = BackupStatus::default();
    for key in StatusKey::ALL {
        if !can_run(server, state, ("get", None), key) {
            continue;
        }
        // Most servers have neither key, and a miss would lower the hit rate that `analyze` reports.
        let is_missing = can_run(server, state, ("memory", Some("usage")), key)
            && query(server, &[Request::SizeOfStatus(key)], timeouts).await?.next::<Option<u64>>()
                == Ok(None);
        let reply = if is_missing {
            Ok(None)
        } else {
            query(server, &[Request::GetStatus(key)], timeouts).await?.next::<Option<String>>()
        };
        let Ok(value) = reply else { continue };
        match (key, value.map(|text| text.parse())) {
            (StatusKey::RestoreInProgress, time) => status.has_unfinished_restore = time.is_some(),
            (StatusKey::LastBackup, None | Some(Err(_))) => {
                status.last_backup = Some(LastBackup::NotRecorded);
            }
            (StatusKey::LastBackup, Some(Ok(0))) => status.last_backup = Some(LastBackup::Failed),
            (StatusKey::LastBackup, Some(Ok(time))) => status.last_backup = Some(LastBackup::Stored(time)),
        }
    }
    Ok(status)
}

fn can_run(
    server: &ConnectOptions,
    state: &ServerState,
    (command, sub): (&str, Option<&str>),
    key: StatusKey,
) -> bool {
    let observed = &state.observed;
    let slot = key_slot(key.name().as_bytes());
    let has_slot = !observed.is_cluster_enabled
        || observed.cluster_nodes().is_some_and(|nodes| nodes.myself().slots.contains(slot));
    let name = server.login.as_ref().and_then(|login| login.user.as_deref()).unwrap_or(DEFAULT_USER);
    let Some(user) = state.config.users.get(name) else { return false };
    let mut selectors = user.permissions().all_selectors();
    let to_write = false;
    observed.is_primary()
        && has_slot
        && selectors
            .any(|selector| selector.allows(command, sub) && selector.allows_key(key.name(), to_write))
}
