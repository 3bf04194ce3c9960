//! What keys and values cost on Redis and Valkey, after clients have written them one element at a time.

use cachewright_servers::names::{
    HLL_SPARSE_MAX_BYTES, LIST_MAX_ZIPLIST_SIZE, MAXMEMORY, MAXMEMORY_POLICY, SET_MAX_INTSET_ENTRIES,
    STREAM_NODE_MAX_BYTES, STREAM_NODE_MAX_ENTRIES,
};

use super::allocator::{growable_sds, sds};
use super::group::{Element, Key, KeyGroup};
use super::layout::{Collection, Growth, KeyStorage, Layout, Packing};
use super::packed::{Nodes, intset};
use super::table::{Table, poisson_mean};
use crate::spec::{Allocator, DataType, Scores};
use crate::{EffectiveConfig, ReadConfig};

const OBJECT_BYTES: u64 = 16;
const TTL_BYTES: u64 = 8;
const POINTER_BYTES: u64 = 8;
/// `OBJ_ENCODING_EMBSTR_SIZE_LIMIT`, `OBJ_SHARED_INTEGERS` and `EMBED_VALUE_MAX_ALLOC_SIZE`.
const MAX_EMBEDDED_STRING: u64 = 44;
const SHARED_INTEGERS: u64 = 10_000;
const MAX_HASH_ENTRY: u64 = 128;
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

/// Up to which size a collection has a compact encoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Limits {
    pub(super) entries: u64,
    /// The length of each field and value.
    pub(super) value: u64,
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
    max_sparse_bytes: u64,
    shares_integers: bool,
}

impl Store {
    /// A setting that is unknown has its usual default.
    pub(super) fn new(config: EffectiveConfig<'_>, allocator: Allocator) -> Store {
        let number = |name: &str, default| match config.number(name) {
            Some(number) => u64::try_from(number).unwrap_or(0),
            None if config.supports(name) => default,
            None => 0,
        };
        let limits = |prefix: &str, entries| Limits {
            entries: number(&format!("{prefix}-entries"), entries),
            value: number(&format!("{prefix}-value"), 64),
        };
        let unless_zero = |limit| if limit == 0 { u64::MAX } else { limit };
        let policy = config.enum_value(MAXMEMORY_POLICY).unwrap_or_default();
        let target = config.deployment.target;
        Store {
            layout: Layout::new(target.engine, target.versions.last),
            allocator,
            hash: limits("hash-max-ziplist", 512),
            set: limits("set-max-listpack", 128),
            zset: limits("zset-max-ziplist", 128),
            max_intset_entries: number(SET_MAX_INTSET_ENTRIES, 512),
            list_node: match config.number(LIST_MAX_ZIPLIST_SIZE).unwrap_or(-2) {
                level @ ..0 => Limits { entries: u64::MAX, value: 2048 << (-level).min(5) },
                entries => Limits { entries: entries as u64, value: LIST_NODE_LIMIT },
            },
            stream_node: Limits {
                entries: unless_zero(number(STREAM_NODE_MAX_ENTRIES, 100)),
                value: unless_zero(number(STREAM_NODE_MAX_BYTES, 4096)).min(1 << 24),
            },
            max_sparse_bytes: number(HLL_SPARSE_MAX_BYTES, 3000),
            // Shared objects have no access time of their own.
            shares_integers: number(MAXMEMORY, 0) == 0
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
        let (table, cluster) = (self.layout.key_table, self.layout.cluster);
        let has_table_per_slot = cluster.per_slot[0] > 0;
        let slots = match slots {
            Some(slots) if has_table_per_slot => slots,
            _ => {
                let per_key = if slots.is_some() { cluster.per_key } else { 0 };
                return table.bytes(keys, self.allocator)
                    + table.bytes(expiring, self.allocator)
                    + (keys * per_key) as f64;
            }
        };
        let tables = |keys: u64, header: u64| {
            let slot = |keys: u64| (keys.min(1) * header) as f64 + table.bytes(keys, self.allocator);
            slots as f64 * poisson_mean(keys as f64 / slots as f64, slot)
        };
        tables(keys, cluster.per_slot[0]) + tables(expiring, cluster.per_slot[1])
    }

    fn key(&self, group: &KeyGroup, key: &Key) -> f64 {
        let (allocator, first) = (self.allocator, key.elements[0]);
        let value = match group.data_type {
            DataType::String | DataType::Json if first.number.is_some() => 0.0,
            DataType::String | DataType::Json => allocator.string(first.length),
            DataType::Bitmap => allocator.cost(growable_sds(first.length)),
            DataType::Hash => self.hash(key),
            DataType::List => self.list(key),
            DataType::Set => self.set(key),
            DataType::Zset | DataType::Geo => self.zset(key, group.scores),
            DataType::Stream => self.stream(key, group.fields_per_entry()),
            DataType::Hyperloglog => self.hyperloglog(key.count, fastrand::Rng::with_seed(key.index)),
        };
        let text = (group.data_type == DataType::String && first.number.is_none()).then_some(first.length);
        let object = match text {
            Some(length @ ..=MAX_EMBEDDED_STRING) => allocator.cost(OBJECT_BYTES + growable_sds(length)),
            None if self.shares_integers
                && group.data_type == DataType::String
                && first.number < Some(SHARED_INTEGERS) =>
            {
                0.0
            }
            _ => allocator.cost(OBJECT_BYTES) + value,
        };
        match self.layout.keys {
            KeyStorage::Separate => allocator.string(key.name_length) + object,
            // The table already counts an entry without a name.
            KeyStorage::InEntry => {
                allocator.cost(17 + growable_sds(key.name_length)) - allocator.cost(24) + object
            }
            KeyStorage::InObject { header, max_value, max_size, is_exact } => {
                let (name, ttl) = (1 + sds(key.name_length), TTL_BYTES * u64::from(group.has_ttl));
                let expected = |length| {
                    header + growable_sds(length) + if is_exact { name + ttl } else { key.name_length + 3 }
                };
                match text.filter(|length| *length <= max_value && expected(*length) <= max_size) {
                    Some(length) => allocator.cost(header + name + ttl + growable_sds(length)),
                    None => allocator.cost(OBJECT_BYTES + name + ttl) + value,
                }
            }
        }
    }

    /// One compact allocation for all elements.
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
        let initial = if self.layout.presized.contains(&collection) { converted_at } else { 1 };
        self.allocator.cost(self.layout.table_header)
            + table.bytes_after_growth(key.count, initial, steps, self.allocator)
    }

    fn hash(&self, key: &Key) -> f64 {
        let (allocator, packing) = (self.allocator, self.layout.packing);
        let Some(converted_at) = outgrows_at(key, self.hash) else {
            return self.packed(key, |field| packing.text(field.field_length) + packing.element(field));
        };
        let field = |field: &Element| match sds(field.field_length) + growable_sds(field.length) {
            _ if self.layout.hash_table == Table::Entries => {
                allocator.string(field.field_length) + allocator.string(field.length)
            }
            size @ ..=MAX_HASH_ENTRY => allocator.cost(size),
            _ => {
                allocator.cost(POINTER_BYTES + growable_sds(field.field_length))
                    + allocator.string(field.length)
            }
        };
        self.table(Collection::Hash, key, converted_at) + key.sum(field)
    }

    fn set(&self, key: &Key) -> f64 {
        let are_numbers = key.elements.iter().all(|member| member.number.is_some());
        let converted_at = match outgrows_at(key, self.set) {
            _ if are_numbers && key.count <= self.max_intset_entries => {
                return self.allocator.cost(intset(key));
            }
            None => return self.packed(key, |member| self.layout.packing.element(member)),
            Some(_) if are_numbers => self.max_intset_entries + 1,
            Some(count) => count,
        };
        self.table(Collection::Set, key, converted_at)
            + key.sum(|member| self.allocator.string(member.length))
    }

    fn zset(&self, key: &Key, scores: Scores) -> f64 {
        let (allocator, packing, node) = (self.allocator, self.layout.packing, self.layout.skiplist_node);
        let Some(converted_at) = outgrows_at(key, self.zset) else {
            let score = match scores {
                Scores::Integers => 5,
                Scores::Seconds => 6,
                Scores::Milliseconds => 10,
                Scores::Floats => packing.text(FLOAT_CHARS),
            };
            return self.packed(key, |member| packing.element(member) + score);
        };
        let member = |member: &Element| {
            let (inside, outside) =
                if node < 24 { (sds(member.length), 0.0) } else { (0, allocator.string(member.length)) };
            // A quarter of the nodes of each level also have the next one.
            let levels = [(1, 0.75), (2, 0.1875), (3, 0.0469), (4, 0.0156)];
            outside
                + levels
                    .iter()
                    .map(|(level, share)| share * allocator.cost(node + 16 * level + inside))
                    .sum::<f64>()
        };
        self.layout.skiplist_header as f64 + self.table(Collection::Zset, key, converted_at) + key.sum(member)
    }

    fn list(&self, key: &Key) -> f64 {
        let (allocator, layout, limits) = (self.allocator, &self.layout, self.list_node);
        let entries: Vec<_> =
            key.elements.iter().map(|item| (layout.packing.element(item), item.length + 8)).collect();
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

    /// Field names are stored once for each node. Consumer groups are not counted.
    fn stream(&self, key: &Key, fields: u64) -> f64 {
        let (allocator, limits, packing) = (self.allocator, self.stream_node, Packing::Listpack);
        let entries = key.elements.chunks(fields as usize).map(|entry| {
            let size: u64 = entry.iter().map(|field| packing.element(field)).sum();
            (STREAM_ENTRY_BYTES + size, entry.iter().map(|field| field.field_length + field.length).sum())
        });
        let names: u64 =
            key.elements.iter().take(fields as usize).map(|field| packing.text(field.field_length)).sum();
        let fits = |size, count| size < limits.value && count <= limits.entries;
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

    /// Follows the sparse encoding as it grows.
    fn hyperloglog(&self, distinct: u64, mut random: fastrand::Rng) -> f64 {
        let usable =
            |capacity| capacity + self.allocator.round(growable_sds(capacity)) - growable_sds(capacity);
        let (mut length, mut capacity) = (18, 18);
        for count in 0..distinct {
            let needed = length + 3;
            if capacity < needed {
                let stepped = (needed + needed.min(300)).min(self.max_sparse_bytes);
                let Growth { doubles, uses_padding } = self.layout.hyperloglog_growth;
                let wanted = if doubles { 2 * needed } else { stepped };
                capacity = if uses_padding { usable(wanted) } else { wanted };
            }
            length += (sparse_bytes(count + 1) - sparse_bytes(count) + random.f64()) as u64;
            if length > self.max_sparse_bytes || count > DENSE_HYPERLOGLOG_BYTES {
                return self.allocator.string(DENSE_HYPERLOGLOG_BYTES);
            }
        }
        self.allocator.cost(growable_sds(capacity))
    }
}

/// A sparse HyperLogLog has a byte for each register in use, and one or two for each gap.
fn sparse_bytes(distinct: u64) -> f64 {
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
