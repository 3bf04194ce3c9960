//! Checks the caches of managed services, each as a spec in memory.

use cachewright_diagnostic::{ArgLayout, Diagnostic, Diagnostics, Needs, Notation, Sources, Syntax, builtin};
use cachewright_lint::{CheckedServer, Compiled, apply_lints, check_where};
use cachewright_model::spec::raw::{RawTable, RawValue};
use cachewright_model::spec::{Date, Layers};
use cachewright_model::{Model, Property, UnknownScope, spec};

use super::partial;
use crate::{ManagedCache, Stack, set_path_with_span};

/// The model has one deployment. It is `None` if the cache has mistakes that prevent one.
pub fn lower(cache: &ManagedCache, sources: &Sources, diagnostics: &mut Diagnostics) -> Option<Model> {
    let (mut root, span) = (RawTable::default(), cache.name.span);
    root.set("format", RawValue::Integer(1), span);
    root.set("name", RawValue::Text(cache.name.value.clone()), span);
    set_path_with_span(
        &mut root,
        &[cache.release.engine.name(), &cache.name],
        RawValue::Table(cache.table.clone()),
        span,
    );
    let layers = Layers {
        sources: sources.clone(),
        root,
        main_file_span: Some(span),
        is_imported: true,
        ..Layers::default()
    };
    let mut model = cachewright_model::lower(&spec::decode(&layers, diagnostics)?, &layers, diagnostics);
    let deployment = model.deployments.first_mut()?;
    deployment.invalid_settings.extend(cache.unknowns.iter().filter_map(|unknown| match &unknown.scope {
        UnknownScope::Setting(name) if name == Property::Password.name() => Some("requirepass".to_owned()),
        UnknownScope::Setting(name) => Some(name.clone()),
        UnknownScope::AnySetting => Some(partial::ALL_SETTINGS.to_owned()),
        _ => None,
    }));
    Some(model)
}

pub(super) fn check(stack: &Stack, today: Date, all: &mut Compiled) {
    for cache in &stack.caches {
        let mut found = Diagnostics::default();
        if let Some(model) = lower(cache, &stack.sources, &mut found) {
            found.append(check_where(&model, |rule| {
                rule.needs == Needs::Settings && (cache.is_server || !rule.is_lint())
            }));
            apply_lints(&model, today, &mut found);
        }
        let is_version_unknown = cache.is_unknown(Property::Version.name());
        found.retain_mut(|diagnostic| {
            // Fixes are edits of a spec, and cannot be applied to Terraform.
            (diagnostic.fix, diagnostic.notation) =
                (None, Some(Notation { syntax: Syntax::Terraform, layout: ArgLayout::Inline, place: None }));
            is_relevant(diagnostic, is_version_unknown)
        });
        all.diagnostics.append(found);
        if cache.is_server {
            let row = CheckedServer {
                name: cache.name.clone(),
                copies: 1,
                release: cache.release,
                is_release_assumed: is_version_unknown,
                is_fork: false,
                unknowns: cache
                    .unknowns
                    .iter()
                    .filter(|unknown| !unknown.reason.is_empty())
                    .cloned()
                    .collect(),
            };
            all.diagnostics.extend(partial::diagnostic(&row));
            all.servers.push(row);
        }
    }
}

fn is_relevant(diagnostic: &Diagnostic, is_version_unknown: bool) -> bool {
    let depends_on_version =
        [builtin::UNAVAILABLE_DIRECTIVE, builtin::UNVERIFIED_ON_PLATFORM].contains(&diagnostic.rule);
    (diagnostic.rule.needs == Needs::Settings
        || [builtin::INVALID_FIELD, builtin::LITERAL_SECRET].contains(&diagnostic.rule))
        && !(is_version_unknown && depends_on_version)
}
