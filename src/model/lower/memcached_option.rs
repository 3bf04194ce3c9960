//! Options of memcached: looks them up, reads their values, and checks whether they work together.

use super::config::{Subject, Typed};
use super::named::{Named, available, unknown};
use super::setting::Reading;
use crate::diagnostic::{At, Diagnostic, Diagnostics, Span, builtin};
use crate::servers::catalog::memcached::{self, MemcachedOption, OptionValue};
use crate::servers::value::{Misread, Written, judge_option, option_rules};

/// Finds the option, or reports why there is none; the error is the invalid name.
pub(super) fn resolve(
    name: &At<String>,
    subject: Subject<'_>,
    findings: &mut Diagnostics,
) -> Result<Named, String> {
    let plain = name.value.trim_start_matches('-');
    let finding = match memcached::option(name) {
        Some(known) if matches!(kind(known), Some(OptionValue::Action { .. })) => action(known, name),
        Some(known) => match available(known, name, subject) {
            Ok(_) => return Ok(Named::Option(known)),
            Err(finding) => *finding,
        },
        None => {
            let mut letters = plain.chars();
            let short = letters.next().filter(|_| letters.next().is_none()).and_then(memcached::flag);
            let Some(known) = short.or_else(|| memcached::option(plain)) else {
                let near = memcached::suggest(subject.target.versions, name);
                return unknown(name, &near, subject, findings);
            };
            let title = format!("write memcached options with their long names, not `{}`", name.value);
            Diagnostic::new(builtin::UNKNOWN_DIRECTIVE, name.span, title)
                .help(format!("write `{}`", known.name))
                .fix(name.span, known.name)
        }
    };
    findings.push(finding.of(subject.deployment));
    Err(name.value.clone())
}

fn kind(known: &MemcachedOption) -> Option<OptionValue> {
    known.revisions.last().map(|facts| facts.value)
}

fn action(known: &MemcachedOption, name: &At<String>) -> Diagnostic {
    if known.name == "extended" {
        return Diagnostic::new(
            builtin::UNKNOWN_DIRECTIVE,
            name.span,
            "`extended` is only a container for other options",
        )
        .help("write these options directly, by name");
    }
    let title = format!("`{}` is not a setting: memcached prints something and exits", known.name);
    Diagnostic::new(builtin::UNKNOWN_DIRECTIVE, name.span, title).help("remove it")
}

/// The canonical value each time that the option is given, and the place of a value that is not read as written. `None` if
/// the value was reported.
pub(super) fn lines(
    reading: &Reading<'_>,
    option: &'static MemcachedOption,
    written: &Written<'_>,
    findings: &mut Diagnostics,
) -> Option<(Vec<Vec<String>>, Option<Span>)> {
    let (mut lines, mut place) = (Vec::new(), None);
    let unit = match kind(option) {
        Some(OptionValue::Atoi(numeric) | OptionValue::Strtol(numeric) | OptionValue::Strtoul(numeric)) => {
            Some(numeric.unit)
        }
        _ => None,
    };
    let is_switch =
        matches!(kind(option), Some(OptionValue::Switch | OptionValue::Ignored { takes_value: false }));
    for text in texts(reading, option, written, findings)? {
        let judgement = judge_option(option, text.as_deref(), reading.subject.target);
        let span = reading.node.span;
        if reading.refused(&judgement, span, None, findings) {
            return None;
        }
        let value = judgement.value().map(ToString::to_string);
        if judgement.misread() == Some(Misread::Ignored) {
            let (name, span) = (&reading.name.value, reading.name.span);
            let title = format!("memcached accepts `{name}` and ignores it");
            let finding = Diagnostic::new(builtin::IGNORED_DIRECTIVE, span, title).help("remove it");
            findings.push(finding.fix_by_removing(span).of(reading.subject.deployment));
            place = Some(span);
        } else {
            let note = value.as_ref().map(|value| format!("it would use `{value}`"));
            place = reading.misread(&judgement, span, unit, note, findings).or(place);
        }
        lines.push(value.into_iter().filter(|_| !is_switch).collect());
    }
    Some((lines, place))
}

/// The text after the option, each time it is given.
fn texts(
    reading: &Reading<'_>,
    option: &'static MemcachedOption,
    written: &Written<'_>,
    findings: &mut Diagnostics,
) -> Option<Vec<Option<String>>> {
    let facts = option.within(reading.subject.target.versions).last()?;
    let scalar = |value: &Written<'_>| match value {
        Written::Text(text) => Some((*text).to_owned()),
        Written::Integer(number) => Some(number.to_string()),
        Written::Float(number) => Some(number.to_string()),
        Written::Bool(_) | Written::List(_) => None,
    };
    let listed = match (facts.value, written) {
        (OptionValue::List { separator }, Written::List(items)) => {
            let texts: Option<Vec<String>> = items.iter().map(scalar).collect();
            texts.map(|texts| vec![Some(texts.join(&separator.to_string()))])
        }
        (_, Written::List(items)) if option.accumulates => {
            items.iter().map(|item| scalar(item).map(Some)).collect()
        }
        (_, Written::Bool(false)) if !facts.takes_value() || facts.default == Some("off") => Some(Vec::new()),
        (OptionValue::Counter, Written::Bool(true)) => Some(vec![Some("1".to_owned())]),
        (_, Written::Bool(true)) if !facts.takes_value() || facts.without_value.is_some() => Some(vec![None]),
        (_, value) => scalar(value).map(|text| vec![Some(text)]),
    };
    let switch = !facts.takes_value() && facts.value != OptionValue::Counter;
    if listed.is_none() || (switch && !matches!(written, Written::Bool(_))) {
        let wanted = match (switch, facts.value) {
            (true, _) => "use `true`, or `false` to leave it out",
            (false, OptionValue::List { .. }) => "use a string or a list of strings",
            (false, _) => "use one string or number",
        };
        findings.push(reading.misshapen(wanted));
        return None;
    }
    listed
}

/// Reports options that do not work together.
pub(super) fn report_together(typed: &Typed, subject: Subject<'_>, findings: &mut Diagnostics) {
    if !typed.invalid.is_empty() {
        return;
    }
    report_negations(typed, subject, findings);
    let given: Vec<(&str, &str)> =
        typed.settings.given().map(|(name, value)| (name, value.unwrap_or_default())).collect();
    let versions = subject.target.versions;
    let mut problems = option_rules(&given, versions.first);
    for problem in option_rules(&given, versions.last) {
        if !problems.iter().any(|other| other.options == problem.options) {
            problems.push(problem);
        }
    }
    for problem in problems {
        let mut spans = problem.options.iter().filter_map(|name| typed.settings.get(name)?.origin.span());
        let span = spans.next().unwrap_or(subject.version_span);
        let mut finding = Diagnostic::new(builtin::CONTRADICTORY_SETTINGS, span, problem.to_string())
            .note("memcached refuses to start with it");
        for other in spans.filter(|other| *other != span) {
            finding = finding.related(other, "set here");
        }
        let cause = typed.misread.iter().find(|(name, _)| problem.options.contains(&name.as_str()));
        if let Some((_, cause)) = cause {
            finding = finding.follows_from(builtin::REINTERPRETED_VALUE, *cause);
        }
        findings.push(finding.of(subject.deployment));
    }
}

/// Reports a switch together with its negation: on a command line the later one wins, but a table has no order.
fn report_negations(typed: &Typed, subject: Subject<'_>, findings: &mut Diagnostics) {
    for option in typed.settings.list() {
        let facts =
            memcached::option(&option.name).and_then(|known| known.within(subject.target.versions).last());
        let Some(negated) = facts.and_then(|facts| facts.negates) else { continue };
        let (Some(other), Some(span)) = (typed.settings.get(negated), option.origin.span()) else { continue };
        let title = format!("`{}` and `{negated}` contradict each other", option.name);
        let mut finding = Diagnostic::new(builtin::ALIAS_CONTRADICTION, span, title)
            .help("keep one of them")
            .note("on a command line, the last one would win, but a table has no order");
        if let Some(other) = other.origin.span() {
            finding = finding.related(other, "also set here");
        }
        findings.push(finding.of(subject.deployment));
    }
}
