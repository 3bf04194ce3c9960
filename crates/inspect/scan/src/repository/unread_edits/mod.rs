//! Finds the edits that are about a server, but that no reader has understood. So a review never says that nothing has
//! changed because we could not read the change, and it stays silent about the other programs in the same files.
//!
//! The lines that count are the blocks that name an engine (`outline.rs`) or one of the servers (`attachments.rs`), and
//! whatever these refer to in their chart, module or role. A file that a server runs or mounts counts as a whole.
//!
//! `coverage.rs` knows which files the readers have read, and `states.rs` which of their lines. A *unit* is a set of files
//! that can refer to each other: a Helm chart, a Terraform module or an Ansible role.
//!
//! A *reader* is the code that builds servers from one format, such as Compose or Kubernetes. A line is *unread* if it is about
//! a server, but no reader has interpreted it.

mod attachments;
mod coverage;
mod outline;
mod states;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

pub(super) use self::coverage::Coverage;
use self::coverage::is_merged;
use self::outline::API_VERSION;
use self::states::State;

/// A line, reduced to what is compared between revisions.
struct Entry {
    /// The dotted path of the line. Empty if it has none.
    key: String,
    text: String,
    state: State,
}

impl Entry {
    fn is_unread(&self) -> bool {
        matches!(self.state, State::Unread | State::PartlyRead(_))
    }
}

/// The files with unread edits. `changed` must be sorted.
pub(super) fn find(changed: &[PathBuf], [old, new]: &[Coverage<'_>; 2]) -> BTreeSet<PathBuf> {
    let renamed = renamed_files(changed, old, new);
    let changed: Vec<PathBuf> = changed.iter().filter(|file| !renamed.contains(file)).cloned().collect();
    let mut all = BTreeSet::new();
    let mut compared = BTreeSet::new();
    for file in &changed {
        if ![old, new].iter().any(|revision| revision.may_define_server(file) || revision.is_used(file)) {
            continue;
        }
        if has_invisible_edit(file, old, new) {
            all.insert(file.clone());
        }
        if compared.contains(file) {
            continue;
        }

        // A line may only be about a server because another file refers to it, so compare the whole unit at once.
        let unit = Vec::from_iter(BTreeSet::from_iter(
            [old.unit(file), new.unit(file), vec![file.clone()]].concat(),
        ));
        let before = old.entries(&unit);
        let after = new.entries(&unit);
        for path in unit.iter().filter(|path| changed.binary_search(path).is_ok()) {
            let removed = only_in(path, &before, &after);
            let mut added = only_in(path, &after, &before);
            // Keep an added `apiVersion` only if it replaces another. For a new resource, its other lines say what it does.
            // A new Namespace has no other lines that count, and changes no server.
            added.retain(|entry| {
                !entry.key.ends_with(API_VERSION) || removed.iter().any(|old| old.key == entry.key)
            });
            if removed.iter().chain(&added).any(|entry| entry.is_unread()) {
                all.insert(path.clone());
            }
        }
        compared.extend(unit);
    }
    all
}

/// Whether a file that matters to a server has changed in a way that comparing its lines would not show.
fn has_invisible_edit(file: &Path, old: &Coverage<'_>, new: &Coverage<'_>) -> bool {
    // A file that is too large to read may contain anything.
    let is_unreadable = new.reader.read_bytes(file).is_err_and(|error| !error.is_not_found());
    let matters = new.is_used(file) || new.unread.contains(file) || old.is_read(file);
    // Git has found a difference, so if the bytes are the same, the permissions have changed.
    let has_other_mode =
        new.is_used(file) && old.reader.read_bytes(file).ok() == new.reader.read_bytes(file).ok();
    (is_unreadable && matters) || has_other_mode
}

/// The old and the new path of each file that has only moved, and that a reader has read in both places. The comparison of
/// the servers already shows what such a move does.
fn renamed_files<'c>(
    changed: &'c [PathBuf],
    old: &Coverage<'_>,
    new: &Coverage<'_>,
) -> BTreeSet<&'c PathBuf> {
    let added = files_only_in(changed, new, old);
    let mut renamed = BTreeSet::new();
    for (content, old_path) in files_only_in(changed, old, new) {
        if let Some(new_path) = added.get(&content) {
            renamed.extend([old_path, *new_path]);
        }
    }
    renamed
}

/// The changed files that a reader has read in `revision` and that `other` lacks, by their content.
fn files_only_in<'c>(
    changed: &'c [PathBuf],
    revision: &Coverage<'_>,
    other: &Coverage<'_>,
) -> BTreeMap<Vec<u8>, &'c PathBuf> {
    let files =
        changed.iter().filter(|file| revision.is_read(file) && other.reader.read_bytes(file).is_err());
    files.filter_map(|file| Some((revision.reader.read_bytes(file).ok()?, file))).collect()
}

/// The lines of a file that the other revision lacks. Their order does not matter: each line of the other revision cancels
/// one line with the same key and text.
fn only_in<'e>(
    file: &Path,
    revision: &'e BTreeMap<PathBuf, Vec<Entry>>,
    other: &BTreeMap<PathBuf, Vec<Entry>>,
) -> Vec<&'e Entry> {
    // Files that a tool merges, such as those of a Terraform module, count as one.
    let is_same_file = |path: &Path| path == file || is_merged(path) && is_merged(file);
    // How often the other revision has each key and text.
    let mut counts: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    for entry in other.iter().filter(|(path, _)| is_same_file(path)).flat_map(|(_, entries)| entries) {
        *counts.entry((&entry.key, &entry.text)).or_default() += 1;
    }

    let mut differing = Vec::new();
    let (unread, others): (Vec<&Entry>, Vec<&Entry>) =
        revision.get(file).into_iter().flatten().partition(|entry| entry.is_unread());
    // Match the unread lines last, so that a line which moves into a server's block is left over and counts as an edit.
    for entry in others.into_iter().chain(unread) {
        if let Some(count @ 1..) = counts.get_mut(&(&*entry.key, &*entry.text)) {
            *count -= 1;
            continue;
        }
        if let State::PartlyRead(block) = &entry.state {
            // The keys are sorted, so if the other revision has this block, the first key from the block's path on is in it.
            let first_in_block = counts.range((block.as_str(), "")..).next();
            let is_in_both = first_in_block.is_some_and(|((key, _), _)| key.starts_with(block.as_str()));
            // The reader already reports a server that is new or removed as a whole.
            if !is_in_both {
                continue;
            }
        }
        differing.push(entry);
    }
    differing
}
