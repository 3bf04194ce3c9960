//! Chooses the platform of each server in the spec: the one that it runs on, unless a spec cannot describe it there.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use cachewright_diagnostic::{Sources, Span, Tag, quoted_list};
use cachewright_model::peers::{Endpoint, Resolver};
use cachewright_model::runtime::{NetworkMode, PortScope, Runtime, Values};
use cachewright_model::spec::Platform;
use cachewright_model::{AnyNode, LineKey, is_loopback};
use cachewright_scan::{ConfigKind, ExistingServer};
use cachewright_servers::catalog::image::{ImageReference, official_image};
use cachewright_servers::names::{
    ANNOUNCE_HOSTNAMES, ANNOUNCE_IP, ANNOUNCE_PORT, BIND, CLUSTER_ANNOUNCE_BUS_PORT,
    CLUSTER_ANNOUNCE_HOSTNAME, CLUSTER_ANNOUNCE_IP, CLUSTER_ANNOUNCE_PORT, CLUSTER_ANNOUNCE_TLS_PORT, DAEMON,
    DAEMONIZE, DIR, LISTEN, LOGFILE, PIDFILE, PORT, REPLICA_ANNOUNCE_IP, REPLICA_ANNOUNCE_PORT,
    RESOLVE_HOSTNAMES, SSL_CHAIN_CERT, SUPERVISED, SYSLOG_ENABLED, TLS_CERT_FILE, USER,
};
use cachewright_servers::value::Value;

use super::lines::LineOutcome;
use super::{ImportedSpec, Note, Severity};
use crate::to_spec::{ImportedInstance, SpecDraft};

/// In a container, the spec decides how the server is reached and supervised. Old names and addresses would be wrong.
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

/// The keys of a pod that decide where it runs, or whether it can, and what replaces each.
const POD_KEYS: [(&str, &str); 8] = [
    ("affinity", "set `survives`, or add it in an overlay"),
    ("imagePullSecrets", "add it in an overlay"),
    ("nodeName", "add it in an overlay"),
    ("nodeSelector", "add it in an overlay"),
    ("priorityClassName", "add it in an overlay"),
    ("serviceAccountName", "add it in an overlay"),
    ("tolerations", "add it in an overlay"),
    ("topologySpreadConstraints", "set `survives = \"zone\"`, or add it in an overlay"),
];

/// The keys of a service, a pod or a container that the spec or the steps for the switch replace with their own.
const REPLACED_KEYS: [&str; 18] = [
    "build",
    "containers",
    "env_file",
    "expose",
    "hostname",
    "imagePullPolicy",
    "livenessProbe",
    "name",
    "networks",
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

/// Why a server is imported for hosts although it runs in a container, by its index.
pub(super) type Obstacles = BTreeMap<usize, String>;

/// Adds what `check` says that the platform cannot do, by the index in the stack. Returns whether anything is new.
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

/// Sets the platform of each instance, and returns the notes on that. `obstacles` has indexes in `instances`.
pub(super) fn choose(
    instances: &mut [ImportedInstance<'_>],
    resolver: &Resolver,
    mut obstacles: Obstacles,
) -> Vec<(usize, String)> {
    for (index, instance) in instances.iter().enumerate() {
        if let Some(reason) = own_obstacle(instance.server, &instance.endpoint) {
            obstacles.insert(index, reason.to_owned());
        }
    }
    let mut groups: Vec<Vec<usize>> = resolver.clusters().into_iter().map(|cluster| cluster.nodes).collect();
    for set in resolver.sets() {
        let members: Vec<usize> =
            set.servers().chain(set.sentinels.iter().map(|(index, _)| *index)).collect();
        if set.known_primary().is_none() {
            let reason = "its primary is not in the input, and only a host can have an outside address";
            obstacles.extend(members.iter().map(|index| (*index, reason.to_owned())));
        }
        groups.push(members);
    }
    let own_platform = |instance: &ImportedInstance<'_>| {
        instance.server.runtime.as_ref().map_or_else(Platform::default, |runtime| runtime.platform)
    };
    for (index, instance) in instances.iter_mut().enumerate() {
        if !obstacles.contains_key(&index) {
            instance.platform = own_platform(instance);
        }
    }
    // Servers that connect to each other need one platform. A sentinel can be in several groups.
    let is_mixed = |group: &[usize], instances: &[ImportedInstance<'_>]| {
        group.windows(2).any(|pair| instances[pair[0]].platform != instances[pair[1]].platform)
    };
    while let Some(group) = groups.iter().find(|group| is_mixed(group, instances)) {
        for index in group {
            instances[*index].platform = Platform::default();
            obstacles.entry(*index).or_insert_with(|| "some of its peers need hosts".to_owned());
        }
    }
    let note = |(index, reason): (usize, String)| {
        let own = own_platform(&instances[index]);
        let message = format!("the spec runs this server on a host, and not on {}: {reason}", own.title());
        own.has_containers().then_some((index, message))
    };
    obstacles.into_iter().filter_map(note).collect()
}

/// The containers of a spec listen on all addresses of a private network.
fn own_obstacle(server: &ExistingServer, endpoint: &Endpoint) -> Option<&'static str> {
    let is_specific = |address: &String| {
        is_loopback(address) || address.parse::<IpAddr>().is_ok_and(|ip| !ip.is_unspecified())
    };
    match server.runtime.as_ref()?.network.map(|mode| mode.value) {
        Some(NetworkMode::Host) => Some("it uses the network of its host"),
        Some(NetworkMode::Disabled) => Some("it has no network"),
        _ if !endpoint.bind.is_empty() && endpoint.bind.iter().all(is_specific) => {
            Some("it listens on some addresses only")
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

/// Whether the spec decides this for the server's container.
pub(super) fn provides(instance: &ImportedInstance<'_>, key: &LineKey) -> bool {
    let LineKey::Setting(setting) = key else { return false };
    instance.platform.has_containers()
        && match setting.name() {
            USER => instance.server.kind == ConfigKind::Memcached,
            // All containers of a cluster have the same port.
            PORT => instance.endpoint.cluster.is_some() && instance.value(PORT) != Some(&Value::Integer(0)),
            name => PROVIDED_SETTINGS.contains(&name),
        }
}

/// What the spec does not take over from the containers.
pub(super) fn notes(instances: &[ImportedInstance<'_>], draft: &SpecDraft, sources: &Sources) -> Vec<Note> {
    let mut notes = Vec::new();
    for (index, instance) in
        instances.iter().enumerate().filter(|(_, instance)| instance.platform.has_containers())
    {
        let Some(runtime) = &instance.server.runtime else { continue };
        notes.extend(left_out_keys(runtime, sources));
        notes.extend(other_image(instance, runtime, sources));
        let mut add = |span, message: &str| notes.push(Note::at(Severity::Warning, sources, span, message));
        if let Some(port) = runtime.ports.iter().find(|port| port.scope != PortScope::Cluster)
            && !draft.published.contains(&index)
            && instance.loopback_port().is_none()
            && !instance.platform.has_pods()
        {
            add(
                port.span,
                "the spec does not publish this port: before you do, make sure that the server needs a login",
            );
        }
        if !instance.platform.has_pods() {
            continue;
        }
        for (key, advice) in POD_KEYS {
            if let Some(found) = runtime.other_keys.find(key) {
                add(found.span, &format!("the spec leaves out `{key}`: {advice}"));
            }
        }
        for name in &runtime.sidecars {
            add(
                *name,
                "the spec leaves out this container: set `container.exporter`, or add it in an overlay",
            );
        }
        let has_certificate =
            instance.value(TLS_CERT_FILE).is_some() || instance.value(SSL_CHAIN_CERT).is_some();
        if has_certificate {
            notes.push(Note::warning(
                "the pods of the spec read certificates from its own Secret: to keep another, set `container.tls-secret`",
            ));
        }
        if !runtime.secret_references.is_empty() {
            notes.push(Note::warning(
                "the pods of the spec read passwords from a new Secret with the spec's `name`, and not from the old ones",
            ));
        }
    }
    notes
}

/// One note for all keys around a server that have no note of their own.
fn left_out_keys(runtime: &Runtime, sources: &Sources) -> Option<Note> {
    let has_own_note = |key: &str| POD_KEYS.iter().any(|(own, _)| *own == key);
    let mut keys: Vec<(String, Span)> = Vec::new();
    if let Some(values) = &runtime.values {
        // Two levels say what it is about, such as `master.nodeSelector`.
        let shorten = |path: &str| path.split('.').take(2).collect::<Vec<_>>().join(".");
        keys.extend(
            values
                .unread
                .paths()
                .filter(|(path, _)| !Values::CHART_KEYS.contains(path))
                .map(|(path, span)| (shorten(path), span)),
        );
    } else {
        for (path, span) in runtime.other_keys.paths() {
            let key = path.split('.').next().unwrap_or(path);
            if !REPLACED_KEYS.contains(&key) && !Runtime::FIXED_KEYS.contains(&key) && !has_own_note(key) {
                keys.push((key.to_owned(), span));
            }
        }
    }
    let first = keys.iter().map(|(_, span)| *span).min()?;
    let names: BTreeSet<&str> = keys.iter().map(|(key, _)| key.as_str()).collect();
    let place = if runtime.platform.has_pods() {
        "under `container` or in an overlay"
    } else {
        "in an override file"
    };
    let message =
        format!("the spec leaves out {}: add what you need {place}", quoted_list(&Vec::from_iter(names)));
    Some(Note::at(Severity::Warning, sources, first, &message))
}

/// A spec runs the official image, unless it needs another for its modules.
fn other_image(instance: &ImportedInstance<'_>, runtime: &Runtime, sources: &Sources) -> Option<Note> {
    let name = runtime.image_name.as_ref()?;
    let official = official_image(instance.target.release(), false);
    let is_official = runtime
        .image
        .zip(ImageReference::parse(&official).image())
        .is_some_and(|(own, official)| std::ptr::eq(own.value, official));
    if is_official || instance.server.has_modules() {
        return None;
    }
    let message =
        "the spec runs the official image instead of this one: to use your own, set `container.image`";
    Some(Note::at(Severity::Warning, sources, name.span(), message))
}
