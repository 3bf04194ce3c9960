//! Turns the spec into the model: looks up names, determines targets, parses setting values, and derives settings from
//! the topology. Each file lowers one part.

mod artifacts;
mod backup;
mod cache;
mod cluster;
mod config;
mod derived;
mod directive;
mod existing;
mod facts;
mod hosts;
mod keyspaces;
mod managed;
mod memcached;
mod memcached_option;
mod modules;
mod nodes;
mod platform;
mod profiles;
mod read_lines;
mod redis;
mod references;
mod reported;
mod resolve;
mod sentinel_example;
mod sentinel_setting;
mod sentinels;
mod service;
mod setting;
mod target;
mod user_line;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Sources, Span, Spanned, Tag, builtin, closest_match};

pub use self::cache::lower_cache;
use self::derived::DerivedCache;
pub use self::existing::{
    FoundPassword, LoweredServer, ReferencePassword, ServerInput, WrittenOption, lower_server,
};
use self::facts::LearnedCatalogs;
pub use self::managed::{node_type, service_version};
use self::profiles::ProfileCache;
pub use self::read_lines::{DecidingLines, LineKey, ReadLines, Refusal, SkipReason, SkippedLine};
use self::references::{ReferenceKind, References};
pub use self::reported::{ReportedServer, lower_reported};
pub(super) use self::resolve::{last_known_version, unverified_name};
use super::keyspace::Keyspace;
use super::peers::Peers;
use super::topology::{Host, HostId, Model, sentinels_dir};
use crate::spec;
use crate::spec::BackupSpec;
use crate::spec::raw::{RawTable, RawValue};
use crate::spec::{DeploymentSpec, Layers, SentinelsSpec, Spec, TopologyKind, UserSpec};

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
    if let Some(reader) = reader {
        spec::read_templates(&decoded, layers, reader, diagnostics);
        spec::read_facts(&decoded, layers, reader, diagnostics);
    }
    Some(lower(&decoded, layers, diagnostics))
}

/// Resolves a spec. The model contains what could be resolved; the rest is reported.
pub fn lower(spec: &Spec, layers: &Layers, diagnostics: &mut Diagnostics) -> Model {
    let span = layers.main_file_span.map(Span::shrink_to_start).unwrap_or_default();
    let mut hosts = hosts::hosts(spec, diagnostics);
    let mut references = References::default();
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
        has_parse_errors: layers.has_missing_layer,
        root: &layers.root,
        hosts,
        keyspaces: Vec::new(),
        references,
        profile_cache: ProfileCache::default(),
        derived_cache: DerivedCache::default(),
        unreadable_references: has_unreadable_references(spec, layers),
    };
    lowering.report_duplicate_names();
    lowering.keyspaces = keyspaces::keyspaces(&mut lowering);
    let mut deployments = redis::deployments(&mut lowering);
    let sentinels = sentinels::lower_sentinel_sets(&mut lowering, &mut deployments);
    deployments.extend(sentinels);
    deployments.extend(memcached::deployments(&mut lowering));
    let templates = artifacts::custom_templates(&mut lowering, layers);
    lowering.report_undefined_and_unused_names();
    if lowering.facts.incomplete {
        // Skip findings that are only caused by the missing facts.
        lowering.diagnostics.retain_mut(|diagnostic| !diagnostic.rule.has_tag(Tag::SettingName));
    }
    let integrations = spec.integrations.as_ref();
    Model {
        knowledge: crate::Knowledge::of_spec(),
        runtime: None,
        peers: Peers::default(),
        name: spec.name.as_ref().map(|name| name.value.0.clone()).unwrap_or_default(),
        namespace: platform::namespace(spec),
        hosts: lowering.hosts,
        deployments,
        keyspaces: lowering.keyspaces,
        templates,
        learned_facts: facts::as_text(&layers.facts),
        monitoring: integrations.and_then(|all| all.monitoring).is_some_and(|on| on.value),
        mcp: integrations.and_then(|all| Some(all.mcp.clone()?.value)),
        lints: spec.lints.clone(),
        span,
    }
}

/// The state shared by all lowering functions.
struct Lowering<'a> {
    spec: &'a Spec,
    sources: &'a Sources,
    diagnostics: &'a mut Diagnostics,
    /// Parts of the spec could not be parsed, so an entry that looks missing may not be.
    has_parse_errors: bool,
    root: &'a RawTable,
    facts: LearnedCatalogs,
    /// The hosts that have an address, sorted by name.
    hosts: Vec<Host>,
    /// The keyspaces without errors.
    keyspaces: Vec<Keyspace>,
    references: References,
    profile_cache: ProfileCache<'a>,
    derived_cache: DerivedCache,
    /// A list of references could not be read, so a declaration that looks unused may not be.
    unreadable_references: bool,
}

impl Lowering<'_> {
    /// Looks up a host and records the reference. Undefined hosts are reported at the end.
    fn resolve_host(&mut self, name: &Spanned<String>) -> Option<HostId> {
        let index = self.hosts.binary_search_by(|host| host.name.value.cmp(&name.value)).ok();
        let is_generated = |index: &usize| !self.hosts[*index].platform.has_hosts();
        if index.filter(is_generated).is_some_and(|index| self.hosts[index].name.span == name.span) {
            return index.map(HostId);
        }
        self.references.record(ReferenceKind::Host, name);
        index.filter(|index| !is_generated(index)).map(HostId)
    }

    /// Reports sentinels or a memcached deployment without `hosts`, unless that key is invalid or misspelled.
    fn report_missing_hosts(&mut self, section: &str, name: &Spanned<String>) {
        let Some(RawValue::Table(records)) = self.root.get(section).map(|node| &node.value) else { return };
        let Some(RawValue::Table(record)) = records.get(name).map(|node| &node.value) else { return };
        let is_hosts = |key: &String| closest_match(key, ["hosts"].into_iter()).is_some();
        if !self.has_parse_errors && !record.entries.keys().any(is_hosts) {
            self.diagnostics.push(
                Diagnostic::new(builtin::MISSING_KEY, name.span, format!("`{}` needs `hosts`", name.value))
                    .help("add `hosts = ` with a list of names, or choose another `platform`"),
            );
        }
    }

    /// Whether a deployment's table has a key, even if it is invalid or misspelled. It is then not reported as
    /// missing.
    fn has_raw_key(&self, deployment: &Spanned<String>, key: &str) -> bool {
        let keys = || DeploymentSpec::RECORD.fields.iter().map(|field| field.key);
        let is_misspelling = |written: &String| {
            !keys().any(|key| key == written) && closest_match(written, keys()) == Some(key)
        };
        self.raw_deployment(deployment)
            .is_some_and(|table| table.get(key).is_some() || table.entries.keys().any(is_misspelling))
    }

    /// The same for a key of the `backup` table. A key that the table cannot have may be a misspelling of any.
    fn has_raw_backup_key(&self, deployment: &Spanned<String>, key: &str) -> bool {
        let backup = self.raw_deployment(deployment).and_then(|table| table.get("backup"));
        let Some(RawValue::Table(table)) = backup.map(|node| &node.value) else { return false };
        let is_known = |written: &String| BackupSpec::RECORD.fields.iter().any(|field| field.key == written);
        table.get(key).is_some() || !table.entries.keys().all(is_known)
    }

    /// Whether a deployment has a `survives` that could not be read.
    fn survives_unreadable(&self, deployment: &Spanned<String>, spec: &DeploymentSpec) -> bool {
        spec.survives.is_none() && (self.has_parse_errors || self.has_raw_key(deployment, "survives"))
    }

    /// Whether a deployment has `replicas` that could not be read.
    fn replicas_unreadable(&self, deployment: &Spanned<String>, spec: &DeploymentSpec) -> bool {
        spec.replicas.is_none() && (self.has_parse_errors || self.has_raw_key(deployment, "replicas"))
    }

    /// The keys of a deployment that could not be read. Rules skip what depends on them, as for invalid settings.
    fn unreadable_keys(&self, deployment: &Spanned<String>, spec: &DeploymentSpec) -> Vec<String> {
        let mut keys = Vec::new();
        if self.survives_unreadable(deployment, spec) {
            keys.push("survives".to_owned());
        }
        if self.replicas_unreadable(deployment, spec) {
            keys.push("replicas".to_owned());
        }
        keys.extend(self.unreadable_auth_key(deployment, spec));
        keys
    }

    /// The first key that affects authentication and could not be read.
    fn unreadable_auth_key(&self, deployment: &Spanned<String>, spec: &DeploymentSpec) -> Option<String> {
        let undecoded = spec.users.entries().any(|entry| match &entry.value {
            Some(user) => self.user_unreadable(deployment, &entry.name, &user.value),
            None => true,
        });
        let profiles = spec.profiles.iter().flat_map(|names| &names.value);
        let has_unreadable_profile = profiles
            .into_iter()
            .any(|name| self.spec.profiles.get(name).is_none_or(|profile| profile.config.is_none()));
        let no_password = spec.replication.as_ref().is_some_and(|login| login.value.password.is_none());

        // A key that failed to decode is `None`, like one that was not written. Only the raw tree shows the difference.
        let failed_to_decode = |key: &str| self.has_parse_errors || self.has_raw_key(deployment, key);
        let key = if no_password || (spec.replication.is_none() && failed_to_decode("replication")) {
            "replication"
        } else if spec.observer.is_none() && failed_to_decode("observer") {
            "observer"
        } else if undecoded || (spec.users.is_empty() && failed_to_decode("users")) {
            "users"
        } else if spec.config.is_none() && failed_to_decode("config") {
            "config"
        } else if has_unreadable_profile || (spec.profiles.is_none() && failed_to_decode("profiles")) {
            "profiles"
        } else {
            return None;
        };
        Some(key.to_owned())
    }

    /// Whether a user has a key, such as `passwords`, `rules` or `enabled`, that could not be read.
    fn user_unreadable(&self, deployment: &Spanned<String>, name: &Spanned<String>, user: &UserSpec) -> bool {
        let decoded = [
            ("passwords", user.passwords.is_some()),
            ("password", user.password.is_some()),
            ("rules", user.rules.is_some()),
            ("library", user.library.is_some()),
            ("enabled", user.enabled.is_some()),
            ("keyspaces", user.keyspaces.is_some()),
            ("reads", user.reads.is_some()),
            ("pool-size", user.pool_size.is_some()),
            ("processes", user.processes.is_some()),
        ];
        let users = self.raw_deployment(deployment).and_then(|table| table.get("users"));
        let Some(RawValue::Table(users)) = users.map(|node| &node.value) else {
            return self.has_parse_errors;
        };
        let Some(RawValue::Table(record)) = users.get(name).map(|node| &node.value) else {
            return self.has_parse_errors;
        };
        // An unknown key may be a misspelling of any of them.
        let has_unknown_key = record.entries.keys().any(|key| decoded.iter().all(|(known, _)| known != key));
        decoded.iter().any(|(key, decoded)| !decoded && (has_unknown_key || record.get(key).is_some()))
    }

    /// Whether a set of sentinels has an `auth` that could not be read.
    fn auth_unreadable(&self, set: &Spanned<String>, spec: &SentinelsSpec) -> bool {
        let Some(RawValue::Table(sets)) = self.root.get("sentinels").map(|node| &node.value) else {
            return false;
        };
        let Some(RawValue::Table(record)) = sets.get(set).map(|node| &node.value) else { return false };
        spec.auth.is_none() && (self.has_parse_errors || record.get("auth").is_some())
    }

    fn raw_deployment(&self, deployment: &Spanned<String>) -> Option<&RawTable> {
        ["redis", "valkey"].iter().find_map(|engine| {
            let RawValue::Table(deployments) = &self.root.get(engine)?.value else { return None };
            let entry = deployments.entries.get(&deployment.value)?;
            match &entry.value.value {
                RawValue::Table(table) if entry.key_span == deployment.span => Some(table),
                _ => None,
            }
        })
    }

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
                        .help("rename one: each deployment has its own folder in the output"),
                );
            }
        }
        for set in spec.sentinels.entries() {
            let dir = sentinels_dir(&set.name);
            for name in names.iter().filter(|name| name.value == dir) {
                let title = format!("`{dir}` is the folder of the sentinels `{}`", set.name.value);
                self.diagnostics.push(
                    Diagnostic::new(builtin::DUPLICATE_NAME, name.span, title)
                        .related(set.name.span, "the sentinels")
                        .help("rename the deployment: each has its own folder in the output"),
                );
            }
        }
    }

    /// Reports undefined names, and unused hosts, profiles and sentinels.
    fn report_undefined_and_unused_names(&mut self) {
        if self.has_parse_errors {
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

/// Whether something that could refer to hosts, profiles or sentinels is missing or invalid.
fn has_unreadable_references(spec: &Spec, layers: &Layers) -> bool {
    let unreadable = |table: &str, name: &Spanned<String>, key: &str, decoded: bool| {
        let Some(RawValue::Table(records)) = layers.root.get(table).map(|node| &node.value) else {
            return false;
        };
        let Some(RawValue::Table(record)) = records.get(name).map(|node| &node.value) else { return false };
        !decoded && record.get(key).is_some()
    };
    let redis = [("redis", &spec.redis), ("valkey", &spec.valkey)];
    let deployments =
        redis.iter().flat_map(|(table, records)| records.iter().map(move |pair| (*table, pair)));
    let mut deployments = deployments.map(|(table, (name, deployment))| {
        let has_sentinel_set =
            deployment.sentinel.as_ref().is_some_and(|sentinel| sentinel.sentinel_set.is_some());
        let has_required_keys = match deployment.topology.map(|topology| topology.value) {
            None => false,
            Some(TopologyKind::Standalone | TopologyKind::Cluster) => deployment.hosts.is_some(),
            Some(TopologyKind::Replicated) => deployment.initial_primary.is_some(),
            Some(TopologyKind::Sentinel) => deployment.initial_primary.is_some() && has_sentinel_set,
        };
        !has_required_keys
            || unreadable(table, name, "replicas", deployment.replicas.is_some())
            || unreadable(table, name, "profiles", deployment.profiles.is_some())
    });
    let mut memcached = spec.memcached.iter().map(|(name, deployment)| {
        deployment.hosts.is_none() || unreadable("memcached", name, "profiles", deployment.profiles.is_some())
    });
    deployments.any(|unreadable| unreadable)
        || memcached.any(|unreadable| unreadable)
        || spec.sentinels.iter().any(|(_, set)| set.hosts.is_none())
}
