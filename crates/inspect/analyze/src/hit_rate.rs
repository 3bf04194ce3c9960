//! Predicts the hit rate with more or less memory.
//!
//! One sample of the keys' idle times predicts the misses of a smaller cache, and is only a guess for a larger one. With `--for`,
//! the same keys are watched over time, and their reads are replayed into simulated caches of other sizes, and into one with LFU.
//!
//! [`LruCache::new`] checks that the method applies to a primary. If its keys were sampled for long enough, the
//! samples are replayed against simulated caches of other sizes. Otherwise the hit rate is extrapolated from the idle
//! times in one sample. The *eviction age* is how long an unread key survives. In a *cache-aside* load, the client
//! stores a key after each miss.

use cachewright_live::{KeySample, SampledKey};

use super::metrics::{MIN_READS, Metrics};
use super::node::{MeasuredNode, number};
use super::replay::{EvictionPolicy, replay};

/// A memory size to predict the hit rate for.
///
/// Errors grow with the predicted change, so they are given as fractions of it. `benches/hit_rate.rs` tests them.
#[derive(Clone, Copy)]
struct Size {
    /// The multiple of `maxmemory`.
    factor: f64,
    /// The error of an extrapolation from one sample.
    extrapolation_error: f64,
    /// The error of a simulation over many samples.
    simulation_error: f64,
}

const SIZES: [Size; 4] = [
    Size { factor: 0.5, extrapolation_error: 0.6, simulation_error: 0.2 },
    Size { factor: 0.75, extrapolation_error: 0.6, simulation_error: 0.2 },
    Size { factor: 1.5, extrapolation_error: 0.8, simulation_error: 0.05 },
    Size { factor: 2.0, extrapolation_error: 0.8, simulation_error: 0.05 },
];
/// Added to each uncertainty, in percentage points.
const BASE_UNCERTAINTY: f64 = 0.8;
/// Two standard errors give a confidence level of about 95%.
const STANDARD_ERRORS: f64 = 2.0;
/// Lengthens the suggested measurement, in case the load changes.
const DURATION_MARGIN: f64 = 1.5;
/// The error of the simulation with LFU, as a fraction of the predicted change.
const LFU_UNCERTAINTY: f64 = 0.3;
/// Idle times are whole seconds, which is too coarse for keys that live shorter than this.
const MIN_EVICTION_AGE_SECONDS: f64 = 20.0;
/// Keys must be sampled for this multiple of the eviction age, so that a larger simulated cache has time to fill up.
const MIN_EVICTION_AGES_OBSERVED: f64 = 4.0;
/// The fraction of `maxmemory` above which a cache counts as full.
pub(super) const FULL_FRACTION: f64 = 0.9;
/// The fraction of keys that must be evictable and in database 0 for a sample to represent the cache.
const MIN_REPRESENTED_FRACTION: f64 = 0.95;
const MIN_SAMPLED_KEYS: usize = 1000;
/// In a steady cache-aside load, each miss replaces one key. This is the accepted relative deviation.
const TURNOVER_TOLERANCE: f64 = 0.2;
/// The memory that connection buffers, including ours, may take from the keys during a measurement.
const CONNECTION_BUFFER_BYTES: f64 = 100_000.0;
/// Must stay below the smallest size that `slope` evaluates, or that size would hold no keys.
const MAX_OVERHEAD_FRACTION: f64 = 0.3;

/// A predicted hit rate.
#[derive(Debug, Clone, Copy)]
pub struct HitRateEstimate {
    /// The memory, as a factor of the current one.
    pub memory_factor: f64,
    /// Whether it is for an LFU policy.
    pub lfu: bool,
    /// The hit rate in percent.
    pub hit_rate: f64,
    /// In percentage points.
    pub uncertainty: f64,
}

/// The hit rates of a deployment with other sizes.
#[derive(Debug, Clone)]
pub struct Prediction {
    /// The current hit rate in percent.
    pub hit_rate: f64,
    /// The `maxmemory` of all primaries together.
    pub total_maxmemory: f64,
    /// How many seconds an unread key stays in the cache before it is evicted.
    pub eviction_age_seconds: f64,
    /// Whether keys were sampled for long enough to simulate other sizes. If not, the estimates are extrapolated.
    pub observed_long_enough: bool,
    pub estimates: Vec<HitRateEstimate>,
    /// The weight of this prediction when those of several primaries are merged.
    pub(crate) reads_per_second: f64,
}

impl Prediction {
    /// How long to measure for a reliable prediction.
    pub(crate) fn minutes_needed(&self) -> f64 {
        (DURATION_MARGIN * MIN_EVICTION_AGES_OBSERVED * self.eviction_age_seconds / 60.0).ceil()
    }

    /// The prediction for two primaries together, weighted by their reads.
    fn merge(self, other: Prediction) -> Prediction {
        let reads = self.reads_per_second + other.reads_per_second;
        let mean = |a: f64, b: f64| (a * self.reads_per_second + b * other.reads_per_second) / reads;
        let merge_estimates = |(a, b): (HitRateEstimate, HitRateEstimate)| HitRateEstimate {
            hit_rate: mean(a.hit_rate, b.hit_rate),
            uncertainty: mean(a.uncertainty, b.uncertainty),
            ..a
        };
        Prediction {
            hit_rate: mean(self.hit_rate, other.hit_rate),
            total_maxmemory: self.total_maxmemory + other.total_maxmemory,
            eviction_age_seconds: self.eviction_age_seconds.max(other.eviction_age_seconds),
            observed_long_enough: self.observed_long_enough && other.observed_long_enough,
            estimates: self.estimates.into_iter().zip(other.estimates).map(merge_estimates).collect(),
            reads_per_second: reads,
        }
    }
}

/// Why the hit rate cannot be predicted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PredictionError {
    #[error("nothing is being evicted")]
    NoEvictions,
    #[error("the generated client library reads several keys for each value")]
    RenderedClient,
    #[error("the prediction needs an LRU policy, not {policy}")]
    NotLru { policy: String },
    #[error("some keys have no TTL and are never evicted")]
    KeysWithoutTtl,
    #[error("there are keys outside database 0")]
    OtherDatabases,
    #[error("there were fewer than 1,000 reads; try `--for 60s`")]
    TooFewReads,
    #[error("evictions and expirations do not match the misses, as they would in a steady cache-aside load")]
    NotCacheAside,
    #[error("the cache was still filling up")]
    NotFull,
    #[error("no keys were sampled")]
    NoSample,
    #[error("the sample has fewer than 1,000 keys")]
    SampleTooSmall,
    #[error("unread keys survive less than 20 seconds")]
    EvictedTooSoon,
    #[error("the server itself takes too much of `maxmemory`")]
    TooMuchOverhead,
    #[error("on some primaries, {0}")]
    OnSomePrimaries(Box<PredictionError>),
}

/// The prediction for the primaries among some nodes, or why none is possible.
pub(super) fn predict(nodes: &[MeasuredNode<'_>]) -> Option<Result<Prediction, PredictionError>> {
    let primaries = nodes.iter().filter(|node| node.is_primary());
    let predictions: Vec<_> =
        primaries.map(|node| LruCache::new(node).map(|cache| cache.predict())).collect();
    let Some(reason) = predictions.iter().find_map(|prediction| prediction.as_ref().err()) else {
        return predictions.into_iter().flatten().reduce(Prediction::merge).map(Ok);
    };
    let applies_to_all = predictions.iter().all(|prediction| prediction.as_ref().err() == Some(reason));
    Some(Err(if applies_to_all {
        reason.clone()
    } else {
        PredictionError::OnSomePrimaries(Box::new(reason.clone()))
    }))
}

/// Estimates how long an unread key stays in the cache before it is evicted, as the 90th percentile of the idle times.
pub(super) fn eviction_age_seconds(sample: &KeySample) -> f64 {
    sorted_by_idle_time(sample).get(sample.keys.len() * 9 / 10).map_or(0.0, |key| key.idle_time_or_frequency)
}

fn sorted_by_idle_time(sample: &KeySample) -> Vec<&SampledKey> {
    let mut keys: Vec<&SampledKey> = sample.keys.iter().collect();
    keys.sort_by(|a, b| a.idle_time_or_frequency.total_cmp(&b.idle_time_or_frequency));
    keys
}

/// A full LRU cache that is filled after each miss.
struct LruCache<'s> {
    /// At least one sample.
    samples: &'s [KeySample],
    key_count: f64,
    maxmemory: f64,
    /// The memory that the server needs without any keys.
    overhead: f64,
    /// The time between the readings.
    elapsed_seconds: f64,
    /// Keyspace hits plus misses, per second.
    reads_per_second: f64,
    miss_ratio: f64,
    expirations_per_read: f64,
}

impl<'s> LruCache<'s> {
    /// The cache of a node, or why the method does not apply to it.
    fn new(node: &'s MeasuredNode<'_>) -> Result<Self, PredictionError> {
        // The set only matters for the replication lag, which is not used here.
        let metrics = Metrics::new(node, &super::MeasuredSet::new(&[], &[]));
        let evicted = metrics.evictions_per_second.unwrap_or(0.0);
        let expired = metrics.expirations_per_second.unwrap_or(0.0);
        (evicted > 0.0).ok_or(PredictionError::NoEvictions)?;
        (!node.has_rendered_client()).ok_or(PredictionError::RenderedClient)?;

        // A sample must represent the keys that compete for memory.
        let (keys, expiring) = node.total_and_expiring_keys();
        let policy = node.eviction_policy();
        policy.ends_with("-lru").ok_or(PredictionError::NotLru { policy: policy.to_owned() })?;
        (policy == "allkeys-lru" || expiring >= MIN_REPRESENTED_FRACTION * keys)
            .ok_or(PredictionError::KeysWithoutTtl)?;
        (node.keys_in_db0() >= MIN_REPRESENTED_FRACTION * keys).ok_or(PredictionError::OtherDatabases)?;

        // The load must be steady, with each miss storing one key.
        let (hits, misses) = metrics.recent_hits_and_misses.unwrap_or_default();
        (hits + misses >= MIN_READS).ok_or(PredictionError::TooFewReads)?;
        let seconds = node.elapsed_seconds();
        // Connection buffers, including ours, cause a few evictions of their own.
        let displaced = CONNECTION_BUFFER_BYTES * keys / metrics.used_memory.unwrap_or(f64::MAX);
        let is_cache_aside =
            ((evicted + expired) * seconds - misses).abs() <= TURNOVER_TOLERANCE * misses + displaced;
        is_cache_aside.ok_or(PredictionError::NotCacheAside)?;
        let was_full = number(&node.first_reading, "used_memory")
            .zip(metrics.memory_limit)
            .is_some_and(|(used, limit)| used > FULL_FRACTION * limit);
        was_full.ok_or(PredictionError::NotFull)?;

        let samples = node.samples.as_deref().unwrap_or_default();
        let last = samples.last().ok_or(PredictionError::NoSample)?;
        (last.keys.len() >= MIN_SAMPLED_KEYS).ok_or(PredictionError::SampleTooSmall)?;
        (eviction_age_seconds(last) >= MIN_EVICTION_AGE_SECONDS).ok_or(PredictionError::EvictedTooSoon)?;

        let overhead_fields = ["used_memory_startup", "mem_replication_backlog"];
        let overhead: f64 = overhead_fields.iter().filter_map(|name| node.info_number(name)).sum();
        let limit = metrics.memory_limit.unwrap_or(0.0);
        (overhead < MAX_OVERHEAD_FRACTION * limit).ok_or(PredictionError::TooMuchOverhead)?;
        let reads = (hits + misses) / seconds;
        Ok(LruCache {
            samples,
            key_count: keys,
            maxmemory: limit,
            overhead,
            elapsed_seconds: seconds,
            reads_per_second: reads,
            miss_ratio: misses / (hits + misses),
            expirations_per_read: expired / reads,
        })
    }

    fn predict(&self) -> Prediction {
        let first = &self.samples[0];
        let last = &self.samples[self.samples.len() - 1];
        let eviction_age_seconds = eviction_age_seconds(last);
        let observed_seconds = last.taken_at.duration_since(first.taken_at).as_secs_f64();
        let observed_long_enough = observed_seconds >= MIN_EVICTION_AGES_OBSERVED * eviction_age_seconds;
        Prediction {
            hit_rate: 100.0 * (1.0 - self.miss_ratio),
            total_maxmemory: self.maxmemory,
            eviction_age_seconds,
            observed_long_enough,
            estimates: if observed_long_enough { self.simulate() } else { self.extrapolate(last) },
            reads_per_second: self.reads_per_second,
        }
    }

    /// Replays the samples against LRU caches of other sizes, and against an LFU cache of the current size.
    fn simulate(&self) -> Vec<HitRateEstimate> {
        // Sampling does not see every read. Scale the simulated misses so that they match the measured miss ratio
        // at the current size.
        let scale = self.miss_ratio / replay(self.samples, 1.0, EvictionPolicy::Lru).max(1.0);
        let mut estimates = Vec::new();
        for size in SIZES {
            let misses = replay(self.samples, self.capacity_factor(size.factor), EvictionPolicy::Lru);
            estimates.push(self.estimate(size.factor, scale * misses, size.simulation_error));
        }
        let lfu_misses = replay(self.samples, self.capacity_factor(1.0), EvictionPolicy::Lfu);
        estimates
            .push(HitRateEstimate { lfu: true, ..self.estimate(1.0, scale * lfu_misses, LFU_UNCERTAINTY) });
        estimates
    }

    /// Estimates from one sample, assuming that the hit rate grows with the logarithm of the capacity.
    fn extrapolate(&self, sample: &KeySample) -> Vec<HitRateEstimate> {
        let slope = self.slope(sample);
        let estimates = SIZES.iter().map(|size| {
            let miss_ratio = self.miss_ratio - slope * self.capacity_factor(size.factor).ln();
            self.estimate(size.factor, miss_ratio, size.extrapolation_error)
        });
        estimates.collect()
    }

    /// Turns a predicted miss ratio into a hit rate with its uncertainty. `error` is a fraction of the predicted
    /// change.
    fn estimate(&self, memory_factor: f64, miss_ratio: f64, error: f64) -> HitRateEstimate {
        // The measured hit rate is itself uncertain if there were few reads.
        let reads = self.reads_per_second * self.elapsed_seconds;
        let standard_error = (self.miss_ratio * (1.0 - self.miss_ratio) / reads).sqrt();
        let sampling_error = 100.0 * STANDARD_ERRORS * standard_error;
        let method_error = BASE_UNCERTAINTY + 100.0 * error * (miss_ratio - self.miss_ratio).abs();
        HitRateEstimate {
            memory_factor,
            lfu: false,
            hit_rate: 100.0 * (1.0 - miss_ratio).clamp(0.0, 1.0),
            uncertainty: method_error.hypot(sampling_error),
        }
    }

    /// Converts a multiple of `maxmemory` to a multiple of the space available for keys.
    fn capacity_factor(&self, factor: f64) -> f64 {
        (factor * self.maxmemory - self.overhead) / (self.maxmemory - self.overhead)
    }

    /// How the hit rate grows with the logarithm of the capacity, averaged over several smaller caches. Only sizes
    /// around one half count: the server's LRU is not exact, and evicts some older keys early.
    fn slope(&self, sample: &KeySample) -> f64 {
        let keys = sorted_by_idle_time(sample);
        let slopes = [0.35, 0.4, 0.45, 0.5, 0.55, 0.6, 0.65].map(|factor| {
            let added_misses = self.miss_ratio_of_smaller_cache(&keys, factor) - self.miss_ratio;
            added_misses / -self.capacity_factor(factor).ln()
        });
        (slopes.iter().sum::<f64>() / slopes.len() as f64).max(0.0)
    }

    /// The miss ratio with `factor` times the memory, where `factor` is below 1. `keys` are sorted by idle time.
    ///
    /// The smaller cache would evict keys at a lower age, and would miss once for each key that reaches that age here.
    fn miss_ratio_of_smaller_cache(&self, keys: &[&SampledKey], factor: f64) -> f64 {
        // It would hold the most recently used keys. The first one that does not fit gives its eviction age.
        let bytes: f64 = keys.iter().map(|key| key.bytes).sum();
        let mut remaining = bytes * self.capacity_factor(factor);
        let oldest = keys.iter().find(|key| {
            remaining -= key.bytes;
            remaining <= 0.0
        });
        let age = oldest.map_or(0.0, |key| key.idle_time_or_frequency);

        // How many keys reach that age per second: averaged over `width` seconds on each side, and scaled from the
        // sample to all keys.
        let width = (age / 4.0).round().max(2.0);
        let keys_near_age =
            keys.iter().filter(|key| (key.idle_time_or_frequency - age).abs() <= width).count() as f64;
        let per_second = keys_near_age / (2.0 * width + 1.0) * self.key_count / keys.len() as f64;

        // Expired keys cause misses too, in proportion to the size of the cache.
        per_second / self.reads_per_second + self.expirations_per_read * factor
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::{Duration, Instant};

    use super::*;

    /// Per second.
    const READS: u32 = 400;
    const KEYS: f64 = 4000.0;

    /// Five minutes of an exact LRU cache under Zipf's law: its share of misses, and a sample every ten seconds.
    fn simulate(size: f64) -> (f64, Vec<KeySample>) {
        let mut random = fastrand::Rng::with_seed(7);
        let start = Instant::now();
        let mut last_read_by_key = BTreeMap::new();
        let mut keys_by_last_read = BTreeMap::new();
        let mut misses = 0.0;
        let mut samples = Vec::new();
        // 400 seconds in all.
        for read in 0..400 * READS {
            // One of 50,000 keys, each with a probability that is inverse to its rank.
            let id = 50_000_f64.powf(random.f64()).floor().to_bits();
            // The first 100 seconds only fill the cache.
            let is_warm = read >= 100 * READS;
            match last_read_by_key.insert(id, read) {
                Some(before) => drop(keys_by_last_read.remove(&before)),
                None => misses += f64::from(is_warm),
            }
            keys_by_last_read.insert(read, id);
            if last_read_by_key.len() as f64 > size {
                last_read_by_key.remove(&keys_by_last_read.pop_first().unwrap().1);
            }
            if is_warm && read % (10 * READS) == 0 {
                let key = |(at, id): (&u32, &u64)| SampledKey {
                    name_hash: *id,
                    bytes: 1.0,
                    idle_time_or_frequency: ((read - at) / READS).into(),
                    ..SampledKey::default()
                };
                let at = start + Duration::from_secs((read / READS).into());
                samples.push(KeySample {
                    taken_at: at,
                    keys: keys_by_last_read.iter().map(key).collect(),
                    end_position: 0,
                });
            }
        }
        (misses / f64::from(300 * READS), samples)
    }

    #[test]
    fn estimates_match_caches_of_these_sizes() {
        let (miss_ratio, samples) = simulate(KEYS);
        let actual_rates = SIZES.map(|size| 100.0 * (1.0 - simulate(size.factor * KEYS).0));
        for (samples, observed_long_enough) in [(&samples[..1], false), (&samples[..], true)] {
            let reads = READS.into();
            let cache = LruCache {
                samples,
                key_count: KEYS,
                maxmemory: KEYS,
                overhead: 0.0,
                elapsed_seconds: 300.0,
                reads_per_second: reads,
                miss_ratio,
                expirations_per_read: 0.0,
            };
            let prediction = cache.predict();
            assert_eq!(prediction.observed_long_enough, observed_long_enough);
            for (estimate, actual) in prediction.estimates.iter().zip(actual_rates) {
                assert!(
                    (estimate.hit_rate - actual).abs() <= estimate.uncertainty,
                    "{estimate:?}, but {actual}"
                );
            }
        }
    }

    #[test]
    fn primaries_are_weighted_by_reads() {
        let primary = |hit_rate, reads| {
            let estimates =
                vec![HitRateEstimate { memory_factor: 2.0, lfu: false, hit_rate, uncertainty: 1.0 }];
            Prediction {
                hit_rate,
                total_maxmemory: 1.0,
                eviction_age_seconds: 30.0,
                observed_long_enough: true,
                estimates,
                reads_per_second: reads,
            }
        };
        let both = primary(90.0, 3000.0).merge(primary(50.0, 1000.0));
        assert_eq!((both.hit_rate, both.estimates[0].hit_rate, both.total_maxmemory), (80.0, 80.0, 2.0));
    }
}
