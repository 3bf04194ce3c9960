//! Kubernetes manifests: workloads, the resources that they refer to, and the custom resources of operators. What a
//! container does with its command and files is left to `process`.

mod budget;
mod client_addresses;
mod environment;
mod kustomize;
mod manifests;
mod network;
mod operators;
mod pod;
mod releases;
mod runtime;
mod stored;
#[cfg(test)]
mod tests;
mod volumes;

use std::path::Path;

use cachewright_diagnostic::{Diagnostic, MappedText, Syntax, builtin};
use cachewright_model::runtime::Runtime;

use self::manifests::{ChartOrigin, Manifests, Resource};
use super::helm::{self, Release};
pub(super) use super::placeholders::{mark_placeholders, mark_variables};
use crate::glance::mentions_server;
use crate::loader::InputFile;
use crate::process::{FileEntry, Process};
use crate::{ConfigKind, ExistingServer, Loader};

/// The Kubernetes resources that are compared. Of a volume claim or a `NetworkPolicy`, only some fields are.
const COMPARED_KINDS: [&str; 21] = [
    "Application",
    "ConfigMap",
    "DaemonSet",
    "Deployment",
    "DeploymentConfig",
    "HelmChart",
    "HelmRelease",
    "HelmRepository",
    "OCIRepository",
    "Pod",
    "Redis",
    "RedisCluster",
    "RedisEnterpriseDatabase",
    "RedisFailover",
    "RedisReplication",
    "RedisSentinel",
    "ReplicaSet",
    "ReplicationController",
    "Rollout",
    "Service",
    "StatefulSet",
];

pub(crate) fn is_compared_kind(kind: &str) -> bool {
    COMPARED_KINDS.contains(&kind)
}

/// Reads the manifests of one directory.
pub(super) fn read(inputs: &[InputFile], loader: &mut Loader<'_>) -> Vec<ExistingServer> {
    let manifests = Manifests::parse(inputs, loader);
    let dir = inputs.first().map_or(Path::new(""), InputFile::dir);
    let mut releases = manifests.kustomization.releases(loader);
    for resource in manifests.resources.iter().take_while(|_| !manifests.budget.is_exceeded()) {
        for mut release in releases::find(resource, &manifests, dir, loader) {
            // This holds for the charts that we know, and for local ones. A patch may change the values that we read for them.
            if release.needs_all_values() {
                release.unknowns.extend(manifests.kustomization.unknowns_for(resource));
            }
            releases.push(release);
        }
    }
    read_all(manifests, releases, loader)
}

/// Reads releases that have no manifests beside them.
pub(super) fn read_releases(releases: Vec<Release>, loader: &mut Loader<'_>) -> Vec<ExistingServer> {
    read_all(Manifests::default(), releases, loader)
}

/// The servers of the manifests and of what the Helm releases install. Reading stops with a finding once the manifests
/// have used up their budget, which limits the work that hostile input can cause.
fn read_all(
    mut manifests: Manifests,
    releases: Vec<Release>,
    loader: &mut Loader<'_>,
) -> Vec<ExistingServer> {
    let mut servers = Vec::new();
    // A chart that we know or have is rendered into more resources. For any other, servers are looked for in its values.
    for whole in releases {
        let is_rendered = manifests.add_rendered(&whole, loader);
        for release in
            whole.with_dependencies().iter().filter(|release| release.is_dependency || !is_rendered)
        {
            if !manifests.add_release(release, loader) {
                let found = helm::other_charts::read(release, loader).into_iter();
                servers.extend(found.take_while(|server| manifests.budget.add_server(server)));
            }
        }
    }

    // ConfigMaps come last, because only reading the workloads shows which of them a server mounts.
    let (config_maps, others): (Vec<_>, Vec<_>) =
        manifests.resources.iter().partition(|resource| resource.kind == "ConfigMap");
    for resource in others.into_iter().chain(config_maps) {
        let mut found = match resource.kind.as_str() {
            "ConfigMap" => unused_config(resource, &manifests, loader),
            _ => pod::read_workload(resource, &manifests, loader)
                .unwrap_or_else(|| operators::read(resource, &manifests, loader)),
        };
        for server in &mut found {
            server.unknowns.extend(manifests.kustomization.unknowns_for(resource));
            if let Some(origin) = &resource.chart_origin {
                add_chart_facts(server, origin);
            }
        }
        servers.append(&mut found);
        if let Some(limit) = manifests.budget.exceeded_limit() {
            let title =
                format!("the manifests from here on are not checked: they exceed the limit of {limit}");
            let diagnostic = Diagnostic::new(builtin::PARTLY_CHECKED, resource.name.span(), title);
            loader.stop_at_limit(diagnostic.help("check fewer manifests at a time"));
            break;
        }
    }
    loader.diagnostics.extend(manifests.kustomization.unchecked_changes(&manifests.resources));
    servers
}

fn add_chart_facts(server: &mut ExistingServer, origin: &ChartOrigin) {
    // They come first, because they may explain the others.
    server.unknowns.splice(0..0, origin.unknowns.iter().cloned());
    if let Some(runtime) = &mut server.runtime {
        runtime.placement.shards = origin.shards;
        runtime.values.clone_from(&origin.values);
        runtime.settings_field = if server.kind == ConfigKind::Server { origin.settings_field } else { None };
    }
}

/// The server configuration in a `ConfigMap` that no server here mounts.
fn unused_config(map: &Resource, manifests: &Manifests, loader: &mut Loader<'_>) -> Vec<ExistingServer> {
    if map.is_used.get() {
        return Vec::new();
    }
    let servers = map.data.iter().filter_map(|(key, entry)| server_in_key(map, key, entry, loader));
    servers.take_while(|server| manifests.budget.add_server(server)).collect()
}

/// The server that one key of a `ConfigMap` configures, if it looks like a configuration file.
fn server_in_key(
    map: &Resource,
    key: &str,
    entry: &FileEntry,
    loader: &mut Loader<'_>,
) -> Option<ExistingServer> {
    let FileEntry::File(text) = entry else { return None };
    let is_named = mentions_server(key) || key.contains("sentinel") || mentions_server(map.name.as_str());
    let is_config = is_named && (key.ends_with("conf") || key.ends_with("config"));
    if !is_config {
        return None;
    }
    let kind = ConfigKind::detect(Path::new(key), text)?;
    let name = MappedText::derived(format!("{}/{key}", map.name.as_str()), map.name.span());
    let mut server = ExistingServer::new(kind, &name);
    let syntax = if kind == ConfigKind::Memcached { Syntax::MemcachedFlags } else { Syntax::RedisConf };
    server.add_config(text, syntax, &Process::default(), loader);
    // Some pod that we cannot see runs with this file, which is what a managed runtime means. An empty file gets no
    // runtime, because `ExistingServer::is_fork` would then take the server for an unsupported product such as KeyDB.
    if kind != ConfigKind::Acl && server.lines().next().is_some() {
        server.runtime = Some(Runtime::managed(cachewright_platforms::kubernetes::platform()));
    }
    Some(server)
}
