//! Estimates the memory that the declared keyspaces need, from the structures of each server version. It does not judge
//! the result, or count what `maxmemory` leaves out: see [`footprint`] for that.
//!
//! docs/keyspaces.md says what it leaves out, and docs/performance.md how accurate it is.
//!
//! A *keyspace* is a set of keys of one form that the spec declares. An *entry* is one of its keys, together with the
//! *helper keys* that the generated caching client (the *rendered client*) stores for it. `assumptions` fills in what
//! the spec leaves open, `group` draws a sample of keys, and `redis` or `slabs` gives the size of each.

#![allow(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "sizes are positive estimates, and the casts saturate"
)]

mod allocator;
mod assumptions;
pub mod footprint;
mod group;
mod layout;
mod packed;
mod redis;
pub mod report;
mod savings;
pub(crate) mod slabs;
mod table;
#[cfg(test)]
mod tests;

use std::fmt;
use std::iter::Sum;

use cachewright_diagnostic::Spanned;
use cachewright_servers::catalog::{Engine, Version};
use cachewright_servers::names::{MAXMEMORY, MEMORY_LIMIT, REPL_BACKLOG_SIZE};
use cachewright_servers::value::format_bytes;

use self::group::KeyGroup;
use self::layout::Layout;
use self::redis::Store;
pub use self::savings::savings;
use self::slabs::Slabs;
use self::table::Table;
use crate::spec::Allocator;
use crate::{Deployment, Keyspace, Model, Topology};

/// The hash slots of a cluster.
const SLOTS: f64 = 16_384.0;

/// A number of bytes. It is a range if the spec leaves something open.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Estimate {
    pub low: f64,
    pub high: f64,
}

impl Estimate {
    /// Computes both bounds. They are sorted, because lower assumptions can need more memory.
    fn new(bytes: impl Fn(Bound) -> f64) -> Self {
        let low = bytes(Bound::Low);
        let high = bytes(Bound::High);
        Estimate { low: low.min(high), high: high.max(low) }
    }

    #[must_use]
    pub fn times(self, factor: f64) -> Self {
        Estimate { low: self.low * factor, high: self.high * factor }
    }
}

impl Sum for Estimate {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Estimate::default(), |a, b| Estimate { low: a.low + b.low, high: a.high + b.high })
    }
}

impl fmt::Display for Estimate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match [self.low, self.high].map(format_bytes) {
            [low, high] if low == high => f.write_str(&low),
            [low, high] => write!(f, "{low} to {high}"),
        }
    }
}

/// Which end of an [`Estimate`] is being computed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bound {
    Low,
    High,
}

impl Bound {
    fn pick<T>(self, [low, high]: [T; 2]) -> T {
        if self == Bound::Low { low } else { high }
    }

    /// The minimum for the low bound, and the maximum for the high one.
    fn extreme(self, all: impl Iterator<Item = f64>) -> f64 {
        all.reduce(self.pick([f64::min, f64::max])).unwrap_or(0.0)
    }
}

/// The memory of the fullest server of a deployment.
#[derive(Debug)]
pub struct Sizing<'m> {
    pub deployment: &'m Spanned<String>,
    /// The lowest `maxmemory` or `memory-limit` of its servers, in bytes.
    pub limit: Option<u64>,
    /// How many servers share the keys.
    pub primaries: usize,
    pub keyspaces: Vec<KeyspaceSizing<'m>>,
    /// The keyspaces without an estimate, each with what it needs for one.
    pub unknown: Vec<(&'m Keyspace, &'static str)>,
    /// The tables of keys; for memcached, the unused parts of pages.
    pub tables: Estimate,
    /// The empty server and its replication backlog, which count against the limit.
    pub server: Estimate,
}

#[derive(Debug)]
pub struct KeyspaceSizing<'m> {
    pub keyspace: &'m Keyspace,
    /// The number of its entries on the fullest server.
    pub keys: u64,
    /// One entry, with the keys that the rendered client adds.
    pub per_key: Estimate,
    /// The keys of the spec that would narrow the estimate.
    pub missing: Vec<&'static str>,
}

impl KeyspaceSizing<'_> {
    pub fn per_server(&self) -> Estimate {
        self.per_key.times(self.keys as f64)
    }

    pub fn total(&self) -> Estimate {
        self.per_key.times(self.keyspace.entries() as f64)
    }
}

impl Sizing<'_> {
    pub fn per_server(&self) -> Estimate {
        self.keyspaces.iter().map(KeyspaceSizing::per_server).chain([self.tables, self.server]).sum()
    }
}

/// The estimate for each deployment that has keyspaces.
pub fn estimate(model: &Model) -> Vec<Sizing<'_>> {
    let redis = model.servers().filter_map(|deployment| size_redis(model, deployment));
    redis.chain(model.memcached().filter_map(|deployment| size_memcached(model, deployment))).collect()
}

/// The bytes that the key tables of one database take beyond what `MEMORY USAGE` reports for its keys.
pub fn key_table_bytes(engine: Engine, version: Version, keys: f64, expiring: f64) -> f64 {
    let table = Layout::new(engine, version).key_table;
    // `MEMORY USAGE` includes the table entry of a key, in the versions that have such entries.
    let reported = if table == Table::Entries { table::ENTRY_BYTES as f64 * keys } else { 0.0 };
    table.bytes(keys as u64, Allocator::Jemalloc) + table.bytes(expiring as u64, Allocator::Jemalloc)
        - reported
}

/// The keyspaces of a deployment that can be estimated, and the others.
fn known_and_unknown<'m>(
    model: &'m Model,
    name: &'m str,
) -> (Vec<&'m Keyspace>, Vec<(&'m Keyspace, &'static str)>) {
    let known = model.keyspaces_in(name).filter(|keyspace| assumptions::required(keyspace).is_none());
    let unknown =
        model.keyspaces_in(name).filter_map(|keyspace| Some((keyspace, assumptions::required(keyspace)?)));
    (known.collect(), unknown.collect())
}

/// The storage model of the first server of a deployment, for the low and for the high bound. The two only differ if
/// the allocator is unknown. `None` if the deployment has no keyspaces.
fn stores(model: &Model, deployment: &Deployment) -> Option<[Store; 2]> {
    let has_keyspaces = model.keyspaces_in(&deployment.name).next().is_some();
    if !has_keyspaces || !deployment.all_nodes_resolved {
        return None;
    }
    let config = &deployment.nodes.first()?.config;
    let allocators = match deployment.spec.build.as_ref().and_then(|build| build.allocator) {
        Some(allocator) => [allocator.value; 2],
        // Hosts may run a distribution's package, which uses the system's jemalloc. The official images do not.
        None if deployment.platform.has_hosts() => [Allocator::Jemalloc, Allocator::SystemJemalloc],
        None => [Allocator::Jemalloc; 2],
    };
    Some(allocators.map(|allocator| Store::new(config, allocator)))
}

/// The bytes of one entry, with the keys that the rendered client adds.
fn bytes_per_entry(store: &Store, keyspace: &Keyspace, bound: Bound) -> f64 {
    let entries = keyspace.entries();
    let shapes = assumptions::shapes(keyspace, entries, bound, keyspace.is_cached());
    let helpers = helper_keys(keyspace, entries, bound).into_iter();
    bound.extreme(shapes.iter().map(|shape| store.bytes_per_key(shape)))
        + helpers.map(|group| store.bytes_per_key(&group) * group.count as f64 / entries as f64).sum::<f64>()
}

fn helper_keys(keyspace: &Keyspace, entries: u64, bound: Bound) -> Vec<KeyGroup> {
    if keyspace.is_cached() { assumptions::helper_keys(keyspace, entries, bound) } else { Vec::new() }
}

/// The estimate for Redis or Valkey: the keys of each keyspace, the tables that hold the keys, and the empty server.
fn size_redis<'m>(model: &'m Model, deployment: &'m Deployment) -> Option<Sizing<'m>> {
    let stores = stores(model, deployment)?;
    let store = |bound: Bound| bound.pick(stores.each_ref());

    // The estimate is for the fullest server: in a cluster, the one with the most slots.
    let slots = match &deployment.topology {
        Topology::Cluster { shards } => {
            shards.iter().map(|shard| u64::from(shard.slots.count()).max(1)).max()
        }
        _ => None,
    };
    // That server's share of all keys. `slots` is `None` outside a cluster.
    let share = slots.map_or(1.0 / deployment.primary_count() as f64, |slots| slots as f64 / SLOTS);
    let (known, unknown) = known_and_unknown(model, &deployment.name);
    let keyspaces = known.into_iter().map(|keyspace| {
        // A fixed hash tag puts all keys on one server, however many shards there are.
        let is_in_one_slot = slots.is_some() && keyspace.key.has_fixed_hash_tag();
        KeyspaceSizing {
            keyspace,
            keys: (keyspace.entries() as f64 * if is_in_one_slot { 1.0 } else { share }).ceil() as u64,
            per_key: Estimate::new(|bound| bytes_per_entry(store(bound), keyspace, bound)),
            missing: assumptions::missing(keyspace),
        }
    });
    let keyspaces: Vec<_> = keyspaces.collect();

    let tables = Estimate::new(|bound| {
        let mut all = 0;
        let mut expiring = 0;
        for KeyspaceSizing { keyspace, keys, .. } in &keyspaces {
            // Helper keys always have a TTL.
            let helpers: u64 = helper_keys(keyspace, *keys, bound).iter().map(|group| group.count).sum();
            all += keys + helpers;
            expiring += keys * u64::from(keyspace.spec.ttl.is_some()) + helpers;
        }
        store(bound).key_tables(all, expiring, slots)
    });

    let has_replicas = deployment.nodes.len() > deployment.primary_count();
    let backlog = if has_replicas {
        deployment.servers().filter_map(|server| server.config.bytes(REPL_BACKLOG_SIZE)).max().unwrap_or(0)
    } else {
        0
    };
    // The two stores only differ in their allocator.
    let layout = &stores[0].layout;
    let cluster_startup = if slots.is_some() { layout.cluster.startup } else { 0 };
    let server = (layout.startup + cluster_startup) as f64 + backlog as f64;

    Some(Sizing {
        deployment: &deployment.name,
        limit: deployment
            .servers()
            .filter_map(|server| server.config.bytes(MAXMEMORY))
            .filter(|limit| *limit > 0)
            .min(),
        primaries: deployment.primary_count(),
        keyspaces,
        unknown,
        tables,
        server: Estimate::new(|_| server),
    })
}

/// The estimate for memcached. Clients are assumed to spread the keys evenly over the servers.
fn size_memcached<'m>(model: &'m Model, deployment: &'m Deployment) -> Option<Sizing<'m>> {
    let has_keyspaces = model.keyspaces_in(&deployment.name).next().is_some();
    if !has_keyspaces || deployment.has_gaps() {
        return None;
    }
    let slabs = Slabs::new(deployment, deployment.nodes.first()?);
    let (known, unknown) = known_and_unknown(model, &deployment.name);
    let keys_per_server = |keyspace: &Keyspace| keyspace.entries().div_ceil(deployment.nodes.len() as u64);
    let bytes_by_class = |keyspace, bound| {
        let has_client = false;
        let shapes = assumptions::shapes(keyspace, keys_per_server(keyspace), bound, has_client);
        // memcached only stores strings, which have exactly one shape.
        slabs.bytes_by_class(&shapes[0])
    };
    let keyspaces = known.iter().map(|keyspace| KeyspaceSizing {
        keyspace,
        keys: keys_per_server(keyspace),
        per_key: Estimate::new(|bound| {
            bytes_by_class(keyspace, bound).iter().sum::<f64>() / keys_per_server(keyspace) as f64
        }),
        missing: assumptions::missing(keyspace),
    });
    let limits = deployment.nodes.iter().filter_map(|node| slabs::number(deployment, node, MEMORY_LIMIT));
    Some(Sizing {
        deployment: &deployment.name,
        limit: limits
            .map(|megabytes| (megabytes as u64).saturating_mul(1 << 20))
            .filter(|limit| *limit > 0)
            .min(),
        primaries: deployment.nodes.len(),
        keyspaces: keyspaces.collect(),
        unknown,
        tables: Estimate::new(|bound| {
            Slabs::unused_bytes(
                &known.iter().map(|keyspace| bytes_by_class(keyspace, bound)).collect::<Vec<_>>(),
            )
        }),
        server: Estimate::default(),
    })
}
