//! Makes an imported spec pass `check`.

use std::fmt::Write as _;

use super::compile_table;
use crate::diagnostic::{Diagnostic, Sources, Span};
use crate::import::{SpecDraft, set_path};
use crate::spec::Date;
use crate::spec::raw::{RawTable, RawValue};

/// The base limit on repair rounds. Several are needed, because some errors only appear once others are gone. Each node
/// adds one more round.
const BASE_ROUNDS: usize = 8;

/// Removes the settings that cause errors and returns their spans. Allows the lints that fire, since the servers
/// already run that way. If a password line was lost, `open-server` and `open-user` stay enabled.
pub(super) fn make_valid(
    draft: &mut SpecDraft,
    sources: &Sources,
    lost_password: bool,
    today: Date,
) -> Vec<Span> {
    let must_report = |rule| {
        lost_password
            && [crate::check::rules::open_server::RULE, crate::check::rules::open_user::RULE].contains(&rule)
    };
    let mut removed = Vec::new();
    // Errors hide each other, and a diagnostic that several deployments share is reported for one at a time.
    for _ in 0..BASE_ROUNDS + draft.nodes.len() {
        let (before, compiled) = (draft.root.clone(), compile_table(&draft.root, sources, today));
        let (lints, errors): (Vec<_>, Vec<_>) =
            compiled.diagnostics.iter().partition(|diagnostic| diagnostic.rule.is_lint());
        removed.extend(errors.iter().filter_map(|diagnostic| comment_out(draft, diagnostic)));
        if draft.root == before {
            lints
                .iter()
                .filter(|diagnostic| !must_report(diagnostic.rule))
                .for_each(|diagnostic| allow_lint(draft, diagnostic));
        }
        if draft.root == before {
            break;
        }
    }
    removed
}

fn allow_lint(draft: &mut SpecDraft, diagnostic: &Diagnostic) {
    let mut path = vec!["lints", diagnostic.rule.name];
    let owner = diagnostic.owner.as_ref().map(|owner| owner.name().clone()).unwrap_or_default();
    let section = ["redis", "valkey", "memcached", "sentinels"].into_iter().find(|section| {
        matches!(draft.root.get(section).map(|node| &node.value), Some(RawValue::Table(table)) if table.get(&owner).is_some())
    });
    if let Some(section) = section {
        path.splice(0..0, [section, owner.as_str()]);
    }
    let mut level = RawTable::default();
    level.set("level", RawValue::Text("allow".to_owned()), Span::default());
    level.set("reason", RawValue::Text("imported".to_owned()), Span::default());
    set_path(&mut draft.root, &path, RawValue::Table(level));
}

/// Replaces the entry that caused an error with a comment, and returns the error's span.
fn comment_out(draft: &mut SpecDraft, diagnostic: &Diagnostic) -> Option<Span> {
    let span = diagnostic.span().filter(|span| span.start < span.end)?;
    let mut path = Vec::new();
    if !remove_entry(&mut draft.root, span, &mut path) {
        return None;
    }
    let (name, parent) =
        path.split_last().map(|(name, parent)| (name.clone(), parent.join("."))).unwrap_or_default();
    let comment = draft.comments.entry(parent).or_default();
    if !comment.is_empty() {
        comment.push('\n');
    }
    // Writing to a String cannot fail.
    let _ = write!(comment, "left out `{name}`: {}", diagnostic.title);
    Some(span)
}

/// Removes the entry at `span` and appends its keys to `path`. Returns whether it was found.
fn remove_entry(table: &mut RawTable, span: Span, path: &mut Vec<String>) -> bool {
    let within =
        |outer: Span| outer.source == span.source && outer.start <= span.start && span.end <= outer.end;
    let direct = table.entries.iter().find(|(_, entry)| {
        entry.key_span == span
            || (!matches!(entry.value.value, RawValue::Table(_))
                && within(entry.value.span)
                && entry.value.span.start < entry.value.span.end)
    });
    if let Some(key) = direct.map(|(key, _)| key.clone()) {
        table.entries.remove(&key);
        path.push(key);
        return true;
    }
    for (key, entry) in &mut table.entries {
        if let RawValue::Table(inner) = &mut entry.value.value {
            path.push(key.clone());
            if remove_entry(inner, span, path) {
                return true;
            }
            path.pop();
        }
    }
    false
}
