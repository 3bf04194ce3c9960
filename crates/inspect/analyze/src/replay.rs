//! Infers reads from repeated key samples, and replays them against a simulation of the server's eviction (evict.c).

use std::collections::HashMap;

use cachewright_live::{KeySample, SampledKey};

/// The default of `maxmemory-samples`.
const EVICTION_SAMPLES: usize = 5;
/// The default of `lfu-log-factor`.
const LOG_FACTOR: f64 = 10.0;
/// `EVPOOL_SIZE` in the server.
const POOL_SIZE: usize = 16;
/// `LFU_INIT_VAL` in the server.
const INITIAL_COUNTER: f64 = 5.0;

#[derive(Debug, Clone, Copy)]
pub(super) enum EvictionPolicy {
    Lru,
    Lfu,
}

/// Counts the misses of a cache with `capacity_factor` times the real capacity. The first half of the samples only
/// warms it up.
pub(super) fn replay(samples: &[KeySample], capacity_factor: f64, policy: EvictionPolicy) -> f64 {
    let bytes: f64 = samples.iter().flat_map(|sample| &sample.keys).map(|key| key.bytes).sum();
    let mut cache = SimulatedCache {
        policy,
        free_bytes: capacity_factor * bytes / samples.len() as f64,
        entries: Vec::new(),
        indexes: HashMap::new(),
        eviction_pool: Vec::new(),
        // A fixed seed, so that the same samples give the same prediction.
        random: fastrand::Rng::with_seed(1),
    };
    let mut lifetimes: HashMap<u64, f64> = HashMap::new();
    let mut misses = 0.0;
    let mut previous_time = f64::MIN;
    for (index, sample) in samples.iter().enumerate() {
        let now = sample.taken_at.duration_since(samples[0].taken_at).as_secs_f64();
        let is_warm = 2 * index > samples.len();
        cache.remove_expired(previous_time);

        // The idle time shows whether a key was used since the previous sample. Replay those, oldest first.
        let mut read: Vec<&SampledKey> =
            sample.keys.iter().filter(|key| now - key.idle_time_or_frequency > previous_time).collect();
        read.sort_by(|a, b| b.idle_time_or_frequency.total_cmp(&a.idle_time_or_frequency));
        for key in read {
            // The longest observed TTL is the best estimate of the TTL that the key is stored with.
            let lifetime = lifetimes.entry(key.name_hash).or_default();
            *lifetime = lifetime.max(key.ttl.unwrap_or(f64::INFINITY) + key.idle_time_or_frequency);
            let is_hit = cache.read(key, now - key.idle_time_or_frequency, *lifetime);
            if !is_hit && is_warm {
                misses += 1.0;
            }
        }
        previous_time = now;
    }
    misses
}

/// A key in the simulated cache. Times are in seconds since the first sample.
struct CachedKey {
    id: u64,
    bytes: f64,
    last_access: f64,
    expires_at: f64,
    lfu_counter: f64,
}

impl CachedKey {
    /// The LFU counter, which decays by one per minute.
    fn frequency(&self, now: f64) -> f64 {
        (self.lfu_counter - ((now / 60.0).floor() - (self.last_access / 60.0).floor())).max(0.0)
    }
}

struct SimulatedCache {
    policy: EvictionPolicy,
    free_bytes: f64,
    entries: Vec<CachedKey>,
    /// The index of each key in `entries`.
    indexes: HashMap<u64, usize>,
    /// The best candidates for eviction so far.
    eviction_pool: Vec<u64>,
    random: fastrand::Rng,
}

impl SimulatedCache {
    /// Reads a key, and stores it if it is missing. Returns whether it was a hit.
    fn read(&mut self, key: &SampledKey, now: f64, lifetime: f64) -> bool {
        let entry = self.indexes.get(&key.name_hash).map(|index| &mut self.entries[*index]);
        if let Some(entry) = entry.filter(|entry| entry.expires_at >= now) {
            let counter = entry.frequency(now);
            // As in `LFULogIncr`: the higher the counter, the less likely it grows.
            let grows = self.random.f64() * ((counter - INITIAL_COUNTER).max(0.0) * LOG_FACTOR + 1.0) < 1.0;
            entry.lfu_counter = counter + f64::from(grows);
            entry.last_access = now;
            return true;
        }
        self.remove(key.name_hash);
        while self.free_bytes < key.bytes && !self.entries.is_empty() {
            self.evict(now);
        }
        self.free_bytes -= key.bytes;
        self.indexes.insert(key.name_hash, self.entries.len());
        self.entries.push(CachedKey {
            id: key.name_hash,
            bytes: key.bytes,
            last_access: now,
            expires_at: now + lifetime,
            lfu_counter: INITIAL_COUNTER,
        });
        false
    }

    fn evict(&mut self, now: f64) {
        // Like the server, pick the best of a few random keys and of earlier candidates, not the best of all.
        for _ in 0..EVICTION_SAMPLES {
            let id = self.entries[self.random.usize(..self.entries.len())].id;
            if !self.eviction_pool.contains(&id) {
                self.eviction_pool.push(id);
            }
        }
        let score = |entry: &CachedKey| match self.policy {
            EvictionPolicy::Lru => entry.last_access,
            EvictionPolicy::Lfu => entry.frequency(now),
        };
        let scored = self
            .eviction_pool
            .iter()
            .filter_map(|id| Some((score(&self.entries[*self.indexes.get(id)?]), *id)));
        let mut ranked: Vec<(f64, u64)> = scored.collect();
        ranked.sort_by(|a, b| a.0.total_cmp(&b.0));
        self.eviction_pool = ranked.iter().take(POOL_SIZE).map(|(_, id)| *id).collect();
        self.remove(self.eviction_pool[0]);
    }

    fn remove_expired(&mut self, now: f64) {
        let expired = self.entries.iter().filter(|entry| entry.expires_at < now).map(|entry| entry.id);
        for id in expired.collect::<Vec<_>>() {
            self.remove(id);
        }
    }

    fn remove(&mut self, id: u64) {
        let Some(index) = self.indexes.remove(&id) else { return };
        self.free_bytes += self.entries.swap_remove(index).bytes;
        if let Some(moved) = self.entries.get(index) {
            self.indexes.insert(moved.id, index);
        }
    }
}
