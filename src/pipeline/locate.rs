//! Moves findings from the text that a server reads to the files that the user wrote.

use super::Compiled;

pub(super) fn move_to_real_files(checked: &mut Compiled) {
    let sources = &checked.sources;
    checked.diagnostics.retain_mut(|diagnostic| {
        diagnostic.resolve_spans(sources);
        true
    });
    checked.password_spans.iter_mut().for_each(|span| *span = sources.resolve(*span));
    checked.password_spans.extend(&sources.secret_spans);
    checked.diagnostics = super::merge_duplicates(std::mem::take(&mut checked.diagnostics));
}
