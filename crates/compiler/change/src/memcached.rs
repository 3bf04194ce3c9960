//! What changes do to the items of a pool of memcached servers.

use std::collections::BTreeSet;

use cachewright_model::access::Reachability;
use cachewright_model::{AnyNode, Deployment, Model, ServerConfig};
use cachewright_servers::names::{
    DISABLE_CAS, ENABLE_SASL, EXT_PATH, MAX_ITEM_SIZE, MEMORY_FILE, MEMORY_LIMIT, NO_CHUNKED_ITEMS,
    NO_MODERN, NO_SLAB_REASSIGN, PROTOCOL, SLAB_CHUNK_MAX, SLAB_GROWTH_FACTOR, SLAB_MIN_SIZE, SLAB_REASSIGN,
    SLAB_SIZES,
};

use crate::{Change, Hazard, Risk};

/// If one of these changes, memcached discards its `memory-file` (`_mc_meta_load_cb` in memcached.c; measured on 1.6.38).
const MEMORY_LAYOUT: [&str; 11] = [
    DISABLE_CAS,
    MAX_ITEM_SIZE,
    MEMORY_LIMIT,
    NO_CHUNKED_ITEMS,
    NO_MODERN,
    NO_SLAB_REASSIGN,
    SLAB_CHUNK_MAX,
    SLAB_GROWTH_FACTOR,
    SLAB_MIN_SIZE,
    SLAB_REASSIGN,
    SLAB_SIZES,
];

/// What a restart does to the items of a server.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Items {
    #[default]
    Lost,
    /// In its `memory-file`.
    Kept,
    /// Lost in spite of its `memory-file`, because this setting changes.
    Discarded(&'static str),
}

impl Items {
    /// What happens to the items in the restart that makes these changes.
    pub fn after_restart(node: &AnyNode<'_>, changes: &[Change]) -> Self {
        let is_changed =
            |name: &&str| changes.iter().any(|change| change.is_setting(name) && change.class.is_drift());
        if !has_warm_restarts(node) || is_changed(&MEMORY_FILE) || is_changed(&EXT_PATH) {
            return Items::Lost;
        }
        MEMORY_LAYOUT.into_iter().find(is_changed).map_or(Items::Kept, Items::Discarded)
    }

    /// Only a loss that the spec is meant to prevent is a risk.
    pub fn hazard(self) -> Option<Hazard> {
        let Items::Discarded(setting) = self else { return None };
        let warning =
            format!("memcached comes back empty: it cannot use its `memory-file` with another `{setting}`");
        Some(Hazard::new([Risk::Eviction], warning))
    }
}

/// Whether a node is stopped in a way that keeps its items. With extstore, memcached never loads them again.
pub fn has_warm_restarts(node: &AnyNode<'_>) -> bool {
    node.platform().has_units() && node.option_word(MEMORY_FILE).is_some() && node.setting(EXT_PATH).is_none()
}

/// Whether a running server can be sent commands that change a setting. The binary protocol has none.
pub(crate) fn takes_commands(config: &ServerConfig) -> bool {
    !config.bool_equals(ENABLE_SASL, true)
        && config.text(PROTOCOL).is_none_or(|protocol| protocol != "binary")
}

/// Whether each server is the only one that the clients on its host can reach. They then have no list to choose from, so
/// the servers are not a pool.
pub fn is_one_cache_per_host(model: &Model, deployment: &Deployment) -> bool {
    let mut hosts = BTreeSet::new();
    deployment.servers().all(|server| {
        let host = model.host(server.host());
        let is_local = !host.is_loopback() && server.memcached_reachability(host) == Some(Reachability::Host);
        is_local && hosts.insert(server.host())
    })
}

/// The numbers of servers in a change to a pool.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PoolChange {
    pub kept: usize,
    pub added: usize,
    pub removed: usize,
}

impl PoolChange {
    /// The risk that keys map to another server: the servers share nothing, so clients choose one for each key from
    /// their list. `None` if that list stays the same.
    pub fn hazard(self) -> Option<Hazard> {
        let before = self.kept + self.removed;
        let after = self.kept + self.added;
        if before == 0 || after == 0 || self.added + self.removed == 0 {
            return None;
        }
        // The rounded share of keys that move, if `kept` of `choices` equally likely outcomes leave a key in place.
        let moved_percent = |choices: usize| (100 * (choices - self.kept) + choices / 2) / choices;
        // A key stays if a kept server is its first choice among the old and the new ones together.
        let consistent = moved_percent(before + self.added);
        // A key stays if both divisions leave the same remainder. At best, the kept servers keep their places in the list.
        let least_common_multiple =
            (1..=after).map(|count| count * before).find(|multiple| multiple % after == 0)?;
        let modulo = moved_percent(least_common_multiple);
        let warning = format!(
            "clients need the new list of servers. With that list, some keys map to another server and become cache \
             misses: about {consistent}% with consistent hashing, and {modulo}% or more with modulo hashing"
        );
        Some(Hazard::new([Risk::Eviction], warning))
    }
}

#[cfg(test)]
mod tests {
    use super::PoolChange;

    #[test]
    fn names_the_share_of_keys_that_move() {
        // The shares with consistent hashing and with modulo hashing, for the servers that are kept, added and
        // removed.
        let percents = |kept, added, removed| {
            let warning = PoolChange { kept, added, removed }.hazard()?.warning;
            Some(warning.split(' ').filter(|word| word.ends_with('%')).collect::<Vec<_>>().join(" "))
        };
        assert_eq!(percents(2, 1, 0).unwrap(), "33% 67%");
        assert_eq!(percents(2, 0, 2).unwrap(), "50% 50%");
        assert_eq!(percents(3, 1, 1).unwrap(), "40% 25%");
        assert_eq!(percents(0, 2, 2).unwrap(), "100% 100%");
        assert_eq!([percents(2, 0, 0), percents(0, 2, 0), percents(0, 0, 2)], [None, None, None]);
    }
}
