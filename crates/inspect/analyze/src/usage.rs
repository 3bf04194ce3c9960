//! What fills the memory: the keys by keyspace or pattern, and what they leave unexplained.
//!
//! A [`KeyCounter`] takes the keys of one server, and adds each to a [`Tally`]: that of its *keyspace* if the spec
//! declares one, and otherwise that of an inferred *pattern* such as `user:*`. The result is a [`KeyUsage`].

use std::collections::BTreeMap;

use cachewright_live::{KeyType, SampledKey};
use cachewright_model::Keyspace;
use cachewright_model::sizing::key_table_bytes;

use super::node::MeasuredNode;
use super::patterns::Patterns;

/// A pattern with fewer keys in a sample says nothing about the keys outside of it.
pub(crate) const MIN_KEYS_OF_PATTERN: f64 = 5.0;
/// A scan misses keys that expire or move meanwhile. With this share of the keys, it counts as complete.
const COMPLETE_FRACTION: f64 = 0.98;
/// The fields of INFO with memory that belongs to no key.
const OVERHEAD_FIELDS: [&str; 7] = [
    "used_memory_startup",
    "used_memory_scripts",
    "mem_clients_normal",
    "mem_clients_slaves",
    "mem_replication_backlog",
    "mem_aof_buffer",
    "mem_cluster_links",
];

/// The name and the size of one key.
#[derive(Debug, Clone, Default)]
pub struct KeySize {
    pub name: String,
    pub bytes: f64,
}

/// Totals over the keys of one keyspace or pattern.
#[derive(Debug, Clone, Default)]
pub struct Tally {
    pub keys: f64,
    pub bytes: f64,
    /// The number of keys with a TTL.
    pub expiring: f64,
    /// The longest TTL in seconds.
    pub longest_ttl: f64,
    /// The number of keys of each type.
    pub types: BTreeMap<KeyType, f64>,
    pub largest: KeySize,
    /// What all their names start with.
    pub(super) common_prefix: Option<String>,
    /// Whether a parameter of their pattern was not a number in some key.
    pub has_text_parameters: bool,
}

impl Tally {
    fn add(&mut self, key: &SampledKey) {
        self.keys += 1.0;
        self.bytes += key.bytes;
        self.expiring += f64::from(key.ttl.is_some());
        self.longest_ttl = self.longest_ttl.max(key.ttl.unwrap_or(0.0));
        *self.types.entry(key.key_type).or_default() += 1.0;
        if key.bytes > self.largest.bytes {
            self.largest = KeySize { name: key.display_name(), bytes: key.bytes };
        }
        self.narrow_prefix(&key.name);
    }

    /// Shortens `common_prefix` to the part that `name` also starts with.
    pub(super) fn narrow_prefix(&mut self, name: &str) {
        let prefix = self.common_prefix.get_or_insert_with(|| name.to_owned());
        let common = prefix.chars().zip(name.chars()).take_while(|(a, b)| a == b);
        prefix.truncate(common.map(|(c, _)| c.len_utf8()).sum());
    }

    pub(super) fn merge(&mut self, other: &Tally) {
        self.keys += other.keys;
        self.bytes += other.bytes;
        self.expiring += other.expiring;
        self.longest_ttl = self.longest_ttl.max(other.longest_ttl);
        for (key_type, keys) in &other.types {
            *self.types.entry(*key_type).or_default() += keys;
        }
        if other.largest.bytes > self.largest.bytes {
            self.largest = other.largest.clone();
        }
        if let Some(prefix) = &other.common_prefix {
            self.narrow_prefix(prefix);
        }
        self.has_text_parameters |= other.has_text_parameters;
    }

    /// Estimates all keys from a sample with one key in `factor`. A key that is larger than all others together is an
    /// outlier, and counts once.
    fn extrapolate(&self, factor: f64) -> Tally {
        let factor = if self.keys < MIN_KEYS_OF_PATTERN { 1.0 } else { factor };
        let outlier = if self.largest.bytes > self.bytes / 2.0 { self.largest.bytes } else { 0.0 };
        Tally {
            keys: self.keys * factor,
            bytes: (self.bytes - outlier) * factor + outlier,
            expiring: self.expiring * factor,
            types: self.types.iter().map(|(key_type, keys)| (*key_type, keys * factor)).collect(),
            ..self.clone()
        }
    }

    /// The most common type.
    pub(crate) fn main_type(&self) -> KeyType {
        self.types.iter().max_by(|a, b| a.1.total_cmp(b.1)).map_or_default(|(key_type, _)| *key_type)
    }
}

/// What has been counted for one keyspace in one database.
#[derive(Debug, Default)]
struct KeyspaceCount {
    tally: Tally,
    /// The size of the extra keys that the generated client library stores for the keyspace.
    helper_bytes: f64,
}

/// Counts the keys of one server as they arrive.
#[derive(Debug)]
pub(crate) struct KeyCounter<'m> {
    keyspaces: Vec<&'m Keyspace>,
    /// By database and index of the keyspace.
    declared: BTreeMap<(u32, usize), KeyspaceCount>,
    /// By database.
    undeclared: BTreeMap<u32, Patterns>,
    count: f64,
}

impl<'m> KeyCounter<'m> {
    pub(crate) fn new(keyspaces: &[&'m Keyspace]) -> Self {
        // Every keyspace gets a row for database 0, even if none of its keys is seen.
        let declared = (0..keyspaces.len()).map(|index| ((0, index), KeyspaceCount::default())).collect();
        KeyCounter { keyspaces: keyspaces.to_vec(), declared, undeclared: BTreeMap::new(), count: 0.0 }
    }

    pub(crate) fn add(&mut self, database: u32, key: &SampledKey) {
        self.count += 1.0;
        let keyspaces = &self.keyspaces;
        if let Some(index) = keyspaces.iter().position(|keyspace| keyspace.has_helper(&key.name)) {
            self.declared.entry((database, index)).or_default().helper_bytes += key.bytes;
        } else if let Some(index) = keyspaces.iter().position(|keyspace| keyspace.key.matches(&key.name)) {
            self.declared.entry((database, index)).or_default().tally.add(key);
        } else {
            self.undeclared.entry(database).or_default().tally_for(&key.name).add(key);
        }
    }

    /// The rows, largest first, with each counted key representing `factor` keys.
    fn rows(&self, factor: f64) -> Vec<UsageRow<'m>> {
        let mut rows = Vec::new();
        for (&(database, index), count) in &self.declared {
            let keyspace = self.keyspaces[index];
            let mut tally = count.tally.extrapolate(factor);
            tally.bytes += count.helper_bytes * factor;
            let pattern = keyspace.key.substitute(|_, _| "*");
            rows.push(UsageRow { pattern, database, keyspace: Some(keyspace), tally });
        }
        for (&database, patterns) in &self.undeclared {
            for (pattern, tally) in patterns.all() {
                rows.push(UsageRow { pattern, database, keyspace: None, tally: tally.extrapolate(factor) });
            }
        }
        rows.sort_by(|a, b| b.tally.bytes.total_cmp(&a.tally.bytes));
        rows
    }

    /// The usage of `node`. Counts from a sample are scaled up to all keys of database 0.
    pub(crate) fn finish(&self, node: &MeasuredNode<'_>, coverage: Coverage) -> KeyUsage<'m> {
        let is_full_scan = coverage == Coverage::AllDatabases;
        let keys_in_db0 = node.keys_in_db0();
        let (total_keys, _) = node.total_and_expiring_keys();
        // A sample whose scan reached the end has all keys of database 0, and must not be extrapolated.
        let has_all_of_db0 =
            is_full_scan || node.samples.iter().flatten().any(|sample| sample.end_position == u64::MAX);
        let has_all_keys = is_full_scan || (has_all_of_db0 && keys_in_db0 >= total_keys);
        let factor = if has_all_of_db0 { 1.0 } else { (keys_in_db0 / self.count.max(1.0)).max(1.0) };
        KeyUsage {
            rows: self.rows(factor),
            counted_keys: self.count,
            total_keys,
            is_sample: !has_all_keys,
            keys_in_other_databases: if is_full_scan { 0.0 } else { total_keys - keys_in_db0 },
            used_memory: node.info_number("used_memory").unwrap_or(0.0),
            overhead: overhead_bytes(node),
        }
    }
}

/// Which keys a [`KeyCounter`] was given.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Coverage {
    SampleOfDb0,
    AllDatabases,
}

/// The memory that belongs to no key: the empty server, its buffers, and the hash tables of its databases.
fn overhead_bytes(node: &MeasuredNode<'_>) -> f64 {
    let mut tables = 0.0;
    if let Some(server) = node.server() {
        let identity = &server.identity;
        for database in node.databases() {
            tables +=
                key_table_bytes(identity.engine, identity.version, database.keys, database.expiring_keys);
        }
    }
    tables + OVERHEAD_FIELDS.iter().filter_map(|name| node.info_number(name)).sum::<f64>()
}

/// The keys of a keyspace, or of a pattern that no keyspace declares.
#[derive(Debug, Clone)]
pub struct UsageRow<'m> {
    /// With `*` for each parameter.
    pub pattern: String,
    pub database: u32,
    pub keyspace: Option<&'m Keyspace>,
    pub tally: Tally,
}

/// The memory of a server, or of all primaries of a deployment. Sizes are in bytes.
#[derive(Debug, Clone, Default)]
pub struct KeyUsage<'m> {
    /// Largest first, and extrapolated if they come from a sample.
    pub rows: Vec<UsageRow<'m>>,
    pub counted_keys: f64,
    pub total_keys: f64,
    /// Whether the rows come from a sample, and not from a scan of all keys.
    pub is_sample: bool,
    /// The keys that a sample could not include.
    pub keys_in_other_databases: f64,
    pub used_memory: f64,
    /// The empty server, its buffers and its tables of keys.
    pub overhead: f64,
}

impl<'m> KeyUsage<'m> {
    pub(crate) fn key_bytes(&self) -> f64 {
        self.rows.iter().map(|row| row.tally.bytes).sum()
    }

    /// The used memory that neither the keys nor the overhead account for. Negative if the keys add up to more than the
    /// server uses.
    pub(crate) fn unexplained(&self) -> f64 {
        self.used_memory - self.overhead - self.key_bytes()
    }

    pub fn is_complete(&self) -> bool {
        !self.is_sample && self.counted_keys >= COMPLETE_FRACTION * self.total_keys
    }

    /// The sum over some nodes; `None` if no keys were read. The memory of a node that failed is unexplained.
    pub fn total<'n>(nodes: impl Iterator<Item = &'n MeasuredNode<'m>> + Clone) -> Option<Self>
    where
        'm: 'n,
    {
        let read = nodes.clone().filter_map(|node| node.key_usage.clone()).reduce(KeyUsage::merge)?;
        // An empty counter gives a usage with the memory of the node, but without rows.
        let failed = nodes.filter(|node| node.key_usage.is_none() && node.samples.is_err());
        Some(
            failed
                .map(|node| KeyCounter::new(&[]).finish(node, Coverage::AllDatabases))
                .fold(read, KeyUsage::merge),
        )
    }

    fn merge(mut self, other: KeyUsage<'m>) -> Self {
        let mut rows = BTreeMap::new();
        for row in self.rows.drain(..).chain(other.rows) {
            let key = (row.keyspace.map(|keyspace| &keyspace.name.value), row.database, row.pattern.clone());
            rows.entry(key)
                .and_modify(|known: &mut UsageRow<'m>| known.tally.merge(&row.tally))
                .or_insert(row);
        }
        self.rows.extend(rows.into_values());
        self.rows.sort_by(|a, b| b.tally.bytes.total_cmp(&a.tally.bytes));
        KeyUsage {
            counted_keys: self.counted_keys + other.counted_keys,
            total_keys: self.total_keys + other.total_keys,
            is_sample: self.is_sample || other.is_sample,
            keys_in_other_databases: self.keys_in_other_databases + other.keys_in_other_databases,
            used_memory: self.used_memory + other.used_memory,
            overhead: self.overhead + other.overhead,
            ..self
        }
    }
}
