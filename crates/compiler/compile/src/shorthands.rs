//! Adapts findings to the short forms of a spec, in which one line stands for many hosts or deployments.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Diagnostic, Diagnostics, Edit, Rule, Span, pluralize};
use cachewright_model::spec::Shorthands;

/// Keeps one finding of a rule for all hosts of a range or group, and drops the fixes that are only right for one.
pub(crate) fn adapt(shorthands: &Shorthands, diagnostics: Diagnostics) -> Diagnostics {
    let mut kept = Diagnostics::default();
    let mut by_place: BTreeMap<(&Rule, Span), Vec<Diagnostic>> = BTreeMap::new();
    for mut diagnostic in diagnostics {
        if has_fix_for_others(&diagnostic, shorthands) {
            diagnostic.fix = None;
        }
        match diagnostic.span() {
            Some(span) if shorthands.is_for_hosts(span) => {
                by_place.entry((diagnostic.rule, span)).or_default().push(diagnostic);
            }
            _ => kept.push(diagnostic),
        }
    }
    kept.extend(by_place.into_values().flat_map(first_of_each_owner));
    kept
}

/// Whether the fix of a finding about one deployment would edit a range, a variable, or a key that it has from a profile.
fn has_fix_for_others(diagnostic: &Diagnostic, shorthands: &Shorthands) -> bool {
    let mut edited = diagnostic.fix.iter().flat_map(|fix| &fix.edits).map(Edit::span);
    diagnostic.owner.is_some()
        && edited.any(|span| shorthands.is_for_hosts(span) || shorthands.profile_at(span).is_some())
}

/// Of the findings at one place, the most severe of each deployment, with the nodes of the others. Each deployment has its
/// own lint levels, so theirs are merged later.
fn first_of_each_owner(mut findings: Vec<Diagnostic>) -> Vec<Diagnostic> {
    let others = findings.iter().map(|finding| &finding.title).collect::<BTreeSet<_>>().len() - 1;
    findings.sort_by(|a, b| (&a.owner, a.level).cmp(&(&b.owner, b.level)));
    findings.dedup_by(|later, first| {
        let has_same_owner = later.owner == first.owner;
        if has_same_owner {
            first.nodes.append(&mut later.nodes);
        }
        has_same_owner
    });
    if others > 0 {
        let note = format!(
            "this line stands for several hosts, and has {} like this one",
            pluralize(others, "more finding")
        );
        for finding in &mut findings {
            finding.notes.push(note.clone());
        }
    }
    findings
}
