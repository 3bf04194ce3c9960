//! Keeps a target that has stopped answering in an atomic migration from winning any slots when it comes back.
//!
//! To finish a migration, the target takes the slots with the next epoch, saves that to disk, and only then tells the other
//! nodes. If it freezes or dies in between, the source goes on serving the slots, and the target's successor is elected in
//! that same epoch. When the target is back, it takes the slots from the source, whose epoch is lower. If it also sees that
//! its successor has the same epoch, it may resolve the tie by raising its own, and take its old shard back too. A node
//! drops the keys of the slots that it loses.

use cachewright_live::redis::RedisClient;
use cachewright_plan::Group;

use super::slot_move::{SlotMove, connect_to_replicas};
use super::stalls::{FAILOVER_TIME, try_connect};
use crate::fleet::Fleet;
use crate::fleet::error::StepError;
use crate::fleet::poll::poll;
use crate::steps::gossip::hasten_gossip;

/// Uses up the epoch that the target may have taken, so that its successor is elected in a later one. This must happen
/// before the election starts. A replica only announces the epoch of its primary, so the target sees no tie.
pub(super) fn skip_epoch(fleet: &Fleet<'_>, slot_move: &SlotMove<'_>) -> Result<(), StepError> {
    for mut replica in connect_to_replicas(fleet, slot_move.group, slot_move.to)? {
        replica.command(&["CLUSTER", "BUMPEPOCH"])?;
    }
    Ok(())
}

/// Raises the epochs of the source and of the target's successor above any that the target can have taken. Does nothing if
/// the target answers again.
pub(super) fn outrank_target(fleet: &Fleet<'_>, slot_move: &SlotMove<'_>) -> Result<(), StepError> {
    let SlotMove { group, from, to, .. } = *slot_move;
    let mut replicas = Vec::new();
    for replica in group.replicas_of(to) {
        replicas.push((replica.name.as_str(), fleet.connect(&group.name, &replica.name)?));
    }
    // Wait for the election, because a new epoch would make it fail.
    let mut is_back = false;
    let mut successor = None;
    poll(fleet.failure_timeout(group) * FAILOVER_TIME, || {
        for (name, replica) in &mut replicas {
            if replica.replication()?.is_primary() {
                successor = Some(*name);
            }
        }
        is_back = try_connect(fleet, group, to).is_some();
        Ok(is_back || successor.is_some() || replicas.is_empty())
    })?;
    if is_back {
        return Ok(());
    }

    // `CLUSTER BUMPEPOCH` does nothing on the node with the highest epoch, so two primaries must take turns.
    let mut primaries = group.running().filter(|member| member.is_primary());
    let third = primaries.find(|member| member.name != from && member.name != to);
    let Some(peer) = successor.or(third.map(|member| member.name.as_str())) else { return Ok(()) };
    for (name, other) in [(from, peer), (peer, from), (from, peer)] {
        raise_epoch(fleet, group, name, other)?;
    }
    Ok(())
}

/// Gives the primary `name` a higher epoch than the primary `other`. Both must first agree on each other's slots, so that
/// the new epoch takes no slot from a node that has announced it.
fn raise_epoch(fleet: &Fleet<'_>, group: &Group, name: &str, other: &str) -> Result<(), StepError> {
    let mut node = fleet.connect(&group.name, name)?;
    let mut other = fleet.connect(&group.name, other)?;
    let both_agree = || Ok(knows_primary(&mut node, &mut other)? && knows_primary(&mut other, &mut node)?);
    if !poll(fleet.failure_timeout(group), both_agree)? {
        return Err(StepError::Outdated(format!("the nodes do not agree on the slots of {name}")));
    }
    node.command(&["CLUSTER", "BUMPEPOCH"])?;
    hasten_gossip(fleet, &group.name, name)
}

/// Whether `primary` still is one, and `observer` knows its current epoch and slots.
fn knows_primary(observer: &mut RedisClient, primary: &mut RedisClient) -> Result<bool, StepError> {
    let own_view = primary.cluster_nodes()?;
    let actual = own_view.myself();
    let view = observer.cluster_nodes()?;
    let Some(seen) = view.others().find(|node| node.id == actual.id) else { return Ok(false) };
    Ok(actual.primary_id.is_none() && seen.epoch == actual.epoch && seen.slots == actual.slots)
}
