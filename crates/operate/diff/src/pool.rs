//! Changes to the list of servers in a memcached pool, from which clients choose one for each key.

use std::collections::BTreeSet;

use cachewright_change::memcached::{PoolChange, is_one_cache_per_host};
use cachewright_change::{Change, ChangeClass, ComparedValue, Hazard, Risk, Subject};
use cachewright_diagnostic::pluralize;
use cachewright_model::{Deployment, Model};

const BY_POSITION: &str =
    "clients that choose a server by its place in the list, as with modulo or jump hashing";

pub(super) fn change(old: (&Model, &Deployment), new: (&Model, &Deployment)) -> Option<Change> {
    let (old_model, old_pool) = old;
    let (new_model, new_pool) = new;
    if is_one_cache_per_host(old_model, old_pool) && is_one_cache_per_host(new_model, new_pool) {
        return None;
    }
    let before = addresses(old);
    let after = addresses(new);
    let known: BTreeSet<_> = before.iter().collect();
    let kept = after.iter().filter(|address| known.contains(address)).count();
    let counts = PoolChange { kept, added: after.len() - kept, removed: before.len().saturating_sub(kept) };
    let in_place = before.iter().zip(&after).filter(|(old, new)| old == new).count();
    let shifted = pluralize(kept - in_place, "server");

    let (difference, hazard) = match counts.hazard() {
        Some(mut hazard) => {
            if counts.added > 0 && in_place < kept {
                hazard.warning = format!(
                    "{}. The list also shifts {shifted}, which costs more keys for {BY_POSITION}",
                    hazard.warning
                );
            }
            (if before.len() == after.len() { ", at other addresses" } else { "" }, hazard)
        }
        None if in_place < kept => {
            let warning = format!(
                "the list shifts {shifted}. With the new order, their keys are misses for {BY_POSITION}"
            );
            (", in another order", Hazard::new([Risk::Eviction], warning))
        }
        None => return None,
    };
    let live = ComparedValue::Text(pluralize(before.len(), "server"));
    let wanted = ComparedValue::Text(pluralize(after.len(), "server") + difference);
    Some(Change::new(Subject::Topology, ChangeClass::Changed, wanted, live).risky(hazard))
}

/// In the order of the spec.
fn addresses<'m>((model, pool): (&'m Model, &Deployment)) -> Vec<(&'m str, u16)> {
    pool.nodes.iter().map(|node| (model.host(node.host).address.value.as_str(), node.port)).collect()
}
