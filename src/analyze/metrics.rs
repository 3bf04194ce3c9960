//! The metrics of a node or a deployment.

use super::NodeAnalysis;
use super::node::{LiveRole, MeasuredNode, hits, misses, operations};

/// With fewer reads between two readings, their hit rate is mostly noise.
pub(super) const MIN_READS: f64 = 1000.0;

/// The metrics of a node or a deployment. Sizes are in bytes, rates per second. What cannot be computed is `None`.
#[derive(Debug, Clone, Copy, Default)]
pub struct Metrics {
    /// Hits and misses between the readings.
    pub(super) recent: Option<(f64, f64)>,
    /// Hits and misses since the start.
    since_start: Option<(f64, f64)>,
    /// The rate of commands.
    pub operations: Option<f64>,
    /// The rate of evicted keys.
    pub evictions: Option<f64>,
    /// The rate of expired keys.
    pub expirations: Option<f64>,
    pub used: Option<f64>,
    pub peak: Option<f64>,
    pub limit: Option<f64>,
    pub clients: Option<f64>,
    /// Clients that wait in a blocking command.
    pub blocked: Option<f64>,
    pub max_clients: Option<f64>,
    /// How many seconds a replica is behind; for a primary, its slowest replica.
    pub lag: Option<f64>,
}

impl Metrics {
    pub(super) fn new(node: &MeasuredNode<'_>, group: &[MeasuredNode<'_>]) -> Self {
        let has_keys = node.role() != LiveRole::Sentinel;
        // memcached finds expired items when they are read, reused or crawled.
        let reclaimed = ["get_expired", "reclaimed", "crawler_reclaimed"].iter().map(|name| node.rate(name));
        Metrics {
            recent: node.counter_delta(hits).zip(node.counter_delta(misses)),
            since_start: hits(&node.last).zip(misses(&node.last)),
            operations: node.counter_delta(operations).map(|count| count / node.elapsed_seconds()),
            evictions: node.rate("evicted_keys").or(node.rate("evictions")).filter(|_| has_keys),
            expirations: node.rate("expired_keys").or(reclaimed.sum()).filter(|_| has_keys),
            used: node.number("used_memory").or(node.number("bytes")),
            peak: node.number("used_memory_peak"),
            limit: node.number("maxmemory").or(node.number("limit_maxbytes")).filter(|limit| *limit > 0.0),
            clients: node.clients(),
            blocked: node.number("blocked_clients"),
            max_clients: node.max_clients(),
            lag: lag(node, group),
        }
    }

    /// Sums the metrics of the nodes that answered. Replicas duplicate their primary's data, so they are left out of
    /// memory, evictions and expirations, unless only replicas answered.
    pub(super) fn total(nodes: &[NodeAnalysis<'_>]) -> Self {
        let metrics_excluding = |roles: &[LiveRole]| -> Vec<Metrics> {
            nodes
                .iter()
                .filter(|analysis| !roles.contains(&analysis.node.role()))
                .map(|analysis| analysis.metrics)
                .collect()
        };
        let (all, data_nodes) = (metrics_excluding(&[LiveRole::Unknown]), metrics_excluding(&[LiveRole::Unknown, LiveRole::Replica]));
        let data_nodes = if data_nodes.is_empty() { &all } else { &data_nodes };
        let sum = |nodes: &[Metrics], metric: fn(&Metrics) -> Option<f64>| {
            nodes.iter().map(metric).reduce(|a, b| Some(a? + b?)).flatten()
        };
        let add = |a: (f64, f64), b: (f64, f64)| (a.0 + b.0, a.1 + b.1);
        Metrics {
            recent: all.iter().filter_map(|node| node.recent).reduce(add),
            since_start: all.iter().filter_map(|node| node.since_start).reduce(add),
            operations: sum(&all, |node| node.operations),
            evictions: sum(data_nodes, |node| node.evictions),
            expirations: sum(data_nodes, |node| node.expirations),
            used: sum(data_nodes, |node| node.used),
            peak: sum(data_nodes, |node| node.peak),
            limit: sum(data_nodes, |node| node.limit),
            clients: sum(&all, |node| node.clients),
            blocked: sum(&all, |node| node.blocked),
            max_clients: sum(&all, |node| node.max_clients),
            lag: all.iter().filter_map(|node| node.lag).reduce(f64::max),
        }
    }

    /// Whether the hit rate covers the whole uptime, because there were too few reads between the readings.
    pub(crate) fn is_since_start(&self) -> bool {
        self.recent.is_none_or(|(hits, misses)| hits + misses < MIN_READS)
    }

    /// The hit rate in percent.
    pub(crate) fn hit_rate(&self) -> Option<f64> {
        let (hits, misses) = if self.is_since_start() { self.since_start? } else { self.recent? };
        (hits + misses > 0.0).then(|| 100.0 * hits / (hits + misses))
    }
}

fn lag(node: &MeasuredNode<'_>, group: &[MeasuredNode<'_>]) -> Option<f64> {
    let Some(primary) = group.iter().find(|other| node.replicates_from(other)) else {
        return node.replicas().map(|(.., lag)| lag).reduce(f64::max);
    };
    let address = &node.route.address;
    primary
        .replicas()
        .find(|(host, port, _)| *host == address.host && *port == address.port)
        .map(|(.., lag)| lag)
}

/// Formats a byte count: `3.2GB`, `4GB`.
pub(crate) fn format_bytes(bytes: f64) -> String {
    let units =
        [("TB", 40), ("GB", 30), ("MB", 20), ("KB", 10)].map(|(name, power)| (name, 2_f64.powi(power)));
    let (name, unit) = units.into_iter().find(|(_, unit)| bytes >= *unit).unwrap_or(("B", 1.0));
    format!("{}{name}", (10.0 * bytes / unit).round() / 10.0)
}
