//! Decides when to sample a primary's keys, and on which server.

use super::MeasuredNode;
use super::hit_rate::{FULL_FRACTION, eviction_age_seconds};

/// The minimum time between two samples of a server, which limits the load that they cause.
pub(crate) const MIN_INTERVAL_SECONDS: f64 = 7.0;
/// Often enough to see each key several times before it is evicted.
const SAMPLES_PER_EVICTION_AGE: f64 = 3.0;
/// This many samples span ten times the eviction age. More would not improve the prediction.
const MAX_SAMPLES: usize = 30;

/// Whether the keys of `node` are read and counted for its deployment. That is so for each primary with keys. If no
/// primary is among `nodes`, the first replica takes its place.
pub fn represents_its_keys(node: &MeasuredNode<'_>, nodes: &[MeasuredNode<'_>]) -> bool {
    let mut group =
        nodes.iter().filter(|other| other.group_name == node.group_name && other.server().is_some());
    let representative = if group.clone().any(MeasuredNode::is_primary) {
        group.find(|other| other.is_primary() && is_same_server(node, other))
    } else {
        group.next()
    };
    let (keys, _) = node.total_and_expiring_keys();
    keys > 0.0 && representative.is_some_and(|representative| representative.name == node.name)
}

/// One server can be listed under two addresses, and its keys must only be counted once.
fn is_same_server(node: &MeasuredNode<'_>, other: &MeasuredNode<'_>) -> bool {
    let [run_id, other_run_id] =
        [node.observed(), other.observed()].map(|observed| observed?.run_id.as_ref());
    other.name == node.name || (run_id.is_some() && run_id == other_run_id)
}

/// Every node that represents its keys is sampled once. A full LRU cache is sampled repeatedly, to predict its hit
/// rate.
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
