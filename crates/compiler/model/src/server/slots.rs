//! The hash slots of a cluster.

use std::fmt;

/// Hash slots (0 to 16383) as sorted, non-adjacent ranges.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Slots(pub Vec<SlotRange>);

/// An inclusive range of hash slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SlotRange {
    pub first: u16,
    pub last: u16,
}

impl Slots {
    pub fn contains(&self, slot: u16) -> bool {
        let index = self.0.partition_point(|range| range.last < slot);
        self.0.get(index).is_some_and(|range| range.first <= slot)
    }

    pub fn iter(&self) -> impl Iterator<Item = u16> {
        self.0.iter().flat_map(|range| range.first..=range.last)
    }
}

impl FromIterator<u16> for Slots {
    /// The slots must be in ascending order.
    fn from_iter<I: IntoIterator<Item = u16>>(slots: I) -> Self {
        let mut ranges: Vec<SlotRange> = Vec::new();
        for slot in slots {
            match ranges.last_mut() {
                Some(range) if range.last + 1 == slot => range.last = slot,
                _ => ranges.push(SlotRange { first: slot, last: slot }),
            }
        }
        Slots(ranges)
    }
}

impl fmt::Display for Slots {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, range) in self.0.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            write!(f, "{comma}{}", range.first)?;
            if range.first != range.last {
                write!(f, "-{}", range.last)?;
            }
        }
        Ok(())
    }
}
