//! Recognizes confidential text after it has become a path or a variable's name, which have no source map.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use super::{MappedText, Provenance};

/// Shorter words, such as the `1` in `node_1`, are in too many unrelated names.
const MIN_WORD_BYTES: usize = 3;

#[derive(Clone, Default)]
pub struct TaintedWords(Arc<BTreeSet<String>>);

impl TaintedWords {
    /// Records the words of `text` that have a confidential part.
    pub fn record(&mut self, text: &MappedText) {
        if text.has(Provenance::Confidential) {
            let tainted = words(text).filter(|word| text.slice_ref(word).has(Provenance::Confidential));
            Arc::make_mut(&mut self.0).extend(tainted.map(str::to_owned));
        }
    }

    /// Makes a path confidential again if it has a recorded word.
    pub fn restore(&self, path: MappedText) -> MappedText {
        if self.appear_in(&path) {
            MappedText::new(path.as_str(), path.span(), Provenance::Confidential)
        } else {
            path
        }
    }

    pub fn appear_in(&self, name: &str) -> bool {
        words(name).any(|word| self.0.contains(word))
    }
}

impl fmt::Debug for TaintedWords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TaintedWords").finish_non_exhaustive()
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| word.len() >= MIN_WORD_BYTES)
}
