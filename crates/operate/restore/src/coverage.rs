//! Finds the shards that are missing from a set of files.
//!
//! A snapshot does not say which slots its server had. But the names of keys spread evenly over all slots, so a wide
//! range without any key belongs to a shard whose file was left out.

use cachewright_model::{SLOT_COUNT, Slots};

/// How many slots with keys a range must be expected to have before their absence counts. For random names, 20 would
/// do. Names with a counter spread less evenly: see the test.
const MIN_EXPECTED_SLOTS: usize = 128;

/// For each slot, whether it has a key.
pub(crate) struct SeenSlots(Vec<bool>);

impl Default for SeenSlots {
    fn default() -> Self {
        SeenSlots(vec![false; SLOT_COUNT.into()])
    }
}

impl SeenSlots {
    pub(crate) fn add(&mut self, slot: u16) {
        self.0[usize::from(slot)] = true;
    }

    pub(crate) fn extend(&mut self, other: &SeenSlots) {
        for (own, other) in self.0.iter_mut().zip(&other.0) {
            *own |= other;
        }
    }

    pub(crate) fn are_disjoint<'a>(all: impl Iterator<Item = &'a SeenSlots>) -> bool {
        let mut seen = SeenSlots::default();
        for slots in all {
            if seen.0.iter().zip(&slots.0).any(|(own, other)| *own && *other) {
                return false;
            }
            seen.extend(slots);
        }
        true
    }

    /// The ranges without keys that are too wide to be chance. With few keys there are none.
    pub(crate) fn gaps(&self) -> Slots {
        let empty: Slots = (0..SLOT_COUNT).filter(|slot| !self.0[usize::from(*slot)]).collect();
        let seen = self.0.iter().filter(|is_seen| **is_seen).count();
        let mut gaps = Vec::new();
        for range in empty.0 {
            let width = usize::from(range.last - range.first) + 1;
            if seen * width >= MIN_EXPECTED_SLOTS * usize::from(SLOT_COUNT) {
                gaps.push(range);
            }
        }
        Slots(gaps)
    }
}

#[cfg(test)]
mod tests {
    use cachewright_live::key_slot;

    use super::*;

    fn gaps(slots: impl Iterator<Item = u16>) -> String {
        let mut seen = SeenSlots::default();
        slots.for_each(|slot| seen.add(slot));
        seen.gaps().to_string()
    }

    #[test]
    fn names_with_a_counter_leave_no_gap() {
        for suffix in (0..24).map(|length| "x".repeat(length)) {
            for count in [10, 100, 256, 1000, 4096, 10_000] {
                let decimal = (0..count).map(|number| format!("user:{number:04}{suffix}"));
                assert_eq!(gaps(decimal.map(|name| key_slot(name.as_bytes()))), "", "{count} {suffix}");
                let hexadecimal = (0..count).map(|number| format!("{number:x}{suffix}"));
                assert_eq!(gaps(hexadecimal.map(|name| key_slot(name.as_bytes()))), "", "{count} {suffix}");
            }
        }
    }

    #[test]
    fn a_missing_shard_is_a_gap() {
        let slots = (0..900).map(|number| key_slot(format!("k{number}").as_bytes()));
        assert!(gaps(slots.filter(|slot| *slot < 10_923)).ends_with("-16383"));
    }
}
