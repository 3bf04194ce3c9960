//! Parses the statistics of `INFO` and of memcached's `stats`.

use std::collections::BTreeMap;

use serde_json::Number;

use super::Rows;

/// A server's counters and gauges. There are hundreds, and each version adds some, so the plain ones keep the names
/// that the server gives them.
#[derive(Debug, Clone, Default)]
pub struct Counters {
    numbers: BTreeMap<String, Number>,
    /// The databases that have keys, by number.
    pub databases: BTreeMap<u32, Database>,
    /// The commands that were called at least once, by names such as `get` and `client|pause`.
    pub commands: BTreeMap<String, CommandStats>,
    /// How often each error was returned, by codes such as `OOM`. Empty before 6.2.
    pub errors: BTreeMap<String, u64>,
    /// One entry for each database and type. Empty before Redis 8.0.
    pub largest_keys: Vec<LargestKeys>,
    /// Only for memcached, and if `stats slabs` was requested.
    pub slab_classes: Vec<SlabClass>,
}

#[derive(Debug, Clone, Copy)]
pub struct Database {
    pub keys: Option<u64>,
    /// The keys that have a TTL.
    pub expiring_keys: Option<u64>,
    /// The hashes that have a field with a TTL. `None` before Redis 7.4 and Valkey 9.0.
    pub hashes_with_field_ttls: Option<u64>,
}

#[derive(Debug, Clone, Copy)]
pub struct CommandStats {
    pub calls: u64,
    /// The time of all calls together.
    pub microseconds: u64,
    /// Calls that were refused before they ran. `None` before 6.2.
    pub rejected_calls: Option<u64>,
    /// Calls that ran, and returned an error. `None` before 6.2.
    pub failed_calls: Option<u64>,
}

/// The last bucket of a line such as `db0_distrib_lists_items:2=10,512K=1`.
#[derive(Debug, Clone)]
pub struct LargestKeys {
    /// In the plural: `lists`, `hashes`.
    pub key_type: String,
    /// Whether `min_size` is a number of elements, and not of bytes.
    pub counts_elements: bool,
    /// A power of two.
    pub min_size: u64,
    pub count: u64,
}

#[derive(Debug, Clone, Copy)]
pub struct SlabClass {
    pub chunk_bytes: u64,
    pub used_chunks: u64,
    pub free_chunks: u64,
    pub pages: u64,
    /// The writes since the server's start, not counting the refused ones.
    pub stored_writes: u64,
    pub refused_writes: u64,
    pub hits: u64,
}

impl Counters {
    pub(super) fn from_rows(rows: &Rows) -> Self {
        let mut counters = Counters::default();
        // A map is built much faster from sorted pairs than by inserting them.
        let mut numbers = Vec::new();
        for (name, value) in &rows.0 {
            if let Some(class) = name.strip_suffix(":chunk_size") {
                counters.slab_classes.extend(SlabClass::parse(rows, class));
            } else if let Ok(number) = value.parse() {
                numbers.push((name.clone(), number));
            } else if let Some(command) = name.strip_prefix("cmdstat_") {
                counters.commands.extend(CommandStats::parse(value).map(|stats| (command.to_owned(), stats)));
            } else if let Some(code) = name.strip_prefix("errorstat_") {
                let count = Rows::from_list(value).parse("count");
                counters.errors.extend(count.map(|count| (code.to_owned(), count)));
            } else if let Some((_, kind)) = name.split_once("_distrib_") {
                counters.largest_keys.extend(LargestKeys::parse(kind, value));
            }
            // The line alone shows that the database has keys, even if its numbers are unknown.
            if let Some(Ok(number)) = name.strip_prefix("db").map(str::parse) {
                let list = Rows::from_list(value);
                let database = Database {
                    keys: list.parse("keys"),
                    expiring_keys: list.parse("expires"),
                    hashes_with_field_ttls: list
                        .parse("subexpiry")
                        .or_else(|| list.parse("keys_with_volatile_items")),
                };
                counters.databases.insert(number, database);
            }
        }
        Counters { numbers: numbers.into_iter().collect(), ..counters }
    }

    /// A number such as `used_memory` or `loading_loaded_perc`. It is always finite.
    pub fn number(&self, name: &str) -> Option<f64> {
        self.numbers.get(name)?.as_f64()
    }

    /// `None` also for a fraction or a negative number.
    pub fn integer(&self, name: &str) -> Option<u64> {
        self.numbers.get(name)?.as_u64()
    }

    /// Replaces a number, to simulate a state that takes long to reach.
    pub fn set(&mut self, name: &str, value: u64) {
        self.numbers.insert(name.to_owned(), value.into());
    }
}

impl CommandStats {
    fn parse(line: &str) -> Option<Self> {
        let list = Rows::from_list(line);
        Some(CommandStats {
            calls: list.parse("calls")?,
            microseconds: list.parse("usec")?,
            rejected_calls: list.parse("rejected_calls"),
            failed_calls: list.parse("failed_calls"),
        })
    }
}

impl LargestKeys {
    /// `kind` is the end of the line's name: `lists_items`, `strings_sizes`.
    fn parse(kind: &str, buckets: &str) -> Option<Self> {
        let (key_type, unit) = kind.split_once('_')?;
        let (size, count) = buckets.rsplit(',').next()?.split_once('=')?;
        let (digits, factor) = split_unit(size);
        Some(LargestKeys {
            key_type: key_type.to_owned(),
            counts_elements: unit == "items",
            min_size: digits.parse::<u64>().ok()?.checked_mul(factor)?,
            count: count.parse().ok()?,
        })
    }
}

/// Splits a size such as `512K` into its digits and the factor of its suffix.
fn split_unit(size: &str) -> (&str, u64) {
    for (suffix, factor) in [('K', 1 << 10), ('M', 1 << 20), ('G', 1 << 30)] {
        if let Some(digits) = size.strip_suffix(suffix) {
            return (digits, factor);
        }
    }
    (size, 1)
}

impl SlabClass {
    fn parse(rows: &Rows, class: &str) -> Option<Self> {
        let number = |name: &str| rows.parse::<u64>(&format!("{class}:{name}"));
        Some(SlabClass {
            chunk_bytes: number("chunk_size")?,
            used_chunks: number("used_chunks")?,
            free_chunks: number("free_chunks")?,
            pages: number("total_pages")?,
            stored_writes: number("cmd_set").unwrap_or(0),
            hits: number("get_hits").unwrap_or(0),
            // `stats items` leaves out a class that is empty.
            refused_writes: rows.parse(&format!("items:{class}:outofmemory")).unwrap_or(0),
        })
    }
}
