//! Finds where and how the user would write a setting that a finding suggests.

use cachewright_diagnostic::{
    ArgLayout, Diagnostic, MappedText, Notation, Provenance, SettingsPlace, SourceId, Sources, Span, Syntax,
};

use crate::{ConfigKind, ExistingServer};

/// The notation of the line that a finding points at, or else that of the place where the server gets its settings.
pub(super) fn for_finding(diagnostic: &Diagnostic, server: &ExistingServer, sources: &Sources) -> Notation {
    if let Some(span) = diagnostic.span()
        && server.docs.iter().any(|(id, _)| *id == span.source)
        && let Some(name) = first_written(&sources.mapped(sources.line_span(span)))
    {
        return notation_at(span.source, name, sources);
    }
    for_server(server, sources)
}

/// The notation for a new setting of a server. The places for it are, in this order: the image's variable for flags,
/// where the user has written other settings, the settings field of a chart or operator, and the command.
fn for_server(server: &ExistingServer, sources: &Sources) -> Notation {
    let runtime = server.runtime.as_ref();
    let flags =
        if server.kind == ConfigKind::Memcached { Syntax::MemcachedFlags } else { Syntax::ServerFlags };
    if let Some(variable) = runtime.and_then(|runtime| runtime.image.flags_variable) {
        return inline(flags, Some(SettingsPlace::Variable(variable)));
    }

    // Prefer a place where the user has already written a setting.
    for (id, _) in &server.docs {
        if let Some(name) = first_written(&sources.mapped_source(*id)) {
            let place = runtime.is_some().then_some(SettingsPlace::Span(name));
            return Notation { place, ..notation_at(*id, name, sources) };
        }
    }

    let Some(runtime) = runtime else {
        return inline(sources.syntax(Some(server.declaration.span)), None);
    };
    match runtime.settings_field {
        Some(field) => inline(Syntax::RedisConf, Some(SettingsPlace::Field(field))),
        None => inline(flags, Some(SettingsPlace::Command)),
    }
}

fn inline(syntax: Syntax, place: Option<SettingsPlace>) -> Notation {
    Notation { syntax, layout: ArgLayout::Inline, place }
}

/// The span of the first setting name that the user wrote. Settings that an image adds do not count.
fn first_written(text: &MappedText) -> Option<Span> {
    let names = text.lines().filter_map(|line| line.split_whitespace().next());
    let mut names = names.map(|name| text.slice_ref(name));
    names.find(|name| name.has(Provenance::Verbatim)).map(|name| name.span())
}

/// The notation of the document `id`, in which a setting's name was written at `name`.
fn notation_at(id: SourceId, name: Span, sources: &Sources) -> Notation {
    let syntax = sources.get(id).syntax;
    let line = sources.line_span(name);
    // The text around the name on its line, without its dashes and quotes, shows whether it is an item of a YAML list.
    let before = sources.slice(Span { end: name.start, ..line }).trim_end_matches('-');
    let before = before.trim_end_matches(['"', '\'']).trim();
    let after = sources.slice(Span { start: name.end, ..line }).trim_start_matches(['"', '\'']).trim();
    let layout = match before.chars().last() {
        _ if syntax == Syntax::RedisConf => ArgLayout::Inline,
        Some('[' | ',') => ArgLayout::FlowList,
        // A list in brackets that has one item on each line.
        None if after.starts_with(',') => ArgLayout::FlowList,
        Some('-') if before == "-" => ArgLayout::BlockList,
        _ => ArgLayout::Inline,
    };
    Notation { syntax, layout, place: None }
}
