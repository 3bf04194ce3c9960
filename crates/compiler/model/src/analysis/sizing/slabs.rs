//! How many bytes items take on memcached. It stores each item in a chunk of the smallest slab class that fits, and
//! gives each class whole pages (items.c, slabs.c).

use cachewright_servers::catalog::memcached::option;
use cachewright_servers::names::{DISABLE_CAS, SLAB_GROWTH_FACTOR, SLAB_MIN_SIZE};
use cachewright_servers::value::Value;

use super::group::KeyGroup;
use crate::{Deployment, Node, PAGE_BYTES};

/// The default `slab_chunk_max`. Larger items are chains of chunks.
const MAX_CHUNK_BYTES: u64 = PAGE_BYTES / 2;
const ITEM_HEADER_BYTES: u64 = 48;
const CAS_BYTES: u64 = 8;
/// The end of the key, client flags, and the line break after the value.
const ITEM_EXTRA_BYTES: u64 = 1 + 4 + 2;
/// `MAX_NUMBER_OF_SLAB_CLASSES`, less the unused first one and the largest.
const MAX_CLASSES: usize = 62;

/// The slab classes of a server.
pub(super) struct Slabs {
    /// Ascending, up to [`MAX_CHUNK_BYTES`].
    chunk_sizes: Vec<u64>,
    item_overhead: u64,
}

impl Slabs {
    /// Computes the classes like `slabs_init`: each chunk size is the previous one times the growth factor, aligned
    /// to 8 bytes. 1.25 and 48 are memcached's defaults.
    pub(super) fn new(deployment: &Deployment, node: &Node) -> Slabs {
        let factor =
            number(deployment, node, SLAB_GROWTH_FACTOR).filter(|factor| *factor > 1.0).unwrap_or(1.25);
        let first =
            ITEM_HEADER_BYTES as f64 + number(deployment, node, SLAB_MIN_SIZE).unwrap_or(48.0).max(1.0);
        let align = |size: f64| (size.min(PAGE_BYTES as f64) as u64).next_multiple_of(8);
        let sizes = std::iter::successors(Some(align(first)), |size| Some(align(*size as f64 * factor)));
        let small =
            sizes.take_while(|size| (*size as f64) < MAX_CHUNK_BYTES as f64 / factor).take(MAX_CLASSES);
        let cas = if node.config.setting(DISABLE_CAS).is_some() { 0 } else { CAS_BYTES };
        Slabs {
            chunk_sizes: small.chain([MAX_CHUNK_BYTES]).collect(),
            item_overhead: ITEM_HEADER_BYTES + cas + ITEM_EXTRA_BYTES,
        }
    }

    /// The bytes that a group needs in each class.
    pub(super) fn bytes_by_class(&self, group: &KeyGroup) -> Vec<f64> {
        let sample = group.sample();
        // How many real keys each sampled key represents.
        let weight = group.count as f64 / sample.len() as f64;
        let mut bytes = vec![0.0; self.chunk_sizes.len()];
        for key in sample {
            for (size, count) in chunks(self.item_overhead + key.name_length, key.elements[0].length) {
                let class = self.chunk_sizes.partition_point(|chunk| *chunk < size);
                let chunks_per_page = PAGE_BYTES / self.chunk_sizes[class];
                // A chunk also pays its share of the page's remainder, which is too small for another chunk.
                bytes[class] += weight * count as f64 * PAGE_BYTES as f64 / chunks_per_page as f64;
            }
        }
        bytes
    }

    /// The unused bytes in the last page of each class, added up. `groups` has results of [`Self::bytes_by_class`].
    pub(super) fn unused_bytes(groups: &[Vec<f64>]) -> f64 {
        let classes = 0..groups.first().map_or(0, Vec::len);
        let used = classes.map(|class| groups.iter().map(|bytes| bytes[class]).sum::<f64>());
        // The distance to the next multiple of the page size.
        used.map(|bytes| (-bytes).rem_euclid(PAGE_BYTES as f64)).sum()
    }
}

/// The chunks that an item needs, as pairs of size and count.
fn chunks(header_bytes: u64, value_bytes: u64) -> Vec<(u64, u64)> {
    if header_bytes + value_bytes <= MAX_CHUNK_BYTES {
        return vec![(header_bytes + value_bytes, 1)];
    }
    // A large item is a chain: its header, full chunks, and one chunk for the remainder.
    let payload = MAX_CHUNK_BYTES - ITEM_HEADER_BYTES;
    vec![
        ((header_bytes + ITEM_HEADER_BYTES).min(MAX_CHUNK_BYTES), 1),
        (MAX_CHUNK_BYTES, value_bytes / payload),
        (value_bytes % payload + ITEM_HEADER_BYTES, 1),
    ]
}

/// The catalog has no type for fractions, which therefore stay text.
fn as_float(value: &Value) -> Option<f64> {
    match value.as_number() {
        Some(number) => u32::try_from(number).ok().map(f64::from),
        None => value.as_text()?.parse().ok(),
    }
}

/// A numeric option of a node, or its default.
pub(super) fn number(deployment: &Deployment, node: &Node, name: &str) -> Option<f64> {
    match node.config.setting(name) {
        Some(setting) => as_float(setting.value.known()?),
        None => option(name)?.at(deployment.target.versions.last)?.default?.parse().ok(),
    }
}
