//! Selects the findings of `check` that a diff shows: those that the edit adds, and those that it silences.

use std::collections::BTreeMap;

use cachewright_compile::Compiled;
use cachewright_diagnostic::{Diagnostic, Diagnostics, Level, Owner, Rule, Sources};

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
    /// The old spec had this error too. It still keeps `apply` from making the changes.
    Remaining,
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

    /// The errors and warnings that `new` adds or silences, and its other errors. `old` is `None` for a spec that is new.
    pub(crate) fn of_spec(old: Option<&Compiled>, new: &Compiled) -> Vec<Self> {
        let old = CheckedSide::new(old.cloned().unwrap_or_default(), Vec::new());
        let new = CheckedSide::new(new.clone(), Vec::new());
        let mut added = new.added_since(&old);
        added.retain_mut(|finding| finding.level <= Level::Warning);
        let mut remaining = new.result.diagnostics.clone();
        remaining.retain_mut(|finding| {
            finding.level == Level::Error && added.iter().all(|added| added != finding)
        });
        let sources = &new.result.sources;
        let all = [
            Findings::new(added, sources, FindingState::Reported),
            Findings::new(remaining, sources, FindingState::Remaining),
            new.silenced_since(&old),
        ];
        all.into_iter().flatten().collect()
    }
}

/// What `check` reports for one side of an edit.
pub(crate) struct CheckedSide {
    pub result: Compiled,
    /// For each server of a stack, a name that is the same on both sides. Empty for a spec.
    server_names: Vec<String>,
}

/// Identifies a finding across an edit. A title cannot do that, because it has sizes and versions in it.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FindingKey<'c> {
    rule: &'static Rule,
    level: Level,
    subject: FindingSubject<'c>,
    /// The text of a mistake such as an unknown setting, so that one mistake cannot hide another. `None` for a lint.
    mistake: Option<&'c str>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum FindingSubject<'c> {
    Server(&'c str),
    Deployment(&'c Owner<String>),
    WholeInput,
}

impl CheckedSide {
    pub(crate) fn new(result: Compiled, server_names: Vec<String>) -> Self {
        CheckedSide { result, server_names }
    }

    /// The findings that this side has, and `old` does not.
    pub(crate) fn added_since(&self, old: &CheckedSide) -> Diagnostics {
        self.subtract(self.result.diagnostics.iter(), old, old.result.diagnostics.iter())
    }

    /// The errors and warnings that this side silences, and `old` did not. A commit must not be able to hide a finding
    /// from its own review.
    pub(crate) fn silenced_since(&self, old: &CheckedSide) -> Option<Findings> {
        let added = self.subtract(self.hidden_findings(), old, old.hidden_findings());
        // A silenced error fails no command, so it is shown as a warning.
        let added = added.into_iter().map(|finding| Diagnostic { level: Level::Warning, ..finding });
        Findings::new(added.collect(), &self.result.sources, FindingState::Silenced)
    }

    /// The errors and warnings that are silenced, or lowered to a lesser level.
    fn hidden_findings(&self) -> impl Iterator<Item = &Diagnostic> {
        let Compiled { silenced, lowered, .. } = &self.result;
        silenced.iter().chain(lowered.iter()).filter(|finding| finding.level <= Level::Warning)
    }

    /// The `findings` of this side, without one for each of the `old_findings`.
    fn subtract<'c>(
        &'c self,
        findings: impl Iterator<Item = &'c Diagnostic>,
        old: &'c CheckedSide,
        old_findings: impl Iterator<Item = &'c Diagnostic>,
    ) -> Diagnostics {
        let mut old_titles: BTreeMap<FindingKey<'_>, Vec<&str>> = BTreeMap::new();
        for finding in old_findings {
            old_titles.entry(old.key(finding)).or_default().push(&finding.title);
        }
        // A rule can have several findings for a server, such as one for each user. The unchanged ones are matched first.
        let mut added: Vec<&Diagnostic> = findings.collect();
        added.retain(|finding| {
            let titles = old_titles.entry(self.key(finding)).or_default();
            let position = titles.iter().position(|title| *title == finding.title);
            position.map(|position| titles.swap_remove(position)).is_none()
        });
        added.retain(|finding| old_titles.get_mut(&self.key(finding)).and_then(Vec::pop).is_none());
        added.into_iter().cloned().collect()
    }

    fn key<'c>(&'c self, finding: &'c Diagnostic) -> FindingKey<'c> {
        let subject = match (finding.server, &finding.owner) {
            (Some(index), _) => FindingSubject::Server(&self.server_names[index]),
            (None, Some(owner)) => FindingSubject::Deployment(owner),
            (None, None) => FindingSubject::WholeInput,
        };
        let text = finding.span().map(|span| self.result.sources.slice(span));
        let mistake = if finding.rule.is_lint() { None } else { text };
        FindingKey { rule: finding.rule, level: finding.level, subject, mistake }
    }
}
