//! What memcached checks when it has read all its options (`main` in memcached.c, `storage_check_config` in
//! storage.c): conflicts, requirements, and numbers that depend on each other.
//!
//! memcached allocates memory in *slab pages*, and cuts each page into *chunks* of one size. An item that is larger
//! than the largest chunk (`slab_chunk_max`) is stored in several chunks.

use super::atoi::is_number_end;
use super::cnum::strtoll;
use super::memcached::{CHECKS_EXTSTORE_SIZE_SINCE, extstore_file_bytes};
use crate::catalog::memcached::{OptionFacts, option};
use crate::catalog::{ValueUnit, Version, memcached};
use crate::names::{
    ENABLE_SSL, EXT_PAGE_SIZE, EXT_PATH, EXT_WBUF_SIZE, HASHPOWER, HOT_LRU_PCT, LISTEN, LRU_MAINTAINER,
    MAX_ITEM_SIZE, MAX_REQS_PER_EVENT, MEMORY_LIMIT, NAPI_IDS, NO_CHUNKED_ITEMS, NO_MODERN, PORT,
    SLAB_CHUNK_MAX, SLAB_MIN_SIZE, SLAB_SIZES, TEMPORARY_TTL, THREADS, UDP_PORT, WARM_LRU_PCT,
    WORKER_LOGBUF_SIZE,
};

/// The prefix of an address in `listen` that turns TLS off there (`server_sockets`).
pub const NO_TLS_PREFIX: &str = "notls:";

/// The first version that no longer reads `worker_logbuf_size` as `slab_sizes` too.
const LOGBUF_FIXED_SINCE: Version = Version::new(1, 6, 40);

/// A combination of options with which the server does not start.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct OptionConflict {
    /// The options involved, the most likely culprit first. Missing ones have their default.
    pub options: Vec<&'static str>,
    pub message: String,
}

/// The options of one server: names with canonical values.
struct OptionSet<'a> {
    options: &'a [(&'a str, &'a str)],
    version: Version,
}

impl OptionSet<'_> {
    fn has(&self, name: &str) -> bool {
        self.options.iter().any(|(other, _)| *other == name)
    }

    /// Each value of an option, in order.
    fn values(&self, name: &str) -> impl Iterator<Item = &str> {
        self.options.iter().filter(move |(other, _)| *other == name).map(|(_, value)| *value)
    }

    /// The value of an option. If it is repeated, the last one wins.
    fn value(&self, name: &str) -> Option<&str> {
        self.values(name).last()
    }

    fn facts(&self, name: &str) -> Option<&'static OptionFacts> {
        option(name)?.at(self.version)
    }

    /// The value as a number, or the default.
    fn number(&self, name: &str) -> i64 {
        let default = self.facts(name).and_then(|facts| facts.default).unwrap_or("0");
        strtoll(self.value(name).unwrap_or(default).as_bytes(), 10).value
    }

    /// The maximum size of an item in bytes. It defaults to one slab page.
    fn max_item_bytes(&self) -> i64 {
        if self.has(MAX_ITEM_SIZE) { self.number(MAX_ITEM_SIZE) } else { slab_page_bytes() }
    }
}

/// Finds conflicts between options that are valid on their own. Values are canonical
/// ([`validate_option`](super::validate_option)).
pub fn option_conflicts(options: &[(&str, &str)], version: Version) -> Vec<OptionConflict> {
    let set = OptionSet { options, version };
    let mut conflicts = Vec::new();
    check_catalog_constraints(&set, &mut conflicts);
    check_item_size(&set, &mut conflicts);
    check_slab_sizes(&set, &mut conflicts);
    check_extstore(&set, &mut conflicts);
    check_counts(&set, &mut conflicts);
    check_lru(&set, &mut conflicts);
    check_tls(&set, &mut conflicts);
    conflicts
}

/// Checks counts that must not be 0, or that depend on the number of threads.
fn check_counts(set: &OptionSet<'_>, conflicts: &mut Vec<OptionConflict>) {
    if set.number(NAPI_IDS) > set.number(THREADS) {
        conflicts.push(conflict(&[NAPI_IDS, THREADS], "`napi-ids` must not exceed `threads`".to_owned()));
    }
    for name in [MAX_REQS_PER_EVENT, SLAB_MIN_SIZE] {
        if set.number(name) == 0 {
            conflicts.push(conflict(&[name], format!("`{name}` must not be 0")));
        }
    }

    // The hash table has 2^`hashpower` buckets. It must be larger than the table of item locks, which has
    // 2^`item_lock_power` entries and grows with the number of threads.
    let threads = set.number(THREADS).try_into().unwrap_or(1);
    let item_lock_power = memcached::limits().item_lock_power(threads).unwrap_or(0);
    if set.has(HASHPOWER) && set.number(HASHPOWER) <= item_lock_power.into() {
        let message =
            format!("`hashpower` must be higher than {item_lock_power} with this number of `threads`");
        conflicts.push(conflict(&[HASHPOWER, THREADS], message));
    }
}

fn check_lru(set: &OptionSet<'_>, conflicts: &mut Vec<OptionConflict>) {
    let total_percent = set.number(HOT_LRU_PCT) + set.number(WARM_LRU_PCT);
    let max_percent = i64::from(memcached::limits().hot_and_warm_percent);
    if total_percent > max_percent {
        let message = format!(
            "`hot_lru_pct` and `warm_lru_pct` add up to {total_percent}, but must not exceed {max_percent}"
        );
        conflicts.push(conflict(&[HOT_LRU_PCT, WARM_LRU_PCT], message));
    }
    if set.has(TEMPORARY_TTL) && set.has(NO_MODERN) && !set.has(LRU_MAINTAINER) {
        let message =
            "`temporary_ttl` needs the LRU maintainer thread (`lru_maintainer`), which `no_modern` turns off"
                .to_owned();
        conflicts.push(conflict(&[TEMPORARY_TTL, NO_MODERN], message));
    }
}

fn check_tls(set: &OptionSet<'_>, conflicts: &mut Vec<OptionConflict>) {
    if set.has(ENABLE_SSL) && set.value(PORT) == Some("0") {
        conflicts.push(conflict(
            &[ENABLE_SSL, PORT],
            "`enable-ssl` needs a TCP port, so `port` must not be 0".to_owned(),
        ));
    }
    let mut addresses = set.value(LISTEN).unwrap_or_default().split([',', ';']);
    if !set.has(ENABLE_SSL) && addresses.any(|address| address.starts_with(NO_TLS_PREFIX)) {
        let message = format!("`{NO_TLS_PREFIX}` in `listen` needs `enable-ssl`");
        conflicts.push(conflict(&[LISTEN], message));
    }
}

fn conflict(options: &[&'static str], message: String) -> OptionConflict {
    OptionConflict { options: options.to_vec(), message }
}

/// Conflicts, requirements and forced values from the catalog.
fn check_catalog_constraints(set: &OptionSet<'_>, conflicts: &mut Vec<OptionConflict>) {
    for known in memcached::options() {
        if !set.has(known.name) {
            continue;
        }
        let Some(facts) = known.at(set.version) else { continue };
        for other in facts.conflicts {
            // Port 0 turns UDP off, so it conflicts with nothing.
            let is_disabled_udp = [known.name, *other].contains(&UDP_PORT) && set.number(UDP_PORT) == 0;
            // Report each pair once, although both options may list it.
            let is_reported = conflicts
                .iter()
                .any(|earlier| earlier.options.contains(&known.name) && earlier.options.contains(other));
            if set.has(other) && !is_disabled_udp && !is_reported {
                let message = format!("`{}` and `{other}` cannot be used together", known.name);
                conflicts.push(conflict(&[known.name, other], message));
            }
        }
        for other in facts.requires.iter().filter(|other| !set.has(other)) {
            conflicts.push(conflict(&[known.name], format!("`{}` needs `{other}`", known.name)));
        }
        for (other, word) in facts.forces {
            if set.value(other).is_some_and(|value| value != *word) {
                let message = format!("`{}` needs `{other} = \"{word}\"`", known.name);
                conflicts.push(conflict(&[known.name, other], message));
            }
        }
    }
}

/// The size of the largest slab chunk in bytes: `slab_chunk_max`, or the default that memcached chooses.
fn chunk_max(set: &OptionSet<'_>, item_bytes: i64) -> i64 {
    if set.has(SLAB_CHUNK_MAX) {
        let number = set.number(SLAB_CHUNK_MAX);
        // The option is in bytes up to 1.6.23, and in kilobytes after that.
        let is_in_kilobytes = set.facts(SLAB_CHUNK_MAX).is_some_and(|facts| {
            matches!(facts.value, memcached::OptionValue::Strtol(numeric) if numeric.unit == ValueUnit::Kilobytes)
        });
        return if is_in_kilobytes { number * 1024 } else { number };
    }
    // These options make a chunk as large as a page, unless items can be larger than a page.
    let whole_page = set.has(NO_CHUNKED_ITEMS) || set.has(NO_MODERN);
    if whole_page && item_bytes <= slab_page_bytes() { slab_page_bytes() } else { slab_page_bytes() / 2 }
}

/// Checks that `max-item-size` fits the memory limit and the largest chunk. Reports only the first conflict.
fn check_item_size(set: &OptionSet<'_>, conflicts: &mut Vec<OptionConflict>) {
    let item_bytes = set.max_item_bytes();
    let memory = i128::from(set.number(MEMORY_LIMIT)) * 1024 * 1024;
    // A negative number of megabytes becomes a huge one.
    if memory >= 0 && i128::from(item_bytes) > memory / i128::from(memcached::limits().item_share) {
        let message = format!(
            "`max-item-size` ({item_bytes} bytes) must not exceed half of `memory-limit` ({memory} bytes)"
        );
        conflicts.push(conflict(&[MAX_ITEM_SIZE, MEMORY_LIMIT], message));
        return;
    }

    let chunk = chunk_max(set, item_bytes);
    let both: &[&'static str] = &[MAX_ITEM_SIZE, SLAB_CHUNK_MAX];
    if chunk > item_bytes {
        let message =
            format!("`max-item-size` ({item_bytes} bytes) must be at least `slab_chunk_max` ({chunk} bytes)");
        conflicts.push(conflict(both, message));
    } else if chunk == 0 || item_bytes % chunk != 0 {
        let message = format!(
            "`max-item-size` ({item_bytes} bytes) must be a multiple of `slab_chunk_max` ({chunk} bytes)"
        );
        conflicts.push(conflict(both, message));
    } else if slab_page_bytes() % chunk != 0 {
        let message = format!(
            "`slab_chunk_max` ({chunk} bytes) must evenly divide the slab page size of {} bytes",
            slab_page_bytes()
        );
        conflicts.push(conflict(&[SLAB_CHUNK_MAX], message));
    }
}

/// Checks `slab_sizes`: up to 62 sizes between `slab-min-size` and `slab_chunk_max`, each more than 8 bytes larger than the one before.
fn check_slab_sizes(set: &OptionSet<'_>, conflicts: &mut Vec<OptionConflict>) {
    const MIN_GAP: i64 = 8;
    const MAX_SIZES: usize = 62;
    // Before 1.6.40, the `worker_logbuf_size` case in memcached.c falls through to `slab_sizes`, so its value must be a
    // valid list of slab sizes too.
    let fallthrough = if set.version < LOGBUF_FIXED_SINCE { set.value(WORKER_LOGBUF_SIZE) } else { None };
    let Some(text) = set.value(SLAB_SIZES).or(fallthrough) else { return };
    let item_bytes = set.max_item_bytes();
    let min = set.number(SLAB_MIN_SIZE);
    let max = chunk_max(set, item_bytes);

    let is_valid = parse_slab_sizes(text).is_some_and(|sizes| {
        !text.is_empty()
            && sizes.len() <= MAX_SIZES
            && sizes.iter().all(|size| (min..=max).contains(size) && *size > MIN_GAP)
            && sizes.windows(2).all(|pair| pair[1] > pair[0] + MIN_GAP)
    });
    if is_valid {
        return;
    }
    if set.has(SLAB_SIZES) {
        let message = format!(
            "`slab_sizes` must be a list of at most {MAX_SIZES} sizes between {min} and {max} bytes, each more than {MIN_GAP} bytes larger than the one before"
        );
        conflicts.push(conflict(&[SLAB_SIZES], message));
    } else {
        let message = format!(
            "`worker_logbuf_size` must be between {min} and {max}, because memcached before {LOGBUF_FIXED_SINCE} also reads it as `slab_sizes`"
        );
        conflicts.push(conflict(&[WORKER_LOGBUF_SIZE], message));
    }
}

/// Parses sizes that are separated by `-`, such as `64-128-256`. Returns `None` if one of them is not a number.
fn parse_slab_sizes(text: &str) -> Option<Vec<i64>> {
    let mut sizes = Vec::new();
    for part in text.split('-').filter(|part| !part.is_empty()) {
        let number = strtoll(part.as_bytes(), 10);
        if !number.has_digits || !is_number_end(number.rest) {
            return None;
        }
        sizes.push(number.value);
    }
    Some(sizes)
}

/// Checks the sizes of extstore, memcached's storage on disk.
fn check_extstore(set: &OptionSet<'_>, conflicts: &mut Vec<OptionConflict>) {
    if !set.has(EXT_PATH) {
        return;
    }
    let item_bytes = set.max_item_bytes();
    let buffer = set.number(EXT_WBUF_SIZE) * 1024 * 1024;
    if item_bytes > buffer {
        let message =
            format!("`max-item-size` ({item_bytes} bytes) must not exceed `ext_wbuf_size` ({buffer} bytes)");
        conflicts.push(conflict(&[MAX_ITEM_SIZE, EXT_WBUF_SIZE], message));
    }
    let page = u64::try_from(set.number(EXT_PAGE_SIZE)).unwrap_or(0) * 1024 * 1024;
    let has_small_file = set.values(EXT_PATH).any(|file| extstore_file_bytes(file) < page);
    if set.version >= CHECKS_EXTSTORE_SIZE_SINCE && (page == 0 || has_small_file) {
        let message = "each file in `ext_path` needs room for at least one page (`ext_page_size`)".to_owned();
        conflicts.push(conflict(&[EXT_PATH, EXT_PAGE_SIZE], message));
    }
}

/// The size of a slab page (`settings.slab_page_size`).
fn slab_page_bytes() -> i64 {
    i64::from(memcached::limits().page_size)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The most likely culprit of each conflict.
    fn invalid_options(options: &[(&str, &str)], version: &str) -> Vec<&'static str> {
        let conflicts = option_conflicts(options, version.parse().unwrap());
        conflicts.iter().map(|conflict| conflict.options[0]).collect()
    }

    #[test]
    fn each_extstore_file_needs_room_for_a_page() {
        let files = [("ext_path", "/a:8m"), ("ext_path", "/b:1g")];
        assert_eq!(invalid_options(&files, "1.6.38"), ["ext_path"]);
    }

    #[test]
    fn item_sizes_fit_memory_and_chunks() {
        let check = |options: &[(&str, &str)]| invalid_options(options, "1.6.18");
        assert_eq!(check(&[]), [""; 0]);
        assert_eq!(check(&[("max-item-size", "2097152")]), [""; 0]);
        assert_eq!(check(&[("max-item-size", "2097152"), ("memory-limit", "3")]), ["max-item-size"]);
        assert_eq!(check(&[("memory-limit", "1")]), ["max-item-size"]);
        assert_eq!(check(&[("max-item-size", "1024")]), ["max-item-size"]);
        assert_eq!(check(&[("max-item-size", "1100000")]), ["max-item-size"]);
        assert_eq!(check(&[("slab_chunk_max", "16384")]), [""; 0]);
        assert_eq!(invalid_options(&[("slab_chunk_max", "3")], "1.6.38"), ["max-item-size"]);
        assert_eq!(invalid_options(&[("slab_chunk_max", "16")], "1.6.38"), [""; 0]);
    }

    #[test]
    fn each_conflict_is_reported_once() {
        let check = |options: &[(&str, &str)]| invalid_options(options, "1.6.38");
        assert_eq!(check(&[("no_lru_maintainer", ""), ("temporary_ttl", "30")]), ["no_lru_maintainer"]);
        assert_eq!(check(&[("enable-sasl", ""), ("udp-port", "0")]), [""; 0]);
        assert_eq!(check(&[("enable-sasl", ""), ("udp-port", "1")]), ["enable-sasl"]);
        assert_eq!(check(&[("enable-sasl", ""), ("protocol", "ascii")]), ["enable-sasl"]);
        assert_eq!(check(&[("enable-ssl", "")]).len(), 2);
        assert_eq!(check(&[("listen", "10.0.0.1,notls:127.0.0.1:11212")]), ["listen"]);
        assert_eq!(check(&[("hot_lru_pct", "60"), ("warm_lru_pct", "30")]), ["hot_lru_pct"]);
        assert_eq!(check(&[("napi-ids", "5")]), ["napi-ids"]);
    }

    #[test]
    fn slab_sizes_must_ascend() {
        let check = |sizes| invalid_options(&[("slab_sizes", sizes)], "1.6.38").is_empty();
        assert!(check("64-128-256"));
        for bad in ["", "64-64", "64-70", "47", "64-x", "524289"] {
            assert!(!check(bad), "{bad}");
        }
    }
}
