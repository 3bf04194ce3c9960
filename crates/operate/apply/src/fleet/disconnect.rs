//! Closes the connections of clients without losing the reply to a write.
//!
//! A server sends its replies at the end of a turn of its event loop, and a large one over many turns. `CLIENT KILL`,
//! `ACL DELUSER` and a shutdown discard what is not sent yet. A job that `BRPOP` has taken then reaches no worker, and
//! a client that retries writes twice. So writes stop first, then the replies leave, and only then the connections close.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cachewright_diagnostic::pluralize;
use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_plan::Group;

use super::Fleet;
use super::command::{Words, words};
use super::error::StepError;
use super::poll::poll;
use crate::Console;
use crate::client_name::client_name;

/// The type `pubsub` includes sharded subscribers and those with RESP3.
pub(crate) const KILL_SUBSCRIBERS: [&str; 4] = ["CLIENT", "KILL", "TYPE", "pubsub"];
/// When to send `FAILOVER ABORT`. The timeout of `FAILOVER` does not cover a replica that stops answering after it
/// has caught up. If that replica has crashed, systemd starts it after five seconds, and it must not become the
/// primary then.
const ABORT_AFTER: Duration = Duration::from_millis(2500);

/// The commands that disconnect all clients of a demoted primary. Clients only look for the primary again when they
/// reconnect. Writers would get errors, but subscribers notice nothing, and a replica has no `expired` or `evicted`
/// events.
pub(crate) fn kill_clients() -> Vec<Words> {
    vec![words(&["CLIENT", "KILL", "TYPE", "normal"]), words(&KILL_SUBSCRIBERS)]
}

/// The commands that close the connections of these users. They spare this run, whose connections are its claim on the
/// server, and the links of replication, without which a primary may refuse writes.
pub(crate) fn log_out(server: &mut RedisClient, users: &[&str]) -> Result<Vec<Words>, ClientError> {
    if users.is_empty() {
        return Ok(Vec::new());
    }
    let own_name = client_name();
    let mut commands = Vec::new();
    for kind in ["normal", "pubsub"] {
        for line in server.query_strings(&["CLIENT", "LIST", "TYPE", kind])?.concat().lines() {
            let field = |key: &str| line.split(' ').find_map(|field| field.strip_prefix(key));
            if field("user=").is_some_and(|user| users.contains(&user)) && field("name=") != Some(&own_name) {
                commands.extend(field("id=").map(|id| words(&["CLIENT", "KILL", "ID", id])));
            }
        }
    }
    Ok(commands)
}

pub(super) fn closes_connections(command: &Words) -> bool {
    [["CLIENT", "KILL"], ["ACL", "DELUSER"]].iter().any(|name| command.starts_with(&words(name)))
}

/// Disconnects all clients of a server that takes no writes, once they have their replies.
pub(crate) fn disconnect_clients(
    fleet: &Fleet<'_>,
    group: &Group,
    replica: &mut RedisClient,
) -> Result<(), StepError> {
    wait_for_replies(fleet, group, replica)?;
    Ok(replica.pipeline(kill_clients()).map(drop)?)
}

/// Prepares a primary for `commands`, which close connections. Returns the pipeline to send.
///
/// The pipeline ends the pause first, because a pause also holds up our own `PUBLISH`. No write gets in between:
/// a server runs all commands that it has read from us before it resumes other clients (`processUnblockedClients`).
pub(crate) fn prepare_to_close(
    fleet: &Fleet<'_>,
    group: &Group,
    server: &mut RedisClient,
    mut commands: Vec<Words>,
) -> Result<Vec<Words>, StepError> {
    if pause_writes(fleet, group, server)? {
        commands.insert(0, words(&["CLIENT", "UNPAUSE"]));
    }
    Ok(commands)
}

/// Pauses writes, and waits until the replies to earlier ones have left. The pause ends by itself before it could
/// cause a failover. Returns false if the server refuses it, as Redis 6.0 does.
///
/// Never pause a replica. That also holds up the writes from its primary, and if their link closes before they resume,
/// the replica reconnects but applies nothing any more (seen on Redis 6.2 to 8.8, but not on Valkey 9.1).
pub(crate) fn pause_writes(
    fleet: &Fleet<'_>,
    group: &Group,
    server: &mut RedisClient,
) -> Result<bool, StepError> {
    let milliseconds = handover_limit(fleet, group).as_millis().to_string();
    match server.command(&["CLIENT", "PAUSE", &milliseconds, "WRITE"]) {
        Ok(_) => wait_for_replies(fleet, group, server).map(|()| true),
        Err(ClientError::Rejected(_)) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Waits until each client has been seen without unsent replies. Reads go on, so there may never be a moment at
/// which that holds for all. A client that does not read its replies must not hold up the others for long.
pub(super) fn wait_for_replies(
    fleet: &Fleet<'_>,
    group: &Group,
    server: &mut RedisClient,
) -> Result<(), StepError> {
    let limit = handover_limit(fleet, group) / 2;
    let mut waiting = clients_with_unsent_replies(server)?;
    if !waiting.is_empty() {
        poll(limit, || {
            waiting = &waiting & &clients_with_unsent_replies(server)?;
            Ok(waiting.is_empty())
        })?;
    }
    fleet.slow_readers.fetch_add(waiting.len(), Ordering::Relaxed);
    Ok(())
}

pub(crate) fn report_slow_readers(fleet: &Fleet<'_>, group: &str, console: &mut dyn Console) {
    let count = fleet.slow_readers.swap(0, Ordering::Relaxed);
    if count > 0 {
        console.warn(&format!(
            "{} of {group} did not read a large reply in time, and may have lost it. If that was a popped job, queue it again",
            pluralize(count, "client")
        ));
    }
}

/// The IDs of the clients whose replies did not fit into their sockets. All other replies to earlier commands have
/// left when this returns, also if the server refuses to list its clients.
fn clients_with_unsent_replies(server: &mut RedisClient) -> Result<BTreeSet<String>, ClientError> {
    let list = match server.query_strings(&["CLIENT", "LIST", "TYPE", "normal"]) {
        Err(ClientError::Rejected(_)) => return Ok(BTreeSet::new()),
        reply => reply?.concat(),
    };
    // `oll` counts the queued blocks of replies. With `w`, the server waits for room in the socket.
    let behind = list.lines().filter(|line| !line.contains(" oll=0 ") || line.contains(" events=rw "));
    Ok(behind.filter_map(|line| line.split(' ').next()).map(str::to_owned).collect())
}

/// How long a handover may take before it is aborted. The sentinels replace a target that does not answer, so
/// they must have the old primary back before that.
pub(crate) fn handover_limit(fleet: &Fleet<'_>, group: &Group) -> Duration {
    ABORT_AFTER.min(fleet.failure_timeout(group) / 2)
}
