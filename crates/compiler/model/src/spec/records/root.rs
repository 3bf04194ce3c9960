//! The whole spec.

use cachewright_diagnostic::Spanned;

use super::artifact::ArtifactSpec;
use super::common::{HostSpec, Lint};
use super::deployment::DeploymentSpec;
use super::integrations::IntegrationsSpec;
use super::keyspace::KeyspaceSpec;
use super::memcached::MemcachedSpec;
use super::platform::Platform;
use super::profile::ProfileSpec;
use super::sentinels::SentinelsSpec;
use crate::spec::decode::record;
use crate::spec::names::Name;
use crate::spec::scalars::FormatVersion;

record! {
    /// A whole spec.
    "a spec"
    pub struct Spec {
        /// The version of the language (1 if absent).
        format: optional FormatVersion,
        /// What the spec describes, in one word. Only a spec of plain files can leave it out, and is then named after
        /// its file.
        name: optional Name,
        /// Where deployments and sentinels run, unless they have a `platform` of their own (if absent, `"hosts"` in a
        /// spec with a `hosts` table, and otherwise `"files"`).
        platform: optional Platform,
        /// The Kubernetes namespace (the spec's name if absent).
        namespace: optional String,
        /// A directory with templates, relative to this file. Declare the files that they render under `artifacts`.
        templates: optional String,
        /// Files with facts about servers that this cachewright does not know, such as a newer release or your own
        /// build. Paths are relative to this file. Deployments with the same version use them.
        facts: optional Vec<Spanned<String>>,
        /// Files for Prometheus, Grafana and coding assistants.
        integrations: optional IntegrationsSpec,
    }
    maps {
        /// The machines, by name or by a range of names, such as `"mc[1001-1018]"`.
        hosts: HostSpec,
        /// Keys that deployments can share, by name.
        profiles: ProfileSpec,
        /// Sets of sentinels, by name.
        sentinels: SentinelsSpec,
        /// Deployments of Redis, by name.
        redis: DeploymentSpec,
        /// Deployments of Valkey, by name.
        valkey: DeploymentSpec,
        /// Deployments of memcached, by name.
        memcached: MemcachedSpec,
        /// What the deployments store, by name.
        keyspaces: KeyspaceSpec,
        /// Lint levels for the whole spec, by rule name.
        lints: Lint,
        /// More files to render from custom templates, by name.
        artifacts: ArtifactSpec,
    }
}
