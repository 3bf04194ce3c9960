//! What a name under `config` means for its target: a directive, a setting of Sentinel, an option of memcached, or one
//! that a module or a new version may know.

use super::config::{Kind, Subject};
use super::{directive, memcached_option, sentinel_setting};
use crate::diagnostic::{At, Diagnostic, Diagnostics, builtin};
use crate::servers::catalog::memcached::{self, MemcachedOption};
use crate::servers::catalog::sentinel::{self, SentinelDirective, SentinelFacts};
use crate::servers::catalog::{self, Directive, Facts, Revision, Target, Version, Versioned};
use crate::servers::value::{Unknown, unknown_directive};

/// What a name means, with the facts of the newest version of the target.
#[derive(Debug, Clone)]
pub(super) enum Named {
    Directive(&'static Directive, &'static Facts),
    Sentinel(&'static SentinelDirective, &'static SentinelFacts),
    Option(&'static MemcachedOption),
    /// A setting of a module or of a new version.
    Foreign(String),
}

impl Named {
    /// The name that the target uses.
    pub(super) fn name(&self) -> &str {
        match self {
            Named::Directive(_, facts) => facts.name,
            Named::Sentinel(_, facts) => facts.name,
            Named::Option(option) => option.name,
            Named::Foreign(name) => name,
        }
    }

    pub(super) fn directive(&self) -> Option<&'static Directive> {
        match self {
            Named::Directive(directive, _) => Some(directive),
            _ => None,
        }
    }

    pub(super) fn is_secret(&self) -> bool {
        match self {
            Named::Directive(directive, _) => directive.secret,
            Named::Sentinel(directive, _) => directive.secret,
            Named::Option(_) | Named::Foreign(_) => false,
        }
    }
}

/// Finds what a name means, or reports why the target has no such setting; the error is the invalid name.
pub(super) fn resolve(
    name: &At<String>,
    subject: Subject<'_>,
    findings: &mut Diagnostics,
) -> Result<Named, String> {
    match subject.kind {
        Kind::Server => directive::resolve(name, subject, findings),
        Kind::Sentinel(set, scope) => sentinel_setting::resolve(name, set, scope, subject, findings),
        Kind::Memcached => memcached_option::resolve(name, subject, findings),
    }
}

/// The target's name for a setting, if it is known.
pub(super) fn newest_name(name: &str, subject: Subject<'_>) -> Option<&'static str> {
    fn newest<D, F>(known: &Versioned<D, F>, target: &Target) -> &'static str {
        known.within(target.versions).last().map_or(known.name, |facts| facts.name)
    }
    let target = subject.target;
    match subject.kind {
        Kind::Server => catalog::directive(target, name).map(|known| newest(known, target)),
        Kind::Sentinel(..) => sentinel::directive(target, name).map(|known| newest(known, target)),
        Kind::Memcached => memcached::option(name).map(|known| newest(known, target)),
    }
}

/// The facts of the newest version, if every version of the target has the setting by this name.
pub(super) fn available<D, F>(
    known: &'static Versioned<D, F>,
    name: &At<String>,
    subject: Subject<'_>,
) -> Result<&'static Revision<F>, Box<Diagnostic>> {
    let target = subject.target;
    let in_all = known.at(last_known(target)).and(known.at(target.versions.first));
    let (Some(first), Some(last)) = (in_all, known.within(target.versions).last()) else {
        return Err(Box::new(not_in_version(known, name, subject)));
    };
    match [first, last].into_iter().find(|facts| !facts.knows(name)) {
        None => Ok(last),
        Some(facts) => {
            let (engine, versions) = (target.engine.title(), target.versions);
            let title = format!("`{}` is called `{}` in {engine} {versions}", name.value, facts.name);
            Err(Box::new(
                Diagnostic::new(builtin::UNAVAILABLE_DIRECTIVE, name.span, title)
                    .related(subject.version_span, subject.version_here())
                    .help(format!("write `{}`", facts.name))
                    .fix(name.span, facts.name),
            ))
        }
    }
}

/// Reports an old name that still works.
pub(super) fn old_name<F>(facts: &Revision<F>, name: &At<String>) -> Option<Diagnostic> {
    let title = format!("`{}` is the old name of `{}`", name.value, facts.name);
    (!facts.name.eq_ignore_ascii_case(name)).then(|| {
        Diagnostic::new(builtin::RENAMED_DIRECTIVE, name.span, title)
            .help(format!("write `{}`", facts.name))
            .fix(name.span, facts.name)
    })
}

/// The newest version of the target with known facts.
fn last_known(target: &Target) -> Version {
    let minor = catalog::minor(target, target.versions.first);
    minor.map_or(target.versions.last, |minor| {
        minor.last_known.min(target.versions.last).max(target.versions.first)
    })
}

fn not_in_version<D, F>(
    known: &'static Versioned<D, F>,
    name: &At<String>,
    subject: Subject<'_>,
) -> Diagnostic {
    let target = subject.target;
    let engine = target.engine.title();
    let runs = match subject.kind {
        Kind::Sentinel(..) => format!("the sentinels run {}", target.versions),
        _ => format!("`{}` runs {}", subject.deployment, target.versions),
    };
    let later = known.revisions.iter().find(|facts| facts.since > target.versions.first);
    let gone = known.revisions.iter().rev().find_map(|facts| facts.until.map(|until| (until, facts)));
    let finding = |title: String| {
        Diagnostic::new(builtin::UNAVAILABLE_DIRECTIVE, name.span, title)
            .related(subject.version_span, subject.version_here())
            .note(refusal(subject))
    };
    match (later, gone) {
        (Some(facts), _) => {
            let (since, word) = (short(facts.since), subject.word());
            let whose = if matches!(subject.kind, Kind::Sentinel(..)) { " of the sentinels" } else { "" };
            finding(format!("`{}` needs {engine} {since}, and {runs}", name.value))
                .help(format!("raise `version`{whose} to {since} or later, or remove the {word}"))
        }
        (None, Some((until, facts))) => {
            let finding =
                finding(format!("`{}` was removed in {engine} {}, and {runs}", name.value, short(until)));
            match facts.renamed {
                Some(renamed) => finding.help(format!("write `{renamed}`")).fix(name.span, renamed),
                None => finding.help("remove it").fix_by_removing(name.span),
            }
        }
        (None, None) => finding(format!("`{}` is not in {engine} {}", name.value, target.versions)),
    }
}

/// `7.0` for a first patch, `6.2.4` otherwise.
pub(super) fn short(version: Version) -> String {
    if version.patch == 0 { format!("{}.{}", version.major, version.minor) } else { version.to_string() }
}

/// What the target does with an unknown name.
pub(super) fn refusal(subject: Subject<'_>) -> String {
    let target = subject.target;
    let server = format!("a {} {} server", target.engine.title(), target.versions);
    match (subject.kind, unknown_directive("name", 1, target)) {
        (Kind::Sentinel(..), _) => {
            "a sentinel refuses to start with it (\"Unrecognized sentinel configuration statement\")"
                .to_owned()
        }
        (Kind::Memcached, _) => "memcached refuses to start with an unknown option".to_owned(),
        (Kind::Server, Unknown::Fatal) => {
            format!("{server} refuses to start with it (\"Bad directive or wrong number of arguments\")")
        }
        (Kind::Server, Unknown::FatalLater | Unknown::PerhapsAModules) => {
            format!("{server} expects a module to know it, and exits if none does")
        }
    }
}

/// An unknown name. A version that is newer than the catalogue may have it; otherwise, it is an error. `near` are similar
/// names, best match first.
pub(super) fn unknown(
    name: &At<String>,
    near: &[&'static str],
    subject: Subject<'_>,
    findings: &mut Diagnostics,
) -> Result<Named, String> {
    let others = (!near.is_empty())
        .then(|| format!("did you mean {}?", crate::diagnostic::listed(near).replace(" and ", " or ")));
    if subject.target.is_unknown() {
        let finding = perhaps_new("directive", name, subject.target).of(subject.deployment);
        findings.push(match near.first() {
            Some(near) => finding.help(format!("did you mean `{near}`?")),
            None => finding,
        });
        return Ok(Named::Foreign(name.value.clone()));
    }
    let title = format!("{} has no {} `{}`", subject.reader(), subject.word(), name.value.escape_debug());
    let finding = Diagnostic::new(builtin::UNKNOWN_DIRECTIVE, name.span, title);
    let finding = match (near, others) {
        ([near], _) => finding.meant(At::new(name, name.span), near).note(refusal(subject)),
        ([first, ..], Some(others)) => finding.help(others).guess(name.span, *first).note(refusal(subject)),
        _ => match directive::of_another_engine(name, subject) {
            Some(other) => finding.help(format!("it is a directive of {}; remove it", other.title())),
            None => finding.help("remove it, or correct its spelling").note(refusal(subject)),
        },
    };
    findings.push(finding.of(subject.deployment));
    Err(name.value.clone())
}

/// Says that a name is written as it is given, because the version may know it.
pub(in crate::model) fn perhaps_new(what: &str, name: &At<String>, target: &Target) -> Diagnostic {
    let server = format!("{} {}", target.engine.title(), target.versions);
    let title =
        format!("cachewright does not know whether {server} has a {what} `{}`", name.value.escape_debug());
    Diagnostic::new(builtin::UNVERIFIED_VERSION, name.span, title)
        .help("check its spelling: it is rendered as is, and a server may refuse to start with it")
}
