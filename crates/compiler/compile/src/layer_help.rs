//! Advice for findings that point into a layer. Rules say "remove it", but other environments may need that line.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Diagnostic, Diagnostics, SourceId, Sources, Span, Tag};
use cachewright_model::spec::is_name;
use cachewright_model::spec::raw::{RawTable, RawValue};

/// Adds advice to each finding in a layer on how to change only the main file.
///
/// `root` has the merged layers, and `main` is the file that extends the others.
pub(crate) fn add(root: &RawTable, main: SourceId, sources: &Sources, diagnostics: &mut Diagnostics) {
    let spans_in_layers = diagnostics.iter().filter_map(Diagnostic::span).filter(|span| span.source != main);
    let mut paths: BTreeMap<Span, Option<Vec<&str>>> = spans_in_layers.map(|span| (span, None)).collect();
    if paths.is_empty() {
        return;
    }
    find_paths(root, &mut Vec::new(), &mut paths);
    diagnostics.retain_mut(|diagnostic| {
        if let Some(Some(path)) = diagnostic.span().and_then(|span| paths.get(&span)) {
            advise(diagnostic, path, main, sources);
        }
        true
    });
}

/// `path` has the keys that lead to the finding, such as `["redis", "sessions", "config", "hz"]`.
fn advise(diagnostic: &mut Diagnostic, path: &[&str], main: SourceId, sources: &Sources) {
    let is_conflict = diagnostic.related.iter().any(|related| related.span.source == main);
    let dotted = path.join(".");
    let file = &sources.get(main).name;
    if diagnostic.rule.has_tag(Tag::Surplus) && (is_conflict || diagnostic.rule.is_lint()) {
        let help = format!(
            "other specs that extend this layer may need it, so remove it only from {file}: at the top of that file, add `unset = [\"{dotted}\"]`"
        );
        diagnostic.help = vec![help.into()];
    } else if diagnostic.rule.has_tag(Tag::Missing) && path.len() == 2 {
        // A deployment or a set of sentinels, which other environments complete. Like the next note, this names no spec.
        diagnostic
            .notes
            .push(format!("a spec that does not need it can have `unset = [\"{dotted}\"]` at its top"));
    } else if is_conflict || (diagnostic.rule.is_lint() && path.contains(&"config")) {
        // This does not name the spec, so that `check` can show the finding once for all specs that extend the layer.
        diagnostic.notes.push(format!(
            "other specs may need this line. To change only one of them, set `{dotted}` there, or list it in `unset`"
        ));
    }
}

/// Fills in the path of each span that is a key or a whole value.
fn find_paths<'t>(
    table: &'t RawTable,
    path: &mut Vec<&'t str>,
    found: &mut BTreeMap<Span, Option<Vec<&'t str>>>,
) {
    // A key that is not a valid name may be a secret, so it must not get into a message.
    for (key, entry) in table.entries.iter().filter(|(key, _)| is_name(key)) {
        path.push(key);
        for span in [entry.key_span, entry.value.span] {
            if let Some(slot) = found.get_mut(&span) {
                *slot = Some(path.clone());
            }
        }
        if let RawValue::Table(inner) = &entry.value.value {
            find_paths(inner, path, found);
        }
        path.pop();
    }
}
