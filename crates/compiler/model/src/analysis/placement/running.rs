//! Matches the primaries of a running cluster with the shards of its spec. `drift` and the planner both ask here, so
//! they expect the same slots in the same places.
//!
//! After failovers or a change of hosts, the running roles can differ from the spec's. So each shard is matched with
//! the running primary whose slots it should keep. A shard's *members* are the nodes that the spec puts in it.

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
    let mut matcher = Matcher { shards, nodes, primaries: vec![None; shards.len()] };
    // Shards without slots choose first, because they can only take a primary that is not matched yet.
    for shard in 0..shards.len() {
        matcher.primaries[shard] = matcher.inherited_primary(shard);
    }
    for shard in 0..shards.len() {
        if matcher.primaries[shard].is_none() {
            matcher.primaries[shard] = matcher.best_own_primary(shard);
        }
    }
    matcher.primaries
}

struct Matcher<'a> {
    shards: &'a [(&'a Slots, bool)],
    nodes: &'a [RunningNode<'a>],
    /// The primary that is matched with each shard so far.
    primaries: Vec<Option<usize>>,
}

impl Matcher<'_> {
    /// For a shard whose nodes have no slots: a primary that one of them replicates from, and that no other shard needs.
    fn inherited_primary(&self, shard: usize) -> Option<usize> {
        if self.members(shard).any(|node| self.has_slots(node)) {
            return None;
        }
        let mut upstreams = self.members(shard).filter_map(|node| self.nodes[node].primary);
        upstreams.find(|&node| self.is_available(node) && self.can_be_spared_for(node, shard))
    }

    /// Whether the shard that the spec puts `node` in, if any, can leave it to `shard`.
    fn can_be_spared_for(&self, node: usize, shard: usize) -> bool {
        let Some(home) = self.nodes[node].shard else { return true };
        // After a change of hosts, the spec can put two running primaries in one shard, which needs only one of them.
        // With pinned slots, the spec says exactly which slots go where, so nothing is handed over.
        !self.is_pinned(home)
            && !self.is_pinned(shard)
            && self.members(home).filter(|&member| self.is_available(member)).count() > 1
    }

    /// The shard's own primary that already has most of its slots. That stays true while other slots move to it.
    fn best_own_primary(&self, shard: usize) -> Option<usize> {
        let (declared, _) = self.shards[shard];
        let candidates =
            self.members(shard).filter(|&node| self.nodes[node].is_primary && !self.is_matched(node));
        candidates.max_by_key(|&node| {
            let declared_slots = self.nodes[node].slots.intersection(declared).count();
            let has_replicas = self.nodes.iter().any(|other| other.primary == Some(node));
            // Ties go to a node with any slots, then to one with replicas, then to the first.
            (declared_slots, self.has_slots(node), has_replicas, Reverse(node))
        })
    }

    fn members(&self, shard: usize) -> impl Iterator<Item = usize> {
        (0..self.nodes.len()).filter(move |&node| self.nodes[node].shard == Some(shard))
    }

    fn is_pinned(&self, shard: usize) -> bool {
        let (_, is_pinned) = self.shards[shard];
        is_pinned
    }

    fn has_slots(&self, node: usize) -> bool {
        !self.nodes[node].slots.0.is_empty()
    }

    fn is_matched(&self, node: usize) -> bool {
        self.primaries.contains(&Some(node))
    }

    /// Whether a node has slots that no shard keeps yet.
    fn is_available(&self, node: usize) -> bool {
        self.has_slots(node) && !self.is_matched(node)
    }
}
