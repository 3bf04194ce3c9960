//! Moves slots between the primaries of a cluster, in batches that fit into the target.
//!
//! The servers do that themselves where they can (`atomic.rs`). Older ones need `by_keys.rs`, and `stalls.rs` if one of
//! them stops answering. `sizes.rs` weighs the slots for the planner, and `take_back.rs` undoes a move that cannot be finished.
//!
//! The *source* (`from`) gives slots to the *target* (`to`). A slot is *open* while it is `MIGRATING` or `IMPORTING`.
//! Connections to both sides are [`Leased`]: a server closes them by itself unless they are renewed in time, so a
//! frozen server does not run our commands after it was replaced.

mod atomic;
mod by_keys;
mod sizes;
mod stalls;
mod take_back;

use std::collections::VecDeque;
use std::time::Duration;

use ::redis::{FromRedisValue, Value, from_redis_value};
use cachewright_live::redis::RedisClient;
use cachewright_live::{ClientError, Link, Observed};
use cachewright_model::Slots;
use cachewright_plan::{Evictable, Group, Memory};

use self::by_keys::set_slots;
use crate::Console;
use crate::fleet::Fleet;
use crate::fleet::error::StepError;
use crate::fleet::fence::Leased;
use crate::fleet::poll::{offset, poll};
use crate::observe::progress::{Job, Progress};

/// One step that moves slots, and how far it has got.
struct SlotMove<'m> {
    group: &'m Group,
    from: &'m str,
    to: &'m str,
    /// The slots that have not moved yet, each with the estimated bytes of its keys.
    pending: VecDeque<(u16, u64)>,
    /// The keys that the target may drop to make room.
    evictable: Evictable,
    /// How long the move may go without progress.
    wait: Duration,
    progress: Progress,
    console: &'m mut dyn Console,
}

/// Slots that move together.
struct Batch {
    slots: Slots,
    bytes: u64,
}

impl SlotMove<'_> {
    /// The next slots, as many as fit into the limits and into the target. A slot above `max_bytes` moves alone.
    fn next_batch(
        &self,
        target: &mut RedisClient,
        max_slots: usize,
        max_bytes: u64,
    ) -> Result<Batch, StepError> {
        let room = self.room(target)?;
        let mut slots = Vec::new();
        let mut bytes = 0;
        for &(slot, size) in self.pending.iter().take(max_slots) {
            if !slots.is_empty() && bytes + size > max_bytes.min(room) {
                break;
            }
            slots.push(slot);
            bytes += size;
        }
        if bytes > room {
            return Err(self.no_room());
        }
        Ok(Batch { slots: slots.into_iter().collect(), bytes })
    }

    /// The bytes of keys that the target may get now. Its clients also write, so each batch asks again.
    fn room(&self, target: &mut RedisClient) -> Result<u64, StepError> {
        Ok(room(&target.info()?, self.evictable))
    }

    fn may_evict(&self, target: &Observed) -> bool {
        self.evictable.covers_keys_of(target)
    }

    fn no_room(&self) -> StepError {
        StepError::NoRoom(self.to.to_owned())
    }

    /// Shows that `bytes` of the current batch have arrived.
    fn report(&mut self, batch: &Batch, bytes: u64) {
        self.console.progress(
            Job::MovingSlots,
            Progress { done: self.progress.done + bytes.min(batch.bytes), ..self.progress },
        );
    }

    fn finish(&mut self, batch: &Batch) {
        self.report(batch, batch.bytes);
        self.progress.done += batch.bytes;
        self.pending.drain(..usize::from(batch.slots.count()));
    }

    /// Waits until a replica of the target has the moved keys. Until then they have one copy, so no more may follow.
    fn await_replicas(
        &self,
        source: &mut Leased,
        target: &mut Leased,
        replicas: &mut [RedisClient],
    ) -> Result<(), StepError> {
        let written = offset(target.client())?;
        let mut reached = 0;
        while !replicas.is_empty() && reached < written {
            let has_advanced = poll(self.wait, || {
                target.renew()?;
                // Only the next batch needs the source, which may have turned into a replica by now.
                let _ = source.renew();
                let before = reached;
                for replica in replicas.iter_mut() {
                    reached = reached.max(offset(replica)?);
                }
                Ok(reached > before)
            })?;
            if !has_advanced {
                return Err(StepError::ReplicasLag(self.to.to_owned()));
            }
        }
        Ok(())
    }
}

/// The bytes of keys that a server may get.
fn room(server: &Observed, evictable: Evictable) -> u64 {
    if evictable.covers_keys_of(server) { u64::MAX } else { Memory::from_observed(server).room() }
}

impl Fleet<'_> {
    /// Moves slots from one primary to another: atomically as far as possible, and the rest key by key.
    pub(crate) fn move_slots(
        &self,
        group: &Group,
        [from, to]: [&str; 2],
        slots: &Slots,
        console: &mut dyn Console,
    ) -> Result<(), StepError> {
        let source = group.member(from).ok_or_else(|| StepError::NotConnected(from.to_owned()))?;
        let size_of = |slot: u16| group.size_of(source, &[slot].into_iter().collect()).bytes;
        let pending: VecDeque<(u16, u64)> = slots.iter().map(|slot| (slot, size_of(slot))).collect();
        let progress = Progress { done: 0, total: pending.iter().map(|(_, size)| size).sum() };
        let evictable = self.evictable_on(group, to);
        let mut slot_move =
            SlotMove { group, from, to, pending, evictable, wait: self.wait, progress, console };

        copy_functions(&mut self.client(&group.name, from)?, &mut self.client(&group.name, to)?)?;
        self.move_atomically(&mut slot_move)?;
        if !slot_move.pending.is_empty() {
            self.move_by_keys(&mut slot_move)?;
        }
        self.hasten_gossip(&group.name, to)
    }

    /// Clears the `MIGRATING` or `IMPORTING` state of these slots on one node.
    pub(crate) fn close_slots(&self, group: &Group, name: &str, slots: &Slots) -> Result<(), StepError> {
        let connections = 1;
        let [mut node] = self.lease(group, [name], connections)?;
        Ok(set_slots(&mut node, slots, &["STABLE"])?)
    }

    /// The keys that a member may evict to make room for moved slots: none, unless the operator has accepted
    /// eviction.
    fn evictable_on(&self, group: &Group, name: &str) -> Evictable {
        match group.member(name) {
            Some(member) if self.accepts_eviction => member.evictable,
            _ => Evictable::Nothing,
        }
    }

    fn connect_to_replicas(&self, group: &Group, primary: &str) -> Result<Vec<RedisClient>, StepError> {
        group.replicas_of(primary).map(|replica| self.connect(&group.name, &replica.name)).collect()
    }

    /// Connects to the replicas of `target` that a move waits for. That leaves out an undeclared one whose link is
    /// down: a primary that has given up its last slot follows the target until it is removed, and may never sync,
    /// because it still has the old login.
    fn connect_to_copies(&self, group: &Group, target: &str) -> Result<Vec<RedisClient>, StepError> {
        let copies =
            group.replicas_of(target).filter(|replica| replica.is_declared || replica.has_link(Link::Up));
        copies.map(|replica| self.connect(&group.name, &replica.name)).collect()
    }
}

/// Copies the function libraries to a target that has none. A new primary lacks them, and only the atomic migration
/// of Redis brings them along. Versions before 7.0 refuse `FUNCTION`.
fn copy_functions(source: &mut RedisClient, target: &mut RedisClient) -> Result<(), ClientError> {
    let has_none =
        |client: &mut RedisClient| client.query_strings(&["FUNCTION", "LIST"]).map(|list| list.is_empty());
    if has_none(source) == Ok(false) && has_none(target) == Ok(true) {
        let dump: Vec<u8> = decode(source.command(&["FUNCTION", "DUMP"])?)?;
        target.command(&[b"FUNCTION".to_vec(), b"RESTORE".to_vec(), dump])?;
    }
    Ok(())
}

fn decode<T: FromRedisValue>(reply: Value) -> Result<T, ClientError> {
    from_redis_value(reply).map_err(|_| ClientError::Malformed("a command about slots"))
}

/// The numbers of the databases that have keys now, for `SELECT`. Only Valkey 9 has more than one in a cluster, but every
/// version accepts `SELECT 0`.
fn databases(client: &mut RedisClient) -> Result<Vec<String>, ClientError> {
    Ok(client.info()?.counters.databases.keys().map(u32::to_string).collect())
}

/// Up to the given number of keys from each of these slots, in the selected database.
fn list_keys(
    client: &mut RedisClient,
    slots: impl IntoIterator<Item = (u16, u64)>,
) -> Result<Vec<Vec<Vec<u8>>>, ClientError> {
    let requests = slots.into_iter().map(|(slot, count)| {
        ["CLUSTER".to_owned(), "GETKEYSINSLOT".to_owned(), slot.to_string(), count.to_string()]
    });
    client.pipeline(requests)?.into_iter().map(decode).collect()
}
