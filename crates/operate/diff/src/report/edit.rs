//! Which files and lines an edit touches, so that a comment names those, and not the label of their environment.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cachewright_change::Change;
use cachewright_diagnostic::{Sources, Span};
use similar::TextDiff;

/// After this time, the lines of a huge file are compared less exactly.
const DIFF_TIMEOUT: Duration = Duration::from_secs(1);

/// An edited file, and the line if the new side has one to point to.
pub(super) type Edit = (String, Option<usize>);

/// The lines that an edit removes from the old input, and adds to the new one.
#[derive(Debug, Clone)]
pub struct EditedLines<'a> {
    removed: OwnLines<'a>,
    added: OwnLines<'a>,
}

/// What only one of two inputs has.
#[derive(Debug, Clone)]
struct OwnLines<'a> {
    sources: &'a Sources,
    /// The numbers of those lines, for each file that both inputs have.
    lines: BTreeMap<&'a str, BTreeSet<usize>>,
}

impl<'a> EditedLines<'a> {
    pub(crate) fn new(old: &'a Sources, new: &'a Sources) -> Self {
        let [old_files, new_files] = [old, new].map(|sources| {
            let files = sources.iter().filter(|file| !file.is_mapped());
            files.map(|file| (&*file.name, &*file.text)).collect::<BTreeMap<&str, &str>>()
        });
        let [mut removed, mut added] = [old, new].map(|sources| OwnLines { sources, lines: BTreeMap::new() });
        for (name, after) in new_files {
            let Some(before) = old_files.get(name) else { continue };
            let old_lines = removed.lines.entry(name).or_default();
            let new_lines = added.lines.entry(name).or_default();
            if *before == after {
                continue;
            }
            let diff = TextDiff::configure().timeout(DIFF_TIMEOUT).diff_lines(*before, after);
            for line in diff.iter_all_changes() {
                match (line.old_index(), line.new_index()) {
                    (Some(index), None) => old_lines.insert(index + 1),
                    (None, Some(index)) => new_lines.insert(index + 1),
                    _ => continue,
                };
            }
        }
        EditedLines { removed, added }
    }

    /// The edit that a change is from: the line of its new value, or else the file that had its old value.
    pub(super) fn of(&self, change: &Change) -> Option<Edit> {
        let in_new = change.span.and_then(|span| self.added.within(span));
        in_new.or_else(|| Some((self.removed.within(change.old_span?)?.0, None)))
    }
}

impl OwnLines<'_> {
    /// The first of the lines within a span. A file that the other input lacks counts as a whole.
    fn within(&self, span: Span) -> Option<Edit> {
        let span = self.sources.resolve(span);
        let position = self.sources.locate(span);
        let Some(lines) = self.lines.get(position.file) else {
            return Some((position.file.to_owned(), None));
        };
        let last = position.start.line + self.sources.slice(span).trim_end().matches('\n').count();
        Some((position.file.to_owned(), Some(*lines.range(position.start.line..=last).next()?)))
    }
}
