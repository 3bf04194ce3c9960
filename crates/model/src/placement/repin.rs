//! Adapts pins to a spec whose hosts or shards have changed.

use cachewright_diagnostic::Spanned;

use crate::Slots;
use crate::spec::{DeploymentSpec, PinRole, PinSpec};

/// Adapts the pins of a cluster to its hosts and shards, and moves as little as possible: nodes stay where they are.
/// New shards and nodes get their pins when they are placed.
///
/// Pinned slots stay, unless a shard was added or removed and they no longer fit. Then all are released, and `apply`
/// moves as few as it must.
pub fn repin(spec: &mut DeploymentSpec) {
    let (Some(hosts), Some(count)) = (&spec.hosts, &spec.shards) else { return };
    let Ok(count @ 1..=super::MAX_SHARDS) = u16::try_from(count.value) else { return };
    let count = usize::from(count);
    let shard_of = |pin: &PinSpec| Some(usize::try_from(pin.shard.as_ref()?.value).ok()?.wrapping_sub(1));
    let mut slots: Vec<Option<Slots>> = vec![None; count];
    for (_, pin) in spec.pins.iter() {
        let Some(text) = &pin.value.slots else { continue };
        // Invalid slots are reported later.
        let Ok(pinned) = text.value.parse() else { return };
        if let Some(slots) = shard_of(&pin.value).and_then(|shard| slots.get_mut(shard)) {
            *slots = Some(pinned);
        }
    }
    spec.pins.retain(|pin| {
        let is_listed = |name: &Spanned<String>| hosts.value.iter().any(|host| host.value == name.value);
        pin.host.as_ref().is_none_or(is_listed) && shard_of(pin).is_none_or(|shard| shard < count)
    });
    // They fit if slots are left exactly when there are shards to take them.
    let has_free_slots = !Slots::uncovered(slots.iter().flatten()).0.is_empty();
    if has_free_slots != slots.contains(&None) {
        slots.fill(None);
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
            pin.value.slots = slots.as_ref().map(|slots| Spanned::new(slots.to_string(), span));
        }
    }
}
