//! Hash slots: parsing of ranges such as `0-5460`, set operations, and the slots that each shard of a new cluster gets.

use std::str::FromStr;

use cachewright_diagnostic::Spanned;

use super::{AssignedNode, PlacementProblem};
use crate::{SlotRange, Slots};

/// `CLUSTER_SLOTS` in cluster.h.
pub const SLOT_COUNT: u16 = 16_384;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct InvalidSlots {
    /// The invalid part of the text.
    pub range: std::ops::Range<usize>,
    pub reason: &'static str,
}

impl FromStr for Slots {
    type Err = InvalidSlots;

    /// Reads `0-5460`, `0-100,200-300` or `7`: slots 0 to 16383, in any order, with optional spaces, each slot once.
    fn from_str(text: &str) -> Result<Self, InvalidSlots> {
        let mut ranges = Vec::new();
        let mut start = 0;
        for part in text.split(',') {
            let invalid = |reason| InvalidSlots { range: start..start + part.len(), reason };
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            let (Some(first), Some(last)) = (parse_slot(first), parse_slot(last)) else {
                return Err(invalid("slots are numbers from 0 to 16383, such as `0-5460` or `0-99,200`"));
            };
            if first > last {
                return Err(invalid("a range must begin with the smaller number"));
            }
            ranges.push((SlotRange { first, last }, start..start + part.len()));
            start += part.len() + 1;
        }
        ranges.sort_by_key(|(range, _)| *range);
        for ((previous, _), (range, position)) in ranges.iter().zip(ranges.iter().skip(1)) {
            if range.first <= previous.last {
                return Err(InvalidSlots { range: position.clone(), reason: "this slot is already listed" });
            }
        }
        Ok(Slots::from_sorted_ranges(ranges.into_iter().map(|(range, _)| range)))
    }
}

fn parse_slot(text: &str) -> Option<u16> {
    let text = text.trim();
    let only_digits = text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|slot| only_digits && *slot < SLOT_COUNT)
}

impl Slots {
    /// Merges adjacent ranges. The input must be sorted and must not overlap.
    pub(super) fn from_sorted_ranges(ranges: impl Iterator<Item = SlotRange>) -> Self {
        let mut joined: Vec<SlotRange> = Vec::new();
        for range in ranges {
            match joined.last_mut() {
                Some(last) if last.last + 1 == range.first => last.last = range.last,
                _ => joined.push(range),
            }
        }
        Slots(joined)
    }

    /// All slots for which `keep` holds.
    pub fn from_fn(keep: impl Fn(u16) -> bool) -> Self {
        let kept = (0..SLOT_COUNT).filter(|slot| keep(*slot));
        Slots::from_sorted_ranges(kept.map(|slot| SlotRange { first: slot, last: slot }))
    }

    /// The number of slots.
    pub fn count(&self) -> u16 {
        self.0.iter().map(|range| range.last - range.first + 1).sum()
    }

    /// The slots in both.
    #[must_use]
    pub fn intersection(&self, other: &Slots) -> Slots {
        let mut shared = Vec::new();
        for a in &self.0 {
            let start = other.0.partition_point(|b| b.last < a.first);
            for b in other.0[start..].iter().take_while(|b| b.first <= a.last) {
                shared.push(SlotRange { first: a.first.max(b.first), last: a.last.min(b.last) });
            }
        }
        Slots::from_sorted_ranges(shared.into_iter())
    }

    /// Whether both have a slot in common.
    pub fn overlaps(&self, other: &Slots) -> bool {
        self.0.iter().any(|own| {
            let next = other.0.partition_point(|range| range.last < own.first);
            other.0.get(next).is_some_and(|range| range.first <= own.last)
        })
    }

    /// The slots that `other` lacks.
    #[must_use]
    pub fn difference(&self, other: &Slots) -> Slots {
        self.intersection(&Slots::uncovered([other].into_iter()))
    }

    /// The slots in either.
    #[must_use]
    pub fn union(&self, other: &Slots) -> Slots {
        let in_neither = Slots::uncovered([self, other].into_iter());
        Slots::uncovered([&in_neither].into_iter())
    }

    /// The slots that none of the shards has.
    pub fn uncovered<'s>(all: impl Iterator<Item = &'s Slots>) -> Slots {
        let mut ranges: Vec<SlotRange> = all.flat_map(|slots| slots.0.iter().copied()).collect();
        ranges.sort_unstable();
        let mut gaps = Vec::new();
        let mut next = 0;
        for range in ranges {
            if range.first > next {
                gaps.push(SlotRange { first: next, last: range.first - 1 });
            }
            next = next.max(range.last + 1);
        }
        if next < SLOT_COUNT {
            gaps.push(SlotRange { first: next, last: SLOT_COUNT - 1 });
        }
        Slots(gaps)
    }

    /// Splits off the first `count` slots.
    pub(super) fn split(&self, count: usize) -> (Slots, Slots) {
        let mut first = Vec::new();
        let mut rest = Vec::new();
        let mut wanted = count;
        for range in &self.0 {
            let size = usize::from(range.last - range.first) + 1;
            let cut = range.first + u16::try_from(wanted.min(size)).unwrap_or(SLOT_COUNT);
            if cut > range.first {
                first.push(SlotRange { first: range.first, last: cut - 1 });
            }
            if cut <= range.last {
                rest.push(SlotRange { first: cut, last: range.last });
            }
            wanted = wanted.saturating_sub(size);
        }
        (Slots(first), Slots(rest))
    }

    /// Splits the slots into consecutive shares whose sizes differ by at most one.
    fn split_evenly(&self, shares: usize) -> Vec<Slots> {
        let total = usize::from(self.count());
        let mut rest = self.clone();
        (0..shares)
            .map(|share| {
                // The size is the distance between two rounded boundaries, so the remainder is spread over the shares.
                let (taken, unassigned) = rest.split((share + 1) * total / shares - share * total / shares);
                rest = unassigned;
                taken
            })
            .collect()
    }
}

/// Divides the slots among shards as `redis-cli --cluster create` does, with the same single-precision arithmetic
/// (`clusterManagerCommandCreate`, redis-cli.c of 7.0.15), so that both give the same result.
pub(crate) fn even_slots(shards: u16) -> Vec<Slots> {
    let per_shard = f32::from(SLOT_COUNT) / f32::from(shards.max(1));
    let mut first = 0;
    let mut cursor = 0.0_f32;
    (1..=shards)
        .map(|shard| {
            let rounded = (cursor + per_shard - 1.0).round();
            #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "0 to 16384")]
            let last = if shard == shards {
                SLOT_COUNT - 1
            } else {
                (rounded as u16).min(SLOT_COUNT - 1).max(first)
            };
            let range = SlotRange { first, last };
            first = last + 1;
            cursor += per_shard;
            Slots(vec![range])
        })
        .collect()
}

/// The slots of each shard: those of its primary's pin. Shards without pinned slots share the rest.
///
/// `shards` has the nodes of each shard. Slots that no shard gets, and shards that get no slots, are added to
/// `problems`.
pub(super) fn assign(shards: &[Vec<AssignedNode>], problems: &mut Vec<PlacementProblem>) -> Vec<Slots> {
    let pinned: Vec<Option<Slots>> = shards
        .iter()
        .map(|shard| shard.iter().find_map(|node| node.pin.as_ref()?.slots.clone()).map(|slots| slots.value))
        .collect();
    if pinned.iter().all(Option::is_none) {
        return even_slots(u16::try_from(shards.len()).unwrap_or(u16::MAX));
    }

    let unassigned = Slots::uncovered(pinned.iter().flatten());
    let unpinned = pinned.iter().filter(|slots| slots.is_none()).count();
    if unpinned == 0 && !unassigned.0.is_empty() {
        let pins = shards.iter().flatten().filter_map(|node| node.pin.as_ref());
        if let Some(pin) = pins.rev().find(|pin| pin.slots.is_some()) {
            problems
                .push(PlacementProblem::UnassignedSlots { slots: unassigned.clone(), pin: pin.name.clone() });
        }
    }

    let mut shares = unassigned.split_evenly(unpinned).into_iter();
    let slots: Vec<Slots> =
        pinned.into_iter().map(|slots| slots.or_else(|| shares.next()).unwrap_or_default()).collect();
    for (shard, _) in (1..).zip(&slots).filter(|(_, slots)| slots.0.is_empty()) {
        problems.push(PlacementProblem::ShardWithoutSlots { shard, pin: pin_with_most_slots(shards) });
    }
    slots
}

fn pin_with_most_slots(shards: &[Vec<AssignedNode>]) -> Option<Spanned<String>> {
    let pins = shards.iter().flatten().filter_map(|node| node.pin.as_ref());
    pins.filter(|pin| pin.slots.is_some())
        .max_by_key(|pin| pin.slots.as_ref().map(|slots| slots.value.count()))
        .map(|pin| pin.name.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<String, &'static str> {
        text.parse::<Slots>().map(|slots| slots.to_string()).map_err(|error| error.reason)
    }

    #[test]
    fn set_operations_agree_with_single_slots() {
        let sets = ["0-16383", "0", "16383", "0-9,20-29,16000-16383", "5-24", "10-19,30"];
        let sets = sets.map(|text| text.parse::<Slots>().unwrap());
        for a in &sets {
            for b in &sets {
                assert_eq!(a.intersection(b), Slots::from_fn(|slot| a.contains(slot) && b.contains(slot)));
                assert_eq!(a.difference(b), Slots::from_fn(|slot| a.contains(slot) && !b.contains(slot)));
                assert_eq!(a.union(b), Slots::from_fn(|slot| a.contains(slot) || b.contains(slot)));
            }
        }
    }

    #[test]
    fn parsed_ranges_are_sorted_and_merged() {
        assert_eq!(parse("0-5460"), Ok("0-5460".into()));
        assert_eq!(parse("7"), Ok("7".into()));
        assert_eq!(parse("200-300, 0-100,101"), Ok("0-101,200-300".into()));
        assert_eq!("0-16383".parse::<Slots>().unwrap().count(), SLOT_COUNT);
    }

    #[test]
    fn invalid_slots_are_reported_with_their_range() {
        for text in ["", "a", "1-", "-1", "0-16384", "+1", "1--2", "0-5,", "99999"] {
            assert!(parse(text).unwrap_err().contains("0 to 16383"), "{text}");
        }
        assert!(parse("5-4").unwrap_err().contains("smaller"));
        let twice = "0-9,20,5".parse::<Slots>().unwrap_err();
        assert_eq!((twice.range, twice.reason), (7..8, "this slot is already listed"));
    }

    #[test]
    fn the_split_matches_redis_cli() {
        let text = |shards| even_slots(shards).iter().map(ToString::to_string).collect::<Vec<_>>();
        // As redis-cli prints for three and six masters.
        assert_eq!(text(3), ["0-5460", "5461-10922", "10923-16383"]);
        assert_eq!(text(6), ["0-2730", "2731-5460", "5461-8191", "8192-10922", "10923-13652", "13653-16383"]);
        for shards in 1..=1000 {
            let slots = even_slots(shards);
            assert!(Slots::uncovered(slots.iter()).0.is_empty(), "{shards}");
            assert_eq!(slots.iter().map(|slots| u32::from(slots.count())).sum::<u32>(), 16_384, "{shards}");
        }
    }

    #[test]
    fn the_remaining_slots_are_split_evenly() {
        let unassigned = Slots::uncovered(["10-99", "200-16379"].map(|text| text.parse().unwrap()).iter());
        assert_eq!(unassigned.to_string(), "0-9,100-199,16380-16383");
        let shares: Vec<_> = unassigned.split_evenly(3).iter().map(Slots::count).collect();
        assert_eq!(shares, [38, 38, 38]);
        let none: [Slots; 0] = [];
        assert_eq!(Slots::default().split_evenly(2), [Slots::default(), Slots::default()]);
        assert_eq!(Slots::uncovered(none.iter()).to_string(), "0-16383");
    }

    #[test]
    fn shared_slots() {
        let shared =
            |a: &str, b: &str| a.parse::<Slots>().unwrap().intersection(&b.parse().unwrap()).to_string();
        assert_eq!(shared("0-10,20", "5-30"), "5-10,20");
        assert_eq!(shared("0-10", "11"), "");
    }
}
