//! Selects the findings of `check` that a diff shows: errors, new warnings, and findings that the edit silences.

use std::collections::BTreeSet;

use cachewright_compile::Compiled;
use cachewright_compile::fix::{DiagnosticKey, diagnostic_key};
use cachewright_diagnostic::{Diagnostic, Diagnostics, Level, Owner, Sources};

/// Some findings, and the files that they point into.
#[derive(Debug, Clone)]
pub struct Findings {
    pub diagnostics: Diagnostics,
    pub sources: Sources,
    pub state: FindingState,
}

/// How findings relate to the edit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FindingState {
    /// `check` reports the finding after the edit.
    Reported,
    /// The finding is about the old input, and says what could not be read there.
    Former,
    /// `upgrade --write` fixes the finding.
    Fixed,
    /// The finding is newly hidden from `check`, by `[lints]` or an ignore comment.
    Silenced,
}

impl Findings {
    /// Returns `None` if `diagnostics` is empty.
    pub(crate) fn new(diagnostics: Diagnostics, sources: &Sources, state: FindingState) -> Option<Self> {
        (!diagnostics.is_empty()).then(|| Findings { diagnostics, sources: sources.clone(), state })
    }

    /// All errors of the new spec, the warnings that the old spec did not have, and the newly silenced findings.
    pub(crate) fn of_spec(old: Option<&Compiled>, new: &Compiled) -> Vec<Self> {
        let shown =
            old.iter().flat_map(|old| old.diagnostics.iter()).filter(|old| old.level <= Level::Warning);
        let known: BTreeSet<_> = shown.map(finding_key).collect();
        let mut added = new.diagnostics.clone();
        added.retain_mut(|finding| {
            finding.level == Level::Error
                || (finding.level == Level::Warning && !known.contains(&finding_key(finding)))
        });
        let added = Findings::new(added, &new.sources, FindingState::Reported);
        added.into_iter().chain(Findings::newly_silenced(old, new)).collect()
    }

    /// The errors and warnings that `new` silences and `old` did not. A commit must not be able to hide a finding from
    /// its own review.
    pub(crate) fn newly_silenced(old: Option<&Compiled>, new: &Compiled) -> Option<Self> {
        let known: BTreeSet<_> = old.into_iter().flat_map(hidden_findings).map(finding_key).collect();
        let added = hidden_findings(new).filter(|finding| !known.contains(&finding_key(finding)));
        // A silenced error fails no command, so it is shown as a warning.
        let added = added.map(|finding| Diagnostic { level: Level::Warning, ..finding.clone() });
        Findings::new(added.collect(), &new.sources, FindingState::Silenced)
    }
}

/// Identifies a finding across an edit. Two deployments can have findings with the same title, such as one about their version.
pub(crate) fn finding_key(finding: &Diagnostic) -> (DiagnosticKey, Option<Owner<String>>) {
    (diagnostic_key(finding), finding.owner.clone())
}

/// The errors and warnings that a spec has silenced, or has lowered to a lesser level.
fn hidden_findings(compiled: &Compiled) -> impl Iterator<Item = &Diagnostic> {
    compiled.silenced.iter().chain(compiled.lowered.iter()).filter(|finding| finding.level <= Level::Warning)
}
