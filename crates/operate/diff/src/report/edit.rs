//! Which files and lines an edit touches, so that a comment names those, and not the label of their environment.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Sources, Span};
use similar::{ChangeTag, TextDiff};

/// The numbers of the new or changed lines, by the names of the files that both sides have.
#[derive(Debug, Clone, Default)]
pub struct EditedLines(BTreeMap<String, BTreeSet<usize>>);

impl EditedLines {
    pub(crate) fn new(old: &Sources, new: &Sources) -> Self {
        let old: BTreeMap<&str, &str> =
            old.iter().filter(|file| !file.is_mapped()).map(|file| (&*file.name, &*file.text)).collect();
        let mut lines = BTreeMap::new();
        for file in new.iter().filter(|file| !file.is_mapped()) {
            let Some(before) = old.get(&*file.name).filter(|text| **text != file.text) else { continue };
            let diff = TextDiff::configure().timeout(DIFF_TIMEOUT).diff_lines(*before, &*file.text);
            let inserted = diff.iter_all_changes().filter(|change| change.tag() == ChangeTag::Insert);
            lines.insert(
                file.name.clone(),
                inserted.filter_map(|change| Some(change.new_index()? + 1)).collect(),
            );
        }
        EditedLines(lines)
    }

    /// The file and number of the first edited line in a span of the new side.
    pub(super) fn place(&self, sources: &Sources, span: Span) -> Option<(String, usize)> {
        let span = sources.resolve(span);
        let position = sources.locate(span);
        let last = position.start.line + sources.slice(span).trim_end().matches('\n').count();
        let line = self.0.get(position.file)?.range(position.start.line..=last).next()?;
        Some((position.file.to_owned(), *line))
    }
}

/// After this time, the lines of a huge file are compared less exactly.
const DIFF_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(1);
