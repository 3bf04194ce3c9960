//! Fills in what a keyspace does not declare, with the lowest and the highest plausible value. Constants with two
//! numbers are such a low and high pair.
//!
//! The *rendered client* is the caching library that `render` generates for a keyspace with a strategy. It stores
//! more than the values: a header in front of each value, and a *version key* for each entry and each tag. A *tag* is
//! a group of entries that are invalidated together. See docs/keyspaces.md.

use super::Bound;
use super::group::KeyGroup;
use crate::spec::{DataType, KeyTemplate, ParameterType, Scores, Sizes};
use crate::{Keyspace, Tag};

/// The length of a parameter that is text: from a short name to a UUID.
const TEXT_PARAMETER: [u64; 2] = [8, 36];
/// The most digits of a parameter that is a number.
const MAX_DIGITS: u64 = 10;
/// The length of a field's name in a hash or a stream.
const FIELD_SIZE: [u64; 2] = [4, 20];
/// The element sizes to try if only the size of the whole value is known. 65 is too long for the compact encodings.
const ELEMENT_SIZES: [u64; 4] = [8, 64, 65, 4096];
const UUID_BYTES: u64 = 36;
/// The size of one version token of the rendered client.
const VERSION_BYTES: u64 = 16;
/// The header line that the rendered client adds to a value, with one version token.
const HEADER_BYTES: u64 = 21;
/// What the rendered client adds to the header of a hash, besides the names of its fields.
const HASH_INDEX_BYTES: u64 = 15;

/// What is missing for an estimate of a keyspace, as keys of the spec. `None` if an estimate is possible.
///
/// The first arm that matches decides, so each arm only applies to what the arms above have left.
pub(super) fn required(keyspace: &Keyspace) -> Option<&'static str> {
    let spec = &keyspace.spec;
    match keyspace.data_type.value {
        DataType::Json => Some("a type that is not from a module"),
        _ if spec.entries.is_none() && keyspace.key.parameters().next().is_some() => Some("`entries`"),
        // Its size has a small upper limit, whatever it counts.
        DataType::Hyperloglog => None,
        _ if spec.value_size.is_some() => None,
        DataType::String | DataType::Bitmap => Some("`value-size`"),
        _ if elements(keyspace).is_some() && spec.element_size.is_some() => None,
        _ => Some("`elements` and `element-size`"),
    }
}

/// The keys of the spec that would narrow the estimate, most important first.
pub(super) fn missing(keyspace: &Keyspace) -> Vec<&'static str> {
    let spec = &keyspace.spec;
    let data_type = keyspace.data_type.value;
    let keys = [
        ("elements", data_type.has_elements() && elements(keyspace).is_none() && spec.element_size.is_none()),
        ("field-size", matches!(data_type, DataType::Hash | DataType::Stream) && spec.field_size.is_none()),
        ("scores", data_type == DataType::Zset && spec.scores.is_none()),
        ("key-size", spec.key_size.is_none() && keyspace.key.parameters().next().is_some()),
    ];
    keys.into_iter().filter_map(|(key, is_missing)| is_missing.then_some(key)).collect()
}

/// The declared number of elements. A hash with a list of sizes has one field for each.
fn elements(keyspace: &Keyspace) -> Option<Sizes> {
    if let Some(elements) = &keyspace.spec.elements {
        return Some(elements.value.clone());
    }
    let fields = keyspace.spec.element_size.as_ref()?.ranges().len() as u64;
    if fields > 1 && keyspace.data_type.value == DataType::Hash { Some(fields.into()) } else { None }
}

/// The shapes that `count` of the keyspace's keys may have. There is only one if their elements are declared.
/// `has_client` says whether the rendered client writes them, which adds a header to each value.
pub(super) fn shapes(keyspace: &Keyspace, count: u64, bound: Bound, has_client: bool) -> Vec<KeyGroup> {
    let spec = &keyspace.spec;
    let data_type = keyspace.data_type.value;
    let envelope = if has_client { Some(envelope_bytes(keyspace, bound)) } else { None };
    let field_size = match (&spec.field_size, data_type) {
        (Some(size), _) => size.value.clone(),
        (None, DataType::Hash | DataType::Stream) => bound.pick(FIELD_SIZE).into(),
        _ => 0.into(),
    };
    let scores = match (spec.scores, data_type) {
        // The score of a place is a 52-bit geohash, which is as large as a time in milliseconds.
        (_, DataType::Geo) => Scores::Milliseconds,
        (Some(scores), _) => scores.value,
        _ => bound.pick([Scores::Integers, Scores::Floats]),
    };
    // With the client's header, a string is no longer a number.
    let is_numeric =
        spec.numeric.is_some_and(|numeric| numeric.value) && !(has_client && data_type == DataType::String);
    let name_bytes = if data_type == DataType::Hash { field_size.mean() } else { 0 };

    let mut shapes = Vec::new();
    for (elements, element_size) in counts_and_sizes(keyspace, name_bytes) {
        // A hash has the client's header in an extra field, which also lists the names of the other fields. A string
        // has it in front of its value.
        let header_size = match (envelope, data_type) {
            (Some(envelope), DataType::Hash) => {
                // 3 bytes for the quotes and the separator of each name. The cap keeps later sums from overflowing.
                let field_names = elements.mean().saturating_mul(field_size.mean() + 3).min(1 << 40);
                Some(envelope + HASH_INDEX_BYTES + field_names)
            }
            _ => None,
        };
        let element_size = match (envelope, data_type) {
            (Some(envelope), DataType::String) => element_size.map(|size| size + envelope),
            // SETBIT doubles a string that is too short, or adds 1 MB.
            (_, DataType::Bitmap) => element_size.map(|size| size + bound.pick([0, size.min(1 << 20)])),
            _ => element_size,
        };
        shapes.push(KeyGroup {
            count,
            data_type,
            key_size: key_size(keyspace, bound),
            has_ttl: spec.ttl.is_some(),
            elements,
            element_size,
            field_size: field_size.clone(),
            is_numeric,
            scores,
            header_size,
        });
    }
    shapes
}

/// The bytes that the rendered client stores with each value: its header, a version for each tag, and the names of the version
/// keys of its value tags.
fn envelope_bytes(keyspace: &Keyspace, bound: Bound) -> u64 {
    let key_names: u64 = keyspace.value_tags().map(|tag| 1 + version_key_length(keyspace, tag, bound)).sum();
    HEADER_BYTES + VERSION_BYTES * keyspace.tags.len() as u64 + key_names
}

/// The possible pairs of the number of elements and their size. Whichever is not declared follows from `value-size`, in which
/// the name of each element takes `name_bytes`.
fn counts_and_sizes(keyspace: &Keyspace, name_bytes: u64) -> Vec<(Sizes, Sizes)> {
    let spec = &keyspace.spec;
    let data_type = keyspace.data_type.value;
    let value_size = spec.value_size.as_ref().map_or(0.into(), |size| size.value.clone());
    // Pairs an element size with the number of such elements that make up `value-size`.
    let with_count = |size: Sizes| {
        // Each entry of a stream has one field for each listed size.
        let fields = if data_type == DataType::Stream { size.ranges().len() as u64 } else { 1 };
        let bytes_each = (fields * size.mean() + name_bytes).max(1);
        (value_size.map(|total| total / bytes_each), size)
    };
    match (elements(keyspace), spec.element_size.as_ref().map(|size| size.value.clone())) {
        _ if !data_type.has_elements() => vec![(1.into(), value_size)],
        (None, _) if data_type == DataType::Hyperloglog => {
            // The two extremes: a sparse HyperLogLog with one value, and a dense one.
            vec![(1.into(), 0.into()), (u64::from(u32::MAX).into(), 0.into())]
        }
        (Some(count), Some(size)) => vec![(count, size)],
        (Some(count), None) => {
            let size = (value_size.mean() / count.mean().max(1)).saturating_sub(name_bytes);
            vec![(count, size.into())]
        }
        (None, Some(size)) => vec![with_count(size)],
        (None, None) => ELEMENT_SIZES.map(|size| with_count(size.min(value_size.mean()).into())).into(),
    }
}

fn key_size(keyspace: &Keyspace, bound: Bound) -> Sizes {
    let declared = keyspace.spec.key_size.as_ref().map(|size| size.value.clone());
    declared.unwrap_or_else(|| key_length(keyspace, &keyspace.key, bound).into())
}

/// The length of a key of the template `key`: its fixed text, plus an assumed length for each parameter.
fn key_length(keyspace: &Keyspace, key: &KeyTemplate, bound: Bound) -> u64 {
    // The fewest digits that each numeric parameter needs for that many entries.
    let digits =
        u64::from(keyspace.entries().ilog10()).max(1) / keyspace.key.parameters().count().max(1) as u64;
    let parameters = key.parameters().map(|(_, kind)| match kind {
        ParameterType::Str => bound.pick(TEXT_PARAMETER),
        ParameterType::Int => bound.pick([digits.max(1), digits.max(MAX_DIGITS)]),
        ParameterType::Uuid => UUID_BYTES,
    });
    key.substitute(|_, _| "").len() as u64 + parameters.sum::<u64>()
}

fn version_key_length(keyspace: &Keyspace, tag: &Tag, bound: Bound) -> u64 {
    key_length(keyspace, &tag.key, bound) + tag.suffix().len() as u64
}

/// The version keys that the rendered client stores for `count` entries: a group for each tag, and one for the
/// entries themselves.
pub(super) fn helper_keys(keyspace: &Keyspace, count: u64, bound: Bound) -> Vec<KeyGroup> {
    let mut groups = Vec::new();
    for tag in &keyspace.tags {
        let parameters = tag.key.parameters().count();
        // A tag has one version key for each combination of its parameters.
        let tag_count = if parameters == 0 {
            1
        } else if parameters == keyspace.key.parameters().count() && !tag.is_from_value {
            // The tag has all parameters of the key, so each entry has its own.
            count
        } else {
            // Any number of entries may share the tag.
            bound.pick([1, count])
        };
        groups.push(version_keys(tag_count, version_key_length(keyspace, tag, bound).into()));
    }
    groups.push(version_keys(count, key_size(keyspace, bound).map(|size| size + "#version".len() as u64)));
    groups
}

fn version_keys(count: u64, key_size: Sizes) -> KeyGroup {
    KeyGroup { has_ttl: true, ..KeyGroup::strings(count, key_size, VERSION_BYTES.into()) }
}
