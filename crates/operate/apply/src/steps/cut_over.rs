//! Takes the primary role from a server outside the spec without logging in to it. Only its replication stream shows
//! whether its writers have stopped.

use std::time::{Duration, Instant};

use cachewright_live::redis::RedisClient;
use cachewright_live::{ClientError, Observed};
use cachewright_plan::Group;

use crate::fleet::Fleet;
use crate::fleet::addresses::replication_address;
use crate::fleet::command::words;
use crate::fleet::error::StepError;
use crate::fleet::poll::poll;
use crate::fleet::send::send_and_save_on;

/// How long no write must have arrived. A busy application has no such pause, but a job that runs once a minute does.
const QUIET_TIME: Duration = Duration::from_secs(3);
/// A primary sends these when keys or hash fields expire, so they also arrive without any writer.
const EXPIRY_COMMANDS: [&str; 3] = ["del", "hdel", "unlink"];

/// Promotes the replica `to` once it has all writes of `from`, and points the other replicas at it.
pub(super) fn cut_over(fleet: &Fleet<'_>, group: &Group, from: &str, to: &str) -> Result<(), StepError> {
    // Connect before the wait: a restart in the meantime then closes the connection, and the step fails.
    let mut successor = fleet.client(&group.name, to)?;
    let mut siblings = Vec::new();
    for sibling in group.replicas_of(from).filter(|member| member.name != to) {
        siblings.push((&sibling.name, fleet.client(&group.name, &sibling.name)?));
    }
    wait_for_last_write(fleet, &mut successor, from)?;

    // The promotion comes last, so that an interrupted run leaves the same step to do.
    let (host, port) = replication_address(fleet, group, to)?;
    for (name, mut client) in siblings {
        send_and_save_on(fleet, &mut client, &group.name, name, vec![words(&["REPLICAOF", &host, &port])])?;
    }
    send_and_save_on(fleet, &mut successor, &group.name, to, vec![words(&["REPLICAOF", "NO", "ONE"])])
}

/// A stalled link is quiet too. So this also waits for something else than a write to arrive: a primary pings its replicas
/// every `repl-ping-replica-period`, and the ping comes after all earlier writes.
fn wait_for_last_write(fleet: &Fleet<'_>, replica: &mut RedisClient, primary: &str) -> Result<(), StepError> {
    let offset = |state: &Observed| state.replication.as_ref().and_then(|replication| replication.offset);
    let mut last_write = replica.info_all()?;
    let mut written_at = Instant::now();
    let is_drained = poll(fleet.wait, || {
        let now = replica.info_all()?;
        if !now.upstream().is_some_and(|upstream| upstream.is_up) {
            return Err(StepError::Outdated(format!("the link to {primary} is down")));
        }
        if writes(&now)? != writes(&last_write)? {
            (last_write, written_at) = (now, Instant::now());
            return Ok(false);
        }
        Ok(written_at.elapsed() >= QUIET_TIME && offset(&now) > offset(&last_write))
    })?;
    if is_drained {
        return Ok(());
    }
    Err(StepError::TimedOut(format!(
        "writes still arrive from {primary}, or its link has stalled. No role has changed: stop its writers, and run \
         this command again. To finish an interrupted run with `--trust`, repeat that option"
    )))
}

/// A number that changes with each write other than a deletion, and also with each snapshot.
fn writes(state: &Observed) -> Result<u64, ClientError> {
    let changes =
        state.counters.integer("rdb_changes_since_last_save").ok_or(ClientError::Malformed("INFO"))?;
    let deletions = EXPIRY_COMMANDS.iter().filter_map(|name| state.counters.commands.get(*name));
    Ok(changes.wrapping_sub(deletions.map(|stats| stats.calls).sum()))
}
