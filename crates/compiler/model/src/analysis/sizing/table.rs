//! The sizes of the servers' hash tables, in bytes (dict.c, hashtable.c).

use serde::Deserialize;

use crate::spec::Allocator;

pub(super) const ENTRY_BYTES: u64 = 24;
const LINK_BYTES: u64 = 16;
const BUCKET_BYTES: u64 = 64;
const KEYS_PER_BUCKET: u64 = 7;
/// The share of buckets that are in use in a table with one key per bucket: 1 − 1/e.
const USED_WHEN_FULL: f64 = 0.632;

/// How a version implements a hash table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Table {
    /// An array of pointers, and an entry for each key.
    Entries,
    /// An array of pointers to keys. Only keys that collide need a link.
    Keys,
    /// Buckets of seven keys, with child buckets for more.
    Buckets,
}

impl Table {
    /// The bytes of a table that has finished rehashing, without its header and its keys.
    pub(super) fn bytes(self, keys: u64, allocator: Allocator) -> f64 {
        if keys == 0 { 0.0 } else { self.bytes_with(self.buckets(keys), keys as f64, allocator) }
    }

    /// Like [`Self::bytes`], for a table that started with room for `initial_keys` and was filled one key at a time.
    ///
    /// The table of a value is only rehashed by commands, `steps` buckets at a time. So it may still have its old array
    /// from before it last grew.
    ///
    /// The result is then the sum of both tables, with the keys split by how far the rehashing has come.
    pub(super) fn bytes_after_growth(
        self,
        keys: u64,
        initial_keys: u64,
        steps: f64,
        allocator: Allocator,
    ) -> f64 {
        let buckets = self.buckets(keys);
        // A table doubles when it is full. These are the keys that it had then, and the buckets that held them.
        let old_buckets = buckets / 2;
        let (old_keys, old_in_use) = match self {
            Table::Buckets => ((old_buckets * KEYS_PER_BUCKET) as f64, old_buckets as f64),
            _ => (old_buckets as f64, old_buckets as f64 * USED_WHEN_FULL),
        };
        // Each key that was added since the table grew has moved `steps` of the old buckets.
        let moved_share = (keys as f64 - old_keys - 1.0) * steps / old_in_use;
        // The table has never grown, or has finished rehashing.
        if buckets <= self.buckets(initial_keys) || moved_share >= 1.0 {
            return self.bytes(keys, allocator);
        }
        let remaining_share = 1.0 - moved_share;
        let array_bytes = self.array_bytes(old_buckets, allocator);
        let old_table =
            array_bytes + remaining_share * (self.bytes_with(old_buckets, old_keys, allocator) - array_bytes);
        old_table + self.bytes_with(buckets, keys as f64 - remaining_share * old_keys, allocator)
    }

    /// The number of buckets for this many keys: a power of two.
    fn buckets(self, keys: u64) -> u64 {
        match self {
            Table::Buckets => keys.div_ceil(KEYS_PER_BUCKET).next_power_of_two(),
            _ => keys.next_power_of_two().max(4),
        }
    }

    fn array_bytes(self, buckets: u64, allocator: Allocator) -> f64 {
        allocator.cost(buckets * if self == Table::Buckets { BUCKET_BYTES } else { 8 })
    }

    /// The bytes of a table with this many buckets and keys: its array, and its entries, links or child buckets.
    fn bytes_with(self, buckets: u64, keys: f64, allocator: Allocator) -> f64 {
        let count = buckets as f64;
        let extra = match self {
            Table::Entries => keys * allocator.cost(ENTRY_BYTES),
            Table::Keys => {
                // The expected number of buckets in use: `count * (1 - (1 - 1/count)^keys)`, in a form that keeps its
                // precision.
                let in_use = -count * (keys * (-1.0 / count).ln_1p()).exp_m1();
                (keys - in_use) * allocator.cost(LINK_BYTES)
            }
            Table::Buckets if buckets == 1 => 0.0,
            Table::Buckets => {
                count * poisson_mean(keys / count, child_buckets) * allocator.cost(BUCKET_BYTES)
            }
        };
        self.array_bytes(buckets, allocator) + extra
    }
}

/// How many child buckets a bucket with this many keys needs. Each child takes the place of one key in its parent.
fn child_buckets(keys: u64) -> f64 {
    keys.saturating_sub(KEYS_PER_BUCKET).div_ceil(KEYS_PER_BUCKET - 1) as f64
}

/// The mean of `function` over the number of keys in a bucket or slot, if there are `mean` keys for each.
pub(super) fn poisson_mean(mean: f64, function: impl Fn(u64) -> f64) -> f64 {
    // Above this, the first probability underflows. Use the quartiles.
    if mean > 700.0 {
        // The quartiles of a normal distribution are 0.675 standard deviations from its mean.
        let spread = 0.675 * mean.sqrt();
        return f64::midpoint(function((mean - spread) as u64), function((mean + spread) as u64));
    }
    // Sum the Poisson distribution up to about five standard deviations above the mean.
    let mut probability = (-mean).exp();
    let terms = (0..=(mean + 5.0 * mean.sqrt() + 5.0) as u64).map(|count| {
        let term = probability * function(count);
        probability *= mean / (count + 1) as f64;
        term
    });
    terms.sum()
}
