//! Chooses the platform of each server in the spec: the one that it runs on, unless a spec cannot describe it there.
//!
//! The fallback is always a host, which is `Platform::default()`. An *obstacle* is the reason why a container falls back.
//! For the servers that stay in containers, this module also decides which settings the platform *provides*, so that they
//! are not imported, and writes the notes on what else the new containers lack.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use cachewright_diagnostic::{Sources, Span, Tag, quoted_list};
use cachewright_model::peers::{Endpoint, Resolver};
use cachewright_model::runtime::{NetworkMode, Runtime, Storage, Values};
use cachewright_model::spec::Platform;
use cachewright_model::{AnyNode, is_loopback};
use cachewright_scan::existing::LineKey;
use cachewright_scan::{ConfigKind, ExistingServer};
use cachewright_servers::catalog::image::{ImageReference, official_image};
use cachewright_servers::names::{
    ANNOUNCE_HOSTNAMES, ANNOUNCE_IP, ANNOUNCE_PORT, BIND, CLUSTER_ANNOUNCE_BUS_PORT,
    CLUSTER_ANNOUNCE_HOSTNAME, CLUSTER_ANNOUNCE_IP, CLUSTER_ANNOUNCE_PORT, CLUSTER_ANNOUNCE_TLS_PORT, DAEMON,
    DAEMONIZE, DIR, LISTEN, LOGFILE, PIDFILE, PORT, REPLICA_ANNOUNCE_IP, REPLICA_ANNOUNCE_PORT,
    RESOLVE_HOSTNAMES, SSL_CHAIN_CERT, SUPERVISED, SYSLOG_ENABLED, TLS_CERT_FILE, USER,
};
use cachewright_servers::value::Value;

use super::clients::is_about_addresses;
use super::lines::LineOutcome;
use super::{ImportedSpec, Note, Severity};
use crate::to_spec::{ImportedInstance, SpecDraft};

/// The settings that a spec derives for containers: how the server is reached and supervised. They are not imported,
/// because the old names and addresses would be wrong in the new containers.
const PROVIDED_SETTINGS: [&str; 20] = [
    ANNOUNCE_HOSTNAMES,
    ANNOUNCE_IP,
    ANNOUNCE_PORT,
    BIND,
    CLUSTER_ANNOUNCE_BUS_PORT,
    CLUSTER_ANNOUNCE_HOSTNAME,
    CLUSTER_ANNOUNCE_IP,
    CLUSTER_ANNOUNCE_PORT,
    CLUSTER_ANNOUNCE_TLS_PORT,
    DAEMON,
    DAEMONIZE,
    DIR,
    LISTEN,
    LOGFILE,
    PIDFILE,
    REPLICA_ANNOUNCE_IP,
    REPLICA_ANNOUNCE_PORT,
    RESOLVE_HOSTNAMES,
    SUPERVISED,
    SYSLOG_ENABLED,
];

/// The keys of a pod that decide where or whether it runs, each with advice on how to get the same effect.
const POD_KEYS: [(&str, &str); 8] = [
    ("affinity", "set `survives`, or add it in a Kustomize overlay"),
    ("imagePullSecrets", "add it in a Kustomize overlay"),
    ("nodeName", "add it in a Kustomize overlay"),
    ("nodeSelector", "add it in a Kustomize overlay"),
    ("priorityClassName", "add it in a Kustomize overlay"),
    ("serviceAccountName", "add it in a Kustomize overlay"),
    ("tolerations", "add it in a Kustomize overlay"),
    ("topologySpreadConstraints", "set `survives = \"zone\"`, or add it in a Kustomize overlay"),
];

/// The keys of a service, a pod or a container that need no note, because the spec replaces them.
const REPLACED_KEYS: [&str; 16] = [
    "build",
    "containers",
    "env_file",
    "expose",
    "imagePullPolicy",
    "livenessProbe",
    "name",
    "ports",
    "readinessProbe",
    "resources",
    "restart",
    "restartPolicy",
    "startupProbe",
    Runtime::COMMAND,
    Runtime::ENVIRONMENT,
    Runtime::PROGRAM,
];

/// Why a server moves from its container to a host in the spec, by the server's index.
pub(super) type Obstacles = BTreeMap<usize, String>;

/// Adds an obstacle for each server that its platform cannot run, according to `check`. The keys of `obstacles` are
/// indexes in the stack. Returns whether any obstacle is new.
pub(super) fn add_unsupported(imported: &ImportedSpec, obstacles: &mut Obstacles) -> bool {
    let Some(model) = &imported.compiled.model else { return false };
    let before = obstacles.len();
    for error in imported.compiled.diagnostics.iter().filter(|found| found.rule.has_tag(Tag::Platform)) {
        for node in AnyNode::all(model)
            .filter(|node| error.owner.as_ref().is_some_and(|owner| owner.as_deref() == node.owner()))
        {
            // The user can raise the size of a volume, and that is no reason to leave the platform.
            let volume = node.container().and_then(|container| container.volume_size);
            if volume.is_some_and(|volume| error.span() == Some(volume.span)) {
                continue;
            }
            if let Some(index) = imported.nodes.get(&node.name()) {
                obstacles.entry(*index).or_insert_with(|| error.title.clone());
            }
        }
    }
    obstacles.len() > before
}

/// Sets the platform of each instance. Returns the index of each container that moves to a host, with a message that
/// says why. The keys of `obstacles` are indexes in `instances`.
pub(super) fn choose(
    instances: &mut [ImportedInstance<'_>],
    resolver: &Resolver,
    mut obstacles: Obstacles,
) -> Vec<(usize, String)> {
    // Whoever only has configuration files also has a tool that installs them.
    let is_file = |server: &ExistingServer| server.runtime.is_none() && server.live.is_none();
    if obstacles.is_empty() && instances.iter().all(|instance| is_file(instance.server)) {
        for instance in instances {
            instance.platform = Platform::plain_files();
        }
        return Vec::new();
    }

    for (index, instance) in instances.iter().enumerate() {
        if let Some(reason) = network_obstacle(instance.server, &instance.endpoint) {
            obstacles.insert(index, reason.to_owned());
        }
    }

    // The servers and sentinels that connect to each other.
    let mut groups: Vec<Vec<usize>> = resolver.clusters().into_iter().map(|cluster| cluster.nodes).collect();
    for set in resolver.sets() {
        let members: Vec<usize> =
            set.servers().chain(set.sentinels.iter().map(|(index, _)| *index)).collect();
        if set.known_primary().is_none() {
            let reason = "its primary is not in the input, and a spec can only describe such an outside server as a host";
            obstacles.extend(members.iter().map(|index| (*index, reason.to_owned())));
        }
        groups.push(members);
    }
    for (index, instance) in instances.iter_mut().enumerate() {
        if !obstacles.contains_key(&index) {
            instance.platform = current_platform(instance.server);
        }
    }

    // All members of a group need the same platform, so a mixed group moves to hosts. A sentinel can be in several
    // groups, so moving one group can leave another one mixed.
    while let Some(group) = groups.iter().find(|group| has_mixed_platforms(group, instances)) {
        for index in group {
            instances[*index].platform = Platform::default();
            obstacles.entry(*index).or_insert_with(|| {
                "servers that connect to each other share one platform in a spec, and another of them is on a host"
                    .to_owned()
            });
        }
    }

    let mut messages = Vec::new();
    for (index, reason) in obstacles {
        let current = current_platform(instances[index].server);
        if current.has_containers() {
            let title = current.title();
            messages
                .push((index, format!("the spec runs this server on a host, and not on {title}: {reason}")));
        }
    }
    messages
}

/// The platform that the server runs on today.
fn current_platform(server: &ExistingServer) -> Platform {
    server.runtime.as_ref().map_or_else(Platform::default, |runtime| runtime.platform)
}

fn has_mixed_platforms(group: &[usize], instances: &[ImportedInstance<'_>]) -> bool {
    group.windows(2).any(|pair| instances[pair[0]].platform != instances[pair[1]].platform)
}

/// Why the container's networking does not fit a spec, whose containers listen on all addresses of a private network.
fn network_obstacle(server: &ExistingServer, endpoint: &Endpoint) -> Option<&'static str> {
    let is_specific = |address: &String| {
        is_loopback(address) || address.parse::<IpAddr>().is_ok_and(|ip| !ip.is_unspecified())
    };
    match server.runtime.as_ref()?.network.mode.map(|mode| mode.value) {
        Some(NetworkMode::Host) => {
            Some("its container uses the host network, and the containers of a spec use a private one")
        }
        Some(NetworkMode::Disabled) => {
            Some("its container has no network, and the containers of a spec always have one")
        }
        _ if !endpoint.bind.is_empty() && endpoint.bind.iter().all(is_specific) => {
            Some("it listens on specific addresses only, and the containers of a spec listen on all")
        }
        _ => None,
    }
}

/// Keeps the settings that the platform provides out of the spec.
pub(super) fn withhold_provided(instance: &mut ImportedInstance<'_>) {
    let provided: Vec<LineKey> =
        instance.lines.deciding.keys().filter(|key| provides(instance, key)).cloned().collect();
    for key in provided {
        // Addresses that could not be read may be narrower than the platform's, so they keep their own note.
        let is_address = matches!(key.name(), BIND | LISTEN);
        if !(is_address && instance.withheld.contains_key(&key)) {
            instance.withheld.insert(key, LineOutcome::Provided);
        }
    }
}

/// Whether the server gets a container, and the spec derives this setting for it.
pub(super) fn provides(instance: &ImportedInstance<'_>, key: &LineKey) -> bool {
    let LineKey::Setting(setting) = key else { return false };
    instance.platform.has_containers()
        && match setting.name() {
            // For memcached, `user` is the system account to run as. For other servers, it declares an ACL user.
            USER => instance.server.kind == ConfigKind::Memcached,
            // All containers of a cluster have the same port. `port 0` is kept, because it turns plain TCP off.
            PORT => instance.endpoint.cluster.is_some() && instance.value(PORT) != Some(&Value::Integer(0)),
            name => PROVIDED_SETTINGS.contains(&name),
        }
}

/// Notes on the parts of the old containers that the spec leaves out.
pub(super) fn notes(instances: &[ImportedInstance<'_>], draft: &SpecDraft, sources: &Sources) -> Vec<Note> {
    let mut notes = Vec::new();
    for (index, instance) in instances.iter().enumerate() {
        if !instance.platform.has_containers() {
            continue;
        }
        let Some(runtime) = &instance.server.runtime else { continue };
        notes.extend(left_out_keys(runtime, sources));
        notes.extend(other_image(instance, runtime, sources));
        if instance.platform.has_pods() {
            notes.extend(pod_notes(instance, runtime, sources));
        } else {
            notes.extend(service_notes(runtime, draft.published.contains(&index), sources));
        }
    }
    notes
}

/// Notes on the ports and mounts of an old Compose service. `is_published` says whether the spec publishes its port.
fn service_notes(runtime: &Runtime, is_published: bool, sources: &Sources) -> Vec<Note> {
    let mut notes = Vec::new();
    if !is_published && let Some(port) = runtime.network.ports.first() {
        let message = "the spec does not publish this port, so clients outside the Compose network lose access: \
                       before you publish it again, make sure that the server requires a password";
        notes.push(Note::at(Severity::Warning, sources, port.span, message));
    }
    for mount in runtime.files.mounts.iter().filter(|mount| mount.storage == Storage::Persistent) {
        // The settings of a configuration file are in the spec.
        let has_config = runtime.files.config_file.iter().any(|file| file.starts_with(&mount.path));
        if !has_config {
            let message = "the new container does not get this mount: it keeps its keys in a new volume";
            notes.push(Note::at(Severity::Warning, sources, mount.span, message));
        }
    }
    notes
}

/// Notes on the scheduling, sidecars and Secrets of an old pod.
fn pod_notes(instance: &ImportedInstance<'_>, runtime: &Runtime, sources: &Sources) -> Vec<Note> {
    let mut notes = Vec::new();
    for (key, advice) in POD_KEYS {
        if let Some(found) = runtime.other_keys.find(key) {
            let message = format!("the spec leaves out `{key}`: {advice}");
            notes.push(Note::at(Severity::Warning, sources, found.span, &message));
        }
    }
    for sidecar in &runtime.placement.sidecars {
        let message = "the spec leaves out this sidecar container: for a metrics exporter, set `container.exporter`; add \
                       any other in a Kustomize overlay";
        notes.push(Note::at(Severity::Warning, sources, *sidecar, message));
    }
    if instance.value(TLS_CERT_FILE).is_some() || instance.value(SSL_CHAIN_CERT).is_some() {
        notes.push(Note::warning(
            "the new pods read their TLS certificates from a new Secret: to keep using your existing Secret, set \
             `container.tls-secret`",
        ));
    }
    if !runtime.start.secret_references.is_empty() {
        notes.push(Note::warning(
            "the new pods read their passwords from a new Secret, which is named after the spec, and not from your \
             existing Secrets",
        ));
    }
    notes
}

/// One note for the keys of a service, a pod or Helm values that the spec leaves out, except those in [`POD_KEYS`].
fn left_out_keys(runtime: &Runtime, sources: &Sources) -> Option<Note> {
    let has_own_note = |key: &str| POD_KEYS.iter().any(|(own, _)| *own == key);
    let mut keys: Vec<(String, Span)> = Vec::new();
    // A server from a Helm chart has values. Any other has the keys of its service or pod.
    if let Some(values) = &runtime.values {
        // These go into the pod unchanged, and no other note names them.
        let is_copied = |key: &str| ["lifecycleHooks", "podAnnotations", "podLabels"].contains(&key);
        let copied = values.read.paths().filter(|(path, _)| path.split('.').any(is_copied));
        // Values about addresses have a note of their own.
        let unread = values.unread.paths().filter(|(path, _)| !is_about_addresses(path));
        for (path, span) in unread.chain(copied) {
            if !Values::CHART_KEYS.contains(&path) {
                // The first two levels are enough to recognize a value, such as `master.sidecars`.
                let prefix: Vec<&str> = path.split('.').take(2).collect();
                keys.push((prefix.join("."), span));
            }
        }
    } else {
        for (path, span) in runtime.other_keys.paths() {
            let key = path.split('.').next().unwrap_or(path);
            // These stand for other resources, and are not keys of the pod.
            let is_resource = [Runtime::CLAIM, Runtime::NETWORK_POLICY, Runtime::SERVICE].contains(&key);
            let is_replaced = REPLACED_KEYS.contains(&key) || Runtime::FIXED_KEYS.contains(&key);
            if !is_resource && !is_replaced && !has_own_note(key) {
                keys.push((key.to_owned(), span));
            }
        }
    }
    let first = keys.iter().map(|(_, span)| *span).min()?;
    let names: BTreeSet<&str> = keys.iter().map(|(key, _)| key.as_str()).collect();
    let place = if runtime.platform.has_pods() {
        "under `container` or in a Kustomize overlay"
    } else {
        "in a Compose override file"
    };
    let message =
        format!("the spec leaves out {}: add what you need {place}", quoted_list(&Vec::from_iter(names)));
    Some(Note::at(Severity::Warning, sources, first, &message))
}

/// A note if the server has another image than the official one. A spec only keeps such an image for its modules.
fn other_image(instance: &ImportedInstance<'_>, runtime: &Runtime, sources: &Sources) -> Option<Note> {
    let name = runtime.image.name.as_ref()?;
    let needs_modules = false;
    let official = official_image(instance.target.release(), needs_modules);
    // Both point into the static list of known images, so the same address means the same image.
    let is_official = runtime
        .image
        .known
        .zip(ImageReference::parse(&official).image())
        .is_some_and(|(own, official)| std::ptr::eq(own.value, official));
    if is_official || instance.server.has_modules() {
        return None;
    }
    let message =
        "the spec runs the official image instead of this one: to use your own, set `container.image`";
    Some(Note::at(Severity::Warning, sources, name.span(), message))
}
