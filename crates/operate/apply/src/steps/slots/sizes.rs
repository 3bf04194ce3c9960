//! Measures the size of the slots that a plan moves. An average is not enough, because one hash tag or one key can be
//! most of a server's data.

use std::collections::BTreeMap;

use ::redis::Value;
use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_model::Slots;
use cachewright_plan::{DataSize, UnmeasuredSlots};

use super::keys::{databases, decode, list_keys};
use crate::fleet::Fleet;
use crate::fleet::error::StepError;

/// The most keys to measure for one move, which takes a few seconds. The size of the remaining keys is extrapolated.
const MAX_MEASURED_KEYS: u64 = 1_000_000;
/// `CLUSTER GETKEYSINSLOT` has no cursor, and blocks the server.
const MAX_KEYS_PER_SLOT: u64 = 50_000;
/// The most commands in one pipeline. The server's other clients wait while it runs.
const MAX_COMMANDS: usize = 2000;
/// By default, `MEMORY USAGE` looks at 5 elements of a key, and misses a few large ones. All of them could block the server.
const MAX_ELEMENTS: &[u8] = b"10000";
/// `MEMORY USAGE` leaves out the TTL of a key, and its share of the hash tables.
const KEY_OVERHEAD: u64 = 40;

/// The size of each slot, summed over all databases. Keys are only sampled if the target is short of memory
/// (`is_tight`). Otherwise they are counted, and assumed to have the average size.
pub(crate) fn weigh(
    fleet: &Fleet<'_>,
    unweighed: &UnmeasuredSlots,
) -> Result<BTreeMap<u16, DataSize>, StepError> {
    let UnmeasuredSlots { group, owner, slots, is_tight } = unweighed;
    let mut client = fleet.connect(group, owner)?;
    let total_keys: u64 =
        client.info()?.counters.databases.values().filter_map(|database| database.keys).sum();
    let member = fleet.group(group).and_then(|group| group.member(owner));
    let average = member.map_or(0, |member| member.data.dataset_size) / total_keys.max(1);

    let slots: Vec<u16> = slots.iter().collect();
    let mut sizes: BTreeMap<u16, DataSize> = slots.iter().map(|slot| (*slot, DataSize::default())).collect();
    for database in databases(&mut client)? {
        client.command(&["SELECT", &database])?;
        let counts = count_keys(&mut client, &slots)?;
        let measured = if *is_tight { measure_slots(&mut client, &counts)? } else { BTreeMap::new() };
        for (slot, count) in counts {
            let guess = DataSize { bytes: count * average, bytes_with_ttl: 0 };
            *sizes.entry(slot).or_default() += measured.get(&slot).copied().unwrap_or(guess);
        }
    }
    Ok(sizes)
}

/// The slots that have keys in the selected database, each with their number.
fn count_keys(client: &mut RedisClient, slots: &[u16]) -> Result<BTreeMap<u16, u64>, ClientError> {
    let mut counts = BTreeMap::new();
    for slots in slots.chunks(MAX_COMMANDS) {
        let requests =
            slots.iter().map(|slot| ["CLUSTER".to_owned(), "COUNTKEYSINSLOT".to_owned(), slot.to_string()]);
        for (slot, reply) in slots.iter().zip(client.pipeline(requests)?) {
            counts.insert(*slot, decode::<u64>(reply)?);
        }
    }
    counts.retain(|_, count| *count > 0);
    Ok(counts)
}

/// Estimates the size of each slot from a sample of its keys. `counts` has the number of keys by slot. A slot is
/// missing from the result if none of its keys could be measured.
fn measure_slots(
    client: &mut RedisClient,
    counts: &BTreeMap<u16, u64>,
) -> Result<BTreeMap<u16, DataSize>, ClientError> {
    let total: u64 = counts.values().sum();
    // Measure one key in `stride`, so that the samples add up to about `MAX_MEASURED_KEYS` at most.
    let stride = total.div_ceil(MAX_MEASURED_KEYS);
    let samples: Vec<(u16, u64)> =
        counts.iter().map(|(slot, count)| (*slot, count.div_ceil(stride).min(MAX_KEYS_PER_SLOT))).collect();

    let mut sizes = BTreeMap::new();
    for samples in split_by_weight(&samples, MAX_COMMANDS as u64) {
        let lists = list_keys(client, samples.iter().copied())?;
        let mut measured = measure_keys(client, &lists.concat())?.into_iter();
        for ((slot, _), keys) in samples.iter().zip(&lists) {
            let mut sum = DataSize::default();
            let mut known = 0;
            for key in measured.by_ref().take(keys.len()).flatten() {
                sum += key;
                known += 1;
            }
            if known > 0 {
                let scale = |bytes: u64| bytes / known * counts[slot];
                sizes.insert(
                    *slot,
                    DataSize { bytes: scale(sum.bytes), bytes_with_ttl: scale(sum.bytes_with_ttl) },
                );
            }
        }
    }
    Ok(sizes)
}

/// Like [`key_sizes`], and also asks which keys have a TTL.
fn measure_keys(client: &mut RedisClient, keys: &[Vec<u8>]) -> Result<Vec<Option<DataSize>>, ClientError> {
    let mut measured = Vec::new();
    for keys in keys.chunks(MAX_COMMANDS) {
        let ttls = match client.pipeline_each(keys.iter().map(|key| [b"PTTL", key.as_slice()])) {
            // `rename-command` has disabled it, so no key counts as evictable.
            Err(ClientError::Rejected(_)) => Vec::new(),
            other => other?,
        };
        for (index, bytes) in key_sizes(client, keys)?.into_iter().enumerate() {
            let has_ttl = matches!(ttls.get(index), Some(Ok(Value::Int(0..))));
            measured
                .push(bytes.map(|bytes| DataSize { bytes, bytes_with_ttl: if has_ttl { bytes } else { 0 } }));
        }
    }
    Ok(measured)
}

fn memory_usage(key: &[u8]) -> [&[u8]; 5] {
    [b"MEMORY", b"USAGE", key, b"SAMPLES", MAX_ELEMENTS]
}

/// The estimated bytes that a server already holds in these slots, which it is importing.
pub(super) fn imported_bytes(client: &mut RedisClient, slots: &Slots) -> Result<u64, ClientError> {
    let mut bytes = 0;
    for database in databases(client)? {
        client.command(&["SELECT", &database])?;
        for (slot, count) in count_keys(client, &slots.iter().collect::<Vec<_>>())? {
            let keys = list_keys(client, [(slot, MAX_KEYS_PER_SLOT)])?.concat();
            let mut measured = 0;
            for keys in keys.chunks(MAX_COMMANDS) {
                let commands = keys.iter().flat_map(|key| [vec![&b"ASKING"[..]], memory_usage(key).to_vec()]);
                let sizes =
                    client.pipeline(commands)?.into_iter().filter_map(|reply| decode::<u64>(reply).ok());
                measured += sizes.map(|size| size + KEY_OVERHEAD).sum::<u64>();
            }
            bytes += measured / keys.len().max(1) as u64 * count;
        }
    }
    Ok(bytes)
}

/// The estimated bytes of each key. `None` if it is gone, or if the server refuses to tell.
pub(super) fn key_sizes(client: &mut RedisClient, keys: &[Vec<u8>]) -> Result<Vec<Option<u64>>, ClientError> {
    let mut sizes = Vec::new();
    for keys in keys.chunks(MAX_COMMANDS) {
        match client.pipeline_each(keys.iter().map(|key| memory_usage(key))) {
            Ok(replies) => {
                for reply in replies {
                    let size = reply.ok().and_then(|reply| decode::<u64>(reply).ok());
                    sizes.push(size.map(|size| size + KEY_OVERHEAD));
                }
            }
            // `rename-command` has disabled it.
            Err(ClientError::Rejected(_)) => sizes.extend(keys.iter().map(|_| None)),
            Err(error) => return Err(error),
        }
    }
    Ok(sizes)
}

/// Splits items into runs whose weights add up to at most `limit`. A heavier item gets a run of its own.
pub(super) fn split_by_weight<T>(items: &[(T, u64)], limit: u64) -> Vec<&[(T, u64)]> {
    let mut runs = Vec::new();
    let mut start = 0;
    let mut sum = 0;
    for (index, (_, weight)) in items.iter().enumerate() {
        if index > start && sum + weight > limit {
            runs.push(&items[start..index]);
            start = index;
            sum = 0;
        }
        sum += weight;
    }
    if start < items.len() {
        runs.push(&items[start..]);
    }
    runs
}

#[cfg(test)]
mod tests {
    use super::split_by_weight;

    #[test]
    fn a_heavy_item_is_alone_in_its_run() {
        let items = [('a', 4), ('b', 6), ('c', 1), ('d', 50), ('e', 1), ('f', 1)];
        let names = |run: &[(char, u64)]| run.iter().map(|(name, _)| name).collect::<String>();
        let runs: Vec<String> = split_by_weight(&items, 10).into_iter().map(names).collect();
        assert_eq!(runs, ["ab", "c", "d", "ef"]);
        assert_eq!(split_by_weight::<char>(&[], 10), [&[]; 0]);
    }
}
