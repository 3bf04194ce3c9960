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
    let Ok(count @ 1..=super::request::MAX_SHARDS) = u16::try_from(count.value) else { return };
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

    let mut expected = Vec::new();
    for (shard, slots) in slots.iter().enumerate() {
        let primary = choose_primary(spec, shard, &mut expected);
        let mut pins: Vec<&mut Spanned<PinSpec>> =
            spec.pins.iter_mut().filter(|pin| shard_index(&pin.value) == Some(shard)).collect();
        // A replica holds the slots for a primary that has yet to be placed.
        if let Some(pin) = pins.get_mut(primary.unwrap_or(0)) {
            let span = pin.span;
            if primary.is_some() {
                pin.value.role = Some(Spanned::new(PinRole::Primary, span));
            }
            pin.value.slots = slots.as_ref().map(|slots| Spanned::new(slots.to_string(), span));
        }
    }
}

/// The position of a shard's primary among the pins of that shard. `None` if a new node is to be the primary.
///
/// If the primary's host is gone, the role goes to the host with the fewest primaries. A new node wins a tie with a
/// replica, because its placement also considers zones. `expected` collects the likely hosts of such new primaries.
fn choose_primary(spec: &DeploymentSpec, shard: usize, expected: &mut Vec<String>) -> Option<usize> {
    let all: Vec<&PinSpec> = spec.pins.iter().map(|(_, pin)| &pin.value).collect();
    let own: Vec<&PinSpec> = all.iter().copied().filter(|pin| shard_index(pin) == Some(shard)).collect();
    if let Some(primary) = own.iter().position(|pin| is_primary(pin)) {
        return Some(primary);
    }
    let mut candidates = Vec::new();
    for entry in spec.hosts.as_ref()?.iter() {
        let entry = HostEntry::parse(entry);
        let is_here = |pin: &PinSpec| pin.host.as_ref().is_some_and(|host| host.value == entry.name());
        let primaries = all.iter().filter(|pin| is_here(pin) && is_primary(pin)).count();
        let coming = expected.iter().filter(|host| **host == entry.name()).count();
        candidates.push((
            primaries + coming,
            own.iter().position(|pin| is_here(pin)),
            String::from(entry.name()),
        ));
    }
    // `None` sorts first.
    let (_, replica, host) = candidates.into_iter().min()?;
    if replica.is_none() {
        expected.push(host);
    }
    replica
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
