//! Turns the spec into the model: looks up names, determines targets, parses setting values, and derives settings from
//! the topology. Each file lowers one part.
//!
//! Decoding has already reported every invalid key, and left it out of its record. `unreadable.rs` distinguishes such a
//! key from one that was never written, so that one mistake does not cause a second error here.

mod artifacts;
mod backup;
mod cache;
mod certificate_login;
mod cluster;
mod config;
mod context;
mod defaults;
mod derived;
mod directive;
mod facts;
mod hosts;
mod keyspaces;
mod logins;
mod managed;
mod memcached;
mod memcached_option;
mod modules;
mod nodes;
mod per_node;
mod platform;
mod profiles;
mod proxy;
mod redis;
mod references;
mod replica_of;
mod resolve;
mod sentinel_example;
mod sentinel_setting;
mod sentinels;
mod service;
mod set;
mod setting;
pub mod setting_parser;
mod size;
mod spec_keys;
mod target;
mod tls;
mod unreadable;
mod user_line;
mod users;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, Spanned, Tag, builtin};

pub use self::cache::lower_cache;
use self::context::Lowering;
use self::derived::DerivedCache;
use self::facts::LearnedCatalogs;
pub use self::managed::{node_type, service_version};
use self::profiles::ProfileCache;
use self::references::{ReferenceKind, References};
pub(super) use self::resolve::unverified_name;
use self::unreadable::has_unreadable_references;
pub use self::users::{RequiredPermissions, RuleContext, keep_valid, replication_rules, sentinel_rules};
use crate::spec::{Layers, Spec};
use crate::{Model, sentinels_dir, spec};

/// Decodes merged layers, applies `change` to the result, and lowers it. `None` if there is no spec to lower.
///
/// Without a reader, templates and facts files are not loaded.
pub fn lower_layers(
    layers: &mut Layers,
    reader: Option<&dyn spec::FileReader>,
    change: impl FnOnce(&mut Spec),
    diagnostics: &mut Diagnostics,
) -> Option<Model> {
    if layers.main_file_unreadable {
        return None;
    }
    let mut decoded = spec::decode(layers, diagnostics)?;
    change(&mut decoded);
    if let Some(error) = size::too_many_nodes(&decoded) {
        diagnostics.push(error);
        return None;
    }
    if let Some(reader) = reader {
        spec::read_templates(&decoded, layers, reader, diagnostics);
        spec::read_facts(&decoded, layers, reader, diagnostics);
    }
    Some(lower(&decoded, layers, diagnostics))
}

/// Resolves a spec. The model contains what could be resolved; the rest is reported.
///
/// The order matters: users refer to keyspaces, sentinels need the deployments that they monitor, and unused names are
/// only known at the end.
pub fn lower(spec: &Spec, layers: &Layers, diagnostics: &mut Diagnostics) -> Model {
    let span = layers.main_file_span.map_or_default(Span::shrink_to_start);
    let mut spec = spec.clone();
    let assumptions = defaults::apply(&mut spec, layers, span, diagnostics);
    let spec = &spec;
    let mut hosts = hosts::hosts(spec, diagnostics);
    let mut references = References::default();

    // Containers and managed services have no declared hosts, so each of their nodes gets a generated one.
    let expanded = platform::expand(spec, diagnostics);
    let spec = expanded.as_ref().map_or(spec, |expanded| &expanded.spec);
    if let Some(expanded) = &expanded {
        hosts.extend_from_slice(&expanded.hosts);
        hosts.sort_by(|a, b| a.name.value.cmp(&b.name.value));
        expanded.ignored_hosts.iter().for_each(|name| references.record(ReferenceKind::Host, name));
    }

    let facts = LearnedCatalogs::read(layers, diagnostics);
    let mut lowering = Lowering {
        spec,
        facts,
        sources: &layers.sources,
        diagnostics,
        has_unreadable_layer: layers.has_missing_layer,
        root: &layers.root,
        hosts,
        keyspaces: Vec::new(),
        references,
        profile_cache: ProfileCache::default(),
        derived_cache: DerivedCache::default(),
        unreadable_references: has_unreadable_references(spec, &layers.root),
    };

    lowering.report_duplicate_names();
    lowering.keyspaces = keyspaces::keyspaces(&mut lowering);
    let mut deployments = redis::deployments(&mut lowering);
    let sentinels = sentinels::lower_sentinel_sets(&mut lowering, &mut deployments);
    deployments.extend(sentinels);
    deployments.extend(memcached::deployments(&mut lowering));
    let templates = artifacts::custom_templates(&mut lowering, layers);
    proxy::report_misplaced(&mut lowering);
    lowering.report_undefined_and_unused_names();
    spec_keys::advise(spec, layers, lowering.diagnostics);
    if lowering.facts.incomplete {
        // Skip findings that are only caused by the missing facts.
        lowering.diagnostics.retain_mut(|diagnostic| !diagnostic.rule.has_tag(Tag::SettingName));
    }

    let integrations = spec.integrations.as_ref();
    Model {
        knowledge: crate::Knowledge::of_spec(),
        name: spec.name.as_ref().map_or_default(|name| name.value.0.clone()),
        namespace: platform::namespace(spec),
        hosts: lowering.hosts,
        deployments,
        keyspaces: lowering.keyspaces,
        templates,
        learned_facts: facts::as_text(&layers.facts),
        monitoring: integrations.and_then(|table| table.monitoring).is_some_and(|on| on.value),
        mcp: integrations.and_then(|table| Some(table.mcp.clone()?.value)),
        lints: spec.lints.clone(),
        assumptions,
        shorthands: layers.shorthands.clone(),
        span,
    }
}

impl Lowering<'_> {
    /// Deployment names become output directories, so they must be unique across engines and sentinel sets.
    fn report_duplicate_names(&mut self) {
        let spec = self.spec;
        let mut names: Vec<&Spanned<String>> = spec.redis.entries().map(|entry| &entry.name).collect();
        names.extend(spec.valkey.entries().map(|entry| &entry.name));
        names.extend(spec.memcached.entries().map(|entry| &entry.name));
        names.sort();
        for pair in names.windows(2) {
            if pair[0].value == pair[1].value {
                let title = format!("two deployments are called `{}`", pair[1].value);
                self.diagnostics.push(
                    Diagnostic::new(builtin::DUPLICATE_NAME, pair[1].span, title)
                        .related(pair[0].span, "the other deployment")
                        .help("rename one: each deployment has its own directory in the output"),
                );
            }
        }
        for set in spec.sentinels.entries() {
            let dir = sentinels_dir(&set.name);
            for name in names.iter().filter(|name| name.value == dir) {
                let title = format!(
                    "the deployment `{dir}` would share its output directory with the sentinels `{}`",
                    set.name.value
                );
                self.diagnostics.push(
                    Diagnostic::new(builtin::DUPLICATE_NAME, name.span, title)
                        .related(set.name.span, "the sentinels")
                        .help("rename the deployment: each needs its own directory in the output"),
                );
            }
        }
    }

    /// Reports undefined names, and unused hosts, profiles and sentinels.
    fn report_undefined_and_unused_names(&mut self) {
        if self.has_unreadable_layer {
            return;
        }
        let spec = self.spec;
        // A deployment that failed to decode may refer to any name, so nothing is reported as unused in that case.
        let undecoded = spec.redis.entries().chain(spec.valkey.entries()).any(|entry| entry.value.is_none())
            || spec.memcached.entries().any(|entry| entry.value.is_none())
            || spec.sentinels.entries().any(|entry| entry.value.is_none());
        self.references.report(spec, !undecoded && !self.unreadable_references, self.diagnostics);
    }
}
