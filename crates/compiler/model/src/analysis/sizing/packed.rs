//! The sizes of the compact encodings of small collections, in bytes (listpack.c, ziplist.c and intset.c).
//!
//! The numbers in this file are the thresholds and header sizes of those formats.

use super::group::{Element, Key};
use super::layout::Packing;

impl Packing {
    /// The header and the end marker.
    pub(super) fn overhead(self) -> u64 {
        if self == Packing::Ziplist { 11 } else { 7 }
    }

    /// The encoded size of an element. Whole numbers are stored in binary, and not as text.
    pub(super) fn element(self, element: &Element) -> u64 {
        element.number.map_or_else(|| self.text(element.length), |number| self.number(number))
    }

    /// The encoded size of a string of this length.
    pub(super) fn text(self, length: u64) -> u64 {
        // Each entry has a header with its length, and a link for walking backwards. Both grow with the length.
        let (header, back_link) = match (self, length) {
            (_, ..64) => (1, 1),
            (Packing::Listpack, ..126) | (Packing::Ziplist, ..251) => (2, 1),
            (Packing::Listpack, ..4096) => (2, 2),
            (Packing::Listpack, _) => (5, 3),
            (Packing::Ziplist, ..16_384) => (2, 5),
            (Packing::Ziplist, _) => (5, 5),
        };
        header + length + back_link
    }

    /// The encoded size of a whole number.
    pub(super) fn number(self, number: u64) -> u64 {
        match (self, number) {
            (Packing::Listpack, ..128) | (Packing::Ziplist, ..13) => 2,
            (Packing::Listpack, ..4096) | (Packing::Ziplist, ..128) => 3,
            (_, ..0x8000) => 4,
            (_, ..0x80_0000) => 5,
            (_, ..0x8000_0000) => 6,
            _ => 10,
        }
    }
}

/// The size of a set of numbers. The largest one decides the width of all.
pub(super) fn intset(key: &Key) -> u64 {
    let width = match key.elements.iter().filter_map(|element| element.number).max() {
        Some(..0x8000) => 2,
        Some(..0x8000_0000) => 4,
        _ => 8,
    };
    // The header has 8 bytes.
    8 + key.count * width
}

/// A list or a stream, split into nodes.
pub(super) struct Nodes {
    /// The number of nodes before the last one.
    pub(super) full_count: f64,
    /// What they cost together.
    pub(super) full_bytes: f64,
    /// The size of the last node.
    pub(super) last_size: u64,
}

/// The size of one entry of a list or a stream.
pub(super) struct EntrySize {
    pub(super) encoded: u64,
    /// What the server assumes before it encodes the entry, when it decides whether the entry fits into a node.
    pub(super) expected: u64,
}

impl Nodes {
    /// Simulates appending `count` entries, and starts a new node whenever the next entry does not fit.
    ///
    /// - `entries` is a sample, which is repeated as needed.
    /// - `empty_size` is the size of a node without entries.
    /// - `fits(size, entries)` says whether a node may grow to that size and number of entries.
    /// - `cost(size)` is the memory that a full node of that size takes.
    pub(super) fn fill(
        count: u64,
        entries: &[EntrySize],
        empty_size: u64,
        fits: impl Fn(u64, u64) -> bool,
        cost: impl Fn(u64) -> f64,
    ) -> Nodes {
        let mut nodes = Nodes { full_count: 0.0, full_bytes: 0.0, last_size: empty_size };
        let mut entries_in_node = 0;
        let mut encoded_bytes = 0;
        for (index, entry) in (0..count).zip(entries.iter().cycle()) {
            if entries_in_node > 0 && !fits(nodes.last_size + entry.expected, entries_in_node + 1) {
                nodes.full_count += 1.0;
                nodes.full_bytes += cost(nodes.last_size);
                nodes.last_size = empty_size;
                entries_in_node = 0;

                // Once every entry has been used, extrapolate: the remaining nodes are like those so far.
                if index >= entries.len() as u64 {
                    let entries_per_node = index as f64 / nodes.full_count;
                    // The last node has at least one entry.
                    let full_count = ((count - 1) as f64 / entries_per_node).floor();
                    let entries_in_last = count as f64 - full_count * entries_per_node;
                    let bytes_in_last = entries_in_last * encoded_bytes as f64 / index as f64;
                    let full_bytes = nodes.full_bytes * full_count / nodes.full_count;
                    return Nodes { full_count, full_bytes, last_size: empty_size + bytes_in_last as u64 };
                }
            }
            nodes.last_size += entry.encoded;
            entries_in_node += 1;
            encoded_bytes += entry.encoded;
        }
        nodes
    }
}
