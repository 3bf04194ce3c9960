//! Finds the edits that are about a server, but that no reader has understood. So a review never says that nothing has
//! changed because we could not read the change, and it stays silent about the other programs in the same files.
//!
//! The lines that count are the blocks that name an engine (`outline.rs`) or one of the servers (`attachments.rs`), and
//! whatever these refer to in their chart, module or role. A file that a server runs or mounts counts as a whole.

mod attachments;
mod coverage;
mod outline;
mod states;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cachewright_diagnostic::Span;
use cachewright_model::{Fingerprints, KeyEdit};

pub(super) use self::coverage::Coverage;
use self::coverage::is_merged;
use self::outline::API_VERSION;
use self::states::State;
use crate::conceal::shown_value;

/// These say most about a long edit, so they come first.
const TELLING_KEYS: [&str; 8] =
    [".cidr_blocks", ".enabled", ".engine", ".image", ".source", ".spec.type", ".tag", "version"];

/// A line, as far as an edit of it matters.
struct Entry {
    key: String,
    text: String,
    state: State,
}

impl Entry {
    fn is_unread(&self) -> bool {
        matches!(self.state, State::Unread | State::PartlyRead(_))
    }
}

/// Each file with such edits, and the keys that differ. A key without a path stands for lines that have no key. `changed` must
/// be sorted.
pub(super) fn find(changed: &[PathBuf], [old, new]: &[Coverage<'_>; 2]) -> BTreeMap<PathBuf, Vec<KeyEdit>> {
    let renamed = renamed_files(changed, [old, new]);
    let changed: Vec<PathBuf> = changed.iter().filter(|file| !renamed.contains(file)).cloned().collect();
    let mut all = BTreeMap::new();
    let mut seen = BTreeSet::new();
    for file in &changed {
        let counts = |side: &Coverage<'_>| side.may_define_server(file) || side.is_used(file);
        if !(counts(old) || counts(new)) {
            continue;
        }
        // What is too large to read may be anything.
        let is_unreadable = new.reader.read_bytes(file).is_err_and(|error| !error.is_not_found());
        let matters = new.is_used(file) || new.unread.contains(file) || old.is_read(file);
        // Git has found a difference, so it is in the permissions.
        let has_other_mode =
            new.is_used(file) && old.reader.read_bytes(file).ok() == new.reader.read_bytes(file).ok();
        if is_unreadable && matters || has_other_mode {
            all.insert(file.clone(), Vec::new());
        }
        if seen.contains(file) {
            continue;
        }
        let unit = Vec::from_iter(BTreeSet::from_iter(
            [old.unit(file), new.unit(file), vec![file.clone()]].concat(),
        ));
        let [before, after] = [old, new].map(|side| side.entries(&unit));
        for path in unit.iter().filter(|path| changed.binary_search(path).is_ok()) {
            let removed = only_in(path, &before, &after);
            let mut added = only_in(path, &after, &before);
            // The other lines of a new resource say what it does. A new Namespace has none, and changes no server.
            added.retain(|entry| {
                !entry.key.ends_with(API_VERSION) || removed.iter().any(|old| old.key == entry.key)
            });
            let edits = edits(&[removed, added]);
            if !edits.is_empty() {
                all.insert(path.clone(), edits);
            }
        }
        seen.extend(unit);
    }
    all
}

/// Both names of each file that has only moved, if a reader follows it in both places. It then says what the move does.
fn renamed_files<'c>(changed: &'c [PathBuf], [old, new]: [&Coverage<'_>; 2]) -> BTreeSet<&'c PathBuf> {
    let only_read_by = |own: &Coverage<'_>, other: &Coverage<'_>| -> BTreeMap<Vec<u8>, &PathBuf> {
        let files = changed.iter().filter(|file| own.is_read(file) && other.reader.read_bytes(file).is_err());
        files.filter_map(|file| Some((own.reader.read_bytes(file).ok()?, file))).collect()
    };
    let added = only_read_by(new, old);
    let pairs =
        only_read_by(old, new).into_iter().filter_map(|(bytes, file)| Some([file, *added.get(&bytes)?]));
    pairs.flatten().collect()
}

/// The keys that are unread in either revision. One may only have started to count, and still had a value before.
fn edits(differing: &[Vec<&Entry>; 2]) -> Vec<KeyEdit> {
    let unread = differing.iter().flatten().filter(|entry| entry.is_unread());
    let unread_keys: BTreeSet<&str> = unread.map(|entry| &*entry.key).filter(|key| !key.is_empty()).collect();
    let [old, new] = differing.each_ref().map(|entries| {
        let mut keys = Fingerprints::default();
        for entry in entries.iter().filter(|entry| entry.is_unread() || unread_keys.contains(&*entry.key)) {
            keys.add(&entry.key, &entry.text, shown_value(&entry.key, &entry.text), Span::default());
        }
        keys
    });
    let mut edits = old.edits(&new);
    edits.sort_by_key(|edit| !TELLING_KEYS.iter().any(|key| edit.path.ends_with(key)));
    edits
}

/// The lines of a file that the other revision lacks.
fn only_in<'e>(
    file: &Path,
    own: &'e BTreeMap<PathBuf, Vec<Entry>>,
    other: &BTreeMap<PathBuf, Vec<Entry>>,
) -> Vec<&'e Entry> {
    let is_same_file = |path: &Path| path == file || is_merged(path) && is_merged(file);
    let mut counts: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    for entry in other.iter().filter(|(path, _)| is_same_file(path)).flat_map(|(_, entries)| entries) {
        *counts.entry((&entry.key, &entry.text)).or_default() += 1;
    }
    let mut differing = Vec::new();
    let (unread, others): (Vec<&Entry>, Vec<&Entry>) =
        own.get(file).into_iter().flatten().partition(|entry| entry.is_unread());
    // The other lines take their equals first, so that a line which moves into a server's block counts.
    for entry in others.into_iter().chain(unread) {
        if let Some(count @ 1..) = counts.get_mut(&(&*entry.key, &*entry.text)) {
            *count -= 1;
            continue;
        }
        let has_block = |block: &str| {
            counts.range((block, "")..).next().is_some_and(|((key, _), _)| key.starts_with(block))
        };
        match &entry.state {
            // That a whole server is new or removed is reported by its reader.
            State::PartlyRead(block) if !has_block(block) => {}
            _ => differing.push(entry),
        }
    }
    differing
}
