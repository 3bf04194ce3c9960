//! Checks the caches of managed services, each as a spec in memory.

use std::collections::BTreeSet;

use cachewright_diagnostic::{ArgLayout, Diagnostics, Fact, Notation, Sources, Syntax};
use cachewright_lint::{CheckedServer, Compiled, Gap, apply_lints, gaps};
use cachewright_model::spec::raw::{RawTable, RawValue};
use cachewright_model::spec::{Date, Layers};
use cachewright_model::{Knowledge, Model, Property, UnknownScope, spec};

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
    model.knowledge = knowledge(cache);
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
        let mut missing = BTreeSet::from([Gap::Fact(Fact::Settings)]);
        if let Some(model) = lower(cache, &stack.sources, &mut found) {
            missing =
                model.deployments.iter().flat_map(|deployment| gaps(model.knowledge, deployment)).collect();
            let mut of_rules = cachewright_lint::check(&model);
            // A parameter group or a user alone can be invalid, but there is no server to give advice about.
            of_rules.retain_mut(|diagnostic| cache.is_server || !diagnostic.rule.is_lint());
            found.append(of_rules);
            apply_lints(&model, today, &mut found);
        }
        let known = knowledge(cache).known;
        found.retain_mut(|diagnostic| {
            // Fixes are edits of a spec, and cannot be applied to Terraform.
            (diagnostic.fix, diagnostic.notation) =
                (None, Some(Notation { syntax: Syntax::Terraform, layout: ArgLayout::Inline, place: None }));
            diagnostic.rule.applies(known)
        });
        all.diagnostics.append(found);
        if cache.is_server {
            let row = CheckedServer {
                name: cache.name.clone(),
                copies: 1,
                release: cache.release,
                is_release_assumed: !known.has(Fact::Version),
                gaps: missing,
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

fn knowledge(cache: &ManagedCache) -> Knowledge {
    let mut knowledge = Knowledge::of(&[
        Fact::Resource,
        Fact::Settings,
        Fact::Users,
        Fact::DefaultUserRules,
        Fact::ProtectedMode,
    ]);
    if !cache.is_unknown(Property::Version.name()) {
        knowledge.add(Fact::Version);
        knowledge.add(Fact::ChannelDefault);
    }
    if [Property::Replicas, Property::Shards].iter().all(|count| !cache.is_unknown(count.name())) {
        knowledge.add(Fact::Replicas);
        knowledge.add(Fact::Shards);
    }
    knowledge
}
