//! Removes what a spec cannot have, and allows the warnings that the servers already run with.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Fact, Level, Owner, Rule, Sources, Span, Tag, builtin};
use cachewright_model::spec::Date;
use cachewright_model::spec::raw::{RawTable, RawValue};

use super::compile_table;
use crate::{SpecDraft, set_path};

/// The base limit on repair rounds. Several are needed, because some errors only appear once others are gone. Each node
/// adds one more round, because a diagnostic that several deployments share is reported for one at a time.
const BASE_ROUNDS: usize = 8;

/// Returns the names of the rules that it allowed. What it removes shows up in the comparison with the input.
pub(super) fn repair(draft: &mut SpecDraft, sources: &Sources, today: Date) -> BTreeSet<&'static str> {
    let mut allowed = BTreeSet::new();
    for _ in 0..BASE_ROUNDS + draft.nodes.len() {
        let (before, diagnostics) =
            (draft.root.clone(), compile_table(&draft.root, sources, today).diagnostics);
        // A server that its platform cannot run keeps its settings, and moves to a host.
        let errors = diagnostics.iter().filter(|diagnostic| {
            !diagnostic.rule.is_lint() && diagnostic.rule != builtin::UNSUPPORTED_ON_PLATFORM
        });
        for span in errors.filter_map(Diagnostic::span).filter(|span| span.start < span.end) {
            remove_entries(&mut draft.root, span);
        }
        if draft.root == before {
            for error in diagnostics.iter().filter(|found| found.level == Level::Error) {
                soften_guessed_login(draft, error);
            }
        }
        if draft.root == before {
            // One rule can report both errors and warnings.
            let has_error =
                |rule| diagnostics.iter().any(|other| other.rule == rule && other.level == Level::Error);
            for diagnostic in
                diagnostics.iter().filter(|found| may_allow(found.rule) && !has_error(found.rule))
            {
                allow(draft, diagnostic);
                allowed.insert(diagnostic.rule.name);
            }
        }
        if draft.root == before {
            break;
        }
    }
    allowed
}

/// The logins of a primary that is not in the input are unknown. Opening it to its peers would be a dangerous guess, so
/// the finding stays, as a warning.
fn soften_guessed_login(draft: &mut SpecDraft, error: &Diagnostic) {
    let is_about_logins =
        error.rule.is_lint() && error.rule.needs.iter().any(|facts| facts.has(Fact::SharedLogins));
    let guessed = draft.guessed.iter().find(|(_, name)| error.owner == Some(Owner::Deployment(name.clone())));
    let Some((section, name)) = guessed.filter(|_| is_about_logins) else { return };
    for (key, value) in [("level", "warn"), ("reason", "its primary was not imported")] {
        set_path(
            &mut draft.root,
            &[section, name, "lints", error.rule.name, key],
            RawValue::Text(value.to_owned()),
        );
    }
}

fn may_allow(rule: &'static Rule) -> bool {
    rule.is_lint() && rule.level != Level::Error && !rule.has_tag(Tag::Review)
}

fn allow(draft: &mut SpecDraft, diagnostic: &Diagnostic) {
    let record = diagnostic.owner.as_ref().and_then(|owner| {
        let is_sentinels = matches!(owner, Owner::Sentinels(_));
        draft
            .nodes
            .keys()
            .find(|(section, name, _)| name == owner.name() && (*section == "sentinels") == is_sentinels)
    });
    let record = record.map(|(section, name, _)| vec![*section, name]).unwrap_or_default();
    for (key, value) in [("level", "allow"), ("reason", "imported")] {
        let path = [&record[..], &["lints", diagnostic.rule.name, key]].concat();
        set_path(&mut draft.root, &path, RawValue::Text(value.to_owned()));
    }
}

/// Removes the entries that were copied from `span`.
fn remove_entries(table: &mut RawTable, span: Span) {
    let contains =
        |outer: Span| outer.source == span.source && outer.start <= span.start && span.end <= outer.end;
    table.entries.retain(|_, entry| !contains(entry.key_span) && !contains(entry.value.span));
    for entry in table.entries.values_mut() {
        if let RawValue::Table(inner) = &mut entry.value.value {
            remove_entries(inner, span);
        }
    }
}
