//! What fills the memory: the keys by keyspace or pattern, and what they leave unexplained.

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

/// Sums over some keys.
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
    /// The name and the bytes of the largest key.
    pub largest: (String, f64),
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
        if key.bytes > self.largest.1 {
            self.largest = (key.display_name(), key.bytes);
        }
        self.narrow_prefix(&key.name);
    }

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
        if other.largest.1 > self.largest.1 {
            self.largest = other.largest.clone();
        }
        if let Some(prefix) = &other.common_prefix {
            self.narrow_prefix(prefix);
        }
        self.has_text_parameters |= other.has_text_parameters;
    }

    /// Estimates all keys from a sample with one key in `factor`. A key that outweighs the others is an exception, and
    /// counts once.
    fn extrapolate(&self, factor: f64) -> Tally {
        let factor = if self.keys < MIN_KEYS_OF_PATTERN { 1.0 } else { factor };
        let exception = if self.largest.1 > self.bytes / 2.0 { self.largest.1 } else { 0.0 };
        Tally {
            keys: self.keys * factor,
            bytes: (self.bytes - exception) * factor + exception,
            expiring: self.expiring * factor,
            types: self.types.iter().map(|(key_type, keys)| (*key_type, keys * factor)).collect(),
            ..self.clone()
        }
    }

    /// The most common type.
    pub(crate) fn main_type(&self) -> KeyType {
        self.types.iter().max_by(|a, b| a.1.total_cmp(b.1)).map(|(key_type, _)| *key_type).unwrap_or_default()
    }
}

/// Counts the keys of one server as they arrive.
#[derive(Debug)]
pub(crate) struct KeyCounter<'m> {
    keyspaces: Vec<&'m Keyspace>,
    /// By database and index of the keyspace, each with the bytes of the keys that the rendered client adds.
    declared: BTreeMap<(u32, usize), (Tally, f64)>,
    /// By database.
    undeclared: BTreeMap<u32, Patterns>,
    count: f64,
}

impl<'m> KeyCounter<'m> {
    pub(crate) fn new(keyspaces: &[&'m Keyspace]) -> Self {
        let declared = (0..keyspaces.len()).map(|index| ((0, index), <_>::default())).collect();
        KeyCounter { keyspaces: keyspaces.to_vec(), declared, undeclared: BTreeMap::new(), count: 0.0 }
    }

    pub(crate) fn add(&mut self, database: u32, key: &SampledKey) {
        self.count += 1.0;
        let find = |test: fn(&Keyspace, &str) -> bool| {
            self.keyspaces.iter().position(|keyspace| test(keyspace, &key.name))
        };
        if let Some(index) = find(Keyspace::has_helper) {
            self.declared.entry((database, index)).or_default().1 += key.bytes;
        } else if let Some(index) = find(|keyspace, name| keyspace.key.matches(name)) {
            self.declared.entry((database, index)).or_default().0.add(key);
        } else {
            self.undeclared.entry(database).or_default().tally_for(&key.name).add(key);
        }
    }

    /// The result for a server with `total` keys in the databases that were read.
    fn rows(&self, total: f64) -> Vec<UsageRow<'m>> {
        let factor = (total / self.count.max(1.0)).max(1.0);
        let declared = self.declared.iter().map(|(&(database, index), (tally, helper_bytes))| {
            let (keyspace, mut tally) = (self.keyspaces[index], tally.extrapolate(factor));
            tally.bytes += helper_bytes * factor;
            UsageRow {
                pattern: keyspace.key.substitute(|_, _| "*"),
                database,
                keyspace: Some(keyspace),
                tally,
            }
        });
        let undeclared = self.undeclared.iter().flat_map(|(database, patterns)| {
            let row = |(pattern, tally): (String, &Tally)| UsageRow {
                pattern,
                database: *database,
                keyspace: None,
                tally: tally.extrapolate(factor),
            };
            patterns.all().into_iter().map(row)
        });
        let mut rows: Vec<_> = declared.chain(undeclared).collect();
        rows.sort_by(|a, b| b.tally.bytes.total_cmp(&a.tally.bytes));
        rows
    }

    /// `is_full` says whether all keys of all databases were counted. Otherwise they are a sample of database 0.
    pub(crate) fn finish(&self, node: &MeasuredNode<'_>, is_full: bool) -> KeyUsage<'m> {
        let databases = node.databases();
        let in_first = databases.iter().find(|database| database.0 == 0).map_or(0.0, |database| database.1);
        let total_keys = node.total_and_expiring_keys().0;
        // A sample whose scan reached the end has all keys of database 0, and must not be extrapolated.
        let has_first =
            is_full || node.samples.iter().flatten().any(|sample| sample.end_position == u64::MAX);
        let tables = node.server().map_or(0.0, |state| {
            databases
                .iter()
                .map(|(_, keys, expiring)| {
                    key_table_bytes(state.identity.engine, state.identity.version, *keys, *expiring)
                })
                .sum()
        });
        KeyUsage {
            rows: self.rows(if has_first { 0.0 } else { in_first }),
            counted_keys: self.count,
            total_keys,
            is_sample: !(is_full || has_first && in_first >= total_keys),
            keys_in_other_databases: if is_full { 0.0 } else { total_keys - in_first },
            used_memory: node.info_number("used_memory").unwrap_or(0.0),
            overhead: tables + OVERHEAD_FIELDS.iter().filter_map(|name| node.info_number(name)).sum::<f64>(),
        }
    }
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
    /// Whether it did not try to read all keys.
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

    /// Negative if the keys add up to more than the server uses.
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
        let failed = nodes.filter(|node| node.key_usage.is_none() && node.samples.is_err());
        Some(failed.map(|node| KeyCounter::new(&[]).finish(node, true)).fold(read, KeyUsage::merge))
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

impl MeasuredNode<'_> {
    /// Each database with keys: its number, its keys, and those of them with a TTL.
    pub fn databases(&self) -> Vec<(u32, f64, f64)> {
        let databases = self.observed().into_iter().flat_map(|observed| &observed.counters.databases);
        databases
            .filter_map(|(number, database)| {
                Some((*number, database.keys? as f64, database.expiring_keys? as f64))
            })
            .collect()
    }
}
