//! Moves slots between the primaries of a cluster, in batches that fit into the target. Which slots move is decided in
//! `cachewright-plan`.
//!
//! Newer servers move slots themselves (`atomic.rs`), and `epochs.rs` handles a target that stops answering meanwhile. Older
//! servers need `by_keys.rs`, and `stalls.rs` if one of them stops answering. `sizes.rs` weighs the slots for the planner, and
//! `take_back.rs` undoes a move that cannot be finished.
//!
//! The *source* (`from`) gives slots to the *target* (`to`). A slot is *open* while it is `MIGRATING` or `IMPORTING`.
//! Connections to both sides are [`Leased`]: a server closes them by itself unless they are renewed in time, so a
//! frozen server does not run our commands after it was replaced.
//!
//! [`Leased`]: crate::fleet::fence::Leased

pub(super) mod atomic;
mod by_keys;
mod epochs;
mod key_move;
mod keys;
pub(crate) mod sizes;
mod slot_move;
mod stalls;
pub(super) mod take_back;

use std::collections::VecDeque;

use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_model::Slots;
use cachewright_plan::{DataSize, Group};

use self::atomic::move_atomically;
use self::by_keys::move_by_keys;
use self::key_move::set_slots;
use self::keys::decode;
use self::slot_move::{SlotMove, evictable_on};
use super::gossip::hasten_gossip;
use crate::Console;
use crate::fleet::Fleet;
use crate::fleet::error::StepError;
use crate::observe::progress::Progress;

/// Moves slots from one primary to another: atomically as far as possible, and the rest key by key.
pub(super) fn move_slots(
    fleet: &Fleet<'_>,
    group: &Group,
    [from, to]: [&str; 2],
    slots: &Slots,
    console: &mut dyn Console,
) -> Result<(), StepError> {
    let source = group.member(from).ok_or_else(|| StepError::NotConnected(from.to_owned()))?;
    let size_of = |slot: u16| group.size_of(source, &[slot].into_iter().collect());
    let pending: VecDeque<(u16, DataSize)> = slots.iter().map(|slot| (slot, size_of(slot))).collect();
    let progress = Progress { done: 0, total: pending.iter().map(|(_, size)| size.bytes).sum() };
    let evictable = evictable_on(fleet, group, to);
    let mut slot_move = SlotMove { group, from, to, pending, evictable, wait: fleet.wait, progress, console };

    copy_functions(&mut fleet.client(&group.name, from)?, &mut fleet.client(&group.name, to)?)?;
    move_atomically(fleet, &mut slot_move)?;
    if !slot_move.pending.is_empty() {
        move_by_keys(fleet, &mut slot_move)?;
    }
    hasten_gossip(fleet, &group.name, to)
}

/// Clears the `MIGRATING` or `IMPORTING` state of these slots on one node.
pub(super) fn close_slots(
    fleet: &Fleet<'_>,
    group: &Group,
    name: &str,
    slots: &Slots,
) -> Result<(), StepError> {
    let connections = 1;
    let [mut node] = fleet.lease(group, [name], connections)?;
    Ok(set_slots(&mut node, slots, &["STABLE"])?)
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
