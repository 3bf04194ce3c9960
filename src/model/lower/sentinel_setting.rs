//! Sentinel's own settings: looks them up, and checks how Sentinel parses and rewrites their values. Plain directives of
//! the same file are in `directive.rs`.

use super::config::Subject;
use super::named::{Named, available, old_name, unknown};
use super::setting::Reading;
use crate::diagnostic::{At, Diagnostic, Diagnostics, Span, builtin};
use crate::servers::catalog::sentinel::{
    self, Scope, SentinelArgKind, SentinelDirective, SentinelFacts, SentinelRepeat,
};
use crate::servers::catalog::{self, Owner, Unit, closest};
use crate::servers::value::{
    HostNames, Misread, Value, Written, judge_sentinel, sentinel_rewrite, written_sentinel_lines,
};

/// Whether a name under `config` of a set of sentinels is Sentinel's own and not a plain directive. An unknown name
/// counts as Sentinel's own if Sentinel has a similar one, or, in an unknown version, if there is no similar directive.
pub(super) fn is_own(name: &str, subject: Subject<'_>) -> bool {
    let target = subject.target;
    if catalog::directive(target, name).is_some() {
        return false;
    }
    let own = sentinel::directives(target).iter().filter(|directive| directive.scope == Scope::Global);
    sentinel::directive(target, name).is_some()
        || !closest(name, own.map(|directive| directive.name)).is_empty()
        || (target.is_unknown() && catalog::suggest(target, target.versions, name).is_empty())
}

/// Finds the directive, or reports why there is none; the error is the invalid name.
pub(super) fn resolve(
    name: &At<String>,
    set: &str,
    scope: Scope,
    subject: Subject<'_>,
    findings: &mut Diagnostics,
) -> Result<Named, String> {
    let target = subject.target;
    let is_plain = scope == Scope::Primary && catalog::directive(target, name).is_some();
    let Some(directive) = sentinel::directive(target, name) else {
        if is_plain {
            findings.push(elsewhere(Scope::Global, name, set).of(subject.deployment));
            return Err(name.value.clone());
        }
        return unknown(name, &similar(name, scope, subject), subject, findings);
    };
    let (invalid, finding) = if directive.scope != scope {
        (directive.name, elsewhere(directive.scope, name, set))
    } else if let Some(finding) = not_by_hand(directive, name) {
        (directive.name, finding)
    } else {
        match available(directive, name, subject) {
            Ok(facts) => {
                findings.extend(old_name(facts, name).map(|finding| finding.of(subject.deployment)));
                return Ok(Named::Sentinel(directive, facts));
            }
            Err(finding) => (directive.name, *finding),
        }
    };
    findings.push(finding.of(subject.deployment));
    Err(invalid.to_owned())
}

/// Settings that the name may mean.
fn similar(name: &str, scope: Scope, subject: Subject<'_>) -> Vec<&'static str> {
    let here = sentinel::directives(subject.target)
        .iter()
        .filter(|directive| directive.scope == scope && directive.owner != Owner::Server)
        .filter_map(|directive| directive.within(subject.target.versions).last())
        .map(|facts| facts.name);
    closest(name, here)
}

/// A setting of this other scope.
fn elsewhere(scope: Scope, name: &At<String>, set: &str) -> Diagnostic {
    let (title, help) = match scope {
        Scope::Global => (
            format!("`{}` is a setting of a whole sentinel, not of one deployment", name.value),
            format!("write it under `[sentinels.{set}.config]`"),
        ),
        Scope::Primary => (
            format!("`{}` is set for each watched deployment", name.value),
            format!("set it in the deployment: `sentinel = {{ set = \"{set}\", {} = … }}`", name.value),
        ),
    };
    Diagnostic::new(builtin::MISPLACED_KEY, name.span, title).help(help)
}

/// Reports settings that Sentinel writes itself or that follow from the topology.
fn not_by_hand(directive: &SentinelDirective, name: &At<String>) -> Option<Diagnostic> {
    let finding = |help, note| {
        let title = format!("`{}` cannot be set by hand", name.value);
        Diagnostic::new(builtin::DERIVED_BY_HAND, name.span, title).help(help).note(note)
    };
    match directive.owner {
        Owner::Server => Some(finding(
            "remove it",
            "sentinels find it out and write it to their files; a fixed value would reset it",
        )),
        _ if directive.name == "monitor" => Some(finding(
            "set `initial-primary` in the deployment, and `quorum` in its `sentinel` table",
            "the line follows from the deployment's name, its first primary and the quorum",
        )),
        _ => None,
    }
}

/// The arguments of each line as Sentinel reads them. `None` if the value was reported.
pub(super) fn lines(
    reading: &Reading<'_>,
    directive: &'static SentinelDirective,
    facts: &'static SentinelFacts,
    written: &Written<'_>,
    findings: &mut Diagnostics,
) -> Option<Vec<Vec<String>>> {
    let lines = reading.shaped(written_sentinel_lines(facts, written), findings)?;
    let unit = facts.args.first().and_then(|arg| match arg.kind {
        SentinelArgKind::Atoi(numeric) => Some(numeric.unit),
        _ => None,
    });
    let mut all: Vec<Vec<String>> = Vec::new();
    for (at, args) in lines.iter().enumerate() {
        let span = reading.line_span(at, lines.len());
        let judgement = judge_sentinel(directive, args, HostNames::Resolved, reading.subject.target);
        if reading.refused(&judgement, span, None, findings) {
            return None;
        }
        let Some(Value::Args(canonical)) = judgement.value() else { return None };
        let line: Vec<String> =
            canonical.iter().map(|arg| String::from_utf8_lossy(arg).into_owned()).collect();
        let milliseconds = if unit == Some(Unit::Milliseconds) { " milliseconds" } else { "" };
        let note = match judgement.misread() {
            Some(Misread::LineIgnored) => "an empty string does not change the value".to_owned(),
            _ => format!("it would use {}{milliseconds}", line.join(" ")),
        };
        reading.misread(&judgement, span, unit, Some(note), findings);
        if let Err((at, lost)) = sentinel_rewrite(facts, canonical, reading.subject.target) {
            if reading.report_placeholder(findings) {
                return None;
            }
            let what = facts.args.get(at).map_or("", |arg| arg.name);
            let name = &reading.name.value;
            let title = format!("sentinel.conf cannot hold this {what} of `{name}`: it {}", lost.reason);
            findings.push(
                Diagnostic::new(builtin::UNREPRESENTABLE, span, title)
                    .help("use a text without spaces, quotes and line breaks")
                    .note("Sentinel rewrites its file without quotes, and would then refuse to start")
                    .of(reading.subject.deployment),
            );
            return None;
        }
        if facts.repeat == SentinelRepeat::Accumulate {
            let same = |other: &Vec<String>| other[0].eq_ignore_ascii_case(&line[0]);
            if let Some(first) = all.iter().position(same) {
                let first = reading.line_span(first, lines.len());
                findings.push(renamed_twice(reading, &line[0], [span, first]));
                return None;
            }
        }
        all.push(line);
    }
    Some(all)
}

/// Sentinel refuses to rename one command twice; it compares without regard to case.
fn renamed_twice(reading: &Reading<'_>, command: &str, [span, first]: [Span; 2]) -> Diagnostic {
    let title = format!("`{}` renames `{command}` twice", reading.name.value);
    Diagnostic::new(builtin::CONTRADICTORY_SETTINGS, span, title)
        .related(first, "also renamed here")
        .help("keep one of them")
        .note("Sentinel refuses to start with both")
        .of(reading.subject.deployment)
}
