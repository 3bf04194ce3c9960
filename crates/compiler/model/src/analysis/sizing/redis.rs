//! How many bytes keys and values take on Redis and Valkey, after clients have written them one element at a time. Each
//! method of [`Store`] that is named after a data type follows the servers' encodings of that type.
//!
//! The names of the structures are those of the servers' source code. Each value has an *object* as its header. An
//! *SDS* is a string with a length header. A small collection has a *compact* or *packed* encoding in one allocation,
//! and is converted to a hash table when it exceeds its [`Limits`].

use cachewright_servers::names::{
    HLL_SPARSE_MAX_BYTES, LIST_MAX_ZIPLIST_SIZE, MAXMEMORY, MAXMEMORY_POLICY, SET_MAX_INTSET_ENTRIES,
    STREAM_NODE_MAX_BYTES, STREAM_NODE_MAX_ENTRIES,
};

use super::allocator::{growable_sds, sds};
use super::group::{Element, Key, KeyGroup};
use super::layout::{Collection, Growth, KeyStorage, Layout, Packing};
use super::packed::{EntrySize, Nodes, intset};
use super::table::{ENTRY_BYTES, Table, poisson_mean};
use crate::ServerConfig;
use crate::spec::{Allocator, DataType, Scores};

/// The header of every value (`robj`).
const OBJECT_BYTES: u64 = 16;
const TTL_BYTES: u64 = 8;
const POINTER_BYTES: u64 = 8;
/// The longest string that shares an allocation with its object (`OBJ_ENCODING_EMBSTR_SIZE_LIMIT`).
const MAX_EMBEDDED_STRING: u64 = 44;
/// Keys with a number below this can share one object (`OBJ_SHARED_INTEGERS`).
const SHARED_INTEGERS: u64 = 10_000;
/// The largest allocation that a hash field shares with its value (`EMBED_VALUE_MAX_ALLOC_SIZE`).
const MAX_HASH_ENTRY: u64 = 128;
/// The number of levels of a skiplist node, and the share of the nodes that have that many. A quarter of the nodes of each level
/// also have the next one.
const SKIPLIST_LEVELS: [(u64, f64); 4] = [(1, 0.75), (2, 0.1875), (3, 0.0469), (4, 0.0156)];
const SKIPLIST_LEVEL_BYTES: u64 = 16;
/// The header of a HyperLogLog, and one opcode for all of its empty registers.
const EMPTY_HYPERLOGLOG_BYTES: u64 = 18;
/// `SIZE_SAFETY_LIMIT`: the size of a list node if the setting is a number of elements.
const LIST_NODE_LIMIT: u64 = 8192;
/// The flags, the ID and the element count of a stream entry, if a node spans a few seconds.
const STREAM_ENTRY_BYTES: u64 = 9;
/// What a node adds to the radix tree of its stream.
const RADIX_BYTES_PER_NODE: f64 = 50.0;
/// A score with a fraction is stored as text, with up to 17 digits.
const FLOAT_CHARS: u64 = 18;
const HYPERLOGLOG_REGISTERS: f64 = 16_384.0;
const DENSE_HYPERLOGLOG_BYTES: u64 = 12_304;

/// Up to which size a collection has a compact encoding, or a node of a list or stream takes more entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Limits {
    pub(super) entries: u64,
    /// For a collection, the length of each field and value. For a node, its size in bytes.
    pub(super) value: u64,
}

impl Limits {
    /// Reads the settings `PREFIX-entries` and `PREFIX-value`.
    fn from_config(config: &ServerConfig, prefix: &str, default_entries: u64) -> Self {
        Limits {
            entries: number_or(config, &format!("{prefix}-entries"), default_entries),
            value: number_or(config, &format!("{prefix}-value"), 64),
        }
    }
}

/// A numeric setting: `default` if its value is unknown, and 0 if the version does not have it.
fn number_or(config: &ServerConfig, name: &str, default: u64) -> u64 {
    match config.number(name) {
        Some(number) => u64::try_from(number).unwrap_or(0),
        None if config.supports(name) => default,
        None => 0,
    }
}

fn zero_as_unlimited(limit: u64) -> u64 {
    if limit == 0 { u64::MAX } else { limit }
}

/// A server with the settings that affect its memory.
#[derive(Debug, Clone)]
pub(super) struct Store {
    pub(super) layout: Layout,
    pub(super) allocator: Allocator,
    pub(super) hash: Limits,
    pub(super) set: Limits,
    pub(super) zset: Limits,
    max_intset_entries: u64,
    list_node: Limits,
    stream_node: Limits,
    /// Above this size, a HyperLogLog changes to the dense encoding.
    max_sparse_bytes: u64,
    /// Whether small numbers use shared objects, and so take no memory.
    shares_integers: bool,
}

impl Store {
    /// A setting that is unknown has its usual default.
    pub(super) fn new(config: &ServerConfig, allocator: Allocator) -> Store {
        let policy = config.enum_value(MAXMEMORY_POLICY).unwrap_or_default();
        let target = config.target;
        Store {
            layout: Layout::new(target.engine, target.versions.last),
            allocator,
            hash: Limits::from_config(config, "hash-max-ziplist", 512),
            set: Limits::from_config(config, "set-max-listpack", 128),
            zset: Limits::from_config(config, "zset-max-ziplist", 128),
            max_intset_entries: number_or(config, SET_MAX_INTSET_ENTRIES, 512),
            list_node: match config.number(LIST_MAX_ZIPLIST_SIZE).unwrap_or(-2) {
                // -1 means nodes of 4 KB, and so on up to -5 for 64 KB.
                level @ ..0 => Limits { entries: u64::MAX, value: 2048 << (-level).min(5) },
                entries => Limits { entries: entries as u64, value: LIST_NODE_LIMIT },
            },
            stream_node: Limits {
                entries: zero_as_unlimited(number_or(config, STREAM_NODE_MAX_ENTRIES, 100)),
                value: zero_as_unlimited(number_or(config, STREAM_NODE_MAX_BYTES, 4096)).min(1 << 24),
            },
            max_sparse_bytes: number_or(config, HLL_SPARSE_MAX_BYTES, 3000),
            // Eviction by LRU or LFU needs an object for each key, to record its accesses.
            shares_integers: number_or(config, MAXMEMORY, 0) == 0
                || !(policy.ends_with("lru") || policy.ends_with("lfu")),
        }
    }

    /// The mean bytes of a key, without its place in the tables of keys.
    pub(super) fn bytes_per_key(&self, group: &KeyGroup) -> f64 {
        let sample = group.sample();
        let count = sample.len() as f64;
        sample.map(|key| self.key(group, &key)).sum::<f64>() / count
    }

    /// The tables for this many keys. In a cluster, the keys are spread over `slots`.
    pub(super) fn key_tables(&self, keys: u64, expiring: u64, slots: Option<u64>) -> f64 {
        let cluster = self.layout.cluster;
        let [keys_header, expiring_header] = cluster.per_slot;
        let has_tables_per_slot = keys_header > 0;
        if has_tables_per_slot && let Some(slots) = slots {
            return self.slot_tables(keys, slots, keys_header)
                + self.slot_tables(expiring, slots, expiring_header);
        }
        let table = self.layout.key_table;
        let per_key = if slots.is_some() { cluster.per_key } else { 0 };
        table.bytes(keys, self.allocator) + table.bytes(expiring, self.allocator) + (keys * per_key) as f64
    }

    /// One table for each slot, with the keys spread at random. Only a slot with keys needs the `header`.
    fn slot_tables(&self, keys: u64, slots: u64, header: u64) -> f64 {
        let mean_bytes = poisson_mean(keys as f64 / slots as f64, |keys_in_slot| {
            (keys_in_slot.min(1) * header) as f64 + self.layout.key_table.bytes(keys_in_slot, self.allocator)
        });
        slots as f64 * mean_bytes
    }

    /// The bytes of one key: its name, its object and its value.
    fn key(&self, group: &KeyGroup, key: &Key) -> f64 {
        let allocator = self.allocator;
        match self.layout.keys {
            KeyStorage::Separate => allocator.string(key.name_length) + self.object_with_value(group, key),
            KeyStorage::InEntry => {
                // The entry has two pointers and one byte for the size of the name's header, followed by the name.
                // The table already counts a plain entry, so only the difference is added.
                let name = allocator.cost(17 + growable_sds(key.name_length)) - allocator.cost(ENTRY_BYTES);
                name + self.object_with_value(group, key)
            }
            KeyStorage::InObject { header, max_value, max_size, is_exact } => {
                let ttl = if group.has_ttl { TTL_BYTES } else { 0 };
                // One byte stores the size of the name's header.
                let name_and_ttl = 1 + sds(key.name_length) + ttl;
                // The size that the server assumes when it decides whether the string fits into the object.
                let assumed = if is_exact { name_and_ttl } else { key.name_length + 3 };
                match text_length(group, key) {
                    Some(length)
                        if length <= max_value && header + growable_sds(length) + assumed <= max_size =>
                    {
                        allocator.cost(header + name_and_ttl + growable_sds(length))
                    }
                    _ => allocator.cost(OBJECT_BYTES + name_and_ttl) + self.value(group, key),
                }
            }
        }
    }

    /// The bytes of an object that does not contain the name of its key, and of its value.
    fn object_with_value(&self, group: &KeyGroup, key: &Key) -> f64 {
        if let Some(length @ ..=MAX_EMBEDDED_STRING) = text_length(group, key) {
            return self.allocator.cost(OBJECT_BYTES + growable_sds(length));
        }
        let is_shared = self.shares_integers
            && group.data_type == DataType::String
            && key.elements[0].number.is_some_and(|number| number < SHARED_INTEGERS);
        if is_shared { 0.0 } else { self.allocator.cost(OBJECT_BYTES) + self.value(group, key) }
    }

    /// The bytes of a value outside its object.
    fn value(&self, group: &KeyGroup, key: &Key) -> f64 {
        let first = key.elements[0];
        match group.data_type {
            // A number is stored in place of the object's pointer.
            DataType::String | DataType::Json if first.number.is_some() => 0.0,
            DataType::String | DataType::Json => self.allocator.string(first.length),
            DataType::Bitmap => self.allocator.cost(growable_sds(first.length)),
            DataType::Hash => self.hash(key),
            DataType::List => self.list(key),
            DataType::Set => self.set(key),
            DataType::Zset | DataType::Geo => self.zset(key, group.scores),
            DataType::Stream => self.stream(key, group.fields_per_entry()),
            DataType::Hyperloglog => self.hyperloglog(key.count, fastrand::Rng::with_seed(key.index)),
        }
    }

    /// One compact allocation for all elements. `size` gives the encoded size of one, and the sum is capped so that
    /// it cannot overflow.
    fn packed(&self, key: &Key, size: impl Fn(&Element) -> u64) -> f64 {
        self.allocator
            .cost(self.layout.packing.overhead() + key.sum(|element| size(element) as f64).min(1e18) as u64)
    }

    /// The table of a collection that outgrew its compact encoding at `converted_at` elements.
    fn table(&self, collection: Collection, key: &Key, converted_at: u64) -> f64 {
        let (table, steps) = match collection {
            Collection::Hash => (self.layout.hash_table, self.layout.hash_rehash_steps),
            Collection::Set => (self.layout.set_table, 1.0),
            Collection::Zset => (self.layout.zset_table, self.layout.zset_rehash_steps),
        };
        // Unless the table is created at the right size, it grows from the smallest one.
        let initial = if self.layout.presized.contains(&collection) { converted_at } else { 1 };
        self.allocator.cost(self.layout.table_header)
            + table.bytes_after_growth(key.count, initial, steps, self.allocator)
    }

    fn hash(&self, key: &Key) -> f64 {
        let packing = self.layout.packing;
        let Some(converted_at) = outgrows_at(key, self.hash) else {
            return self.packed(key, |field| packing.text(field.field_length) + packing.element(field));
        };
        self.table(Collection::Hash, key, converted_at) + key.sum(|field| self.hash_field(field))
    }

    /// A field and its value, in a hash that has a table.
    fn hash_field(&self, field: &Element) -> f64 {
        let allocator = self.allocator;
        // Older versions allocate the field and the value separately. Newer ones share one allocation if both fit,
        // and otherwise put a pointer to the value beside the field.
        let together = sds(field.field_length) + growable_sds(field.length);
        if self.layout.hash_table == Table::Entries {
            allocator.string(field.field_length) + allocator.string(field.length)
        } else if together <= MAX_HASH_ENTRY {
            allocator.cost(together)
        } else {
            allocator.cost(POINTER_BYTES + growable_sds(field.field_length)) + allocator.string(field.length)
        }
    }

    /// A set is an intset while it has few members and all are numbers. Otherwise it is a listpack or a table.
    fn set(&self, key: &Key) -> f64 {
        let are_numbers = key.elements.iter().all(|member| member.number.is_some());
        if are_numbers && key.count <= self.max_intset_entries {
            return self.allocator.cost(intset(key));
        }
        let converted_at = match outgrows_at(key, self.set) {
            None => return self.packed(key, |member| self.layout.packing.element(member)),
            // It stayed an intset up to that limit.
            Some(_) if are_numbers => self.max_intset_entries + 1,
            Some(count) => count,
        };
        self.table(Collection::Set, key, converted_at)
            + key.sum(|member| self.allocator.string(member.length))
    }

    fn zset(&self, key: &Key, scores: Scores) -> f64 {
        let packing = self.layout.packing;
        let Some(converted_at) = outgrows_at(key, self.zset) else {
            // The encoded size of a typical score of each kind.
            let score_bytes = match scores {
                Scores::Integers => 5,
                Scores::Seconds => 6,
                Scores::Milliseconds => 10,
                Scores::Floats => packing.text(FLOAT_CHARS),
            };
            return self.packed(key, |member| packing.element(member) + score_bytes);
        };
        self.layout.skiplist_header as f64
            + self.table(Collection::Zset, key, converted_at)
            + key.sum(|member| self.skiplist_member(member))
    }

    /// A member of a sorted set with its skiplist node, averaged over the levels that the node may have.
    fn skiplist_member(&self, member: &Element) -> f64 {
        let node = self.layout.skiplist_node;
        // 24 bytes are the score, the back pointer and a pointer to the member. A smaller node lacks that pointer.
        let node_contains_member = node < 24;
        let in_node = if node_contains_member { sds(member.length) } else { 0 };
        let outside = if node_contains_member { 0.0 } else { self.allocator.string(member.length) };
        let by_level = SKIPLIST_LEVELS.iter().map(|(levels, share)| {
            share * self.allocator.cost(node + SKIPLIST_LEVEL_BYTES * levels + in_node)
        });
        outside + by_level.sum::<f64>()
    }

    /// A list is a chain of compact nodes (a quicklist). Newer versions store a list of one node without the chain.
    fn list(&self, key: &Key) -> f64 {
        let allocator = self.allocator;
        let layout = &self.layout;
        let limits = self.list_node;
        // The server assumes 8 bytes of overhead when it checks whether an item fits into a node.
        let entries: Vec<_> = key
            .elements
            .iter()
            .map(|item| EntrySize { encoded: layout.packing.element(item), expected: item.length + 8 })
            .collect();
        let fits = |size, count| size <= limits.value && count <= limits.entries;
        let nodes =
            Nodes::fill(key.count, &entries, layout.packing.overhead(), fits, |size| allocator.cost(size));
        let last = allocator.cost(nodes.last_size);
        if nodes.full_count == 0.0 && layout.has_packed_lists {
            return last;
        }
        allocator.cost(layout.list_header)
            + (nodes.full_count + 1.0) * allocator.cost(layout.list_node)
            + nodes.full_bytes
            + last
    }

    /// A stream is a radix tree of listpacks, whose entries have `fields` fields each. Field names are stored once
    /// for each node. Consumer groups are not counted.
    fn stream(&self, key: &Key, fields: u64) -> f64 {
        let allocator = self.allocator;
        let limits = self.stream_node;
        // Streams use listpacks in every version.
        let packing = Packing::Listpack;
        let entries = key.elements.chunks(fields as usize).map(|entry| {
            let size: u64 = entry.iter().map(|field| packing.element(field)).sum();
            EntrySize {
                encoded: STREAM_ENTRY_BYTES + size,
                expected: entry.iter().map(|field| field.field_length + field.length).sum(),
            }
        });
        let names: u64 =
            key.elements.iter().take(fields as usize).map(|field| packing.text(field.field_length)).sum();
        let fits = |size, count| size < limits.value && count <= limits.entries;
        // A node starts with its master entry: four small numbers of 2 bytes each, and the field names.
        let empty_size = packing.overhead() + 8 + names;
        let nodes = Nodes::fill(key.count / fields, &entries.collect::<Vec<_>>(), empty_size, fits, |size| {
            allocator.cost(size)
        });
        let last = allocator.cost(nodes.last_size.max(self.layout.stream_preallocation.min(limits.value)));
        self.layout.stream_header as f64
            + (nodes.full_count + 1.0) * RADIX_BYTES_PER_NODE
            + nodes.full_bytes
            + last
    }

    /// Simulates adding `distinct` values one at a time. The sparse encoding is a string that grows in steps, until
    /// it is too long and becomes dense.
    fn hyperloglog(&self, distinct: u64, mut random: fastrand::Rng) -> f64 {
        let mut length = EMPTY_HYPERLOGLOG_BYTES;
        let mut capacity = length;
        for count in 0..distinct {
            // Setting one register adds at most 3 bytes.
            let needed = length + 3;
            if capacity < needed {
                let stepped = (needed + needed.min(300)).min(self.max_sparse_bytes);
                let Growth { doubles, uses_padding } = self.layout.hyperloglog_growth;
                let wanted = if doubles { 2 * needed } else { stepped };
                let padding = self.allocator.round(growable_sds(wanted)) - growable_sds(wanted);
                capacity = if uses_padding { wanted + padding } else { wanted };
            }
            // The mean growth is a fraction, so round it up or down at random.
            length += (sparse_bytes(count + 1) - sparse_bytes(count) + random.f64()) as u64;
            if length > self.max_sparse_bytes || count > DENSE_HYPERLOGLOG_BYTES {
                return self.allocator.string(DENSE_HYPERLOGLOG_BYTES);
            }
        }
        self.allocator.cost(growable_sds(capacity))
    }
}

/// The length of a key's value, if that is a string and not a number.
fn text_length(group: &KeyGroup, key: &Key) -> Option<u64> {
    let first = key.elements[0];
    (group.data_type == DataType::String && first.number.is_none()).then_some(first.length)
}

/// The expected size of a sparse HyperLogLog with this many values. It has a byte for each register in use, a byte
/// for each gap between them, and a second byte for a gap of more than 64 registers.
fn sparse_bytes(distinct: u64) -> f64 {
    // The probability that a register is still empty.
    let unused = (-(distinct as f64) / HYPERLOGLOG_REGISTERS).exp();
    HYPERLOGLOG_REGISTERS * (1.0 - unused) * (1.0 + unused * (1.0 + unused.powi(64)))
}

/// With how many elements a collection loses its compact encoding. `None` if it keeps it.
fn outgrows_at(key: &Key, limits: Limits) -> Option<u64> {
    let too_long = key
        .header
        .iter()
        .chain(&key.elements)
        .position(|element| element.length.max(element.field_length) > limits.value);
    let by_length = too_long.map(|index| index as u64 + 1);
    if key.count <= limits.entries {
        return by_length;
    }
    let by_count = limits.entries + 1;
    Some(by_length.map_or(by_count, |by_length| by_length.min(by_count)))
}
