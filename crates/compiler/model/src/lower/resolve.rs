//! Resolves a key of a `config` table to a directive, a Sentinel setting or a memcached option of the target version.
//!
//! A *target* covers a range of versions: `version = "7.2"` means any 7.2.x. The catalog has a *revision* of a
//! setting's facts for each range of versions in which they stay the same. A name must be valid in the whole target.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Spanned, builtin, quoted_list};
use cachewright_servers::catalog;
use cachewright_servers::catalog::memcached::MemcachedOption;
use cachewright_servers::catalog::sentinel::{SentinelDirective, SentinelFacts};
use cachewright_servers::catalog::{
    Directive, DirectiveFacts, Revision, Target, Version, Versioned, memcached, sentinel,
};
use cachewright_servers::value::{UnknownDirectiveOutcome, unknown_directive_outcome};

use super::config::{ConfigContext, ConfigScope};
use super::{directive, memcached_option, sentinel_setting};
use crate::server::last_known_version;

/// A catalog entry, with its facts in the newest target version.
#[derive(Debug, Clone)]
pub enum ResolvedName {
    Directive(&'static Directive, &'static DirectiveFacts),
    Sentinel(&'static SentinelDirective, &'static SentinelFacts),
    MemcachedOption(&'static MemcachedOption),
    /// A setting that is not in the catalog, but may belong to a module or a newer version.
    Unchecked(String),
}

impl ResolvedName {
    pub fn name(&self) -> &str {
        match self {
            ResolvedName::Directive(_, facts) => facts.name,
            ResolvedName::Sentinel(_, facts) => facts.name,
            ResolvedName::MemcachedOption(option) => option.name,
            ResolvedName::Unchecked(name) => name,
        }
    }

    pub(super) fn directive(&self) -> Option<&'static Directive> {
        match self {
            ResolvedName::Directive(directive, _) => Some(directive),
            _ => None,
        }
    }

    pub fn is_secret(&self) -> bool {
        match self {
            ResolvedName::Directive(directive, _) => directive.secret,
            ResolvedName::Sentinel(directive, _) => directive.secret,
            ResolvedName::MemcachedOption(_) | ResolvedName::Unchecked(_) => false,
        }
    }
}

/// Resolves a key. If the target has no such setting, reports it and returns the name to mark as invalid.
pub fn resolve(
    name: &Spanned<String>,
    context: ConfigContext<'_>,
    diagnostics: &mut Diagnostics,
) -> Result<ResolvedName, String> {
    match context.scope {
        ConfigScope::Server => directive::resolve(name, context, diagnostics),
        ConfigScope::Sentinel(set, scope) => {
            sentinel_setting::resolve(name, set, scope, context, diagnostics)
        }
        ConfigScope::Memcached => memcached_option::resolve(name, context, diagnostics),
    }
}

/// The target's name for a setting, if it is known.
pub(super) fn canonical_name(name: &str, context: ConfigContext<'_>) -> Option<&'static str> {
    fn newest<D, F>(definition: &Versioned<D, F>, target: &Target) -> &'static str {
        definition.revisions_in(target.versions).last().map_or(definition.name, |facts| facts.name)
    }
    let target = context.target;
    match context.scope {
        ConfigScope::Server => catalog::directive(target, name).map(|definition| newest(definition, target)),
        ConfigScope::Sentinel(..) => {
            sentinel::directive(target, name).map(|definition| newest(definition, target))
        }
        ConfigScope::Memcached => memcached::option(name).map(|definition| newest(definition, target)),
    }
}

/// Checks that every target version has the setting under this name, and returns its catalog entry for the newest one.
pub(super) fn check_available<D, F>(
    definition: &'static Versioned<D, F>,
    name: &Spanned<String>,
    context: ConfigContext<'_>,
) -> Result<&'static Revision<F>, Box<Diagnostic>> {
    let target = context.target;
    let oldest = definition.at(target.versions.first);
    let newest = definition.revisions_in(target.versions).last();
    let still_exists = definition.at(last_known_version(target)).is_some();
    let (first, last) = match (oldest, newest) {
        (Some(first), Some(last)) if still_exists => (first, last),
        _ => return Err(Box::new(unavailable_in_version(definition, name, context))),
    };
    // The setting exists throughout, but one end of the range may know it under another name.
    match [first, last].into_iter().find(|facts| !facts.has_name(name)) {
        None => Ok(last),
        Some(facts) => {
            let engine = target.engine.title();
            let versions = target.versions;
            let title = format!("`{}` is called `{}` in {engine} {versions}", name.value, facts.name);
            Err(Box::new(
                Diagnostic::new(builtin::UNAVAILABLE_DIRECTIVE, name.span, title)
                    .related(context.version_span, context.version_label())
                    .help(format!("write `{}`", facts.name))
                    .fix(name.span, facts.name),
            ))
        }
    }
}

/// Reports an old name that still works.
pub(super) fn check_old_name<F>(facts: &Revision<F>, name: &Spanned<String>) -> Option<Diagnostic> {
    if facts.name.eq_ignore_ascii_case(name) {
        return None;
    }
    let title = format!("`{}` is the old name of `{}`", name.value, facts.name);
    Some(
        Diagnostic::new(builtin::RENAMED_DIRECTIVE, name.span, title)
            .help(format!("write `{}`", facts.name))
            .fix(name.span, facts.name),
    )
}

/// The error for a setting that was added after the target version, or removed before it.
fn unavailable_in_version<D, F>(
    definition: &'static Versioned<D, F>,
    name: &Spanned<String>,
    context: ConfigContext<'_>,
) -> Diagnostic {
    let target = context.target;
    let engine = target.engine.title();
    let runs = match context.scope {
        ConfigScope::Sentinel(..) => format!("the sentinels run {}", target.versions),
        _ => format!("`{}` runs {}", context.owner, target.versions),
    };
    let later = definition.revisions.iter().find(|facts| facts.since > target.versions.first);
    let removed = definition.revisions.iter().rev().find_map(|facts| facts.until.map(|until| (until, facts)));
    let diagnostic = |title: String| {
        Diagnostic::new(builtin::UNAVAILABLE_DIRECTIVE, name.span, title)
            .related(context.version_span, context.version_label())
            .note(startup_failure_note(context))
    };
    match (later, removed) {
        (Some(facts), _) => {
            let since = short_version(facts.since);
            let noun = context.setting_noun();
            let raise = if context.uses_spec_syntax() { "raise `version`" } else { "raise the version" };
            let qualifier =
                if matches!(context.scope, ConfigScope::Sentinel(..)) { " of the sentinels" } else { "" };
            diagnostic(format!("`{}` needs {engine} {since}, and {runs}", name.value))
                .help(format!("{raise}{qualifier} to {since} or later, or remove the {noun}"))
        }
        (None, Some((until, facts))) => {
            let diagnostic = diagnostic(format!(
                "`{}` was removed in {engine} {}, and {runs}",
                name.value,
                short_version(until)
            ));
            match facts.renamed {
                Some(renamed) => diagnostic.help(format!("write `{renamed}`")).fix(name.span, renamed),
                None => diagnostic.help("remove it").fix_by_removing(name.span),
            }
        }
        (None, None) => diagnostic(format!("`{}` is not in {engine} {}", name.value, target.versions)),
    }
}

/// Formats a version, without the patch number if that is 0: `7.0`, but `6.2.4`.
pub(super) fn short_version(version: Version) -> String {
    if version.patch == 0 { format!("{}.{}", version.major, version.minor) } else { version.to_string() }
}

/// A diagnostic note that explains how the server fails at startup when it reads an unknown setting.
pub(super) fn startup_failure_note(context: ConfigContext<'_>) -> String {
    let target = context.target;
    let server = format!("a {} {} server", target.engine.title(), target.versions);
    // The note is about unknown directives in general, so ask about an arbitrary name with one argument.
    match (context.scope, unknown_directive_outcome("name", 1, target)) {
        (ConfigScope::Sentinel(..), _) => {
            "a sentinel refuses to start with it (\"Unrecognized sentinel configuration statement\")"
                .to_owned()
        }
        (ConfigScope::Memcached, _) => "memcached refuses to start with an unknown option".to_owned(),
        (ConfigScope::Server, UnknownDirectiveOutcome::Fatal) => {
            format!("{server} refuses to start with it (\"Bad directive or wrong number of arguments\")")
        }
        (
            ConfigScope::Server,
            UnknownDirectiveOutcome::FatalAfterParsing | UnknownDirectiveOutcome::MaybeModuleSetting,
        ) => {
            format!("{server} treats an unknown directive as a module setting, and exits if no module has it")
        }
    }
}

/// Reports a name that is not in the catalog. This is an error unless the target is newer than the catalog. `similar`
/// holds suggestions, best match first.
pub(super) fn report_unknown(
    name: &Spanned<String>,
    similar: &[&'static str],
    context: ConfigContext<'_>,
    diagnostics: &mut Diagnostics,
) -> Result<ResolvedName, String> {
    if context.target.is_newer_than_catalog() {
        let diagnostic = unverified_name("directive", name, context.target).owned_by(context.owner);
        diagnostics.push(match similar.first() {
            Some(similar) => diagnostic.help(format!("did you mean `{similar}`?")),
            None => diagnostic,
        });
        return Ok(ResolvedName::Unchecked(name.value.clone()));
    }
    let title =
        format!("{} has no {} `{}`", context.product(), context.setting_noun(), name.value.escape_debug());
    let diagnostic = Diagnostic::new(builtin::UNKNOWN_DIRECTIVE, name.span, title);
    let diagnostic = match similar {
        [similar] => diagnostic
            .did_you_mean(Spanned::new(name, name.span), similar)
            .note(startup_failure_note(context)),
        [first, ..] => diagnostic
            .help(format!("did you mean {}?", quoted_list(similar).replace(" and ", " or ")))
            .unsafe_fix(name.span, *first)
            .note(startup_failure_note(context)),
        [] => match directive::other_engine_with(name, context) {
            Some(other) => diagnostic.help(format!("it is a directive of {}; remove it", other.title())),
            None => diagnostic.help("remove it, or correct its spelling").note(startup_failure_note(context)),
        },
    };
    diagnostics.push(diagnostic.owned_by(context.owner));
    // Only the setting that was probably meant is unknown. The rules for all others still run.
    let meant = similar.first().and_then(|similar| canonical_name(similar, context));
    Err(meant.unwrap_or(name).to_owned())
}

/// Warns that a name is rendered unchecked, because the target is newer than the catalog.
pub(crate) fn unverified_name(noun: &str, name: &Spanned<String>, target: &Target) -> Diagnostic {
    let server = format!("{} {}", target.engine.title(), target.versions);
    let title =
        format!("cachewright does not know whether {server} has a {noun} `{}`", name.value.escape_debug());
    Diagnostic::new(builtin::UNVERIFIED_VERSION, name.span, title)
        .help("check its spelling: it is rendered as is, and a server may refuse to start with it")
}
