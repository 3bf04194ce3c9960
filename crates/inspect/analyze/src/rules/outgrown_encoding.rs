//! Detects hashes and sorted sets that are slightly too large for the compact listpack encoding.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::KeyType;
use cachewright_servers::names::{HASH_MAX_ZIPLIST_ENTRIES, ZSET_MAX_ZIPLIST_ENTRIES};

use super::rule;
use crate::MeasuredNode;

rule!("outgrown-encoding", group: Tuning, level: Hint, category: "memory");

/// Size relative to the largest compact key. Larger keys would not fit a doubled limit either.
const OUTGROWN_SIZE_RATIO: std::ops::Range<f64> = 2.0..16.0;
/// The least memory that an element takes in a hash table. A smaller key has few elements, and lost the encoding
/// because one of them is long.
const MIN_BYTES_PER_ELEMENT: f64 = 16.0;
const MIN_KEYS: usize = 10;
/// With more compact keys than this for each outgrown key, the outgrown keys are outliers and are not reported.
const MAX_COMPACT_PER_OUTGROWN: usize = 20;
/// Listpacks are searched linearly, so higher limits cost CPU time.
const MAX_LIMIT_TO_DOUBLE: u32 = 512;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    check_type(node, KeyType::Hash, "hashes", HASH_MAX_ZIPLIST_ENTRIES)
        .or_else(|| check_type(node, KeyType::Zset, "sorted sets", ZSET_MAX_ZIPLIST_ENTRIES))
}

fn check_type(
    node: &MeasuredNode<'_>,
    key_type: KeyType,
    plural: &str,
    ziplist_setting: &str,
) -> Option<Diagnostic> {
    let compact = sampled_sizes(node, key_type, ["listpack", "ziplist"]);
    let largest_compact = compact.iter().copied().reduce(f64::max)?;
    // Redis 7.0 renamed the settings from `ziplist` to `listpack`.
    let settings = [ziplist_setting.replace("ziplist", "listpack"), ziplist_setting.to_owned()];
    let (setting, limit) =
        settings.iter().find_map(|name| Some((name, node.config()?.number_as::<u32>(name)?)))?;

    let outgrown = sampled_sizes(node, key_type, ["hashtable", "skiplist"])
        .into_iter()
        .filter(|bytes| OUTGROWN_SIZE_RATIO.contains(&(bytes / largest_compact)))
        .filter(|bytes| *bytes >= MIN_BYTES_PER_ELEMENT * f64::from(limit))
        .count();
    let are_outliers = compact.len() > MAX_COMPACT_PER_OUTGROWN * outgrown;
    if outgrown < MIN_KEYS || are_outliers || limit > MAX_LIMIT_TO_DOUBLE {
        return None;
    }

    let title = format!(
        "{outgrown} sampled {plural} have just outgrown the compact encoding and take at least twice the memory; \
         {} more are still compact, and may outgrow it too",
        compact.len()
    );
    let help = format!("if they have more than {limit} elements, raise the limit");
    Some(node.diagnostic_at_setting(RULE, setting, title).suggest(help, setting, i128::from(2 * limit)))
}

/// The sizes in bytes of the sampled keys that have this type and one of these encodings.
fn sampled_sizes(node: &MeasuredNode<'_>, key_type: KeyType, encodings: [&str; 2]) -> Vec<f64> {
    let keys = node.sampled_keys().iter();
    keys.filter(|key| key.key_type == key_type && encodings.contains(&key.encoding.as_str()))
        .map(|key| key.bytes)
        .collect()
}
