//! [`KeyGroup`]: keys whose type and sizes are known. Their memory is estimated from a sample, because sizes can be
//! ranges and the cost does not grow linearly with the size.
//!
//! The *rendered client* is the caching library that `render` generates.

use std::ops::RangeInclusive;

use crate::spec::{DataType, Scores, Sizes};

/// The number of elements to simulate for a group. More would slow down every `check`.
const SAMPLED_ELEMENTS: u64 = 1 << 15;
const SAMPLED_KEYS: RangeInclusive<u64> = 128..=2048;
/// The most elements to simulate for one key: enough that the largest element of a compact collection is realistic.
const SAMPLED_ELEMENTS_PER_KEY: u64 = 512;
/// Longer numbers do not fit into 64 bits, and are stored as text.
const MAX_DIGITS: u64 = 18;

/// Keys of one form. Sizes are in bytes.
#[derive(Debug, Clone)]
pub(super) struct KeyGroup {
    pub(super) count: u64,
    pub(super) data_type: DataType,
    pub(super) key_size: Sizes,
    pub(super) has_ttl: bool,
    pub(super) elements: Sizes,
    /// For a string or a bitmap, its size.
    pub(super) element_size: Sizes,
    pub(super) field_size: Sizes,
    pub(super) is_numeric: bool,
    pub(super) scores: Scores,
    /// The size of the value that the rendered client adds to a hash.
    pub(super) header_size: Option<u64>,
}

/// A string, or an element of a collection.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Element {
    pub(super) length: u64,
    /// Set if it is a whole number.
    pub(super) number: Option<u64>,
    /// The length of its name, in a hash or a stream.
    pub(super) field_length: u64,
}

/// One key of a sample.
pub(super) struct Key {
    /// Its position in the sample.
    pub(super) index: u64,
    pub(super) name_length: u64,
    /// The number of elements. In a stream, each field of an entry counts.
    pub(super) count: u64,
    /// The first elements, at least one. The others are assumed to be similar.
    pub(super) elements: Vec<Element>,
    /// The field that the rendered client adds to a hash. `count` includes it, and `elements` does not.
    pub(super) header: Option<Element>,
}

impl Key {
    /// The sum of `function` over all elements.
    pub(super) fn sum(&self, function: impl Fn(&Element) -> f64) -> f64 {
        let count = self.count - u64::from(self.header.is_some());
        self.elements.iter().map(&function).sum::<f64>() * count as f64 / self.elements.len() as f64
            + self.header.as_ref().map_or(0.0, function)
    }
}

impl KeyGroup {
    pub(super) fn strings(count: u64, key_size: Sizes, value_size: Sizes) -> Self {
        KeyGroup {
            count,
            data_type: DataType::String,
            key_size,
            has_ttl: false,
            elements: 1.into(),
            element_size: value_size,
            field_size: 0.into(),
            is_numeric: false,
            scores: Scores::Integers,
            header_size: None,
        }
    }

    /// The number of fields in each entry of a stream; 1 for other types.
    pub(super) fn fields_per_entry(&self) -> u64 {
        if self.data_type == DataType::Stream { self.element_size.ranges().len() as u64 } else { 1 }
    }

    /// Keys that are spread evenly over the declared sizes. They are the same in every run.
    pub(super) fn sample(&self) -> impl ExactSizeIterator<Item = Key> {
        let keys = self.sample_size();
        let mut random = fastrand::Rng::with_seed(1);
        (0..keys as usize).map(move |index| {
            // The middle of this key's equal share of the distribution.
            let quantile = (index as f64 + 0.5) / keys as f64;
            self.sample_key(index, quantile, &mut random)
        })
    }

    /// How many keys to simulate: fewer if each has many elements.
    fn sample_size(&self) -> u64 {
        let sizes = [&self.key_size, &self.elements, &self.element_size, &self.field_size];
        // Numbers and the growth of a HyperLogLog are drawn at random, so such keys differ even with fixed sizes.
        let are_identical = sizes.into_iter().all(is_single_size)
            && !self.is_numeric
            && self.data_type != DataType::Hyperloglog;
        if are_identical {
            return 1;
        }
        (SAMPLED_ELEMENTS / self.elements.mean().max(1)).clamp(*SAMPLED_KEYS.start(), *SAMPLED_KEYS.end())
    }

    /// The key at `index` of the sample. `quantile` is its position among the declared sizes, from 0 to below 1.
    fn sample_key(&self, index: usize, quantile: f64, random: &mut fastrand::Rng) -> Key {
        let count = at_quantile(&self.elements, quantile).max(1) * self.fields_per_entry();
        let name_length = at_quantile(&self.key_size, random.f64());

        // Elements take the listed sizes in turn. Each key starts at another size, so that keys with few elements
        // cover the list too. In a stream, the list is the fields of an entry, so it always starts at the first.
        let sizes = self.element_size.ranges();
        let first = if self.data_type == DataType::Stream { 0 } else { index % sizes.len() };
        // Round the limit up to whole passes through the list, so that no size is favored.
        let sampled = count.min(SAMPLED_ELEMENTS_PER_KEY.next_multiple_of(sizes.len() as u64)) as usize;
        let mut elements = Vec::with_capacity(sampled);
        for size in sizes.iter().cycle().skip(first).take(sampled) {
            // A string has only one value. Spreading those evenly over the keys is more exact than random sizes.
            let length = if count == 1 && self.data_type == DataType::String {
                at_quantile(&self.element_size, quantile)
            } else {
                random.u64(size.clone())
            };
            elements.push(self.sample_element(length, random));
        }

        // The header is in a field named `#`.
        let header = self.header_size.map(|length| Element { length, number: None, field_length: 1 });
        Key { index: index as u64, name_length, count: count + u64::from(header.is_some()), elements, header }
    }

    fn sample_element(&self, length: u64, random: &mut fastrand::Rng) -> Element {
        let number = if self.is_numeric && (1..=MAX_DIGITS).contains(&length) {
            let digits = length as u32;
            Some(random.u64(10_u64.pow(digits - 1)..10_u64.pow(digits)))
        } else {
            None
        };
        Element { length, number, field_length: at_quantile(&self.field_size, random.f64()) }
    }
}

fn is_single_size(sizes: &Sizes) -> bool {
    matches!(sizes.ranges(), [only] if only.start() == only.end())
}

/// The number at `quantile`, from 0 to below 1, in the order of the ranges.
fn at_quantile(sizes: &Sizes, quantile: f64) -> u64 {
    // The whole part selects a range, and the fraction is the position within it.
    let position = quantile * sizes.ranges().len() as f64;
    let range = &sizes.ranges()[position as usize];
    range.start() + (position.fract() * (range.end() - range.start() + 1) as f64) as u64
}
