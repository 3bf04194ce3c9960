//! Adapts pins to a spec whose hosts or shards have changed.

use cachewright_diagnostic::Spanned;

use crate::Slots;
use crate::spec::{DeploymentSpec, HostEntry, PinRole, PinSpec};

/// Adapts the pins of a cluster to its hosts and shards, and moves as little as possible: nodes stay where they are.
/// New shards and nodes get their pins when they are placed.
///
/// Pinned slots stay, unless a shard was added or removed and they no longer fit. Then all are released, and `apply`
/// moves as few as it must.
pub fn repin(spec: &mut DeploymentSpec) {
    let (Some(hosts), Some(count)) = (&spec.hosts, &spec.shards) else { return };
    let Ok(count @ 1..=super::MAX_SHARDS) = u16::try_from(count.value) else { return };
    let count = usize::from(count);
    // Invalid slots are reported later.
    let Some(mut slots) = pinned_slots_by_shard(spec, count) else { return };

    // Drop the pins whose host or shard is gone.
    spec.pins.retain(|pin| {
        let has_host = hosts.iter().any(|entry| fits(pin, HostEntry::parse(entry)));
        has_host && shard_index(pin).is_none_or(|shard| shard < count)
    });

    // The pinned slots still fit if free slots exist exactly when there are shards without pinned slots to take them.
    let has_free_slots = !Slots::uncovered(slots.iter().flatten()).0.is_empty();
    if has_free_slots != slots.contains(&None) {
        slots.fill(None);
    }

    for (shard, slots) in slots.iter().enumerate() {
        let mut pins: Vec<&mut Spanned<PinSpec>> =
            spec.pins.iter_mut().filter(|pin| shard_index(&pin.value) == Some(shard)).collect();
        // A replica becomes primary if its primary's host is gone.
        let primary = pins.iter().position(|pin| is_primary(&pin.value)).unwrap_or(0);
        if let Some(pin) = pins.get_mut(primary) {
            let span = pin.span;
            pin.value.role = Some(Spanned::new(PinRole::Primary, span));
            pin.value.slots = slots.as_ref().map(|slots| Spanned::new(slots.to_string(), span));
        }
    }
}

/// Whether a pin may be for this entry of `hosts`. An invalid key of the pin fits any entry, and is reported later.
fn fits(pin: &PinSpec, entry: HostEntry<'_>) -> bool {
    pin.host.as_ref().is_none_or(|host| host.value == entry.name())
        && pin.port.zip(entry.port).is_none_or(|(pinned, listed)| pinned.value.0 == listed)
}

/// The pinned slots of each of the first `count` shards. `None` if any pin has invalid slots.
fn pinned_slots_by_shard(spec: &DeploymentSpec, count: usize) -> Option<Vec<Option<Slots>>> {
    let mut by_shard = vec![None; count];
    for (_, pin) in spec.pins.iter() {
        let Some(text) = &pin.value.slots else { continue };
        let pinned: Slots = text.value.parse().ok()?;
        if let Some(slots) = shard_index(&pin.value).and_then(|shard| by_shard.get_mut(shard)) {
            *slots = Some(pinned);
        }
    }
    Some(by_shard)
}

/// The shard of a pin, counted from 0. The invalid `shard = 0` wraps around to an index that no shard has.
fn shard_index(pin: &PinSpec) -> Option<usize> {
    let number = usize::try_from(pin.shard.as_ref()?.value).ok()?;
    Some(number.wrapping_sub(1))
}

fn is_primary(pin: &PinSpec) -> bool {
    pin.role.as_ref().is_some_and(|role| role.value == PinRole::Primary)
}
