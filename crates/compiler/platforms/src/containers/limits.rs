//! Reports what does not work in containers, on Compose or on Kubernetes.

use std::path::Path;

use cachewright_diagnostic::{Diagnostic, Spanned};
use cachewright_model::{AnyNode, Deployment, Topology};
use cachewright_render::certificate_dirs;
use cachewright_render::handover::{SAFE_DOWN_AFTER, may_seem_down};
use cachewright_servers::catalog::image::ImageReference;
use cachewright_servers::catalog::{Engine, Version, VersionRange};
use cachewright_servers::names::{
    BIND, DAEMON, DAEMONIZE, DOWN_AFTER_MILLISECONDS, ENABLE_SASL, EXT_PATH, LISTEN, LOGFILE, MEMORY_FILE,
    PIDFILE, REPLICAOF, SAVE, SUPERVISED, SYSLOG_ENABLED, UNIX_SOCKET, UNIXSOCKET, USER,
};

use super::EXTSTORE_DIR;
use crate::backend::nodes;
use crate::check::{renamed_command, unsupported};

/// The first version that takes host names for replicas and sentinels, and that can pause writes.
const OLDEST: Version = Version::new(6, 2, 0);
/// In 6.2 and 7.0, the first patch whose Sentinel follows a host name to a new address (#10146 and #11590 in the release
/// notes). The sentinels of 6.2.6 never reached a replaced container again.
const OLDEST_SENTINELS: [Version; 2] = [Version::new(6, 2, 9), Version::new(7, 0, 8)];
/// Settings that only work on a host, each with the reason.
const HOST_SETTINGS: [(&str, &str); 12] = [
    (BIND, "the address of a container changes"),
    (LISTEN, "the address of a container changes"),
    (DAEMON, "the server must stay in the foreground"),
    (DAEMONIZE, "the server must stay in the foreground"),
    (LOGFILE, "the platform collects the standard output"),
    (MEMORY_FILE, "a new container cannot keep the items of the old one"),
    (PIDFILE, "the platform tracks the process"),
    (SUPERVISED, "the container has a probe instead"),
    (SYSLOG_ENABLED, "the platform collects the standard output"),
    (UNIX_SOCKET, "clients connect over the network"),
    (UNIXSOCKET, "clients connect over the network"),
    (USER, "declare ACL users under `users`; the container runs as the user of the image"),
];
/// The directories that a container needs for itself, or that would show it much of its host.
const SYSTEM_DIRS: [&str; 12] =
    ["/", "/bin", "/data", "/etc", "/home", "/lib", "/root", "/run", "/tmp", "/usr", "/var", "/var/run"];
/// The server commands that container.sh needs.
const SCRIPT_COMMANDS: [&str; 3] = ["client", "cluster", "info"];
/// The commands that container.sh also needs under Sentinel, to choose and announce a new primary.
const FAILOVER_COMMANDS: [&str; 4] = ["config", "failover", "pubsub", REPLICAOF];

/// Runs each check of this file. A check is named after what it looks at, and returns nothing if that is fine.
pub(crate) fn check(deployment: &Deployment) -> Vec<Diagnostic> {
    let nodes = nodes(&[deployment]);
    let mut found: Vec<Diagnostic> = nodes.iter().flat_map(settings).collect();
    // These are about the whole deployment, so one node is enough.
    if let Some(first) = nodes.first() {
        found.extend(
            [version, sentinel_version, switchover, image, memory, sasl, certificates]
                .into_iter()
                .filter_map(|check| check(first)),
        );
    }
    found.extend(nodes.iter().filter_map(extstore));
    if deployment.is_server() {
        found.extend(login(deployment));
        found.extend(restart(deployment));
    }
    found
}

/// Reports settings that only work on a host, and renamed commands that the scripts need.
fn settings(node: &AnyNode<'_>) -> Vec<Diagnostic> {
    let platform = node.platform().title();
    let mut found = Vec::new();
    for (name, reason) in HOST_SETTINGS {
        let Some(setting) = node.setting(name) else { continue };
        let is_default = node.directives().is_some_and(|config| config.is_default(setting));
        if !is_default && let Some(span) = setting.origin.span() {
            found.push(unsupported(
                span,
                format!("`{name}` does not work on {platform}"),
                format!("remove it: {reason}"),
            ));
        }
    }

    let mut commands = SCRIPT_COMMANDS.to_vec();
    if node.deployment.is_monitored() {
        commands.extend(FAILOVER_COMMANDS);
    }
    found.extend(renamed_command(node, &commands, &format!("the scripts on {platform}")));
    found
}

fn version(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let target = node.target();
    let span = node.set.version_span;
    if target.engine != Engine::Redis || target.versions.first >= OLDEST {
        return None;
    }
    let title = format!(
        "Redis {} is too old for {}: it does not support host names for replicas and sentinels, and the addresses of containers change",
        target.versions,
        node.platform().title()
    );
    Some(unsupported(span, title, "raise `version` to 6.2 or later"))
}

/// Only reports an exact version: the image of a minor version has its newest patch.
fn sentinel_version(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let target = node.target();
    if target.engine != Engine::Redis || !node.deployment.is_sentinel() {
        return None;
    }
    let (versions, key) = match image_versions(node) {
        Some(versions) => (versions, "the tag of `container.image`"),
        None => (Spanned::new(target.versions, node.deployment.version_span), "`version`"),
    };
    let fixed = OLDEST_SENTINELS
        .into_iter()
        .find(|fixed| (Version { patch: 0, ..*fixed }..*fixed).contains(&versions.last))?;
    let title = format!(
        "the Sentinel of Redis {} is too old for {}: it loses track of a server whose container gets a new address",
        versions.value,
        node.platform().title()
    );
    Some(unsupported(versions.span, title, format!("raise {key} to {fixed} or later")))
}

/// Reports a deployment that can lose writes in the switchover with which the container of its primary stops.
fn switchover(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let Topology::Sentinel { monitor, .. } = &node.deployment.topology else { return None };
    if !may_seem_down(node, monitor) {
        return None;
    }
    let span = monitor.settings.get(DOWN_AFTER_MILLISECONDS)?.origin.span()?;
    let title = format!(
        "on {}, `{}` can lose writes whenever its primary stops",
        node.platform().title(),
        node.deployment.name.value
    );
    let help = format!(
        "raise `{DOWN_AFTER_MILLISECONDS}` to {SAFE_DOWN_AFTER} or more, or `version` to 7.0 or later"
    );
    Some(unsupported(span, title, help).note(
        "with TLS, a switchover can block Redis 6.2 for five seconds, and the sentinels then promote a second primary",
    ))
}

/// The server versions in the tag of `container.image`. `None` for an unknown image, whose tag may mean anything.
fn image_versions(node: &AnyNode<'_>) -> Option<Spanned<VersionRange>> {
    let name = node.container()?.image.as_ref()?;
    let reference = ImageReference::parse(name);
    Some(Spanned::new(reference.versions(reference.image()?)?, name.span))
}

fn image(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let container = node.container()?;
    let name = container.image.iter().chain(&container.exporter).find(|name| !is_image_name(name))?;
    let title = format!("`{}` is not a valid container image name", name.value.escape_debug());
    Some(unsupported(name.span, title, "write `REPOSITORY:TAG`, such as `\"redis:7.4\"`"))
}

fn is_image_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.ends_with(|c: char| c.is_ascii_alphanumeric() || "_.-".contains(c))
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-:/@".contains(c))
}

/// Both platforms would read a limit of 0 as no limit.
fn memory(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let limit = node.container()?.memory.filter(|limit| limit.value.0 == 0)?;
    Some(unsupported(
        limit.span,
        "a memory limit cannot be 0",
        "remove the limit; it is then derived from `maxmemory`",
    ))
}

fn certificates(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let dir = certificate_dirs(node).into_iter().find(|dir| SYSTEM_DIRS.contains(&dir.as_str()))?;
    let title =
        format!("on {}, certificates and keys cannot be directly in `{dir}`", node.platform().title());
    let found =
        unsupported(node.tls()?.span, title, "put them into a directory of their own, such as `/etc/tls`");
    Some(found.note("the container mounts their whole directory, so that it sees a renewal"))
}

/// Only a custom image can have the configuration and the passwords of SASL.
fn sasl(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let span = node.setting(ENABLE_SASL)?.origin.span()?;
    if node.container().is_some_and(|container| container.image.is_some()) {
        return None;
    }
    let title = format!(
        "no client could log in with SASL on {}, because the image has no users",
        node.platform().title()
    );
    Some(unsupported(
        span,
        title,
        "use `auth-file`, or set `container.image` to an image that has your SASL users",
    ))
}

/// Reports an `ext_path` (`PATH:SIZE`, where memcached keeps items on disk) outside the volume of the container.
fn extstore(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let span = node.setting(EXT_PATH)?.origin.span()?;
    let mut values = node
        .node
        .config
        .settings
        .own
        .arguments()
        .filter(|(name, _)| *name == EXT_PATH)
        .filter_map(|(_, value)| value);
    let outside = values.find(|value| Path::new(value).parent() != Some(Path::new(EXTSTORE_DIR)))?;
    let size = outside.split_once(':').map_or("", |(_, size)| size);
    let title = format!("on {}, memcached can only write to {EXTSTORE_DIR}", node.platform().title());
    Some(unsupported(
        span,
        title,
        format!("write `{EXTSTORE_DIR}/extstore:{size}`: the container gets a volume there"),
    ))
}

/// Reports a primary that could not come back after a restart. start.sh keeps an empty primary from erasing its
/// replicas, and in the `replicated` topology nothing promotes a replica.
fn restart(deployment: &Deployment) -> Option<Diagnostic> {
    let config = &deployment.nodes.first()?.config;
    let is_stuck = matches!(deployment.topology, Topology::Replicated { .. })
        && deployment.has_replicas()
        && !deployment.is_cache()
        && !config.persists()?;
    if !is_stuck {
        return None;
    }
    Some(unsupported(
        config.span(SAVE).unwrap_or(deployment.nodes[0].span),
        format!(
            "the primary of `{}` does not save its data, so after a container restart it would be empty, and no replica would be promoted",
            deployment.name.value
        ),
        "turn on `save` or `appendonly`, use `topology = \"sentinel\"`, or declare `purpose = \"cache\"` to start empty",
    ))
}

/// Reports a deployment in which the health checks have no user to log in as.
fn login(deployment: &Deployment) -> Option<Diagnostic> {
    if deployment.container_login().is_some() {
        return None;
    }
    // What a user with invalid rules may run is unknown.
    if deployment.users.iter().any(|user| !user.rules_valid) {
        return None;
    }
    if deployment.has_peers() {
        let title =
            format!("the containers of `{}` have no user with which to change roles", deployment.name.value);
        return Some(unsupported(deployment.name.span, title, crate::check::ADD_ADMIN));
    }
    let title = format!(
        "the container health checks of `{}` have no user that may run `INFO`",
        deployment.name.value
    );
    let help = "add `observer = { user = \"observer\", password = { env = \"OBSERVER_PASSWORD\" } }`";
    Some(unsupported(deployment.name.span, title, help))
}
