//! Computes the rates and sizes in a report from the two readings of a node, and sums them up for a deployment.
//!
//! Where a metric has two sources, the first is the field of `INFO`, and the second that of memcached's `stats`.

use super::node::{MeasuredNode, commands_processed, hits, misses};
use super::{MeasuredSet, NodeAnalysis};

/// With fewer reads between two readings, their hit rate is mostly noise.
pub(super) const MIN_READS: f64 = 1000.0;

/// The metrics of a node or a deployment. Sizes are in bytes, rates per second. What cannot be computed is `None`.
#[derive(Debug, Clone, Copy, Default)]
pub struct Metrics {
    /// Hits and misses between the readings.
    pub(super) recent_hits_and_misses: Option<(f64, f64)>,
    /// Hits and misses since the start.
    total_hits_and_misses: Option<(f64, f64)>,
    /// The rate of commands.
    pub ops_per_second: Option<f64>,
    /// The rate of evicted keys.
    pub evictions_per_second: Option<f64>,
    /// The rate of expired keys.
    pub expirations_per_second: Option<f64>,
    pub used_memory: Option<f64>,
    pub peak_memory: Option<f64>,
    pub memory_limit: Option<f64>,
    pub clients: Option<f64>,
    /// Clients that wait in a blocking command.
    pub blocked_clients: Option<f64>,
    pub max_clients: Option<f64>,
    /// How many seconds a replica is behind; for a primary, its slowest replica.
    pub replication_lag_seconds: Option<f64>,
}

impl Metrics {
    pub(super) fn new(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Self {
        let has_keys = !node.is_sentinel();
        // memcached finds expired items when they are read, reused or crawled.
        let reclaimed =
            ["get_expired", "reclaimed", "crawler_reclaimed"].iter().map(|name| node.rate_per_second(name));
        let mut evictions_per_second = None;
        let mut expirations_per_second = None;
        if has_keys {
            evictions_per_second = node.rate_per_second("evicted_keys").or(node.rate_per_second("evictions"));
            expirations_per_second = node.rate_per_second("expired_keys").or(reclaimed.sum());
        }
        Metrics {
            recent_hits_and_misses: node.counter_delta(hits).zip(node.counter_delta(misses)),
            total_hits_and_misses: hits(&node.last_reading).zip(misses(&node.last_reading)),
            ops_per_second: node
                .counter_delta(commands_processed)
                .map(|count| count / node.elapsed_seconds()),
            evictions_per_second,
            expirations_per_second,
            used_memory: node.info_number("used_memory").or(node.info_number("bytes")),
            peak_memory: node.info_number("used_memory_peak"),
            memory_limit: node
                .info_number("maxmemory")
                .or(node.info_number("limit_maxbytes"))
                .filter(|limit| *limit > 0.0),
            clients: node.clients(),
            blocked_clients: node.info_number("blocked_clients"),
            max_clients: node.max_clients(),
            replication_lag_seconds: lag(node, set),
        }
    }

    /// Sums the metrics of the nodes that answered. Replicas duplicate their primary's data, so they are left out of
    /// memory, evictions and expirations, unless only replicas answered.
    pub(super) fn total(nodes: &[NodeAnalysis<'_>]) -> Self {
        let answered = || nodes.iter().filter(|analysis| analysis.node.error().is_none());
        let all: Vec<Metrics> = answered().map(|analysis| analysis.metrics).collect();
        let data_nodes: Vec<Metrics> = answered()
            .filter(|analysis| !analysis.node.is_replica())
            .map(|analysis| analysis.metrics)
            .collect();
        let data_nodes = if data_nodes.is_empty() { &all } else { &data_nodes };
        let add = |a: (f64, f64), b: (f64, f64)| (a.0 + b.0, a.1 + b.1);
        Metrics {
            recent_hits_and_misses: all.iter().filter_map(|node| node.recent_hits_and_misses).reduce(add),
            total_hits_and_misses: all.iter().filter_map(|node| node.total_hits_and_misses).reduce(add),
            ops_per_second: sum(&all, |node| node.ops_per_second),
            evictions_per_second: sum(data_nodes, |node| node.evictions_per_second),
            expirations_per_second: sum(data_nodes, |node| node.expirations_per_second),
            used_memory: sum(data_nodes, |node| node.used_memory),
            peak_memory: sum(data_nodes, |node| node.peak_memory),
            memory_limit: sum(data_nodes, |node| node.memory_limit),
            clients: sum(&all, |node| node.clients),
            blocked_clients: sum(&all, |node| node.blocked_clients),
            max_clients: sum(&all, |node| node.max_clients),
            replication_lag_seconds: all
                .iter()
                .filter_map(|node| node.replication_lag_seconds)
                .reduce(f64::max),
        }
    }

    /// Whether the hit rate covers the whole uptime, because there were too few reads between the readings.
    pub(crate) fn hit_rate_covers_uptime(&self) -> bool {
        self.recent_hits_and_misses.is_none_or(|(hits, misses)| hits + misses < MIN_READS)
    }

    /// The hit rate in percent.
    pub(crate) fn hit_rate(&self) -> Option<f64> {
        let (hits, misses) = if self.hit_rate_covers_uptime() {
            self.total_hits_and_misses?
        } else {
            self.recent_hits_and_misses?
        };
        (hits + misses > 0.0).then(|| 100.0 * hits / (hits + misses))
    }
}

/// The sum of one metric. `None` if any node lacks it, or if there are no nodes.
fn sum(nodes: &[Metrics], metric: fn(&Metrics) -> Option<f64>) -> Option<f64> {
    nodes.iter().map(metric).reduce(|a, b| Some(a? + b?)).flatten()
}

/// For a connected replica, its own lag in seconds. For any other node, that of its slowest replica.
fn lag(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<f64> {
    match set.primary_of(node) {
        Some(primary) => {
            primary.lag_seconds(set.observed.listing(&node.name).filter(|entry| entry.is_online)?)
        }
        None => node.online_replicas().filter_map(|replica| node.lag_seconds(replica)).reduce(f64::max),
    }
}
