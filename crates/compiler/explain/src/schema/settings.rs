//! The settings that each kind of `config` table takes in any version, with their hover texts.

use std::collections::BTreeMap;

use cachewright_servers::catalog::sentinel::{SentinelDirective, SentinelRepeat, SentinelScope};
use cachewright_servers::catalog::{Catalog, Engine, SettingOwner, directives, memcached, sentinel};

use super::value_hint::ValueHint;
use crate::catalog::{VersionScope, directive_hover, option_hover, sentinel_hover};

/// Which settings a table has. The name of its parent table decides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Dialect {
    Engine(Engine),
    /// Settings of any server or sentinel, for the tables of profiles and of sentinels.
    Any,
    /// Sentinel's settings for one monitored primary, for Redis and Valkey. They share a table with the spec's own
    /// keys, such as `quorum`.
    Monitor,
}

#[derive(Debug, Clone)]
pub(super) struct SchemaSetting {
    pub(super) hover_text: String,
    pub(super) hint: ValueHint,
}

type SchemaSettings = BTreeMap<&'static str, SchemaSetting>;

impl Dialect {
    /// The prefix of the definitions that depend on it.
    pub(super) fn prefix(self) -> &'static str {
        match self {
            Dialect::Engine(engine) => engine.name(),
            Dialect::Any => "any",
            Dialect::Monitor => "watch",
        }
    }

    pub(super) fn all_settings(self, learned: &[Catalog]) -> SchemaSettings {
        match self {
            Dialect::Engine(Engine::Memcached) => memcached_settings(),
            Dialect::Engine(engine) => engine_settings(engine, learned),
            Dialect::Any => {
                let servers = Engine::ALL.map(|engine| Dialect::Engine(engine).all_settings(learned));
                union(servers.into_iter().chain([sentinel_settings(SentinelScope::Global)]))
            }
            Dialect::Monitor => sentinel_settings(SentinelScope::Primary),
        }
    }
}

/// Merges several maps of settings. If more than one has a setting, the first one provides its hover text.
fn union(all: impl IntoIterator<Item = SchemaSettings>) -> SchemaSettings {
    let mut union = SchemaSettings::new();
    for (name, setting) in all.into_iter().flatten() {
        match union.get_mut(name) {
            None => {
                union.insert(name, setting);
            }
            Some(other) => other.hint.merge(setting.hint),
        }
    }
    union
}

/// The built-in and learned directives of redis.conf or valkey.conf.
fn engine_settings(engine: Engine, learned: &[Catalog]) -> SchemaSettings {
    let learned = learned.iter().copied().filter(|catalog| catalog.engine() == engine);
    union([engine.into()].into_iter().chain(learned).map(catalog_settings))
}

/// Every directive under each of its names.
fn catalog_settings(catalog: Catalog) -> SchemaSettings {
    let mut all = SchemaSettings::new();
    let Some(scope) = VersionScope::all(catalog) else { return all };
    for directive in directives(catalog).iter().filter(|directive| directive.owner != SettingOwner::Server) {
        let Some(hint) = ValueHint::for_directive(directive) else { continue };
        let hover_text = directive_hover(directive, scope);
        for name in directive.names() {
            all.insert(name, SchemaSetting { hover_text: hover_text.clone(), hint: hint.clone() });
        }
    }
    all
}

fn memcached_settings() -> SchemaSettings {
    let Some(scope) = VersionScope::all(Engine::Memcached) else { return SchemaSettings::new() };
    let settings = memcached::options().iter().filter_map(|option| {
        let setting =
            SchemaSetting { hover_text: option_hover(option, scope), hint: ValueHint::for_option(option)? };
        Some((option.name, setting))
    });
    settings.collect()
}

/// The directives of sentinel.conf with one scope, for Redis and Valkey, by every spelling.
fn sentinel_settings(applies_to: SentinelScope) -> SchemaSettings {
    let mut all = SchemaSettings::new();
    for in_engines in sentinel_directives(applies_to).into_values() {
        let directives = in_engines.iter().map(|(directive, _)| *directive);
        let Some(hint) = ValueHint::for_sentinel(directives) else { continue };
        for name in in_engines.iter().flat_map(|(directive, _)| directive.names()) {
            all.insert(name, SchemaSetting { hover_text: sentinel_hover(&in_engines), hint: hint.clone() });
        }
    }
    all
}

/// The directives that a spec can set by name, with the engines that have them.
fn sentinel_directives(
    applies_to: SentinelScope,
) -> BTreeMap<&'static str, Vec<(&'static SentinelDirective, VersionScope)>> {
    let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for scope in [Engine::Redis, Engine::Valkey].into_iter().filter_map(VersionScope::all) {
        for directive in sentinel::directives(scope.engine) {
            if directive.scope == applies_to && is_settable(directive) {
                all.entry(directive.name).or_default().push((directive, scope));
            }
        }
    }
    all
}

/// A spec cannot set Sentinel's own state, or `monitor`, which is derived from the topology.
fn is_settable(directive: &SentinelDirective) -> bool {
    // `monitor` is recognized as the directive that may appear only once for a primary.
    let once = directive.revisions.iter().any(|facts| facts.repeat == SentinelRepeat::Once);
    directive.owner != SettingOwner::Server && !once
}
