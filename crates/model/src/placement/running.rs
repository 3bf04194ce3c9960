//! Matches the primaries of a running cluster with the shards of its spec. `drift` and the planner both ask here, so
//! they expect the same slots in the same places.

use std::cmp::Reverse;

use crate::Slots;

/// A node of a running cluster. Nodes and shards are identified by their index.
#[derive(Debug, Clone, Copy)]
pub struct RunningNode<'a> {
    /// The shard that the spec puts it in. `None` if it is not in the spec.
    pub shard: Option<usize>,
    pub is_primary: bool,
    /// The node that it replicates from, if that is among them.
    pub primary: Option<usize>,
    pub slots: &'a Slots,
}

/// For each shard, the primary whose slots it keeps. `shards` has the slots that the spec gives each, and whether they
/// are pinned. The result is `None` for a shard whose nodes only replicate from other shards.
///
/// That primary need not be in the shard. Then one of the shard's nodes is its replica, and can take over with all
/// keys, which is cheaper than moving its slots.
pub fn shard_primaries(shards: &[(&Slots, bool)], nodes: &[RunningNode<'_>]) -> Vec<Option<usize>> {
    let members = |shard: usize| (0..nodes.len()).filter(move |index| nodes[*index].shard == Some(shard));
    let has_slots = |index: &usize| !nodes[*index].slots.0.is_empty();
    let is_pinned = |shard: usize| shards[shard].1;

    let mut primaries: Vec<Option<usize>> = vec![None; shards.len()];
    for shard in (0..shards.len()).filter(|shard| !members(*shard).any(|index| has_slots(&index))) {
        let is_free = |index: &usize| has_slots(index) && !primaries.contains(&Some(*index));
        // Without pins, other hosts can give a placement with two of today's primaries in one shard.
        let is_spare = |index: &usize| {
            nodes[*index].shard.is_none_or(|own| {
                !is_pinned(own) && !is_pinned(shard) && members(own).filter(is_free).count() > 1
            })
        };
        let mut followed = members(shard).filter_map(|index| nodes[index].primary);
        let inherited = followed.find(|index| is_free(index) && is_spare(index));
        primaries[shard] = inherited;
    }

    for (shard, (declared, _)) in shards.iter().enumerate() {
        // The one that already has most of the shard's slots. That stays true while others move to it.
        let rank = |index: &usize| {
            let has_replicas = nodes.iter().any(|node| node.primary == Some(*index));
            (
                nodes[*index].slots.intersection(declared).count(),
                has_slots(index),
                has_replicas,
                Reverse(*index),
            )
        };
        let own =
            members(shard).filter(|index| nodes[*index].is_primary && !primaries.contains(&Some(*index)));
        let best = own.max_by_key(rank);
        primaries[shard] = primaries[shard].or(best);
    }
    primaries
}
