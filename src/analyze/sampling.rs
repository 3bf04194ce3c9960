//! Decides when to sample a primary's keys, and on which server.

use super::hit_rate::{FULL_FRACTION, eviction_age_seconds};
use super::{LiveRole, MeasuredNode};

/// The minimum time between two samples of a server, which limits the load that they cause.
pub(crate) const MIN_INTERVAL_SECONDS: f64 = 7.0;
/// Often enough to see each key several times before it is evicted.
const SAMPLES_PER_EVICTION_AGE: f64 = 3.0;
/// This many samples span ten times the eviction age. More would not improve the prediction.
const MAX_SAMPLES: usize = 30;

/// Every primary with keys is sampled once. A full LRU cache is sampled repeatedly, to predict its hit rate.
pub(crate) fn is_due(node: &MeasuredNode<'_>) -> bool {
    let Ok(samples) = &node.samples else { return false };
    let Some(last) = samples.last() else {
        return node.role() == LiveRole::Primary && node.total_and_expiring_keys().0 > 0.0;
    };
    let interval = || (eviction_age_seconds(last) / SAMPLES_PER_EVICTION_AGE).max(MIN_INTERVAL_SECONDS);
    is_full_lru_cache(node)
        && samples.len() < MAX_SAMPLES
        && last.taken_at.elapsed().as_secs_f64() >= interval()
}

/// The index of a replica to sample instead of `primary`, to take load off it. That is not possible if idle times or
/// LFU counters matter, which are not replicated, or in a cluster, where replicas redirect.
pub(crate) fn replica_to_sample(primary: &MeasuredNode<'_>, nodes: &[MeasuredNode<'_>]) -> Option<usize> {
    if is_full_lru_cache(primary)
        || primary.eviction_policy().ends_with("lfu")
        || primary.server()?.cluster_info.is_some()
    {
        return None;
    }
    nodes.iter().position(|node| node.replicates_from(primary))
}

fn is_full_lru_cache(node: &MeasuredNode<'_>) -> bool {
    node.eviction_policy().ends_with("lru")
        && node.used_and_max_memory().is_some_and(|(used, limit)| used > FULL_FRACTION * limit)
}
