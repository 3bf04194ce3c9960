//! What an allocation costs, as `used_memory` counts it.

use crate::spec::Allocator;

/// glibc maps requests of this size directly.
const MMAP_THRESHOLD: u64 = 128 << 10;

impl Allocator {
    /// The usable size of an allocation: the request, rounded up to the size class of the allocator.
    pub(super) fn round(self, bytes: u64) -> u64 {
        let quantum = match self {
            Allocator::Jemalloc => 8,
            Allocator::SystemJemalloc => 16,
            // glibc: whole pages for mapped requests, otherwise multiples of 16 bytes. Its header is not usable.
            Allocator::Libc if bytes >= MMAP_THRESHOLD => return (bytes + 16).next_multiple_of(4096) - 16,
            Allocator::Libc => return (bytes + 8).next_multiple_of(16).max(32) - 8,
        };
        // Four size classes for each doubling.
        if bytes <= 8 { 8 } else { bytes.next_multiple_of(quantum.max(bytes.next_power_of_two() / 8)) }
    }

    pub(super) fn cost(self, bytes: u64) -> f64 {
        self.round(bytes) as f64
    }

    /// The cost of a string in an allocation of its own.
    pub(super) fn string(self, length: u64) -> f64 {
        self.cost(sds(length))
    }
}

/// The size of an SDS, the servers' string type, with the smallest header for its length (sds.h).
pub(super) fn sds(length: u64) -> u64 {
    if length < 32 { length + 2 } else { growable_sds(length) }
}

/// The size of an SDS whose header also stores its capacity, so that it can grow.
pub(super) fn growable_sds(length: u64) -> u64 {
    let header = match length {
        ..256 => 3,
        256..65_536 => 5,
        _ => 9,
    };
    header + length + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_rounded_up_to_their_class() {
        let rounded = |allocator: Allocator| [1, 24, 40, 65, 129, 4097].map(|bytes| allocator.round(bytes));
        assert_eq!(rounded(Allocator::Jemalloc), [8, 24, 40, 80, 160, 5120]);
        assert_eq!(rounded(Allocator::SystemJemalloc), [8, 32, 48, 80, 160, 5120]);
        assert_eq!(rounded(Allocator::Libc), [24, 24, 40, 72, 136, 4104]);
    }
}
