//! Decides when to sample a primary's keys, and on which server.

use super::MeasuredNode;
use super::hit_rate::{FULL_FRACTION, eviction_age_seconds};

/// The minimum time between two samples of a server, which limits the load that they cause.
pub(crate) const MIN_INTERVAL_SECONDS: f64 = 7.0;
/// Often enough to see each key several times before it is evicted.
const SAMPLES_PER_EVICTION_AGE: f64 = 3.0;
/// This many samples span ten times the eviction age. More would not improve the prediction.
const MAX_SAMPLES: usize = 30;

/// Whether the keys of a node are read: it is a primary, or a replica whose primary is not among `nodes`.
pub fn represents_its_keys(node: &MeasuredNode<'_>, nodes: &[MeasuredNode<'_>]) -> bool {
    let mut group =
        nodes.iter().filter(|other| other.group_name == node.group_name && other.server().is_some());
    // One server can be named twice.
    let run_id = node.observed().and_then(|observed| observed.run_id.as_ref());
    let is_same = |other: &MeasuredNode<'_>| {
        other.name == node.name
            || run_id.is_some() && other.observed().is_some_and(|observed| observed.run_id.as_ref() == run_id)
    };
    let first = if group.clone().any(MeasuredNode::is_primary) {
        group.find(|other| other.is_primary() && is_same(other))
    } else {
        group.next()
    };
    node.total_and_expiring_keys().0 > 0.0 && first.is_some_and(|first| first.name == node.name)
}

/// Every node that represents its keys is sampled once. A full LRU cache is sampled repeatedly, to predict its hit rate.
pub(crate) fn is_due(node: &MeasuredNode<'_>, nodes: &[MeasuredNode<'_>]) -> bool {
    let Ok(samples) = &node.samples else { return false };
    let Some(last) = samples.last() else { return represents_its_keys(node, nodes) };
    let interval = || (eviction_age_seconds(last) / SAMPLES_PER_EVICTION_AGE).max(MIN_INTERVAL_SECONDS);
    is_full_lru_cache(node)
        && samples.len() < MAX_SAMPLES
        && last.taken_at.elapsed().as_secs_f64() >= interval()
}

/// Whether a sample must come from the node itself, because idle times or LFU counters matter. They are not replicated.
pub(crate) fn needs_ages(node: &MeasuredNode<'_>) -> bool {
    is_full_lru_cache(node) || node.eviction_policy().ends_with("lfu")
}

fn is_full_lru_cache(node: &MeasuredNode<'_>) -> bool {
    node.eviction_policy().ends_with("lru")
        && node.used_and_max_memory().is_some_and(|(used, limit)| used > FULL_FRACTION * limit)
}
