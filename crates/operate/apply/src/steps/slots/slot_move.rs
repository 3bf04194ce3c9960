//! What both ways to move slots share: batches that fit into the target, progress, and the wait for replicas.

use std::collections::VecDeque;
use std::time::Duration;

use cachewright_live::redis::RedisClient;
use cachewright_live::{Link, Observed};
use cachewright_model::Slots;
use cachewright_plan::{DataSize, Evictable, Group, Memory};

use crate::Console;
use crate::fleet::Fleet;
use crate::fleet::error::StepError;
use crate::fleet::fence::Leased;
use crate::fleet::poll::{offset, poll};
use crate::observe::progress::{Job, Progress};

/// One step that moves slots, and how far it has got.
pub(super) struct SlotMove<'m> {
    pub(super) group: &'m Group,
    pub(super) from: &'m str,
    pub(super) to: &'m str,
    /// The slots that have not moved yet, each with the estimated size of its keys.
    pub(super) pending: VecDeque<(u16, DataSize)>,
    /// The keys that the target may drop to make room.
    pub(super) evictable: Evictable,
    /// How long the move may go without progress.
    pub(super) wait: Duration,
    pub(super) progress: Progress,
    pub(super) console: &'m mut dyn Console,
}

/// Slots that move together.
pub(super) struct Batch {
    pub(super) slots: Slots,
    pub(super) bytes: u64,
    /// The part of `bytes` that the target may evict once it has the keys. Like the plan, a move needs no room for it.
    pub(super) evictable_bytes: u64,
}

impl SlotMove<'_> {
    /// The next slots, as many as fit into the limits and into the target. A slot above `max_bytes` moves alone.
    pub(super) fn next_batch(
        &self,
        target: &mut RedisClient,
        max_slots: usize,
        max_bytes: u64,
    ) -> Result<Batch, StepError> {
        let room = self.room(target)?;
        let mut slots = Vec::new();
        let mut keys = DataSize::default();
        for &(slot, size) in self.pending.iter().take(max_slots) {
            if !slots.is_empty() && keys.bytes + size.bytes > max_bytes.min(room) {
                break;
            }
            slots.push(slot);
            keys += size;
        }
        let evictable_bytes = self.evictable.share_of(keys);
        if keys.bytes - evictable_bytes > room {
            return Err(self.no_room());
        }
        Ok(Batch { slots: slots.into_iter().collect(), bytes: keys.bytes, evictable_bytes })
    }

    /// The bytes of keys that the target may get now. Its clients also write, so each batch asks again.
    pub(super) fn room(&self, target: &mut RedisClient) -> Result<u64, StepError> {
        Ok(room(&target.info()?, self.evictable))
    }

    pub(super) fn may_evict(&self, target: &Observed) -> bool {
        self.evictable.covers_keys_of(target)
    }

    pub(super) fn no_room(&self) -> StepError {
        StepError::NoRoom(self.to.to_owned())
    }

    /// Shows that `bytes` of the current batch have arrived.
    pub(super) fn report(&mut self, batch: &Batch, bytes: u64) {
        self.console.progress(
            Job::MovingSlots,
            Progress { done: self.progress.done + bytes.min(batch.bytes), ..self.progress },
        );
    }

    pub(super) fn finish(&mut self, batch: &Batch) {
        self.report(batch, batch.bytes);
        self.progress.done += batch.bytes;
        self.pending.drain(..usize::from(batch.slots.count()));
    }

    /// Waits until a replica of the target has the moved keys. Until then they have one copy, so no more may follow.
    pub(super) fn await_replicas(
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
pub(super) fn room(server: &Observed, evictable: Evictable) -> u64 {
    if evictable.covers_keys_of(server) { u64::MAX } else { Memory::from_observed(server).room() }
}

/// The keys that a member may evict to make room for moved slots: none, unless the operator has accepted
/// eviction.
pub(super) fn evictable_on(fleet: &Fleet<'_>, group: &Group, name: &str) -> Evictable {
    match group.member(name) {
        Some(member) if fleet.accepts_eviction => member.evictable,
        _ => Evictable::Nothing,
    }
}

pub(super) fn connect_to_replicas(
    fleet: &Fleet<'_>,
    group: &Group,
    primary: &str,
) -> Result<Vec<RedisClient>, StepError> {
    group.replicas_of(primary).map(|replica| fleet.connect(&group.name, &replica.name)).collect()
}

/// Connects to the replicas of `target` that a move waits for. That leaves out an undeclared one whose link is
/// down: a primary that has given up its last slot follows the target until it is removed, and may never sync,
/// because it still has the old login.
pub(super) fn connect_to_copies(
    fleet: &Fleet<'_>,
    group: &Group,
    target: &str,
) -> Result<Vec<RedisClient>, StepError> {
    let copies =
        group.replicas_of(target).filter(|replica| replica.is_declared || replica.has_link(Link::Up));
    copies.map(|replica| fleet.connect(&group.name, &replica.name)).collect()
}
