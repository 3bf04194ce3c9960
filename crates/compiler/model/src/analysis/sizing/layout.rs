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
    /// The table of a hash. Unless it is [`Table::Entries`], a field and a short value share an allocation.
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
    /// The size of a skiplist node without its levels. A size below 24 means that the node contains the member, and not
    /// a pointer to it.
    pub(super) skiplist_node: u64,
    /// All allocations of an empty sorted set but its table.
    pub(super) skiplist_header: u64,
    pub(super) stream_header: u64,
    /// The minimum size of a stream's last node.
    pub(super) stream_preallocation: u64,
    pub(super) hyperloglog_growth: Growth,
    pub(super) cluster: Cluster,
}

/// Where the name of a key is stored.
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
    /// Whether it doubles. Otherwise it grows by up to 300 bytes.
    pub(super) doubles: bool,
    /// Whether it also fills what the allocator rounds up.
    pub(super) uses_padding: bool,
}

/// What cluster mode adds.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(super) struct Cluster {
    pub(super) per_key: u64,
    /// The bytes for each slot that has keys, and for each slot that has keys with a TTL. If they are 0, all slots
    /// share their tables.
    pub(super) per_slot: [u64; 2],
    pub(super) startup: u64,
}

/// For each engine and minor version, the fields of [`Layout`] that changed in it.
type Changes = BTreeMap<Engine, BTreeMap<String, toml::Table>>;

static CHANGES: LazyLock<Changes> = LazyLock::new(|| {
    toml::from_str(include_str!("../../../../../../schemas/memory.toml"))
        .expect("schemas/memory.toml is valid")
});

impl Layout {
    /// Versions that are newer than the data get the newest layout, and older ones the oldest.
    pub(super) fn new(engine: Engine, version: Version) -> Layout {
        // Valkey starts with the layout that Redis had at the fork.
        let redis = if engine == Engine::Redis { version.max(Version::new(6, 0, 0)) } else { FORK };
        let mut fields = fields_up_to(Engine::Redis, redis);
        fields.extend(fields_up_to(engine, version));
        fields.try_into().expect("each version in schemas/memory.toml is complete")
    }
}

/// The fields that the versions of an engine set, up to `last`. A later version overrides an earlier one.
fn fields_up_to(engine: Engine, last: Version) -> toml::Table {
    // The file's keys are text, which sorts 8.10 before 8.2.
    let mut by_version = BTreeMap::new();
    for (minor, table) in CHANGES.get(&engine).into_iter().flatten() {
        if let Ok(minor) = minor.parse::<VersionRange>()
            && minor.first <= last
        {
            by_version.insert(minor, table);
        }
    }
    by_version.into_values().flat_map(Clone::clone).collect()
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
