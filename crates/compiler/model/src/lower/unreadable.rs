//! Finds the keys of a spec that are written, but could not be decoded.
//!
//! In a record, such a key is `None`, like one that was never written. Only the untyped tree shows the difference. The
//! key already has its error, so it must not also be reported as missing, and rules must skip what depends on it.
//!
//! A *record* is a decoded table, such as a [`DeploymentSpec`]; a *raw* table is the same one before decoding. A
//! *layer* is one of the files that are merged into the spec. If a whole layer is unreadable, any key may be in it.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Spanned, closest_match};

use super::context::Lowering;
use crate::Part;
use crate::spec::raw::RawTable;
use crate::spec::{
    BackupSpec, DeploymentSpec, ReplicationSpec, SentinelsSpec, Spec, TopologyKind, UserSpec, intended_key,
};

/// The untyped table `[section.name]`, such as `[sentinels.main]`.
pub(super) fn raw_record<'t>(root: &'t RawTable, section: &str, name: &str) -> Option<&'t RawTable> {
    root.table(section)?.table(name)
}

impl Lowering<'_> {
    /// Whether a deployment's table has a key, even if it is invalid or misspelled.
    pub(super) fn has_raw_key(&self, deployment: &Spanned<String>, key: &str) -> bool {
        let Some(table) = self.raw_deployment(deployment) else { return false };
        table.get(key).is_some() || table.entries.keys().any(|written| is_misspelling(written, key))
    }

    /// Whether a deployment's `backup` table has a key, even if it is invalid. An unknown key that resembles no
    /// other may stand for any key.
    pub(super) fn has_raw_backup_key(&self, deployment: &Spanned<String>, key: &str) -> bool {
        let Some(table) = self.raw_deployment(deployment).and_then(|table| table.table("backup")) else {
            return false;
        };
        let keys: Vec<&str> = BackupSpec::RECORD.keys().collect();
        let mut unknown = table.entries.keys().filter(|written| !keys.contains(&written.as_str()));
        table.get(key).is_some()
            || unknown.any(|written| intended_key(written, &keys).is_none_or(|intended| intended == key))
    }

    /// Whether a deployment's `replication` table has a key that could not be read.
    pub(super) fn has_unreadable_replication(
        &self,
        deployment: &Spanned<String>,
        login: &ReplicationSpec,
    ) -> bool {
        let decoded = usize::from(login.user.is_some()) + usize::from(login.password.is_some());
        let table = self.raw_deployment(deployment).and_then(|table| table.table("replication"));
        self.has_unreadable_layer || table.is_none_or(|table| table.entries.len() > decoded)
    }

    /// Whether a key may be written for a deployment: in its table, or in a layer that could not be read.
    pub(super) fn may_be_written(&self, deployment: &Spanned<String>, key: &str) -> bool {
        self.has_unreadable_layer || self.has_raw_key(deployment, key)
    }

    /// Whether a deployment has a `survives` that could not be read.
    pub(super) fn survives_unreadable(&self, deployment: &Spanned<String>, spec: &DeploymentSpec) -> bool {
        spec.survives.is_none() && self.may_be_written(deployment, "survives")
    }

    /// Whether a deployment has `replicas` that could not be read.
    pub(super) fn replicas_unreadable(&self, deployment: &Spanned<String>, spec: &DeploymentSpec) -> bool {
        spec.replicas.is_none() && self.may_be_written(deployment, "replicas")
    }

    /// The parts of a deployment whose keys could not be read. Rules skip what depends on them.
    pub(super) fn unreadable_parts(
        &self,
        deployment: &Spanned<String>,
        spec: &DeploymentSpec,
    ) -> BTreeSet<Part> {
        let mut parts = BTreeSet::from_iter(self.unreadable_login(deployment, spec));
        if self.survives_unreadable(deployment, spec) {
            parts.insert(Part::Survives);
        }
        if spec.purpose.is_none() && self.may_be_written(deployment, "purpose") {
            parts.insert(Part::Purpose);
        }
        if self.replicas_unreadable(deployment, spec) {
            parts.insert(Part::Replicas);
        }
        parts
    }

    /// Whether the `config` or a profile of a deployment could not be read, which may have been meant to set anything.
    pub(super) fn settings_unreadable(&self, deployment: &Spanned<String>, spec: &DeploymentSpec) -> bool {
        (spec.config.is_none() && self.may_be_written(deployment, "config"))
            || self.profiles_unreadable(deployment, spec)
    }

    /// The first key that affects authentication and could not be read.
    fn unreadable_login(&self, deployment: &Spanned<String>, spec: &DeploymentSpec) -> Option<Part> {
        let replication_unreadable = match &spec.replication {
            Some(login) => login.password.is_none() && self.has_unreadable_replication(deployment, login),
            // A managed service replicates by itself, so the key was dropped on purpose.
            None if spec.platform().is_managed() => false,
            None => self.may_be_written(deployment, "replication"),
        };
        if replication_unreadable {
            Some(Part::Replication)
        } else if spec.observer.is_none() && self.may_be_written(deployment, "observer") {
            Some(Part::Observer)
        } else if self.users_unreadable(deployment, spec) {
            Some(Part::Users)
        } else {
            None
        }
    }

    /// Whether the `users` table of a deployment, or a user in it, could not be read.
    fn users_unreadable(&self, deployment: &Spanned<String>, spec: &DeploymentSpec) -> bool {
        if spec.users.is_empty() {
            return self.may_be_written(deployment, "users");
        }
        spec.users.entries().any(|entry| match &entry.value {
            Some(user) => self.user_unreadable(deployment, &entry.name, &user.value),
            None => true,
        })
    }

    /// Whether the `profiles` list of a deployment, or the `config` of a profile in it, could not be read.
    fn profiles_unreadable(&self, deployment: &Spanned<String>, spec: &DeploymentSpec) -> bool {
        let Some(names) = &spec.profiles else { return self.may_be_written(deployment, "profiles") };
        names.iter().any(|name| match self.spec.profiles.get(name) {
            Some(profile) => profile.config.is_none() && is_written(self.root, "profiles", name, "config"),
            None => true,
        })
    }

    /// Whether a user has a key, such as `password`, `rules` or `enabled`, that could not be read.
    fn user_unreadable(&self, deployment: &Spanned<String>, name: &str, user: &UserSpec) -> bool {
        let Some(record) = self.raw_deployment(deployment).and_then(|table| raw_record(table, "users", name))
        else {
            return self.has_unreadable_layer;
        };
        let fields = [
            ("password", user.password.is_some()),
            ("rules", user.rules.is_some()),
            ("library", user.library.is_some()),
            ("enabled", user.enabled.is_some()),
            ("keyspaces", user.keyspaces.is_some()),
            ("reads", user.reads.is_some()),
            ("pool-size", user.pool_size.is_some()),
            ("processes", user.processes.is_some()),
        ];
        // An unknown key may be a misspelling of any field.
        let has_unknown_key = record.entries.keys().any(|key| !UserSpec::RECORD.has_key(key));
        fields.iter().any(|(key, is_decoded)| !is_decoded && (has_unknown_key || record.get(key).is_some()))
    }

    /// Whether a set of sentinels has an `auth` that could not be read.
    pub(super) fn auth_unreadable(&self, set: &Spanned<String>, spec: &SentinelsSpec) -> bool {
        let Some(record) = raw_record(self.root, "sentinels", set) else { return false };
        match &spec.auth {
            Some(auth) => {
                auth.user.is_none() && record.table("auth").is_some_and(|auth| auth.get("user").is_some())
            }
            None => self.has_unreadable_layer || record.get("auth").is_some(),
        }
    }

    /// The untyped table of a Redis or Valkey deployment. Both sections may have its name, so the span decides.
    fn raw_deployment(&self, deployment: &Spanned<String>) -> Option<&RawTable> {
        ["redis", "valkey", "memcached"].iter().find_map(|section| {
            let entry = self.root.table(section)?.entries.get(&deployment.value)?;
            if entry.key_span == deployment.span { entry.value.value.as_table() } else { None }
        })
    }
}

/// Whether `written` is not a key of deployments, and was probably meant to be `key`.
fn is_misspelling(written: &str, key: &str) -> bool {
    let record = DeploymentSpec::RECORD;
    !record.has_key(written) && closest_match(written, record.keys()) == Some(key)
}

/// Whether a key that could refer to hosts, profiles or sentinels is missing or invalid.
pub(super) fn has_unreadable_references(spec: &Spec, root: &RawTable) -> bool {
    for (section, deployments) in [("redis", &spec.redis), ("valkey", &spec.valkey)] {
        for (name, deployment) in deployments.iter() {
            if !has_required_references(deployment)
                || (deployment.replicas.is_none() && is_written(root, section, name, "replicas"))
                || (deployment.profiles.is_none() && is_written(root, section, name, "profiles"))
            {
                return true;
            }
        }
    }
    for (name, deployment) in spec.memcached.iter() {
        if deployment.hosts.is_none()
            || (deployment.profiles.is_none() && is_written(root, "memcached", name, "profiles"))
        {
            return true;
        }
    }
    spec.sentinels.iter().any(|(_, set)| set.hosts.is_none())
}

/// Whether the table `[section.name]` has `key`.
fn is_written(root: &RawTable, section: &str, name: &str, key: &str) -> bool {
    raw_record(root, section, name).is_some_and(|record| record.get(key).is_some())
}

/// Whether a deployment names the hosts and the sentinels that its topology requires.
fn has_required_references(deployment: &DeploymentSpec) -> bool {
    let has_sentinel_set = deployment.sentinel.as_ref().is_some_and(|table| table.sentinel_set.is_some());
    match deployment.topology.map(|topology| topology.value) {
        None => false,
        Some(TopologyKind::Standalone | TopologyKind::Cluster) => deployment.hosts.is_some(),
        Some(TopologyKind::Replicated) => deployment.initial_primary.is_some(),
        Some(TopologyKind::Sentinel) => deployment.initial_primary.is_some() && has_sentinel_set,
    }
}
