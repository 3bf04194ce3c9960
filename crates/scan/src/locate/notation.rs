//! Finds where and how the user would write a setting that a finding suggests.

use cachewright_diagnostic::{
    ArgLayout, Diagnostic, MappedText, Notation, Provenance, SettingsPlace, SourceId, Sources, Span, Syntax,
};

use crate::{ConfigKind, ExistingServer};

pub(super) fn for_finding(diagnostic: &Diagnostic, server: &ExistingServer, sources: &Sources) -> Notation {
    let docs = || server.docs.iter().map(|(id, _)| *id);
    let own_doc = diagnostic.span().filter(|span| docs().any(|id| id == span.source));
    if let Some(notation) = own_doc.and_then(|span| {
        Some(notation_at(span.source, first_written(&sources.mapped(sources.line_span(span)))?, sources))
    }) {
        return notation;
    }
    let flags =
        if server.kind == ConfigKind::Memcached { Syntax::MemcachedFlags } else { Syntax::ServerFlags };
    let elsewhere = |place| Notation { syntax: flags, layout: ArgLayout::Inline, place: Some(place) };
    if let Some(variable) = server.runtime.as_ref().and_then(|runtime| runtime.flags_variable) {
        return elsewhere(SettingsPlace::Variable(variable));
    }
    let written = docs().find_map(|id| Some((id, first_written(&sources.mapped_source(id))?)));
    match written {
        _ if server.runtime.is_none() && written.is_none() => Notation {
            syntax: sources.syntax(Some(server.declaration.span)),
            layout: ArgLayout::Inline,
            place: None,
        },
        Some((id, span)) => {
            let place = server.runtime.is_some().then_some(SettingsPlace::Span(span));
            Notation { place, ..notation_at(id, span, sources) }
        }
        None => match server.runtime.as_ref().and_then(|runtime| runtime.settings_field) {
            Some(field) => Notation { syntax: Syntax::RedisConf, ..elsewhere(SettingsPlace::Field(field)) },
            None => elsewhere(SettingsPlace::Command),
        },
    }
}

/// The first name of a setting that the user wrote, and not an image.
fn first_written(text: &MappedText) -> Option<Span> {
    let names = text.lines().filter_map(|line| line.split_whitespace().next());
    let mut names = names.map(|name| text.slice_ref(name));
    names.find(|name| name.has(Provenance::Verbatim)).map(|name| name.span())
}

/// The notation of the document `id`, in which a setting's name was written at `name`.
fn notation_at(id: SourceId, name: Span, sources: &Sources) -> Notation {
    let (syntax, line) = (sources.get(id).syntax, sources.line_span(name));
    let before = sources.slice(Span { end: name.start, ..line }).trim_end_matches('-');
    let before = before.trim_end_matches(['"', '\'']).trim();
    let after = sources.slice(Span { start: name.end, ..line }).trim_start_matches(['"', '\'']).trim();
    let layout = match before.chars().last() {
        _ if syntax == Syntax::RedisConf => ArgLayout::Inline,
        Some('[' | ',') => ArgLayout::FlowList,
        None if after.starts_with(',') => ArgLayout::FlowList,
        Some('-') if before == "-" => ArgLayout::BlockList,
        _ => ArgLayout::Inline,
    };
    Notation { syntax, layout, place: None }
}
