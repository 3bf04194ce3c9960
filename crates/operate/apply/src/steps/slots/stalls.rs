//! Keeps the keys of open (`MIGRATING` or `IMPORTING`) slots consistent when a server stops answering during the move
//! in `by_keys.rs`. There are two dangers:
//!
//! - A `MIGRATE` times out, and leaves its keys on both servers. [`pause_unless_moved`] holds up writes on the
//!   source, while [`remove_copies`] deletes the keys on the target.
//! - A replica replaces one side, and does not know that the slots are open. [`follow_source`] and
//!   [`follow_target`] open them there.
//!
//! Pausing only writes needs Redis 6.2. A pause ends by itself if this run is killed.

use std::time::{Duration, Instant};

use ::redis::Value;
use cachewright_live::redis::RedisClient;
use cachewright_live::{ClientError, Timeouts};
use cachewright_model::Slots;
use cachewright_plan::Group;

use super::key_move::KeyMove;
use super::slot_move::{SlotMove, connect_to_replicas};
use crate::fleet::Fleet;
use crate::fleet::command::{Words, words};
use crate::fleet::error::StepError;
use crate::fleet::poll::poll;

/// The timeout for asking a server that is probably frozen. After a replica has noticed a failure, its promotion
/// takes at least twice as long.
const PROBE_TIMEOUT: Duration = Duration::from_millis(250);
/// In multiples of `cluster-node-timeout`. The others need one to suspect a primary, and up to as long again to agree and to vote.
pub(super) const FAILOVER_TIME: u32 = 3;
/// The last command that a target shows for a connection of `MIGRATE`.
const MIGRATE_COMMANDS: [&str; 4] = ["NULL", "auth", "select", "restore-asking"];

fn pause_command(time: Duration) -> Words {
    words(&["CLIENT", "PAUSE", &time.as_millis().to_string(), "WRITE"])
}

fn set_slots(node: &mut RedisClient, slots: &Slots, state: [&str; 2]) -> Result<(), ClientError> {
    let commands =
        slots.iter().map(|slot| words(&["CLUSTER", "SETSLOT", &slot.to_string(), state[0], state[1]]));
    node.pipeline(commands).map(drop)
}

/// How a `MIGRATE` has ended.
pub(super) struct MigrateOutcome {
    pub(super) result: Result<(), ClientError>,
    /// Whether the source has paused writes, which the caller must end.
    pub(super) is_paused: bool,
}

/// Sends a `MIGRATE`. If its last key stays, the source pauses writes for `time` before it serves another client.
///
/// A target still restores keys after their `MIGRATE` has timed out. If a client then deleted one on the source, it would be
/// sent to the copy. `WATCH` makes the pause conditional without a round trip: moving the key cancels the transaction.
pub(super) fn pause_unless_moved(
    source: &mut RedisClient,
    migrate: Words,
    time: Duration,
) -> Result<MigrateOutcome, ClientError> {
    let watch = [words(&["WATCH"]), migrate.last().into_iter().cloned().collect()].concat();
    let commands = [watch, migrate, words(&["MULTI"]), pause_command(time), words(&["EXEC"])];
    let Ok([_, migrated, _, _, executed]) = <[_; 5]>::try_from(source.pipeline_each(commands)?) else {
        return Err(ClientError::Malformed("MIGRATE"));
    };
    let is_paused = match executed {
        Ok(reply) => reply != Value::Nil,
        // Above `maxmemory`, Redis 6.2 and 7.0 refuse any transaction. Pause separately, which leaves clients one
        // round trip to write.
        Err(_) => migrated.is_err() && source.command(&pause_command(time)).is_ok(),
    };
    Ok(MigrateOutcome { result: migrated.map(drop), is_paused })
}

/// Deletes keys on a server that imports their slot.
pub(super) fn delete_imported(node: &mut RedisClient, keys: &[&Vec<u8>]) -> Result<(), ClientError> {
    let commands = keys.iter().flat_map(|key| [words(&["ASKING"]), vec![b"UNLINK".to_vec(), (*key).clone()]]);
    node.pipeline(commands).map(drop)
}

/// A new connection to a server, if it answers at once.
pub(super) fn try_connect(fleet: &Fleet<'_>, group: &Group, name: &str) -> Option<RedisClient> {
    let timeouts = Timeouts { connect: PROBE_TIMEOUT, reply: PROBE_TIMEOUT, retries: 0 };
    let mut client = RedisClient::open(fleet.options(&group.name, name).ok()?.clone(), timeouts).ok()?;
    client.command(&["PING"]).ok()?;
    client.set_reply_timeout(fleet.access.timeouts.reply);
    Some(client)
}

/// After a failed `MIGRATE`, deletes the target's copies of the keys that the paused source still has. `wait` is
/// how long to wait for the target to answer.
pub(super) fn remove_copies(
    fleet: &Fleet<'_>,
    slot_move: &SlotMove<'_>,
    key_move: &mut KeyMove,
    database: &str,
    names: &[Vec<u8>],
    wait: Duration,
) -> Result<(), StepError> {
    let SlotMove { group, to, .. } = *slot_move;
    let start = Instant::now();
    // For a key that has moved, the reply is `ASK`.
    let replies = key_move.source.client().pipeline_each(names.iter().map(|name| [&b"EXISTS"[..], name]))?;
    let kept = names.iter().zip(replies).filter(|(_, reply)| *reply == Ok(Value::Int(1)));
    let kept: Vec<&Vec<u8>> = kept.map(|(name, _)| name).collect();

    // Stop waiting if a replica replaces the target: the replica only has what the target read before it froze.
    let mut replicas = connect_to_replicas(fleet, group, to)?;
    let mut target = None;
    poll(wait, || {
        target = try_connect(fleet, group, to);
        let is_replaced =
            |replica: &mut RedisClient| replica.replication().is_ok_and(|state| state.is_primary());
        Ok(target.is_some() || replicas.iter_mut().any(is_replaced))
    })?;
    let Some(mut target) = target else { return Ok(()) };

    // The target may not have read all of the `MIGRATE` yet, so close the connection that carries it.
    let user = target.query_strings(&["ACL", "WHOAMI"])?.concat();
    let connections = target.query_strings(&["CLIENT", "LIST", "TYPE", "normal"])?.concat();
    for line in connections.lines() {
        let field =
            |name: &str| line.split(' ').find_map(|field| field.strip_prefix(name)).unwrap_or_default();
        if field("user=") == user && field("name=").is_empty() && MIGRATE_COMMANDS.contains(&field("cmd=")) {
            target.command(&["CLIENT", "KILL", "ID", field("id=")])?;
        }
    }
    target.command(&["SELECT", database])?;
    // The pause lasts twice the failure timeout. Once it is over, clients may have created these keys on the target,
    // so only delete them well before that.
    if start.elapsed() < key_move.failure_timeout * 7 / 4 {
        delete_imported(&mut target, &kept)?;
    }
    Ok(())
}

/// If a replica replaces the source, opens the slots there before it takes a write. Returns when the source answers.
///
/// On Redis, a replica does not know about open slots. It would serve them without the keys that have moved, and its
/// clients would create those again.
pub(super) fn follow_source(
    fleet: &Fleet<'_>,
    slot_move: &SlotMove<'_>,
    key_move: &KeyMove,
    slots: &Slots,
) -> Result<(), StepError> {
    let SlotMove { group, from, to, .. } = *slot_move;
    let mut replicas = connect_to_replicas(fleet, group, from)?;
    let limit = key_move.failure_timeout * FAILOVER_TIME;
    let mut is_paused = vec![false; replicas.len()];
    let mut successor_id = None;
    let result = poll(limit, || {
        let mut is_suspected = false;
        for (replica, is_paused) in replicas.iter_mut().zip(&mut is_paused) {
            let nodes = replica.cluster_nodes()?;
            // The replica has been promoted.
            if nodes.myself().primary_id.is_none() {
                set_slots(replica, slots, ["MIGRATING", &key_move.target_id])?;
                successor_id = Some(nodes.myself().id.clone());
                return Ok(true);
            }
            // Pause the replica only once its primary seems to be down, because a pause also holds up the
            // primary's last writes.
            let has_link = replica.replication()?.upstream.is_some_and(|upstream| upstream.is_up);
            let is_failing = nodes.others().any(|node| node.id == key_move.source_id && node.is_failing());
            if (is_failing || !has_link) && !*is_paused {
                *is_paused = true;
                // Redis 6.0 refuses this. Its clients can then write for a few milliseconds after a promotion.
                let _ = replica.command(&pause_command(limit));
            }
            is_suspected |= is_failing;
        }
        // Stop if no replica could take over, or if the source is back.
        Ok(replicas.is_empty() || !is_suspected && try_connect(fleet, group, from).is_some())
    });
    for (replica, is_paused) in replicas.iter_mut().zip(is_paused) {
        if is_paused {
            let _ = replica.command(&["CLIENT", "UNPAUSE"]);
        }
    }
    result?;

    // The target ignores gossip about a slot that it imports. With the failed source as the owner, it would take the
    // cluster for down, and refuse all clients.
    let Some(successor_id) = successor_id else { return Ok(()) };
    let mut target = fleet.connect(&group.name, to)?;
    poll(key_move.failure_timeout, || {
        let nodes = target.cluster_nodes()?;
        let is_known = nodes.others().any(|node| node.id == successor_id && node.primary_id.is_none());
        if is_known && let Some(source) = nodes.others().find(|node| node.id == key_move.source_id) {
            set_slots(&mut target, &source.slots.intersection(slots), ["NODE", &successor_id])?;
        }
        Ok(is_known)
    })?;
    Ok(())
}

/// If a replica replaces the target, redirects the clients of the open slots there. Returns when the target answers.
pub(super) fn follow_target(
    fleet: &Fleet<'_>,
    slot_move: &SlotMove<'_>,
    key_move: &KeyMove,
    slots: &Slots,
) -> Result<(), StepError> {
    let SlotMove { group, from, to, .. } = *slot_move;
    let mut replicas = connect_to_replicas(fleet, group, to)?;
    poll(key_move.failure_timeout * FAILOVER_TIME, || {
        for replica in &mut replicas {
            let successor = replica.cluster_nodes()?.myself().clone();
            if successor.primary_id.is_none() {
                set_slots(replica, slots, ["IMPORTING", &key_move.source_id])?;
                // The source refuses this until it knows about the failover.
                let mut source = fleet.connect(&group.name, from)?;
                let redirect = || Ok(set_slots(&mut source, slots, ["MIGRATING", &successor.id]).is_ok());
                return poll(key_move.failure_timeout, redirect).map(|_| true);
            }
        }
        Ok(replicas.is_empty() || try_connect(fleet, group, to).is_some())
    })?;
    Ok(())
}
