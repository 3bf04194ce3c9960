//! Translates fixes, which rules express as edits of a spec, into edits of the file that the user wrote.

use std::ops::Range;

use cachewright_diagnostic::{Applicability, Diagnostic, Edit, Provenance, Sources, Span, Syntax, Tag};

use crate::conceal::has_stand_in;
use crate::{ExistingServer, Stack};

const QUOTES: [char; 2] = ['"', '\''];

/// Drops the fix unless all of it applies to text that was written literally. Spans must not be resolved yet.
pub(super) fn translate(diagnostic: &mut Diagnostic, stack: &Stack, is_release_assumed: bool) {
    let Some(mut fix) = diagnostic.fix.take() else { return };
    let edits = fix.edits.iter().map(|edit| match edit {
        Edit::Replace { text, .. } if has_stand_in(text) => None,
        Edit::Replace { span, .. } if !stack.sources.get(span.source).is_mapped() => {
            // The value of a variable has to be changed where it is set.
            (!stack.sources.slice(*span).contains('$')).then(|| edit.clone())
        }
        Edit::Replace { span, text } => replacement(*span, text, &stack.sources),
        Edit::Remove { span } => removal(*span, &stack.sources),
        Edit::Insert { .. } => None,
    });
    let Some(edits) = edits.collect() else { return };
    fix.edits = edits;
    // What one release ignores or spells differently, another release or another reader of the file may need.
    let is_typo = diagnostic.rule.has_tag(Tag::Typo);
    if !is_typo && (is_release_assumed || fix.edits.iter().any(|edit| is_shared(edit.span(), stack))) {
        fix.applicability = Applicability::Unsafe;
    }
    diagnostic.fix = Some(fix);
}

/// Whether servers from several declarations read the text at a resolved span.
fn is_shared(span: Span, stack: &Stack) -> bool {
    let reads_it = |server: &&ExistingServer| {
        server.lines().any(|(source, line)| {
            let name = stack.sources.resolve(Sources::span(source, line.name.span.range()));
            name.source == span.source && name.start < span.end && span.start < name.end
        })
    };
    let mut declarations = stack.servers.iter().filter(reads_it).map(|server| server.declaration.span);
    declarations.next().is_some_and(|first| declarations.any(|other| other != first))
}

/// Only words that need no quotes in a configuration file or a shell are written.
fn replacement(span: Span, toml: &str, sources: &Sources) -> Option<Edit> {
    let word = match toml {
        "true" => "yes",
        "false" => "no",
        _ => toml.trim_matches('"'),
    };
    let is_plain = !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    let (old, written) = (sources.mapped(span), sources.resolve(span));
    // The span of a memcached option can include its dashes and other options.
    let is_one_word = !old.starts_with('-') && !old.contains([',', '=']);
    if !is_plain
        || !is_one_word
        || old.provenance() != Provenance::Verbatim
        || sources.slice(written) != old.as_str()
    {
        return None;
    }
    // Compose and Kubernetes reject an argument that YAML reads as a number or a boolean.
    let before = sources.slice(Span { end: written.start, ..sources.line_span(written) });
    let is_yaml_scalar =
        before.trim_end().ends_with(['[', ',']) || before.ends_with("- ") || before.ends_with(": ");
    let needs_quotes = is_yaml_scalar && (word.parse::<f64>().is_ok() || matches!(word, "yes" | "no"));
    Some(Edit::Replace {
        span: written,
        text: if needs_quotes { format!("\"{word}\"") } else { word.to_owned() },
    })
}

/// Removes the directive whose name is at `span`.
fn removal(span: Span, sources: &Sources) -> Option<Edit> {
    let syntax = sources.get(span.source).syntax;
    let line = sources.mapped(sources.line_span(span));
    let directive = line.slice_ref(line.trim());
    let (written, file) = (directive.span(), &sources.get(directive.span().source).text);
    // Quotes and commas may differ. If anything else does, the text was expanded or put together from parts.
    let letters = |text: &str| text.replace(|c: char| !c.is_alphanumeric(), "");
    if syntax == Syntax::MemcachedFlags || letters(sources.slice(written)) != letters(&directive) {
        return None;
    }
    let dashes = if syntax == Syntax::ServerFlags { "--" } else { "" };
    let start = file[..written.range().start].strip_suffix(dashes)?.len();
    let range = start..written.range().end;
    let candidates = [own_lines(file, &range), list_items(file, &range), inline_flag(file, &range)];
    // Removing one quote of a pair would break the file.
    let is_balanced = |range: &Range<usize>| {
        QUOTES.iter().all(|quote| file[range.clone()].matches(*quote).count().is_multiple_of(2))
    };
    let range = candidates.into_iter().flatten().find(is_balanced)?;
    Some(Edit::Replace { span: Sources::span(written.source, range), text: String::new() })
}

/// Lines of a file or script, or items of a YAML block list.
fn own_lines(file: &str, range: &Range<usize>) -> Option<Range<usize>> {
    let start = file[..range.start].rfind('\n').map_or(0, |newline| newline + 1);
    let end = file[range.end..].find('\n').map_or(file.len(), |newline| range.end + newline + 1);
    let before = file[start..range.start].trim_end_matches(QUOTES).trim();
    let after = file[range.end..end].trim_start_matches(QUOTES).trim();
    // If the line is removed, a `\` or `,` on the line above would continue into whatever follows.
    let ends_continuation = after != "\\" && file[..start].trim_end().ends_with(['\\', ',']);
    (matches!(before, "" | "-") && matches!(after, "" | "\\") && !ends_continuation).then_some(start..end)
}

/// Items of a flow list, with one of the commas around them.
fn list_items(file: &str, range: &Range<usize>) -> Option<Range<usize>> {
    let (before, after) =
        (file[..range.start].trim_end_matches(QUOTES), file[range.end..].trim_start_matches(QUOTES));
    if let Some(kept) = before.trim_end().strip_suffix(',') {
        return after.trim_start().starts_with([',', ']']).then_some(kept.len()..file.len() - after.len());
    }
    let is_first_item = before.trim_end().ends_with('[');
    if !is_first_item {
        return None;
    }
    let kept = after.strip_prefix(',')?;
    Some(before.len()..file.len() - kept.trim_start().len())
}

/// A flag that follows another word on its line.
fn inline_flag(file: &str, range: &Range<usize>) -> Option<Range<usize>> {
    let kept = file[..range.start].strip_suffix(' ')?;
    let follows_word = kept.ends_with(|c: char| c.is_alphanumeric() || "\"'}".contains(c));
    (follows_word && file[range.clone()].starts_with("--")).then_some(kept.len()..range.end)
}
