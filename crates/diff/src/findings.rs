//! The findings of `check` that come with an edit.

use std::collections::BTreeSet;

use cachewright_compile::Compiled;
use cachewright_compile::fix::diagnostic_key;
use cachewright_diagnostic::{Diagnostic, Diagnostics, Level, Sources};

/// Some findings, and the files that they point into.
#[derive(Debug, Clone)]
pub struct Findings {
    pub diagnostics: Diagnostics,
    pub sources: Sources,
    pub state: FindingState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FindingState {
    /// `check` reports it after the edit.
    Reported,
    /// It names what could not be read before the edit.
    Former,
    /// `upgrade --write` fixes it.
    Fixed,
    /// `[lints]` or a comment keeps it from `check`, and did not before the edit.
    Silenced,
}

impl Findings {
    /// `None` if there are none.
    pub(crate) fn new(diagnostics: Diagnostics, sources: &Sources, state: FindingState) -> Option<Self> {
        (!diagnostics.is_empty()).then(|| Findings { diagnostics, sources: sources.clone(), state })
    }

    /// The new warnings of a spec, the errors of its rules, and what it newly silences.
    pub(crate) fn of_spec(old: Option<&Compiled>, new: &Compiled) -> Vec<Self> {
        let shown =
            old.iter().flat_map(|old| old.diagnostics.iter()).filter(|old| old.level <= Level::Warning);
        let known: BTreeSet<_> = shown.map(diagnostic_key).collect();
        let mut added = new.diagnostics.clone();
        added.retain_mut(|finding| {
            finding.level == Level::Error
                || finding.level == Level::Warning && !known.contains(&diagnostic_key(finding))
        });
        let added = Findings::new(added, &new.sources, FindingState::Reported);
        added.into_iter().chain(Findings::newly_silenced(old, new)).collect()
    }

    /// A commit must not be able to hide a finding from its own review.
    pub(crate) fn newly_silenced(old: Option<&Compiled>, new: &Compiled) -> Option<Self> {
        fn hidden(compiled: &Compiled) -> impl Iterator<Item = &Diagnostic> {
            compiled
                .silenced
                .iter()
                .chain(compiled.lowered.iter())
                .filter(|finding| finding.level <= Level::Warning)
        }
        let known: BTreeSet<_> = old.into_iter().flat_map(hidden).map(diagnostic_key).collect();
        let added = hidden(new).filter(|finding| !known.contains(&diagnostic_key(finding)));
        // An error that is silenced does not stop anything.
        let added = added.map(|finding| Diagnostic { level: Level::Warning, ..finding.clone() });
        Findings::new(added.collect(), &new.sources, FindingState::Silenced)
    }
}
