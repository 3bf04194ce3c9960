//! Adapts pins to a spec whose hosts or shards have changed.

use cachewright_diagnostic::Spanned;

use super::slots::SLOT_COUNT;
use crate::spec::{DeploymentSpec, PinRole, PinSpec};
use crate::{SlotRange, Slots};

/// Adapts the pins of a cluster to its hosts and shards, and moves as little as possible: nodes stay where they are,
/// and slots move only if a shard was added or removed. New shards and nodes get their pins when they are placed.
pub fn repin(spec: &mut DeploymentSpec) {
    let (Some(hosts), Some(count)) = (&spec.hosts, &spec.shards) else { return };
    let Ok(count @ 1..=super::MAX_SHARDS) = u16::try_from(count.value) else { return };
    let count = usize::from(count);
    let shard_of = |pin: &PinSpec| Some(usize::try_from(pin.shard.as_ref()?.value).ok()?.wrapping_sub(1));
    let mut slots = vec![Slots::default(); count];
    for (_, pin) in spec.pins.iter() {
        let Some(text) = &pin.value.slots else { continue };
        // Invalid slots are reported later.
        let Ok(pinned) = text.value.parse() else { return };
        if let Some(slots) = shard_of(&pin.value).and_then(|shard| slots.get_mut(shard)) {
            *slots = pinned;
        }
    }
    if slots.iter().all(|slots| slots.0.is_empty()) {
        return;
    }
    spec.pins.retain(|pin| {
        let is_listed = |name: &Spanned<String>| hosts.value.iter().any(|host| host.value == name.value);
        pin.host.as_ref().is_none_or(is_listed) && shard_of(pin).is_none_or(|shard| shard < count)
    });
    if slots.iter().any(|slots| slots.0.is_empty()) || !Slots::uncovered(slots.iter()).0.is_empty() {
        slots = rebalance_slots(&slots);
    }
    for (shard, slots) in slots.iter().enumerate() {
        let mut pins: Vec<&mut Spanned<PinSpec>> =
            spec.pins.iter_mut().filter(|pin| shard_of(&pin.value) == Some(shard)).collect();
        let is_primary = |pin: &&mut Spanned<PinSpec>| {
            pin.value.role.as_ref().is_some_and(|role| role.value == PinRole::Primary)
        };
        // A replica becomes primary if its primary's host is gone.
        let first = pins.iter().position(is_primary).unwrap_or(0);
        if let Some(pin) = pins.get_mut(first) {
            let span = pin.span;
            pin.value.role = Some(Spanned::new(PinRole::Primary, span));
            pin.value.slots = Some(Spanned::new(slots.to_string(), span));
        }
    }
}

/// Splits the slots into shares whose sizes differ by at most one. Each shard keeps as many as possible.
fn rebalance_slots(slots: &[Slots]) -> Vec<Slots> {
    let total = usize::from(SLOT_COUNT);
    let mut order: Vec<usize> = (0..slots.len()).collect();
    order.sort_by_key(|shard| std::cmp::Reverse(slots[*shard].count()));
    let mut shares = vec![0; slots.len()];
    for (rank, shard) in order.into_iter().enumerate() {
        shares[shard] = total / slots.len() + usize::from(rank < total % slots.len());
    }
    let mut kept: Vec<Slots> =
        slots.iter().zip(&shares).map(|(slots, share)| slots.split(*share).0).collect();
    let mut free = Slots::uncovered(kept.iter());
    for (slots, share) in kept.iter_mut().zip(shares) {
        let (more, rest) = free.split(share - usize::from(slots.count()));
        let mut ranges: Vec<SlotRange> = slots.0.iter().chain(&more.0).copied().collect();
        ranges.sort_unstable();
        (*slots, free) = (Slots::from_sorted_ranges(ranges.into_iter()), rest);
    }
    kept
}
