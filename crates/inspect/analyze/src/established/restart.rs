//! What a restart of a set's primaries would keep. Their replicas copy whatever they come back with.

use cachewright_diagnostic::pluralize;
use cachewright_servers::names::{APPENDFSYNC, MEMORY_FILE, PRELOAD_FILE, SHUTDOWN_ON_SIGTERM};

use crate::{MeasuredNode, MeasuredSet};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Durability {
    pub(crate) kept: Kept,
    pub(crate) reason: String,
}

/// From best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Kept {
    /// All writes that have reached the append-only file, also if the process is killed.
    Everything,
    /// All writes after a clean stop, and the last snapshot after a crash.
    Snapshot,
    Unknown,
    /// No recent writes. It may load an old file.
    Nothing,
}

/// The answer for the primary that would keep the least.
pub(super) fn answer(set: &MeasuredSet<'_>) -> Durability {
    let primaries =
        if set.outside_primary().is_some() { set.nodes.iter().collect() } else { set.primaries() };
    let answers: Vec<Durability> = primaries.iter().map(|primary| primary_durability(primary)).collect();
    // `max_by_key` returns the last maximum, so `rev` selects the first.
    let Some((primary, worst)) = primaries.iter().zip(&answers).rev().max_by_key(|(_, answer)| answer.kept)
    else {
        return durability(Kept::Unknown, "no primary could be checked");
    };
    // These answers only differ in their numbers of unsaved changes, so add those up.
    if answers.iter().all(|answer| answer.kept == worst.kept)
        && worst.kept == Kept::Snapshot
        && !primary.is_memcached()
    {
        return snapshot(primaries.iter().map(|primary| unsaved_changes(primary)).sum());
    }
    if answers.iter().all(|answer| answer == worst) {
        return worst.clone();
    }
    durability(worst.kept, format!("on {}, {}", primary.full_name(), worst.reason))
}

/// What one primary keeps. For Redis and Valkey, the append-only file decides if it is on, and otherwise the snapshots.
fn primary_durability(primary: &MeasuredNode<'_>) -> Durability {
    let (Ok(config), Some(observed)) = (primary.last_reading.state.config(), primary.observed()) else {
        return durability(Kept::Unknown, "the server could not be checked");
    };
    if primary.is_memcached() {
        return match config.text(MEMORY_FILE) {
            Some(_) => durability(
                Kept::Snapshot,
                "`memory-file` keeps the items after a stop with SIGUSR1, which the rendered systemd unit sends",
            ),
            None if config.hidden_reason().is_some() => {
                durability(Kept::Nothing, "memcached saves no items, unless it has a `memory-file`")
            }
            None => durability(Kept::Nothing, "memcached does not save its items"),
        };
    }
    if primary.is_managed() {
        return durability(Kept::Unknown, "the managed service handles persistence");
    }
    if config.text(PRELOAD_FILE).is_some() {
        return durability(Kept::Nothing, "`preload-file` replaces what the server has saved");
    }

    let persistence = observed.persistence;
    if persistence.is_aof_enabled {
        if persistence.has_failed_aof_write || persistence.has_failed_aof_rewrite {
            return durability(Kept::Unknown, "the append-only file could not be written");
        }
        // The first rewrite creates the file. A later one is routine, and starts from the size of the one before.
        if persistence.is_rewriting_aof && primary.info_number("aof_base_size") <= Some(0.0) {
            return durability(
                Kept::Unknown,
                "the append-only file is being rewritten, and may not exist yet",
            );
        }
        let loss = match config.enum_value(APPENDFSYNC) {
            Some("always") => "",
            // While the disk is busy with the last fsync, the server puts off the next write, too.
            Some("everysec") => "; a crash can lose a second or two",
            _ => "; a power failure loses what the kernel has not written yet",
        };
        return durability(Kept::Everything, format!("if the config file also has `appendonly yes`{loss}"));
    }

    if config.saves_snapshots().is_none() {
        return durability(Kept::Unknown, "the settings could not be read");
    }
    if config.saves_data() || config.has_flag(SHUTDOWN_ON_SIGTERM, "save") {
        if persistence.has_failed_snapshot {
            return durability(Kept::Unknown, "the last snapshot failed");
        }
        return snapshot(unsaved_changes(primary));
    }
    // It has `save` points, but does not save when it stops.
    if config.saves_snapshots() == Some(true) {
        return durability(
            Kept::Nothing,
            "with `shutdown-on-sigterm nosave`, only the last snapshot is left",
        );
    }
    let has_replicas = primary.online_replicas().next().is_some();
    let replica_warning =
        if has_replicas { "; unless a failover comes first, its replicas are emptied too" } else { "" };
    durability(Kept::Nothing, format!("there is no append-only file, and no `save` point{replica_warning}"))
}

fn unsaved_changes(primary: &MeasuredNode<'_>) -> u64 {
    primary
        .observed()
        .and_then(|observed| observed.counters.integer("rdb_changes_since_last_save"))
        .unwrap_or(0)
}

fn snapshot(unsaved: u64) -> Durability {
    let changes = pluralize(usize::try_from(unsaved).unwrap_or(usize::MAX), "change");
    durability(Kept::Snapshot, format!("a clean stop saves everything; a crash now would lose {changes}"))
}

fn durability(kept: Kept, reason: impl Into<String>) -> Durability {
    Durability { kept, reason: reason.into() }
}
