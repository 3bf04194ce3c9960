//! Removes what a spec cannot have, and allows the warnings that the servers already run with.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Fact, Level, Owner, Rule, Sources, Span, Tag};
use cachewright_model::spec::Date;
use cachewright_model::spec::raw::{RawTable, RawValue};

use super::compile_table;
use crate::to_spec::{SpecDraft, set_path};

/// The base limit on repair rounds. Several are needed, because some errors only appear once others are gone. Each node
/// adds one more round, because a diagnostic that several deployments share is reported for one at a time.
const BASE_ROUNDS: usize = 8;

/// `input` has the findings of the imported servers. Returns the names of the rules that it allowed.
/// What it removes shows up in the comparison with the input.
pub(super) fn repair(
    draft: &mut SpecDraft,
    input: &Diagnostics,
    sources: &Sources,
    today: Date,
) -> BTreeSet<&'static str> {
    let mut allowed = BTreeSet::new();
    for _ in 0..BASE_ROUNDS + draft.nodes.len() {
        let (before, diagnostics) =
            (draft.root.clone(), compile_table(&draft.root, sources, today).diagnostics);
        // A server that its platform cannot run keeps its settings, and moves to a host.
        let errors = diagnostics
            .iter()
            .filter(|diagnostic| !diagnostic.rule.is_lint() && !diagnostic.rule.has_tag(Tag::Platform));
        for span in errors.filter_map(Diagnostic::span).filter(|span| span.start < span.end) {
            remove_entries(&mut draft.root, span);
        }
        if draft.root == before {
            for error in
                diagnostics.iter().filter(|found| found.level == Level::Error && found.rule.is_lint())
            {
                soften_guessed(draft, error, input, &mut allowed);
            }
        }
        if draft.root == before {
            // One rule can report both errors and warnings.
            let has_error =
                |rule| diagnostics.iter().any(|other| other.rule == rule && other.level == Level::Error);
            for diagnostic in
                diagnostics.iter().filter(|found| may_allow(found.rule) && !has_error(found.rule))
            {
                set_level(draft, diagnostic, "allow", "imported");
                allowed.insert(diagnostic.rule.name);
            }
        }
        if draft.root == before {
            break;
        }
    }
    allowed
}

/// A spec states what its input only suggests: who is primary, how many replicas there are, that a default applies. A
/// lint that is only an error because of that gets the level that it has for the input. To fix it instead would take a
/// dangerous guess, such as that an unseen primary is open to its peers.
fn soften_guessed(
    draft: &mut SpecDraft,
    error: &Diagnostic,
    input: &Diagnostics,
    allowed: &mut BTreeSet<&'static str>,
) {
    const UNCERTAIN: &str = "the input does not show that it applies";
    let needs = |fact| error.rule.needs.iter().any(|facts| facts.has(fact));
    let Some(owner) = &error.owner else { return };
    if !needs(Fact::Links) && !needs(Fact::Replicas) {
        return;
    }
    let in_input = input.iter().filter(|found| found.rule == error.rule).map(|found| found.level).min();
    let (level, reason) = match in_input {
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

fn may_allow(rule: &'static Rule) -> bool {
    rule.is_lint() && rule.level != Level::Error && !rule.has_tag(Tag::Review)
}

fn set_level(draft: &mut SpecDraft, diagnostic: &Diagnostic, level: &str, reason: &str) {
    let record = diagnostic.owner.as_ref().and_then(|owner| {
        let sections: &[&str] = match owner {
            Owner::Sentinels(_) => &["sentinels"],
            Owner::Deployment(_) => &["redis", "valkey", "memcached"],
        };
        // A deployment that only sentinels mention has no imported node, but its own table.
        let has_record = |section: &&&str| {
            let table = draft.root.get(section).map(|node| &node.value);
            matches!(table, Some(RawValue::Table(records)) if records.get(owner.name()).is_some())
        };
        Some(vec![*sections.iter().find(has_record)?, owner.name()])
    });
    let record = record.unwrap_or_default();
    for (key, value) in [("level", level), ("reason", reason)] {
        let path = [&record[..], &["lints", diagnostic.rule.name, key]].concat();
        set_path(&mut draft.root, &path, RawValue::Text(value.to_owned()));
    }
}

/// Removes the entries that were copied from `span`.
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
