//! [`Lowering`]: the state that all steps of the lowering share.

use cachewright_diagnostic::{
    Diagnostic, Diagnostics, Sources, Spanned, builtin, closest_match, quoted_list,
};

use super::derived::DerivedCache;
use super::facts::LearnedCatalogs;
use super::hosts;
use super::profiles::ProfileCache;
use super::references::{ReferenceKind, References};
use super::unreadable::raw_record;
use crate::spec::raw::RawTable;
use crate::spec::{ConfigTable, DeploymentSpec, HostEntry, Spec};
use crate::{Host, HostId, Keyspace};

/// The state shared by all lowering functions.
pub(super) struct Lowering<'a> {
    pub(super) spec: &'a Spec,
    pub(super) sources: &'a Sources,
    pub(super) diagnostics: &'a mut Diagnostics,
    /// Parts of the spec could not be parsed, so an entry that looks missing may not be.
    pub(super) has_unreadable_layer: bool,
    /// The merged layers before decoding, which still have the invalid and misspelled keys.
    pub(super) root: &'a RawTable,
    pub(super) facts: LearnedCatalogs,
    /// The hosts that have an address, sorted by name.
    pub(super) hosts: Vec<Host>,
    /// The keyspaces without errors.
    pub(super) keyspaces: Vec<Keyspace>,
    pub(super) references: References,
    pub(super) profile_cache: ProfileCache<'a>,
    pub(super) derived_cache: DerivedCache,
    /// A list of references could not be read, so a declaration that looks unused may not be.
    pub(super) unreadable_references: bool,
}

impl Lowering<'_> {
    /// Looks up a host and records the reference. Undefined hosts are reported at the end.
    pub(super) fn resolve_host(&mut self, entry: &Spanned<String>) -> Option<HostId> {
        let name = &entry.as_ref().map(|text| HostEntry::parse(text).name().into_owned());
        let index = self.hosts.binary_search_by(|host| host.name.value.cmp(&name.value)).ok();
        // A host that `platform::expand` generated is only found by the reference that was generated with it.
        let host = index.map(|index| &self.hosts[index]);
        let is_generated = host.is_some_and(|host| !host.platform.has_hosts());
        if is_generated && host.is_some_and(|host| host.name.span == name.span) {
            return index.map(HostId);
        }
        self.references.record(ReferenceKind::Host, name);
        if is_generated { None } else { index.map(HostId) }
    }

    /// Reports sentinels or a memcached deployment without `hosts`, unless that key is invalid or misspelled.
    pub(super) fn report_missing_hosts(&mut self, section: &str, name: &Spanned<String>) {
        let Some(record) = raw_record(self.root, section, name) else { return };
        // `closest_match` also finds misspellings of `hosts`.
        let has_hosts_key =
            record.entries.keys().any(|key| closest_match(key, ["hosts"].into_iter()).is_some());
        if !self.has_unreadable_layer && !has_hosts_key {
            self.diagnostics.push(
                Diagnostic::new(builtin::MISSING_KEY, name.span, format!("`{}` needs `hosts`", name.value))
                    .help(hosts::HOSTS_HELP),
            );
        }
    }
}

impl Lowering<'_> {
    /// Whether a deployment is declared. Reports it if not.
    pub(super) fn check_deployment_declared(&mut self, name: &Spanned<String>) -> bool {
        let spec = self.spec;
        let mut known: Vec<&str> =
            spec.redis.names().chain(spec.valkey.names()).chain(spec.memcached.names()).collect();
        known.sort_unstable();
        let is_known = known.contains(&name.as_str());
        if !is_known && !self.has_unreadable_layer {
            let title = format!("`{}` is not a declared deployment", name.escape_debug());
            let help = match closest_match(name, known.iter().copied()) {
                _ if spec.sentinels.declares(name) => {
                    "it is a set of sentinels: an artifact selects sentinels with `engines = [\"sentinel\"]`"
                        .to_owned()
                }
                Some(similar) => format!("did you mean `{similar}`?"),
                None if known.is_empty() => "the spec has no deployment".to_owned(),
                None => format!("the deployments are {}", quoted_list(&known)),
            };
            self.diagnostics
                .push(Diagnostic::new(builtin::UNDEFINED_DEPLOYMENT, name.span, title).help(help));
        }
        is_known
    }
}

/// The `config` tables of the profiles that a deployment names.
pub(super) fn profiles<'a>(lowering: &mut Lowering<'a>, spec: &DeploymentSpec) -> Vec<&'a ConfigTable> {
    profile_configs(lowering, spec.profiles.as_ref().map_or(&[][..], |names| &names.value))
}

/// The `config` tables of profiles by name. Undefined profiles are reported.
pub(super) fn profile_configs<'a>(
    lowering: &mut Lowering<'a>,
    names: &[Spanned<String>],
) -> Vec<&'a ConfigTable> {
    let mut configs = Vec::new();
    let spec = lowering.spec;
    for name in names {
        lowering.references.record(ReferenceKind::Profile, name);
        if let Some(config) = spec.profiles.get(name).and_then(|profile| profile.config.as_ref()) {
            configs.push(&config.value);
        }
    }
    configs
}
