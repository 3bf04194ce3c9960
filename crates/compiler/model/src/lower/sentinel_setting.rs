//! Resolves `sentinel …` directives, and checks that Sentinel can parse and rewrite their values. `directive.rs`
//! handles the redis.conf directives in sentinel.conf.
//!
//! A directive's *scope* is the whole sentinel (`Global`, written in the sentinel set's `config`) or one monitored
//! primary (`Primary`, written in a deployment's `sentinel` table).

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, Spanned, builtin};
use cachewright_servers::catalog;
use cachewright_servers::catalog::sentinel::{
    SentinelArgKind, SentinelDirective, SentinelFacts, SentinelRepeat, SentinelScope,
};
use cachewright_servers::catalog::{SettingOwner, ValueUnit, closest_names, sentinel};
use cachewright_servers::names::{MONITOR, MYID};
use cachewright_servers::value::{HostnamePolicy, Misread, Value, check_sentinel_rewrite, validate_sentinel};

use super::config::ConfigContext;
use super::resolve::{ResolvedName, check_available, check_old_name, report_unknown};
use super::setting::RawSetting;

/// Whether a `config` key of a sentinel set is a `sentinel …` directive rather than a redis.conf directive. An unknown
/// name is treated as a `sentinel …` directive if it looks like a misspelling of one, or if the version is unknown and
/// no redis.conf directive resembles it.
pub(super) fn is_sentinel_directive(name: &str, context: ConfigContext<'_>) -> bool {
    let target = context.target;
    if catalog::directive(target, name).is_some() {
        return false;
    }
    let globals =
        sentinel::directives(target).iter().filter(|directive| directive.scope == SentinelScope::Global);
    sentinel::directive(target, name).is_some()
        || !closest_names(name, globals.map(|directive| directive.name)).is_empty()
        || (target.is_newer_than_catalog() && catalog::suggest(target, target.versions, name).is_empty())
}

/// Looks up a `sentinel …` directive that is written in a table of `scope`, for the sentinel set `set`. On failure,
/// reports why and returns the name to mark as invalid.
pub(super) fn resolve(
    name: &Spanned<String>,
    set: &str,
    scope: SentinelScope,
    context: ConfigContext<'_>,
    diagnostics: &mut Diagnostics,
) -> Result<ResolvedName, String> {
    let target = context.target;
    let is_server_directive = scope == SentinelScope::Primary && catalog::directive(target, name).is_some();
    let Some(directive) = sentinel::directive(target, name) else {
        if is_server_directive {
            diagnostics.push(wrong_scope(SentinelScope::Global, name, set).owned_by(context.owner));
            return Err(name.value.clone());
        }
        return report_unknown(name, &similar_names(name, scope, context), context, diagnostics);
    };
    let diagnostic = if directive.scope != scope {
        wrong_scope(directive.scope, name, set)
    } else if let Some(diagnostic) = check_settable(directive, name) {
        diagnostic
    } else {
        match check_available(directive, name, context) {
            Ok(facts) => {
                diagnostics
                    .extend(check_old_name(facts, name).map(|diagnostic| diagnostic.owned_by(context.owner)));
                return Ok(ResolvedName::Sentinel(directive, facts));
            }
            Err(diagnostic) => *diagnostic,
        }
    };
    diagnostics.push(diagnostic.owned_by(context.owner));
    Err(directive.name.to_owned())
}

/// Suggestions for a misspelled name.
fn similar_names(name: &str, scope: SentinelScope, context: ConfigContext<'_>) -> Vec<&'static str> {
    let candidates = sentinel::directives(context.target)
        .iter()
        .filter(|directive| directive.scope == scope && directive.owner != SettingOwner::Server)
        .filter_map(|directive| directive.revisions_in(context.target.versions).last())
        .map(|facts| facts.name);
    closest_names(name, candidates)
}

/// Reports a setting in the wrong table. `scope` is where it belongs.
fn wrong_scope(scope: SentinelScope, name: &Spanned<String>, set: &str) -> Diagnostic {
    let (title, help) = match scope {
        SentinelScope::Global => (
            format!("`{}` is a setting of a whole sentinel, not of one deployment", name.value),
            format!("write it under `[sentinels.{set}.config]`"),
        ),
        SentinelScope::Primary => (
            format!("`{}` is set for each watched deployment", name.value),
            format!("set it in the deployment: `sentinel = {{ set = \"{set}\", {} = … }}`", name.value),
        ),
    };
    Diagnostic::new(builtin::MISPLACED_KEY, name.span, title).help(help)
}

/// Reports settings that Sentinel writes itself or that follow from the topology.
fn check_settable(directive: &SentinelDirective, name: &Spanned<String>) -> Option<Diagnostic> {
    // Sentinel never changes its ID. Whether a spec can choose it depends on the platform.
    let (help, note) = if directive.owner == SettingOwner::Server && directive.name != MYID {
        (
            "remove it",
            "this is runtime state that each sentinel writes to its own file; a fixed value would reset that state",
        )
    } else if directive.name == MONITOR {
        (
            "set `initial-primary` in the deployment, and `quorum` in its `sentinel` table",
            "cachewright derives the line from the deployment's name, its first primary and the quorum",
        )
    } else {
        return None;
    };
    let title = format!("`{}` cannot be set by hand", name.value);
    Some(Diagnostic::new(builtin::DERIVED_SETTING_CONFLICT, name.span, title).help(help).note(note))
}

/// The arguments of each line as Sentinel parses them, and the span of a value that it would misinterpret. Returns
/// `None` after reporting an invalid value.
///
/// Each line must pass three checks: Sentinel accepts it, it survives when Sentinel rewrites its own file, and it does
/// not rename a command that an earlier line renames.
pub(super) fn parse_lines(
    raw: &RawSetting<'_>,
    directive: &'static SentinelDirective,
    facts: &'static SentinelFacts,
    lines: &[Vec<Vec<u8>>],
    diagnostics: &mut Diagnostics,
) -> Option<(Vec<Vec<String>>, Option<Span>)> {
    let unit = facts.args.first().and_then(|arg| match arg.kind {
        SentinelArgKind::Atoi(numeric) => Some(numeric.unit),
        _ => None,
    });
    let mut parsed_lines: Vec<Vec<String>> = Vec::new();
    let mut misread_span = None;
    for (index, args) in lines.iter().enumerate() {
        let span = raw.line_span(index, lines.len());
        let validation = validate_sentinel(directive, args, HostnamePolicy::Resolved, raw.context.target);
        if raw.report_rejection(&validation, span, None, diagnostics) {
            return None;
        }
        let Some(Value::Args(canonical)) = validation.value() else { return None };
        let line: Vec<String> =
            canonical.iter().map(|arg| String::from_utf8_lossy(arg).into_owned()).collect();

        let milliseconds = if unit == Some(ValueUnit::Milliseconds) { " milliseconds" } else { "" };
        let note = match validation.misread() {
            Some(Misread::LineIgnored) => "an empty string does not change the value".to_owned(),
            _ => format!("it would use {}{milliseconds}", line.join(" ")),
        };
        // An empty value is how a spec turns a derived setting off, so it is not a mistake there. No line is rendered.
        let turns_off =
            validation.misread() == Some(Misread::LineIgnored) && directive.owner == SettingOwner::Ours;
        if validation.misread().is_some() && !turns_off {
            raw.report_misread(&validation, span, unit, Some(note), diagnostics);
            misread_span = Some(span);
        }

        if let Err((arg_index, error)) = check_sentinel_rewrite(facts, canonical, raw.context.target) {
            // A placeholder such as `{{ name }}` is the real mistake, so report only that.
            if raw.report_placeholder(diagnostics) {
                return None;
            }
            let argument = facts.args.get(arg_index).map_or("", |arg| arg.name);
            let name = &raw.name.value;
            let title = format!("sentinel.conf cannot hold this {argument} of `{name}`: it {}", error.reason);
            diagnostics.push(
                Diagnostic::new(builtin::UNREPRESENTABLE, span, title)
                    .help("use a text without spaces, quotes and line breaks")
                    .note("Sentinel rewrites its file without quotes, and would then refuse to start")
                    .owned_by(raw.context.owner),
            );
            return None;
        }

        // Repeated lines are those of `rename-command`, whose first argument is the command.
        if facts.repeat == SentinelRepeat::Accumulate
            && let Some(first) = parsed_lines.iter().position(|other| other[0].eq_ignore_ascii_case(&line[0]))
        {
            let first = raw.line_span(first, lines.len());
            diagnostics.push(renamed_twice(raw, &line[0], span, first));
            return None;
        }
        parsed_lines.push(line);
    }
    Some((parsed_lines, misread_span))
}

/// Sentinel refuses to rename one command twice; the comparison is case-insensitive.
fn renamed_twice(raw: &RawSetting<'_>, command: &str, span: Span, first: Span) -> Diagnostic {
    let title = format!("`{}` renames `{command}` twice", raw.name.value);
    Diagnostic::new(builtin::CONTRADICTORY_SETTINGS, span, title)
        .related(first, "also renamed here")
        .help("keep one of them")
        .note("Sentinel refuses to start with both")
        .owned_by(raw.context.owner)
}
