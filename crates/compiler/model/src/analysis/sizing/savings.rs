//! Finds keyspaces that would be much smaller with higher limits for the compact encoding. Servers store a small
//! hash, set or sorted set as one listpack, and change to a much larger hash table above limits such as
//! `hash-max-ziplist-entries`.

use cachewright_servers::names::{
    HASH_MAX_ZIPLIST_ENTRIES, HASH_MAX_ZIPLIST_VALUE, SET_MAX_LISTPACK_ENTRIES, SET_MAX_LISTPACK_VALUE,
    ZSET_MAX_ZIPLIST_ENTRIES, ZSET_MAX_ZIPLIST_VALUE,
};

use super::redis::{Limits, Store};
use super::{Bound, assumptions, bytes_per_entry, known_and_unknown, stores};
use crate::spec::DataType;
use crate::{Deployment, Keyspace, Model};

/// Limits above these are not suggested, because they cost CPU time: each command searches a compact collection from
/// its start, and each write copies it.
const MAX_LIMITS: Limits = Limits { entries: 1024, value: 1024 };
/// For the same reason, nothing is suggested if a key would still be larger than this.
const MAX_COMPACT_BYTES: f64 = 32_768.0;

/// A change of settings that makes a keyspace smaller.
#[derive(Debug)]
pub struct Saving<'m> {
    pub keyspace: &'m Keyspace,
    /// The bytes of all its keys now, and with the change.
    pub before: f64,
    pub after: f64,
    /// The change to the limit on the number of elements, if a key has more.
    pub elements: Option<Raise>,
    /// The change to the limit on the length of an element, if one is longer.
    pub length: Option<Raise>,
}

/// A higher value for one limit of a compact encoding.
#[derive(Debug, Clone, Copy)]
pub struct Raise {
    /// An alias of the setting.
    pub setting: &'static str,
    /// What the keyspace needs.
    pub needed: u64,
    /// The value to set.
    pub limit: u64,
}

/// What higher limits would save, for each keyspace of a deployment that exceeds them. The caller decides whether a
/// saving is large enough to report.
pub fn savings<'m>(model: &'m Model, deployment: &'m Deployment) -> Vec<Saving<'m>> {
    // The store for the low bound is enough: the two only differ in their allocator.
    let Some([store, _]) = stores(model, deployment) else { return Vec::new() };
    let (known, _) = known_and_unknown(model, &deployment.name);
    known.into_iter().filter_map(|keyspace| saving(&store, keyspace)).collect()
}

/// Raises the limits on a copy of `store` until the largest keys are compact, and compares the memory.
fn saving<'m>(store: &Store, keyspace: &'m Keyspace) -> Option<Saving<'m>> {
    // Several shapes mean that the spec does not declare the elements, so the needed limits are unknown. The high
    // bound makes the limits cover the longest elements.
    let [shape] = &assumptions::shapes(keyspace, 1, Bound::High, keyspace.is_cached())[..] else {
        return None;
    };
    let mut raised = store.clone();
    let (limits, [entries_setting, value_setting]) = match shape.data_type {
        DataType::Hash => (&mut raised.hash, [HASH_MAX_ZIPLIST_ENTRIES, HASH_MAX_ZIPLIST_VALUE]),
        DataType::Zset | DataType::Geo => {
            (&mut raised.zset, [ZSET_MAX_ZIPLIST_ENTRIES, ZSET_MAX_ZIPLIST_VALUE])
        }
        // A set of numbers is an intset, which has another limit.
        DataType::Set if !shape.is_numeric => {
            (&mut raised.set, [SET_MAX_LISTPACK_ENTRIES, SET_MAX_LISTPACK_VALUE])
        }
        _ => return None,
    };

    // The generated client adds a field with a header to each hash, and that field must fit too.
    let most_elements = shape.elements.largest() + u64::from(shape.header_size.is_some());
    let longest =
        shape.element_size.largest().max(shape.field_size.largest()).max(shape.header_size.unwrap_or(0));
    let elements = raise(entries_setting, &mut limits.entries, most_elements, MAX_LIMITS.entries);
    let length = raise(value_setting, &mut limits.value, longest, MAX_LIMITS.value);
    if elements.is_none() && length.is_none() {
        return None;
    }

    let before = bytes_per_entry(store, keyspace, Bound::Low);
    let after = bytes_per_entry(&raised, keyspace, Bound::Low);
    let entries = keyspace.entries() as f64;
    let saving = Saving { keyspace, before: before * entries, after: after * entries, elements, length };
    (after <= MAX_COMPACT_BYTES).then_some(saving)
}

/// Raises `limit` to the next power of two that covers `needed`. `None` if it already does, or if `needed` is above `max`.
fn raise(setting: &'static str, limit: &mut u64, needed: u64, max: u64) -> Option<Raise> {
    if needed <= *limit || needed > max {
        return None;
    }
    *limit = needed.next_power_of_two();
    Some(Raise { setting, needed, limit: *limit })
}
