//! What Compose and Kubernetes cannot do.

use cachewright_diagnostic::{Diagnostic, Spanned};
use cachewright_model::spec::{Platform, Survives};
use cachewright_model::{AnyNode, Deployment, EffectiveConfig, Model, SettingValue, Topology};
use cachewright_servers::catalog::{Engine, Version};
use cachewright_servers::value::{Value, format_size_rounded};

use super::unsupported;

/// The first version that takes host names for replicas and sentinels, and that can pause writes.
const OLDEST: Version = Version::new(6, 2, 0);
/// A longer StatefulSet gets no pods, because a label has its name and a hash.
const MAX_WORKLOAD_NAME: usize = 52;
const MAX_DNS_LABEL: usize = 63;
/// Settings that need a host, and what replaces them.
const HOST_SETTINGS: [(&str, &str); 11] = [
    ("bind", "the address of a container changes"),
    ("listen", "the address of a container changes"),
    ("daemon", "the server must stay in the foreground"),
    ("daemonize", "the server must stay in the foreground"),
    ("logfile", "the platform collects the standard output"),
    ("pidfile", "the platform tracks the process"),
    ("supervised", "the container has a probe instead"),
    ("syslog-enabled", "the platform collects the standard output"),
    ("unix-socket", "clients connect over the network"),
    ("unixsocket", "clients connect over the network"),
    ("user", "declare ACL users under `users`; the container runs as the user of the image"),
];
/// What templates/container.sh cannot do without.
const SCRIPT_COMMANDS: [&str; 3] = ["client", "cluster", "info"];

pub(super) fn check(model: &Model) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    for node in AnyNode::all(model).filter(|node| node.platform().has_containers()) {
        let mut own = settings(&node);
        // These checks are about a whole workload, so they only run for its first node.
        if node.id().0.ends_with("-0") {
            own.extend(version(&node));
            if node.platform() == Platform::Kubernetes {
                own.extend(names(&node));
                own.extend(volume(&node));
                own.extend(memcached_nodes(&node));
                found.extend(model.namespace.as_ref().and_then(namespace));
            }
        }
        found.extend(own.into_iter().map(|diagnostic| diagnostic.owned_by(node.owner())));
    }
    for deployment in model.servers() {
        let mut own = Vec::new();
        own.extend(sentinels(model, deployment));
        own.extend(survives(deployment));
        own.extend(login(deployment));
        own.extend(restart(deployment));
        own.extend(ports(deployment));
        found.extend(own.into_iter().map(|diagnostic| diagnostic.owned_by(&deployment.name)));
    }
    found
}

fn settings(node: &AnyNode<'_>) -> Vec<Diagnostic> {
    let (platform, mut found) = (node.platform().title(), Vec::new());
    let setting = |name| node.setting(name);
    for (name, reason) in HOST_SETTINGS {
        let setting = setting(name)
            .filter(|setting| node.config().is_none_or(|config| !config.deployment.is_default(setting)));
        found.extend(setting.and_then(|setting| setting.origin.span()).map(|span| {
            unsupported(span, format!("`{name}` does not work on {platform}"), format!("remove it: {reason}"))
        }));
    }
    if let Some((SettingValue::Values(renames), Some(span))) =
        setting("rename-command").map(|setting| (&setting.value, setting.origin.span()))
    {
        let is_renamed = |command: &&str| {
            renames.iter().any(|rename| matches!(rename, Value::Args(args) if args.first().is_some_and(|name| name.eq_ignore_ascii_case(command.as_bytes()))))
        };
        found.extend(SCRIPT_COMMANDS.into_iter().find(is_renamed).map(|command| {
            let title = format!("the scripts on {platform} need the command `{}`", command.to_uppercase());
            unsupported(span, title, "keep its name, and take it away from the users of the application")
        }));
    }
    found
}

fn version(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let target = node.target();
    let span = node.config()?.deployment.version_span;
    if target.engine != Engine::Redis || target.versions.first >= OLDEST {
        return None;
    }
    let title = format!(
        "Redis {} cannot follow the changing addresses on {}",
        target.versions,
        node.platform().title()
    );
    Some(unsupported(span, title, "raise `version` to 6.2 or later"))
}

/// A label as RFC 1035 defines it.
fn is_dns_label(name: &str, max_length: usize) -> bool {
    name.len() <= max_length
        && name.starts_with(|c: char| c.is_ascii_lowercase())
        && !name.ends_with('-')
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
}

fn names(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let is_valid =
        is_dns_label(&node.group_dir(), MAX_DNS_LABEL) && is_dns_label(node.workload(), MAX_WORKLOAD_NAME);
    if is_valid {
        return None;
    }
    let help =
        format!("use up to {MAX_WORKLOAD_NAME} lowercase letters, digits and `-`, and begin with a letter");
    Some(unsupported(
        node.group_name().span,
        format!("`{}` cannot be the name of a StatefulSet", node.workload()),
        help,
    ))
}

fn namespace(name: &Spanned<String>) -> Option<Diagnostic> {
    if is_dns_label(name, MAX_DNS_LABEL) {
        return None;
    }
    let title = format!("`{}` cannot be a Kubernetes namespace", name.value.escape_debug());
    Some(unsupported(name.span, title, "set `namespace` to lowercase letters, digits and `-`"))
}

/// A save, a rewrite or a full sync writes the new file before it removes the old one.
fn volume(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let deployment = node.deployment;
    if !deployment.is_server() {
        return None;
    }
    let config = deployment.config_for(node.node);
    let (size, needed) = (node.volume_size()?, config.bytes("maxmemory")?.saturating_mul(2));
    let declared = node.container().and_then(|container| container.volume_size);
    if size >= needed {
        return None;
    }
    let writes_to_volume = config.persists()? || deployment.has_replicas();
    if !writes_to_volume {
        return None;
    }
    let span = declared.map_or_else(|| config.setting_or_node_span("maxmemory"), |size| size.span);
    let title = format!(
        "a volume of {} cannot hold two copies of the data of `{}`",
        format_size_rounded(size),
        deployment.name.value
    );
    Some(unsupported(
        span,
        title,
        format!("write `container.volume-size = \"{}gb\"` or more", needed.div_ceil(1 << 30)),
    ))
}

fn memcached_nodes(node: &AnyNode<'_>) -> Option<Diagnostic> {
    if !node.deployment.is_memcached() {
        return None;
    }
    let entry = node.deployment.spec.nodes.entries().next()?;
    Some(unsupported(
        entry.name.span,
        "all memcached pods of a StatefulSet have the same options",
        "declare another deployment for this server",
    ))
}

fn sentinels(model: &Model, deployment: &Deployment) -> Option<Diagnostic> {
    let Topology::Sentinel { monitor, .. } = &deployment.topology else { return None };
    let (own, other) = (deployment.platform(), model.sentinels_of(deployment)?.platform());
    if own == other || own.is_managed() || other.is_managed() {
        return None;
    }
    let title = format!(
        "`{}` runs on {}, but its sentinels on {}",
        deployment.name.value,
        own.title(),
        other.title()
    );
    Some(unsupported(monitor.sentinel_set.span, title, "give both the same `platform`"))
}

fn survives(deployment: &Deployment) -> Option<Diagnostic> {
    let survives = deployment.spec.survives.filter(|survives| survives.value != Survives::Nothing)?;
    if deployment.platform() != Platform::Compose {
        return None;
    }
    Some(unsupported(
        survives.span,
        "Compose runs all containers on one machine",
        "write `survives = \"nothing\"`",
    ))
}

/// start.sh keeps an empty primary from erasing its replicas, and in this topology nothing promotes one.
fn restart(deployment: &Deployment) -> Option<Diagnostic> {
    let config = EffectiveConfig::new(deployment, deployment.nodes.first()?);
    let is_stuck = deployment.platform().has_containers()
        && matches!(deployment.topology, Topology::Replicated { .. })
        && deployment.has_replicas()
        && !deployment.is_cache()
        && !config.persists()?;
    if !is_stuck {
        return None;
    }
    Some(unsupported(
        config.setting_or_node_span("save"),
        format!(
            "the primary of `{}` saves nothing, so its container cannot restart with data",
            deployment.name.value
        ),
        "let it save, use `topology = \"sentinel\"`, or declare `purpose = \"cache\"` to start empty",
    ))
}

fn ports(deployment: &Deployment) -> Option<Diagnostic> {
    if deployment.platform() != Platform::Kubernetes {
        return None;
    }
    let first = deployment.nodes.first()?;
    let other = deployment.nodes.iter().find(|node| node.port != first.port)?;
    let span = EffectiveConfig::new(deployment, other).setting_or_node_span("port");
    Some(unsupported(span, "all pods of a Service have the same port", "set `port` for the whole deployment"))
}

fn login(deployment: &Deployment) -> Option<Diagnostic> {
    if !deployment.spec.platform?.has_containers() || deployment.container_login().is_some() {
        return None;
    }
    // What a user with invalid rules may run is unknown.
    if deployment.users.iter().any(|user| !user.rules_valid) {
        return None;
    }
    let title = format!("the probes of `{}` have no user that may run `INFO`", deployment.name.value);
    let help = "add `observer = { user = \"observer\", password = { env = \"OBSERVER_PASSWORD\" } }`";
    Some(unsupported(deployment.name.span, title, help))
}
