//! How a version stores its data, from `schemas/memory.toml`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use cachewright_servers::catalog::{Engine, Version, VersionRange};
use serde::Deserialize;

use super::table::Table;

/// The version of Redis that Valkey was forked from.
const FORK: Version = Version::new(7, 2, 0);

/// The structures of one version. Sizes are in bytes.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(super) struct Layout {
    /// `used_memory` of an empty server.
    pub(super) startup: u64,
    pub(super) keys: KeyStorage,
    /// The table of all keys, and that of the keys with a TTL.
    pub(super) key_table: Table,
    pub(super) set_table: Table,
    /// Unless it has `entries`, a field and a short value share an allocation.
    pub(super) hash_table: Table,
    pub(super) zset_table: Table,
    pub(super) table_header: u64,
    /// How many buckets one HSET moves while the table grows.
    pub(super) hash_rehash_steps: f64,
    /// The same for ZADD.
    pub(super) zset_rehash_steps: f64,
    /// The types whose table starts at the right size when they outgrow the compact encoding.
    pub(super) presized: Vec<Collection>,
    pub(super) packing: Packing,
    /// Whether a short list is a single listpack.
    pub(super) has_packed_lists: bool,
    pub(super) list_header: u64,
    pub(super) list_node: u64,
    /// Without its levels. Below 24, the node has the member in place of a pointer to it.
    pub(super) skiplist_node: u64,
    /// All allocations of an empty sorted set but its table.
    pub(super) skiplist_header: u64,
    pub(super) stream_header: u64,
    /// The minimum size of a stream's last node.
    pub(super) stream_preallocation: u64,
    pub(super) hyperloglog_growth: Growth,
    pub(super) cluster: Cluster,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub(super) enum KeyStorage {
    /// The name is an allocation of its own.
    Separate,
    /// The name is part of the table entry.
    InEntry,
    /// The name and the TTL are part of the value's object. So is a string of up to `max_value` bytes, if the object
    /// stays within `max_size`. Such an object starts with `header` bytes. Unless `is_exact`, the comparison
    /// leaves out the TTL and assumes the smallest header for the name.
    InObject { header: u64, max_value: u64, max_size: u64, is_exact: bool },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Collection {
    Hash,
    Set,
    Zset,
}

/// The compact encoding of small collections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Packing {
    Ziplist,
    Listpack,
}

/// How a sparse HyperLogLog grows when it is full.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(super) struct Growth {
    /// Otherwise it grows by up to 300 bytes.
    pub(super) doubles: bool,
    /// Whether it also fills what the allocator rounds up.
    pub(super) uses_padding: bool,
}

/// What cluster mode adds.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(super) struct Cluster {
    pub(super) per_key: u64,
    /// For each slot with keys, and with keys that expire. Unless these are 0, each slot has its own tables.
    pub(super) per_slot: [u64; 2],
    pub(super) startup: u64,
}

type Changes = BTreeMap<Engine, BTreeMap<String, toml::Table>>;

static CHANGES: LazyLock<Changes> = LazyLock::new(|| {
    toml::from_str(include_str!("../../../../schemas/memory.toml")).expect("schemas/memory.toml is valid")
});

impl Layout {
    /// Versions that are newer than the data get the newest layout, and older ones the oldest.
    pub(super) fn new(engine: Engine, version: Version) -> Layout {
        let changes = |engine, last: Version| {
            let all = CHANGES.get(&engine).into_iter().flatten();
            let parsed = all.filter_map(|(minor, table)| Some((minor.parse::<VersionRange>().ok()?, table)));
            let sorted: BTreeMap<_, _> = parsed.filter(|(minor, _)| minor.first <= last).collect();
            sorted.into_values().flat_map(Clone::clone)
        };
        let redis = if engine == Engine::Redis { version.max(Version::new(6, 0, 0)) } else { FORK };
        let fields: toml::Table = changes(Engine::Redis, redis).chain(changes(engine, version)).collect();
        fields.try_into().expect("each version in schemas/memory.toml is complete")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_version_has_a_layout() {
        for (engine, versions) in CHANGES.iter() {
            for minor in versions.keys() {
                Layout::new(*engine, minor.parse::<VersionRange>().unwrap().first);
            }
        }
        assert_eq!(Layout::new(Engine::Redis, Version::new(5, 0, 0)).packing, Packing::Ziplist);
        assert_eq!(Layout::new(Engine::Redis, Version::new(8, 10, 0)).hash_table, Table::Keys);
        assert_eq!(Layout::new(Engine::Valkey, FORK).keys, KeyStorage::Separate);
    }
}
