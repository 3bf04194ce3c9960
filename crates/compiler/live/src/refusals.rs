//! Finds out from INFO and the settings why a server refuses writes.

use cachewright_servers::names::{DIR, MAXMEMORY, MIN_REPLICAS_TO_WRITE, STOP_WRITES_ON_BGSAVE_ERROR};

use crate::{Observed, ServerState};

/// Why a server refuses writes now. Each entry has the error code (such as `OOM`), the reason, and what to do.
pub fn refused_writes(reported: &ServerState) -> Vec<(&'static str, String, String)> {
    // Replicas always accept writes from their primary.
    if reported.observed.is_primary() { refused_writes_once_promoted(reported) } else { Vec::new() }
}

/// Like [`refused_writes`], for a replica if it were promoted now. It does not predict whether the new primary would
/// have enough replicas for `min-replicas-to-write`.
pub fn refused_writes_once_promoted(reported: &ServerState) -> Vec<(&'static str, String, String)> {
    let observed = &reported.observed;
    let config = &reported.config;
    let dir = config.text(DIR).map_or_else(|| "its data directory".to_owned(), |dir| format!("`{dir}`"));
    let disk_advice = || format!("check its log, and whether {dir} has free space and is writable");
    let mut errors = Vec::new();

    let stops_writes =
        config.boolean(STOP_WRITES_ON_BGSAVE_ERROR) == Some(true) && config.saves_snapshots() == Some(true);
    if stops_writes && observed.persistence.has_failed_snapshot {
        let fix = format!("{}; writes are accepted again after a successful `BGSAVE`", disk_advice());
        errors.push(("MISCONF", "its last snapshot failed".to_owned(), fix));
    }
    if observed.persistence.is_aof_enabled && observed.persistence.has_failed_aof_write {
        errors.push(("MISCONF", "it cannot write its append-only file".to_owned(), disk_advice()));
    }

    if let Some(linked) = observed.counters.integer("min_slaves_good_slaves")
        && let Some(wanted) = config.number_as(MIN_REPLICAS_TO_WRITE)
        && linked < wanted
        && observed.is_primary()
    {
        let reason = format!("`min-replicas-to-write` is {wanted}, and {linked} replicas are linked");
        let fix =
            "bring the missing replicas back; if they were removed on purpose, lower `min-replicas-to-write`";
        errors.push(("NOREPLICAS", reason, fix.to_owned()));
    }

    if is_full(observed) && !can_make_room(observed) {
        let reason = match observed.eviction_policy.as_deref() {
            None | Some("noeviction") => {
                "its data fills `maxmemory`, and `maxmemory-policy` is noeviction".to_owned()
            }
            Some(policy) => format!("memory is full, and {policy} finds nothing to evict"),
        };
        errors.push(("OOM", reason, out_of_memory_advice(observed).to_owned()));
    }
    errors
}

/// What to do about a server whose policy cannot free memory. More memory alone does not end the cause.
pub fn out_of_memory_advice(observed: &Observed) -> &'static str {
    match observed.eviction_policy.as_deref() {
        Some(policy) if policy.starts_with("volatile") => {
            "this policy only evicts keys with a TTL: give the keys one or, if all of them can be computed again, use \
             `allkeys-lru`. A higher `maxmemory` only delays the error"
        }
        Some(policy) if policy.starts_with("allkeys") => "raise `maxmemory` if the host has the memory",
        _ => {
            "raise `maxmemory` if the host has the memory, and check which keys grow. Delete those that are no longer \
             needed or, if all keys can be computed again, use `allkeys-lru`"
        }
    }
}

/// Whether its policy has keys to evict, and an empty server would fit into `maxmemory`. True if that is not known.
fn can_make_room(observed: &Observed) -> bool {
    let counters = &observed.counters;
    if counters.integer("used_memory_startup") > counters.integer(MAXMEMORY) {
        return false;
    }
    match observed.eviction_policy.as_deref() {
        None => true,
        Some("noeviction") => false,
        Some(policy) if policy.starts_with("volatile") => {
            counters.databases.values().any(|database| database.expiring_keys != Some(0))
        }
        Some(_) => !counters.databases.is_empty(),
    }
}

/// Whether the memory is full, calculated as the server does before a write (`getMaxmemoryState` in evict.c).
fn is_full(observed: &Observed) -> bool {
    let counters = &observed.counters;
    let Some(limit @ 1..) = counters.integer(MAXMEMORY) else { return false };
    let Some(used) = counters.integer("used_memory") else { return false };
    let Some(not_counted) = counters.integer("mem_not_counted_for_evict") else { return false };
    used.saturating_sub(not_counted) > limit
}
