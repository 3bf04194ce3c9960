//! Options of memcached: looks them up, reads their values, and checks whether they work together.
//!
//! A spec writes options as a table, but memcached takes them on its command line. So one entry becomes any number of
//! *occurrences* of the option, each with or without an argument. A value is *misread* if memcached accepts it but uses
//! another one, as it reads `64g` as 64 megabytes.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, Spanned, builtin};
use cachewright_servers::catalog::memcached;
use cachewright_servers::catalog::memcached::{MemcachedOption, OptionValue};
use cachewright_servers::names::{EXTENDED, LOGFILE};
use cachewright_servers::value::{Misread, SpecValue, option_conflicts, validate_option};

use super::config::{ConfigContext, MergedConfig};
use super::resolve::{ResolvedName, check_available, report_unknown};
use super::setting::RawSetting;

/// In the single argument `-o modern`, the value starts with a space, which only newer versions skip. No version skips
/// one after a comma.
const SPACE_HELP: &str = "write the flag and its value as two arguments, with no space in the value";

/// Looks up an option. If it cannot be used, reports why and returns the name to mark as invalid in `Err`.
pub(super) fn resolve(
    name: &Spanned<String>,
    context: ConfigContext<'_>,
    diagnostics: &mut Diagnostics,
) -> Result<ResolvedName, String> {
    let diagnostic = match memcached::option(name) {
        Some(definition) if matches!(value_kind(definition), Some(OptionValue::Action { .. })) => {
            not_a_setting(definition, name)
        }
        Some(definition) => match check_available(definition, name, context) {
            Ok(_) => return Ok(ResolvedName::MemcachedOption(definition)),
            Err(diagnostic) => *diagnostic,
        },
        // Debian's memcached.conf has this line for its old init script. Under systemd, it has no effect there either.
        None if name.value == LOGFILE && context.uses_spec_syntax() => Diagnostic::new(
            builtin::IGNORED_DIRECTIVE,
            name.span,
            "`logfile` has no effect: memcached logs to standard error",
        )
        .help("remove it")
        .fix_by_removing(name.span),
        None if memcached::option(name.trim_start()).is_some() => {
            let title = format!("memcached refuses the space before `{}`", name.trim_start());
            Diagnostic::new(builtin::UNKNOWN_DIRECTIVE, name.span, title).help(SPACE_HELP)
        }
        None => {
            let Some(definition) = option_meant(name) else {
                let similar = memcached::suggest(context.target.versions, name);
                return report_unknown(name, &similar, context, diagnostics);
            };
            let title = format!("write memcached options with their long names, not `{}`", name.value);
            Diagnostic::new(builtin::UNKNOWN_DIRECTIVE, name.span, title)
                .help(format!("write `{}`", definition.name))
                .fix(name.span, definition.name)
        }
    };
    diagnostics.push(diagnostic.owned_by(context.owner));
    Err(option_meant(name).map_or(name.as_str(), |definition| definition.name).to_owned())
}

/// The option in `memory-limit`, `--memory-limit` or `-m`.
fn option_meant(name: &str) -> Option<&'static MemcachedOption> {
    let without_dashes = name.trim_start().trim_start_matches('-');
    let mut letters = without_dashes.chars();
    let short = match (letters.next(), letters.next()) {
        (Some(letter), None) => memcached::option_by_short_flag(letter),
        _ => None,
    };
    short.or_else(|| memcached::option(without_dashes))
}

fn value_kind(definition: &MemcachedOption) -> Option<OptionValue> {
    definition.revisions.last().map(|facts| facts.value)
}

fn not_a_setting(definition: &MemcachedOption, name: &Spanned<String>) -> Diagnostic {
    if definition.name == EXTENDED {
        return Diagnostic::new(
            builtin::UNKNOWN_DIRECTIVE,
            name.span,
            "`extended` is only a container for other options",
        )
        .help(
            "write each as a setting, such as `ext_path = \"…\"`; leave out `modern`, which is the default",
        );
    }
    let title = format!("`{}` is not a setting: memcached prints something and exits", definition.name);
    Diagnostic::new(builtin::UNKNOWN_DIRECTIVE, name.span, title).help("remove it")
}

/// The canonical arguments of each occurrence of the option, and the span of a value that memcached would
/// misinterpret. Returns `None` after reporting an invalid value.
pub(super) fn lines(
    raw: &RawSetting<'_>,
    option: &'static MemcachedOption,
    written: &SpecValue<'_>,
    diagnostics: &mut Diagnostics,
) -> Option<(Vec<Vec<String>>, Option<Span>)> {
    let mut lines = Vec::new();
    let mut misread_span = None;
    let unit = match value_kind(option) {
        Some(OptionValue::Atoi(numeric) | OptionValue::Strtol(numeric) | OptionValue::Strtoul(numeric)) => {
            Some(numeric.unit)
        }
        _ => None,
    };
    let is_switch =
        matches!(value_kind(option), Some(OptionValue::Switch | OptionValue::Ignored { takes_value: false }));
    for text in arguments(raw, option, written, diagnostics)? {
        let validation = validate_option(option, text.as_deref(), raw.context.target);
        let span = raw.span;
        let trimmed = text.as_deref().map(str::trim_start);
        if validation.rejection().is_some()
            && validate_option(option, trimmed, raw.context.target).rejection().is_none()
        {
            let title = format!("memcached refuses the space before the value of `{}`", raw.name.value);
            let diagnostic = Diagnostic::new(builtin::INVALID_VALUE, span, title).help(SPACE_HELP);
            diagnostics.push(diagnostic.owned_by(raw.context.owner));
            return None;
        }
        if raw.report_rejection(&validation, span, None, diagnostics) {
            return None;
        }
        let value = validation.value().map(ToString::to_string);
        if validation.misread() == Some(Misread::Ignored) {
            let span = raw.name.span;
            let title = format!("memcached accepts `{}` and ignores it", raw.name.value);
            let diagnostic = Diagnostic::new(builtin::IGNORED_DIRECTIVE, span, title).help("remove it");
            diagnostics.push(diagnostic.fix_by_removing(span).owned_by(raw.context.owner));
        } else {
            let note = value.as_ref().map(|value| format!("it would use `{value}`"));
            misread_span = raw.report_misread(&validation, span, unit, note, diagnostics).or(misread_span);
        }
        lines.push(match value {
            Some(value) if !is_switch => vec![value],
            _ => Vec::new(),
        });
    }
    Some((lines, misread_span))
}

/// Turns a value into the occurrences of the option on the command line: each has its argument, or `None` for a flag.
/// Returns `None` after reporting a value of the wrong type.
fn arguments(
    raw: &RawSetting<'_>,
    option: &'static MemcachedOption,
    written: &SpecValue<'_>,
    diagnostics: &mut Diagnostics,
) -> Option<Vec<Option<String>>> {
    let facts = option.revisions_in(raw.context.target.versions).last()?;
    let occurrences = match (facts.value, written) {
        // The items are joined into one argument.
        (OptionValue::List { separator }, SpecValue::List(items)) => {
            let arguments: Option<Vec<String>> = items.iter().map(scalar_text).collect();
            arguments.map(|arguments| vec![Some(arguments.join(&separator.to_string()))])
        }
        // The option is repeated for each item.
        (_, SpecValue::List(items)) if option.accumulates => {
            items.iter().map(|item| scalar_text(item).map(Some)).collect()
        }
        // `false` leaves the option out.
        (_, SpecValue::Bool(false)) if !facts.takes_value() || facts.default == Some("off") => {
            Some(Vec::new())
        }
        // A counter, such as `-v`, counts its repetitions. `true` means once.
        (OptionValue::Counter, SpecValue::Bool(true)) => Some(vec![Some("1".to_owned())]),
        // `true` gives the option without an argument.
        (_, SpecValue::Bool(true)) if !facts.takes_value() || facts.without_value.is_some() => {
            Some(vec![None])
        }
        (_, value) => scalar_text(value).map(|text| vec![Some(text)]),
    };

    let switch = !facts.takes_value() && facts.value != OptionValue::Counter;
    if occurrences.is_none() || (switch && !matches!(written, SpecValue::Bool(_))) {
        let help = match (switch, facts.value) {
            (true, _) => "use `true`, or `false` to leave it out",
            (false, OptionValue::List { .. }) => "use a string or a list of strings",
            (false, _) => "use one string or number",
        };
        diagnostics.push(raw.shape_error(help));
        return None;
    }
    occurrences
}

/// A string or a number as an argument.
fn scalar_text(value: &SpecValue<'_>) -> Option<String> {
    match value {
        SpecValue::Text(text) => Some((*text).to_owned()),
        SpecValue::Integer(number) => Some(number.to_string()),
        SpecValue::Float(number) => Some(number.to_string()),
        SpecValue::Bool(_) | SpecValue::List(_) => None,
    }
}

/// Reports combinations of options that the oldest or the newest version of the target refuses to start with.
pub fn report_conflicts(merged: &MergedConfig, context: ConfigContext<'_>, diagnostics: &mut Diagnostics) {
    // The name `config` marks the whole table as unknown, so any option could have any value.
    report_negations(merged, context, diagnostics);
    let given: Vec<(&str, &str)> =
        merged.settings.arguments().map(|(name, value)| (name, value.unwrap_or_default())).collect();
    let versions = context.target.versions;
    let mut problems = option_conflicts(&given, versions.first);
    for problem in option_conflicts(&given, versions.last) {
        if !problems.iter().any(|other| other.options == problem.options) {
            problems.push(problem);
        }
    }

    // An invalid option is missing from the settings, so its default was used instead.
    problems.retain(|problem| !problem.options.iter().any(|name| merged.invalid_settings.contains(*name)));
    for problem in problems {
        let mut spans = problem.options.iter().filter_map(|name| merged.settings.get(name)?.origin.span());
        let span = spans.next().unwrap_or(context.version_span);
        let mut diagnostic = Diagnostic::new(builtin::CONTRADICTORY_SETTINGS, span, problem.to_string())
            .note("memcached refuses to start with it");
        for other in spans.filter(|other| *other != span) {
            diagnostic = diagnostic.related(other, "set here");
        }
        // The conflict may only exist because memcached misreads one of the values.
        let cause = merged.misread_options.iter().find(|(name, _)| problem.options.contains(&name.as_str()));
        if let Some((_, cause)) = cause {
            diagnostic = diagnostic.caused_by(builtin::REINTERPRETED_VALUE, *cause);
        }
        diagnostics.push(diagnostic.owned_by(context.owner));
    }
}

/// Reports a switch together with its negation: on a command line the later one wins, but a table has no order.
fn report_negations(merged: &MergedConfig, context: ConfigContext<'_>, diagnostics: &mut Diagnostics) {
    for option in merged.settings.list() {
        let facts = memcached::option(&option.name)
            .and_then(|definition| definition.revisions_in(context.target.versions).last());
        let Some(negated) = facts.and_then(|facts| facts.negates) else { continue };
        let (Some(other), Some(span)) = (merged.settings.get(negated), option.origin.span()) else {
            continue;
        };
        let title = format!("`{}` and `{negated}` contradict each other", option.name);
        let mut diagnostic = Diagnostic::new(builtin::CONFLICTING_ALIASES, span, title)
            .help("keep one of them")
            .note("on a command line, the last one would win, but a table has no order");
        if let Some(other) = other.origin.span() {
            diagnostic = diagnostic.related(other, "also set here");
        }
        diagnostics.push(diagnostic.owned_by(context.owner));
    }
}
