//! Checks a redis.conf, sentinel.conf, ACL file or memcached configuration. The file is converted to a spec in memory,
//! and the rules that only need settings run on that.

use super::Compiled;
use crate::check::conf::{LineError, LineVerdict, ServerMode, validate_conf};
use crate::diagnostic::{Diagnostic, Diagnostics, Location, Needs, SourceId, Sources, Span, Syntax, builtin};
use crate::import::{self, ConfigKind, ExistingServer, ImportedSecrets, Stack};
use crate::servers::catalog::{Build, Engine, Modules, Release, Target, Version, supported_minors};
use crate::servers::value::StartupError;
use crate::spec::{Date, Layers};

/// A row of the table that `check` ends with.
#[derive(Debug, Clone)]
pub struct CheckedServer {
    pub name: crate::diagnostic::Spanned<String>,
    pub kind: ConfigKind,
    /// How many pods or containers run from this declaration.
    pub copies: usize,
    pub release: Release,
    /// Whether neither the input nor `--version` states the release.
    pub is_release_assumed: bool,
    pub unknowns: Vec<import::Unknown>,
}

/// Checks each server, and those that work together as a whole. Every span of the result is in a real file.
pub fn check_stack(stack: &Stack, requested: Option<Release>, today: Date) -> Compiled {
    let mut all = Compiled {
        sources: stack.sources.clone().with_syntax(Syntax::RedisConf),
        diagnostics: stack.diagnostics.clone(),
        ..Compiled::default()
    };
    for server in &stack.servers {
        let checked = check_config_files(&stack.sources, server, requested, today);
        all.diagnostics.append(checked.diagnostics);
        all.password_spans.extend(checked.password_spans);
        all.servers.extend(checked.servers);
        all.version_note = checked.version_note;
    }
    super::locate::move_to_real_files(&mut all);
    all
}

/// Checks the files of one server, against the requested or detected release, or else against the newest one that
/// accepts them. If none does, the one with the fewest errors is used.
pub(super) fn check_config_files(
    sources: &Sources,
    files: &ExistingServer,
    requested: Option<Release>,
    today: Date,
) -> Compiled {
    if let Some(release) = requested.or(files.release.map(|release| release.value)) {
        return Compiled {
            version_note: Some(format!("checked for {release}")),
            ..compile_for_release(sources, files, release, today)
        };
    }
    let engines = match files.kind {
        ConfigKind::Memcached => &[Engine::Memcached][..],
        _ if files.name().contains("valkey") => &[Engine::Valkey, Engine::Redis],
        _ => &[Engine::Redis, Engine::Valkey],
    };
    let minors = |engine: &Engine| {
        let engine = *engine;
        supported_minors(engine).iter().rev().map(move |minor| (engine, minor.range))
    };
    let releases = engines.iter().flat_map(minors);
    let mut best: Option<(usize, Compiled)> = None;
    // Why the newest version rejects the files.
    let mut newest_error = None;
    for (engine, versions) in releases {
        let release = Release { engine, versions };
        let mut compiled = compile_for_release(sources, files, release, today);
        let errors = compiled.diagnostics.iter().filter(|diagnostic| !diagnostic.rule.is_lint()).count();
        if newest_error.is_none() {
            let error = compiled.diagnostics.iter().find(|diagnostic| !diagnostic.rule.is_lint());
            newest_error = error.map(|error| format!("; {release} does not: {}", error.title));
        }
        if best.as_ref().is_none_or(|(fewest, _)| errors < *fewest) {
            compiled.version_note = Some(if errors == 0 {
                let reason = newest_error.as_deref().unwrap_or_default();
                format!("checked for {release}, the newest version that accepts this file{reason}")
            } else {
                format!("checked for {release}: no supported version accepts this file")
            });
            best = Some((errors, compiled));
        }
        if errors == 0 {
            break;
        }
    }
    best.map(|(_, compiled)| compiled).unwrap_or_default()
}

pub(super) fn compile_for_release(
    sources: &Sources,
    files: &ExistingServer,
    Release { engine, versions }: Release,
    today: Date,
) -> Compiled {
    if !supported_minors(engine).iter().any(|minor| minor.range.contains(versions.first))
        && versions.first < supported_minors(engine)[supported_minors(engine).len() - 1].range.first
    {
        let title = format!("{} {versions} is not supported", engine.title());
        let name = sources.get(files.start_span().source).name.clone();
        let known: Vec<String> =
            supported_minors(engine).iter().map(|minor| minor.range.to_string()).collect();
        let diagnostic = Diagnostic::at(builtin::UNSUPPORTED_VERSION, Location::Named(name), title)
            .help(format!("the supported versions are {}", known.join(", ")));
        return Compiled {
            sources: sources.clone(),
            diagnostics: std::iter::once(diagnostic).collect(),
            ..Compiled::default()
        };
    }
    let modules = files.lines().any(|(_, line)| line.has_name("loadmodule"));
    let modules = if modules { Modules::ANY } else { Modules::NONE };
    let target = Target::new(engine, versions, Build { tls: true, defrag: true, systemd: true, modules });
    let mut secrets = ImportedSecrets::default();
    let (root, problems) = import::single_server_spec(files, &target, &mut secrets);
    let syntax = if files.kind == ConfigKind::Memcached { Syntax::MemcachedFlags } else { Syntax::RedisConf };
    let layers = Layers {
        sources: sources.clone().with_syntax(syntax),
        root,
        main_file_span: Some(files.start_span()),
        is_imported: true,
        ..Layers::default()
    };
    let mut diagnostics = Diagnostics::default();
    let spec = crate::spec::decode(&layers, &mut diagnostics);
    let mut model = spec.map(|spec| crate::model::lower(&spec, &layers, &mut diagnostics));
    if let Some(model) = &mut model {
        model.runtime.clone_from(&files.runtime);
        diagnostics.append(crate::check::check(model));
        crate::check::apply_lints(model, today, &mut diagnostics);
    }
    let mut compiled = Compiled { sources: layers.sources, diagnostics, model, ..Compiled::default() };
    compiled.servers.push(CheckedServer {
        name: files.declaration.as_ref().map(|name| name.to_string_lossy().into_owned()),
        kind: files.kind,
        copies: 1,
        release: Release { engine, versions },
        is_release_assumed: files.release.is_none(),
        unknowns: files.unknowns.clone(),
    });
    compiled.password_spans = secrets.spans;
    let diagnostics = std::mem::take(&mut compiled.diagnostics);
    compiled.diagnostics = diagnostics
        .into_iter()
        .filter_map(|diagnostic| restrict_to_file(diagnostic, sources, files))
        .collect();
    let rejected = problems
        .into_iter()
        .map(|(span, problem)| Diagnostic::new(builtin::SYNTAX, span, problem.to_string()));
    compiled.diagnostics.extend(rejected);
    if matches!(files.kind, ConfigKind::Server | ConfigKind::Sentinel) {
        report_rejected_lines(sources, files, &target, &mut compiled.diagnostics);
    }
    // Since 7.0, a duplicate user is an error (verified on 7.0.15). 6.x uses the last line.
    if versions.first >= Version::new(7, 0, 0) {
        let duplicates = files.users_declared_twice().map(|(span, name)| {
            Diagnostic::new(builtin::INVALID_ACL, span, format!("the user `{name}` is declared twice"))
        });
        compiled.diagnostics.extend(duplicates);
    }
    compiled.diagnostics.extend(files.unknowns.iter().map(|import::Unknown { span, reason, .. }| {
        let title = format!("only partly checked: {reason}");
        Diagnostic::new(builtin::PARTLY_CHECKED, *span, title)
    }));
    compiled.diagnostics.sort();
    compiled
}

/// Adds the lines that a server rejects and that have no error yet, such as those that a later line overrides.
fn report_rejected_lines(
    sources: &Sources,
    files: &ExistingServer,
    target: &Target,
    diagnostics: &mut Diagnostics,
) {
    let mode = if files.kind == ConfigKind::Sentinel { ServerMode::Sentinel } else { ServerMode::Server };
    for (id, doc) in &files.docs {
        let errors = diagnostics.iter().filter(|diagnostic| !diagnostic.rule.is_lint());
        let spans = errors.filter_map(Diagnostic::span);
        let reported: Vec<Span> = spans.filter(|span| span.source == *id).collect();
        let validation = validate_conf(doc, target, mode);
        let is_unreported = |line: &&LineVerdict| {
            let content = doc.lines()[line.line - 1].content;
            !reported.iter().any(|other| content.start <= other.start && other.start < content.end)
        };
        let rejected = validation.lines.iter().filter(is_unreported);
        let rejected: Vec<Diagnostic> =
            rejected.filter_map(|line| diagnose_line(*id, line, sources)).collect();
        diagnostics.extend(rejected);
        if validation.startup_errors.contains(&StartupError::UsersAndAclFile) {
            let title = "there are `user` lines and an `aclfile`: servers refuse to start with both";
            let location = Location::Named(sources.get(*id).name.clone());
            diagnostics.push(Diagnostic::at(builtin::CONTRADICTORY_SETTINGS, location, title));
        }
    }
}

fn diagnose_line(source: SourceId, line: &LineVerdict, sources: &Sources) -> Option<Diagnostic> {
    let problem = line.problem.as_ref()?;
    let rule = match problem {
        LineError::Syntax(_) => builtin::SYNTAX,
        LineError::UnknownDirective(_) => builtin::UNKNOWN_DIRECTIVE,
        LineError::UserSyntax(_) | LineError::InvalidAclRule(_) => builtin::INVALID_ACL,
        _ => builtin::INVALID_VALUE,
    };
    let span = Span { source, start: line.span.start, end: line.span.end };
    let mut words = sources.slice(span).split_whitespace();
    let name = match (words.next().unwrap_or_default(), words.next()) {
        ("sentinel", Some(subcommand)) => format!("sentinel {subcommand}"),
        (name, _) => name.trim_start_matches('-').to_owned(),
    };
    let title = match problem {
        LineError::InvalidValue(reason) => format!("wrong value for `{name}`: {reason}"),
        _ => problem.to_string(),
    };
    Some(Diagnostic::new(rule, span, title))
}

/// Lines of the redis.conf that older versions came with. They are not worth a warning.
const STOCK_LINES: [&str; 2] = ["list-max-ziplist-entries 512", "list-max-ziplist-value 64"];

/// Drops a diagnostic, or the parts of it, that are about the generated spec rather than the file.
fn restrict_to_file(
    mut diagnostic: Diagnostic,
    sources: &Sources,
    files: &ExistingServer,
) -> Option<Diagnostic> {
    let knows_runtime =
        files.runtime.is_some() || diagnostic.rule == crate::check::rules::exposed_version::RULE;
    if diagnostic.rule.needs != Needs::Settings && !(diagnostic.rule.needs == Needs::Runtime && knows_runtime)
    {
        return None;
    }
    // The model cannot tell `user` lines, which leave the default user alone, from an ACL file, which replaces it.
    if diagnostic.rule == crate::check::rules::ignored_requirepass::RULE && !files.declares_default_user() {
        return None;
    }
    let line = diagnostic.span().map(|span| sources.line(span));
    if diagnostic.rule == builtin::IGNORED_DIRECTIVE && line.is_some_and(|line| STOCK_LINES.contains(&line)) {
        return None;
    }
    // Generated keys have empty spans.
    let is_in_file = |span: Span| span.start < span.end;
    diagnostic.related.retain(|related| is_in_file(related.span));
    if !diagnostic.span().is_some_and(is_in_file) {
        diagnostic.location = Location::Span(files.declaration.span);
        diagnostic.label = None;
    }
    Some(diagnostic)
}
