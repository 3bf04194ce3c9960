//! Compares the keys of a replica with those of its primary, while clients keep writing.
//!
//! The first pass reads both without any lock, so a key that is being written may differ. The second looks at those keys
//! again, while the primary holds back writes for a moment.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use cachewright_live::ClientError;
use cachewright_live::contents::{BATCH_SIZE, KeyCount, Scan, ask_each, digests, select};
use cachewright_live::redis::RedisClient;

/// The longest time for which clients wait. The pause ends by itself, also if this run is killed.
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// How long a replica may take to get the writes that its primary has now.
const MAX_LAG: Duration = Duration::from_secs(10);
const OFFSET_POLL_INTERVAL: Duration = Duration::from_millis(2);

#[derive(Debug, Default)]
pub(super) struct Comparison {
    /// The keys that differ. The comparison stops at the first batch that has any.
    pub(super) different: KeyCount,
    /// The keys that could not be read within one pause, and changed while they were read without one.
    pub(super) unsettled: KeyCount,
}

/// Compares all databases. The keys that differ in the first pass are *suspects*, and are read again: first as they
/// are, then during a pause of writes, and one by one under `WATCH` if the pause is refused or too short.
pub(super) fn compare_keys(
    primary: &mut RedisClient,
    replica: &mut RedisClient,
) -> Result<Comparison, ClientError> {
    let mut databases = BTreeSet::new();
    for client in [&mut *primary, &mut *replica] {
        // Otherwise the comparison would mark every key as recently used for eviction. Versions before 7.2 lack this.
        let _ = client.command(&["CLIENT", "NO-TOUCH", "ON"]);
        databases.extend(client.info()?.counters.databases.into_keys());
    }
    // Outside a cluster this fails, and is not needed.
    let _ = replica.command(&["READONLY"]);
    let mut comparison = Comparison::default();
    for database in databases {
        select(primary, database)?;
        select(replica, database)?;
        for keys in suspects(primary, replica)?.chunks(BATCH_SIZE) {
            // Most of them have only been written once in between, and need no pause.
            let keys = differing(primary, replica, keys).unwrap_or_else(|_| keys.to_vec());
            if keys.is_empty() {
                continue;
            }
            match differing_in_pause(primary, replica, &keys)? {
                Some(different) => different.iter().for_each(|key| comparison.different.add(key)),
                None => {
                    keys.iter()
                        .try_for_each(|key| compare_watched(primary, replica, key, &mut comparison))?;
                }
            }
            if comparison.different.count > 0 {
                return Ok(comparison);
            }
        }
    }
    Ok(comparison)
}

/// The keys of the selected database that differed when they were read.
fn suspects(primary: &mut RedisClient, replica: &mut RedisClient) -> Result<Vec<Vec<u8>>, ClientError> {
    let mut suspects = BTreeSet::new();
    let mut scan = Scan::default();
    while let Some(keys) = scan.next_batch(primary)? {
        match differing(primary, replica, &keys) {
            Ok(different) => suspects.extend(different),
            // A key has changed its type. Any other reason shows again in the second pass.
            Err(ClientError::Rejected(_)) => suspects.extend(keys),
            Err(error) => return Err(error),
        }
    }
    // A deletion that was dropped leaves a key that only the replica has.
    let mut scan = Scan::default();
    while let Some(keys) = scan.next_batch(replica)? {
        let found = ask_each(primary, &["EXISTS"], &keys)?;
        suspects.extend(keys.into_iter().zip(found).filter(|(_, found)| found == "0").map(|(key, _)| key));
    }
    Ok(suspects.into_iter().collect())
}

/// The keys among `keys` that differ in type, value, or whether they have a TTL.
fn differing(
    primary: &mut RedisClient,
    replica: &mut RedisClient,
    keys: &[Vec<u8>],
) -> Result<Vec<Vec<u8>>, ClientError> {
    let pairs = digests(primary, keys)?.into_iter().zip(digests(replica, keys)?);
    Ok(keys.iter().zip(pairs).filter(|(_, (own, other))| own != other).map(|(key, _)| key.clone()).collect())
}

/// Compares keys while the primary pauses writes. `None` if the pause ended too early, or if the primary cannot pause
/// writes, as in Redis 6.0.
fn differing_in_pause(
    primary: &mut RedisClient,
    replica: &mut RedisClient,
    keys: &[Vec<u8>],
) -> Result<Option<Vec<Vec<u8>>>, ClientError> {
    let start = Instant::now();
    match primary.command(&["CLIENT", "PAUSE", &MAX_PAUSE.as_millis().to_string(), "WRITE"]) {
        Err(ClientError::Rejected(_)) => return Ok(None),
        result => result?,
    };
    catch_up(primary, replica, MAX_PAUSE)?;
    // A key can expire between the two reads, but not twice.
    let different = differing(primary, replica, keys).and_then(|keys| differing(primary, replica, &keys));
    if start.elapsed() >= MAX_PAUSE {
        return Ok(None);
    }
    primary.command(&["CLIENT", "UNPAUSE"])?;
    different.map(Some)
}

/// Without a pause, a difference only counts if `WATCH` shows that the key has not changed in between.
fn compare_watched(
    primary: &mut RedisClient,
    replica: &mut RedisClient,
    key: &[u8],
    comparison: &mut Comparison,
) -> Result<(), ClientError> {
    primary.command(&[b"WATCH", key])?;
    let is_current = catch_up(primary, replica, MAX_LAG)?;
    let different = differing(primary, replica, &[key.to_vec()]);
    // An empty transaction fails if the watched key has changed.
    let has_changed = primary.pipeline([["MULTI"], ["EXEC"]])?.pop() == Some(redis::Value::Nil);
    match different {
        Ok(keys) if keys.is_empty() => {}
        _ if has_changed || !is_current => comparison.unsettled.add(key),
        Ok(_) => comparison.different.add(key),
        Err(error) => return Err(error),
    }
    Ok(())
}

/// Waits up to `limit` for the replica to reach the primary's current offset. Returns whether it did.
fn catch_up(
    primary: &mut RedisClient,
    replica: &mut RedisClient,
    limit: Duration,
) -> Result<bool, ClientError> {
    let start = Instant::now();
    let offset = primary.replication()?.offset;
    while replica.replication()?.offset < offset {
        if start.elapsed() >= limit {
            return Ok(false);
        }
        std::thread::sleep(OFFSET_POLL_INTERVAL);
    }
    Ok(true)
}
