//! Edits a draft so that it passes `check` as far as possible: removes the entries that are invalid in a spec, and turns
//! off the warnings that the servers already run with.
//!
//! A *lint* is a rule whose level a spec may change under `lints`. The other rules report invalid entries.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Fact, Level, Owner, Rule, Sources, Span, Tag};
use cachewright_model::spec::Date;
use cachewright_model::spec::raw::{RawTable, RawValue};

use super::compile_table;
use crate::to_spec::{SpecDraft, set_path};

/// The base limit on repair rounds. Several are needed, because some errors only appear once others are gone. Each node
/// adds one more round, because a diagnostic that several deployments share is reported for one at a time.
const BASE_ROUNDS: usize = 8;

/// Compiles and edits the draft until it no longer changes. Each round removes invalid entries, or else lowers errors that
/// come from a guess, or else turns off warnings.
///
/// Returns the names of the rules that it turned off. `input` has the findings of `check` for the imported servers.
///
/// Removed entries need no note here, because the comparison with the input reports them.
pub(super) fn repair(
    draft: &mut SpecDraft,
    input: &Diagnostics,
    sources: &Sources,
    today: Date,
) -> BTreeSet<&'static str> {
    let mut allowed = BTreeSet::new();
    for _ in 0..BASE_ROUNDS + draft.nodes.len() {
        let before = draft.root.clone();
        let diagnostics = compile_table(&draft.root, sources, today).diagnostics;

        // Each step only runs if the earlier ones changed nothing, because a change makes the diagnostics stale.
        remove_invalid_entries(&mut draft.root, &diagnostics);
        if draft.root == before {
            for error in
                diagnostics.iter().filter(|found| found.level == Level::Error && found.rule.is_lint())
            {
                soften_guessed(draft, error, input, &mut allowed);
            }
        }
        if draft.root == before {
            allow_warnings(draft, &diagnostics, &mut allowed);
        }
        if draft.root == before {
            break;
        }
    }
    allowed
}

fn remove_invalid_entries(root: &mut RawTable, diagnostics: &Diagnostics) {
    // A server that its platform cannot run keeps its settings, and moves to a host.
    let errors = diagnostics
        .iter()
        .filter(|diagnostic| !diagnostic.rule.is_lint() && !diagnostic.rule.has_tag(Tag::Platform));
    // An entry that was not copied from the input has an empty span.
    for span in errors.filter_map(Diagnostic::span).filter(|span| span.start < span.end) {
        remove_entries(root, span);
    }
}

/// Turns off the rules that only report warnings, and adds their names to `allowed`.
fn allow_warnings(draft: &mut SpecDraft, diagnostics: &Diagnostics, allowed: &mut BTreeSet<&'static str>) {
    for diagnostic in diagnostics.iter().filter(|found| may_allow(found.rule)) {
        // One rule can report both errors and warnings.
        let has_error =
            diagnostics.iter().any(|other| other.rule == diagnostic.rule && other.level == Level::Error);
        if !has_error {
            set_level(draft, diagnostic, "allow", "imported");
            allowed.insert(diagnostic.rule.name);
        }
    }
}

/// Lowers the level of a lint that is only an error because `import` had to guess.
///
/// A spec states facts that its input only suggests: which server is the primary, how many replicas there are, that a
/// default applies. Fixing such an error instead would take a dangerous guess, such as that a primary outside the input
/// needs no password.
fn soften_guessed(
    draft: &mut SpecDraft,
    error: &Diagnostic,
    input: &Diagnostics,
    allowed: &mut BTreeSet<&'static str>,
) {
    const UNCERTAIN: &str = "uncertain in the imported files";
    let needs = |fact| error.rule.needs.iter().any(|facts| facts.has(fact));
    let Some(owner) = &error.owner else { return };
    // Only these facts are guessed: which servers connect to each other, and how many replicas there are.
    if !needs(Fact::Links) && !needs(Fact::Replicas) {
        return;
    }
    // The most severe level at which the rule reports the input itself. `Level::Error` sorts first.
    let in_input = input.iter().filter(|found| found.rule == error.rule).map(|found| found.level).min();
    let (level, reason) = match in_input {
        // The error is real, and not the result of a guess.
        Some(Level::Error) => return,
        Some(_) => ("warn", UNCERTAIN),
        // A person has to decide whether peers can connect, so this is never silenced.
        None if needs(Fact::Links) => ("warn", UNCERTAIN),
        None if draft.may_have_more_replicas.contains(owner.name()) => {
            allowed.insert(error.rule.name);
            ("allow", "its replicas were not imported")
        }
        None => return,
    };
    set_level(draft, error, level, reason);
}

/// Errors and security rules are never turned off.
fn may_allow(rule: &'static Rule) -> bool {
    rule.is_lint() && rule.level != Level::Error && !rule.has_tag(Tag::Review)
}

/// Sets the level of the diagnostic's rule for its deployment or sentinel set, or else for the whole spec.
fn set_level(draft: &mut SpecDraft, diagnostic: &Diagnostic, level: &str, reason: &str) {
    let record = match &diagnostic.owner {
        Some(owner) => table_path(&draft.root, owner),
        None => Vec::new(),
    };
    for (key, value) in [("level", level), ("reason", reason)] {
        let path = [&record[..], &["lints", diagnostic.rule.name, key]].concat();
        set_path(&mut draft.root, &path, RawValue::Text(value.to_owned()));
    }
}

/// The path of the owner's table, such as `["redis", "sessions"]`. Empty if the spec has no such table.
///
/// This searches the tables and not `SpecDraft::nodes`, because a deployment that only sentinels mention has no
/// imported node.
fn table_path<'o>(root: &RawTable, owner: &'o Owner<String>) -> Vec<&'o str> {
    let sections: &[&'static str] = match owner {
        Owner::Sentinels(_) => &["sentinels"],
        Owner::Deployment(_) => &["redis", "valkey", "memcached"],
    };
    for &section in sections {
        if let Some(RawValue::Table(records)) = root.get(section).map(|node| &node.value)
            && records.get(owner.name()).is_some()
        {
            return vec![section, owner.name()];
        }
    }
    Vec::new()
}

/// Removes the entries that were copied from `span`, and the tables that become empty as a result.
fn remove_entries(table: &mut RawTable, span: Span) {
    let contains =
        |outer: Span| outer.source == span.source && outer.start <= span.start && span.end <= outer.end;
    table.entries.retain(|_, entry| !contains(entry.key_span) && !contains(entry.value.span));
    table.entries.retain(|_, entry| {
        let RawValue::Table(inner) = &mut entry.value.value else { return true };
        let was_empty = inner.entries.is_empty();
        remove_entries(inner, span);
        was_empty || !inner.entries.is_empty()
    });
}
