//! Ranges of names, such as `mc[1001-1018]`.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use cachewright_diagnostic::{Diagnostic, Span, builtin};

use super::shorthands::State;
use crate::spec::merge::merge_into;
use crate::spec::raw::{RawEntry, RawTable, RawValue};

/// As many as a spec can have nodes.
const MAX_NAMES: u64 = 20_000;
const ADDRESS: &str = "address";

#[derive(Debug)]
pub(super) struct NameRange {
    prefix: String,
    numbers: RangeInclusive<u64>,
    /// The number of digits, so that `[08-12]` keeps its zeros.
    width: usize,
    suffix: String,
}

/// A text around its first pair of brackets with two numbers. Other brackets may enclose an IPv6 address.
struct Parts<'t> {
    prefix: &'t str,
    first: &'t str,
    last: &'t str,
    suffix: &'t str,
}

impl<'t> Parts<'t> {
    fn find(text: &'t str) -> Option<Self> {
        text.match_indices('[').find_map(|(open, _)| {
            let (first, rest) = split_number(&text[open + 1..])?;
            // Ansible writes `[1:3]`, and shells `1..3`. They get an error that shows our spelling.
            let rest = rest.strip_prefix(['-', ':']).or_else(|| rest.strip_prefix(".."))?;
            let (last, rest) = split_number(rest)?;
            Some(Parts { prefix: &text[..open], first, last, suffix: rest.strip_prefix(']')? })
        })
    }
}

/// The digits at the start of `text`, if there are any, and the rest.
fn split_number(text: &str) -> Option<(&str, &str)> {
    let length = text.bytes().take_while(u8::is_ascii_digit).count();
    (length > 0).then(|| text.split_at(length))
}

pub(super) fn is_range(text: &str) -> bool {
    Parts::find(text).is_some()
}

impl NameRange {
    /// `None` if `text` has no range, or an invalid one, which is reported.
    pub(super) fn parse(text: &str, span: Span, state: &mut State<'_>) -> Option<Self> {
        let Parts { prefix, first, last, suffix } = Parts::find(text)?;
        let range = format!("[{first}-{last}]");
        let (title, help) = match (first.parse::<u64>(), last.parse::<u64>()) {
            _ if !text[prefix.len()..].starts_with(&range) => {
                ("a range has `-` between its numbers".to_owned(), format!("write `{range}`"))
            }
            _ if is_range(suffix) => (
                "a name can have only one range".to_owned(),
                "write one entry for each number of the shorter range".to_owned(),
            ),
            (Ok(start), Ok(end)) if start > end => {
                (format!("the range `{range}` is reversed"), format!("write `[{last}-{first}]`"))
            }
            (Ok(start), Ok(end)) if end - start < MAX_NAMES => {
                return Some(NameRange {
                    prefix: prefix.to_owned(),
                    numbers: start..=end,
                    width: first.len(),
                    suffix: suffix.to_owned(),
                });
            }
            _ => (
                format!("the range `{range}` is too large: a range has at most {MAX_NAMES} names"),
                "check its two numbers".to_owned(),
            ),
        };
        state.refuse(span, title, help);
        None
    }

    pub(super) fn len(&self) -> usize {
        self.numbers.size_hint().0
    }

    pub(super) fn names(&self) -> impl Iterator<Item = String> {
        let NameRange { prefix, width, suffix, .. } = self;
        self.numbers.clone().map(move |number| format!("{prefix}{number:0width$}{suffix}"))
    }
}

/// Replaces each range among the keys of `table` with its names. Entries for one name merge as layers do: wider ranges
/// first, and a single name last.
pub(super) fn expand_keys(table: &mut RawTable, state: &mut State<'_>) {
    let mut ranges: Vec<(NameRange, Box<RawEntry>)> = Vec::new();
    for (key, entry) in table.entries.extract_if(.., |key, _| is_range(key)) {
        let Some(range) = NameRange::parse(&key, entry.key_span, state) else { continue };
        let spans = entry.spans();
        if state.reserve(entry.key_span, range.len(), range.len() * spans.len()) {
            state.shorthands.for_hosts.extend(spans);
            ranges.push((range, entry));
        }
    }
    if !ranges.is_empty() {
        merge_ranges(table, ranges, state);
    }
    unset_ranges(table, state);
}

fn merge_ranges(table: &mut RawTable, mut ranges: Vec<(NameRange, Box<RawEntry>)>, state: &mut State<'_>) {
    ranges.sort_by_key(|(range, _)| std::cmp::Reverse(range.len()));

    let single_names = std::mem::take(table);
    for same_size in ranges.chunk_by(|(a, _), (b, _)| a.len() == b.len()) {
        let mut previous: BTreeMap<String, &RawEntry> = BTreeMap::new();
        for (range, entry) in same_size {
            let mut overlay = RawTable::default();
            let addresses = address_range(entry, range, state);
            let mut addresses = addresses.iter().flat_map(NameRange::names);
            for name in range.names() {
                if let Some(other) = previous.insert(name.clone(), entry) {
                    state.diagnostics.extend(ambiguous_overlap(&name, entry, other));
                }
                let mut copy = entry.clone();
                if let Some(address) = addresses.next()
                    && let Some(written) =
                        copy.value.value.as_table_mut().and_then(|host| host.entries.get_mut(ADDRESS))
                {
                    written.value.value = RawValue::Text(address);
                }
                overlay.entries.insert(name, copy);
            }
            merge_into(table, overlay, &mut Vec::new());
        }
    }
    merge_into(table, single_names, &mut Vec::new());
}

/// The range in the `address` of a range of hosts, which gives each host the address at its own position.
fn address_range(entry: &RawEntry, names: &NameRange, state: &mut State<'_>) -> Option<NameRange> {
    let address = entry.value.value.as_table()?.get(ADDRESS)?;
    let addresses = NameRange::parse(address.value.as_text()?, address.span, state)?;
    if addresses.len() != names.len() {
        let title = format!("this range has {} addresses for {} hosts", addresses.len(), names.len());
        state.refuse(address.span, title, "give both ranges the same length");
    }
    Some(addresses)
}

/// Removes the names of each range in `unset`, unless a layer has had that very range as a key.
fn unset_ranges(table: &mut RawTable, state: &mut State<'_>) {
    for unset in table.unset.iter_mut().filter(|unset| !unset.removed_entry) {
        let Some(range) = NameRange::parse(&unset.name, unset.name.span, state) else { continue };
        if state.reserve(unset.name.span, range.len(), 0) {
            for name in range.names() {
                unset.removed_entry |= table.entries.remove(&name).is_some();
            }
        }
    }
}

/// The error for two ranges of one size that set the same key for `name`. A table has no order that could decide.
fn ambiguous_overlap(name: &str, entry: &RawEntry, other: &RawEntry) -> Option<Diagnostic> {
    let other_table = other.value.value.as_table()?;
    let key = entry.value.value.as_table()?.entries.keys().find(|key| other_table.get(key).is_some())?;
    let title = format!("two ranges of the same size set `{}` of `{name}`", key.escape_debug());
    Some(
        Diagnostic::new(builtin::INVALID_FIELD, entry.key_span, title)
            .related(other.key_span, "the other range")
            .help("take the shared names out of one range")
            .note("where ranges overlap, the smaller one wins"),
    )
}
