//! How the servers of a set work together.
//!
//! An *initial* primary or replica has that role at the first start. Later, failovers decide.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Span, Spanned};

use super::slots::Slots;
use crate::Settings;

/// How the nodes of a set work together. Numbers are indexes in [`ServerSet::nodes`](super::ServerSet::nodes).
#[derive(Debug, Clone, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Topology {
    /// Independent servers.
    Standalone,
    /// A primary with replicas. Failover is manual.
    Replicated {
        /// The initial primary.
        primary: usize,
    },
    /// A primary with replicas. Sentinel does the failover.
    Sentinel {
        /// The initial primary.
        primary: usize,
        /// The sentinels that monitor it.
        monitor: Monitor,
    },
    Cluster {
        /// The shards, in order.
        shards: Vec<Shard>,
    },
}

impl Topology {
    /// The initial primary of a node, which may be the node itself, and its shard.
    pub fn primary_and_shard(&self, node: usize) -> (usize, Option<&Shard>) {
        match self {
            Topology::Standalone => (node, None),
            Topology::Replicated { primary } | Topology::Sentinel { primary, .. } => (*primary, None),
            Topology::Cluster { shards } => {
                let shard =
                    shards.iter().find(|shard| shard.primary == node || shard.replicas.contains(&node));
                (shard.map_or(node, |shard| shard.primary), shard)
            }
        }
    }

    /// The value of `topology` in the spec.
    pub fn name(&self) -> &'static str {
        self.into()
    }
}

/// How a sentinel set monitors a deployment.
#[derive(Debug, Clone)]
pub struct Monitor {
    /// The name of the sentinel set.
    pub sentinel_set: Spanned<String>,
    /// How many sentinels must agree that the primary is down.
    pub quorum: Spanned<i64>,
    /// The name of the deployment in Sentinel and its clients.
    pub master_name: String,
    /// Per-primary `sentinel` directives, such as `down-after-milliseconds`.
    pub settings: Settings,
    /// The settings whose value Sentinel would misread, such as `30s`. They are already reported.
    pub misread_settings: BTreeSet<String>,
    /// Whether the sentinels log in on the servers with their certificate, and send no password.
    pub uses_certificate: bool,
}

impl Monitor {
    /// A numeric setting with the span of its name. `None` if it is not set, or if Sentinel would misread it.
    pub fn number(&self, name: &str) -> Option<Spanned<i128>> {
        if self.misread_settings.contains(name) {
            return None;
        }
        let setting = self.settings.get(name)?;
        Some(Spanned::new(setting.number()?, setting.origin.span()?))
    }
}

/// The number of a shard, counted from 1. It does not change when other shards are added or removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardId(pub u16);

/// A shard of a cluster. Nodes are indexes in the nodes of its set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shard {
    pub id: ShardId,
    /// The initial primary.
    pub primary: usize,
    /// The initial replicas.
    pub replicas: Vec<usize>,
    /// Its slots in a new cluster.
    pub slots: Slots,
    /// Whether it must keep exactly these slots. Otherwise it only needs as many.
    pub has_pinned_slots: bool,
}

impl Shard {
    /// The initial primary, followed by its replicas.
    pub fn nodes(&self) -> impl Iterator<Item = usize> {
        std::iter::once(self.primary).chain(self.replicas.iter().copied())
    }
}

/// TLS of a deployment or a sentinel set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tls {
    /// Whether a plain port stays open too.
    pub has_plain_port: bool,
    /// Whether replication uses TLS.
    pub replication: bool,
    /// Whether the cluster bus uses TLS.
    pub cluster_bus: bool,
    /// Where the input turns TLS off for replication, and for the cluster bus.
    pub plain_replication_span: Option<Span>,
    pub plain_bus_span: Option<Span>,
    pub span: Span,
}
