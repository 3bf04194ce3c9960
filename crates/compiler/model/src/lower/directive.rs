//! Looks up a directive of redis.conf, and checks that the target supports it.
//!
//! The *target* is the engine, range of versions and build that a deployment declares. The *facts* of a directive are what
//! the catalog knows about it in one range of versions.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, Spanned, builtin};
use cachewright_servers::catalog;
use cachewright_servers::catalog::{
    Directive, DirectiveFacts, Engine, MissingFeatureBehavior, SettingOwner, Target, ValueKind,
};
use cachewright_servers::value::{UnknownDirectiveOutcome, unknown_directive_outcome};

use super::config::{ConfigContext, ConfigScope};
use super::resolve::{
    ResolvedName, check_available, check_old_name, report_unknown, short_version, startup_failure_note,
};

/// The facts of the newest version of the target that has the directive.
pub(super) fn newest_facts(
    directive: &'static Directive,
    target: &Target,
) -> Option<&'static DirectiveFacts> {
    directive.revisions_in(target.versions).last()
}

/// Looks up a directive. If it cannot be used, reports why and returns the name to mark as invalid in `Err`.
pub(super) fn resolve(
    name: &Spanned<String>,
    context: ConfigContext<'_>,
    diagnostics: &mut Diagnostics,
) -> Result<ResolvedName, String> {
    let target = context.target;
    let Some(directive) = catalog::directive(target, name) else {
        // Some versions keep an unknown name that has a value, in case a module defines it.
        let arg_count = 1;
        if unknown_directive_outcome(name, arg_count, target) == UnknownDirectiveOutcome::MaybeModuleSetting {
            return Ok(ResolvedName::Unchecked(name.value.clone()));
        }
        return report_unknown(name, &catalog::suggest(target, target.versions, name), context, diagnostics);
    };
    match check_usable(directive, name, context) {
        Ok(facts) if directive.owner == SettingOwner::Server => {
            diagnostics.push(managed_by_server(name).owned_by(context.owner));
            Err(facts.name.to_owned())
        }
        Ok(facts) => {
            if let Some(diagnostic) = check_deprecated(facts, name, context) {
                diagnostics.push(diagnostic.owned_by(context.owner));
            }
            Ok(ResolvedName::Directive(directive, facts))
        }
        Err(diagnostic) => {
            diagnostics.push(diagnostic.owned_by(context.owner));
            Err(newest_facts(directive, target).map_or(directive.name, |facts| facts.name).to_owned())
        }
    }
}

/// Checks that both the version and the build of the target have the directive, and returns its newest facts.
fn check_usable(
    directive: &'static Directive,
    name: &Spanned<String>,
    context: ConfigContext<'_>,
) -> Result<&'static DirectiveFacts, Box<Diagnostic>> {
    let facts = check_available(directive, name, context)?;
    match missing_feature(directive, facts, name, context) {
        Some(diagnostic) => Err(Box::new(diagnostic)),
        None => Ok(facts),
    }
}

/// `replicaof` and the like change while servers run, so a file must not set them.
fn managed_by_server(name: &Spanned<String>) -> Diagnostic {
    Diagnostic::new(
        builtin::DERIVED_SETTING_CONFLICT,
        name.span,
        format!("`{}` cannot be set by hand", name.value),
    )
    .help("set the initial roles with `initial-primary` and `replicas`, or name a primary outside the spec in `replica-of`")
    .note("servers change it at every failover; a fixed value would demote a promoted primary")
}

/// Checks that every version of the target supports a setting derived from a key of the spec. The error names the
/// key.
pub(super) fn check_derived_available(
    directive: &'static Directive,
    key: Span,
    context: ConfigContext<'_>,
) -> Result<(), Box<Diagnostic>> {
    let target = context.target;
    // It is only an error if the oldest version lacks the directive, and a later one adds it.
    let Some(later) = directive.revisions.iter().find(|facts| facts.since > target.versions.first) else {
        return Ok(());
    };
    if directive.at(target.versions.first).is_some() {
        return Ok(());
    }
    let spec_key = directive.from_spec.map_or_else(|| format!("`{}`", directive.name), str::to_owned);
    let engine = target.engine.title();
    let since = short_version(later.since);
    let title =
        format!("{spec_key} needs {engine} {since}, and `{}` runs {}", context.owner, target.versions);
    let diagnostic = Diagnostic::new(builtin::UNAVAILABLE_DIRECTIVE, key, title)
        .related(context.version_span, "the version is set here")
        .help(format!("raise `version` to {since} or later, or remove it"))
        .note(format!("it sets `{}`: {}", directive.name, startup_failure_note(context)));
    Err(Box::new(diagnostic.owned_by(context.owner)))
}

/// Reports a directive that needs a feature that the build lacks.
fn missing_feature(
    directive: &'static Directive,
    newest: &'static DirectiveFacts,
    name: &Spanned<String>,
    context: ConfigContext<'_>,
) -> Option<Diagnostic> {
    let target = context.target;
    let oldest_and_newest = directive.at(target.versions.first).into_iter().chain([newest]);
    // Only count a feature without which the server does not know the name at all.
    let feature_gated =
        oldest_and_newest.filter(|facts| facts.without_feature == MissingFeatureBehavior::Unknown);
    let feature =
        feature_gated.filter_map(|facts| facts.needs).find(|feature| !target.build.has(*feature))?;
    let title = format!("`{}` needs a build with {feature}", name.value);
    let help = format!("remove it, or {}", context.feature_help(feature.declaration()));
    Some(Diagnostic::new(builtin::UNAVAILABLE_DIRECTIVE, name.span, title).help(help))
}

/// Reports a directive that the target ignores or has renamed.
fn check_deprecated(
    facts: &'static DirectiveFacts,
    name: &Spanned<String>,
    context: ConfigContext<'_>,
) -> Option<Diagnostic> {
    let engine = context.target.engine.title();
    let versions = context.target.versions;
    if facts.kind != ValueKind::Ignored {
        let note = format!("{engine} {versions} accepts and shows both names");
        return check_old_name(facts, name).map(|diagnostic| diagnostic.note(note));
    }
    let title = format!("{engine} {versions} accepts `{}` and ignores it", name.value);
    let diagnostic = Diagnostic::new(builtin::IGNORED_DIRECTIVE, name.span, title);
    Some(match (facts.renamed, facts.instead) {
        (Some(renamed), _) => diagnostic.help(format!("use `{renamed}` instead")),
        (None, Some(instead)) => {
            diagnostic.help(format!("remove it, and use `{instead}` instead")).fix_by_removing(name.span)
        }
        (None, None) => diagnostic.help("remove it").fix_by_removing(name.span),
    })
}

/// The other engine, if the name is a directive there.
pub(super) fn other_engine_with(name: &str, context: ConfigContext<'_>) -> Option<Engine> {
    if !matches!(context.scope, ConfigScope::Server) {
        return None;
    }
    [Engine::Redis, Engine::Valkey]
        .into_iter()
        .find(|other| *other != context.target.engine && catalog::directive(*other, name).is_some())
}
