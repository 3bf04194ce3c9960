//! Moves slots with `MIGRATE`, for servers without an atomic migration.
//!
//! An open slot is a valid state: clients follow `ASK`. So this can be interrupted anywhere, and repeated. One thing must
//! hold throughout: **no key is on both servers.** Clients would use the one on the source, and after they delete it, find the other.
//!
//! Both sides are [`Leased`]. A source that thaws after its failover would otherwise overwrite keys with old values. And
//! `CLUSTER SETSLOT NODE` raises the epoch of the target, which then could take its shard back from its successor.
//!
//! Each batch is marked as `IMPORTING` on the target and as `MIGRATING` on the source, emptied with `MIGRATE`, and
//! then assigned to the target. Timeouts are fractions of `cluster-node-timeout`, so that a frozen server is noticed
//! before the cluster replaces it.
//!
//! [`Leased`]: crate::fleet::fence::Leased

use std::time::{Duration, Instant};

use cachewright_live::ClientError;
use cachewright_model::Slots;

use super::key_move::{KeyMove, connect_for_keys, set_slots};
use super::keys::{databases, list_keys};
use super::sizes::{key_sizes, split_by_weight};
use super::slot_move::{Batch, SlotMove, connect_to_copies};
use super::stalls::{MigrateOutcome, follow_source, follow_target, pause_unless_moved, remove_copies};
use crate::fleet::Fleet;
use crate::fleet::error::StepError;

/// Slots that are open at the same time. Commands with several keys in them get `TRYAGAIN` meanwhile.
const MAX_OPEN_SLOTS: usize = 64;
/// `MIGRATE` blocks both servers, so it carries at most this much. A larger key moves alone.
const MAX_BYTES: u64 = 1 << 20;
/// How many keys of the open slots are listed at once.
pub(super) const MAX_KEYS: u64 = 1000;
/// For a key whose size the server does not tell.
const ASSUMED_KEY_BYTES: u64 = 10 << 10;
/// The source first serializes a large key, and the timeout of `MIGRATE` does not count that.
const LARGE_KEY_REPLY_TIMEOUT: Duration = Duration::from_mins(10);

/// Moves all pending slots, one batch at a time.
pub(super) fn move_by_keys(fleet: &Fleet<'_>, slot_move: &mut SlotMove<'_>) -> Result<(), StepError> {
    let SlotMove { group, from, to, .. } = *slot_move;
    let mut replicas = connect_to_copies(fleet, group, to)?;
    let mut key_move = connect_for_keys(fleet, group, [from, to], slot_move.pending.len())?;
    // A frozen source must be noticed before it is replaced.
    key_move.source.set_reply_timeout(key_move.failure_timeout * 5 / 8);
    while !slot_move.pending.is_empty() {
        key_move.renew()?;
        let batch = slot_move.next_batch(key_move.target.client(), MAX_OPEN_SLOTS, MAX_BYTES)?;
        // The target first: once the source is migrating, it redirects clients there with `ASK`.
        set_slots(&mut key_move.target, &batch.slots, &["IMPORTING", &key_move.source_id])?;
        let emptied = empty_slots(fleet, slot_move, &mut key_move, &batch);
        if let Err(error) = emptied.and_then(|()| Ok(hand_over(&mut key_move, &batch.slots)?)) {
            // The error may be the start of a failover, and the successor would not know that the slots are open.
            if !key_move.replicates_open_slots {
                // If this fails too, the next plan finds the open slots.
                let _ = follow_source(fleet, slot_move, &key_move, &batch.slots);
                let _ = follow_target(fleet, slot_move, &key_move, &batch.slots);
            }
            return Err(error);
        }
        slot_move.await_replicas(&mut key_move.source, &mut key_move.target, &mut replicas)?;
        slot_move.finish(&batch);
    }
    Ok(())
}

/// Moves all keys of a batch to the target. Returns once the source has no key left in these slots, and has
/// confirmed that it is still a primary.
fn empty_slots(
    fleet: &Fleet<'_>,
    slot_move: &mut SlotMove<'_>,
    key_move: &mut KeyMove,
    batch: &Batch,
) -> Result<(), StepError> {
    key_move.renew()?;
    set_slots(&mut key_move.source, &batch.slots, &["MIGRATING", &key_move.target_id])?;
    let per_slot = MAX_KEYS.div_ceil(batch.slots.count().into());
    let mut moved = 0;
    // From here on the source creates no key in these slots, so a database that is empty stays so for them.
    for database in databases(key_move.source.client())? {
        key_move.source.client().command(&["SELECT", &database])?;
        loop {
            let lists = list_keys(key_move.source.client(), batch.slots.iter().map(|slot| (slot, per_slot)))?;
            if lists.iter().all(Vec::is_empty) {
                break;
            }
            let sizes = key_sizes(key_move.source.client(), &lists.concat())?;
            let bytes: u64 = sizes.iter().flatten().sum();
            if bytes.saturating_sub(batch.evictable_bytes) > slot_move.room(key_move.target.client())? {
                return Err(slot_move.no_room());
            }
            let mut sizes = sizes.into_iter().map(|size| size.unwrap_or(ASSUMED_KEY_BYTES));
            // The keys of one `MIGRATE` must have the same slot.
            for list in lists {
                let sized: Vec<(Vec<u8>, u64)> = list.into_iter().zip(sizes.by_ref()).collect();
                for run in split_by_weight(&sized, MAX_BYTES) {
                    moved += migrate(fleet, slot_move, key_move, &database, run)?;
                }
            }
            slot_move.report(batch, moved);
        }
    }
    // The caller next sends `SETSLOT NODE`, which makes any other owner delete its keys in these slots. A replica
    // that has replaced the source could have new keys there. If the source is still a primary after the renewal,
    // it cannot be replaced before the lease of the target ends.
    key_move.renew()?;
    if !key_move.source.client().replication()?.is_primary() {
        return Err(StepError::Outdated(format!("{} is no longer a primary", slot_move.from)));
    }
    Ok(())
}

/// Sends one `MIGRATE` for the keys in `sized`, and returns their bytes. If it fails, the source pauses writes
/// while the copies that may have reached the target are removed.
///
/// Several are never pipelined: the second would time out while the target loads a large key, and the target
/// would still run it.
fn migrate(
    fleet: &Fleet<'_>,
    slot_move: &SlotMove<'_>,
    key_move: &mut KeyMove,
    database: &str,
    sized: &[(Vec<u8>, u64)],
) -> Result<u64, StepError> {
    let names: Vec<Vec<u8>> = sized.iter().map(|(name, _)| name.clone()).collect();
    let bytes = sized.iter().map(|(_, size)| size).sum();
    // The source is blocked while it waits for the target, and must not be marked as failed too.
    let (timeout, reply_timeout) = if bytes > MAX_BYTES {
        (key_move.failure_timeout * 3 / 4, LARGE_KEY_REPLY_TIMEOUT)
    } else {
        (key_move.failure_timeout / 2, key_move.failure_timeout * 5 / 8)
    };
    let command = key_move.migrate_command(database, &names, timeout);
    // `remove_copies` relies on this length.
    let pause = key_move.failure_timeout * 2;

    key_move.renew()?;
    let start = Instant::now();
    let source = key_move.source.client();
    source.set_reply_timeout(reply_timeout);
    let MigrateOutcome { result, is_paused } = if key_move.can_pause {
        pause_unless_moved(source, command, pause)?
    } else {
        MigrateOutcome { result: source.command(&command).map(drop), is_paused: false }
    };
    source.set_reply_timeout(key_move.failure_timeout * 5 / 8);

    if is_paused {
        if result.is_err() {
            // After a timeout the target may be frozen, so wait for it during most of the pause. An earlier error
            // means that it is gone, and not worth holding up the source's clients for.
            let wait =
                if start.elapsed() >= timeout { key_move.failure_timeout * 3 / 2 } else { Duration::ZERO };
            // The next attempt replaces the copies that this cannot remove.
            let _ = remove_copies(fleet, slot_move, key_move, database, &names, wait);
        }
        // The lease may have closed the old connection by now.
        fleet.connect(&slot_move.group.name, slot_move.from)?.command(&["CLIENT", "UNPAUSE"])?;
    }
    match result {
        Ok(()) => Ok(bytes),
        Err(ClientError::Rejected(reply)) if reply.starts_with("IOERR") => Err(StepError::NotMigrated(reply)),
        Err(error) => Err(error.into()),
    }
}

/// Assigns slots to the target, once they are empty on the source.
fn hand_over(key_move: &mut KeyMove, slots: &Slots) -> Result<(), ClientError> {
    // The target first: if we stop here, its higher epoch still convinces the others.
    set_slots(&mut key_move.target, slots, &["NODE", &key_move.target_id])?;
    key_move.source.renew()?;
    match set_slots(&mut key_move.source, slots, &["NODE", &key_move.target_id]) {
        // A primary that has lost its last slot becomes a replica, and replicas refuse this.
        Err(ClientError::Rejected(reply)) if reply.contains("SETSLOT only with") => Ok(()),
        result => result,
    }
}
